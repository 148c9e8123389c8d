/* deleted: see the header. Owns the set of streams that wait. Must not remove a replica before the
 * database has the deletion: after a restart, nobody would erase the stream's objects. */
#include "logd/catalog/deleted.h"

#include "logd/cluster/replicas.h"
#include "logd/cluster/removed.h"
#include "logd/ids/origins.h"
#include "logd/stream/body.h"

enum {
    /* Time for the leader. Replicas of older releases learn of the deletion only from the log. */
    DELETED_WAIT_MS = 2000,
    DELETED_LOOK_MS = 500,
};

struct waiting {
    struct stream *stream;
    uint64_t until_ms;
};

struct deleted {
    struct logd *logd;
    struct hash64 *streams; /* struct waiting by log group */
    struct wheel_timer timer;
};

/* The only replica of a stream needs nobody to apply the deletion, and has no group to leave. */
static bool ends_by_itself(const struct stream *stream)
{
    return stream_leads(stream) && (stream->replica == NULL || !replica_is_member(stream->replica));
}

static bool is_over(const struct stream *stream)
{
    return !stream_has_data(stream) && removed_upto(stream->logd, stream->log_group) == REMOVED_ALL;
}

/* Append the stream's newest configuration, marked as deleted. */
static void put_deletion(const struct stream *stream, struct buf *out)
{
    buf_append(out, buf_span(stream->wanted.size != 0 ? &stream->wanted : &stream->config));
    pb_append_varint(out, ENTRY_CONFIG__DELETED, 1);
}

/* Take the next step. Returns false if none is left. */
static bool step(struct stream *stream)
{
    if (!stream_is_deleted(stream)) {
        LOCAL_BUF(packed);
        put_deletion(stream, &packed);
        int error = stream_take_config(stream, buf_span(&packed));
        INVARIANT(error == 0); /* cannot fail: the configuration was read before */
        stream_mark_unsaved(stream, STREAM_UNSAVED_CONTROL);
    } else if (is_over(stream)) {
        origins_destroy(&stream->origins);
        return false;
    } else if (stream->unsaved == STREAM_SAVED) {
        place_give_up(stream);
    }
    return true;
}

static void on_timer(struct wheel_timer *timer, void *ud)
{
    struct deleted *self = ud;
    struct logd *logd = self->logd;
    struct waiting *waiting;
    for (size_t at = 0; !logd->failed && (waiting = hash64_next(self->streams, &at)) != NULL;) {
        if (waiting->until_ms <= loop_now_ms(logd->loop) && !step(waiting->stream)) {
            (void) hash64_remove(self->streams, waiting->stream->log_group); /* it is `waiting` */
            mem_free(waiting);
        }
    }
    if (hash64_count(self->streams) != 0) {
        loop_timer_start(logd->loop, timer, DELETED_LOOK_MS);
    }
}

void deleted_add(struct deleted *self, struct stream *stream)
{
    if (is_over(stream) || hash64_get(self->streams, stream->log_group) != NULL) {
        return;
    }
    if (!stream_is_ending(stream)) {
        LOCAL_BUF(packed);
        put_deletion(stream, &packed);
        log_info("stream deleted for good", "log_group=%" PRIu64 " next_offset=%" PRIu64,
                 stream->log_group, stream->next_offset);
        stream_want_config(stream, buf_span(&packed));
    }
    if (ends_by_itself(stream)) {
        return;
    }
    struct waiting *waiting = MEM_NEW(struct waiting);
    *waiting = (struct waiting){stream, loop_now_ms(self->logd->loop) + DELETED_WAIT_MS};
    (void) hash64_put(self->streams, stream->log_group, waiting); /* it was not in the table */
    loop_timer_ensure(self->logd->loop, &self->timer, DELETED_LOOK_MS);
}

struct deleted *deleted_new(struct logd *logd)
{
    struct deleted *self = OWNER_NEW(logd->owner, struct deleted);
    self->logd = logd;
    self->streams = owner_hash64(logd->owner, mem_free);
    owner_timer(logd->owner, &self->timer, on_timer, self);
    return self;
}
