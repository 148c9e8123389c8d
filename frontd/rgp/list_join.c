/* list_join: see the header. Encoded messages are joined by appending their bytes: the result has
 * the fields of all, and the last value of a field counts. Must never give a sum that lacks one
 * of the parts. */
#include "frontd/rgp/list_join.h"

#include "common/base/minmax.h"
#include "common/wire/client.view.h"
#include "common/wire/cluster.h"
#include "common/wire/fields.h"

#include "frontd/rgp/group_stall.h"
#include "frontd/session/pushes.h"

struct answers {
    struct view_list items[CLUSTER_NODES_MAX + 1];
    size_t count;
};

/* Append the catalogue's fields, and those of the next item of each answer. */
static void join_one(struct answers *answers, struct span own_bytes, struct buf *out)
{
    struct list_item_view own = list_item_view(own_bytes);
    size_t start = out->size;
    uint64_t members = own.members;
    uint32_t followers = 0;
    bool is_led = false;
    if (own.has_stall) { /* it only names the Kafka member that would be at fault */
        pb_append_without(out, own_bytes, LIST_ITEM__STALL);
    } else {
        buf_append(out, own_bytes);
    }
    for (size_t i = 0; i < answers->count; i++) {
        struct span bytes;
        if (!view_next_bytes(&answers->items[i], &bytes) || bytes.size == 0) {
            continue;
        }
        struct list_item_view more = list_item_view(bytes);
        if (more.has_replicas_up && !more.has_next_offset) {
            followers++;
        } else {
            group_stall_append_named(out, bytes, LIST_ITEM__STALL, more.stall,
                                     group_stall_view(own.stall).member);
            members += more.members;
            is_led = true;
        }
    }
    pushes_finish_item(own_bytes, start, out);
    VIEW_WRITE(out, list_item, .members = own.members != 0 ? members : 0,
               .has_unavailable = own.has_unavailable && is_led,
               .has_replicas_up = own.has_unavailable && !is_led,
               .replicas_up = is_led ? 0 : followers);
}

/* A sum is known only if all its terms are. */
#define FOLD(field, value) (sum->has_##field &= part->has_##field, sum->field = (value))
#define ADD(field)         FOLD(field, sum->field + part->field)

static void sum_add(struct list_item_view *sum, const struct list_item_view *part)
{
    ADD(unavailable);
    ADD(next_offset);
    ADD(records);
    ADD(bytes);
    ADD(keys);
    ADD(lag);
    ADD(in_flight);
    ADD(done);
    ADD(redelivered_total);
    ADD(paused);
    ADD(dead);
    FOLD(replicas_up, (uint32_t) min_u64(sum->replicas_up, part->replicas_up));
    FOLD(last_ts_us, max_u64(sum->last_ts_us, part->last_ts_us));
    FOLD(lag_ms, max_u64(sum->lag_ms, part->lag_ms));
    FOLD(members, max_u64(sum->members, part->members)); /* one program joins every partition */
    if (part->uncommitted == 0 &&
        (sum->push_state.size == 0 || span_is(sum->push_state, "running"))) {
        sum->push_state = part->push_state;
        sum->push_error = part->push_error;
    }
    if (copy_info_view(sum->copy).problem.size == 0) {
        sum->copy = part->copy;
    }
}

/* Kafka's groups read the whole topic. Other groups read the partitions that have them, and those
 * that were added later (list_items.c). */
static struct list_item_view sum_of(struct view_list parts, bool of_kafka)
{
    struct list_item_view sum = {0};
    uint32_t uncommitted = 0;
    VIEW_EACH (list_item, part, parts) {
        of_kafka |= part.of_kafka;
        uncommitted += part.uncommitted;
    }
    VIEW_EACH (list_item, part, parts) {
        if (part.uncommitted != 0 && !of_kafka && part.created_us == 0) {
            continue;
        }
        if (sum.has_partition) {
            sum_add(&sum, &part);
        } else {
            sum = part;
        }
    }
    sum.of_kafka = of_kafka;
    sum.uncommitted = uncommitted;
    return sum;
}

#define KNOWN(field) .has_##field = sum->has_##field, .field = sum->has_##field ? sum->field : 0

static void sum_write(const struct list_item_view *sum, struct buf *out)
{
    VIEW_WRITE(out, list_item, KNOWN(unavailable), KNOWN(next_offset), KNOWN(records), KNOWN(bytes),
               KNOWN(keys), KNOWN(lag), KNOWN(in_flight), KNOWN(done), KNOWN(redelivered_total),
               KNOWN(paused), KNOWN(dead), KNOWN(replicas_up), KNOWN(last_ts_us), KNOWN(lag_ms),
               KNOWN(members), .push_state = sum->push_state, .push_error = sum->push_error,
               .copy = sum->copy, .of_kafka = sum->of_kafka, .uncommitted = sum->uncommitted);
}

/* For the tables of a topic's timers. */
static void timers_sum_write(struct view_list parts, struct buf *out)
{
    struct timers_state_view sum = {.has_waiting = true, .has_schedules = true};
    VIEW_EACH (list_item, part, parts) {
        struct timers_state_view state = timers_state_view(part.timers);
        if (!part.has_timers) {
            return;
        }
        sum.waiting += state.waiting;
        sum.schedules += state.schedules;
        sum.late_ms = max_u64(sum.late_ms, state.late_ms);
        sum.held = sum.held.size != 0 ? sum.held : state.held;
        if (state.next_due_us != 0 &&
            (sum.next_due_us == 0 || state.next_due_us < sum.next_due_us)) {
            sum.next_due_us = state.next_due_us;
        }
    }
    VIEW_WRITE(out, list_item, .timers_view = &sum);
}

static bool keep_the_same(const struct stream_spec_view *one, const struct stream_spec_view *other)
{
    return one->max_age_ms == other->max_age_ms && one->max_bytes == other->max_bytes &&
           one->max_records == other->max_records && one->retention == other->retention &&
           one->retention_force == other->retention_force && one->table == other->table &&
           one->per_key == other->per_key;
}

/* The sum has the settings of partition 0, which must not be taken for those of all. */
static void differences_write(const struct list_item_view *own, struct buf *out)
{
    const struct stream_spec_view first = stream_spec_view(own->spec);
    struct list_item_view found = {0};
    VIEW_EACH (list_item, part, own->parts) {
        const struct stream_spec_view spec = stream_spec_view(part.spec);
        found.keeps_differ |= part.has_spec && !keep_the_same(&first, &spec);
        found.replicas_differ |= part.has_spec && first.replicas != spec.replicas;
    }
    VIEW_WRITE(out, list_item, .keeps_differ = found.keeps_differ,
               .replicas_differ = found.replicas_differ);
}

static void join_topic(struct answers *answers, const struct list_item_view *own, bool keeps_parts,
                       struct buf *out)
{
    LOCAL_BUF(head);
    LOCAL_BUF(parts);
    pb_append_without(&head, own->encoded, LIST_ITEM__PARTS);
    join_one(answers, buf_span(&head), out);
    VIEW_EACH (list_item, part, own->parts) {
        size_t field = pb_begin(&parts, LIST_ITEM__PARTS);
        join_one(answers, part.encoded, &parts);
        pb_end(&parts, field);
    }
    struct list_item_view sum = sum_of(list_item_view(buf_span(&parts)).parts, own->of_kafka);
    if (!own->has_partition) {
        sum.members += own->members;
        sum_write(&sum, out);
        group_stall_sum(list_item_view(buf_span(&parts)).parts, out);
        differences_write(own, out);
        timers_sum_write(list_item_view(buf_span(&parts)).parts, out);
        buf_append(out, keeps_parts ? buf_span(&parts) : span_of(""));
    } else if (sum.has_lag) {
        pb_append_varint(out, LIST_ITEM__TOPIC_LAG, sum.lag);
    } else if (sum.has_records) {
        pb_append_varint(out, LIST_ITEM__TOPIC_RECORDS, sum.records);
    }
}

void list_join(struct span page, struct span answers, bool keeps_parts, struct buf *out)
{
    struct answers all = {0};
    struct list_ok_view fields = list_ok_view(page);
    VIEW_EACH (list_ok, answer, list_ok_view(answers).items) {
        if (all.count < sizeof(all.items) / sizeof(all.items[0])) {
            all.items[all.count++] = answer.items;
        }
    }
    VIEW_EACH (list_item, own, fields.items) {
        size_t item = pb_begin(out, LIST_OK__ITEMS);
        if (own.parts.count != 0) {
            join_topic(&all, &own, keeps_parts, out);
        } else {
            join_one(&all, own.encoded, out);
        }
        pb_end(out, item);
    }
    VIEW_WRITE(out, list_ok, .more = fields.more, .pushes = fields.pushes,
               .may_be_old = fields.may_be_old);
}
