/* info: see the header. */
#include "common/show/info.h"

#include "common/base/err.h"
#include "common/base/search.h"
#include "common/base/uuid.h"
#include "common/show/copy.h"
#include "common/show/fields.h"
#include "common/show/original.h"
#include "common/show/stall.h"
#include "common/show/timers.h"
#include "common/wire/settings.h"

/* An absent text is shown as empty. */
static void put_text(struct output *out, const char *name, const char *text)
{
    output_text(out, name, span_or_empty(text));
}

static void put_bytes(struct output *out, const char *name, uint64_t bytes)
{
    output_number_as(out, name, bytes, BYTES_TEXT(bytes));
}

static void put_time(struct output *out, const char *name, uint64_t time_us)
{
    put_text(out, name, TIME_TEXT(time_us));
}

/* --- specifications --- */

void ensure_put_stream_id(struct output *out, ProtobufCBinaryData id)
{
    char text[UUID_TEXT_SIZE] = "";
    struct uuid uuid;
    if (uuid_from_bytes(span_make(id.data, id.len), &uuid) == 0) {
        uuid_format(&uuid, text);
    }
    output_text(out, "stream_id", span_of(text));
}

void ensure_put_locked(struct output *out, char *const *paths, size_t count)
{
    LOCAL_BUF(text);
    for (size_t i = 0; i < count; i++) {
        buf_printf(&text, "%s%s", i == 0 ? "" : " ", paths[i]);
    }
    output_text(out, "locked", buf_span(&text));
}

size_t ensure_count_locked(const Railgun__EnsureOk *answer)
{
    size_t count = 0;
    for (size_t i = 0; i < answer->n_diff; i++) {
        count += strcmp(answer->diff[i]->effect, "locked") == 0;
    }
    return count;
}

void ensure_put_differences(struct output *out, Railgun__Diff *const *diffs, size_t count)
{
    output_list(out, "differences");
    for (size_t i = 0; i < count; i++) {
        output_object(out, NULL);
        output_text(out, "path", span_of(diffs[i]->path));
        output_text(out, "current", span_of(diffs[i]->current));
        output_text(out, "wanted", span_of(diffs[i]->wanted));
        output_text(out, "class", span_of(diffs[i]->effect));
        output_end(out);
    }
    output_end(out);
}

/* --- streams --- */

/* A zero stands for "none" or "without a limit", depending on the mode. */
static void put_dedup(struct output *out, const Railgun__StreamInfo *info)
{
    char human[32];
    uint64_t window_ms = 0;
    const char *words = "off";
    const Railgun__DedupSpec *spec = info->spec != NULL ? info->spec->dedup : NULL;
    if (spec != NULL && spec->forever) {
        words = "for ever";
    } else if (spec != NULL && spec->mode != RAILGUN__DEDUP_SPEC__MODE__DEDUP_OFF) {
        window_ms = spec->window_ms != 0 ? spec->window_ms : SPEC_STREAM_DEDUP_WINDOW_DEFAULT;
        words = output_duration(window_ms, human);
    }
    output_number_as(out, "dedup_window_ms", window_ms, words);
    output_number(out, "dedup_ids", info->dedup_ids);
    put_bytes(out, "dedup_bytes", info->dedup_bytes);
}

static void put_replica(struct output *out, const Railgun__StreamInfo *info, uint32_t node)
{
    bool leads = node == info->leader;
    const Railgun__ReplicaBehind *behind = NULL;
    for (size_t k = 0; k < info->n_behind; k++) {
        behind = info->behind[k]->node == node ? info->behind[k] : behind;
    }
    bool is_removed = search_u32(info->removed_nodes, info->n_removed_nodes, node);
    output_object(out, NULL);
    output_number(out, "node", node);
    output_text(out, "role", span_of(leads ? "leader" : "follower"));
    output_boolean(out, "leads", leads);
    if (is_removed) {
        output_text(out, "state", span_of("removed"));
    } else if (behind != NULL && behind->has_down) {
        output_text(out, "state", span_of(behind->down ? "down" : "up"));
    } else {
        output_unknown(out, "state");
    }
    if (behind != NULL) {
        output_number(out, "entries_behind", behind->entries);
    } else {
        output_unknown(out, "entries_behind");
    }
    output_end(out);
}

static void put_replicas(struct output *out, const Railgun__StreamInfo *info)
{
    output_list(out, "replicas");
    for (size_t i = 0; i < info->n_nodes; i++) {
        put_replica(out, info, info->nodes[i]);
    }
    output_end(out);
}

/* During a move: the nodes that still have a replica, and may be needed for the majority. */
static void put_leaving(struct output *out, const Railgun__StreamInfo *info)
{
    output_list(out, "leaving");
    for (size_t k = 0; k < info->n_behind; k++) {
        if (!search_u32(info->nodes, info->n_nodes, info->behind[k]->node)) {
            put_replica(out, info, info->behind[k]->node);
        }
    }
    output_end(out);
}

/* Only for the source of transactions whose outputs wait, or were dropped. */
static void put_outbox(struct output *out, const Railgun__StreamInfo *info)
{
    if (info->n_outbox == 0 && info->outputs_dropped == 0) {
        return;
    }
    output_list(out, "outbox");
    for (size_t i = 0; i < info->n_outbox; i++) {
        const Railgun__WaitingOutputs *waiting = info->outbox[i];
        output_object(out, NULL);
        put_text(out, "target", waiting->target);
        output_number(out, "transactions", waiting->transactions);
        output_number(out, "records", waiting->records);
        put_bytes(out, "bytes", waiting->bytes);
        output_text(out, "error", span_of(waiting->code != 0 ? err_name((int) waiting->code) : ""));
        put_text(out, "reason", waiting->reason);
        output_end(out);
    }
    output_end(out);
    output_number(out, "outputs_dropped", info->outputs_dropped);
}

static void put_transactions(struct output *out, const Railgun__StreamInfo *info)
{
    if (info->n_transactions == 0) {
        return;
    }
    output_number(out, "stable_offset",
                  info->has_stable_offset ? info->stable_offset : info->next_offset);
    output_list(out, "transactions");
    for (size_t i = 0; i < info->n_transactions; i++) {
        const Railgun__Transaction *each = info->transactions[i];
        output_object(out, NULL);
        output_text(out, "id", span_make(each->id.data, each->id.len));
        output_number(out, "age_ms", each->age_ms);
        output_number(out, "timeout_ms", each->timeout_ms);
        output_number(out, "first_offset", each->first_offset);
        output_number(out, "records", each->records);
        output_number(out, "positions", each->positions);
        output_end(out);
    }
    output_end(out);
}

/* In JSON, `keys` has always included the deleted ones. */
static void put_table_keys(struct output *out, const Railgun__StreamInfo *info)
{
    uint64_t live = info->keys - info->deleted_keys;
    output_number(out, "keys", output_is_json(out) ? info->keys : live);
    put_bytes(out, "keys_bytes", info->keys_bytes);
    if (output_is_json(out) && info->has_deleted_keys) {
        output_number(out, "live_keys", live);
    }
}

static void put_log(struct output *out, const Railgun__StreamInfo *info)
{
    output_number(out, "log_group", info->log_group);
    put_replicas(out, info);
    if (info->copying) {
        put_leaving(out, info);
    }
    output_boolean(out, "copying", info->copying);
    output_number(out, "term", info->term);
    output_number(out, "commit_index", info->commit_index);
}

static void put_partitions(struct output *out, const Railgun__DescribeOk *sum)
{
    LOCAL_BUF(paths);
    for (size_t i = 0; i < sum->n_differing; i++) {
        buf_printf(&paths, "%s%s", i == 0 ? "" : " ", sum->differing[i]);
    }
    output_number(out, "partitions", sum->partitions);
    output_text(out, "differing", buf_span(&paths));
}

/* `sum` is NULL unless the description is of several partitions. */
static void put_stream(struct output *out, const Railgun__StreamInfo *info,
                       const Railgun__DescribeOk *sum)
{
    output_object(out, NULL);
    put_text(out, "name", info->name);
    ensure_put_stream_id(out, info->stream_id);
    output_number(out, "version", info->version);
    put_text(out, "description", info->spec != NULL ? info->spec->description : NULL);
    put_time(out, "created", info->created_us);
    put_time(out, "first_record", info->first_ts_us);
    put_time(out, "last_record", info->last_ts_us);
    if (sum != NULL) {
        put_partitions(out, sum);
    } else {
        output_number(out, "first_offset", info->first_offset);
        output_number(out, "next_offset", info->next_offset);
    }
    output_number(out, "records", info->records);
    if (info->removed != 0) {
        output_number(out, "removed", info->removed);
    }
    if (info->has_keys) {
        put_table_keys(out, info);
    }
    put_bytes(out, "bytes", info->bytes);
    if (sum == NULL) {
        output_number(out, "shipped", info->shipped);
    }
    put_bytes(out, "pinned_bytes", info->pinned_bytes);
    put_dedup(out, info);
    output_number(out, "groups", info->groups);
    if (sum == NULL) {
        put_log(out, info);
    }
    if (info->spec != NULL) {
        Railgun__StreamSpec spec = *info->spec;
        spec.has_per_key |= spec.table; /* 0 is not what `ensure` gives a table by default */
        spec.has_tombstone_ms |= spec.table;
        output_object(out, "spec");
        setting_show(out, &spec.base);
        output_end(out);
    }
    ensure_put_locked(out, info->locked, info->n_locked);
    show_timers_state(out, "timers", info->timers);
    put_outbox(out, info);
    put_transactions(out, info);
    if (info->copy != NULL && info->copy->has_lag_ms) {
        output_number(out, "copy_lag_ms", info->copy->lag_ms);
        output_text(out, "copy_problem", span_or_empty(info->copy->problem));
    }
    show_copy(out, info->copy);
    if (info->unmatched_offset != 0) {
        output_number(out, "unmatched_offset", info->unmatched_offset);
    }
    if (sum != NULL) {
        return;
    }
    output_list(out, "corrupt");
    for (size_t i = 0; i < info->n_corrupt; i++) {
        output_object(out, NULL);
        output_number(out, "first", info->corrupt[i]->first);
        output_number(out, "last", info->corrupt[i]->last);
        put_text(out, "detail", info->corrupt[i]->detail);
        output_end(out);
    }
    output_end(out);
}

void show_stream(struct output *out, const Railgun__StreamInfo *info)
{
    put_stream(out, info, NULL);
}

void show_preview(struct output *out, const Railgun__PreviewOk *answer)
{
    output_text(out, "result", span_of("dry_run"));
    output_number(out, "records", answer->records);
    output_boolean(out, "needs_allow_data_loss", answer->needs_allow_data_loss);
    output_number(out, "partitions", answer->partitions);
    output_list(out, "effects");
    for (size_t i = 0; i < answer->n_effects; i++) {
        output_object(out, NULL);
        put_text(out, "effect", answer->effects[i]);
        output_end(out);
    }
    output_end(out);
    if (answer->n_diff != 0) {
        ensure_put_differences(out, answer->diff, answer->n_diff);
    }
}

void show_stream_deleted(struct output *out, const char *name, const Railgun__DeleteOk *answer)
{
    output_text(out, "stream", span_of(name));
    output_text(out, "result", span_of("deleted"));
    ensure_put_stream_id(out, answer->stream_id);
    output_text(out, "undelete_until",
                span_of(answer->has_undelete_until_us ? TIME_TEXT(answer->undelete_until_us) : ""));
    if (answer->n_unconfirmed != 0) {
        LOCAL_BUF(nodes);
        for (size_t i = 0; i < answer->n_unconfirmed; i++) {
            buf_printf(&nodes, "%s%u", i != 0 ? "," : "", (unsigned) answer->unconfirmed[i]);
        }
        output_text(out, "unconfirmed_nodes", buf_span(&nodes));
    }
}

/* --- groups --- */

static void put_members(struct output *out, const Railgun__GroupInfo *info)
{
    output_list(out, "members");
    for (size_t i = 0; i < info->n_members; i++) {
        const Railgun__MemberInfo *member = info->members[i];
        output_object(out, NULL);
        output_number(out, "member", member->member);
        put_text(out, "consumer", member->consumer);
        put_text(out, "address", member->address);
        if (member->connection != NULL) {
            output_json_text(out, "connection", span_of(member->connection));
        }
        if (member->partitions != NULL) {
            output_text(out, "kafka_partitions", span_of(member->partitions));
        }
        output_number(out, "in_flight", member->in_flight);
        output_number(out, "credit_messages", member->credit_messages);
        put_bytes(out, "credit_bytes", member->credit_bytes);
        output_number(out, "delivered", member->delivered);
        output_number(out, "acked", member->acked);
        if (info->epoch != 0) {
            output_text(out, "role", span_of(member->active ? "active" : "standby"));
            output_number(out, "priority", member->priority);
        }
        if (member->draining) {
            output_flag(out, "draining", true);
        }
        output_end(out);
    }
    output_end(out);
}

static void put_keys(struct output *out, const Railgun__GroupInfo *info)
{
    output_number(out, "keys", info->keys);
    output_number(out, "keys_behind", info->keys_behind);
    output_number(out, "waiting", info->waiting);
    output_list(out, "blocked_keys");
    for (size_t i = 0; i < info->n_blocked; i++) {
        const Railgun__BlockedKey *key = info->blocked[i];
        output_object(out, NULL);
        output_text(out, "key", span_make(key->key.data, key->key.len));
        output_number(out, "offset", key->offset);
        output_text(out, "state", span_of(key->delayed ? "DELAYED" : "IN_FLIGHT"));
        output_number(out, "failed", key->failed);
        output_number(out, "waiting", key->waiting);
        output_number(out, "behind", key->behind);
        output_end(out);
    }
    output_end(out);
}

static void put_group(struct output *out, const Railgun__GroupInfo *info,
                      const Railgun__DescribeOk *sum)
{
    output_object(out, NULL);
    put_text(out, "stream", info->stream);
    put_text(out, "group", info->name);
    original_put_group(out, info->name);
    output_number(out, "version", info->version);
    if (info->push_state != NULL) {
        output_text(out, "push_state", span_of(info->push_state));
        put_text(out, "push_error", info->push_error);
        output_text(out, "push_error_time",
                    span_of(info->push_error_us != 0 ? TIME_TEXT(info->push_error_us) : ""));
        output_number(out, "push_secrets", info->push_secrets);
        put_text(out, "push_headers", info->push_headers);
        output_number(out, "push_lost", info->push_lost);
    }
    if (sum != NULL) {
        put_partitions(out, sum);
    } else {
        output_number(out, "floor", info->floor);
    }
    if (info->note.len != 0) {
        output_text(out, "note", span_make(info->note.data, info->note.len));
    }
    output_number(out, "acked_above_floor", info->acked_above);
    output_number(out, "holes", info->holes);
    output_number(out, "in_flight", info->in_flight);
    output_number(out, "redelivery", info->redelivery);
    if (sum == NULL) {
        output_number(out, "next_offset", info->next_offset);
    }
    output_number(out, "lag", info->lag);
    output_number(out, "redelivered_total", info->redelivered_total);
    output_number(out, "delayed", info->delayed);
    output_text(out, "next_due",
                span_of(info->next_due_us != 0 ? TIME_TEXT(info->next_due_us) : ""));
    output_text(
        out, "paused",
        span_of(info->paused ? info->pause_reason != NULL ? info->pause_reason : "yes" : "no"));
    output_boolean(out, "is_paused", info->paused);
    show_stall(out, info->stall, info->stream, info->name);
    if (info->suspects != 0) {
        output_number(out, "suspects", info->suspects);
    }
    output_number(out, "dead", info->dead);
    output_number(out, "dying", info->dying);
    output_number(out, "skipped", info->skipped);
    output_number(out, "gap_records", info->gap_records);
    output_number(out, "reattached", info->reattached);
    output_number(out, "check_errors", info->check_errors);
    if (info->spec != NULL) {
        output_number(out, "max_in_flight", info->spec->max_in_flight);
        output_number(out, "max_holes", info->spec->max_holes);
        output_object(out, "spec");
        setting_show(out, &info->spec->base);
        output_end(out);
        ensure_put_locked(out, info->locked, info->n_locked);
    }
    if (info->ephemeral) {
        output_flag(out, "ephemeral", true);
    }
    if (info->epoch != 0) {
        output_number(out, "epoch", info->epoch);
        put_text(out, "owner", info->owner);
    }
    if (info->has_keys) {
        put_keys(out, info);
    }
    put_members(out, info);
    output_end(out);
}

void show_group(struct output *out, const Railgun__GroupInfo *info)
{
    put_group(out, info, NULL);
}

void show_described(struct output *out, const Railgun__DescribeOk *answer)
{
    const Railgun__DescribeOk *sum = answer->partitions != 0 ? answer : NULL;
    if (answer->group != NULL) {
        put_group(out, answer->group, sum);
    } else if (answer->stream != NULL) {
        put_stream(out, answer->stream, sum);
    }
}
