/* shed: see the header. Owns nothing. Must remove the oldest records first, so that no tombstone
 * goes before a value that it has deleted. */
#include "logd/stream/shed.h"

#include "logd/base/events.h"
#include "logd/stream/body.h"
#include "logd/stream/table.h"

enum {
    ROUND_MS = 50,
    RECORDS_PER_MS = 2000, /* a round may walk the whole index, so a large one pauses longer */
    WAIT_MS = 500,
    ROUND_RECORDS = 32768,
    FULL_DISK_BYTES = 4 << 20, /* of a table's tombstones */
};

/* What has to go. */
struct need {
    struct key_sum any;
    struct key_sum values;
};

/* A limit of 0 is none. */
static uint64_t above(uint64_t amount, uint64_t limit)
{
    return limit != 0 && amount > limit ? amount - limit : 0;
}

static bool is_met(struct key_sum need)
{
    return need.records == 0 && need.bytes == 0;
}

static void lower(struct key_sum *need, const struct key_record *record)
{
    need->records -= need->records != 0;
    need->bytes -= min_u64(need->bytes, record->size);
}

static struct need need_of(const struct stream *stream, uint64_t excess, bool needs_disk)
{
    const struct key_index *index = table_peek(stream);
    const struct stream_settings *spec = &stream->spec;
    struct key_sum values = index->dead_values;
    uint64_t bytes_max = FULL_DISK_BYTES;
    if (!needs_disk) {
        values.records =
            min_u64(values.records, above(index->live.records + values.records, spec->max_records));
        values.bytes =
            min_u64(values.bytes, above(index->live.bytes + values.bytes, spec->max_bytes));
        bytes_max =
            spec->max_bytes != 0 ? max_u64(spec->max_bytes, stream->logd->options.keys_bytes) : 0;
    }
    return (struct need){{excess, above(index->dead_tombstones.bytes, bytes_max)}, values};
}

/* Unlike a watcher, a group gets no error when it misses a deletion. So the operator is told. */
static void warn_of_groups(struct stream *stream, uint64_t forgotten_below)
{
    uint64_t settled = 0;
    if (stream->logd->listeners->groups_settled_upto(stream->groups, &settled) != 0 &&
        settled + 1 < forgotten_below) {
        events_note(
            stream->logd->events, stream,
            &(struct event){.type = RAILGUN__EVENT__TYPE__REMOVED,
                            .first = settled + 1,
                            .last = forgotten_below - 1,
                            .detail = span_of(
                                "tombstones that a group has not acknowledged, for lack of room")});
        log_warn("tombstones are removed before a group has acknowledged them",
                 "log_group=%" PRIu64 " last=%" PRIu64
                 " remedy=\"let its consumers read all keys again; raise memory.keys, or free the "
                 "disk\"",
                 stream->log_group, forgotten_below - 1);
    }
}

/* Returns how long to wait for the next round. */
static uint64_t run_round(struct stream *stream, struct need need)
{
    const struct key_index *index = table_peek(stream);
    LOCAL_OFFSET_SET(removed);
    const struct key_record *record = NULL;
    while (removed.total < ROUND_RECORDS && !(is_met(need.any) && is_met(need.values)) &&
           (record = key_index_next_dead(index, record, is_met(need.any))) != NULL) {
        offset_set_add(&removed, record->offset, record->offset);
        lower(&need.any, record);
        if (!record->is_tombstone) {
            lower(&need.values, record);
        }
    }
    uint64_t forgotten_below = removal_forgotten_below(stream);
    if (removal_propose_oldest(stream, &removed) != 0) {
        return WAIT_MS;
    }
    if (removal_forgotten_below(stream) != forgotten_below) {
        warn_of_groups(stream, removal_forgotten_below(stream));
    }
    return removed.total == ROUND_RECORDS ? 0 : ROUND_MS + index->kept / RECORDS_PER_MS;
}

void shed_turn(struct stream *stream, uint64_t excess, bool needs_disk, uint64_t *round_ms)
{
    struct logd *logd = stream->logd;
    uint64_t now_ms = loop_now_ms(logd->loop);
    struct need need = need_of(stream, excess, needs_disk);
    if ((is_met(need.any) && is_met(need.values)) || logd->draining ||
        stream_why_read_only(stream) != NULL) {
        return;
    }
    if (now_ms >= *round_ms) {
        if (!stream_may_apply_limits(stream)) {
            *round_ms = now_ms + WAIT_MS;
        } else if (stream->wanted.size != 0 || removal_is_in_flight(stream) ||
                   table_prepare_removal(stream, false) != 0) {
            return; /* each applied entry gives the stream a turn */
        } else {
            *round_ms = now_ms + run_round(stream, need);
        }
    }
    logd_flush_at(logd, stream, *round_ms);
}
