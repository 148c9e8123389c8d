/* items: see the header. The columns of released versions must stay first, and in their order. */
#include "common/show/items.h"

#include <inttypes.h>

#include "common/base/minmax.h"
#include "common/base/str.h"
#include "common/show/copy.h"
#include "common/show/info.h"
#include "common/show/original.h"
#include "common/show/stall.h"
#include "common/show/timers.h"
#include "common/show/words.h"
#include "common/wire/message.h"
#include "common/wire/retention_spec.h"
#include "common/wire/scan.h"
#include "common/wire/settings.h"

static bool is_sum(const Railgun__ListItem *item)
{
    return item->partitions > 1 && !item->has_partition;
}

bool show_item_is_answered(const Railgun__ListItem *item)
{
    return item->has_lag || item->has_records || item->replicas_up != 0 ||
           (is_sum(item) && item->has_unavailable && item->unavailable < item->partitions);
}

static void put_number(struct output *out, const char *name, bool is_known, uint64_t value,
                       const char *human)
{
    if (is_known) {
        output_number_as(out, name, value, human);
    } else {
        output_unknown(out, name);
    }
}

/* A column that JSON leaves out if it is unknown. */
static void put_optional(struct output *out, const char *name, bool is_known, uint64_t value,
                         const char *human)
{
    if (is_known || !output_is_json(out)) {
        put_number(out, name, is_known, value, human);
    }
}

static void put_json(struct output *out, const char *name, bool is_known, uint64_t value)
{
    if (is_known && output_is_json(out)) {
        output_number(out, name, value);
    }
}

static void put_state(struct output *out, const Railgun__ListItem *item, const char *state)
{
    if (item->unavailable != 0) {
        const char *some = STR_FORMAT(48, "%" PRIu32 " of %" PRIu32 " unavailable",
                                      item->unavailable, item->partitions);
        output_text_as(out, "state", span_of("unavailable"), is_sum(item) ? some : "");
    } else if (state != NULL) {
        output_text(out, "state", span_of(state));
    } else {
        output_unknown(out, "state");
    }
}

static void put_place(struct output *out, const Railgun__ListItem *item)
{
    if (item->topic != NULL) {
        output_json_text(out, "topic", span_of(item->topic));
    }
    put_json(out, "partitions", item->has_partitions, item->partitions);
    put_json(out, "partition", item->has_partition, item->partition);
    put_json(out, "unavailable", item->has_unavailable, item->unavailable);
    if (item->copy_of != NULL) {
        output_json_text(out, "copy_of", span_of(item->copy_of));
    }
}

/* --- streams --- */

static bool is_queue(const Railgun__StreamSpec *spec)
{
    return spec->retention != RAILGUN__STREAM_SPEC__RETENTION__LIMITS;
}

static void put_kind(struct output *out, const Railgun__ListItem *item)
{
    const Railgun__StreamSpec *spec = item->spec;
    const char *kind = NULL;
    LOCAL_BUF(words);
    if (span_or_empty(item->timers_of).size != 0) {
        kind = "timers";
        if (!is_sum(item) && item->timers != NULL && item->timers->has_waiting) {
            buf_printf(&words, "timers, %s waiting", COUNT_TEXT(item->timers->waiting));
        }
    } else if (is_sum(item)) {
        kind = "topic";
        buf_printf(&words, "%" PRIu32 " partitions", item->partitions);
    } else if (item->has_partition) {
        kind = "partition";
        buf_printf(&words, "partition %" PRIu32 " of %" PRIu32, item->partition, item->partitions);
    } else if (spec != NULL) {
        kind = is_queue(spec) ? "queue" : spec->table ? "table" : "stream";
        if (spec->table && item->has_keys && item->keys != item->records) {
            buf_printf(&words, "%s, %s key%s", kind, COUNT_TEXT(item->keys),
                       item->keys == 1 ? "" : "s");
        }
    }
    if (span_or_empty(item->copy_of).size != 0) {
        kind = "copy";
        words_add(&words, STR_FORMAT(300, "copy of %s", item->copy_of));
    }
    if (kind != NULL) {
        output_text_as(out, "kind", span_of(kind), buf_text(&words));
    } else {
        output_unknown(out, "kind");
    }
}

static void put_keeps(struct output *out, const Railgun__ListItem *item)
{
    const Railgun__StreamSpec *spec = item->spec;
    if (spec == NULL) {
        output_unknown(out, "keeps");
        return;
    }
    if (item->keeps_differ) {
        output_text(out, "keeps", span_of("differs by partition"));
        return;
    }
    LOCAL_BUF(words);
    bool has_limits = retention_spec_has_limits(spec);
    if (is_queue(spec)) {
        words_add(&words, "until acked");
    }
    if (span_or_empty(spec->timers_of).size != 0) {
        words_add(&words, "until due");
    }
    if (has_limits && spec->max_age_ms != 0) {
        words_add(&words, PERIOD_TEXT(spec->max_age_ms));
    }
    if (has_limits && spec->max_bytes != 0) {
        words_add(&words, BYTES_TEXT(spec->max_bytes));
    }
    if (has_limits && spec->max_records != 0) {
        words_add(&words, STR_FORMAT(48, "%s records", COUNT_TEXT(spec->max_records)));
    }
    if (spec->per_key > (spec->table ? 1 : 0)) {
        words_add(&words, STR_FORMAT(48, "%s per key", COUNT_TEXT(spec->per_key)));
    }
    const char *text = words.size != 0 ? buf_text(&words) : "for ever";
    const char *order = STR_FORMAT(24, "%" PRIu64, spec->max_age_ms - 1); /* no limit comes last */
    output_text_as(out, "keeps", span_of(output_is_json(out) ? text : order), text);
}

static const char *stream_state(const Railgun__ListItem *item)
{
    const Railgun__StreamSpec *spec = item->spec;
    if (spec == NULL || !item->has_replicas_up) {
        return NULL;
    }
    if (spec->frozen != RAILGUN__STREAM_SPEC__FROZEN__FROZEN_NO) {
        return spec->frozen == RAILGUN__STREAM_SPEC__FROZEN__FROZEN_YES ? "frozen" : "freezing";
    }
    const Railgun__CopyInfo *copy = item->copy != NULL && !item->copy->has_fork ? item->copy : NULL;
    if (copy != NULL && span_or_empty(copy->problem).size != 0) {
        return "not copying";
    }
    if (spec->restoring || item->replicas_up < spec->replicas) {
        return spec->restoring ? "restoring" : "degraded";
    }
    bool is_behind =
        copy != NULL && !copy->orphaned && copy->lag_ms > SPEC_STREAM_MIRROR_MAX_LAG_DEFAULT;
    return is_behind ? "behind" : "ok";
}

static void put_size(struct output *out, const Railgun__ListItem *item)
{
    put_number(out, "records", item->has_records, item->records, "");
    put_number(out, "bytes", item->has_records, item->bytes, BYTES_TEXT(item->bytes));
}

static void put_replicas(struct output *out, const Railgun__ListItem *item)
{
    uint64_t wanted = item->spec != NULL ? max_u64(item->spec->replicas, 1) : 0;
    uint64_t up = min_u64(item->replicas_up, wanted); /* there are more during a move */
    if (output_is_json(out)) {
        put_number(out, "replicas", wanted != 0 && !item->replicas_differ, wanted, "");
        put_number(out, "replicas_up", item->has_replicas_up, up, "");
    } else {
        put_number(out, "replicas", wanted != 0 && item->has_replicas_up, up,
                   item->replicas_differ ? "differ by partition"
                                         : STR_FORMAT(48, "%" PRIu64 "/%" PRIu64, up, wanted));
    }
}

void show_stream_item(struct output *out, const Railgun__ListItem *item)
{
    output_text(out, "name", span_or_empty(item->name));
    output_number(out, "version", item->version);
    ensure_put_stream_id(out, item->stream_id);
    output_text(out, "created", span_of(TIME_TEXT(item->created_us)));
    output_text(out, "description", span_or_empty(item->description));
    put_size(out, item);
    put_kind(out, item);
    put_state(out, item, stream_state(item));
    put_keeps(out, item);
    put_replicas(out, item);
    put_number(out, "groups", item->has_groups, item->groups, "");
    words_put_time(out, "last_write", item->last_ts_us);
    if (item->n_parts == 0) {
        put_optional(out, "topic_records", item->has_topic_records, item->topic_records, "");
    }
    put_json(out, "live_keys", item->has_keys, item->keys);
    if (item->spec != NULL && item->spec->timers) {
        output_boolean(out, "has_timers", true);
    }
    if (span_or_empty(item->timers_of).size != 0) {
        output_json_text(out, "timers_of", span_of(item->timers_of));
    }
    show_timers_state(out, "timers", output_is_json(out) && !is_sum(item) ? item->timers : NULL);
    show_copy(out, is_sum(item) ? NULL : item->copy);
    put_place(out, item);
}

/* --- groups --- */

static const char *group_state(const Railgun__ListItem *item)
{
    if (item->paused != 0) {
        bool is_all = !is_sum(item) || item->paused + item->uncommitted >= item->partitions;
        return is_all ? "paused" : "partly paused";
    }
    if (item->copied && item->copy_of != NULL) {
        return "copy";
    }
    if (item->spec != NULL && item->spec->frozen != RAILGUN__STREAM_SPEC__FROZEN__FROZEN_NO) {
        return "frozen";
    }
    if (item->push_state != NULL || !item->has_paused) {
        return item->push_state;
    }
    return item->members != 0 || item->owner != NULL ? "active" : "idle";
}

static void put_oldest(struct output *out, const Railgun__ListItem *item)
{
    put_optional(out, output_is_json(out) ? "lag_ms" : "oldest", item->has_lag_ms, item->lag_ms,
                 item->lag != 0 ? AGE_TEXT(item->lag_ms) : "-");
}

void show_group_backlog(struct output *out, const Railgun__ListItem *item)
{
    put_oldest(out, item);
    put_number(out, "dead", item->has_dead, item->dead, "");
}

void show_group_stall(struct output *out, const Railgun__ListItem *item)
{
    if (item->has_lag || item->stall != NULL || !output_is_json(out)) { /* else it is unknown */
        show_stall_briefly(out, item->stall, item->name, item->group);
    }
}

void show_group_item(struct output *out, const Railgun__ListItem *item)
{
    output_text(out, "stream", span_or_empty(item->name));
    output_text(out, "group", span_or_empty(item->group));
    original_put_group(out, item->group);
    output_number(out, "version", item->version);
    output_text(out, "created", span_of(TIME_TEXT(item->created_us)));
    output_text(out, "description", span_or_empty(item->description));
    put_number(out, "lag", item->has_lag, item->lag, "");
    put_number(out, "in_flight", item->has_lag, item->in_flight, "");
    put_number(out, "members", item->has_lag, item->members, "");
    if (item->push_url != NULL) {
        output_json_text(out, "push_url", span_of(item->push_url));
    }
    if (item->push_state != NULL) {
        output_json_text(out, "push_state", span_of(item->push_state));
        output_json_text(out, "push_error", span_or_empty(item->push_error));
    }
    put_state(out, item, group_state(item));
    show_group_backlog(out, item);
    if (item->n_parts == 0) {
        put_optional(out, "topic_lag", item->has_topic_lag, item->topic_lag, "");
    }
    put_json(out, "uncommitted", item->has_uncommitted, item->uncommitted);
    if (!is_sum(item)) { /* a sum has these for each partition */
        put_json(out, "floor", item->has_floor && item->uncommitted == 0, item->floor);
        put_json(out, "end", item->has_next_offset, item->next_offset - 1);
    }
    if (item->owner != NULL) {
        output_json_text(out, "member", span_of(item->owner));
    }
    output_boolean(out, "is_of_kafka", item->of_kafka);
    show_group_stall(out, item);
    put_place(out, item);
}

/* --- partitions --- */

static void put_group_part(struct output *out, const Railgun__ListItem *whole,
                           Railgun__ListItem part)
{
    bool has_position = part.uncommitted == 0;
    part.has_lag &= has_position || whole->of_kafka || part.created_us != 0;
    part.has_lag_ms &= part.has_lag;
    part.spec = whole->spec;
    part.copied = whole->copied;
    part.copy_of = whole->copy_of;
    put_state(out, &part, has_position ? group_state(&part) : "no position");
    put_number(out, "floor", part.has_floor && has_position, part.floor, "");
    put_number(out, "end", part.has_next_offset, part.next_offset - 1, "");
    put_number(out, "lag", part.has_lag, part.lag, "");
    put_oldest(out, &part);
    put_number(out, "in_flight", part.has_lag, part.in_flight, "");
    put_number(out, "dead", part.has_dead, part.dead, "");
    output_text(out, "member", span_or_empty(part.owner));
    if (part.stall != NULL) {
        part.stall->has_partition = true;
        part.stall->partition = part.partition;
    }
    part.name = whole->name;
    part.group = whole->group;
    if (whole->stall != NULL || output_is_json(out)) {
        show_group_stall(out, &part);
    }
}

void show_item_parts(struct output *out, const Railgun__ListItem *item)
{
    show_item_parts_on(out, item, span_of(""));
}

void show_item_parts_on(struct output *out, const Railgun__ListItem *item, struct span nodes)
{
    if (item->n_parts == 0) {
        return;
    }
    output_list(out, "by_partition");
    for (size_t i = 0; i < item->n_parts; i++) {
        LOCAL_MESSAGE(Railgun__ListItem, part);
        if (SCAN_UNPACK(bytes_of(item->parts[i]), railgun__list_item, &part) != 0) {
            continue;
        }
        output_object(out, NULL);
        output_number(out, "partition", part->partition);
        if (item->group != NULL) {
            put_group_part(out, item, *part);
        } else {
            put_state(out, part, stream_state(part));
            put_size(out, part);
            if (item->keeps_differ) {
                put_keeps(out, part);
            }
            put_replicas(out, part);
            words_put_time(out, "last_write", part->last_ts_us);
        }
        if (nodes.size != 0) {
            output_text(out, "nodes", str_take(&nodes, '\n'));
        }
        output_end(out);
    }
    output_end(out);
}
