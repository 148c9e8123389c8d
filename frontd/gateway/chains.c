/* chains: see the header. Owns the chains, which exist only while they have Publishes. Must never
 * give a new number to a Publish that may be stored. */
#include "frontd/gateway/chains.h"

#include "common/base/backoff.h"
#include "common/base/causes.h"
#include "common/base/err.h"
#include "common/base/rand.h"
#include "common/wire/client.view.h"
#include "common/wire/hot.h"

#include "frontd/gateway/publish.h"

enum {
    PAUSE_MS_MIN = 10,
    PAUSE_MS_MAX = 500,
    EPOCH_MAX = (1 << (63 - HOT_EPOCH_SHIFT)) - 1,
    NUMBER_MAX = INT32_MAX,
    PUBLISH_COST = 2048, /* in the window, besides its bytes */
    POOLS = 4096,
};

struct producer {
    uint64_t id;
    uint64_t epoch;
};

/* A stream always uses the same pool. Otherwise each would come to know the producers of all. */
struct chain_producers {
    struct buf pools[POOLS];
    struct hash *troubled; /* struct troubled, by the stream's ID */
};

struct troubled {
    struct uuid stream_id;
    uint64_t waiting_chains;
};

struct chain {
    struct gateway_call call; /* the first member */
    struct chains *of;
    struct list of_ready;
    struct uuid stream_id;
    struct producer producer;
    uint32_t last_number;
    struct list sent; /* struct chained; they come before `unsent` */
    struct list unsent;
    bool has_failure; /* among `sent` */
    int trouble;      /* the last failure, unless a Publish was stored since */
    bool waits;       /* for that trouble to pass */
    uint64_t credit;  /* for Publishes; it grows slowly, because a refusal undoes all later ones */
    uint64_t pause_ms;
};

struct chains {
    struct gateway_client *client;
    struct chain_producers *producers;
    chained_result_fn *on_result;
    struct hash *by_stream;
    struct list ready; /* chains that may have something to send */
    uint64_t cost;
};

static struct buf *pool_of(const struct chain *self)
{
    return &self->of->producers->pools[hash_bytes(uuid_span(&self->stream_id), 0) % POOLS];
}

static void begin_epoch(struct chain *self)
{
    if (self->producer.id == 0 || ++self->producer.epoch > EPOCH_MAX) {
        self->producer = (struct producer){entropy_u64() >> 1 | 1, 0};
    }
    self->last_number = 0;
    LIST_EACH (struct chained, each, &self->unsent, link) {
        if (each->number == 0) {
            break;
        }
        each->number = 0;
    }
}

static void set_waits(struct chain *self, bool waits)
{
    struct hash *all = self->of->producers->troubled;
    if (self->waits == waits) {
        return;
    }
    self->waits = waits;
    struct troubled *troubled = hash_get(all, uuid_span(&self->stream_id));
    if (troubled == NULL) {
        troubled = MEM_NEW(struct troubled);
        troubled->stream_id = self->stream_id;
        (void) hash_put(all, uuid_span(&troubled->stream_id), troubled); /* the key is new */
    }
    if (waits) {
        troubled->waiting_chains++;
    } else if (--troubled->waiting_chains == 0) {
        mem_free(hash_remove(all, uuid_span(&self->stream_id)));
    }
}

static void chain_free(struct chain *self)
{
    set_waits(self, false);
    (void) hash_remove(self->of->by_stream, uuid_span(&self->stream_id)); /* returns `self` */
    gateway_call_end(&self->call);
    list_remove(&self->of_ready);
    mem_free(self);
}

/* --- answers --- */

static void finish(struct chain *self, struct chained *chained, const struct gateway_answer *answer)
{
    struct list later;
    list_remove(&chained->link);
    list_take_all(&later, &self->unsent);
    self->of->cost -= chained->batch.size + PUBLISH_COST;
    self->of->on_result(chained, answer);
    list_move_all(&self->unsent, &later);
}

/* Refuse the first Publish, for which a queue had no room, and the next records of the same batch
 * that need as much room. They were waiting already, so the queue would have refused them, too.
 * That holds only for a queue: in a full table, a record may still replace another. */
static void finish_unfitting(struct chain *self, const struct gateway_answer *answer)
{
    struct chained *next = LIST_PEEK(&self->unsent, struct chained, link);
    size_t size = next->lacks_bytes ? next->payload_size : 0;
    do {
        finish(self, next, answer);
        next = LIST_PEEK(&self->unsent, struct chained, link);
    } while (next != NULL && next->continues_batch && next->payload_size >= size);
}

static void recover(struct chain *self)
{
    const struct session *session = self->of->client->session;
    struct chained *first = LIST_PEEK(&self->sent, struct chained, link);
    const struct catalog_stream *stream = session_stream(session, first->stream);
    bool is_gone = stream == NULL || !uuid_equal(&stream->id, &self->stream_id);
    const struct gateway_answer answer = {.error = is_gone ? ERR_STREAM_DELETED : first->error};
    while (!list_is_empty(&self->sent)) {
        struct list *last = self->sent.previous;
        list_remove(last);
        list_push_front(&self->unsent, last);
    }
    self->has_failure = false;
    self->trouble = answer.error;
    set_waits(self, !is_gone && first->refusal == REFUSAL_WAITS);
    self->credit = 1;
    /* If the stream ends, the catalogue will soon show what takes its place. */
    if (!is_gone && first->refusal != REFUSAL_WAITS && first->refusal != REFUSAL_GONE) {
        begin_epoch(self);
        if (first->refusal == REFUSAL_OWN_LIMIT && stream_spec_view(stream->spec).queue) {
            finish_unfitting(self, &answer);
        } else if (answer.error != ERR_WRONG_OFFSET) {
            finish(self, first, &answer);
        }
        return;
    }
    uint64_t now_ms = loop_now_ms(session->frontd->loop);
    LIST_EACH (struct chained, each, &self->unsent, link) {
        if (is_gone || (each->give_up_ms != 0 && now_ms >= each->give_up_ms)) {
            finish(self, each, is_gone ? &answer : &(struct gateway_answer){.error = ERR_TIMEOUT});
        }
    }
    self->pause_ms = backoff_next(self->pause_ms, PAUSE_MS_MIN, PAUSE_MS_MAX);
    (void) gateway_pause(&self->call, self->pause_ms, 0); /* it needs no note */
}

static void chain_answered(struct gateway_call *call, void *note,
                           const struct gateway_answer *answer)
{
    struct chain *self = (struct chain *) call;
    struct chained *chained = note != NULL ? *(struct chained **) note : NULL;
    if (chained != NULL && answer->error == 0) {
        self->trouble = 0;
        set_waits(self, false);
        self->credit += 2;
        self->pause_ms = 0;
        finish(self, chained, answer);
    } else if (chained != NULL) {
        chained->error = answer->error;
        chained->refusal = refusal_of(answer->error, answer->detail);
        chained->lacks_bytes = cause_is(CAUSE_FULL_OF_BYTES, answer->detail);
        self->has_failure = true;
    }
    if (self->has_failure && list_is_empty(&call->frames)) {
        recover(self);
    }
    list_push_once(&self->of->ready, &self->of_ready);
    gateway_wake(call->client);
}

/* --- sending --- */

static bool may_send(const struct chain *self)
{
    bool goes_alone = self->has_failure || self->trouble != 0 || self->last_number == NUMBER_MAX;
    return !list_is_empty(&self->unsent) && self->credit != 0 &&
           (!goes_alone || list_is_empty(&self->call.frames));
}

static void send_next(struct chain *self)
{
    struct chained *next = LIST_PEEK(&self->unsent, struct chained, link);
    if (next->number == 0 && self->last_number == NUMBER_MAX) {
        begin_epoch(self);
    }
    next->number = next->number != 0 ? next->number : ++self->last_number;
    self->credit--;
    list_move_back(&self->sent, &next->link);
    const struct publish_view fields = {
        .stream = next->stream,
        .batch = next->batch,
        .stream_id = uuid_span(&self->stream_id),
        WITH(atomic, true),
        .large = true,
        .producer = self->producer.id,
        .number = self->producer.epoch << HOT_EPOCH_SHIFT | next->number,
        .oldest = LIST_PEEK(&self->sent, struct chained, link)->number,
        .after = next->number > 1 ? next->number - 1 : UINT32_MAX,
    };
    gateway_publish_copy(&self->call, SESSION_CORR_OWN, fields)->note =
        mem_copy(&next, sizeof(struct chained *));
}

void chains_flush(struct chains *self)
{
    const struct gateway_client *client = self->client;
    LIST_EACH (struct chain, chain, &self->ready, of_ready) {
        while (may_send(chain)) {
            if (client->session->publish_bytes + client->queued_bytes >
                client->frontd->settings->publish_window_bytes) {
                return;
            }
            send_next(chain);
        }
        list_remove(&chain->of_ready);
        if (list_is_empty(&chain->sent) && list_is_empty(&chain->unsent)) {
            buf_append(pool_of(chain), span_make(&chain->producer, sizeof(chain->producer)));
            chain_free(chain);
        }
    }
}

static struct chain *chain_new(struct chains *of, const struct uuid *stream_id)
{
    struct chain *self = MEM_NEW(struct chain);
    gateway_call_begin(&self->call, of->client, chain_answered);
    self->of = of;
    self->stream_id = *stream_id;
    list_init(&self->of_ready);
    list_init(&self->sent);
    list_init(&self->unsent);
    self->credit = NUMBER_MAX;
    struct buf *pool = pool_of(self);
    if (pool->size != 0) {
        pool->size -= sizeof(self->producer);
        memcpy(&self->producer, pool->data + pool->size, sizeof(self->producer));
    }
    begin_epoch(self);
    (void) hash_put(of->by_stream, uuid_span(&self->stream_id), self); /* the key is new */
    return self;
}

void chains_add(struct chains *self, struct chained *chained)
{
    struct chain *chain = hash_get(self->by_stream, uuid_span(&chained->stream_id));
    chain = chain != NULL ? chain : chain_new(self, &chained->stream_id);
    list_push_back(&chain->unsent, &chained->link);
    list_push_once(&self->ready, &chain->of_ready);
    self->cost += chained->batch.size + PUBLISH_COST;
}

bool chains_are_full(const struct chains *self)
{
    return self->cost > self->client->frontd->settings->publish_window_bytes / 2;
}

bool chains_have_replaced(const struct chains *self)
{
    HASH_EACH (const struct chain, chain, self->by_stream) {
        const struct chained *first = LIST_PEEK(
            list_is_empty(&chain->sent) ? &chain->unsent : &chain->sent, struct chained, link);
        const struct catalog_stream *stream =
            first != NULL ? session_stream(self->client->session, first->stream) : NULL;
        if (stream != NULL && !uuid_equal(&stream->id, &chain->stream_id)) {
            return true;
        }
    }
    return false;
}

int chains_trouble(const struct chains *self)
{
    HASH_EACH (const struct chain, chain, self->by_stream) {
        if (chain->waits) {
            return chain->trouble;
        }
    }
    return 0;
}

bool chain_producers_have_trouble(const struct chain_producers *self, const struct uuid *stream_id)
{
    return stream_id != NULL ? hash_get(self->troubled, uuid_span(stream_id)) != NULL
                             : hash_count(self->troubled) != 0;
}

/* --- life cycle --- */

static void producers_end(void *ud)
{
    struct chain_producers *self = ud;
    for (size_t i = 0; i < POOLS; i++) {
        buf_release(&self->pools[i]);
    }
}

struct chain_producers *chain_producers_new(struct owner *owner)
{
    struct chain_producers *self = OWNER_NEW(owner, struct chain_producers);
    self->troubled = owner_hash(owner, mem_free);
    owner_on_end(owner, producers_end, self);
    return self;
}

struct chains *chains_new(struct gateway_client *client, struct chain_producers *producers,
                          chained_result_fn *on_result)
{
    struct chains *self = MEM_NEW(struct chains);
    *self = (struct chains){client, producers, on_result, .by_stream = hash_new()};
    list_init(&self->ready);
    return self;
}

void chains_destroy(struct chains **self)
{
    if (*self == NULL) {
        return;
    }
    HASH_EACH (struct chain, chain, (*self)->by_stream) {
        chain_free(chain); /* a new epoch of its producer would shut out what is on its way */
    }
    hash_destroy(&(*self)->by_stream);
    MEM_FREE(*self);
}
