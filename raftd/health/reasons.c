/* reasons: see the header. The list has a limit for each kind, so that many reasons of one kind
 * hide no other kind. */
#include "raftd/health/reasons.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#include "common/base/mem.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "common/gateways/kafka_topic.h"

enum { OF_A_KIND_MAX = 32, SPARE_ITEMS = 2, NAMED_MAX = 10, TEXT_SIZE = 400 };

struct item {
    struct reason reason;
    char text[TEXT_SIZE];
    const char *streams[NAMED_MAX];
    bool is_varied; /* `streams` is full, and names no topic twice */
    uint32_t stream_count;
};

struct reasons {
    struct item *items[REASON_KINDS][OF_A_KIND_MAX];
    enum health_state state;
};

const char *reason_name(enum reason_kind kind)
{
    return reason_kinds[kind].name;
}

const char *health_state_name(enum health_state state)
{
    return state == HEALTH_OK ? "ok" : state == HEALTH_DEGRADED ? "degraded" : "no quorum";
}

struct reasons *reasons_new(void)
{
    return MEM_NEW(struct reasons);
}

void reasons_destroy(struct reasons **self)
{
    for (unsigned kind = 0; kind < REASON_KINDS; kind++) {
        for (unsigned i = 0; i < OF_A_KIND_MAX; i++) {
            mem_free((*self)->items[kind][i]);
        }
    }
    MEM_FREE(*self);
}

/* Returns NULL if the list is full. */
static struct item *item_get(struct reasons *self, struct reason reason, const char *text)
{
    struct item **items = self->items[reason.kind];
    reason.state = reason.state == HEALTH_OK ? HEALTH_DEGRADED : reason.state;
    self->state = reason.state > self->state ? reason.state : self->state;
    for (unsigned i = 0; i < OF_A_KIND_MAX; i++) {
        if (items[i] == NULL) {
            items[i] = MEM_NEW(struct item);
            items[i]->reason = reason;
            (void) snprintf(items[i]->text, TEXT_SIZE, "%s", text); /* may be shortened */
            return items[i];
        }
        if (items[i]->reason.node == reason.node && items[i]->reason.state == reason.state &&
            items[i]->reason.remedy == reason.remedy && strcmp(items[i]->text, text) == 0) {
            return items[i];
        }
    }
    return NULL;
}

void reasons_add(struct reasons *self, struct reason reason, const char *format, ...)
{
    char text[TEXT_SIZE];
    va_list arguments;
    va_start(arguments, format);
    (void) vsnprintf(text, sizeof(text), format, arguments); /* may be shortened */
    va_end(arguments);
    for (char *at = text; !pb_is_text(span_of(text)) && *at != '\0'; at++) {
        *at = (char) (*at & 0x80 ? '?' : *at); /* clients refuse a string that is not UTF-8 */
    }
    (void) item_get(self, reason, text); /* the state counts even if the list is full */
}

/* Does one of the first `count` names belong to the Kafka topic of this stream? */
static bool names_topic(const struct item *self, unsigned count, const char *stream)
{
    struct span topic;
    struct span other;
    (void) kafka_partition_of(span_of(stream), &topic); /* the number does not matter */
    for (unsigned i = 0; i < count; i++) {
        (void) kafka_partition_of(span_of(self->streams[i]), &other); /* likewise */
        if (span_equal(topic, other)) {
            return true;
        }
    }
    return false;
}

/* The partitions of one topic must not crowd out all other names. */
static void replace_partition(struct item *self, const char *stream)
{
    for (unsigned i = NAMED_MAX - 1; i > 0; i--) {
        if (names_topic(self, i, self->streams[i])) {
            self->streams[i] = stream;
            return;
        }
    }
    self->is_varied = true;
}

void reasons_add_stream(struct reasons *self, struct reason reason, const char *text,
                        const char *stream)
{
    struct item *item = item_get(self, reason, text);
    if (item != NULL && item->stream_count++ < NAMED_MAX) {
        item->streams[item->stream_count - 1] = stream;
    } else if (item != NULL && !item->is_varied && !names_topic(item, NAMED_MAX, stream)) {
        replace_partition(item, stream);
    }
}

bool reasons_are_many(const struct reasons *self, enum reason_kind kind)
{
    return self->items[kind][OF_A_KIND_MAX - SPARE_ITEMS - 1] != NULL;
}

static void put_text(const struct item *item, struct buf *out)
{
    size_t text = pb_begin(out, HEALTH_REASON__TEXT);
    if (item->stream_count != 0) {
        buf_printf(out, "%" PRIu32 " stream%s ", item->stream_count,
                   item->stream_count == 1 ? "" : "s");
    }
    buf_append_text(out, item->text);
    if (item->stream_count != 0 && item->reason.node != 0) {
        buf_printf(out, " node %" PRIu32, item->reason.node);
    }
    pb_end(out, text);
}

static void put_remedy(const struct reason *reason, struct buf *out)
{
    size_t remedy = pb_begin(out, HEALTH_REASON__REMEDY);
    const char *text = reason->remedy != NULL ? reason->remedy : reason_kinds[reason->kind].remedy;
    for (const char *at = text; *at != '\0'; at++) {
        if (*at == '#') {
            buf_printf(out, "%" PRIu32, reason->node);
        } else {
            buf_append_byte(out, (uint8_t) *at);
        }
    }
    pb_end(out, remedy);
}

static void put_item(const struct item *item, struct buf *out)
{
    const struct reason *reason = &item->reason;
    size_t begin = pb_begin(out, HEALTH__REASONS);
    VIEW_WRITE(out, health_reason, WITH(kind, span_of(reason_kinds[reason->kind].name)),
               WITH(state, span_of(health_state_name(reason->state))), .node = reason->node);
    for (unsigned i = 0; i < item->stream_count && i < NAMED_MAX; i++) {
        pb_append_bytes(out, HEALTH_REASON__STREAMS, span_of(item->streams[i]));
    }
    pb_append_varint(out, HEALTH_REASON__STREAM_COUNT, item->stream_count);
    put_text(item, out);
    put_remedy(reason, out);
    pb_append_varint(out, HEALTH_REASON__MAY_PASS,
                     reason_kinds[reason->kind].may_pass && reason->state == HEALTH_DEGRADED);
    pb_end(out, begin);
}

void reasons_write(const struct reasons *self, struct buf *out)
{
    pb_append_bytes(out, HEALTH__STATE, span_of(health_state_name(self->state)));
    for (unsigned kind = 0; kind < REASON_KINDS; kind++) {
        for (unsigned i = 0; i < OF_A_KIND_MAX && self->items[kind][i] != NULL; i++) {
            put_item(self->items[kind][i], out);
        }
    }
}
