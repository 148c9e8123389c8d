/* saved: see the header. The state is written with Kafka's codec. It is stored: a change of its
 * form needs another kind. */
#include "frontd/kafka/groups/saved.h"

#include <inttypes.h>

#include "common/base/hash.h"
#include "common/base/minmax.h"
#include "common/base/str.h"
#include "common/wire/catalog.view.h"
#include "common/wire/fields.h"

#include "frontd/kafka/core/codec.h"
#include "frontd/kafka/groups/member.h"

/* For adminctl. The assignments of consumers begin with a version and their partitions. */
static void member_show(const struct kafka_member *member, struct buf *out)
{
    const struct group_join *join = &member->join;
    struct kafka_in in = {.rest = buf_span(&member->assignment),
                          .is_bad = !span_is(join->type, "consumer")};
    int64_t topics = 0;
    size_t shown = pb_begin(out, CATALOG_ROSTER__MEMBERS);
    VIEW_WRITE(out, roster_member,
               WITH(client, pb_is_text(join->client) ? join->client : span_of("")),
               WITH(host, join->host));
    KAFKA_READ(&in, SKIP(I16), GET(ARRAY, &topics));
    for (; topics > 0 && !in.is_bad; topics--) {
        struct span name = {0};
        int64_t count = 0;
        KAFKA_READ(&in, GET_BYTES(STRING, &name), GET(ARRAY, &count));
        size_t topic = pb_begin(out, ROSTER_MEMBER__TOPICS);
        pb_append_bytes(out, ROSTER_TOPIC__NAME, name);
        size_t text = pb_begin(out, ROSTER_TOPIC__PARTITIONS);
        for (int64_t i = 0, partition = 0; i < count && !in.is_bad; i++) {
            KAFKA_READ(&in, GET(I32, &partition));
            buf_printf(out, "%s%" PRId64, i == 0 ? "" : ",", partition);
        }
        pb_end(out, text);
        pb_end(out, topic);
    }
    pb_end(out, shown);
}

static void member_write(const struct kafka_member *member, struct kafka_out *out)
{
    const struct group_join *join = &member->join;
    KAFKA_WRITE(out, PUT_BYTES(BYTES, span_of(member->id)), PUT_BYTES(BYTES, join->instance),
                PUT_BYTES(BYTES, join->client), PUT_BYTES(BYTES, join->host),
                PUT_BYTES(BYTES, join->type), PUT(I32, join->session_ms),
                PUT(I32, join->rebalance_ms), PUT(I32, member->epoch),
                PUT(I32, member->previous_epoch), PUT_BYTES(BYTES, buf_span(&member->assignment)),
                PUT(I8, (int64_t) join->protocol_count));
    for (size_t i = 0; i < join->protocol_count; i++) {
        KAFKA_WRITE(out, PUT_BYTES(BYTES, join->protocols[i].name),
                    PUT_BYTES(BYTES, join->protocols[i].bytes));
    }
}

/* Returns NULL if the bytes are malformed. */
static struct kafka_member *member_read(struct coordinator *self, struct span group,
                                        struct kafka_in *in, int64_t protocols_max, uint64_t now_ms)
{
    struct group_join join = {0};
    struct span id = {0};
    struct span assignment = {0};
    int64_t epoch = 0;
    int64_t previous_epoch = 0;
    int64_t count = 0;
    KAFKA_READ(in, GET_BYTES(BYTES, &id), GET_BYTES(BYTES, &join.instance),
               GET_BYTES(BYTES, &join.client), GET_BYTES(BYTES, &join.host),
               GET_BYTES(BYTES, &join.type), GET(I32, &join.session_ms),
               GET(I32, &join.rebalance_ms), GET(I32, &epoch), GET(I32, &previous_epoch),
               GET_BYTES(BYTES, &assignment), GET(I8, &count));
    in->is_bad |= count < 1 || count > protocols_max || id.size >= COORDINATOR_ID_SIZE;
    for (; (int64_t) join.protocol_count < count && !in->is_bad; join.protocol_count++) {
        struct named_bytes *protocol = &join.protocols[join.protocol_count];
        KAFKA_READ(in, GET_BYTES(BYTES, &protocol->name), GET_BYTES(BYTES, &protocol->bytes));
    }
    if (in->is_bad) {
        return NULL;
    }
    struct kafka_member *member = member_add(self, group, &join, now_ms);
    member_update(member, &join);
    member_assign(member, assignment);
    (void) str_copy(member->id, sizeof(member->id), id); /* it fits */
    member->epoch = (int32_t) epoch;
    member->previous_epoch = (int32_t) previous_epoch;
    member->expires_ms = now_ms + (uint64_t) join.session_ms;
    member->knows_id = true;
    member->group->deadline_ms =
        max_u64(member->group->deadline_ms, now_ms + (uint64_t) join.rebalance_ms);
    return member;
}

bool coordinator_save(const struct coordinator *self, struct span name, struct buf *roster)
{
    const struct kafka_group *group = coordinator_find(self, name);
    struct kafka_out out = {0};
    struct kafka_out epochs = {0};
    int64_t count = 0;
    if (group == NULL) {
        return false;
    }
    KAFKA_WRITE(&out, PUT(I32, group->generation), PUT(I8, group->state),
                PUT_BYTES(BYTES, buf_span(&group->protocol)));
    size_t members = kafka_begin_array(&out);
    LIST_EACH (const struct kafka_member, member, &group->members, link) {
        if (member->knows_id || group->is_incremental) {
            member_write(member, &out);
            member_show(member, roster);
            count++;
        }
    }
    kafka_end_array(&out, members, count);
    HASH64_EACH (const struct group_position, each, group->positions) {
        /* without the floor, which changes with each commit */
        KAFKA_WRITE(&out, PUT(I64, (int64_t) each->key), PUT(I64, (int64_t) each->identity),
                    PUT(I64, (int64_t) max_u64(each->floor, POSITION_UNKNOWN)),
                    PUT(I64, (int64_t) each->settled));
        KAFKA_WRITE(&epochs, PUT(I32, each->epoch));
    }
    if (count != 0) {
        VIEW_WRITE(roster, catalog_roster,
                   WITH(kind, group->is_incremental ? KIND_CONSUMER : KIND_CLASSIC),
                   WITH(generation, (uint32_t) group->generation),
                   .protocol_type = coordinator_leader(group)->join.type,
                   WITH(state, buf_span(&out.bytes)), .epochs = buf_span(&epochs.bytes),
                   .withheld = group->withheld);
    }
    buf_release(&out.bytes);
    buf_release(&epochs.bytes);
    return count != 0;
}

void coordinator_load(struct coordinator *self, struct span name, struct span roster,
                      uint64_t now_ms)
{
    uint64_t kind = catalog_roster_view(roster).kind;
    struct kafka_in in = {.rest = catalog_roster_view(roster).state};
    const struct kafka_member *member = NULL;
    struct span protocol = {0};
    int64_t generation = 0;
    int64_t state = 0;
    int64_t count = 0;
    KAFKA_READ(&in, GET(I32, &generation), GET(I8, &state), GET_BYTES(BYTES, &protocol),
               GET(ARRAY, &count));
    in.is_bad |= kind > KIND_CONSUMER || state < GROUP_PREPARING || state > GROUP_STABLE;
    for (; count > 0 && !in.is_bad; count--) {
        member = member_read(self, name, &in,
                             COORDINATOR_PROTOCOLS_MAX + (kind == KIND_CONSUMER ? JOIN_PARTS : 0),
                             now_ms);
    }
    if (member == NULL) {
        coordinator_drop(self, name);
        return;
    }
    struct kafka_group *group = member->group;
    group->generation = (int32_t) generation;
    group->state = (enum group_state) state;
    group->is_incremental = kind == KIND_CONSUMER;
    group->gather_until_ms = 0;
    group->withheld = catalog_roster_view(roster).withheld;
    buf_append(&group->protocol, protocol);
    struct kafka_in epochs = {.rest = catalog_roster_view(roster).epochs}; /* may be absent */
    for (int64_t got[5] = {0}; in.rest.size != 0 && !in.is_bad;) {
        KAFKA_READ(&in, GET(I64, &got[0]), GET(I64, &got[1]), GET(I64, &got[2]), GET(I64, &got[3]));
        KAFKA_READ(&epochs, GET(I32, &got[4]));
        struct group_position *position = position_add(group, (uint64_t) got[0]);
        if (position != NULL && !in.is_bad) {
            position->identity = (uint64_t) got[1];
            position->floor = (uint64_t) got[2];
            position->settled = (uint64_t) got[3];
            position->epoch = (int32_t) got[4];
            position->generation = group->generation; /* a new coordinator is no rebalance */
        }
    }
}
