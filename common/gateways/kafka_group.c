/* kafka_group: see the header. Offsets are stored under these names, so they must never change. */
#include "common/gateways/kafka_group.h"

#include <openssl/sha.h>

#include "common/base/foreign_name.h"
#include "common/base/hex.h"
#include "common/base/label.h"
#include "common/base/minmax.h"
#include "common/base/name.h"
#include "common/gateways/gateway_state.h"
#include "common/wire/settings.h"

#define NAME_SETTING "kafka.group.name"

enum { START_SIZE = 65, OTHER_LINES_SIZE = 1024 };

/* Encode no more of a long name than shows that it is long. */
static void encode_start(struct buf *out, struct span name)
{
    foreign_name_encode(out, span_make(name.data, min_u64(name.size, NAME_SIZE_MAX + 1)));
}

bool kafka_group_is_long(struct span name)
{
    LOCAL_BUF(encoded);
    encode_start(&encoded, name);
    return encoded.size > NAME_SIZE_MAX;
}

void kafka_group_native(struct buf *out, struct span name)
{
    size_t begin = out->size;
    encode_start(out, name);
    if (out->size - begin > NAME_SIZE_MAX) {
        uint8_t sum[SHA256_DIGEST_LENGTH];
        (void) SHA256(name.data, name.size, sum); /* it returns `sum` */
        out->size = begin + START_SIZE;
        buf_append_byte(out, '.');
        hex_append(out, span_make(sum, sizeof(sum)));
    }
}

void kafka_group_line(struct buf *out, struct span name)
{
    LOCAL_BUF(encoded);
    foreign_name_encode(&encoded, name);
    if (encoded.size > NAME_SIZE_MAX &&
        encoded.size + OTHER_LINES_SIZE <= SPEC_GROUP_GATEWAY_LIMIT) {
        label_append(out, "", span_of(NAME_SETTING), buf_span(&encoded));
    }
}

void kafka_group_name(struct buf *out, struct span native, struct span spec)
{
    struct span kept = gateway_setting(GATEWAY_GROUP, spec, NAME_SETTING);
    foreign_name_decode(out, kept.size != 0 ? kept : native);
}
