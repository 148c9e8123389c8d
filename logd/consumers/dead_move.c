/* dead_move: copies messages into the dead-letter stream. Must never
 * report a message as moved before its copy is committed, nor append a message under two IDs.
 * Batches in flight when the process ends are appended again, and recognised as duplicates. */
#include "logd/consumers/dead_move.h"

#include "common/base/bytes.h"
#include "common/base/name.h"
#include "logd/consumers/dead_elsewhere.h"
#include "logd/consumers/forward.h"
#include "logd/consumers/body.h"
#include "logd/ids/ids.h"
#include "logd/stream/body.h"

enum {
    MOVE_RECORDS_MAX = 512, /* records in one batch */
    MOVE_BYTES = 512 << 10, /* approximate size of a batch */
    PAGE_BYTES = 256 << 10,
};

/* A batch in flight. It may outlive its group and its stream, and the time in which this replica
 * leads. */
struct move {
    struct logd *logd;
    uint64_t log_group;
    uint64_t group_id;
    uint64_t dlq_log_group; /* the log group of the dead-letter stream */
    struct uuid dlq_id;
    uint32_t count;
    uint64_t offsets[MOVE_RECORDS_MAX];
};

/* --- names --- */

static bool dlq_exists(const struct forward_target *dlq)
{
    return dlq->here != NULL || dlq->away != NULL;
}

static uint64_t dlq_log_group(const struct forward_target *dlq)
{
    return dlq->here != NULL ? dlq->here->log_group : dlq->away->log_group;
}

static struct uuid dlq_id(const struct forward_target *dlq)
{
    return dlq->here != NULL ? dlq->here->id : dlq->away->id;
}

static struct forward_target dlq_find(struct groups *groups, struct hosted *hosted)
{
    struct span name = group_limits_dlq_stream(buf_span(&group_replicated(hosted->group)->spec));
    return forward_find_named(groups->stream, name, &hosted->progress.dlq_log_group);
}

uint64_t deadletter_find_stream(struct groups *groups, struct span name)
{
    uint64_t log_group = 0;
    (void) forward_find_named(groups->stream, name, &log_group); /* the number is enough */
    return log_group;
}

struct forward_target deadletter_copies(struct groups *groups, struct hosted *hosted,
                                        const struct dead_letters *letters)
{
    struct forward_target dlq =
        forward_find(stream_logd(groups->stream)->forwarder, letters->dlq_log_group);
    /* An older version has noted no log group. A mirror may have copied that stream anew. */
    bool goes_by_name = letters->dlq_log_group == 0 ||
                        (!dlq_exists(&dlq) && group_replicated(hosted->group)->key_seed != 0);
    return goes_by_name ? dlq_find(groups, hosted) : dlq;
}

struct span deadletter_copy_in(struct groups *groups, struct hosted *hosted,
                               const struct dead_letters *letters)
{
    struct forward_target dlq = deadletter_copies(groups, hosted, letters);
    return name_path_name(forward_path(dlq));
}

struct origin_room {
    char id[UUID_TEXT_SIZE];
};

static struct deadletter_origin origin_of(const struct groups *groups, struct hosted *hosted,
                                          struct origin_room *room)
{
    struct span spec = buf_span(&group_replicated(hosted->group)->spec);
    uuid_format(stream_id(groups->stream), room->id);
    return (struct deadletter_origin){
        .stream = stream_name(groups->stream),
        .group = span_of(group_replicated(hosted->group)->name),
        .stream_id = span_of(room->id),
        .has_kafka_headers = group_replicated(hosted->group)->limits.is_share,
        .stream_spec = entry_config_view(buf_span(&groups->stream->config)).spec,
        .group_spec = spec,
        .note = dlq_spec_view(group_spec_view(spec).dlq).note,
        .key_seed = group_replicated(hosted->group)->key_seed,
    };
}

/* --- reading --- */

/* Read one record of a dead-letter stream. Returns ERR_AGAIN if it cannot be read yet. */
static int dlq_read(struct groups *groups, const struct forward_target *dlq, uint64_t offset,
                    struct stream_page *ret_page)
{
    struct logd *logd = stream_logd(groups->stream);
    struct stream *here = dlq->here;
    uint64_t corrupt_last;
    if (dlq->away != NULL) {
        ret_page->count = 1;
        return dead_read(logd->dead_answers, dlq->away, offset, groups->stream, &ret_page->batch);
    }
    /* until the catalogue is read, other nodes may have the record */
    if (here != NULL ? !stream_leads(here) : !logd_has_read_catalog(logd)) {
        logd_flush_at(logd, groups->stream, loop_now_ms(logd->loop) + RETRY_MS_MIN);
        return ERR_AGAIN;
    }
    if (here == NULL || offset < here->first_offset || offset >= here->next_offset) {
        return ERR_NOT_FOUND;
    }
    int error = stream_read(here, offset, 1, 1, ret_page, &corrupt_last);
    if (error == ERR_AGAIN) { /* the object store sends the record */
        logd_flush_at(logd, groups->stream, loop_now_ms(logd->loop) + RETRY_MS_MIN);
    }
    return error == 0 || error == ERR_AGAIN ? error : ERR_NOT_FOUND;
}

/* Read the record at `dlq_offset` if it is the copy of the message at `offset`. */
static int copy_read(struct groups *groups, struct hosted *hosted, const struct forward_target *dlq,
                     uint64_t dlq_offset, uint64_t offset, struct stream_page *ret_page)
{
    struct stream_page page = {0};
    struct origin_room room;
    uint64_t ts_us;
    int error = dlq_read(groups, dlq, dlq_offset, &page);
    if (error != 0) {
        return error;
    }
    struct deadletter_origin origin = origin_of(groups, hosted, &room);
    if (!deadletter_is_copy(&origin, offset, page.batch.bytes, &ts_us)) {
        stream_page_release(&page);
        return ERR_NOT_FOUND;
    }
    page.base_offset = offset;
    page.time_count = 1;
    page.times[0] = (struct stream_time){.after = 0, .ts_us = ts_us};
    *ret_page = page;
    return 0;
}

int deadletter_read_copy(struct groups *groups, struct hosted *hosted, uint64_t offset,
                         struct stream_page *ret_page)
{
    const struct group_dead *dead = &group_replicated(hosted->group)->dead;
    const struct dead_letters *letters = dead_list_find(&dead->reopened, offset);
    if (letters == NULL) {
        return ERR_NOT_FOUND;
    }
    struct forward_target dlq = deadletter_copies(groups, hosted, letters);
    return copy_read(groups, hosted, &dlq, letters->dlq_first + (offset - letters->first), offset,
                     ret_page);
}

/* --- a batch --- */

struct loading {
    struct groups *groups;
    struct hosted *hosted;
    struct forward_target dlq;
    struct deadletter_origin origin;
    struct move *move;
    struct buf batch;
    bool is_waiting; /* another node was asked: continue when its answer is here */
};

static uint64_t page_time(const struct stream_page *page, uint32_t at)
{
    uint64_t ts_us = 0;
    for (uint32_t i = 0; i < page->time_count && page->times[i].after <= at; i++) {
        ts_us = page->times[i].ts_us;
    }
    return ts_us;
}

static void load_page(struct loading *self, const struct dead_letters *letters,
                      const struct stream_page *page)
{
    struct move *move = self->move;
    struct span rest = page->batch.bytes;
    struct batch_record record;
    for (uint32_t i = 0; i < page->count && move->count < MOVE_RECORDS_MAX; i++) {
        struct span before = rest;
        int more = batch_next(&rest, &record);
        INVARIANT(more == 1); /* the record was checked when it was stored */
        struct span own = span_make(before.data, before.size - rest.size);
        uint64_t offset = page->base_offset + i;
        deadletter_append(&self->origin, letters, offset, page_time(page, i), own, &self->batch);
        move->offsets[move->count++] = offset;
    }
}

/* The record at `offset` no longer exists. Get the offset of its copy, or 0 if it was not copied.
 * There is a copy if the process ended after copying the record, but before logging this. The
 * dead-letter stream then knows the ID of the copy. Returns ERR_AGAIN if the answer is not known
 * yet. */
static int load_find(struct loading *self, const struct dead_letters *letters, uint64_t offset,
                     uint64_t *ret_offset)
{
    struct logd *logd = stream_logd(self->groups->stream);
    const struct stream *here = self->dlq.here;
    LOCAL_BUF(id);
    struct ids_entry known;
    int error = 0;
    deadletter_id(&self->origin, offset, letters->round, &id);
    if (here != NULL ? here->ids == NULL : self->dlq.away == NULL) {
        *ret_offset = 0;
    } else if (here == NULL) {
        error = dead_find(logd->dead_answers, self->dlq.away, buf_span(&id), self->groups->stream,
                          ret_offset);
        self->is_waiting = error != 0;
    } else {
        struct ids_key key = ids_key_make(ids_salt(here->ids), buf_span(&id));
        bool is_known = ids_find(here->ids, &key, &known) == 1;
        *ret_offset = is_known && known.offset < here->next_offset ? known.offset : 0;
    }
    return error;
}

/* The records [first, last] no longer exist. If there is a copy of a record, log it as moved. Count
 * the others as a gap. Returns the next offset. */
static uint64_t load_gone(struct loading *self, const struct dead_letters *letters, uint64_t first,
                          uint64_t last)
{
    struct event event = {.type = RAILGUN__EVENT__TYPE__GAP};
    uint64_t at = first;
    uint64_t dlq_offset = 0;
    while (at <= last && load_find(self, letters, at, &dlq_offset) == 0) {
        uint64_t until = at;
        uint64_t next = 0;
        while (dlq_offset == 0 && until < last && load_find(self, letters, until + 1, &next) == 0 &&
               next == 0) {
            until++;
        }
        group_note_moved(self->hosted->group, at, until, dlq_offset, dlq_log_group(&self->dlq));
        if (dlq_offset == 0) {
            event.first = event.first == 0 ? at : event.first;
            event.last = until;
            event.count += until - at + 1;
        }
        at = until + 1;
    }
    if (event.count > 0) {
        *self->groups->count->gap_records += event.count;
        groups_note(self->groups, self->hosted, &event);
    }
    if (at != first) {
        self->hosted->progress.noted = first;
    }
    return at;
}

/* A journal with small files takes only small batches. */
static uint32_t bytes_fit(const struct loading *self, uint32_t bytes)
{
    const struct logd *logd = stream_logd(self->groups->stream);
    return (uint32_t) min_u64(bytes, logd->options.journal.file_bytes / 8);
}

/* Read once from `letters`, from offset `at` on, and add the records. Returns the next offset; if
 * it is `at`, nothing can be read now. */
static uint64_t load_some(struct loading *self, const struct dead_letters *letters, uint64_t at)
{
    struct stream *stream = self->groups->stream;
    struct stream_page page = {0};
    uint64_t corrupt_last = at;
    uint64_t last = letters->last;
    uint32_t room = MOVE_RECORDS_MAX - self->move->count;
    int error;
    uint64_t kept = at < stream->first_offset ? stream->first_offset
                                              : offset_set_skip(removal_hidden(stream), at);
    if (at < kept) {
        uint64_t gone = last < kept ? last : kept - 1;
        corrupt_last = letters->dlq_first != 0 ? at : gone;
        struct forward_target dlq = deadletter_copies(self->groups, self->hosted, letters);
        error = letters->dlq_first == 0
                    ? ERR_CORRUPT
                    : copy_read(self->groups, self->hosted, &dlq,
                                letters->dlq_first + (at - letters->first), at, &page);
        self->is_waiting = error == ERR_AGAIN;
        error = error == 0 || error == ERR_AGAIN ? error : ERR_CORRUPT;
    } else {
        uint64_t count = last - at + 1;
        error = stream_read(stream, at, count < room ? (uint32_t) count : room,
                            bytes_fit(self, PAGE_BYTES), &page, &corrupt_last);
        self->is_waiting = error == ERR_AGAIN; /* for the object store */
    }
    if (error == ERR_CORRUPT) {
        uint64_t until = corrupt_last < last ? corrupt_last : last;
        until = until < at ? at : until;
        until = until - at < MOVE_RECORDS_MAX ? until : at + MOVE_RECORDS_MAX - 1;
        return load_gone(self, letters, at, until);
    }
    if (error != 0) {
        return at;
    }
    load_page(self, letters, &page);
    at += page.count;
    stream_page_release(&page);
    return at;
}

/* Fill the batch with dying messages, lowest offset first. If some records no longer exist, that is
 * logged first, and nothing is sent. */
static void load_batch(struct loading *self)
{
    const struct dead_list *dying = &group_replicated(self->hosted->group)->dead.dying;
    DEAD_LIST_EACH (letters, dying, 0) {
        for (uint64_t at = letters->first; at <= letters->last;) {
            uint64_t next = load_some(self, letters, at);
            if (next == at || self->hosted->progress.noted != 0 ||
                self->move->count == MOVE_RECORDS_MAX ||
                self->batch.size >= bytes_fit(self, MOVE_BYTES)) {
                return;
            }
            at = next;
        }
    }
}

/* --- results --- */

static void move_failed(struct groups *groups, struct hosted *hosted, int error)
{
    struct dead_progress *progress = &hosted->progress;
    uint64_t now_ms = loop_now_ms(stream_logd(groups->stream)->loop);
    const struct group_state *state = group_replicated(hosted->group);
    group_block_dead(hosted->group, state->limits.dlq.is_on && !state->limits.dlq.park);
    agenda_add(groups, hosted);
    (*groups->count->dead_errors)++;
    progress->error = error;
    progress->lacks_room = error == ERR_STORAGE_FULL && state->dead.dying.count != 0;
    if (!retry_later(&progress->retry, now_ms)) {
        return;
    }
    const struct dead_list *dying = &state->dead.dying;
    groups_note(groups, hosted,
                &(struct event){.type = RAILGUN__EVENT__TYPE__DLQ_ERROR,
                                .first = dead_list_lowest(dying),
                                .last = dying->count > 0 ? dead_list_from(dying, 0)->last : 0,
                                .count = dying->total,
                                .detail = span_of(err_name(error))});
    log_warn("the dead-letter stream does not take messages",
             "log_group=%" PRIu64 " group=%" PRIu64 " error=%s messages=%" PRIu64
             " action=\"tried again; %s\"",
             groups->stream->log_group, state->id, err_name(error), dying->total,
             state->limits.dlq.park ? "the group continues" : "the group waits");
}

static void move_succeeded(struct groups *groups, struct hosted *hosted)
{
    retry_reset(&hosted->progress.retry);
    hosted->progress.lacks_room = false;
    hosted->progress.error = 0;
    group_block_dead(hosted->group, false);
    groups->flush_now = true;
    groups_touched(groups, hosted);
}

static void moved_tell(struct groups *groups, struct hosted *hosted, uint64_t first, uint64_t last)
{
    const struct dead_letters *letters =
        dead_list_find(&group_replicated(hosted->group)->dead.dying, first);
    *groups->count->dead += last - first + 1;
    groups_note(groups, hosted,
                &(struct event){
                    .type = RAILGUN__EVENT__TYPE__DEAD_LETTER,
                    .first = first,
                    .last = last,
                    .count = last - first + 1,
                    .detail = span_of(letters != NULL ? deadletter_reason(letters->reason) : "")});
}

static void move_note(struct groups *groups, struct hosted *hosted, const struct move *move,
                      const uint64_t *dlq_offsets)
{
    struct moved_view arrival = {.log_group = move->dlq_log_group,
                                 .stream_id = uuid_span(&move->dlq_id),
                                 .revision = move->logd->catalog_progress.revision,
                                 .first = move->offsets[0]};
    for (uint32_t i = 0; i < move->count;) {
        uint32_t run = 1;
        while (i + run < move->count && move->offsets[i + run] == move->offsets[i] + run &&
               dlq_offsets[i + run] == dlq_offsets[i] + run) {
            run++;
        }
        uint64_t first = move->offsets[i];
        moved_tell(groups, hosted, first, first + run - 1);
        group_note_moved(hosted->group, first, first + run - 1, dlq_offsets[i],
                         move->dlq_log_group);
        keep_note_inputs(groups->stream, move->group_id, first, first + run - 1);
        arrival.end = max_u64(arrival.end, dlq_offsets[i] + run);
        i += run;
    }
    keep_note_arrival(groups->stream, move->group_id, &arrival);
    hosted->progress.noted = move->offsets[0];
}

static void move_done(void *ud, int error, struct span meta, struct span body)
{
    (void) meta;
    const struct move *move = ud;
    struct stream *stream = streams_find(move->logd, move->log_group);
    struct groups *groups = stream != NULL ? stream->groups : NULL;
    struct hosted *hosted = groups != NULL ? groups_find(groups, move->group_id) : NULL;
    uint64_t offsets[MOVE_RECORDS_MAX];
    if (hosted == NULL || hosted->progress.move != move) {
        return;
    }
    hosted->progress.move = NULL;
    if (error != 0 || body.size != move->count * sizeof(*offsets)) {
        move_failed(groups, hosted, error != 0 ? error : ERR_PROTOCOL);
        logd_flush_at(move->logd, stream, hosted->progress.retry.at_ms);
        return;
    }
    for (uint32_t i = 0; i < move->count; i++) {
        offsets[i] = bytes_get_u64(body.data + i * sizeof(*offsets));
    }
    move_note(groups, hosted, move, offsets);
    move_succeeded(groups, hosted);
}

static void move_send(struct loading *loading)
{
    struct payload *payload = payload_copy(buf_span(&loading->batch));
    if (payload == NULL) {
        mem_free(loading->move);
        move_failed(loading->groups, loading->hosted, ERR_NO_MEMORY);
        return;
    }
    struct bus_outgoing request = {.type = RAILGUN__BUS_TYPE__BUS_LOG_BURY,
                                   .body = {payload, payload_span(payload)}};
    loading->hosted->progress.move = loading->move;
    forward_send(stream_logd(loading->groups->stream)->forwarder, loading->dlq, &request, move_done,
                 loading->move);
    payload_unref(&payload);
}

/* --- turns --- */

/* Returns false if another node must answer first. */
static bool move_begin(struct groups *groups, struct hosted *hosted, struct forward_target dlq)
{
    struct origin_room room;
    struct loading loading = {
        .groups = groups,
        .hosted = hosted,
        .dlq = dlq,
        .origin = origin_of(groups, hosted, &room),
        .move = MEM_NEW(struct move),
    };
    struct move *move = loading.move;
    move->logd = groups->stream->logd;
    move->log_group = groups->stream->log_group;
    move->dlq_log_group = dlq_log_group(&dlq);
    move->dlq_id = dlq_id(&dlq);
    move->group_id = group_replicated(hosted->group)->id;
    load_batch(&loading);
    bool is_waiting = loading.is_waiting && move->count == 0 && hosted->progress.noted == 0;
    if (hosted->progress.noted != 0) {
        mem_free(move);
        move_succeeded(groups, hosted);
    } else if (move->count == 0) {
        mem_free(move);
        if (!is_waiting) {
            move_failed(groups, hosted, ERR_IO);
        }
    } else {
        move_send(&loading);
    }
    buf_release(&loading.batch);
    return !is_waiting;
}

uint64_t deadletter_move(struct groups *groups, struct hosted *hosted, uint64_t now_ms)
{
    struct logd *logd = stream_logd(groups->stream);
    struct dead_progress *progress = &hosted->progress;
    if (progress->move != NULL || progress->noted != 0 || logd->draining ||
        !stream_is_open(groups->stream)) {
        return UINT64_MAX;
    }
    if (now_ms < progress->retry.at_ms) {
        return progress->retry.at_ms;
    }
    if (!logd_has_read_catalog(logd)) {
        return now_ms + RETRY_MS_MIN; /* the dead-letter stream may be deleted by now */
    }
    struct forward_target dlq = dlq_find(groups, hosted);
    if (!dlq_exists(&dlq) || dlq.here == groups->stream) {
        move_failed(groups, hosted, dlq_exists(&dlq) ? ERR_BAD_CONFIG : ERR_NOT_FOUND);
    } else if (!move_begin(groups, hosted, dlq)) {
        return UINT64_MAX;
    }
    return progress->move != NULL || progress->noted != 0 ? UINT64_MAX : progress->retry.at_ms;
}
