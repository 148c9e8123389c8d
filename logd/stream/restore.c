/* restore: see the header. Each run of records with the same time becomes one entry, and so
 * does each run of skipped offsets: such a blank adds them and removes them at once. Owns the
 * requests until their last entry is applied. The answer says up to where a request was stored. So
 * a request may be repeated, and an interrupted restore can continue. */
#include "logd/stream/restore.h"

#include "common/base/name.h"
#include "common/wire/large.h"
#include "logd/chunk/chunks.h"
#include "logd/ids/ids.h"
#include "logd/stream/body.h"
#include "logd/stream/dedup.h"
#include "logd/stream/ends.h"
#include "logd/stream/trim.h"
#include "logd/stream/table.h"

enum { MARK_BYTES_MAX = 256 };

/* What a request has and was not proposed yet. */
struct restoring {
    struct stream *stream;
    struct restore_view ask; /* `batch` and `times` have what is not proposed yet */
    uint32_t records;        /* number of records that were proposed */
    bool has_ids;            /* some of the records have message IDs */
    bool has_mark;
    struct time_mark_view mark; /* the next time */
    uint64_t ts_us;
    uint64_t skip;  /* offsets before the next record */
    uint64_t index; /* of the last entry that was proposed; 0: none */
};

/* Move to the next time mark. Returns 0 or ERR_PROTOCOL. */
static int next_mark(struct restoring *self)
{
    struct span mark;
    self->has_mark = view_next_bytes(&self->ask.times, &mark);
    return self->has_mark ? time_mark_view_check(mark, &self->mark) : 0;
}

static void next_skip(struct restoring *self)
{
    if (self->ask.skips.count == 0 || !view_next_number(&self->ask.skips, &self->skip)) {
        self->skip = 0;
    }
}

static int restore_read(struct span request, struct restoring *ret_restoring,
                        struct answer_error *ret_refusal)
{
    struct restoring *self = ret_restoring;
    const struct logd *logd = self->stream->logd;
    struct batch_limits limits = logd->options.limits;
    struct batch_summary summary;
    uint32_t wrong = 0;
    int error = restore_view_read(request, &self->ask);
    error = error == 0 ? next_mark(self) : error;
    if (error == 0 && self->ask.batch.size != 0) {
        limits = large_limits(limits, logd->options.journal.file_bytes);
        limits.batch_bytes_max = UINT32_MAX; /* a larger one is split */
        limits.records_max = UINT32_MAX;
        error = batch_check(self->ask.batch, &limits, &summary, &wrong);
        self->has_ids = error == 0 && summary.with_id != 0;
        ret_refusal->has_record = error != 0;
        ret_refusal->record = wrong;
    }
    if (error == 0 && stream_is_other(self->stream, self->ask.stream_id)) {
        ret_refusal->stream_id = stream_id(self->stream);
        error = ERR_STREAM_CHANGED;
    }
    if (error == 0 && (self->ask.base_offset == 0 || self->ask.base_offset > RESTORE_OFFSET_MAX)) {
        ret_refusal->detail = "base_offset: from 1 to 2^62";
        error = ERR_BAD_REQUEST;
    }
    next_skip(self);
    return error == ERR_PROTOCOL ? ERR_BAD_REQUEST : error;
}

/* --- proposing --- */

/* Take the next records that have the same time, as many as a batch may have. Returns 1, 0 at the
 * end, or ERR_BAD_REQUEST. */
static int next_run(struct restoring *self, struct span *ret_run, uint32_t *ret_count)
{
    const struct batch_limits *limits = &self->stream->logd->options.limits;
    struct span rest = self->ask.batch;
    uint32_t count = 0;
    while (self->has_mark && self->mark.after <= self->records) {
        self->ts_us = self->mark.ts_us;
        if (next_mark(self) != 0) {
            return ERR_BAD_REQUEST;
        }
    }
    while ((!self->has_mark || self->records + count < self->mark.after) &&
           count < limits->records_max && self->skip == 0) {
        struct span before = rest;
        struct batch_record record;
        if (batch_next(&rest, &record) != 1) {
            break;
        }
        if (count > 0 && self->ask.batch.size - rest.size > limits->batch_bytes_max) {
            rest = before;
            break;
        }
        count++;
        next_skip(self);
    }
    *ret_run = span_make(self->ask.batch.data, self->ask.batch.size - rest.size);
    *ret_count = count;
    self->ask.batch = rest;
    if (!self->stream->is_restoring) { /* after a switch, the other site's clock may be behind */
        self->ts_us = max_u64(self->ts_us, self->stream->ts_us);
    }
    return count != 0 && self->ts_us < self->stream->ts_us ? ERR_BAD_REQUEST : count != 0;
}

/* Propose a blank for the skipped offsets, if there are any. Returns ERR_AGAIN if it cannot have
 * all of them: the sender continues after it. */
static int propose_blank(struct restoring *self)
{
    struct stream *stream = self->stream;
    uint32_t count = (uint32_t) min_u64(self->skip, CHUNK_BLANK_MAX);
    if (count == 0 || stream->next_proposed + count > RESTORE_OFFSET_MAX) {
        return count == 0 ? 0 : ERR_BAD_REQUEST;
    }
    int error = replica_propose(stream->replica, LOG_KIND_BLANK, stream->next_proposed, count,
                                stream->ts_us, NULL, &self->index);
    if (error == 0) {
        stream->next_proposed += count;
        self->skip -= count;
    }
    return error == 0 && self->skip != 0 ? ERR_AGAIN : error;
}

/* Propose an entry for each time. Returns 0, or the error that ended it. */
static int propose_records(struct restoring *self)
{
    struct stream *stream = self->stream;
    struct span run;
    uint32_t count;
    int result = self->has_ids && stream->ids == NULL ? dedup_propose_begin(stream, 1) : 0;
    if (result != 0) {
        return result;
    }
    while ((result = propose_blank(self)) == 0 && (result = next_run(self, &run, &count)) == 1) {
        struct payload *copy = payload_copy(run);
        if (copy == NULL) {
            return ERR_NO_MEMORY;
        }
        struct slice slice = {copy, payload_span(copy)};
        result = replica_propose(stream->replica, LOG_KIND_BATCH, stream->next_proposed, count,
                                 self->ts_us, &slice, &self->index);
        slice_release(&slice);
        if (result != 0) {
            return result;
        }
        stream->ts_us = self->ts_us;
        stream->next_proposed += count;
        self->records += count;
    }
    return result;
}

/* Propose that the stream gets the key of the lost one. Then the objects of that stream are deleted
 * with this one, even if it has none of their records. */
static int propose_key(struct restoring *self)
{
    struct stream *stream = self->stream;
    struct span key = stored_records_view(self->ask.stored).wrapped_key;
    LOCAL_BUF(entry);
    struct uuid key_id;
    if (uuid_from_bytes(stored_records_view(self->ask.stored).key_id, &key_id) != 0 ||
        key.size != CHUNK_WRAPPED_BYTES) {
        return ERR_BAD_REQUEST;
    }
    uint64_t end = stream->shipped.end;
    shipped_put_entry(
        &(struct shipped_upload){.from = end, .end = end, .key_id = &key_id, .key = key.data},
        &entry);
    return stream_propose_control(stream, LOG_KIND_SHIPPED, buf_span(&entry), &self->index);
}

/* Propose that the stream continues with these records in the object store. */
static int propose_stored(struct restoring *self)
{
    struct stream *stream = self->stream;
    struct uuid ids[2];
    struct chunk chunk = {0};
    LOCAL_BUF(entry);
    struct stored_records_view stored;
    int error = stored_records_view_read(self->ask.stored, &stored);
    if (error != 0 || uuid_from_bytes(stored.stream_id, &ids[0]) != 0 ||
        uuid_from_bytes(stored.key_id, &ids[1]) != 0 ||
        stored.wrapped_key.size != CHUNK_WRAPPED_BYTES ||
        chunk_open(&chunk, stored.head, NULL) != 0) {
        return ERR_BAD_REQUEST;
    }
    uint64_t from = chunk.first < self->ask.base_offset ? chunk.first : self->ask.base_offset;
    uint64_t end = chunk.last + 1;
    uint64_t ts_us = chunk.last_ts_us;
    bool is_good = chunk.head.size == stored.head.size && chunk.data == stored.head.size &&
                   uuid_equal(&chunk.stream, &stream->id) && end > self->ask.base_offset &&
                   end <= RESTORE_OFFSET_MAX;
    chunk_close(&chunk);
    if (!is_good) {
        return ERR_BAD_REQUEST;
    }
    if (self->ask.base_offset < stream->next_proposed) {
        if (end > stream->next_proposed || end <= stream->shipped.end) {
            return 0;
        }
        stored.head = (struct span){0}; /* the stream has got the records themselves, */
        ts_us = 0; /* and their times: the next record may be older than the head */
    }
    /* The store also has those that the stream has got before. */
    from = stream->shipped.end > from ? stream->shipped.end : from;
    stream->ts_us = stream->ts_us > ts_us ? stream->ts_us : ts_us;
    shipped_put_entry(&(struct shipped_upload){.from = from,
                                               .end = end,
                                               .mark = stored.mark,
                                               .key_id = &ids[1],
                                               .key = stored.wrapped_key.data,
                                               .stream = &ids[0],
                                               .head = stored.head},
                      &entry);
    error = stream_propose_control(stream, LOG_KIND_SHIPPED, buf_span(&entry), &self->index);
    if (error == 0 && stream->next_proposed < end) {
        stream->next_proposed = end;
    }
    return error;
}

int restore_propose_removed(struct stream *stream, struct span removed)
{
    const struct offset_set *known = removal_logged(stream);
    struct range run;
    struct range next;
    uint64_t index;
    LOCAL_OFFSET_SET(offsets);
    LOCAL_OFFSET_SET(fresh);
    if (offset_set_read(&offsets, removed) != 0 ||
        offset_set_find_from(&offsets, stream->next_proposed, &run)) {
        return ERR_BAD_REQUEST;
    }
    for (uint64_t at = stream->first_offset; offset_set_find_from(&offsets, at, &run);) {
        if (!offset_set_find_from(known, run.first, &next) || next.first > run.last) {
            next = (struct range){.first = run.last + 1, .last = run.last};
        }
        if (next.first > run.first) {
            offset_set_add(&fresh, run.first, next.first - 1);
        }
        at = next.last + 1;
    }
    int error = fresh.total != 0 ? table_prepare_removal(stream, false) : 0;
    for (uint64_t at = 0; error == 0 && offset_set_find_from(&fresh, at, &run);) {
        LOCAL_BUF(part);
        at = offset_set_write(&fresh, at, stream->next_proposed, REMOVAL_ENTRY_BYTES, &part);
        error =
            removal_propose(stream, (struct entry_remove_view){.offsets = buf_span(&part)}, &index);
    }
    return error;
}

int restore_propose_mark(struct stream *stream, struct span mark)
{
    struct timer_mark_view fields;
    uint64_t index;
    if (!stream->spec.is_timers || mark.size > MARK_BYTES_MAX ||
        timer_mark_view_check(mark, &fields) != 0) {
        return ERR_BAD_REQUEST;
    }
    if (span_equal(mark, buf_span(&stream->removal.timer_mark))) {
        return 0;
    }
    /* No records come with the marks of a copy, so they could use up the reserve of a full disk. */
    return journal_is_full(stream->logd->journal)
               ? ERR_STORAGE_FULL
               : removal_propose(stream, (struct entry_remove_view){WITH(timer_mark, mark)},
                                 &index);
}

int restore_propose_skip(struct stream *stream)
{
    return propose_blank(&(struct restoring){.stream = stream, .skip = 1});
}

/* Propose what follows the stream's end. */
static int restore_propose(struct restoring *self)
{
    struct stream *stream = self->stream;
    /* a configuration in flight may open the stream: nothing may follow it */
    if (!stream_is_open(stream) || stream->wanted.size != 0 ||
        (stream->ids != NULL && ids_pool_is_behind(stream->logd->ids))) {
        return ERR_AGAIN;
    }
    if (!stream->is_restoring) { /* even an empty copy: the page before may have been refused */
        return self->ask.base_offset != stream->next_proposed ? 0 : propose_records(self);
    }
    if (self->ask.has_source_id && stream->is_copy) {
        struct copy_info_view info = copy_latest(stream);
        info.source_id = self->ask.source_id;
        return copy_propose(stream, &info);
    }
    if (self->ask.fork != 0 && self->ask.fork <= stream->next_proposed && !stream->is_copy &&
        name_check(self->ask.mirror) == NULL && self->ask.source_id.size <= sizeof(struct uuid)) {
        return copy_propose(stream, &(struct copy_info_view){.mirror = self->ask.mirror,
                                                             .source_id = self->ask.source_id,
                                                             .source_end = self->ask.fork,
                                                             .fork = self->ask.fork});
    }
    if (self->ask.has_timer_mark) {
        return restore_propose_mark(stream, self->ask.timer_mark);
    }
    if (self->ask.has_removed) {
        return restore_propose_removed(stream, self->ask.removed);
    }
    if (stream->next_proposed == 1 && self->ask.base_offset > 1) {
        int error = trim_propose(
            stream, &(struct entry_trim_view){.first_offset = self->ask.base_offset}, &self->index);
        if (error != 0) {
            return error;
        }
    }
    if (self->ask.stored.data != NULL && self->ask.base_offset <= stream->next_proposed) {
        bool has_records = stored_records_view(self->ask.stored).head.data != NULL;
        return has_records ? propose_stored(self) : propose_key(self);
    }
    return self->ask.base_offset == stream->next_proposed ? propose_records(self) : 0;
}

int restore_propose_page(struct stream *stream, struct span page, struct answer_error *ret_refusal)
{
    struct restoring restoring = {.stream = stream};
    int error = restore_read(page, &restoring, ret_refusal);
    error = error == 0 ? restore_propose(&restoring) : error;
    return restoring.index != 0 ? 0 : error; /* a part is proposed: the sender continues after it */
}

/* --- answers --- */

static void answer(const struct stream *stream, uint64_t ticket)
{
    struct buf *meta = &stream->logd->scratch;
    uint16_t type = RAILGUN__BUS_TYPE__BUS_LOG_RESTORE;
    buf_reset(meta);
    if (stream->is_restoring) {
        VIEW_WRITE(meta, restore_ok, WITH(next_offset, stream->next_offset), .takes_skips = true,
                   .took_group = true);
    } else {
        type = RAILGUN__BUS_TYPE__BUS_LOG_COPY;
        VIEW_WRITE(meta, copy_ok, WITH(next_offset, stream->next_offset), .takes_sizes = true);
        copy_append_info(stream, COPY_OK__COPY, meta);
    }
    answer_ok(stream->logd, ticket, type, buf_span(meta), NULL);
}

void restore_answer(const struct request *request, struct answer_error *refusal)
{
    struct stream *stream = request->stream;
    if (refusal->error != 0) {
        refusal->error = refusal->error == ERR_AGAIN ? ERR_OVERLOADED : refusal->error;
        answer_error(request->logd, request->message->ticket, refusal);
    } else {
        waits_add(&stream->restores, request->message->ticket, replica_last_index(stream->replica));
        restore_applied(stream, stream->applied_index);
    }
}

void restore_handle(const struct request *request)
{
    struct stream *stream = request->stream;
    struct answer_error refusal = {0};
    if (request->logd->draining) {
        refusal.error = stream_leave_error(stream);
    } else if (!stream->is_restoring) {
        refusal.error = ERR_BAD_REQUEST;
        refusal.detail = "the stream was not created for a backup, or it is complete";
    } else {
        refusal.error = restore_propose_page(stream, request->message->meta, &refusal);
    }
    restore_answer(request, &refusal);
}

int restore_apply(struct stream *stream, const struct journal_entry *entry)
{
    struct chunks *chunks = stream->logd->chunks;
    struct entry_shipped_view view;
    int error = entry_shipped_view_read(entry->payload.bytes, &view);
    if (error != 0 || view.head.size == 0 || stream_is_deleted(stream)) {
        return error;
    }
    /* After a restart, the entry may be applied again. It cannot wait for room. */
    if (chunks_covered(chunks, &stream->id, view.end - 1) < view.end &&
        chunks_add(chunks, view.head, 0) != 0) {
        logd_fail(stream->logd, "the list of records in the object store cannot be saved",
                  "make room on the disk, then start logd again");
    }
    if (stream->next_offset < view.end) {
        stream->next_offset = view.end;
        stream->last_ts_us = entry->ts_us;
        ends_note(stream);
    }
    stream->next_proposed = max_u64(stream->next_proposed, view.end);
    if (stream->replica != NULL) { /* the first chunk may have records that were removed */
        trim_chunks(stream);
    }
    return 0;
}

void restore_applied(struct stream *stream, uint64_t index)
{
    while (waits_first(&stream->restores) <= index) {
        answer(stream, waits_take(&stream->restores));
    }
}
