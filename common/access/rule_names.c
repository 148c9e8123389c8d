/* rule_names: see the header. Owns nothing. Must accept a written name only if it leads to the
 * stored one. Each publish of a user with rules passes here. */
#include "common/access/rule_names.h"

#include "common/access/rules.h"
#include "common/base/foreign_name.h"
#include "common/gateways/amqp_names.h"
#include "common/gateways/jet_config.h"
#include "common/gateways/kafka_topic.h"
#include "common/wire/client.view.h"

enum {
    MAPPED_END_SIZE = 27, /* "._t" and the hash */
    LONG_GROUP_DOT = 65,  /* common/gateways/kafka_group.h */
    LONG_GROUP_SIZE = LONG_GROUP_DOT + 1 + 64,
};

static bool is_encoded(struct span name)
{
    return span_begins_with(name, span_of("_b64-"));
}

static bool is_cut(struct span name)
{
    return name.size == LONG_GROUP_SIZE && is_encoded(name) &&
           span_find(name, '.') == LONG_GROUP_DOT;
}

static bool is_mapped(struct span first)
{
    return first.size > MAPPED_END_SIZE &&
           span_begins_with(span_after(first, first.size - MAPPED_END_SIZE), span_of("._t"));
}

static bool has_dead_suffix(struct span stream)
{
    return stream.size > strlen(DEAD_SUFFIX) &&
           span_is(span_after(stream, stream.size - strlen(DEAD_SUFFIX)), DEAD_SUFFIX);
}

bool rules_need_spec(struct span stream)
{
    struct span first;
    (void) kafka_partition_of(stream, &first); /* any partition */
    return is_mapped(first) || is_cut(first) || has_dead_suffix(stream);
}

/* A topic that is being created has no specification yet. Most mapped names still show it. */
static bool guess_topic(const struct stream_names *names, int64_t partition, struct buf *out)
{
    char again[NAME_SIZE_MAX];
    struct span kept = span_make(names->first.data, names->first.size - MAPPED_END_SIZE);
    if (span_begins_with(kept, span_of("__sys")) || span_begins_with(kept, span_of("__mirror"))) {
        kept = span_after(kept, 1);
    }
    for (size_t i = 0; i < kept.size; i++) {
        bool is_word = (i == 0 || kept.data[i - 1] == '.') && kept.data[i + 1] == '.';
        if (kept.data[i] != '_' || !is_word) {
            buf_append_byte(out, kept.data[i]);
        }
    }
    for (int dots = 0; dots < 2; dots++) { /* a dot at the end is not kept */
        if (kafka_topic_problem(buf_span(out)) == NULL &&
            span_equal(kafka_partition_name(buf_span(out), partition, again), names->stored)) {
            return true;
        }
        buf_append_byte(out, '.');
    }
    return false;
}

/* NATS's encoded names are among those of AMQP. Returns `stored` if it stands for no other. */
static struct span decoded(struct span stored, struct span gateway, struct buf *room)
{
    amqp_name_decode(room, stored, gateway);
    return span_equal(buf_span(room), stored) ? stored : buf_span(room);
}

struct stream_names exchange_names_of(struct span exchange, struct span spec, struct buf *room)
{
    return (struct stream_names){exchange, exchange,
                                 is_encoded(exchange)
                                     ? decoded(exchange, exchange_spec_view(spec).gateway, room)
                                     : exchange};
}

struct stream_names stream_names_of(struct span stream, struct span spec, struct buf *room)
{
    struct stream_names names = {.stored = stream};
    int64_t partition = kafka_partition_of(stream, &names.first);
    names.written = names.first;
    if (is_mapped(names.first)) {
        (void) kafka_partition_in(stream, spec, &names.written); /* the same partition */
        if (names.written.data == stream.data && guess_topic(&names, partition, room)) {
            names.written = buf_span(room);
        }
    } else if (is_encoded(names.first)) {
        names.written = decoded(names.first, stream_spec_view(spec).gateway, room);
    }
    return names;
}

struct span stream_names_queue(struct span stream, struct span spec)
{
    return spec.size != 0 && has_dead_suffix(stream) &&
                   gateway_state_of(GATEWAY_STREAM, spec).belongs_to_queue
               ? span_make(stream.data, stream.size - strlen(DEAD_SUFFIX))
               : span_of("");
}

struct group_names group_names_of(struct span group, struct buf *room)
{
    struct group_names names = {group, group, false};
    if (!is_encoded(group)) {
        return names;
    }
    LOCAL_BUF(again);
    names.is_cut = is_cut(group);
    foreign_name_decode(room, names.is_cut ? span_make(group.data, LONG_GROUP_DOT) : group);
    foreign_name_encode(&again, buf_span(room));
    if (names.is_cut || span_equal(buf_span(&again), group)) {
        names.written = buf_span(room);
    }
    return names;
}
