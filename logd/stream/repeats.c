/* repeats: see the header. Owns the open attempts, and the results and marks of all streams. Each
 * replica forgets them by its own clock, so they must never decide what an entry does. */
#include "logd/stream/repeats.h"

#include "common/replica/results.h"
#include "logd/stream/body.h"

enum {
    YOUNG_MS = 1000, /* no mark stops a younger change */
    ASK_AGAIN_MS = 5,
    PRUNE_MS = 10000,
};

/* What a stream remembers of its recent changes. */
struct recent {
    struct stream *stream;
    struct results *results;
    struct hash64 *marks; /* struct mark by object; NULL: none */
    bool is_saved;        /* the database may have a copy */
};

/* The change of an object that has arrived last. */
struct mark {
    uint64_t object;
    uint64_t origin;
    uint64_t number;
    uint64_t arrived_us; /* at frontd, in the time of the stream's log */
    uint64_t until_ms;   /* then no change that arrived earlier is alive */
};

struct attempt {
    uint64_t ticket;
    uint64_t log_group;
    uint64_t deadline_ms;
    struct stamp stamp;
    uint64_t object;
    uint64_t arrived_us; /* as in struct mark */
};

struct repeats {
    struct logd *logd;
    struct hash64 *streams;   /* struct recent by log group */
    struct hash64 *attempts;  /* the open ones, by ticket */
    struct wheel_timer timer; /* runs while `streams` is not empty */
};

uint64_t repeats_key_object(struct span key_or_filter)
{
    return OBJECT_KEYS + hash_bytes(key_or_filter, 0) % (OBJECT_GROUPS - OBJECT_KEYS);
}

/* --- the state of a stream --- */

static uint64_t now_ms(const struct stream *stream)
{
    return timesource_monotonic_us(stream->logd->time) / 1000;
}

static struct recent *recent_find(const struct stream *stream)
{
    return hash64_get(stream->logd->repeats->streams, stream->log_group);
}

static struct recent *recent_ensure(struct stream *stream)
{
    struct repeats *self = stream->logd->repeats;
    struct recent *recent = recent_find(stream);
    if (recent == NULL) {
        recent = MEM_NEW(struct recent);
        recent->stream = stream;
        (void) hash64_put(self->streams, stream->log_group, recent); /* it is new */
        loop_timer_ensure(self->logd->loop, &self->timer, PRUNE_MS);
    }
    return recent;
}

static void recent_drop(const struct stream *stream)
{
    struct recent *recent = hash64_remove(stream->logd->repeats->streams, stream->log_group);
    if (recent != NULL) {
        results_destroy(&recent->results);
        hash64_destroy_all(&recent->marks);
        mem_free(recent);
    }
}

static struct mark *mark_find(const struct stream *stream, uint64_t object)
{
    const struct recent *recent = recent_find(stream);
    return recent != NULL && recent->marks != NULL ? hash64_get(recent->marks, object) : NULL;
}

static void mark_put(struct stream *stream, struct mark mark)
{
    struct mark *kept = mark_find(stream, mark.object);
    if (mark.object == OBJECT_NONE || (kept != NULL && kept->arrived_us > mark.arrived_us)) {
        return;
    }
    if (kept == NULL) {
        struct recent *recent = recent_ensure(stream);
        recent->marks = recent->marks != NULL ? recent->marks : hash64_new();
        kept = MEM_NEW(struct mark);
        (void) hash64_put(recent->marks, mark.object, kept); /* it is new */
    }
    *kept = mark;
    kept->until_ms = now_ms(stream) + STAMP_LIFE_MS_MAX + RESULTS_SPARE_MS;
}

/* Has another change of the object arrived after the attempt's change? The numbers of one origin
 * tell that more exactly than times. */
static bool is_overtaken(const struct stream *stream, const struct attempt *attempt,
                         uint64_t object)
{
    const struct mark *mark = mark_find(stream, object);
    return mark != NULL && mark->arrived_us > attempt->arrived_us &&
           (mark->origin != attempt->stamp.origin || mark->number > attempt->stamp.number);
}

static void recent_prune(struct recent *recent)
{
    struct stream *stream = recent->stream;
    results_prune(&recent->results, now_ms(stream));
    HASH64_EACH (struct mark, mark, recent->marks) {
        if (mark->until_ms <= now_ms(stream)) {
            mem_free(hash64_remove(recent->marks, mark->object));
        }
    }
    if (recent->results != NULL || (recent->marks != NULL && hash64_count(recent->marks) != 0)) {
        return;
    }
    if (recent->is_saved && stream_is_usable(stream) && stream->replica != NULL) {
        stream_mark_unsaved(stream, STREAM_UNSAVED_OFFSETS); /* or each start would load the copy */
    }
    recent_drop(stream);
}

void repeats_prune(struct repeats *self)
{
    HASH64_EACH (struct recent, recent, self->streams) {
        recent_prune(recent);
    }
    (void) hash64_shrink(self->streams); /* if that is worth it */
    (void) hash64_shrink(self->attempts);
}

static void on_timer(struct wheel_timer *timer, void *ud)
{
    struct repeats *self = ud;
    repeats_prune(self);
    if (hash64_count(self->streams) != 0) {
        loop_timer_start(self->logd->loop, timer, PRUNE_MS);
    }
}

struct repeats *repeats_new(struct logd *logd)
{
    struct repeats *self = OWNER_NEW(logd->owner, struct repeats);
    self->logd = logd;
    self->streams = owner_hash64(logd->owner, NULL); /* see repeats_release */
    self->attempts = owner_hash64(logd->owner, mem_free);
    owner_timer(logd->owner, &self->timer, on_timer, self);
    return self;
}

/* --- attempts --- */

static enum result_state result_find(const struct stream *stream, const struct stamp *stamp,
                                     struct result *ret_result)
{
    const struct recent *recent = recent_find(stream);
    return results_find(recent != NULL ? recent->results : NULL, stamp, ret_result);
}

bool repeats_find(const struct stream *stream, const struct bus_message *message,
                  struct span *ret_reply)
{
    struct stamp stamp = stamp_read(message->meta);
    struct result result = {0};
    bool is_known = result_find(stream, &stamp, &result) == RESULT_KNOWN;
    *ret_reply = result.reply;
    return is_known;
}

/* How long ago the change arrived at frontd; 0 if that is not known. */
static uint64_t age_ms(const struct attempt *attempt)
{
    uint64_t patience_ms = min_u64(attempt->stamp.patience_ms, STAMP_LIFE_MS_MAX);
    return patience_ms - bus_deadline_left_ms(attempt->deadline_ms, patience_ms);
}

static struct answer_error refusal_of(const struct stream *stream, const struct attempt *attempt)
{
    const struct stamp *stamp = &attempt->stamp;
    struct result result;
    enum result_state state = result_find(stream, stamp, &result);
    if (stamp->term != 0 && stamp->term != stream->term) {
        return (struct answer_error){.error = ERR_NOT_LEADER};
    }
    if (state == RESULT_ENDED || bus_deadline_has_passed(attempt->deadline_ms)) {
        return (struct answer_error){.error = ERR_EXPIRED};
    }
    if (state == RESULT_BEGUN) {
        return (struct answer_error){.error = ERR_TIMEOUT,
                                     .detail = "an earlier attempt is still under way",
                                     .retry_after_ms = ASK_AGAIN_MS};
    }
    if (state == RESULT_FULL) {
        return (struct answer_error){.error = ERR_OVERLOADED,
                                     .detail = "too many results of changes are kept"};
    }
    if (stamp->again && is_overtaken(stream, attempt, OBJECT_HISTORY)) {
        return (struct answer_error){.error = ERR_TIMEOUT,
                                     .detail = "the stream was repaired meanwhile"};
    }
    return (struct answer_error){0};
}

bool repeats_open(struct stream *stream, const struct bus_message *message)
{
    struct attempt attempt = {.ticket = message->ticket,
                              .log_group = stream->log_group,
                              .deadline_ms = message->deadline_ms,
                              .stamp = stamp_read(message->meta)};
    if (attempt.stamp.origin == 0 && attempt.deadline_ms == 0) {
        return true;
    }
    attempt.arrived_us =
        stream_before_us(stream, stream_present_us(stream), age_ms(&attempt) * 1000);
    struct answer_error refusal = refusal_of(stream, &attempt);
    if (refusal.error != 0) {
        answer_error(stream->logd, message->ticket, &refusal);
        return false;
    }
    if (attempt.stamp.origin != 0) {
        results_begin(&recent_ensure(stream)->results, &attempt.stamp);
    }
    mem_free(hash64_put(stream->logd->repeats->attempts, attempt.ticket,
                        mem_copy(&attempt, sizeof(attempt))));
    return true;
}

void repeats_close(struct logd *logd, uint64_t ticket)
{
    struct repeats *self = logd->repeats;
    struct attempt *attempt =
        hash64_count(self->attempts) != 0 ? hash64_remove(self->attempts, ticket) : NULL;
    if (attempt == NULL) {
        return;
    }
    const struct recent *recent = hash64_get(self->streams, attempt->log_group);
    if (recent != NULL) {
        results_abandon(recent->results, &attempt->stamp); /* a result stays */
    }
    mem_free(attempt);
}

int repeats_check(struct stream *stream, uint64_t ticket, uint64_t object)
{
    struct attempt *attempt = hash64_get(stream->logd->repeats->attempts, ticket);
    if (attempt == NULL) {
        return 0;
    }
    if (bus_deadline_has_passed(attempt->deadline_ms)) {
        return ERR_EXPIRED;
    }
    if (attempt->stamp.origin == 0) {
        return 0;
    }
    bool is_key = object >= OBJECT_KEYS && object < OBJECT_GROUPS;
    if (age_ms(attempt) > YOUNG_MS && (is_overtaken(stream, attempt, object) ||
                                       (is_key && is_overtaken(stream, attempt, OBJECT_RECORDS)))) {
        return ERR_SUPERSEDED;
    }
    attempt->object = object;
    /* The leader must know the mark while the entry is in flight. */
    mark_put(stream, (struct mark){object, attempt->stamp.origin, attempt->stamp.number,
                                   .arrived_us = attempt->arrived_us});
    return 0;
}

struct span repeats_describe(const struct stream *stream, uint64_t ticket, struct span reply,
                             struct buf *out)
{
    const struct attempt *attempt = hash64_get(stream->logd->repeats->attempts, ticket);
    if (attempt != NULL && attempt->stamp.origin != 0) {
        const struct stamp *stamp = &attempt->stamp;
        VIEW_WRITE(out, stamped_change, .origin = stamp->origin, .number = stamp->number,
                   .oldest = stamp->oldest, .life_ms = stamp->life_ms, .reply = reply,
                   .object = attempt->object,
                   .arrived_us = attempt->object != OBJECT_NONE ? attempt->arrived_us : 0);
    }
    return buf_span(out);
}

/* --- the replicated state --- */

static struct mark mark_of(const struct stamped_change_view *change)
{
    return (struct mark){change->object, change->origin, change->number,
                         .arrived_us = change->arrived_us};
}

void repeats_apply(struct stream *stream, const struct journal_entry *entry, struct span counted)
{
    /* All messages of entries have the field under the same number. FORWARDED is no message. */
    struct span rest = entry->kind != LOG_KIND_FORWARDED ? entry->payload.bytes : span_of("");
    for (struct pb_field field; pb_next(&rest, &field) == 1;) {
        if (field.number != ENTRY_ACKS__CHANGES || field.type != PB_BYTES) {
            continue;
        }
        struct stamped_change_view change = stamped_change_view(field.bytes);
        struct stamp stamp = {.origin = change.origin,
                              .number = change.number,
                              .oldest = change.oldest,
                              .life_ms = change.life_ms};
        LOCAL_BUF(reply);
        buf_append(&reply, change.reply);
        buf_append(&reply, counted);
        results_put(&recent_ensure(stream)->results, &stamp,
                    &(struct result){.reply = buf_span(&reply)}, now_ms(stream));
        mark_put(stream, mark_of(&change));
    }
}

void repeats_apply_repair(struct stream *stream, uint64_t ts_us)
{
    recent_drop(stream); /* offsets and indexes in the replies may be used again */
    mark_put(stream, (struct mark){.object = OBJECT_HISTORY, .arrived_us = ts_us});
}

void repeats_save(const struct stream *stream, struct buf *out)
{
    struct recent *recent = recent_find(stream);
    if (recent == NULL) {
        return;
    }
    recent->is_saved = true;
    size_t results = pb_begin(out, STREAM_STATE__RESULTS);
    results_write(recent->results, out);
    pb_end(out, results);
    HASH64_EACH (const struct mark, mark, recent->marks) {
        VIEW_WRITE(out, stream_state,
                   WITH_MESSAGE(marks, stamped_change, .origin = mark->origin,
                                .number = mark->number, .object = mark->object,
                                .arrived_us = mark->arrived_us));
    }
}

int repeats_load(struct stream *stream, struct span state)
{
    struct stream_state_view view = stream_state_view(state);
    recent_drop(stream);
    if (!view.has_results) {
        return 0;
    }
    struct recent *recent = recent_ensure(stream);
    recent->is_saved = true;
    VIEW_EACH (stamped_change, change, view.marks) {
        mark_put(stream, mark_of(&change));
    }
    return results_read(&recent->results, view.results, now_ms(stream));
}

void repeats_release(struct stream *stream)
{
    struct hash64 *attempts = stream->logd->repeats->attempts;
    recent_drop(stream);
    HASH64_EACH (struct attempt, attempt, hash64_count(attempts) != 0 ? attempts : NULL) {
        if (attempt->log_group == stream->log_group) {
            mem_free(hash64_remove(attempts, attempt->ticket));
        }
    }
}
