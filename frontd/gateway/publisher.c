/* publisher: see the header. Owns the batches. Must never let a message overtake an earlier one for
 * its stream. */
#include "frontd/gateway/publisher.h"

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/base/rand.h"
#include "common/wire/batch.h"
#include "common/wire/fields.h"

#include "frontd/gateway/chains.h"
#include "frontd/gateway/publish.h"

enum { BATCH_BYTES = 256 << 10, BATCH_RECORDS = 2048 };
/* See has_collected_enough. */
enum { BYTES_PER_STREAM = 16 << 10, WINDOW_PER_BATCH = 2048, BATCHES_MIN = 128 };
enum { TRIAL_RECORDS = 1000, TRIAL_PAYLOAD_MAX = 16 << 10 };

struct gateway_publisher {
    struct gateway_client *client;
    gateway_results_fn *on_results;
    void *ud;
    /* Each batch is in one of these lists, or among the followers of a trial. */
    struct list collecting;
    struct list sent;
    /* Tables of batches by stream. A stream has at most one batch in each. */
    struct hash *collected; /* all of `collecting` */
    struct hash *trials;    /* some of `sent` */
    uint64_t unsent_bytes;  /* of the records that are collected, or follow a trial */
    struct chains *chains;  /* NULL: it does not persist */
    uint64_t seed;          /* for the hashes of keys */
};

/* Only messages of one kind share a batch. */
enum kind {
    KIND_PLAIN,
    KIND_TOMBSTONES,  /* they are stored even if there is no memory for more keys */
    KIND_LIMITED,     /* the stream may be full */
    KIND_CONDITIONAL, /* each expects an offset of its own key */
    KIND_ALONE,
};

struct batch {
    struct gateway_call call; /* the first member */
    struct gateway_publisher *of;
    struct list link;
    enum kind kind;
    uint32_t count;
    struct buf stream;
    struct buf expect;
    struct buf records;  /* after sending, only a trial and a chain keep them */
    struct buf items;    /* for each record, a struct item and the bytes of its note */
    struct hash64 *keys; /* KIND_CONDITIONAL: their hashes, until it is sent */
    struct chained chained;
    struct list followers; /* of a trial: the later batches for its stream */
};

struct item {
    struct span note;
    uint32_t marks;
    uint64_t key_offset; /* for KIND_CONDITIONAL */
};

static void item_append(struct batch *batch, const struct item *item)
{
    buf_append(&batch->items, span_make(item, sizeof(*item)));
    buf_append(&batch->items, item->note);
    batch->count++;
}

static bool item_next(struct span *items, struct item *ret_item)
{
    if (items->size == 0) {
        return false;
    }
    memcpy(ret_item, items->data, sizeof(*ret_item));
    ret_item->note.data = items->data + sizeof(*ret_item);
    *items = span_after(*items, sizeof(*ret_item) + ret_item->note.size);
    return true;
}

/* --- results --- */

static void exception_next(struct gateway_results *self)
{
    struct span bytes;
    self->exception = view_next_bytes(&self->exceptions, &bytes)
                          ? record_result_view(bytes)
                          : (struct record_result_view){.record = UINT32_MAX};
}

/* Pass the answer for a batch to `tell`, as results for its messages. */
static void results_tell(const struct batch *batch, const struct gateway_answer *answer,
                         gateway_results_fn *tell)
{
    struct gateway_results results = {.stream = buf_span(&batch->stream),
                                      .expect = buf_span(&batch->expect),
                                      .items = buf_span(&batch->items),
                                      .has_batch_failed = answer->error != 0};
    if (results.has_batch_failed) {
        results.error = error_view(answer->body);
        results.error.code = (uint32_t) -answer->error; /* a gateway's own refusal has no body */
        results.error.detail = answer->detail;
    } else {
        struct publish_ok_view ok = publish_ok_view(answer->body);
        results.next_offset = ok.base_offset;
        results.exceptions = ok.exceptions;
        exception_next(&results);
    }
    tell(batch->of->ud, &results);
}

static void exception_take(struct gateway_results *self)
{
    int error = -(int) self->exception.code;
    bool is_duplicate =
        error == ERR_DUPLICATE || error == ERR_DUPLICATE_MISMATCH || error == ERR_DUPLICATE_ID;
    self->outcome = is_duplicate ? GATEWAY_DUPLICATE : GATEWAY_FAILED;
    self->offset = self->exception.offset;
    self->error = (struct error_view){.code = self->exception.code,
                                      .detail = self->exception.detail,
                                      .has_key_offset = error == ERR_WRONG_OFFSET,
                                      .key_offset = self->exception.offset};
    exception_next(self);
}

bool gateway_results_next(struct gateway_results *self)
{
    struct item item;
    if (!item_next(&self->items, &item)) {
        return false;
    }
    self->note = item.note;
    self->marks = item.marks;
    if (self->has_batch_failed) {
        self->outcome = GATEWAY_FAILED;
    } else if (self->exception.record == self->taken) {
        exception_take(self);
    } else {
        self->outcome = GATEWAY_STORED;
        self->offset = self->next_offset++;
    }
    self->taken++;
    return true;
}

/* --- batches --- */

static gateway_answer_fn batch_answered;

static struct batch *batch_new(struct gateway_publisher *self, struct span stream, enum kind kind)
{
    struct batch *batch = MEM_NEW(struct batch);
    gateway_call_begin(&batch->call, self->client, batch_answered);
    batch->of = self;
    batch->kind = kind;
    buf_append(&batch->stream, stream);
    list_init(&batch->link);
    list_init(&batch->followers);
    return batch;
}

/* It is in no list, and has no followers. */
static void batch_free(struct batch *batch)
{
    gateway_call_end(&batch->call);
    hash64_destroy(&batch->keys);
    buf_release(&batch->stream);
    buf_release(&batch->expect);
    buf_release(&batch->records);
    buf_release(&batch->items);
    mem_free(batch);
}

static bool is_trial(const struct batch *batch)
{
    return batch->count > 1 && (batch->kind == KIND_LIMITED || batch->kind == KIND_CONDITIONAL);
}

/* Send the batch now, or give it to its chain if the publisher persists. */
static void batch_ask(struct batch *batch)
{
    struct item item;
    bool is_conditional = batch->kind == KIND_CONDITIONAL;
    uint32_t field = batch->count == 1 ? EXPECT__KEY_OFFSET : EXPECT__KEY_OFFSETS;
    for (struct span rest = buf_span(&batch->items); is_conditional && item_next(&rest, &item);) {
        pb_append_varint(&batch->expect, field, item.key_offset);
    }
    list_move_back(&batch->of->sent, &batch->link);
    if (is_trial(batch)) {
        (void) hash_put(batch->of->trials, buf_span(&batch->stream), batch);
    }
    if (batch->of->chains != NULL) {
        batch->chained.stream = buf_span(&batch->stream);
        batch->chained.batch = buf_span(&batch->records);
        chains_add(batch->of->chains, &batch->chained);
        return;
    }
    const struct publish_view fields = {.stream = buf_span(&batch->stream),
                                        .batch = buf_span(&batch->records),
                                        .expect = buf_span(&batch->expect),
                                        WITH(atomic, is_conditional)};
    (void) gateway_publish_copy(&batch->call, 0, fields); /* it needs no note */
    if (!is_trial(batch)) {
        buf_release(&batch->records);
    }
}

/* Send the batches. If a stream has an unanswered trial, its batch waits as a follower instead. */
static void batches_send(struct gateway_publisher *self, struct list *batches)
{
    LIST_EACH (struct batch, batch, batches, link) {
        struct batch *trial = hash_get(self->trials, buf_span(&batch->stream));
        if (trial != NULL) {
            list_move_back(&trial->followers, &batch->link);
        } else {
            self->unsent_bytes -= batch->records.size;
            hash64_destroy(&batch->keys);
            batch_ask(batch);
        }
    }
}

/* Send each record of a refused batch alone, so that each record gets its own result. */
static void batch_split(const struct batch *batch, int error)
{
    struct span items = buf_span(&batch->items);
    struct span records = buf_span(&batch->records);
    struct batch_record record;
    struct item item;
    for (size_t i = 0; item_next(&items, &item) && batch_next(&records, &record) == 1; i++) {
        struct batch *one = batch_new(batch->of, buf_span(&batch->stream), batch->kind);
        one->chained.stream_id = batch->chained.stream_id;
        one->chained.give_up_ms = batch->chained.give_up_ms;
        one->chained.continues_batch = i != 0 && error == ERR_QUOTA;
        one->chained.payload_size = record.payload.size;
        pb_append_bytes(&one->records, RECORD_BATCH__RECORDS, record.raw);
        item_append(one, &item);
        batch_ask(one);
    }
}

/* Can a single record have caused this refusal of its whole batch? */
static bool may_be_due_to_one(int error)
{
    return error == ERR_WRONG_OFFSET || error == ERR_QUOTA || error == ERR_TOO_LARGE ||
           error == ERR_BAD_REQUEST;
}

static void batch_answered(struct gateway_call *call, void *note,
                           const struct gateway_answer *answer)
{
    struct batch *batch = (struct batch *) call;
    (void) note;
    list_remove(&batch->link);
    if (is_trial(batch)) {
        (void) hash_remove(batch->of->trials, buf_span(&batch->stream)); /* returns `batch` */
    }
    bool may_split = batch->of->chains != NULL ? batch->count > 1 : is_trial(batch);
    if (may_split && may_be_due_to_one(answer->error)) {
        batch_split(batch, answer->error);
    } else {
        results_tell(batch, answer, batch->of->on_results);
    }
    batches_send(batch->of, &batch->followers);
    batch_free(batch);
}

static void chained_answered(struct chained *chained, const struct gateway_answer *answer)
{
    batch_answered(&LIST_ENTRY(chained, struct batch, chained)->call, NULL, answer);
}

/* --- collecting --- */

bool gateway_publisher_is_full(const struct gateway_publisher *self)
{
    const struct gateway_client *client = self->client;
    if (self->chains != NULL) {
        return chains_are_full(self->chains);
    }
    return hash64_count(client->asked) != 0 &&
           client->session->publish_bytes + client->queued_bytes >
               client->frontd->settings->publish_window_bytes / 2;
}

bool gateway_publisher_is_blocked(const struct gateway_publisher *self, struct span stream,
                                  bool is_awaited)
{
    return (self->unsent_bytes > BATCH_BYTES || !is_awaited) &&
           hash_get(self->trials, stream) != NULL;
}

void gateway_publisher_flush(struct gateway_publisher *self)
{
    LIST_EACH (const struct batch, batch, &self->collecting, link) {
        (void) hash_remove(self->collected, buf_span(&batch->stream)); /* returns `batch` */
    }
    batches_send(self, &self->collecting);
    if (self->chains != NULL) {
        chains_flush(self->chains);
    }
}

static bool is_only_about_own_key(const struct expect_view *expect)
{
    return expect->has_key_offset && expect->key.size == 0 && expect->filter.size == 0 &&
           expect->and_next_offset == 0 && expect->and_last_id.size == 0 && !expect->new_key;
}

static enum kind kind_of(const struct gateway_message *message)
{
    bool may_be_tried = message->is_awaited && message->payload.size <= TRIAL_PAYLOAD_MAX;
    if (message->goes_alone || message->payload.size > BATCH_BYTES) {
        return KIND_ALONE;
    }
    if (message->expect != NULL) {
        return may_be_tried && is_only_about_own_key(message->expect) && message->id.size == 0
                   ? KIND_CONDITIONAL
                   : KIND_ALONE;
    }
    if (message->may_not_fit) {
        return may_be_tried ? KIND_LIMITED : KIND_ALONE;
    }
    return message->is_tombstone ? KIND_TOMBSTONES : KIND_PLAIN;
}

/* Return the stream's newest batch, or a new batch if the message cannot join that one. */
static struct batch *batch_for(struct gateway_publisher *self,
                               const struct gateway_message *message, enum kind kind)
{
    struct span stream = message->stream;
    struct batch *batch = hash_get(self->collected, stream);
    struct batch *trial = batch == NULL ? hash_get(self->trials, stream) : NULL;
    uint64_t hash = kind == KIND_CONDITIONAL ? hash_bytes(message->key, self->seed) : 0;
    if (trial != NULL && !list_is_empty(&trial->followers)) {
        batch = LIST_ENTRY(trial->followers.previous, struct batch, link);
    }
    if (batch == NULL || batch->kind != kind || kind == KIND_ALONE ||
        !uuid_equal(&batch->chained.stream_id, &message->stream_id) ||
        (batch->chained.give_up_ms == 0) != (message->give_up_ms == 0) ||
        batch->count == (kind == KIND_PLAIN ? BATCH_RECORDS : TRIAL_RECORDS) ||
        (kind == KIND_CONDITIONAL && hash64_get(batch->keys, hash) != NULL)) {
        if (batch != NULL) {
            gateway_publisher_flush(self);
        }
        batch = batch_new(self, stream, kind);
        batch->chained.stream_id = message->stream_id;
        batch->chained.give_up_ms = message->give_up_ms;
        batch->keys = kind == KIND_CONDITIONAL ? hash64_new() : NULL;
        list_push_back(&self->collecting, &batch->link);
        (void) hash_put(self->collected, buf_span(&batch->stream), batch); /* the key is new */
    }
    if (kind == KIND_CONDITIONAL) {
        (void) hash64_put(batch->keys, hash, batch);
    }
    return batch;
}

/* The limits grow with the number of streams, or messages that go to many streams in turn would
 * each need a Publish. The limits grow only to less than half of the publish window. */
static bool has_collected_enough(const struct gateway_publisher *self)
{
    uint64_t window = self->client->frontd->settings->publish_window_bytes;
    uint64_t streams = hash_count(self->collected);
    return streams > max_u64(BATCHES_MIN, window / WINDOW_PER_BATCH) ||
           self->unsent_bytes >
               max_u64(BATCH_BYTES, min_u64(streams * BYTES_PER_STREAM, window / 4));
}

void gateway_publisher_add(struct gateway_publisher *self, const struct gateway_message *message)
{
    enum kind kind = kind_of(message);
    struct batch *batch = batch_for(self, message, kind);
    const struct expect_view *expect = message->expect;
    size_t size = batch->records.size;
    if (kind == KIND_ALONE && expect != NULL) {
        expect_view_write(&batch->expect, expect);
    }
    batch_append(&batch->records, message->payload, message->id, message->key, message->headers);
    item_append(batch, &(struct item){message->note, message->marks,
                                      expect != NULL ? expect->key_offset : 0});
    self->unsent_bytes += batch->records.size - size;
    if (kind == KIND_ALONE || batch->records.size > BATCH_BYTES || has_collected_enough(self)) {
        gateway_publisher_flush(self);
    }
}

/* --- life cycle --- */

struct gateway_publisher *gateway_publisher_new(struct gateway_client *client, void *ud,
                                                gateway_results_fn *on_results)
{
    struct gateway_publisher *self = MEM_NEW(struct gateway_publisher);
    *self = (struct gateway_publisher){client, on_results, ud, .seed = entropy_u64()};
    list_init(&self->collecting);
    list_init(&self->sent);
    self->collected = hash_new();
    self->trials = hash_new();
    return self;
}

const struct chains *gateway_publisher_persist(struct gateway_publisher *self,
                                               struct chain_producers *producers)
{
    self->chains = chains_new(self->client, producers, chained_answered);
    return self->chains;
}

void gateway_publisher_list_open(const struct gateway_publisher *self, gateway_results_fn *visit)
{
    const struct gateway_answer answer = {.error = ERR_GOING_AWAY};
    LIST_EACH (const struct batch, batch, &self->sent, link) {
        results_tell(batch, &answer, visit);
        LIST_EACH (const struct batch, follower, &batch->followers, link) {
            results_tell(follower, &answer, visit);
        }
    }
}

void gateway_publisher_destroy(struct gateway_publisher **self)
{
    if (*self == NULL) {
        return;
    }
    chains_destroy(&(*self)->chains);
    struct list *all = &(*self)->sent;
    list_move_all(all, &(*self)->collecting);
    hash_destroy(&(*self)->collected);
    hash_destroy(&(*self)->trials);
    LIST_POP_EACH (struct batch, batch, all, link) {
        list_move_all(all, &batch->followers);
        batch_free(batch);
    }
    MEM_FREE(*self);
}
