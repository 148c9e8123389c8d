/* invitation: see the header. The text is "rgj1.", then a message and its checksum in base64url
 * without padding (RFC 4648), so it can be pasted anywhere. */
#include "common/daemon/invitation.h"

#include <endian.h>

#include "common/base/base64.h"
#include "common/base/crc32c.h"
#include "common/base/err.h"
#include "common/base/str.h"
#include "common/base/text.h"
#include "common/wire/catalog.pb-c.h"
#include "common/wire/catalog.view.h"
#include "common/wire/fields.h"
#include "common/wire/message.h"
#include "common/wire/pb.h"
#include "common/wire/scan.h"

enum { CHECKSUM_SIZE = 4 };

static const char INVITATION_PREFIX[] = "rgj1.";

/* Append the CRC32C of the message, big-endian. */
static void checksum_append(struct buf *out, struct span message)
{
    uint32_t checksum = htobe32(crc32c_extend(0, message));
    buf_append(out, span_make(&checksum, CHECKSUM_SIZE));
}

void invitation_write(const struct invitation *self, struct buf *out)
{
    LOCAL_BUF(message);
    VIEW_WRITE(&message, cluster_invitation,
               WITH(cluster, span_make(self->cluster.bytes, sizeof(self->cluster.bytes))),
               WITH(public_key, span_make(self->public_key, CLUSTER_KEY_SIZE)),
               WITH(secret, span_make(self->secret, CLUSTER_KEY_SIZE)));
    for (size_t i = 0; i < self->host_count; i++) {
        pb_append_bytes(&message, CLUSTER_INVITATION__HOSTS, span_of(self->hosts[i]));
        pb_append_varint(&message, CLUSTER_INVITATION__PORTS, self->ports[i]);
    }
    VIEW_WRITE(&message, cluster_invitation, .open = self->is_open);
    checksum_append(&message, buf_span(&message));
    buf_append_text(out, INVITATION_PREFIX);
    base64url_encode(out, buf_span(&message));
}

static int invitation_from(const Railgun__ClusterInvitation *message,
                           struct invitation *ret_invitation)
{
    struct invitation invitation = {.host_count = message->n_hosts, .is_open = message->open};
    if (!message->has_cluster ||
        uuid_from_bytes(bytes_of(message->cluster), &invitation.cluster) != 0 ||
        message->public_key.len != CLUSTER_KEY_SIZE || message->secret.len != CLUSTER_KEY_SIZE ||
        message->n_hosts == 0 || message->n_hosts > INVITATION_HOSTS_MAX ||
        message->n_ports != message->n_hosts) {
        return ERR_BAD_FORMAT;
    }
    memcpy(invitation.public_key, message->public_key.data, CLUSTER_KEY_SIZE);
    memcpy(invitation.secret, message->secret.data, CLUSTER_KEY_SIZE);
    for (size_t i = 0; i < message->n_hosts; i++) {
        if (message->hosts[i][0] == '\0' || message->ports[i] == 0 ||
            message->ports[i] > UINT16_MAX ||
            str_copy(invitation.hosts[i], CLUSTER_HOST_SIZE, span_of(message->hosts[i])) != 0) {
            return ERR_BAD_FORMAT;
        }
        invitation.ports[i] = (uint16_t) message->ports[i];
    }
    *ret_invitation = invitation;
    return 0;
}

/* The checksum finds a mistyped token. With a wrong cluster ID, a node would join and then be
 * refused. */
static int packed_read(struct span bytes, struct invitation *ret_invitation)
{
    LOCAL_MESSAGE(Railgun__ClusterInvitation, message);
    LOCAL_BUF(checksum);
    if (bytes.size < CHECKSUM_SIZE) {
        return ERR_BAD_FORMAT;
    }
    struct span packed = span_make(bytes.data, bytes.size - CHECKSUM_SIZE);
    checksum_append(&checksum, packed);
    if (!span_equal(buf_span(&checksum), span_after(bytes, packed.size)) ||
        SCAN_UNPACK_FOREIGN(packed, railgun__cluster_invitation, &message) != 0) {
        return ERR_BAD_FORMAT;
    }
    return invitation_from(message, ret_invitation);
}

int invitation_read(struct span text, struct invitation *ret_invitation)
{
    struct span prefix = span_of(INVITATION_PREFIX);
    LOCAL_BUF(clean);
    LOCAL_BUF(bytes);
    if (text.size > INVITATION_TEXT_MAX) {
        return ERR_BAD_FORMAT;
    }
    for (size_t i = 0; i < text.size; i++) {
        if (text.data[i] == 0 || strchr(" \t\r\n\"'", text.data[i]) == NULL) {
            buf_append_byte(&clean, text.data[i]);
        }
    }
    text = text_skip_bom(buf_span(&clean));
    if (!span_begins_with(text, prefix) ||
        !base64_decode_as(BASE64_URL, span_after(text, prefix.size), &bytes)) {
        return ERR_BAD_FORMAT;
    }
    return packed_read(buf_span(&bytes), ret_invitation);
}
