/* info: reports a stream's numbers. */
#include "logd/readers/info.h"

#include "common/bus/mesh.h"
#include "common/bus/nodes.h"
#include "common/replica/voters.h"
#include "common/wire/cluster.h"
#include "logd/ids/ids.h"
#include "logd/stream/body.h"
#include "logd/stream/read_index.h"
#include "logd/stream/retention.h"
#include "logd/stream/table.h"
#include "logd/timers/timers.h"

enum { INFO_CORRUPT_MAX = 100, INFO_MISSING_MAX = 16 };

/* Append at most `count` ranges of the offsets from `from` on. `offsets` may be NULL. */
static void info_put_ranges(struct buf *meta, uint32_t field, const struct ranges *offsets,
                            uint64_t from, unsigned count)
{
    struct range range;
    for (; offsets != NULL && count != 0 && ranges_find_from(offsets, from, &range); count--) {
        range_append(meta, field, max_u64(range.first, from), range.last);
        from = range.last + 1;
    }
}

static void info_put_shipping(struct buf *meta, const struct stream *stream)
{
    const struct ship_state *ship = &stream->ship;
    /* Nobody waits for the state of a stream that is being restored. It may take days. */
    pb_append_varint(meta, STREAM_INFO__SHIPPING,
                     (ship->wants_head && !stream->is_restoring) || ship->is_checking);
    VIEW_WRITE(meta, stream_info, .outputs_not_uploaded = ship->lacks_outputs);
    bool is_checking = ship->is_checking || ship->is_checking_recent;
    if (is_checking || ship->check_failed) {
        VIEW_WRITE(meta, stream_info, WITH(checking, is_checking),
                   WITH(check_failed, ship->check_failed));
    }
    info_put_ranges(meta, STREAM_INFO__MISSING, ship->missing, stream->first_offset,
                    INFO_MISSING_MAX);
}

enum { FIRST_ANSWER_MS = 2000 }; /* a follower may take so long to answer a new leader */

static bool is_caught_up(const struct replica *replica, uint32_t node)
{
    struct replica_voters voters;
    replica_voters_read(replica, &voters);
    for (unsigned i = 0; i < voters.count; i++) {
        if (voters.nodes[i] == node) {
            return (voters.caught_up >> i & 1) != 0;
        }
    }
    return false;
}

void info_put_behind(struct buf *meta, uint32_t field, const struct stream *stream)
{
    struct raft_id id;
    uint64_t entries;
    bool is_down;
    bool is_new_leader = loop_now_ms(stream->logd->loop) - stream->leads_since_ms < FIRST_ANSWER_MS;
    for (unsigned i = 0;
         stream->replica != NULL && replica_behind(stream->replica, i, &id, &entries, &is_down);
         i++) {
        size_t item = pb_begin(meta, field);
        VIEW_WRITE(meta, replica_behind, WITH(node, id.node), WITH(entries, entries));
        /* a node that others reach is not down, but behind a cut link */
        const struct bus *bus = stream->logd->bus;
        struct bus_way way = bus != NULL ? bus_mesh_way(bus, id.node) : (struct bus_way){0};
        bool is_cut = way.has_link && !way.link_works && way.next != 0;
        uint64_t silent_us = replica_silent_us(stream->replica, i);
        bool is_awaited = is_new_leader && silent_us == 0 && way.next != 0;
        pb_append_varint(meta, REPLICA_BEHIND__DOWN, is_down && !is_cut && !is_awaited);
        VIEW_WRITE(meta, replica_behind,
                   WITH(lags, is_down || !is_caught_up(stream->replica, id.node)),
                   .silent_us = silent_us);
        pb_end(meta, item);
    }
}

static void info_put_restored_from(struct buf *meta, const struct stream *stream)
{
    const struct uuid *last = &stream->id;
    for (size_t i = 0; i < stream->shipped.count; i++) {
        const struct uuid *id = &stream->shipped.marks[i].stream;
        if (!uuid_equal(id, last) && !uuid_equal(id, &stream->id)) {
            pb_append_bytes(meta, STREAM_INFO__RESTORED_FROM, uuid_span(id));
        }
        last = id;
    }
}

uint64_t info_records(const struct stream *stream)
{
    uint64_t kept = removal_kept(stream, 0, UINT64_MAX);
    struct range lost = {0};
    while (stream->corrupt != NULL && ranges_find_from(stream->corrupt, lost.last + 1, &lost)) {
        kept -= removal_kept(stream, lost.first, lost.last + 1);
    }
    return kept;
}

static void info_put_first(struct buf *meta, struct stream *stream)
{
    const struct offset_set *hidden = removal_hidden(stream);
    uint64_t first = offset_set_skip(hidden, stream->first_offset);
    uint64_t ts_us = first < stream->next_offset ? stream_first_ts_us(stream) : 0;
    VIEW_WRITE(meta, stream_info, WITH(first_ts_us, ts_us), .removed = hidden->total,
               .first_kept = hidden->total != 0 ? first : 0);
}

void info_answer_stream(struct stream *stream, struct bus_message *message, uint64_t pinned_bytes)
{
    struct logd *logd = stream->logd;
    struct buf *meta = &logd->scratch;
    buf_reset(meta);
    VIEW_WRITE(meta, stream_info, WITH(first_offset, stream->first_offset),
               WITH(next_offset, stream->next_offset), WITH(records, info_records(stream)),
               .shipped = stream->shipped.end);
    info_put_shipping(meta, stream);
    VIEW_WRITE(meta, stream_info, WITH(bytes, size_shown(stream)),
               WITH(last_ts_us, stream->last_ts_us),
               WITH(groups, (uint32_t) stream->logd->listeners->groups_count(stream->groups)),
               WITH(log_group, stream->log_group));
    info_put_ranges(meta, STREAM_INFO__CORRUPT, stream->corrupt, 0, INFO_CORRUPT_MAX);
    const struct key_index *index = table_peek(stream);
    if (index != NULL) {
        VIEW_WRITE(meta, stream_info, WITH(keys, index->keys),
                   WITH(deleted_keys, index->deleted_keys),
                   WITH(keys_bytes, key_index_bytes(index)));
    }
    VIEW_WRITE(meta, stream_info, .unmatched_offset = retention_unmatched(stream));
    VIEW_WRITE(
        meta, stream_info, WITH(term, stream->replica != NULL ? replica_term(stream->replica) : 0),
        WITH(commit_index, stream->replica != NULL ? replica_commit_index(stream->replica) : 0));
    info_put_behind(meta, STREAM_INFO__BEHIND, stream);
    copy_append_remarked(stream, STREAM_INFO__COPY, meta);
    info_put_restored_from(meta, stream);
    logd->listeners->outputs_append_info(stream, meta);
    if (stream->ids != NULL) {
        ids_expire(stream->ids, stream_now_us(stream));
        VIEW_WRITE(meta, stream_info, WITH(dedup_ids, ids_count(stream->ids)),
                   WITH(dedup_bytes, ids_memory(stream->ids)));
    }
    producer_txns_append_info(stream, meta);
    timers_append_state(stream, STREAM_INFO__TIMERS, meta);
    info_put_first(meta, stream);
    VIEW_WRITE(meta, stream_info, WITH(pinned_bytes, pinned_bytes));
    answer_ok(logd, message->ticket, RAILGUN__BUS_TYPE__BUS_LOG_STREAM_INFO, buf_span(meta), NULL);
}

/* The leader, and the followers that answer and keep up. */
static uint32_t replicas_up(const struct stream *stream)
{
    struct raft_id id;
    uint64_t entries;
    bool is_down;
    uint32_t count = 0;
    for (unsigned i = 0;
         stream->replica != NULL && replica_behind(stream->replica, i, &id, &entries, &is_down);
         i++) {
        count += !is_down && is_caught_up(stream->replica, id.node);
    }
    return count != 0 ? count : 1;
}

static void info_put_details(struct buf *item, const struct stream *stream)
{
    const struct key_index *index = table_peek(stream);
    VIEW_WRITE(item, list_item, WITH(replicas_up, replicas_up(stream)),
               WITH(last_ts_us, stream->last_ts_us), .has_keys = index != NULL,
               .keys = index != NULL ? index->keys - index->deleted_keys : 0);
}

static void info_put_count(struct buf *item, struct logd *logd,
                           const struct log_count_view *question)
{
    struct stream *stream = streams_find(logd, question->log_group);
    uint64_t group_id = question->group_id;
    bool is_any = question->any_replica;
    logd->has_heard_mirror |= question->for_mirror;
    if (stream == NULL || (is_any ? stream_is_deleted(stream) : stream_is_gone(stream))) {
        return;
    }
    if (question->own) { /* asked for all streams at once, so it avoids the cost of a view */
        pb_append_varint(item, LIST_ITEM__RECORDS, info_records(stream));
        pb_append_varint(item, LIST_ITEM__BYTES, size_shown(stream));
        if (stream_leads(stream)) {
            pb_append_varint(item, LIST_ITEM__NEXT_OFFSET, stream->next_offset);
        }
        return;
    }
    if (!stream_leads(stream)) {
        if (is_any) {
            pb_append_varint(item, LIST_ITEM__BYTES, size_for_quota(stream));
        } else if (question->details) {
            pb_append_varint(item, LIST_ITEM__REPLICAS_UP, 1);
        }
        return;
    }
    if (question->has_at_quota) {
        timers_note_quota(stream, question->at_quota);
        size_note_quota(stream, question->at_quota);
    }
    pb_append_varint(item, LIST_ITEM__NEXT_OFFSET, stream->next_offset);
    if (group_id != 0) {
        stream->logd->listeners->groups_append_counts(stream->groups, group_id, question->details,
                                                      item);
    } else if (question->for_mirror) {
        const uint64_t parts[] = {stream->applied_index, stream->first_offset, info_records(stream),
                                  logd->listeners->groups_settings_sum(stream->groups),
                                  logd->listeners->eraser_newest(stream)};
        logd->listeners->groups_append_freeze(stream->groups, item);
        VIEW_WRITE(item, list_item, .activity = hash_bytes(span_make(parts, sizeof(parts)), 0));
    } else {
        logd->listeners->groups_append_freeze(stream->groups, item);
        VIEW_WRITE(item, list_item, WITH(records, info_records(stream)),
                   WITH(bytes, is_any ? size_for_quota(stream) : size_shown(stream)));
        if (question->details) {
            info_put_details(item, stream);
        }
        timers_append_state(stream, LIST_ITEM__TIMERS, item);
        copy_append_info(stream, LIST_ITEM__COPY, item);
        if (stream->copy->applied.size != 0) {
            pb_append_varint(item, LIST_ITEM__LEADER,
                             max_u64(bus_own_node(logd->bus), CLUSTER_FOUNDER));
        }
    }
}

void info_answer_counts(const struct request *request)
{
    struct logd *logd = request->logd;
    const struct log_counts_view *counts = request->fields;
    struct buf *meta = &logd->scratch;
    if (read_index_counts(request)) {
        return;
    }
    buf_reset(meta);
    VIEW_EACH (log_count, question, counts->items) {
        size_t item = pb_begin(meta, LIST_OK__ITEMS);
        info_put_count(meta, logd, &question);
        pb_end(meta, item);
    }
    answer_ok(logd, request->message->ticket, RAILGUN__BUS_TYPE__BUS_LOG_COUNTS, buf_span(meta),
              NULL);
}
