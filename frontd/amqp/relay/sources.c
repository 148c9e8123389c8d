/* sources: a dead letter that waits for its target still belongs to its *source*, the queue in
 * which it has died. This file reports the waiting letters to each source, and learns from the
 * answer which of them are purged (logd/consumers/queue_letters.c).
 *
 * Owns the counts, which last as long as the relay's connection. A new relay counts a letter when
 * the letter is tried again. Must never confirm a purge while a purged letter is being sent, nor
 * send a letter again without a *permit*: a recent answer of its source. */
#include "frontd/amqp/relay/private.h"

#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/gateways/amqp_names.h"
#include "common/gateways/amqp_queue.h"

#include "frontd/amqp/relay/relays.h"
#include "frontd/rgp/frames.h"

enum {
    REPORT_MS = 500,   /* without news. A purge waits for the next report. */
    ANSWER_MS = 2000,  /* then a source is absent: its letters are put off, and stop no others */
    OVERDUE_MS = 5000, /* such a letter was removed from the relay's stream */
};

struct source {
    uint64_t letters;    /* also the purged ones, until they are dropped */
    uint64_t count;      /* without the purged ones */
    uint64_t bytes;      /* of these */
    uint64_t purged_end; /* the highest that the queue has answered */
    uint64_t confirmed_end;
    uint64_t asked_ms;
    uint64_t permit_ends_ms;
    uint64_t absent_ms;  /* without a permit, it is absent from then on; 0: it has answered */
    uint64_t reports_ms; /* when the next report is due; UINT64_MAX: none is */
    bool is_asking;
    size_t name_size;
    uint8_t name[];
};

struct counted {
    struct source *source;
    uint64_t offset;
    uint64_t bytes;
    uint64_t due_ms;
};

static uint64_t now_of(const struct sources *self)
{
    return loop_now_ms(self->call.client->frontd->loop);
}

static struct span name_of(const struct source *source)
{
    return span_make(source->name, source->name_size);
}

/* --- reports --- */

static void take_permit(const struct sources *self, struct source *source)
{
    source->permit_ends_ms = source->asked_ms + AMQP_PERMIT_MS;
    if (now_of(self) < source->permit_ends_ms) {
        source->absent_ms = 0;
    }
}

/* Any other error means that the queue takes no purge either, for example because it is frozen. */
static bool lacks_leader(int error)
{
    return error == ERR_TIMEOUT || error == ERR_NO_QUORUM || error == ERR_NOT_LEADER ||
           error == ERR_OVERLOADED || error == ERR_GOING_AWAY;
}

static void on_answer(struct gateway_call *call, void *note, const struct gateway_answer *answer)
{
    struct source *source = *(struct source **) note;
    uint64_t end = answer->error == 0 ? group_control_ok_view(answer->body).purged_end : 0;
    source->is_asking = false;
    source->purged_end = max_u64(source->purged_end, end);
    if (!lacks_leader(answer->error)) {
        take_permit((struct sources *) call, source);
    }
    gateway_wake(call->client);
}

static void report(struct sources *self, struct source *source)
{
    LOCAL_BUF(body);
    const struct catalog_stream *queue =
        amqp_routes_stream(self->routes, self->call.client->session->namespace_, name_of(source));
    source->asked_ms = now_of(self);
    source->absent_ms = source->absent_ms != 0 ? source->absent_ms : now_of(self) + ANSWER_MS;
    source->reports_ms = source->count != 0 ? now_of(self) + REPORT_MS : UINT64_MAX;
    if (queue == NULL || !stream_spec_view(queue->spec).queue) {
        take_permit(self, source);
        return;
    }
    VIEW_WRITE(&body, group_control, .stream = queue->name, .stream_id = uuid_span(&queue->id),
               .group = span_of(AMQP_GROUP), .op = RAILGUN__GROUP_CONTROL__OP__REPORT,
               WITH_MESSAGE(letters, waiting_letters, .relay = self->relay, .count = source->count,
                            .bytes = source->bytes, .end = self->end,
                            .purged_end = source->confirmed_end));
    source->is_asking = true;
    gateway_ask(&self->call, 0, SESSION_CORR_OWN, BODY(GROUP_CONTROL), buf_span(&body))->note =
        mem_copy(&source, sizeof(struct source *));
}

/* --- letters --- */

static struct source *source_of(struct sources *self, const struct letter *letter)
{
    struct source *source = hash_get(self->by_name, letter->queue);
    if (source == NULL) {
        source = mem_new(sizeof(*source) + letter->queue.size);
        source->name_size = letter->queue.size;
        span_copy(source->name, letter->queue);
        (void) hash_put(self->by_name, name_of(source), source); /* the key is new */
        report(self, source);
    }
    return source;
}

static void subtract(const struct counted *counted)
{
    counted->source->count--;
    counted->source->bytes -= counted->bytes;
    counted->source->reports_ms = 0;
}

static void forget(struct sources *self, struct counted *counted)
{
    if (counted->offset >= counted->source->confirmed_end) {
        subtract(counted);
    }
    counted->source->letters--;
    mem_free(hash64_remove(self->by_offset, counted->offset));
}

/* A letter that was not tried yet also waits, if it is behind waiting letters of its source. */
static bool has_waited(const struct sources *self, const struct letter *letter)
{
    if (letter->kind != LETTER_DEAD || !letter->has_source) {
        return false;
    }
    const struct source *source = hash_get(self->by_name, letter->queue);
    return letter->failed != 0 ||
           (source != NULL && (source->letters != 0 || letter->offset < source->purged_end));
}

void sources_meet(struct sources *self, const struct letter *letter)
{
    self->end = max_u64(self->end, letter->offset + 1);
    if (has_waited(self, letter)) {
        (void) source_of(self, letter); /* so that the answer is here in time */
    }
}

bool sources_judge(struct sources *self, struct letter *letter)
{
    if (!has_waited(self, letter)) {
        return true;
    }
    struct source *source = source_of(self, letter);
    uint64_t now_ms = now_of(self);
    if (letter->offset < source->purged_end) {
        letter->kind = LETTER_PURGED;
        return true;
    }
    if (now_ms >= source->permit_ends_ms && !source->is_asking &&
        now_ms >= source->asked_ms + REPORT_MS) {
        report(self, source);
    }
    bool has_permit = now_ms < source->permit_ends_ms;
    letter->is_put_off = !has_permit && now_ms >= source->absent_ms;
    return has_permit || letter->is_put_off;
}

void sources_settle(struct sources *self, const struct letter *letter, uint64_t delay_ms)
{
    struct counted *counted = hash64_get(self->by_offset, letter->offset);
    if (delay_ms == 0 || letter->kind != LETTER_DEAD || !letter->has_source) {
        if (counted != NULL) {
            forget(self, counted);
        }
        return;
    }
    if (counted == NULL) {
        struct source *source = source_of(self, letter);
        counted = MEM_NEW(struct counted);
        *counted =
            (struct counted){source, letter->offset, .bytes = letter->sending.message.body.size};
        (void) hash64_put(self->by_offset, letter->offset, counted); /* the key is new */
        source->letters++;
        if (letter->offset >= source->confirmed_end) {
            source->count++;
            source->bytes += counted->bytes;
            source->reports_ms = 0;
        }
    }
    counted->due_ms = now_of(self) + delay_ms;
}

/* --- regular work --- */

static void confirm_purge(struct sources *self, struct source *source, const struct list *sent)
{
    LIST_EACH (const struct letter, letter, sent, link) {
        if (letter->kind == LETTER_DEAD && letter->offset < source->purged_end &&
            span_equal(letter->queue, name_of(source))) {
            return;
        }
    }
    HASH64_EACH (const struct counted, counted, self->by_offset) {
        if (counted->source == source && counted->offset >= source->confirmed_end &&
            counted->offset < source->purged_end) {
            subtract(counted);
        }
    }
    source->confirmed_end = source->purged_end;
    source->reports_ms = 0;
}

void sources_look(struct sources *self, const struct list *sent)
{
    HASH_EACH (struct source, source, self->by_name) {
        if (source->confirmed_end < source->purged_end) {
            confirm_purge(self, source, sent);
        }
        if (!source->is_asking && now_of(self) >= source->reports_ms) {
            report(self, source);
        }
    }
}

void sources_expire(struct sources *self)
{
    uint64_t now_ms = now_of(self);
    if (now_ms < self->expires_ms) {
        return;
    }
    self->expires_ms = now_ms + OVERDUE_MS;
    HASH64_EACH (struct counted, counted, self->by_offset) {
        if (now_ms > counted->due_ms + OVERDUE_MS) {
            forget(self, counted);
        }
    }
    HASH_EACH (struct source, source, self->by_name) {
        if (source->letters == 0 && !source->is_asking && source->reports_ms == UINT64_MAX &&
            source->purged_end <= self->end) {
            mem_free(hash_remove(self->by_name, name_of(source)));
        }
    }
}

/* --- life cycle --- */

void sources_init(struct sources *self, struct gateway_client *client, struct amqp_routes *routes,
                  const struct uuid *stream_id)
{
    *self = (struct sources){.routes = routes,
                             .relay = amqp_relay_number(uuid_span(stream_id)),
                             .by_name = hash_new(),
                             .by_offset = hash64_new()};
    gateway_call_begin(&self->call, client, on_answer);
}

void sources_release(struct sources *self)
{
    gateway_call_end(&self->call);
    hash_destroy_all(&self->by_name);
    hash64_destroy_all(&self->by_offset);
}
