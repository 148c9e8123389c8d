/* amqp_names: see the header. Messages are stored under these names, so they must never change.
 * Must never give two names the same native one. */
#include "common/gateways/amqp_names.h"

#include "common/base/foreign_name.h"
#include "common/base/label.h"
#include "common/base/name.h"
#include "common/gateways/amqp_text.h"
#include "common/gateways/kafka_group.h"
#include "common/gateways/kafka_share.h"
#include "common/gateways/kafka_topic.h"
#include "common/gateways/kafka_txn.h"

#define NAME_SETTING "amqp.name"

enum { ALWAYS_FITS = 180 }; /* bytes, also in base64 */

bool amqp_name_is_servers(struct span name)
{
    return span_begins_with(name, span_of("_")) &&
           (span_begins_with(name, span_of("_amqp.")) ||
            span_begins_with(name, span_of("_mirror.")) || span_is(name, KAFKA_TXN_TABLE) ||
            span_is(name, KAFKA_GROUP_SETTINGS) || span_is(name, KAFKA_BROKER_STREAM));
}

bool amqp_name_is_derived(struct span name)
{
    return span_find(name, '_') != name.size &&
           (memmem(name.data, name.size, "._p", 3) != NULL ||
            memmem(name.data, name.size, "._t", 3) != NULL) &&
           name_check(name) == NULL && !amqp_name_is_servers(name);
}

static bool is_hashed(struct span name)
{
    return amqp_name_is_servers(name) || amqp_name_is_derived(name) ||
           (name.size > ALWAYS_FITS && kafka_group_is_long(name));
}

void amqp_name_encode(struct buf *out, struct span name)
{
    if (!is_hashed(name)) {
        foreign_name_encode(out, name);
        return;
    }
    static const uint8_t zeros[NAME_SIZE_MAX] = {0}; /* they make each name a long one */
    LOCAL_BUF(padded);
    buf_append(&padded, name);
    buf_append(&padded, span_make(zeros, sizeof(zeros)));
    kafka_group_native(out, buf_span(&padded));
}

void amqp_name_put_line(struct buf *gateway, struct span name)
{
    if (is_hashed(name)) {
        buf_append_text(gateway, NAME_SETTING "=");
        amqp_text_put_word(gateway, name);
        buf_append_byte(gateway, '\n');
    }
}

/* Native clients can write `gateway`, so a name counts only if it leads to the native one. */
void amqp_name_decode(struct buf *out, struct span native, struct span gateway)
{
    LOCAL_BUF(name);
    LOCAL_BUF(again);
    struct span kept = label_of(gateway, NAME_SETTING);
    if (kept.size == 0 || amqp_text_take_word(&kept, &name) != NULL) {
        foreign_name_decode(&name, native);
    }
    amqp_name_encode(&again, buf_span(&name));
    bool is_right = name.size != 0 && span_equal(buf_span(&again), native);
    buf_append(out, is_right ? buf_span(&name) : native);
}
