/* producer_txns: see the header. Owns the transactions and the requests. What it applies must
 * depend on nothing but the log. */
#include "logd/stream/producer_txns.h"

#include "common/base/bytes.h"
#include "common/base/search.h"
#include "common/wire/hot.h"
#include "logd/ids/origins.h"
#include "logd/stream/body.h"
#include "logd/stream/ends.h"

enum { INFO_COUNT_MAX = 100, INFO_BYTES_MAX = 16 << 10, LIST_BYTES_MAX = 48 << 10 };

/* The offset of its oldest record; 0: it has none. */
static uint64_t first_of(const struct producer_txn *self)
{
    struct range run;
    return offset_set_find_from(&self->offsets, 0, &run) ? run.first : 0;
}

bool producer_txns_any(const struct stream *stream)
{
    return stream->txns.open_count != 0 || stream->txns.request_count != 0;
}

struct producer_txn *producer_txns_find(const struct stream *stream, uint64_t producer)
{
    return producer_txns_any(stream) ? origins_txn(stream->origins, producer).open : NULL;
}

bool producer_txns_has_position(const struct stream *stream, uint64_t group_id)
{
    LIST_EACH (struct producer_txn, each, &stream->txns.open, node) {
        struct entry_open_view all = entry_open_view(buf_span(&each->positions));
        VIEW_EACH (log_group_control, position, all.positions) {
            if (position.group_id == group_id) {
                return true;
            }
        }
    }
    return false;
}

uint64_t producer_txns_highest_rank(const struct stream *stream, uint64_t group_id)
{
    uint64_t rank = 0;
    LIST_EACH (struct producer_txn, each, &stream->txns.open, node) {
        struct entry_open_view all = entry_open_view(buf_span(&each->positions));
        VIEW_EACH (log_group_control, position, all.positions) {
            rank = max_u64(rank, position.group_id != group_id ? 0 : position.rank);
        }
    }
    return rank;
}

int producer_txns_admit(const struct stream *stream, const struct origin *origin,
                        bool is_transactional, struct span id)
{
    const struct transact_request *request =
        stream->txns.request_count != 0 ? hash64_get(stream->txns.current, origin->producer) : NULL;
    if (request != NULL && request->index > stream->applied_index) {
        return ERR_AGAIN;
    }
    const struct producer_txn *open = producer_txns_find(stream, origin->producer);
    uint64_t epoch = origin->number >> HOT_EPOCH_SHIFT;
    if (!is_transactional) {
        bool has_id = open != NULL || origins_txn(stream->origins, origin->producer).ended != 0;
        return has_id ? ERR_STALE_DELIVERY : 0;
    }
    if (open != NULL && id.size != 0 && !span_equal(id, open->is.id)) {
        return ERR_STALE_DELIVERY;
    }
    if (epoch < origins_txn(stream->origins, origin->producer).epoch) {
        return ERR_FENCED;
    }
    return open != NULL && open->is.epoch == epoch && !stream->spec.table ? 0 : ERR_STALE_DELIVERY;
}

void producer_txns_append_info(const struct stream *stream, struct buf *info)
{
    size_t size_max = info->size + INFO_BYTES_MAX;
    unsigned count = 0;
    VIEW_WRITE(info, stream_info, .stable_offset = stream->txns.hidden_from);
    LIST_EACH (struct producer_txn, each, &stream->txns.open, node) {
        struct transaction_view shown = each->is;
        shown.age_ms = stream_age_us(stream, each->ts_us) / 1000;
        shown.first_offset = first_of(each);
        shown.records = each->offsets.total;
        shown.positions = (uint32_t) entry_open_view(buf_span(&each->positions)).positions.count;
        VIEW_WRITE(info, stream_info, .transactions_view = &shown);
        if (++count == INFO_COUNT_MAX || info->size >= size_max) {
            break;
        }
    }
}

void producer_txns_list(const struct stream *stream, uint64_t after, struct buf *out)
{
    LOCAL_BUF(bytes);
    origins_list_writers(stream->origins, after, &bytes);
    struct origins_writer *all = (void *) bytes.data;
    size_t count = bytes.size / sizeof(*all);
    SORT_BY(all, count, id);
    for (size_t i = 0; i < count; i++) {
        const struct origins_txn *txn = &all[i].txn;
        uint32_t epoch = (uint32_t) (all[i].newest >> HOT_EPOCH_SHIFT);
        struct producer_info_view info = {.producer = all[i].id,
                                          .epoch = (uint32_t) max_u64(epoch, txn->epoch),
                                          .number =
                                              epoch >= txn->epoch ? (uint32_t) all[i].newest : 0,
                                          .ts_us = all[i].ts_us,
                                          .ended = txn->ended != 0};
        if (txn->open != NULL) {
            info.open = buf_span(&txn->open->bytes);
            info.first_offset = first_of(txn->open);
        }
        VIEW_WRITE(out, transact_ok, .producers_view = &info);
        if (out->size >= LIST_BYTES_MAX) {
            VIEW_WRITE(out, transact_ok, .next = info.producer);
            return;
        }
    }
}

/* --- applying --- */

void producer_txns_update(struct stream *stream)
{
    uint64_t lowest = 0;
    LIST_EACH (struct producer_txn, each, &stream->txns.open, node) {
        offset_set_drop_below(&each->offsets, stream->first_offset);
        uint64_t first = first_of(each);
        lowest = first != 0 && (lowest == 0 || first < lowest) ? first : lowest;
    }
    if (lowest != stream->txns.hidden_from && stream->replica != NULL) {
        stream->has_fresh = true;
        ends_note(stream);
    }
    stream->txns.hidden_from = lowest;
}

/* Open the transaction unless it is open, and add the positions. */
static struct producer_txn *txn_open(struct stream *stream, struct origins_txn *known,
                                     const struct entry_open_view *entry, uint64_t ts_us)
{
    struct producer_txn *self = known->open;
    if (self == NULL) {
        self = known->open = MEM_NEW(struct producer_txn);
        buf_append(&self->bytes, entry->transaction);
        self->is = transaction_view(buf_span(&self->bytes));
        self->ts_us = ts_us;
        list_push_back(&stream->txns.open, &self->node);
        stream->txns.open_count++;
    }
    VIEW_EACH (log_group_control, position, entry->positions) {
        struct buf all = {0};
        VIEW_EACH (log_group_control, old, entry_open_view(buf_span(&self->positions)).positions) {
            if (old.group_id != position.group_id) {
                pb_append_bytes(&all, ENTRY_OPEN__POSITIONS, old.encoded);
            }
        }
        pb_append_bytes(&all, ENTRY_OPEN__POSITIONS, position.encoded);
        buf_release(&self->positions);
        self->positions = all;
    }
    return self;
}

static void txn_free(struct stream *stream, struct producer_txn *self)
{
    origins_edit_txn(stream->origins, self->is.producer)->open = NULL;
    list_remove(&self->node);
    stream->txns.open_count--;
    buf_release(&self->bytes);
    buf_release(&self->positions);
    offset_set_release(&self->offsets);
    mem_free(self);
}

/* The leader has moved the groups before it proposed a commit. */
static void txn_end(struct stream *stream, struct producer_txn *self, bool commits)
{
    uint64_t first = first_of(self);
    if (!commits) {
        removal_abort(stream, &self->offsets);
    }
    txn_free(stream, self);
    if (first != 0 && first == stream->txns.hidden_from) {
        producer_txns_update(stream);
    }
}

/* If the producer has gone on to `number`, a damaged journal has lost the outcome. Keep the records
 * hidden under a producer that nobody uses. Health reports them, and the operator decides. */
static void set_older_aside(struct stream *stream, struct producer_txn *self, uint64_t number)
{
    if (self == NULL || self->is.number >= number) {
        return;
    }
    uint64_t first = first_of(self);
    if (first == 0) {
        txn_free(stream, self);
        return;
    }
    log_error("the end of a Kafka transaction is lost",
              "log_group=%" PRIu64 " first=%" PRIu64 " remedy=\"adminctl stream end-transaction\"",
              stream->log_group, first);
    origins_edit_txn(stream->origins, self->is.producer)->open = NULL;
    VIEW_WRITE(&self->bytes, transaction, .producer = ~first, .timeout_ms = 1);
    self->is = transaction_view(buf_span(&self->bytes));
    buf_reset(&self->positions);
    origins_edit_txn(stream->origins, self->is.producer)->open = self;
}

int producer_txns_apply(struct stream *stream, const struct journal_entry *entry)
{
    struct entry_open_view open = {0};
    struct entry_end_view end = {0};
    bool is_end = entry->kind == LOG_KIND_END;
    int error = is_end ? entry_end_view_read(entry->payload.bytes, &end)
                       : entry_open_view_read(entry->payload.bytes, &open);
    struct transaction_view is = transaction_view(is_end ? end.transaction : open.transaction);
    if (error != 0 || is.producer == 0 || stream_is_deleted(stream)) {
        return stream_is_deleted(stream) ? 0 : ERR_BAD_FORMAT;
    }
    stream->origins = stream->origins != NULL ? stream->origins : origins_new();
    origins_touch(stream->origins, is.producer, entry->ts_us,
                  stream_before_us(stream, entry->ts_us, ORIGINS_SILENT_US));
    struct origins_txn *known = origins_edit_txn(stream->origins, is.producer);
    known->epoch = (uint32_t) max_u64(known->epoch, is.epoch);
    set_older_aside(stream, known->open, is.number);
    if (!is_end) {
        (void) txn_open(stream, known, &open, entry->ts_us);
        return 0;
    }
    known->ended = max_u64(known->ended, is.number);
    if (known->open != NULL && known->open->is.number == is.number) {
        txn_end(stream, known->open, end.commit);
    }
    return 0;
}

void producer_txns_apply_batch(struct stream *stream, uint64_t producer,
                               const struct journal_entry *entry)
{
    struct producer_txns *self = &stream->txns;
    struct producer_txn *open = producer_txns_find(stream, producer);
    uint64_t number = entry->kind == LOG_KIND_PENDING
                          ? bytes_get_u64(entry->payload.bytes.data + ORIGIN_BYTES)
                          : 0;
    if (number > (open != NULL ? open->is.number : 0)) { /* a damaged journal has lost the OPEN */
        set_older_aside(stream, open, number);
        LOCAL_BUF(is);
        VIEW_WRITE(&is, transaction, .producer = producer, .number = number,
                   .epoch = (uint32_t) (entry_origin(entry).number >> HOT_EPOCH_SHIFT),
                   .id = span_of("(lost)"));
        open = txn_open(stream, origins_edit_txn(stream->origins, producer),
                        &(struct entry_open_view){.transaction = buf_span(&is)}, entry->ts_us);
    }
    if (open != NULL) {
        offset_set_add(&open->offsets, entry->base, entry->base + entry->count - 1);
        self->hidden_from = self->hidden_from != 0 ? self->hidden_from : entry->base;
        self->first_index = self->first_index != 0 ? self->first_index : entry->index;
    }
}

/* --- ending --- */

void producer_txns_free_request(struct stream *stream, struct transact_request *request)
{
    (void) hash64_remove(stream->txns.current, request->is.producer); /* it may not be there */
    stream->txns.request_count--;
    list_remove(&request->node);
    buf_release(&request->entry);
    mem_free(request);
}

void producer_txns_refuse(struct stream *stream, int error)
{
    LIST_EACH (struct transact_request, request, &stream->txns.requests, node) {
        if (error != 0) {
            answer_status(stream->logd, request->ticket, error);
        }
        producer_txns_free_request(stream, request);
    }
    hash64_destroy(&stream->txns.current);
}

void producer_txns_release(struct stream *stream)
{
    producer_txns_refuse(stream, 0);
    LIST_EACH (struct producer_txn, each, &stream->txns.open, node) {
        txn_free(stream, each);
    }
    stream->txns.hidden_from = 0;
}

/* --- saving --- */

void producer_txns_save(const struct stream *stream, struct buf *out)
{
    VIEW_WRITE(out, stream_state, .first_open_index = stream->txns.first_index);
    LIST_EACH (struct producer_txn, each, &stream->txns.open, node) {
        LOCAL_BUF(offsets);
        offset_set_write(&each->offsets, 0, UINT64_MAX, SIZE_MAX, &offsets);
        size_t field = pb_begin(out, STREAM_STATE__TRANSACTIONS);
        VIEW_WRITE(out, entry_open, .transaction = buf_span(&each->bytes), .ts_us = each->ts_us,
                   .offsets = buf_span(&offsets));
        buf_append(out, buf_span(&each->positions));
        pb_end(out, field);
    }
}

int producer_txns_load(struct stream *stream, const struct stream_state_view *state)
{
    stream->txns.first_index = state->first_open_index;
    VIEW_EACH (entry_open, saved, state->transactions) {
        uint64_t producer = transaction_view(saved.transaction).producer;
        if (stream->origins == NULL || producer == 0) {
            return ERR_BAD_FORMAT;
        }
        struct producer_txn *each =
            txn_open(stream, origins_edit_txn(stream->origins, producer), &saved, saved.ts_us);
        if (offset_set_read(&each->offsets, saved.offsets) != 0) {
            return ERR_BAD_FORMAT;
        }
    }
    producer_txns_update(stream);
    return 0;
}
