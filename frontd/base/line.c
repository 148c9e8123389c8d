/* line: see the header. Owns each request until its outcome. Must never send a change again that
 * could act twice, nor let a client's change act after a later change of that client.
 *
 * After a lost session or a new leader, all requests are sent again in order. An earlier attempt
 * may still reach a logd, but it names the old term, which leaders refuse.
 *
 * After a temporary refusal, only the refused request pauses. A refused change *blocks* the later
 * requests of its client. If such a request was sent already and succeeds, the change has been
 * overtaken, and is not repeated. A change with REPEAT_ALONE blocks from the start, and so
 * does a change of the catalogue as soon as its client asks for another change of the same
 * object. */
#include "frontd/base/line.h"

#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/minmax.h"
#include "common/base/rand.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/log.view.h"
#include "common/wire/repeat.h"
#include "common/wire/stamp.h"

#include "frontd/base/answer.h"

enum {
    LOOK_MS = 100,
    PAUSE_MS_MIN = 10,
    PAUSE_MS_MAX = 160,
    /* No repeat begins this close to the deadline: it could turn a refusal into TIMEOUT. */
    LAST_MS = 250,
    REVISIONS_MAX = 16,
    ANY_GROUP = 2,          /* no group has this hash, because their hashes are odd */
    WAITING_OVERHEAD = 512, /* memory of a request besides its message */
};

struct known_revision {
    uint64_t revision;
    uint64_t since_ms;
};

struct lines {
    struct frontd *frontd;
    struct lines_events events;
    bool has_stamps;
    struct known_revision revisions[REVISIONS_MAX]; /* of the catalogue, the newest first */
    uint64_t origin; /* of all stamps, and the producer of publishes that have none */
    uint64_t last_number;
    uint64_t last_place;
    /* By object_key: how many open changes of the catalogue are about the object. */
    struct hash64 *object_counts;
    struct list busy; /* struct line */
    struct wheel_timer timer;
    uint64_t waiting_count; /* requests that no upstream has */
    uint64_t waiting_bytes; /* of those that have no share */
    bool wants_room;
    uint64_t *repeats;
    uint64_t *superseded;
};

static request_done_fn on_attempt_end;

static struct lines *lines_of(const struct request *request)
{
    return request->frontd->lines;
}

static uint64_t now_of(const struct request *request)
{
    return loop_now_ms(request->frontd->loop);
}

static bool is_publish(const struct request *request)
{
    return request->type == RAILGUN__BUS_TYPE__BUS_LOG_PUBLISH;
}

static bool is_change(const struct request *request)
{
    return !request->only_reads;
}

/* Call it early, because only the last few revisions are known. */
static void note_revision_at_arrival(struct request *request)
{
    const struct known_revision *known = lines_of(request)->revisions;
    size_t i = 0;
    while (i < REVISIONS_MAX && known[i].since_ms > request->arrived_ms) {
        i++;
    }
    request->repeat.revision = i < REVISIONS_MAX ? known[i].revision : 0;
}

/* --- waiting --- */

static void look_at(struct lines *self, struct line *line, uint64_t due_ms)
{
    list_push_once(&self->busy, &line->of_busy);
    if (!wheel_timer_is_running(&self->timer) || due_ms < self->timer.due_ms) {
        wheel_add(loop_wheel(self->frontd->loop), &self->timer, due_ms);
    }
}

static void begin_waiting(struct request *request)
{
    struct lines *lines = lines_of(request);
    request->upstream = NULL;
    request_copy_body(request);
    request->repeat.waiting_bytes =
        request->share != NULL ? 0
                               : WAITING_OVERHEAD + request->meta.size + request->body.bytes.size;
    request->repeat.is_waiting = true;
    lines->waiting_count++;
    lines->waiting_bytes += request->repeat.waiting_bytes;
    look_at(lines, request->repeat.line, min_u64(now_of(request) + LOOK_MS, request->deadline_ms));
}

static void end_waiting(struct request *request)
{
    if (request->repeat.is_waiting) {
        request->repeat.is_waiting = false;
        lines_of(request)->waiting_count--;
        lines_of(request)->waiting_bytes -= request->repeat.waiting_bytes;
    }
}

/* Take the request back from its upstream. */
static void take_back(struct request *request)
{
    request->repeat.may_have_acted |= request->bus_id != 0;
    upstream_recall(request->upstream, request);
    begin_waiting(request);
}

/* A request that has only waited for its turn is still sent: its client may not care for
 * answers. */
static bool has_lost_client(const struct request *request)
{
    const struct upstream *target = request->repeat.line->target;
    return request->client != 0 && request->session == NULL && !request->outlives_client &&
           (request->repeat.was_sent || target == NULL || upstream_link(target) == NULL);
}

/* Is it useless to send the request, now or later? Late publishes are not sent either: after a long
 * suspension of this process, the leader may have forgotten that it has stored them. */
static bool is_over(const struct request *request)
{
    const struct upstream *target = request->repeat.line->target;
    return now_of(request) >= request->deadline_ms || request->repeat.is_overtaken ||
           request->repeat.line->is_closed || has_lost_client(request) ||
           (request->skips_absent && target != NULL && !upstream_is_near(target, LINE_RETURN_MS));
}

/* --- the order of one client's requests --- */

static struct request *blocker_of(const struct request *request)
{
    const struct hash64 *blockers = request->repeat.line->blockers;
    return blockers != NULL ? hash64_get(blockers, request->client) : NULL;
}

/* A late request blocks nothing. Otherwise thousands could end in one turn, and the end of each
 * would search the line for the next blocker. */
static bool is_blocking(const struct request *request)
{
    bool is_late = request->repeat.is_waiting && now_of(request) >= request->deadline_ms;
    return request->client != 0 && is_change(request) && !is_late &&
           (request->repeat.pause_ms != 0 || (request->repeat.traits & REPEAT_ALONE) != 0);
}

/* Let the request block its client's later ones, if it is the first that must. */
static void note_blocker(struct request *request)
{
    struct line *line = request->repeat.line;
    if (!is_blocking(request)) {
        return;
    }
    const struct request *known = blocker_of(request);
    if (known == NULL || request->repeat.place < known->repeat.place) {
        line->blockers = line->blockers != NULL ? line->blockers : hash64_new();
        (void) hash64_put(line->blockers, request->client, request); /* may replace `known` */
    }
}

static bool has_later_change_under_way(const struct request *request)
{
    const struct list *end = &request->repeat.line->requests;
    for (struct list *node = request->repeat.of_line.next; node != end; node = node->next) {
        const struct request *later = LIST_ENTRY(node, struct request, repeat.of_line);
        if (later->client == request->client && is_change(later) && !later->repeat.is_waiting) {
            return true;
        }
    }
    return false;
}

static bool is_blocked(const struct request *request)
{
    const struct request *blocker = blocker_of(request);
    if (blocker == request) {
        return request->repeat.pause_ms != 0 && has_later_change_under_way(request);
    }
    return blocker != NULL && blocker->repeat.place < request->repeat.place;
}

static bool has_object(const struct request *request)
{
    return request->repeat.object.name != 0 && request->client != 0;
}

/* The key for a group in the request's stream, as its client changes it. `group` is as in struct
 * repeat_object, or ANY_GROUP. */
static uint64_t object_key(const struct request *request, uint64_t group)
{
    const uint64_t parts[] = {request->client, request->repeat.object.name, group};
    return hash_bytes(span_make(parts, sizeof(parts)), 0);
}

static uintptr_t object_count(const struct request *request, uint64_t group)
{
    return (uintptr_t) hash64_get(lines_of(request)->object_counts, object_key(request, group));
}

/* Add 1 or -1 to the counts of the request's object. */
static void count_object(const struct request *request, int change)
{
    struct hash64 *counts = lines_of(request)->object_counts;
    const uint64_t groups[] = {request->repeat.object.group, ANY_GROUP};
    for (size_t i = 0; has_object(request) && i < 2; i++) {
        uint64_t key = object_key(request, groups[i]);
        intptr_t count = (intptr_t) hash64_remove(counts, key) + change;
        INVARIANT(count >= 0);
        if (count != 0) {
            (void) hash64_put(counts, key, (void *) count); /* the key was just removed */
        }
    }
}

/* Let the request wait for its client's earlier changes of the same object. The counts do not have
 * the request yet. They save a search of the line for each change of a long series. */
static void follow_same_object(const struct request *request)
{
    struct repeat_object object = request->repeat.object;
    if (!has_object(request)) {
        return;
    }
    uintptr_t earlier = object.group == 0
                            ? object_count(request, ANY_GROUP)
                            : object_count(request, 0) + object_count(request, object.group);
    if (earlier == 0) {
        return;
    }
    LIST_EACH (struct request, each, &request->repeat.line->requests, repeat.of_line) {
        if (each != request && each->client == request->client && each->repeat.object.name != 0 &&
            !repeat_are_apart(each->repeat.object, object)) {
            each->repeat.traits |= REPEAT_ALONE;
            note_blocker(each);
        }
    }
}

/* This change has succeeded, so its client's earlier changes that still wait would act too late. */
static void overtake(const struct request *request)
{
    struct line *line = request->repeat.line;
    const struct request *blocker = blocker_of(request);
    if (blocker == NULL || blocker->repeat.place >= request->repeat.place) {
        return;
    }
    LIST_EACH (struct request, each, &line->requests, repeat.of_line) {
        if (each == request) {
            break; /* a client's requests are in the order of asking */
        }
        each->repeat.is_overtaken |= each->client == request->client && is_change(each) &&
                                     each->repeat.is_waiting &&
                                     !repeat_are_apart(each->repeat.object, request->repeat.object);
    }
    look_at(lines_of(request), line, now_of(request));
}

/* --- sending --- */

/* Decide once, before the first attempt, how the daemon can recognise a repeat. */
static void identify(struct request *request)
{
    struct lines *lines = lines_of(request);
    struct request_repeat *repeat = &request->repeat;
    bool takes_number = (repeat->traits & REPEAT_STAMPED) != 0 && lines->has_stamps;
    repeat->is_repeatable = takes_number || repeat_is_harmless(repeat->traits);
    if (is_publish(request)) {
        repeat->is_repeatable = repeat->line->term != 0 || lines->has_stamps;
        takes_number = repeat->is_repeatable && !request->has_own_number;
    }
    if (takes_number) {
        repeat->number = ++lines->last_number;
        list_push_back(&repeat->line->numbered, &repeat->of_numbered);
    }
    repeat->is_identified = true;
}

/* Append the fields that differ between attempts. */
static void finish_meta(struct request *request)
{
    const struct request_repeat *repeat = &request->repeat;
    const struct line *line = repeat->line;
    const struct request *oldest = LIST_PEEK(&line->numbered, struct request, repeat.of_numbered);
    uint64_t origin = line->origin != 0 ? line->origin : lines_of(request)->origin;
    struct buf *meta = &request->meta;
    meta->size = repeat->meta_size;
    if (is_publish(request)) {
        if (repeat->number != 0) {
            VIEW_WRITE(meta, log_publish, WITH(producer, origin), WITH(number, repeat->number),
                       WITH(oldest, oldest->repeat.number));
        }
        if (line->term != 0) {
            pb_append_fixed64(meta, LOG_PUBLISH__TERM, line->term);
        }
    } else if (repeat->number != 0) {
        uint64_t life_ms = request->deadline_ms - request->arrived_ms;
        stamp_append(meta, &(struct stamp){.origin = origin,
                                           .number = repeat->number,
                                           .oldest = oldest->repeat.number,
                                           .again = repeat->may_have_acted,
                                           .life_ms = life_ms,
                                           .patience_ms = life_ms,
                                           .term = line->term,
                                           .revision = repeat->revision,
                                           .arrived_ms = request->arrived_ms});
    } else if (request->type == RAILGUN__BUS_TYPE__BUS_LOG_READ && repeat->was_sent) {
        uint64_t waited_ms = now_of(request) - request->arrived_ms;
        uint64_t wait_ms = read_view(buf_span(meta)).wait_ms;
        if (wait_ms != 0) { /* the last value of a field counts */
            pb_append_varint(meta, READ__WAIT_MS, wait_ms > waited_ms ? wait_ms - waited_ms : 1);
        }
    }
}

static void send_attempt(struct request *request)
{
    struct request_repeat *repeat = &request->repeat;
    struct line *line = repeat->line;
    end_waiting(request);
    if (!repeat->is_identified) {
        identify(request);
    }
    finish_meta(request);
    *lines_of(request)->repeats += repeat->was_sent;
    repeat->was_sent = true;
    repeat->term = line->term;
    struct bus_outgoing out = request_outgoing(request);
    upstream_ask(line->target, request, &out, request->deadline_ms - now_of(request));
    if (request->bus_id == 0) { /* it waits for a session or for credit */
        look_at(lines_of(request), line, now_of(request) + LOOK_MS);
    }
}

static bool may_send(const struct request *request)
{
    const struct line *line = request->repeat.line;
    return line->target != NULL && now_of(request) >= request->repeat.due_ms && !is_over(request) &&
           !is_blocked(request);
}

/* Send the waiting requests that may go. Calls no `done`. */
static void send_waiting(struct line *self)
{
    /* A request that was blocked gets a higher number than those that have passed it. */
    struct list unsent;
    list_init(&unsent);
    LIST_EACH (struct request, request, &self->requests, repeat.of_line) {
        if (!request->repeat.was_sent) {
            list_move_back(&unsent, &request->repeat.of_line);
        }
    }
    list_move_all(&self->requests, &unsent);
    hash64_destroy(&self->blockers);
    LIST_EACH (struct request, request, &self->requests, repeat.of_line) {
        note_blocker(request);
        if (request->repeat.is_waiting && may_send(request)) {
            send_attempt(request);
        }
    }
}

void line_aim(struct line *self, struct upstream *target, uint64_t term)
{
    self->target = target;
    self->term = term;
    LIST_EACH (struct request, request, &self->requests, repeat.of_line) {
        /* Otherwise only the former target can tell the outcome. */
        if (!request->repeat.is_waiting &&
            (request->bus_id == 0 || request->repeat.is_repeatable)) {
            take_back(request);
        }
        request->repeat.pause_ms = 0;
        request->repeat.due_ms = 0;
    }
    send_waiting(self);
}

void lines_on_down(struct lines *self)
{
    LIST_EACH (struct line, line, &self->busy, of_busy) {
        if (line->target != NULL && upstream_link(line->target) == NULL) {
            line_aim(line, line->target, line->term);
        }
    }
}

void line_ask(struct line *self, struct request *request, const struct bus_outgoing *out,
              uint64_t wait_ms)
{
    struct lines *lines = lines_of(request);
    request->type = out->type;
    request->subject = out->subject;
    request->body = slice_ref(&out->body);
    buf_set(&request->meta, out->meta);
    unsigned traits = REPEAT_DETACHED;
    if (!is_publish(request)) {
        stamp_strip(&request->meta);
        traits = repeat_of_request(out->type, out->meta);
    }
    request->repeat = (struct request_repeat){.line = self,
                                              .then = request->done,
                                              .place = ++lines->last_place,
                                              .meta_size = request->meta.size,
                                              .traits = traits,
                                              .object = repeat_object_of(out->type, out->meta)};
    list_init(&request->repeat.of_numbered);
    list_push_back(&self->requests, &request->repeat.of_line);
    request->done = on_attempt_end;
    request->is_held = request->is_kept = true;
    request->is_session_bound = false;
    request->only_reads = (traits & REPEAT_READS) != 0;
    request->expires = !is_publish(request) && traits != REPEAT_READS;
    request->outlives_client |= (traits & REPEAT_DETACHED) != 0;
    if (request->deadline_ms == 0) {
        request->arrived_ms = now_of(request);
        request->deadline_ms = request->arrived_ms + lines->frontd->settings->request_timeout_ms;
    }
    request->deadline_ms += wait_ms;
    note_revision_at_arrival(request);
    follow_same_object(request);
    count_object(request, 1);
    note_blocker(request);
    if (may_send(request)) {
        send_attempt(request);
    } else {
        begin_waiting(request);
    }
}

/* --- outcomes --- */

static void leave_line(struct request *request, bool has_succeeded)
{
    struct line *line = request->repeat.line;
    bool was_blocker = blocker_of(request) == request;
    if (has_succeeded && is_change(request)) {
        overtake(request);
    }
    end_waiting(request);
    count_object(request, -1);
    list_remove(&request->repeat.of_line);
    list_remove(&request->repeat.of_numbered);
    request->done = request->repeat.then;
    request->is_held = request->is_kept = false;
    slice_release(&request->body);
    buf_reset(&request->meta);
    if (line->is_closed) {
        look_at(lines_of(request), line, now_of(request)); /* it may be idle now */
    }
    if (!was_blocker) {
        return;
    }
    /* The fault is over, so the client's other refused changes need not go one by one. */
    LIST_EACH (struct request, each, &line->requests, repeat.of_line) {
        if (has_succeeded && each->client == request->client) {
            each->repeat.pause_ms = 0;
            each->repeat.due_ms = 0;
        }
    }
    send_waiting(line);
}

static void finish(struct request *request, enum bus_outcome outcome,
                   const struct bus_message *reply)
{
    leave_line(request, outcome == BUS_OK && reply->status == 0);
    request->done(request, outcome, reply);
}

static void finish_refused(struct request *request, int error, struct span detail)
{
    LOCAL_BUF(text);
    LOCAL_BUF(meta);
    buf_append(&text, detail);
    answer_error_body(&meta, error, detail.size != 0 ? buf_text(&text) : NULL);
    finish(request, BUS_OK, &(struct bus_message){.status = error, .meta = buf_span(&meta)});
}

/* The last attempt got this reply. A refusal that says nothing about earlier attempts must not hide
 * that they may have acted. */
static void finish_with_reply(struct request *request, const struct bus_message *reply)
{
    int status = reply->status;
    bool is_unsure = is_change(request) && request->repeat.may_have_acted;
    bool is_unchecked = /* the daemon may not have looked for an earlier attempt */
        status == ERR_NO_QUORUM || status == ERR_OVERLOADED || status == ERR_NOT_DELIVERED;
    if (status == ERR_SUPERSEDED) {
        finish_refused(request, ERR_NO_QUORUM, span_of(err_text(status)));
    } else if (status == ERR_NOT_LEADER || status == ERR_GOING_AWAY ||
               (status == ERR_TIMEOUT && !is_change(request)) || (is_unsure && is_unchecked)) {
        finish_refused(request, is_unsure ? ERR_TIMEOUT : ERR_NO_QUORUM,
                       error_view(reply->meta).detail);
    } else {
        finish(request, BUS_OK, reply);
    }
}

/* End a request that waits. */
static void give_up(struct request *request)
{
    request->upstream = request->repeat.line->target; /* the error names it */
    if (request->repeat.is_overtaken && !request->repeat.may_have_acted) {
        finish_refused(request, ERR_OVERLOADED,
                       span_of("a later request of this connection was carried out first"));
    } else {
        finish(request, request->repeat.may_have_acted ? BUS_UNKNOWN : BUS_FAILED, NULL);
    }
    if (!request->is_held) {
        lines_of(request)->events.on_end(request->frontd, request);
    }
}

/* --- repeating --- */

/* Let the request wait for a moment. Returns false if there is no time for another attempt. */
static bool pause_request(struct request *request)
{
    struct request_repeat *repeat = &request->repeat;
    uint64_t pause_ms = min_u64(max_u64(2 * repeat->pause_ms, PAUSE_MS_MIN), PAUSE_MS_MAX);
    uint64_t last_ms = min_u64(LAST_MS, (request->deadline_ms - request->arrived_ms) / 4);
    if (now_of(request) + pause_ms + last_ms >= request->deadline_ms) {
        return false;
    }
    repeat->pause_ms = pause_ms;
    repeat->due_ms = now_of(request) + pause_ms;
    begin_waiting(request);
    note_blocker(request);
    look_at(lines_of(request), repeat->line, repeat->due_ms);
    return true;
}

/* The daemon has refused all attempts for good. Go on as if the request had just arrived. */
static void renew(struct request *request)
{
    struct request_repeat *repeat = &request->repeat;
    list_remove(&repeat->of_numbered);
    repeat->number = 0;
    repeat->is_identified = false;
    repeat->may_have_acted = false;
    request->arrived_ms = now_of(request);
    note_revision_at_arrival(request);
}

/* Another attempt may get another answer. A publish or a consumer's transaction that meets a full
 * queue is refused at once, because its client must slow down. */
static bool is_temporary(const struct request *request, const struct bus_message *reply)
{
    switch (reply->status) {
    case ERR_NOT_LEADER:
    case ERR_GOING_AWAY:
        return true;
    case ERR_OVERLOADED:
        return !is_publish(request) && request->type != RAILGUN__BUS_TYPE__BUS_LOG_TXN;
    case ERR_TIMEOUT: /* about a stream, logd says whether a repeat can learn more */
        return request->repeat.is_repeatable &&
               (request->subject == 0 || error_view(reply->meta).retry_after_ms != 0);
    case ERR_SUPERSEDED:
        return request->session != NULL && lines_of(request)->events.is_awaited(request);
    default:
        return false;
    }
}

static void on_reply(struct request *request, const struct bus_message *reply)
{
    struct request_repeat *repeat = &request->repeat;
    struct line *line = repeat->line;
    *lines_of(request)->superseded += reply->status == ERR_SUPERSEDED;
    if (reply->status == 0 || !is_temporary(request, reply) || is_over(request)) {
        finish_with_reply(request, reply);
        return;
    }
    repeat->may_have_acted |= reply->status == ERR_TIMEOUT;
    if (reply->status == ERR_SUPERSEDED) {
        renew(request);
    }
    if (reply->status == ERR_NOT_LEADER && line->term != 0 && line->term == repeat->term) {
        begin_waiting(request);
        line_aim(line, NULL, line->term); /* a new leader will be announced */
    } else if (!pause_request(request)) {
        finish_with_reply(request, reply);
    }
}

static void on_attempt_end(struct request *request, enum bus_outcome outcome,
                           const struct bus_message *reply)
{
    struct request_repeat *repeat = &request->repeat;
    if (outcome == BUS_OK) {
        on_reply(request, reply);
        return;
    }
    repeat->may_have_acted |= outcome == BUS_UNKNOWN;
    if (outcome == BUS_UNKNOWN && repeat->is_repeatable && !is_over(request)) {
        begin_waiting(request); /* lines_on_down sends it again */
    } else if (outcome == BUS_UNKNOWN || is_over(request) || !pause_request(request)) {
        finish(request, repeat->may_have_acted ? BUS_UNKNOWN : BUS_FAILED, NULL);
    }
}

/* --- time --- */

/* A request that only waits for credit is sent even if its client has gone. */
static bool is_stuck(const struct request *request)
{
    return request->bus_id == 0 &&
           (upstream_link(request->upstream) == NULL || now_of(request) >= request->deadline_ms);
}

/* Moves the requests that are over to `over`, by their `of_queue`. */
static void look_at_line(struct lines *self, struct line *line, struct list *over)
{
    uint64_t now_ms = loop_now_ms(self->frontd->loop);
    send_waiting(line);
    LIST_EACH (struct request, request, &line->requests, repeat.of_line) {
        if (!request->repeat.is_waiting && is_stuck(request) && is_over(request)) {
            take_back(request);
        }
        if (request->repeat.is_waiting && is_over(request)) {
            request->deadline_ms = now_ms; /* so it stays over while the others end */
            list_push_back(over, &request->of_queue);
        } else if (request->bus_id == 0) {
            uint64_t due_ms = request->repeat.due_ms;
            look_at(self, line, due_ms > now_ms ? due_ms : now_ms + LOOK_MS);
        }
    }
}

static void line_free(struct line *self)
{
    line_release(self);
    mem_free(self);
}

static void on_timer(struct wheel_timer *timer, void *ud)
{
    struct lines *self = ud;
    struct list due;
    struct list over;
    (void) timer;
    list_take_all(&due, &self->busy);
    list_init(&over);
    LIST_POP_EACH (struct line, line, &due, of_busy) {
        if (line->is_closed && line_is_idle(line)) {
            line_free(line);
        } else {
            look_at_line(self, line, &over);
        }
    }
    LIST_POP_EACH (struct request, request, &over, of_queue) {
        give_up(request);
    }
    if (self->wants_room && self->waiting_bytes < self->frontd->settings->parked_bytes_max) {
        self->wants_room = false;
        self->events.on_room(self->frontd);
    }
}

/* --- beginning and end --- */

void line_init(struct line *self, struct upstream *target)
{
    *self = (struct line){.target = target};
    list_init(&self->requests);
    list_init(&self->numbered);
    list_init(&self->of_busy);
}

void line_release(struct line *self)
{
    self->target = NULL;
    while (!line_is_idle(self)) {
        struct request *request = LIST_PEEK(&self->requests, struct request, repeat.of_line);
        if (!request->repeat.is_waiting) {
            take_back(request);
        }
        give_up(request);
    }
    list_remove(&self->of_busy);
    hash64_destroy(&self->blockers);
}

bool line_is_idle(const struct line *self)
{
    return list_is_empty(&self->requests);
}

struct line *line_new(struct upstream *target)
{
    struct line *self = MEM_NEW(struct line);
    line_init(self, target);
    self->origin = entropy_u64() | 1;
    return self;
}

void line_close(struct lines *lines, struct line **self)
{
    if (*self != NULL) {
        (*self)->is_closed = true;
        look_at(lines, *self, loop_now_ms(lines->frontd->loop));
        *self = NULL;
    }
}

void lines_stop(struct lines *self)
{
    LIST_EACH (struct line, line, &self->busy, of_busy) {
        if (line->is_closed) {
            line_free(line);
        }
    }
}

struct lines *lines_new(struct frontd *frontd, struct lines_events events)
{
    struct lines *self = OWNER_NEW(frontd->owner, struct lines);
    *self = (struct lines){
        .frontd = frontd,
        .events = events,
        .origin = entropy_u64() | 1, /* 0 means none */
        .object_counts = owner_hash64(frontd->owner, NULL),
        .repeats =
            metrics_counter(daemon_metrics(frontd->context), "railgun_requests_repeated_total",
                            "Requests that frontd sent again to logd or raftd."),
        .superseded = metrics_counter(
            daemon_metrics(frontd->context), "railgun_requests_superseded_total",
            "Changes that a leader refused because they came after a newer change of the object."),
    };
    list_init(&self->busy);
    owner_timer(frontd->owner, &self->timer, on_timer, self);
    return self;
}

void lines_follow_catalog(struct lines *self, uint64_t revision, bool has_stamps)
{
    memmove(self->revisions + 1, self->revisions,
            sizeof(self->revisions) - sizeof(*self->revisions));
    self->revisions[0] = (struct known_revision){revision, loop_now_ms(self->frontd->loop)};
    self->has_stamps = has_stamps;
}

bool lines_have_room(struct lines *self)
{
    bool has_room = self->waiting_bytes < self->frontd->settings->parked_bytes_max;
    self->wants_room |= !has_room;
    return has_room;
}

uint64_t lines_waiting_count(const struct lines *self)
{
    return self->waiting_count;
}
