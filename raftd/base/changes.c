/* changes: see the header. Owns a record of each change from its admission until its answer, and
 * the fence. Must never let two attempts of a change be under way at this leader. */
#include "raftd/base/changes.h"

#include "common/base/err.h"
#include "common/base/hash.h"
#include "common/base/list.h"
#include "common/base/mem.h"
#include "common/wire/catalog.view.h"
#include "common/wire/message.h"
#include "common/wire/stamp.view.h"
#include "raftd/base/fence.h"
#include "raftd/catalog/replies.h"

struct changes {
    struct changes_io io;
    struct hash64 *by_ticket;
    struct list unlogged; /* changes whose answers wait for changes_log_answers */
    struct fence *fence;
    /* A change that arrived before this time may have an effect whose result is lost. */
    uint64_t doubt_ms;
};

struct change {
    struct list link;
    uint64_t ticket;
    uint64_t deadline_ms;
    struct stamp stamp;
    bool is_begun;       /* the table of results has a note of it, and will get its result */
    bool is_proposed;    /* once at least */
    bool is_answered;    /* by changes_resign; its handler does not know that yet */
    struct buf subjects; /* and then the conditions */
    size_t subjects_size;
    bool has_answer; /* the answer is sent when the log has it */
    struct result answer;
    struct buf reply; /* of `answer` */
};

struct changes *changes_new(const struct changes_io *io)
{
    struct changes *self = MEM_NEW(struct changes);
    self->io = *io;
    self->by_ticket = hash64_new();
    self->fence = fence_new();
    list_init(&self->unlogged);
    return self;
}

static void change_end(struct changes *self, struct change *change)
{
    if (change->is_begun) {
        results_abandon(*self->io.results, &change->stamp);
    }
    (void) hash64_remove(self->by_ticket, change->ticket); /* it is in the table */
    list_remove(&change->link);
    buf_release(&change->subjects);
    buf_release(&change->reply);
    mem_free(change);
}

void changes_destroy(struct changes **self)
{
    if (*self == NULL) {
        return;
    }
    HASH64_EACH (struct change, change, (*self)->by_ticket) {
        change_end(*self, change);
    }
    hash64_destroy(&(*self)->by_ticket);
    fence_destroy(&(*self)->fence);
    MEM_FREE(*self);
}

static bool reply(struct changes *self, uint64_t ticket, const struct result *result)
{
    return self->io.reply(self->io.ud, ticket, result);
}

static bool reply_and_end(struct changes *self, struct change *change, const struct result *result)
{
    bool is_sent = !change->is_answered && reply(self, change->ticket, result);
    change_end(self, change);
    return is_sent;
}

static bool has_expired(const struct changes *self, uint64_t deadline_ms)
{
    return deadline_ms != 0 && self->io.now_ms(self->io.ud) >= deadline_ms;
}

/* When the change arrived at frontd, by this node's clock; never later than it truly did. */
static uint64_t arrival_of(uint64_t deadline_ms, const struct stamp *stamp)
{
    return deadline_ms > stamp->patience_ms ? deadline_ms - stamp->patience_ms : 0;
}

/* --- before the proposal --- */

/* Returns false if *ret_result is the answer. */
static bool is_new(struct changes *self, const struct change_request *request,
                   struct result *ret_result)
{
    const struct stamp *stamp = &request->stamp;
    results_prune(self->io.results, self->io.now_ms(self->io.ud));
    enum result_state state = results_find(*self->io.results, stamp, ret_result);
    bool is_in_doubt = stamp->again && arrival_of(request->deadline_ms, stamp) < self->doubt_ms;
    if (state != RESULT_KNOWN) {
        *ret_result = (struct result){.status = state == RESULT_ENDED ? ERR_EXPIRED
                                                : state == RESULT_NEW ? ERR_TIMEOUT
                                                                      : ERR_OVERLOADED};
    }
    return state == RESULT_NEW && !is_in_doubt;
}

bool changes_admit(struct changes *self, const struct change_request *request)
{
    if (request->deadline_ms == 0 && request->stamp.origin == 0) {
        return true;
    }
    bool begins = request->keeps_result && request->stamp.origin != 0;
    struct result result = {.status = ERR_EXPIRED};
    if (has_expired(self, request->deadline_ms) || (begins && !is_new(self, request, &result))) {
        (void) reply(self, request->ticket, &result); /* the sender may be gone */
        return false;
    }
    struct change *change = MEM_NEW(struct change);
    *change = (struct change){.ticket = request->ticket,
                              .deadline_ms = request->deadline_ms,
                              .stamp = request->stamp,
                              .is_begun = begins};
    list_init(&change->link);
    if (request->stamp.origin != 0) {
        buf_append(&change->subjects, request->subjects);
        buf_append(&change->subjects, request->conditions);
        change->subjects_size = request->subjects.size;
    }
    if (begins) {
        results_begin(self->io.results, &change->stamp);
    }
    (void) hash64_put(self->by_ticket, change->ticket, change); /* tickets are unique */
    return true;
}

int changes_check(const struct changes *self, uint64_t ticket)
{
    const struct change *change = hash64_get(self->by_ticket, ticket);
    if (change == NULL) {
        return 0;
    }
    if (change->is_answered) {
        return ERR_NOT_LEADER;
    }
    if (has_expired(self, change->deadline_ms)) {
        return ERR_EXPIRED;
    }
    bool is_stopped =
        change->deadline_ms != 0 &&
        fence_stops(self->fence, buf_span(&change->subjects), &change->stamp,
                    arrival_of(change->deadline_ms, &change->stamp), self->io.now_ms(self->io.ud));
    return is_stopped ? ERR_SUPERSEDED : 0;
}

/* --- the proposal --- */

static struct span subjects_of(const struct change *change)
{
    return span_make(change->subjects.data, change->subjects_size);
}

/* The mark counts for each request whose frontd lacked the next entry of the log. */
static void mark_now(struct changes *self, const struct change *change)
{
    struct fence_moment moment = {self->io.now_ms(self->io.ud),
                                  self->io.last_index(self->io.ud) + 1};
    fence_mark(self->fence, subjects_of(change), &change->stamp, moment);
}

static int propose_stamped(struct changes *self, struct change *change,
                           Railgun__CatalogCommand *command, struct span key)
{
    Railgun__CatalogCommand stamped = *command;
    LOCAL_BUF(stamp);
    if (change->is_begun) {
        VIEW_WRITE(&stamp, stamp, .origin = change->stamp.origin, .number = change->stamp.number,
                   .oldest = change->stamp.oldest, .life_ms = change->stamp.life_ms,
                   .arrived_ms = change->stamp.arrived_ms);
        stamped.has_stamp = true;
        stamped.stamp = binary_of(stamp.data, stamp.size);
        stamped.has_subjects = change->subjects_size != 0;
        stamped.subjects = binary_of(change->subjects.data, change->subjects_size);
    }
    int error = self->io.propose(self->io.ud, &stamped, change->ticket, key);
    change->is_proposed = change->is_proposed || error == 0;
    return error;
}

bool changes_propose(struct changes *self, uint64_t ticket, Railgun__CatalogCommand *command,
                     struct span key)
{
    struct change *change = hash64_get(self->by_ticket, ticket);
    int error = changes_check(self, ticket);
    if (error == 0 && change != NULL) {
        mark_now(self, change);
        error = propose_stamped(self, change, command, key);
    } else if (error == 0) {
        error = self->io.propose(self->io.ud, command, ticket, key);
        /* a sender without a deadline does not follow the leader */
        error = error == ERR_NOT_LEADER ? ERR_NO_QUORUM : error;
    } else if (error == ERR_SUPERSEDED && self->io.is_pending(self->io.ud, key)) {
        error = ERR_OVERLOADED; /* after the pending command, it may have nothing to change */
    }
    if (error != 0) {
        (void) changes_answer(self, ticket, &(struct result){.status = error}); /* it may be gone */
    }
    return error == 0;
}

/* --- answers --- */

/* frontd sends a change again after these errors. */
static bool is_final(int status)
{
    return status != ERR_NOT_LEADER && status != ERR_GOING_AWAY && status != ERR_EXPIRED &&
           status != ERR_OVERLOADED && status != ERR_TIMEOUT;
}

bool changes_answer(struct changes *self, uint64_t ticket, const struct result *result)
{
    struct change *change = hash64_get(self->by_ticket, ticket);
    if (change == NULL) {
        return reply(self, ticket, result);
    }
    /* "Unchanged" and "there is none" tell the client that the object is as it wants it. */
    int status = result->status;
    if (status == 0 || status == ERR_NOT_FOUND || status == ERR_STREAM_DELETED) {
        mark_now(self, change);
    } else {
        change->subjects_size = 0;
    }
    if (!change->is_begun || !change->stamp.again || !is_final(status)) {
        return reply_and_end(self, change, result);
    }
    buf_set(&change->reply, result->reply);
    change->answer = (struct result){status, result->type, buf_span(&change->reply)};
    change->has_answer = true;
    list_push_back(&self->unlogged, &change->link);
    self->io.wake(self->io.ud);
    return true;
}

void changes_log_answers(struct changes *self)
{
    LIST_POP_EACH (struct change, change, &self->unlogged, link) {
        LOCAL_BUF(bytes);
        struct result kept = change->answer;
        if (kept.reply.size > CATALOG_KEPT_DIFFS_MAX) {
            kept = (struct result){.status = ERR_TIMEOUT}; /* still stops the other attempts */
        }
        VIEW_WRITE(&bytes, kept_result, .error = (uint32_t) -kept.status, .type = kept.type,
                   .reply = kept.reply);
        Railgun__CatalogCommand command = {MESSAGE(catalog_command),
                                           WITH(answer, binary_of(bytes.data, bytes.size))};
        if (propose_stamped(self, change, &command, span_of("/answer")) != 0) {
            /* the sender may be gone */
            (void) reply_and_end(self, change, &(struct result){.status = ERR_OVERLOADED});
        }
    }
}

void changes_applied(struct changes *self, uint64_t ticket, const struct result *result)
{
    struct change *change = hash64_get(self->by_ticket, ticket);
    /* the sender may be gone */
    (void) (change == NULL
                ? reply(self, ticket, result)
                : reply_and_end(self, change, change->has_answer ? &change->answer : result));
}

bool changes_let_go(struct changes *self, uint64_t ticket)
{
    struct change *change = hash64_get(self->by_ticket, ticket);
    bool is_open = change == NULL || !change->is_answered;
    if (change != NULL) {
        change_end(self, change);
    }
    return is_open;
}

/* --- what the log reports --- */

void changes_note_command(struct changes *self, uint64_t index, struct span command)
{
    struct stamp stamp = stamp_read(command);
    if (stamp.origin != 0) {
        fence_mark(self->fence, catalog_command_view(command).subjects, &stamp,
                   (struct fence_moment){self->io.now_ms(self->io.ud), index});
    }
}

void changes_note_load(struct changes *self, uint64_t revision, bool is_set_back)
{
    uint64_t now_ms = self->io.now_ms(self->io.ud);
    fence_mark_all(self->fence, (struct fence_moment){now_ms, revision});
    self->doubt_ms = is_set_back ? now_ms : self->doubt_ms;
}

void changes_resign(struct changes *self)
{
    HASH64_EACH (struct change, change, self->by_ticket) {
        if (!change->is_begun) {
            continue;
        }
        struct result result = {.status = change->is_proposed ? ERR_TIMEOUT : ERR_NOT_LEADER};
        (void) reply(self, change->ticket, &result); /* the sender may be gone */
        results_abandon(*self->io.results, &change->stamp);
        change->is_begun = false;
        change->is_answered = true;
        if (list_is_linked(&change->link)) {
            change_end(self, change); /* no handler and no entry refers to it */
        }
    }
}
