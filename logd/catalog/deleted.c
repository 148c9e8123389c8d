/* deleted: see the header. Owns the set of streams that wait. Must not remove a replica before the
 * database has the deletion: after a restart, nobody would erase the stream's objects. Must not
 * forget a stream before the list of removed replicas is written: the journal would bring it
 * back. */
#include "logd/catalog/deleted.h"

#include "common/run/turns.h"
#include "logd/catalog/forget.h"
#include "logd/cluster/replicas.h"
#include "logd/cluster/removed.h"
#include "logd/recovery/database.h"
#include "logd/stream/body.h"

enum {
    /* Time for the leader to log the deletion. After that, a replica deletes the stream itself. */
    DELETED_WAIT_MS = 2000,
    DELETED_LOOK_MS = 500,
    FORGET_MAX = 4096, /* streams in one look */
};

struct waiting {
    struct stream *stream;
    uint64_t since_ms;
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

static bool is_erased(const struct stream *stream)
{
    return uuid_is_nil(&stream->shipped.key_id);
}

static bool is_over(const struct stream *stream)
{
    bool is_done = stream_is_deleted(stream) && is_erased(stream) &&
                   removed_is_deleted(stream->logd, stream->log_group);
    return !stream_has_data(stream) && (is_done || !stream_is_ending(stream));
}

/* Append the stream's newest configuration, marked as deleted. */
static void put_deletion(const struct stream *stream, struct buf *out)
{
    buf_append(out, buf_span(stream->wanted.size != 0 ? &stream->wanted : &stream->config));
    pb_append_varint(out, ENTRY_CONFIG__DELETED, 1);
}

/* Take the next step of a deletion. The only replica stays until its objects are erased: if the
 * database is lost, only its log says which they are. */
static void step(struct stream *stream, uint64_t waited_ms)
{
    bool is_due = ends_by_itself(stream) ? stream_is_deleted(stream) && is_erased(stream) &&
                                               waited_ms >= stream->logd->options.forget_ms
                                         : waited_ms >= DELETED_WAIT_MS;
    if (is_due && !stream_is_deleted(stream)) {
        LOCAL_BUF(packed);
        put_deletion(stream, &packed);
        int error = stream_take_config(stream, buf_span(&packed));
        INVARIANT(error == 0); /* cannot fail: the configuration was read before */
        stream_mark_unsaved(stream, STREAM_UNSAVED_CONTROL);
    } else if (is_due &&
               (is_erased(stream) || database_has_stream(stream->logd->database, stream))) {
        place_give_up(stream);
    }
}

static void forget_some(struct deleted *self)
{
    struct logd *logd = self->logd;
    struct hash64 *over = hash64_new();
    HASH64_EACH (const struct waiting, waiting, self->streams) {
        struct stream *stream = waiting->stream;
        if (loop_now_ms(logd->loop) - waiting->since_ms >= logd->options.forget_ms &&
            hash64_count(over) < FORGET_MAX && is_over(stream) && !forget_must_wait(stream)) {
            (void) hash64_put(over, stream->log_group, stream); /* each comes once */
            mem_free(hash64_remove(self->streams, stream->log_group));
        }
    }
    if (hash64_count(over) != 0) {
        (void) hash64_shrink(self->streams); /* if that is worth it */
        forget_streams(logd, over);
    }
    hash64_destroy(&over);
}

static void on_timer(struct wheel_timer *timer, void *ud)
{
    TURN_JOB("removing deleted streams");
    struct deleted *self = ud;
    struct logd *logd = self->logd;
    if (logd->failed || logd->draining || !logd_has_level(logd, CLUSTER_LEVEL_SIX)) {
        return;
    }
    HASH64_EACH (const struct waiting, waiting, self->streams) {
        if (stream_is_ending(waiting->stream)) {
            step(waiting->stream, loop_now_ms(logd->loop) - waiting->since_ms);
        }
    }
    removed_join(logd);
    place_end(logd);
    if (hash64_count(self->streams) != 0) {
        loop_timer_start(logd->loop, timer, DELETED_LOOK_MS);
    }
    if (!logd->has_removed) {
        forget_some(self);
    }
}

void deleted_look(struct deleted *self)
{
    loop_timer_ensure(self->logd->loop, &self->timer, DELETED_LOOK_MS);
}

static void add_waiting(struct deleted *self, struct stream *stream)
{
    if (hash64_get(self->streams, stream->log_group) == NULL) {
        struct waiting *waiting = MEM_NEW(struct waiting);
        *waiting = (struct waiting){stream, loop_now_ms(self->logd->loop)};
        (void) hash64_put(self->streams, stream->log_group, waiting); /* it was not in the table */
        deleted_look(self);
    }
}

void deleted_add(struct deleted *self, struct stream *stream)
{
    if (!stream_is_ending(stream)) {
        LOCAL_BUF(packed);
        put_deletion(stream, &packed);
        log_info("stream deleted for good", "log_group=%" PRIu64 " next_offset=%" PRIu64,
                 stream->log_group, stream->next_offset);
        stream_want_config(stream, buf_span(&packed));
    }
    add_waiting(self, stream);
}

void deleted_note_place(struct deleted *self, uint64_t log_group, bool has_left)
{
    struct stream *stream = streams_find(self->logd, log_group);
    if (stream == NULL || stream_is_ending(stream)) {
        return;
    }
    /* an outdated catalogue may not name the next replica yet */
    if (has_left && removed_begun(self->logd, log_group) <= removed_upto(self->logd, log_group)) {
        add_waiting(self, stream);
    } else {
        mem_free(hash64_remove(self->streams, log_group));
    }
}

struct deleted *deleted_new(struct logd *logd)
{
    struct deleted *self = OWNER_NEW(logd->owner, struct deleted);
    self->logd = logd;
    self->streams = owner_hash64(logd->owner, mem_free);
    owner_timer(logd->owner, &self->timer, on_timer, self);
    STREAM_EACH (logd, stream) {
        if (stream_is_deleted(stream)) {
            add_waiting(self, stream);
        }
    }
    return self;
}
