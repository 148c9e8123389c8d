/* append: publishes on their way into the log. Owns one struct for each publish that is not
 * answered yet. Two rules keep the order: while a publish waits for room, all later ones wait
 * behind it; while a publish waits for another one in flight, all later ones of its stream wait
 * behind it. Never answers before the entry is committed, and never gives two batches the same
 * offsets. A publish that expects a certain offset is checked as if all batches in flight were
 * stored. */
#include "common/gateways/jet_seal.h"
#include "logd/append/append.h"

#include "common/base/bytes.h"
#include "common/base/causes.h"
#include "common/base/str.h"
#include "logd/append/private.h"
#include "logd/ids/ids.h"
#include "logd/stream/body.h"
#include "logd/stream/read_rate.h"

enum {
    APPEND_POOL_MAX = 1024,
    DELETION_EXTRA_BYTES = 256, /* in the journal: its frame, and that of the removal */
};

static void append_on_end(void *ud)
{
    struct append *self = ud;
    LIST_EACH (struct publish, publish, &self->waiting, link) {
        publish_free(self, publish);
    }
    LIST_EACH (struct publish, publish, &self->pool, link) {
        mem_free(publish);
    }
    mem_free(self->marks);
}

static void append_on_timer(struct wheel_timer *timer, void *ud)
{
    (void) timer;
    append_retry(ud);
}

struct append *append_new(struct logd *logd)
{
    struct append *self = OWNER_NEW(logd->owner, struct append);
    self->logd = logd;
    list_init(&self->waiting);
    list_init(&self->holding);
    list_init(&self->pool);
    owner_timer(logd->owner, &self->retry_timer, append_on_timer, self);
    owner_on_end(logd->owner, append_on_end, self);
    return self;
}

static struct publish *publish_new(struct append *self)
{
    struct list *node = list_pop_front(&self->pool);
    struct publish *publish;
    if (node != NULL) {
        self->pooled--;
        publish = LIST_ENTRY(node, struct publish, link);
        *publish = (struct publish){0};
    } else {
        publish = MEM_NEW(struct publish);
    }
    list_init(&publish->link);
    publish->atomic = true;
    self->open++;
    return publish;
}

void publish_free(struct append *self, struct publish *publish)
{
    INVARIANT(self->open > 0);
    self->open--;
    list_remove(&publish->link);
    slice_release(&publish->batch);
    buf_release(&publish->expect_bytes);
    buf_release(&publish->transaction_id);
    MEM_FREE(publish->newest);
    buf_release(&publish->picked);
    buf_release(&publish->exceptions);
    if (publish->sent.owner != NULL) {
        slice_release(&publish->sent);
        buf_release(&publish->told);
    }
    if (self->pooled < APPEND_POOL_MAX) {
        list_push_front(&self->pool, &publish->link);
        self->pooled++;
    } else {
        mem_free(publish);
    }
}

uint64_t append_open_count(const struct append *self)
{
    return self->open;
}

/* --- proposing --- */

static uint8_t publish_kind(const struct publish *publish)
{
    return publish->forwarded.index != 0   ? LOG_KIND_FORWARDED
           : publish->is_transactional     ? LOG_KIND_PENDING
           : publish->is_urgent            ? LOG_KIND_URGENT
           : publish->origin.producer != 0 ? LOG_KIND_PUBLISH
                                           : LOG_KIND_BATCH;
}

/* Get the payload of the log entry. Returns 0, or ERR_OVERLOADED if there is no memory. */
static int publish_payload(const struct publish *publish, const struct slice *batch,
                           struct slice *ret_payload)
{
    if (publish_kind(publish) == LOG_KIND_BATCH) {
        *ret_payload = slice_ref(batch);
        return 0;
    }
    size_t before = entry_bytes_before_batch(publish_kind(publish));
    struct payload *payload = payload_new(before + batch->bytes.size);
    if (payload == NULL) {
        return ERR_OVERLOADED;
    }
    if (publish->forwarded.index != 0) {
        forwarded_put(&publish->forwarded, payload_data(payload));
    } else {
        origin_put(&publish->origin, payload_data(payload));
    }
    if (publish->is_transactional) { /* it was admitted, so its transaction is open */
        bytes_put_u64(payload_data(payload) + ORIGIN_BYTES,
                      producer_txns_find(publish->stream, publish->origin.producer)->is.number);
    }
    memcpy(payload_data(payload) + before, batch->bytes.data, batch->bytes.size);
    *ret_payload = (struct slice){payload, payload_span(payload)};
    return 0;
}

static int propose_entry(struct publish *publish, struct screening *screening)
{
    struct stream *stream = publish->stream;
    struct slice payload = {0};
    int error = publish_payload(publish, &screening->batch, &payload);
    if (error == 0) {
        error = (publish->is_move ? replica_propose_move : replica_propose)(
            stream->replica, publish_kind(publish),
            screening->count != 0 ? stream->next_proposed : 0, screening->count, screening->ts_us,
            &payload, &publish->index);
    }
    if (error == 0 && payload.owner != screening->batch.owner) { /* keep only one copy in flight */
        size_t before = payload.bytes.size - screening->batch.bytes.size;
        slice_release(&screening->batch);
        screening->batch = slice_make(payload.owner, span_after(payload.bytes, before));
    }
    slice_release(&payload);
    return error;
}

/* A full disk takes deletions, or it would stay full. It also takes a little for transient queues,
 * through which the workers talk that would make room. Full followers cannot refuse that, so their
 * leader counts for them. */
static bool may_use_reserve(const struct publish *publish)
{
    enum { TRANSIENT_BYTES_MAX = 2 << 20 };
    const struct stream *stream = publish->stream;
    const struct logd *logd = stream->logd;
    size_t bytes = publish->batch.bytes.size;
    return publish->deletes || publish->is_unchanged ||
           (stream->spec.transient && publish->ticket != 0 &&
            stream->removal.reserve_bytes + bytes < TRANSIENT_BYTES_MAX &&
            journal_spares(logd->journal, bytes, logd->append->followers_reserve_bytes));
}

/* Expiry looks at the reserve itself. */
static int propose_in_reserve(struct publish *publish, struct screening *screening)
{
    uint64_t bytes = screening->batch.bytes.size + DELETION_EXTRA_BYTES;
    if (publish->is_urgent ||
        (publish->ticket != 0 && !removal_has_reserve(publish->stream, bytes))) {
        return ERR_STORAGE_FULL;
    }
    publish->is_urgent = publish->is_needed = true;
    int error = propose_entry(publish, screening);
    publish->is_urgent = error == 0;
    if (error == 0) {
        const struct logd *logd = publish->stream->logd;
        publish->stream->removal.reserve_bytes += bytes;
        logd->append->followers_reserve_bytes += journal_is_full(logd->journal) ? 0 : bytes;
    }
    return error;
}

/* Propose the batch: its IDs were checked and its expectations are met. */
static enum publish_step publish_commit(struct append *self, struct publish *publish,
                                        struct screening *screening)
{
    struct stream *stream = publish->stream;
    uint64_t ts_us = screening->ts_us;
    int error = propose_entry(publish, screening);
    if (error == ERR_STORAGE_FULL && may_use_reserve(publish)) {
        error = propose_in_reserve(publish, screening);
    } else if (error == 0 && !(publish->is_move && replica_is_full(stream->replica))) {
        stream->removal.reserve_bytes = 0;
        if (self->followers_reserve_bytes != 0 &&
            !replica_set_knows_full_nodes(self->logd->replicas)) {
            self->followers_reserve_bytes = 0;
        }
    }
    if (error != 0) {
        screening_undo(publish, screening);
    }
    if (stream_waits_alone(stream, error)) {
        publish->held_for = 0;
        return PUBLISH_HELD;
    }
    if (error == ERR_AGAIN) {
        return PUBLISH_NO_ROOM;
    }
    if (error == ERR_POISONED) {
        publish_free(self, publish); /* the process ends; the outcome is unknown to the publisher */
        return PUBLISH_GONE;
    }
    if (error != 0) {
        publish_refuse(self, publish, &(struct answer_error){.error = error});
        return PUBLISH_GONE;
    }
    slice_release(&publish->batch);
    publish->batch =
        slice_ref(&screening->batch); /* kept for publish_check_expect of later publishes */
    screening_keep(publish, screening);
    if (publish->origin.producer != 0) {
        origins_propose(stream->origins, &publish->origin);
    }
    stream->ts_us = ts_us;
    publish->ts_us = ts_us;
    publish->base = stream->next_proposed;
    stream->next_proposed += publish->count;
    if (publish->is_needed) {
        stream->compaction.needed_below = stream->next_proposed;
    }
    if (!list_is_empty(&stream->publishes)) {
        publish->grown = LIST_ENTRY(stream->publishes.previous, struct publish, link)->grown;
    }
    publish->grown.records += publish->growth.records;
    publish->grown.bytes += publish->growth.bytes;
    list_push_back(&stream->publishes, &publish->link);
    return PUBLISH_GONE;
}

/* The publish does not follow the newest one of its producer. */
static enum publish_step publish_refuse_gap(struct append *self, struct publish *publish, int error)
{
    if (!stream_is_open(publish->stream)) {
        return PUBLISH_NO_ROOM; /* its producers are not known yet */
    }
    publish_refuse(self, publish,
                   &(struct answer_error){
                       .error = error,
                       .next_offset = publish->stream->next_offset,
                       .detail = error == ERR_FENCED
                                     ? "the producer has a higher epoch"
                                     : "after: that is not the producer's newest stored publish"});
    return PUBLISH_GONE;
}

/* Returns true if the publish was sent before and needs no proposal; *ret_step says what
 * happened. */
static bool publish_is_known(struct append *self, struct publish *publish,
                             enum publish_step *ret_step)
{
    struct stream *stream = publish->stream;
    struct origins_stored stored;
    if (publish->origin.producer == 0) {
        return false;
    }
    if (stream->origins == NULL) {
        stream->origins = origins_new();
    }
    int error = publish->chained.is_set ? origins_unwrap(stream->origins, &publish->chained,
                                                         publish->count, &publish->origin)
                                        : 0;
    if (error != 0) {
        *ret_step = publish_refuse_gap(self, publish, error);
        return true;
    }
    switch (origins_find(stream->origins, &publish->origin, &stored)) {
    case ORIGINS_STORED:
        publish_answer_stored(self, publish, &stored);
        *ret_step = PUBLISH_GONE;
        return true;
    case ORIGINS_PENDING:
        publish->held_for = stream->next_proposed - 1;
        *ret_step = PUBLISH_HELD;
        return true;
    case ORIGINS_PAST:
        publish->is_past = true;
        return false;
    case ORIGINS_NEW:
        break;
    }
    return false;
}

/* The last index of this sender that is applied or in flight. */
static uint64_t proposed_index(const struct stream *stream, const struct uuid *sender)
{
    uint64_t received = received_index(&stream->received, sender);
    LIST_EACH (struct publish, each, &stream->publishes, link) {
        const struct forwarded *proposed = &each->forwarded;
        if (proposed->index > received && uuid_equal(&proposed->sender, sender)) {
            received = proposed->index;
        }
    }
    return received;
}

/* Has the stream some of these outputs, or refused them? Leaders of the source may join outputs
 * differently, so a batch can begin with old ones and end with new ones. */
static bool has_outputs(const struct publish *publish)
{
    uint64_t received = proposed_index(publish->stream, &publish->forwarded.sender);
    if (expect_is_by_key(&publish->expect)) {
        struct uuid refuser = received_refuser(&publish->forwarded.sender);
        received = max_u64(received, proposed_index(publish->stream, &refuser));
    }
    return received >= publish->forwarded_first;
}

/* Log that the condition of a transaction's output does not hold. */
static enum publish_step publish_log_refusal(struct append *self, struct publish *publish,
                                             uint64_t ts_us)
{
    struct uuid sender = publish->forwarded.sender;
    struct screening nothing = {.ts_us = ts_us, .batch = {.bytes = span_of("")}};
    publish->forwarded.sender = received_refuser(&sender);
    publish->growth = (struct growth){0};
    enum publish_step step = publish_commit(self, publish, &nothing);
    if (step != PUBLISH_GONE) {
        publish->forwarded.sender = sender; /* the next try checks the condition again */
    }
    return step;
}

/* Must an admitted publish be stored? Only the answer to a Timers frame can say that its timers are
 * unchanged. Other publishers need offsets, and their records take the place of the old ones. */
static bool needs_entry(const struct publish *publish, const struct screening *screening)
{
    bool is_told =
        publish->is_unchanged && publish->sent.owner != NULL && screening->count == publish->total;
    return publish->forwarded.index != 0 || (screening->count != 0 && !is_told);
}

/* Store a publish that has passed its checks, if there is room for it. */
static enum publish_step publish_store(struct append *self, struct publish *publish,
                                       struct screening *screening)
{
    struct answer_error refusal = {0};
    refusal.error = publish_admit(self, publish, screening, &refusal);
    if (refusal.error == 0 && needs_entry(publish, screening)) {
        return publish_commit(self, publish, screening);
    }
    screening_undo(publish, screening);
    if (refusal.error == 0) {
        publish->count = 0;
        publish_answer(self, publish);
        return PUBLISH_GONE;
    }
    if (refusal.error == ERR_AGAIN) {
        return PUBLISH_HELD;
    }
    /* If the key cannot be looked up, the later outputs must not wait for a repair. */
    if (publish->forwarded.index != 0 && expect_is_by_key(&publish->expect) &&
        (refusal.error == ERR_WRONG_OFFSET || refusal.error == ERR_CORRUPT ||
         refusal.error == ERR_QUOTA)) {
        return publish_log_refusal(self, publish, screening->ts_us);
    }
    char detail[64];
    if (refusal.has_key_offset) {
        refusal.detail =
            refusal.key_offset == 0
                ? "the key has no record"
                : str_format(detail, sizeof(detail),
                             "the key's newest record has the offset %" PRIu64, refusal.key_offset);
    }
    if (refusal.error == ERR_WRONG_OFFSET && !refusal.has_key_offset) {
        publish_refuse_offset(self, publish);
    } else {
        publish_refuse(self, publish, &refusal);
    }
    return PUBLISH_GONE;
}

static enum publish_step publish_propose(struct append *self, struct publish *publish)
{
    struct stream *stream = publish->stream;
    struct screening screening;
    enum publish_step step;
    bool is_forwarded = publish->forwarded.index != 0;
    int error = 0;
    if (publish_is_known(self, publish, &step)) {
        return step;
    }
    if (is_forwarded && has_outputs(publish)) {
        publish_answer(self, publish);
        return PUBLISH_GONE;
    }
    if (stream_is_gone(stream)) { /* the stream was deleted while the publish waited */
        error = ERR_STREAM_DELETED;
    } else if (stream_why_read_only(stream) != NULL) {
        error = ERR_READ_ONLY;
    } else if (stream_settings(stream)->is_sealed && !is_forwarded) {
        error = ERR_DENIED; /* outputs still come: they were committed before the seal */
    } else if (is_forwarded
                   ? stream->fence.size != 0
                   : publish->own == NULL && publish->fence_version != stream->fence_version) {
        error = ERR_FENCED;
    } else {
        error = publish_choose_form(publish);
    }
    if (error != 0) {
        const char *detail = error == ERR_READ_ONLY ? stream_why_read_only(stream)
                             : error == ERR_DENIED  ? JET_STREAM_IS_SEALED
                                                    : NULL;
        publish_refuse(self, publish, &(struct answer_error){.error = error, .detail = detail});
        return PUBLISH_GONE;
    }
    if (!stream_is_open(stream)) {
        return PUBLISH_NO_ROOM;
    }
    if (!publish_screen(self, publish, stream_stamp_us(stream), &screening, &step)) {
        return step;
    }
    if (screening.count == 0 && !is_forwarded) { /* every record was a duplicate or refused */
        screening_keep(publish, &screening);
        publish_answer(self, publish);
        return PUBLISH_GONE;
    }
    if (!publish_check_expect(publish)) {
        screening_undo(publish, &screening);
        if (stream->term != 0 && stream->next_proposed != stream->next_offset) {
            /* Entries in flight may still be cut. Wait for them, because the sender assumes that
             * everything below the reported offset is stored. */
            publish->held_for = stream->next_proposed - 1;
            return PUBLISH_HELD;
        }
        publish_refuse_offset(self, publish);
        return PUBLISH_GONE;
    }
    if (publish->is_past) {
        screening_undo(publish, &screening);
        publish_refuse(self, publish,
                       &(struct answer_error){.error = ERR_OVERLOADED,
                                              .detail = "a later publish is stored already"});
        return PUBLISH_GONE;
    }
    return publish_store(self, publish, &screening);
}

int append_now(struct stream *stream, struct span batch)
{
    struct append *self = stream->logd->append;
    struct payload *copy = payload_copy(batch);
    if (copy == NULL) {
        return ERR_NO_MEMORY;
    }
    struct screening screening = {.ts_us = stream_stamp_us(stream),
                                  .batch = {copy, payload_span(copy)}};
    struct publish *publish = publish_new(self);
    uint64_t base = stream->next_proposed;
    publish->stream = stream;
    publish->arrived_us = loop_now_us(stream->logd->loop);
    publish->deletes = true;
    for (struct span key; batch_next_key(&batch, &key) == 1;) {
        screening.count++;
    }
    if (publish_commit(self, publish, &screening) != PUBLISH_GONE) {
        publish_free(self, publish);
    }
    return stream->next_proposed != base ? 0 : ERR_AGAIN;
}

/* --- waiting --- */

static bool append_is_full(const struct append *self, const struct publish *publish)
{
    const struct logd_options *options = &self->logd->options;
    return self->waiting_count >= options->waiting_max ||
           self->waiting_bytes + publish->batch.bytes.size > options->waiting_bytes_max;
}

static void append_enqueue(struct append *self, struct publish *publish, struct list *queue)
{
    if (append_is_full(self, publish)) {
        (*self->logd->count.overloaded)++;
        publish_refuse(self, publish,
                       &(struct answer_error){.error = ERR_OVERLOADED,
                                              .detail = "too many publishes wait for the disk"});
        return;
    }
    (*self->logd->count.waited)++;
    self->waiting_count++;
    self->waiting_bytes += publish->batch.bytes.size;
    list_push_back(queue, &publish->link);
}

/* Hold a publish until another one of its stream is committed. */
static void append_hold(struct append *self, struct publish *publish)
{
    struct stream *stream = publish->stream;
    append_enqueue(self, publish, &stream->held);
    if (!list_is_empty(&stream->held) && !list_is_linked(&stream->held_link)) {
        list_push_back(&self->holding, &stream->held_link);
    }
}

/* Propose a publish now, or after all publishes that wait. */
static void append_submit(struct append *self, struct publish *publish)
{
    if (!list_is_empty(&self->waiting)) {
        append_enqueue(self, publish, &self->waiting);
        return;
    }
    if (!list_is_empty(&publish->stream->held)) {
        append_hold(self, publish);
        return;
    }
    enum publish_step step = publish_propose(self, publish);
    if (step == PUBLISH_NO_ROOM) {
        append_enqueue(self, publish, &self->waiting);
    } else if (step == PUBLISH_HELD) {
        append_hold(self, publish);
    }
}

/* Try the first publish of a queue again; it is put back unless it is done. */
static enum publish_step append_retry_first(struct append *self, struct list *queue)
{
    struct publish *publish = LIST_ENTRY(queue->next, struct publish, link);
    uint64_t bytes = publish->batch.bytes.size;
    list_remove(&publish->link);
    self->waiting_count--;
    self->waiting_bytes -= bytes;
    if (bus_deadline_has_passed(publish->deadline_ms)) {
        publish_refuse(self, publish, &(struct answer_error){.error = ERR_EXPIRED});
        return PUBLISH_GONE;
    }
    enum publish_step step = publish_propose(self, publish);
    if (step != PUBLISH_GONE) {
        self->waiting_count++;
        self->waiting_bytes += publish->batch.bytes.size; /* it may have been unpacked */
        list_push_front(queue, &publish->link);
    }
    return step;
}

/* Propose the held publishes of a stream. Returns false if there is no space. */
static bool append_retry_held(struct append *self, struct stream *stream)
{
    while (!list_is_empty(&stream->held)) {
        const struct publish *first = LIST_ENTRY(stream->held.next, struct publish, link);
        if (first->held_for >= stream->next_offset) {
            return true;
        }
        enum publish_step step = append_retry_first(self, &stream->held);
        if (step == PUBLISH_NO_ROOM) {
            return false;
        }
        if (step == PUBLISH_HELD) {
            return true;
        }
    }
    list_remove(&stream->held_link);
    return true;
}

/* If earlier publishes of the same stream are held, move a waiting publish behind them. */
static bool append_move_to_held(struct list *node)
{
    struct publish *publish = LIST_ENTRY(node, struct publish, link);
    if (list_is_empty(&publish->stream->held)) {
        return false;
    }
    list_move_back(&publish->stream->held, node);
    return true;
}

bool append_has_waiting(const struct append *self)
{
    return self->waiting_count != 0;
}

void append_retry(struct append *self)
{
    LIST_EACH (struct stream, stream, &self->holding, held_link) {
        if (!append_retry_held(self, stream)) {
            return;
        }
    }
    while (!list_is_empty(&self->waiting)) {
        struct list *node = self->waiting.next;
        struct stream *stream = LIST_ENTRY(node, struct publish, link)->stream;
        if (append_move_to_held(node)) {
            continue;
        }
        enum publish_step step = append_retry_first(self, &self->waiting);
        if (step == PUBLISH_NO_ROOM) {
            return;
        }
        if (step == PUBLISH_HELD) {
            node = self->waiting.next;
            list_move_back(&stream->held, node);
            list_push_once(&self->holding, &stream->held_link);
        }
    }
}

bool append_retry_ids(struct append *self)
{
    if (!self->waits_for_ids || ids_pool_is_behind(self->logd->ids)) {
        return false;
    }
    self->waits_for_ids = false;
    append_retry(self);
    return true;
}

static void append_drop(struct append *self, struct publish *publish)
{
    self->waiting_count--;
    self->waiting_bytes -= publish->batch.bytes.size;
    publish_free(self, publish);
}

static void append_drop_from(struct append *self, struct list *queue, const struct bus_link *link)
{
    LIST_EACH (struct publish, publish, queue, link) {
        if (publish->from == link) {
            append_drop(self, publish);
        }
    }
}

/* Drop the waiting publishes that came over the lost link. Nothing that their clients sent later is
 * stored, so this leaves no gap. The clients get no answer, and send the publishes again through
 * another frontd. */
void append_link_down(struct append *self, const struct bus_link *link)
{
    append_drop_from(self, &self->waiting, link);
    LIST_EACH (struct stream, stream, &self->holding, held_link) {
        append_drop_from(self, &stream->held, link);
        if (list_is_empty(&stream->held)) {
            list_remove(&stream->held_link);
        }
    }
}

/* --- requests --- */

/* Was the publish sent before? It may be stored, so the conditions for new ones do not apply. */
static bool publish_is_sent_again(const struct publish_meta *meta, const struct stream *stream)
{
    struct origins_stored stored;
    struct origin origin = meta->origin;
    if (origin.producer == 0 || stream->origins == NULL ||
        (meta->chained.is_set &&
         origins_unwrap(stream->origins, &meta->chained, 0, &origin) != 0)) {
        return false;
    }
    enum origins_state state = origins_find(stream->origins, &origin, &stored);
    return state == ORIGINS_STORED || state == ORIGINS_PENDING;
}

void append_handle(struct append *self, struct bus_link *link, struct bus_message *message,
                   struct stream *stream)
{
    struct logd *logd = self->logd;
    struct publish_meta meta;
    struct answer_error refusal = {0};
    int error = publish_meta_read(message->meta, &meta);
    if (error != 0) {
        refusal = (struct answer_error){.error = ERR_BAD_REQUEST, .detail = "LogPublish"};
    } else if (logd->draining) {
        refusal.error = stream_leave_error(stream);
    } else if (!stream_leads(stream) || (meta.ask.term != 0 && meta.ask.term != stream->term)) {
        refusal.error = ERR_NOT_LEADER;
    } else if (!publish_is_sent_again(&meta, stream)) {
        publish_check_meta(&meta, stream, &refusal);
    }
    if (refusal.error != 0) {
        (*logd->count.refused)++;
        answer_error(logd, message->ticket, &refusal);
        return;
    }

    struct publish *publish = publish_new(self);
    publish->from = link;
    publish->arrived_us = loop_now_us(logd->loop);
    publish->ticket = message->ticket;
    publish->deadline_ms = message->deadline_ms;
    publish->stream = stream;
    publish->atomic = meta.ask.atomic;
    publish->is_large = meta.ask.large;
    publish->is_imported = meta.ask.imported;
    publish->is_transactional = meta.ask.transactional;
    buf_append(&publish->transaction_id, meta.ask.transaction_id);
    publish->origin = meta.origin;
    publish->chained = meta.chained;
    publish->chained.lost_from = max_u64(stream->lost_from, stream->spec.restored_end);
    publish->fence_version = stream->fence_version;
    publish->batch = slice_ref(&message->body);
    publish->is_urgent = meta.ask.urgent;
    publish->deletes = meta.ask.deletes;
    publish->is_move = meta.ask.moves;
    publish->is_relayed = meta.ask.relayed;
    publish->is_needed = meta.ask.at_quota;
    publish->is_at_quota = meta.ask.at_quota && !meta.ask.deletes;
    if (meta.ask.tells_timers) {
        publish->sent = slice_ref(&message->body);
    }
    LOCAL_BUF(why);
    uint32_t record;
    error = publish_check_batch(publish, &record, &why);
    if (error != 0) {
        const char *detail = STR_FORMAT(400, "record %" PRIu32 PHRASE_OF_RECORD "%s", record,
                                        why.size != 0 ? buf_text(&why) : err_text(error));
        publish->ticket = 0; /* answered below: the message is not held */
        publish_refuse(self, publish, NULL);
        answer_error(logd, message->ticket,
                     &(struct answer_error){
                         .error = error, .detail = detail, .has_record = true, .record = record});
        return;
    }
    if (meta.ask.expect.size != 0) {
        buf_append(&publish->expect_bytes, meta.ask.expect);
        publish->expect = expect_view(buf_span(&publish->expect_bytes));
    }
    bus_message_hold(message);
    append_submit(self, publish);
}

void append_outputs(struct append *self, struct stream *stream, const struct forward_view *forward,
                    const struct slice *batch, append_own_fn *done, void *ud)
{
    struct publish *publish = publish_new(self);
    publish->forwarded.index = forward->last;
    (void) uuid_from_bytes(forward->sender, &publish->forwarded.sender); /* append_own has none */
    publish->forwarded_first = forward->first;
    publish->heeds_limits = forward->heeds_limits;
    if (forward->has_key_offset) {
        publish->expect = (struct expect_view){.what_case = EXPECT__KEY_OFFSET,
                                               .key_offset = forward->key_offset};
    }
    publish->is_move = true; /* outputs and dead letters */
    publish->stream = stream;
    publish->own = done;
    publish->own_ud = ud;
    publish->batch = slice_ref(batch);
    LOCAL_BUF(why);
    uint32_t record;
    int error = stream_leads(stream) ? publish_check_batch(publish, &record, &why) : ERR_NOT_LEADER;
    if (error != 0) {
        publish_refuse(self, publish, &(struct answer_error){.error = error});
        return;
    }
    append_submit(self, publish);
}

void append_own(struct append *self, struct stream *stream, const struct slice *batch,
                append_own_fn *done, void *ud)
{
    append_outputs(self, stream, &(struct forward_view){0}, batch, done, ud);
}

bool append_applied(struct stream *stream, const struct journal_entry *entry)
{
    struct logd *logd = stream->logd;
    struct append *self = logd->append;
    if (stream->follows && self != NULL) {
        append_note_size(self, NULL, entry->payload.bytes.size);
    }
    if (list_is_empty(&stream->publishes)) {
        return false;
    }
    struct publish *publish = LIST_ENTRY(stream->publishes.next, struct publish, link);
    if (publish->index != entry->index) {
        INVARIANT(publish->index > entry->index);
        return false;
    }
    INVARIANT(publish->base == entry->base || entry->count == 0);
    (*logd->count.publishes)++;
    *logd->count.records += entry->count;
    *logd->count.bytes += entry_plain_bytes(entry);
    if (publish->own == NULL) {
        histogram_add(logd->count.publish_latency, logd->durable_us - publish->arrived_us);
        read_rate_note_publish(logd->read_rate, publish->arrived_us);
    }
    publish_answer(self, publish);
    if (list_is_empty(&stream->publishes)) {
        admit_forget(stream);
    }
    return true;
}

void append_follow(struct stream *stream)
{
    struct append *self = stream->logd->append;
    struct list refused;
    list_take_all(&refused, &stream->held);
    list_remove(&stream->held_link);
    LIST_FOREACH (&self->waiting, node) {
        if (LIST_ENTRY(node, struct publish, link)->stream == stream) {
            list_move_back(&refused, node);
        }
    }
    LIST_POP_EACH (struct publish, publish, &refused, link) {
        self->waiting_count--;
        self->waiting_bytes -= publish->batch.bytes.size;
        publish_refuse(self, publish, &(struct answer_error){.error = ERR_NOT_LEADER});
    }
}

void append_cut(struct stream *stream, uint64_t from)
{
    struct append *self = stream->logd->append;
    struct list refused;
    struct list *node;
    list_init(&refused);
    admit_forget(stream);
    while (!list_is_empty(&stream->publishes) &&
           LIST_ENTRY(stream->publishes.previous, struct publish, link)->index >= from) {
        node = stream->publishes.previous;
        list_remove(node);
        list_push_front(&refused, node);
    }
    LIST_POP_EACH (struct publish, publish, &refused, link) {
        if (stream->ids != NULL) {
            ids_take_back(stream->ids, publish->batch.bytes, publish->count, publish->base);
        }
        publish_refuse(self, publish, &(struct answer_error){.error = ERR_NOT_LEADER});
    }
}

void append_forget(struct stream *stream)
{
    struct append *self = stream->logd->append;
    admit_forget(stream);
    LIST_EACH (struct publish, publish, &stream->publishes, link) {
        publish_free(self, publish);
    }
    LIST_EACH (struct publish, publish, &stream->held, link) {
        append_drop(self, publish);
    }
    list_remove(&stream->held_link);
}
