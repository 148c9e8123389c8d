/* streams: the table of all streams, and the configurations to be proposed for them. */

#include "logd/stream/body.h"
#include "logd/stream/table.h"

struct stream *streams_find(const struct logd *logd, uint64_t log_group)
{
    return hash64_get(logd->streams, log_group);
}

struct stream *streams_get_or_make(struct logd *logd, uint64_t log_group)
{
    struct stream *stream = streams_find(logd, log_group);
    if (stream == NULL) {
        stream = stream_new(logd, log_group);
        /* cannot fail: the stream was not in the table */
        (void) hash64_put(logd->streams, log_group, stream);
        logd->streams_made++;
        logd->log_group_max = max_u64(logd->log_group_max, log_group);
    }
    return stream;
}

static void remove_id(struct logd *logd, const struct stream *stream, const struct uuid *id)
{
    if (hash_get(logd->stream_ids, uuid_span(id)) == stream) {
        (void) hash_remove(logd->stream_ids, uuid_span(id)); /* returns the stream */
    }
}

void streams_remove(struct logd *logd, struct stream *stream)
{
    (void) hash64_remove(logd->streams, stream->log_group); /* returns the stream */
    remove_id(logd, stream, &stream->id);
    remove_id(logd, stream, &stream->sender_id);
    list_remove(&stream->ship.due_link);
    list_remove(&stream->ship.check_link);
    stream_destroy(&stream);
}

/* Propose the stream's waiting configuration. Returns 0; ERR_AGAIN if the journal has no room now;
 * ERR_OVERLOADED if only this stream has to wait. */
static int streams_propose_config(struct logd *logd, struct stream *stream)
{
    if (!table_prepare_config(stream) || !copy_prepare_config(stream)) {
        return ERR_OVERLOADED;
    }
    struct payload *copy = payload_copy(buf_span(&stream->wanted));
    if (copy == NULL) {
        return ERR_AGAIN;
    }
    struct slice slice = {copy, payload_span(copy)};
    uint64_t ts_us = stream_stamp_us(stream);
    uint64_t index;
    int error = replica_propose(stream->replica, LOG_KIND_CONFIG, 0, 0, ts_us, &slice, &index);
    slice_release(&slice);
    if (error == 0) {
        stream->ts_us = ts_us;
        stream->wanted_index = index;
        (*logd->count.configs)++;
    } else if (stream_waits_alone(stream, error)) {
        return ERR_OVERLOADED;
    } else if (error != ERR_POISONED && error != ERR_NOT_LEADER) {
        INVARIANT(error != ERR_TOO_LARGE); /* its bindings have at most 256 KiB */
        return ERR_AGAIN;
    }
    return 0;
}

void streams_propose_configs(struct logd *logd)
{
    struct list later;
    struct list *node;
    int error = 0;
    list_init(&later);
    while (error != ERR_AGAIN && (node = list_pop_front(&logd->configs)) != NULL) {
        struct stream *stream = LIST_ENTRY(node, struct stream, config_link);
        if (stream->wanted_index != 0) {
            continue;
        }
        if (stream->replica == NULL) {
            stream->replica = replica_open(logd->replicas, stream->log_group, 1, 0, stream);
        }
        error = streams_propose_config(logd, stream);
        if (error != 0) {
            list_push_back(&later, node);
        }
    }
    list_move_all(&later, &logd->configs); /* those that must wait stay in front */
    list_take_all(&logd->configs, &later);
}

uint64_t streams_lost_records(const struct logd *logd)
{
    uint64_t count = 0;
    STREAM_EACH (logd, stream) {
        RANGE_EACH (range, stream->corrupt) {
            count +=
                range.value == CORRUPT_LOST ? removal_kept(stream, range.first, range.last + 1) : 0;
        }
    }
    return count;
}

void streams_destroy_all(struct logd *logd)
{
    if (logd->streams == NULL) {
        return;
    }
    STREAM_EACH (logd, stream) {
        (void) hash64_remove(logd->streams, stream->log_group);
        stream_destroy(&stream);
    }
    hash64_destroy(&logd->streams);
    hash_destroy(&logd->stream_ids);
}
