/* invitation: see the header. The text is "rgj1.", then a message and its checksum in base64url
 * without padding (RFC 4648), so it can be pasted anywhere. */
#include "common/wire/invitation.h"

#include "common/base/crc32c.h"
#include "common/base/err.h"
#include "common/base/str.h"
#include "common/wire/catalog.pb-c.h"
#include "common/wire/catalog.view.h"
#include "common/wire/fields.h"
#include "common/wire/message.h"
#include "common/wire/pb.h"
#include "common/wire/scan.h"

enum { CHECKSUM_SIZE = 4 };

static const char INVITATION_PREFIX[] = "rgj1.";
static const char base64url[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

static void text_encode(struct span bytes, struct buf *out)
{
    uint32_t bits = 0;
    unsigned count = 0;
    for (size_t i = 0; i < bytes.size; i++) {
        bits = bits << 8 | bytes.data[i];
        for (count += 8; count >= 6; count -= 6) {
            buf_append_byte(out, (uint8_t) base64url[bits >> (count - 6) & 63]);
        }
    }
    if (count > 0) {
        buf_append_byte(out, (uint8_t) base64url[bits << (6 - count) & 63]);
    }
}

static int text_decode(struct span text, struct buf *out)
{
    uint32_t bits = 0;
    unsigned count = 0;
    for (size_t i = 0; i < text.size; i++) {
        const char *at = text.data[i] != 0 ? strchr(base64url, text.data[i]) : NULL;
        if (at == NULL) {
            return ERR_BAD_FORMAT;
        }
        bits = bits << 6 | (uint32_t) (at - base64url);
        count += 6;
        if (count >= 8) {
            count -= 8;
            buf_append_byte(out, (uint8_t) (bits >> count));
        }
    }
    return 0;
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
    uint32_t checksum = crc32c_extend(0, buf_span(&message));
    for (int shift = 24; shift >= 0; shift -= 8) {
        buf_append_byte(&message, (uint8_t) (checksum >> shift));
    }
    buf_append_text(out, INVITATION_PREFIX);
    text_encode(buf_span(&message), out);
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

/* Is `checksum` the checksum of the message? A wrong byte must not go unnoticed: with a wrong
 * cluster ID, a node would join and then be refused. */
static bool checksum_is_right(struct span message, const uint8_t *checksum)
{
    uint32_t crc = crc32c_extend(0, message);
    for (size_t i = 0; i < CHECKSUM_SIZE; i++) {
        if (checksum[i] != (uint8_t) (crc >> (24 - 8 * i))) {
            return false;
        }
    }
    return true;
}

static int packed_read(struct span bytes, struct invitation *ret_invitation)
{
    LOCAL_MESSAGE(Railgun__ClusterInvitation, message);
    if (bytes.size < CHECKSUM_SIZE) {
        return ERR_BAD_FORMAT;
    }
    struct span packed = span_make(bytes.data, bytes.size - CHECKSUM_SIZE);
    int error = SCAN_UNPACK_FOREIGN(packed, railgun__cluster_invitation, &message);
    if (error == 0) {
        error = invitation_from(message, ret_invitation);
    }
    return error == 0 && checksum_is_right(packed, bytes.data + packed.size) ? 0 : ERR_BAD_FORMAT;
}

int invitation_read(struct span text, struct invitation *ret_invitation)
{
    size_t prefix = sizeof(INVITATION_PREFIX) - 1;
    LOCAL_BUF(clean);
    LOCAL_BUF(bytes);
    int error = ERR_BAD_FORMAT;
    if (text.size > INVITATION_TEXT_MAX) {
        return error;
    }
    for (size_t i = 0; i < text.size; i++) {
        if (text.data[i] == 0 || strchr(" \t\r\n\"'", text.data[i]) == NULL) {
            buf_append_byte(&clean, text.data[i]);
        }
    }
    if (clean.size > prefix && memcmp(clean.data, INVITATION_PREFIX, prefix) == 0) {
        error = text_decode(span_make(clean.data + prefix, clean.size - prefix), &bytes);
    }
    if (error == 0) {
        error = packed_read(buf_span(&bytes), ret_invitation);
    }
    return error;
}
