/* pending: see the header. Owns one struct for each stream, and the file that keeps the time of the
 * oldest change over a restart. Must never count a change as stored before the store has it. */
#include "logd/ship/pending.h"

#include "common/base/rand.h"
#include "logd/ship/due.h"
#include "logd/ship/moment.h"
#include "logd/stream/body.h"

/* A new series waits only for this part of the interval. The leader before it may have had changes
 * that were due. */
enum { NEW_SERIES_PART = 10 };

static const char FILE_NAME[] = "store-lag";

struct pendings {
    struct logd *logd;
    struct hash64 *streams; /* struct pending by log group */
    uint64_t stores;        /* rises when the store may lack something */
    uint64_t interval_ms;
    uint64_t oldest_us; /* steady time; 0: nothing is pending */
    /* The same of the process before this one. It counts for the streams that this node leads at
     * once: those without other replicas. */
    uint64_t inherited_us;
    uint64_t written_us;   /* what the file has */
    uint64_t unsettled_ms; /* when another stream last had a new leader, or none; 0: never */
};

/* --- the file --- */

static void write_file(struct pendings *self)
{
    if (moment_write(self->logd->dir_fd, FILE_NAME, self->oldest_us)) {
        self->written_us = self->oldest_us;
    }
}

/* --- one stream --- */

/* Offsets may have other records after a repair, and after a virtual machine was set back together
 * with its memory, which sets its clock. */
static uint64_t facts_of(const struct pendings *self, const struct stream *stream)
{
    uint64_t facts[] = {stream->term, stream->repairs, stream->incarnation, self->stores,
                        *self->logd->count.clock_jumps};
    bool is_ours = stream_may_upload(stream) && !stream_is_gone(stream) && !stream->is_restoring;
    return is_ours ? hash_bytes(span_make(facts, sizeof(facts)), 0) | 1 : 0;
}

struct pending *pendings_get(struct pendings *self, struct stream *stream)
{
    struct pending *pending = hash64_get(self->streams, stream->log_group);
    if (pending == NULL) {
        pending = MEM_NEW(struct pending);
        pending->stream = stream;
        (void) hash64_put(self->streams, stream->log_group, pending); /* it was not there */
    }
    return pending;
}

const struct pending *pendings_find(const struct pendings *self, const struct stream *stream)
{
    return hash64_get(self->streams, stream->log_group);
}

bool pendings_is_open(const struct pendings *self, const struct pending *pending)
{
    return pending->since_us != 0 && pending->asked.series == 0 &&
           pending->facts == facts_of(self, pending->stream);
}

struct pending_moment pending_now(const struct pending *self)
{
    const struct stream *stream = self->stream;
    return (struct pending_moment){self->series, stream->applied_index, stream->next_offset,
                                   stream->groups_version, logd_now(stream->logd).steady_us};
}

uint64_t pending_first(const struct pending *self)
{
    uint64_t first = due_begin(self->stream);
    bool goes_on = self->stored.series == self->series && self->stored.end > first;
    return goes_on ? self->stored.end : first;
}

/* Does the head that this node has uploaded have everything? */
static bool is_in_head(const struct pending *self)
{
    const struct stream *stream = self->stream;
    return self->head == HEAD_STORED && stream->ship.head_index == stream->applied_index &&
           !stream->ship.has_new_groups && due_begin(stream) >= stream->next_offset;
}

static bool has_changed(const struct pending *self)
{
    const struct pending_moment *stored = &self->stored;
    bool is_stored = self->head == HEAD_STORED && stored->series == self->series &&
                     stored->index == self->stream->applied_index &&
                     stored->groups_version == self->stream->groups_version;
    return !is_stored && !is_in_head(self);
}

void pendings_store(struct pendings *self, struct pending *pending,
                    const struct pending_moment *moment)
{
    if (moment->series != pending->series) {
        return;
    }
    uint64_t took_ms = (logd_now(self->logd).steady_us - moment->steady_us) / 1000;
    pending->stored = *moment;
    if (pending->head != HEAD_STORED) {
        pending->due_ms = loop_now_ms(self->logd->loop);
        return;
    }
    pending->stream->ship.recent_end = moment->end;
    pending->since_us = has_changed(pending) ? moment->steady_us : 0;
    pending->due_ms = loop_now_ms(self->logd->loop) +
                      (took_ms < self->interval_ms ? self->interval_ms - took_ms : 0);
}

/* The uploader has finished with the stream. */
static void end_asking(struct pendings *self, struct pending *pending)
{
    struct stream *stream = pending->stream;
    struct pending_moment asked = pending->asked;
    bool has_head = stream->ship.head_index >= asked.index;
    pending->asked.series = 0;
    pending->head = has_head ? HEAD_STORED : pending->head;
    stream->ship.is_urgent = false;
    if (has_head && !pending->is_asked_for_all) {
        return; /* its part is still due */
    }
    if (has_head && due_begin(stream) >= asked.end) {
        pendings_store(self, pending, &asked);
    } else if (has_head) { /* damaged records are in the way; else the head was begun too early */
        pending->due_ms = loop_now_ms(self->logd->loop) + self->interval_ms;
    }
}

static void begin_series(struct pendings *self, struct pending *pending, uint64_t facts)
{
    pending->facts = facts;
    pending->series = entropy_u64() | 1;
    pending->asked.series = 0;
    pending->stream->ship.is_urgent = false;
    pending->stream->ship.recent_end = 0;
    pending->head = pending->head == HEAD_STORED ? HEAD_STORED : HEAD_UNKNOWN;
    pending->due_ms = loop_now_ms(self->logd->loop) + self->interval_ms / NEW_SERIES_PART;
    if (facts == 0) {
        pending->since_us = 0;
    } else if (pending->since_us == 0) {
        pending->since_us = self->inherited_us;
    }
}

/* This node does not upload the stream. `is_new`: at the last look, it did. */
static void look_at_leader(struct pendings *self, struct pending *pending, bool is_new)
{
    const struct stream *stream = pending->stream;
    if (stream_is_gone(stream) || stream->is_restoring || stream->spec.transient ||
        (stream_is_removed(stream) && !is_new)) {
        return;
    }
    bool is_led = stream->replica != NULL && !stream_leads(stream) &&
                  replica_leader(stream->replica).node != 0;
    uint64_t term = is_led ? replica_term(stream->replica) : 0;
    if (term == 0 || term != pending->term) {
        self->unsettled_ms = loop_now_ms(self->logd->loop);
    }
    pending->term = term;
}

static void look_at(struct pendings *self, struct pending *pending, uint64_t now_us)
{
    uint64_t facts = facts_of(self, pending->stream);
    bool is_new = facts != pending->facts;
    if (is_new) {
        begin_series(self, pending, facts);
    }
    if (facts == 0) {
        look_at_leader(self, pending, is_new);
    }
    if (pending->asked.series != 0 && !pending->stream->ship.wants_head) {
        end_asking(self, pending);
    }
    if (facts == 0 || !has_changed(pending)) {
        pending->since_us = 0;
    } else if (pending->since_us == 0) {
        pending->since_us = now_us;
        pending->due_ms =
            is_new ? pending->due_ms : loop_now_ms(self->logd->loop) + self->interval_ms;
    }
    struct stream *stream = pending->stream;
    if (facts != 0 && pending->since_us == 0) {
        stream->ship.recent_end = stream->next_offset; /* also if only a head has it all */
    }
    if (stream->ship.is_awaited) {
        stream->ship.is_awaited = false;
        pending->due_ms = loop_now_ms(self->logd->loop);
    }
}

/* --- all streams --- */

bool pendings_look(struct pendings *self, uint64_t interval_ms)
{
    uint64_t now_us = logd_now(self->logd).steady_us;
    uint64_t now_ms = loop_now_ms(self->logd->loop);
    bool is_due = false;
    self->interval_ms = interval_ms;
    self->oldest_us = 0;
    STREAM_EACH (self->logd, stream) {
        struct pending *pending = pendings_get(self, stream);
        look_at(self, pending, now_us);
        if (pending->since_us != 0 &&
            (self->oldest_us == 0 || pending->since_us < self->oldest_us)) {
            self->oldest_us = pending->since_us;
        }
        is_due = is_due || (pendings_is_open(self, pending) && pending->due_ms <= now_ms);
    }
    self->inherited_us = 0;
    if (self->oldest_us != self->written_us) {
        write_file(self);
    }
    return is_due;
}

void pendings_forget(struct pendings *self)
{
    self->stores++;
    HASH64_EACH (struct pending, pending, self->streams) {
        pending->head = HEAD_UNKNOWN;
    }
}

void pendings_remove(struct pendings *self, const struct stream *stream)
{
    struct pending *pending = hash64_remove(self->streams, stream->log_group);
    if (pending != NULL) {
        look_at_leader(self, pending, pending->facts != 0);
    }
    mem_free(pending);
    (void) hash64_shrink(self->streams); /* if that is worth it */
}

static bool is_renewed(const struct pending *self)
{
    return (self->head == HEAD_STORED && self->stored.series == self->series) || is_in_head(self);
}

bool pendings_are_renewed(const struct pendings *self)
{
    HASH64_EACH (const struct pending, pending, self->streams) {
        if (pending->facts != 0 && !is_renewed(pending)) {
            return false;
        }
    }
    return true;
}

uint64_t pendings_settled_ms(const struct pendings *self)
{
    return self->unsettled_ms != 0 ? loop_now_ms(self->logd->loop) - self->unsettled_ms
                                   : UINT64_MAX;
}

uint64_t pendings_age_ms(const struct pendings *self)
{
    uint64_t now_us = logd_now(self->logd).steady_us;
    return self->oldest_us != 0 && self->oldest_us < now_us ? (now_us - self->oldest_us) / 1000 : 0;
}

uint64_t pendings_count(const struct pendings *self)
{
    uint64_t count = 0;
    STREAM_EACH (self->logd, stream) {
        const struct pending *pending = hash64_get(self->streams, stream->log_group);
        uint64_t facts = facts_of(self, stream);
        count += facts != 0 && (pending == NULL || pending->facts != facts || has_changed(pending));
    }
    return count;
}

struct pendings *pendings_new(struct logd *logd)
{
    struct pendings *self = OWNER_NEW(logd->owner, struct pendings);
    self->logd = logd;
    self->streams = owner_hash64(logd->owner, mem_free);
    self->written_us = moment_read(logd->dir_fd, FILE_NAME);
    self->inherited_us = self->written_us;
    return self;
}
