/* database: see the header. Owns the Berkeley DB environment and the list of streams of the current
 * sweep (a pass that saves what was unsaved at its start). A stream and its groups are always
 * saved in one transaction, with the index of the last entry applied to them. Must never hold the
 * only copy of anything: the journal can restore all of it. */
#include "logd/recovery/database.h"

#include "common/base/bytes.h"
#include "common/base/str.h"
#include "common/run/loop_chores.h"
#include "common/run/stint.h"
#include "common/run/turns.h"
#include "common/store/bdb.h"
#include "logd/cluster/removed.h"
#include "logd/consumers/groups.h"
#include "logd/stream/group_index.h"
#include "logd/ids/import.h"
#include "logd/ids/origins.h"
#include "logd/stream/peaks.h"
#include "logd/stream/repeats.h"
#include "logd/stream/rereader.h"
#include "logd/recovery/db_writer.h"
#include "logd/recovery/release.h"

enum {
    STATE_STREAMS_PER_TXN = 128,
    STATE_STREAMS_PER_SAVE = 8 * STATE_STREAMS_PER_TXN,
    STATE_KEY_SIZE = 16,
    STATE_HEAVY_BYTES = 1 << 20,  /* see database_pause */
    STATE_LIGHT_BYTES = 1024,     /* a save of this size is always worth it */
    STATE_LOG_PER_BYTE = 4,       /* for each further byte, the log must grow by so many */
    STATE_PARTIAL_SWEEPS_MAX = 9, /* in a row */
    STATE_WIPEABLE_TABLES = 2,    /* the first ones of database_tables */
};

static const uint64_t WIPE_FLAG = UINT64_C(1) << 63; /* marks the numbers of database_wipe */

/* A save goes through these stages. Each step hands at most one transaction to the writer. */
enum stage { STAGE_IDLE, STAGE_CONTROL, STAGE_REVISION, STAGE_SWEEP, STAGE_CHECKPOINT, STAGE_WIPE };

struct database {
    struct logd *logd;
    struct bdb *bdb;
    struct db_writer *writer;
    struct bdb_table *streams;
    struct bdb_table *groups;
    struct bdb_table *applied;
    struct list sweep; /* streams that were unsaved when the sweep began, and still are */
    uint64_t sweep_position;
    uint64_t next_sweep_ms;
    uint64_t saved_position;
    uint64_t revision;
    uint64_t revision_saved;
    uint64_t revision_written; /* perhaps without a checkpoint */
    bool is_sweeping;
    bool is_hurried;         /* begin a sweep even if nothing is unsaved */
    unsigned partial_sweeps; /* since the last one that has left out no stream */
    uint64_t sweeps_begun;
    uint64_t sweeps_done;
    uint64_t wipe_sweep;  /* a wipe is to follow this sweep */
    uint64_t wiped_sweep; /* the last sweep that a complete wipe has followed */
    int wipe_result;      /* of the last step; the writer's thread sets it */
    int wipe_error;       /* why the last wipe has failed; 0: it has not */
    int load_error;       /* error of a visit; needed because bdb_walk does not return it */
    struct buf value;
    struct buf forgotten;  /* keys of streams whose rows are to be deleted */
    uint64_t urgent_sweep; /* the last number that database_hurry has returned */
    struct chore rest;     /* goes on with the save when a transaction is written */
    enum stage stage;
    unsigned streams_left; /* that this stage may still save */
    uint64_t began_ms;     /* of this save */
};

static bool database_save_rest(void *ud);

static const char *const database_tables[] = {"streams", "groups", "applied",
                                              "idruns",  "ids", /* see ids/cold.h */
                                              NULL};

static int database_get_number(struct database *self, const char *name, uint64_t *ret_number)
{
    int error = bdb_get(self->applied, NULL, span_of(name), &self->value);
    if (error == ERR_NOT_FOUND || (error == 0 && self->value.size != 8)) {
        *ret_number = 0;
        return 0;
    }
    if (error == 0) {
        *ret_number = bytes_get_u64(self->value.data);
    }
    return error;
}

static void database_put_number(struct database *self, const char *name, uint64_t number)
{
    uint8_t bytes[8];
    bytes_put_u64(bytes, number);
    db_writer_put(self->writer, self->applied, span_of(name), span_make(bytes, sizeof(bytes)));
}

int database_open(struct logd *logd, const char *dir, uint64_t cache_bytes, bool *ret_rebuilt,
                  struct database **ret_database)
{
    struct database *self = MEM_NEW(struct database);
    self->logd = logd;
    list_init(&self->sweep);
    chore_init(&self->rest, database_save_rest, self);
    const char *path = STR_FORMAT(4100, "%s/db", dir); /* data_dir has at most 4,000 characters */
    int error = bdb_open_wipeable(path, cache_bytes, database_tables, STATE_WIPEABLE_TABLES,
                                  ret_rebuilt, &self->bdb);
    /* Without a database, logd could not start, and so could never make room. */
    while (error == ERR_STORAGE_FULL && journal_give_room(STR_FORMAT(4100, "%s/journal", dir))) {
        error = bdb_open_wipeable(path, cache_bytes, database_tables, STATE_WIPEABLE_TABLES,
                                  ret_rebuilt, &self->bdb);
    }
    if (error == 0) {
        self->writer = db_writer_new(self->bdb, logd->loop, &self->rest);
        error = self->writer != NULL ? 0 : ERR_NO_MEMORY;
    }
    if (error == 0) {
        self->streams = bdb_table(self->bdb, "streams");
        self->groups = bdb_table(self->bdb, "groups");
        self->applied = bdb_table(self->bdb, "applied");
        error = database_get_number(self, "position", &self->saved_position);
    }
    if (error == 0) {
        error = database_get_number(self, "revision", &self->revision);
        self->revision_saved = self->revision;
        self->revision_written = self->revision;
    }
    if (error != 0) {
        log_error("the database cannot be opened",
                  "dir=%s error=%s reason=\"%s\" action=\"not started\" remedy=\"%s\"", path,
                  err_name(error), err_reason(error),
                  error == ERR_BAD_FORMAT ? "remove the file DB_CONFIG"
                                          : "remove the cause, or move the folder away: it is "
                                            "rebuilt from the journal");
        database_close(&self);
        return error;
    }
    *ret_database = self;
    return 0;
}

void database_close(struct database **self)
{
    if (*self == NULL) {
        return;
    }
    db_writer_destroy(&(*self)->writer);
    chore_stop(&(*self)->rest);
    bdb_close(&(*self)->bdb);
    buf_release(&(*self)->value);
    buf_release(&(*self)->forgotten);
    MEM_FREE(*self);
}

struct bdb *database_bdb(const struct database *self)
{
    return self->bdb;
}

uint64_t database_saved_position(const struct database *self)
{
    return self->saved_position;
}

uint64_t database_revision(const struct database *self)
{
    return self->revision;
}

void database_set_revision(struct database *self, uint64_t revision)
{
    self->revision = revision;
}

struct span database_suspects(struct database *self)
{
    int error = bdb_get(self->applied, NULL, span_of("suspects"), &self->value);
    return error == 0 ? buf_span(&self->value) : (struct span){0}; /* they are only hints */
}

static void database_put_suspects(struct database *self)
{
    LOCAL_BUF(suspects);
    rereader_save(self->logd->rereader, &suspects);
    if (suspects.size != 0) {
        db_writer_put(self->writer, self->applied, span_of("suspects"), buf_span(&suspects));
    } else {
        db_writer_delete(self->writer, self->applied, span_of("suspects"));
    }
}

/* --- loading --- */

/* Add one mark of the timeline. Returns 0 or ERR_BAD_FORMAT. */
static int database_decode_mark(struct stream *stream, struct span value)
{
    struct clock_mark_view view;
    int error = clock_mark_view_read(value, &view);
    struct timeline_mark mark = {.at_us = view.at_us,
                                 .steady_us = view.steady_us,
                                 .is_slow = view.slow,
                                 .is_thinned = view.thinned};
    timeline_restore(&stream->timeline, &mark);
    return error;
}

/* Read the parts of a StreamState that other modules own. Returns false if a part is damaged. */
static bool decode_parts(struct stream *stream, struct stream_state_view *state, struct span value)
{
    if (outbox_read(&stream->outbox, value) != 0 || received_read(&stream->received, value) != 0 ||
        repeats_load(stream, value) != 0) {
        return false;
    }
    for (struct span item; view_next_bytes(&state->clock, &item);) {
        if (database_decode_mark(stream, item) != 0) {
            return false;
        }
    }
    for (struct span item; view_next_bytes(&state->producers, &item);) {
        stream->origins = stream->origins != NULL ? stream->origins : origins_new();
        if (origins_read(stream->origins, item) != 0) {
            return false;
        }
    }
    return shipped_read(&stream->shipped, state->shipped) == 0 &&
           removal_load(stream, state) == 0 && producer_txns_load(stream, state) == 0;
}

int database_decode_stream(struct stream *stream, struct span value)
{
    timeline_release(&stream->timeline);
    producer_txns_release(stream);
    origins_destroy(&stream->origins);
    shipped_release(&stream->shipped);
    struct stream_state_view state;
    int error = view_read_strictly(&stream_state_view_type, VIEW_STRICT_MESSAGES, value, &state);
    stream->applied_saved = state.has_applied_index ? state.applied_index : stream->applied_saved;
    stream->next_offset = state.has_next_offset ? state.next_offset : stream->next_offset;
    stream->last_ts_us = state.has_last_ts_us ? state.last_ts_us : stream->last_ts_us;
    stream->first_offset = state.has_first_offset ? state.first_offset : stream->first_offset;
    stream->state_index = state.has_state_index ? state.state_index : stream->state_index;
    stream_load_clock(stream, &state);
    copy_load(stream, state.copy);
    erasure_load(stream, &state);
    stream->frozen_index = state.frozen_index;
    if (state.has_last_id) {
        buf_set(&stream->last_id, state.last_id);
    }
    if (error != 0 || !decode_parts(stream, &state, value) || stream->first_offset == 0 ||
        stream->next_offset < stream->first_offset) {
        return ERR_BAD_FORMAT;
    }
    stream->applied_index = stream->applied_saved;
    stream->ts_us = stream->last_ts_us;
    error = state.config.size != 0 ? stream_take_config(stream, state.config) : 0;
    peaks_read(stream, value);
    size_load(stream, state.sizes);
    groups_load_idle(stream->groups, state.idle);
    if (error == 0 && state.has_ids_forgotten) {
        stream_begin_ids(stream, 0);
    }
    if (error == 0 && stream->ids != NULL) {
        ids_import_salt(stream->ids, copy_info_view(state.copy).ids, false);
        ids_load(stream->ids, state.ids_from, state.ids_forgotten, state.ids_forgotten_rows);
    }
    return error;
}

/* Is this the state of a replica that this disk has removed? That of a deleted stream is still
 * needed, to erase its objects in the store. */
static bool is_removed(const struct logd *logd, uint64_t log_group, struct span value)
{
    uint32_t removed = removed_upto(logd, log_group);
    return removed != 0 && stream_state_view(value).incarnation <= removed &&
           !entry_config_view(stream_state_view(value).config).deleted;
}

static int database_visit_stream(void *ud, struct span key, struct span value)
{
    struct database *self = ud;
    if (key.size != 8) {
        self->load_error = ERR_BAD_FORMAT;
    } else if (!is_removed(self->logd, bytes_get_big_u64(key.data), value)) {
        struct stream *stream = streams_get_or_make(self->logd, bytes_get_big_u64(key.data));
        stream->incarnation = stream_state_view(value).incarnation;
        stream->ship.checked_repairs = stream_state_view(value).checked_repairs;
        self->load_error = database_decode_stream(stream, value);
    } else {
        database_forget(self, bytes_get_big_u64(key.data));
    }
    return self->load_error;
}

static int database_read_group(struct database *self, struct span key, struct span value)
{
    if (key.size != STATE_KEY_SIZE) {
        return ERR_BAD_FORMAT;
    }
    struct stream *stream = streams_find(self->logd, bytes_get_big_u64(key.data));
    if (stream == NULL || stream->groups == NULL) {
        return 0; /* left over from a deleted stream */
    }
    int error = groups_load(stream->groups, value);
    if (error == 0) {
        group_index_put(self->logd->groups, bytes_get_big_u64(key.data + 8), stream, 0);
    }
    return error;
}

static int database_visit_group(void *ud, struct span key, struct span value)
{
    struct database *self = ud;
    self->load_error = database_read_group(self, key, value);
    return self->load_error;
}

int database_load(struct database *self)
{
    int error = bdb_walk(self->streams, (struct span){0}, database_visit_stream, self);
    if (error == 0 && self->load_error == 0) {
        error = bdb_walk(self->groups, (struct span){0}, database_visit_group, self);
    }
    if (error == 0) {
        error = self->load_error;
    }
    if (error != 0 && error != ERR_CORRUPT) {
        log_error("the database cannot be read",
                  "error=%s action=\"not started; move DATA_DIR/db away: it is rebuilt from the "
                  "journal\"",
                  err_name(error));
    }
    return error;
}

/* --- what has to be saved --- */

void database_forget(struct database *self, uint64_t log_group)
{
    bytes_put_big_u64(buf_reserve(&self->forgotten, sizeof(log_group)), log_group);
    buf_advance(&self->forgotten, sizeof(log_group));
}

static uint64_t database_demand_sweep(struct database *self)
{
    self->is_hurried = true;
    self->next_sweep_ms = 0;
    self->urgent_sweep = self->sweeps_begun + 1;
    return self->urgent_sweep;
}

uint64_t database_hurry(struct database *self)
{
    logd_start_saving(self->logd);
    return database_demand_sweep(self);
}

uint64_t database_wipe(struct database *self)
{
    self->wipe_sweep = database_hurry(self);
    return self->wipe_sweep | WIPE_FLAG;
}

bool database_has_saved(const struct database *self, uint64_t number)
{
    return ((number & WIPE_FLAG) != 0 ? self->wiped_sweep : self->sweeps_done) >=
           (number & ~WIPE_FLAG);
}

bool database_has_stream(struct database *self, const struct stream *stream)
{
    return stream->unsaved == STREAM_SAVED && db_writer_finish(self->writer) == 0;
}

bool database_is_dirty(const struct database *self)
{
    return !list_is_empty(&self->logd->unsaved_control) ||
           !list_is_empty(&self->logd->unsaved_offsets) || self->is_sweeping || self->is_hurried ||
           self->revision != self->revision_saved || self->forgotten.size != 0 ||
           self->wiped_sweep < self->wipe_sweep;
}

/* --- saving --- */

struct database_group_save {
    struct database *database;
    struct stream *stream;
};

static int database_save_group(void *ud, uint64_t group_id, bool dropped, struct span value)
{
    struct database_group_save *save = ud;
    uint8_t key[STATE_KEY_SIZE];
    bytes_put_big_u64(key, save->stream->log_group);
    bytes_put_big_u64(key + 8, group_id);
    struct span key_span = span_make(key, sizeof(key));
    if (dropped) {
        db_writer_delete(save->database->writer, save->database->groups, key_span);
    } else if (value.size >= STATE_HEAVY_BYTES) {
        db_writer_move(save->database->writer, save->database->groups, key_span,
                       groups_saved_state(save->stream->groups));
    } else {
        db_writer_put(save->database->writer, save->database->groups, key_span, value);
    }
    return 0;
}

static int database_drop_group(void *ud, struct span key, struct span value)
{
    struct database *self = ud;
    (void) value;
    db_writer_delete(self->writer, self->groups, key);
    return 0;
}

/* Delete the rows of some forgotten streams. */
static int database_drop_forgotten(struct database *self)
{
    struct buf *keys = &self->forgotten;
    int error = 0;
    for (unsigned i = 0; error == 0 && i < STATE_STREAMS_PER_TXN && keys->size != 0; i++) {
        keys->size -= sizeof(uint64_t);
        struct span key = span_make(keys->data + keys->size, sizeof(uint64_t));
        error = bdb_walk(self->groups, key, database_drop_group, self);
        db_writer_delete(self->writer, self->streams, key);
    }
    if (keys->size == 0) {
        buf_release(keys);
    }
    return error == 0 ? db_writer_start(self->writer, false) : error;
}

void database_encode_stream(const struct stream *stream, struct buf *out)
{
    LOCAL_BUF(copy);
    VIEW_WRITE(out, stream_state, .config = buf_span(&stream->config),
               WITH(applied_index, stream->applied_index), WITH(next_offset, stream->next_offset),
               WITH(last_ts_us, stream->last_ts_us), WITH(first_offset, stream->first_offset),
               .last_id = buf_span(&stream->last_id), .state_index = stream->state_index,
               .off_us = stream->clock.off_us, .copy = copy_save(stream, &copy));
    if (stream->ids != NULL) {
        pb_append_varint(out, STREAM_STATE__IDS_FORGOTTEN, ids_forgotten_below(stream->ids));
        VIEW_WRITE(out, stream_state, .ids_forgotten_rows = ids_forgotten_rows(stream->ids));
    }
    for (size_t i = 0; i < stream->timeline.count; i++) {
        const struct timeline_mark *mark = &stream->timeline.marks[i];
        VIEW_WRITE(out, stream_state,
                   WITH_MESSAGE(clock, clock_mark, WITH(at_us, mark->at_us),
                                WITH(steady_us, mark->steady_us), WITH(slow, mark->is_slow),
                                WITH(thinned, mark->is_thinned)));
    }
    if (stream->origins != NULL) {
        origins_write(stream->origins, STREAM_STATE__PRODUCERS, out);
    }
    shipped_write(&stream->shipped, out);
    received_write(&stream->received, out);
    removal_save(stream, out);
    erasure_save(stream, out);
    VIEW_WRITE(out, stream_state, .frozen_index = stream->frozen_index);
    producer_txns_save(stream, out);
}

static int database_save_stream(struct database *self, struct stream *stream, uint64_t *ret_bytes)
{
    uint8_t key[8];
    bytes_put_big_u64(key, stream->log_group);
    struct buf *value = &self->value;
    db_writer_reuse(self->writer, value);
    database_encode_stream(stream, value);
    outbox_write(&stream->outbox, true, value);
    repeats_save(stream, value);
    peaks_write(stream, value);
    size_save(stream, value);
    groups_save_idle(stream->groups, value);
    stream_save_clock(stream, value);
    VIEW_WRITE(value, stream_state, .incarnation = stream->incarnation,
               .erased_here = stream->erasure.here,
               .checked_repairs = stream->ship.missing == NULL ? stream->ship.checked_repairs : 0);
    /* IDs are not part of a snapshot: they are only valid together with the runs in this
     * database */
    if (stream->ids != NULL) {
        pb_append_varint(value, STREAM_STATE__IDS_FROM, ids_from(stream->ids));
    }
    *ret_bytes = value->size;
    if (value->size >= STATE_HEAVY_BYTES) {
        db_writer_lend(self->writer, self->streams, span_make(key, sizeof(key)), value);
    } else {
        db_writer_put(self->writer, self->streams, span_make(key, sizeof(key)), buf_span(value));
    }
    int error = 0;
    if (stream_is_deleted(stream) || stream->groups_replaced) {
        stream->groups_replaced = false;
        error = bdb_walk(self->groups, span_make(key, sizeof(key)), database_drop_group, self);
    }
    if (error == 0 && stream->groups != NULL) {
        struct database_group_save save = {self, stream};
        error = groups_save(stream->groups, database_save_group, &save);
    }
    return error;
}

/* Decide when the stream, which was just saved, is saved again. Its log must grow in proportion to
 * what was written. It also waits one second for each STATE_HEAVY_BYTES of its groups and its
 * outbox. Nothing is lost: the journal has everything. */
static void database_pause(struct stream *stream, uint64_t own_bytes, uint64_t now_ms)
{
    uint64_t groups = stream->groups == NULL ? 0 : groups_saved_bytes(stream->groups);
    uint64_t bytes = groups + own_bytes;
    stream->save_debt = (bytes - min_u64(bytes, STATE_LIGHT_BYTES)) * STATE_LOG_PER_BYTE;
    stream->save_at_ms = now_ms + (groups + stream->outbox.bytes) / STATE_HEAVY_BYTES * 1000;
}

/* Move the streams that must not be saved yet to `aside`. */
static void database_set_aside(struct list *unsaved, uint64_t now_ms, struct list *aside)
{
    LIST_EACH (struct stream, stream, unsaved, unsaved_link) {
        if (stream->save_at_ms > now_ms || stream->save_debt != 0) {
            list_move_back(aside, &stream->unsaved_link);
        }
    }
}

/* Save some streams from the front of the list. */
static int database_save_list(struct database *self, struct list *unsaved)
{
    struct stint stint = stint_begin();
    unsigned count = 0;
    LIST_POP_EACH (struct stream, stream, unsaved, unsaved_link) {
        stream->unsaved = STREAM_SAVED;
        stream->in_sweep = false;
        uint64_t bytes;
        int error = database_save_stream(self, stream, &bytes);
        if (error != 0) {
            return error;
        }
        database_pause(stream, bytes, self->began_ms);
        if (--self->streams_left == 0 || ++count == STATE_STREAMS_PER_TXN || stint_is_over(stint)) {
            break;
        }
    }
    (*self->logd->count.saves)++;
    return db_writer_start(self->writer, false);
}

static int database_save_control(struct database *self)
{
    struct list *unsaved = &self->logd->unsaved_control;
    struct list aside;
    list_init(&aside);
    database_set_aside(unsaved, self->began_ms, &aside);
    int error = list_is_empty(unsaved) ? 0 : database_save_list(self, unsaved);
    if (list_is_empty(unsaved)) {
        self->logd->unsaved_bytes = 0;
    }
    if (list_is_empty(unsaved) || self->streams_left == 0) {
        self->stage = STAGE_REVISION;
    }
    list_move_all(unsaved, &aside);
    return error;
}

/* A partial sweep leaves out the streams that are not worth saving yet, so the saved position
 * stays. */
static void database_begin_sweep(struct database *self)
{
    struct list *sources[] = {&self->logd->unsaved_control, &self->logd->unsaved_offsets};
    bool takes_all = self->is_hurried || self->partial_sweeps == STATE_PARTIAL_SWEEPS_MAX;
    self->is_sweeping = true;
    self->is_hurried = false;
    self->sweeps_begun++;
    for (unsigned i = 0; i < 2; i++) {
        LIST_EACH (struct stream, stream, sources[i], unsaved_link) {
            if (takes_all || stream->save_debt == 0) {
                stream->in_sweep = true;
                list_move_back(&self->sweep, &stream->unsaved_link);
            }
        }
    }
    bool is_partial = !list_is_empty(sources[0]) || !list_is_empty(sources[1]);
    self->partial_sweeps = is_partial ? self->partial_sweeps + 1 : 0;
    self->sweep_position = is_partial ? self->saved_position
                                      : max_u64(self->saved_position, self->logd->applied_position);
}

/* Do not wait for the next sweep: a logd that starts without raftd serves no stream that has
 * changed after this revision. */
static int database_write_revision(struct database *self, bool with_checkpoint)
{
    database_put_number(self, "revision", self->revision);
    self->revision_written = self->revision;
    return db_writer_start(self->writer, with_checkpoint);
}

static int database_sweep(struct database *self)
{
    if (!self->is_sweeping && self->began_ms >= self->next_sweep_ms && database_is_dirty(self)) {
        database_begin_sweep(self);
        self->next_sweep_ms = self->began_ms + self->logd->options.checkpoint_ms;
    }
    if (self->is_sweeping && list_is_empty(&self->sweep)) {
        self->stage = STAGE_CHECKPOINT;
        database_put_number(self, "position", self->sweep_position);
        if (self->logd->rereader != NULL) {
            database_put_suspects(self);
        }
        return database_write_revision(self, true);
    }
    if (self->is_sweeping && self->streams_left != 0) {
        return database_save_list(self, &self->sweep);
    }
    self->stage = STAGE_IDLE;
    return 0;
}

/* Everything below sweep_position is on stable storage. */
static void database_end_sweep(struct database *self)
{
    self->stage = STAGE_IDLE;
    self->is_sweeping = false;
    self->sweeps_done = self->sweeps_begun;
    self->saved_position = self->sweep_position;
    self->revision_saved = self->revision_written;
    (*self->logd->count.checkpoints)++;
    if (self->wiped_sweep < self->wipe_sweep && self->wipe_sweep <= self->sweeps_done) {
        self->stage = STAGE_WIPE;
        self->wipe_result = ERR_AGAIN;
    }
    release_note(self->logd->release);
}

/* Hand the next step of the wipe to the writer, or end the wipe. Nothing is saved meanwhile. After
 * an error, the next sweep begins the wipe again. */
static void database_continue_wipe(struct database *self)
{
    int error = self->wipe_result;
    if (error == ERR_AGAIN) {
        db_writer_wipe(self->writer, &self->wipe_result);
        return;
    }
    if (error == 0) {
        self->wiped_sweep = self->sweeps_done;
    } else if (error != self->wipe_error) {
        log_warn("old values cannot be erased from the database",
                 "error=%s reason=\"%s\" action=\"trying again after each checkpoint\"",
                 err_name(error), err_reason(error));
    }
    self->wipe_error = error;
    self->stage = STAGE_IDLE;
}

static bool database_lacks_room(const struct database *self)
{
    return !bdb_has_room(self->bdb, !database_has_saved(self, self->urgent_sweep));
}

static int database_step(struct database *self)
{
    int error = db_writer_finish(self->writer);
    if (error != 0) {
        return error;
    }
    if (self->stage == STAGE_CHECKPOINT) {
        database_end_sweep(self);
        return 0;
    }
    if (self->stage == STAGE_WIPE) {
        database_continue_wipe(self);
        return 0;
    }
    if (database_has_saved(self, self->urgent_sweep) && database_lacks_room(self)) {
        self->stage = STAGE_IDLE; /* the reserved space is for urgent saves, which make room */
        return 0;
    }
    if (self->forgotten.size != 0) { /* a new replica may have the key of a forgotten one */
        return database_drop_forgotten(self);
    }
    if (self->stage == STAGE_CONTROL) {
        return database_save_control(self);
    }
    if (self->stage == STAGE_REVISION) {
        self->stage = STAGE_SWEEP;
        self->streams_left = STATE_STREAMS_PER_SAVE;
        return self->revision != self->revision_written ? database_write_revision(self, false) : 0;
    }
    return database_sweep(self);
}

/* Take steps until the writer has work. */
static int database_save_some(struct database *self)
{
    TURN_JOB("saving the database");
    int error = 0;
    while (error == 0 && self->stage != STAGE_IDLE && !bdb_is_lent(self->bdb)) {
        error = database_step(self);
    }
    return error;
}

static bool database_save_rest(void *ud)
{
    struct database *self = ud;
    int error = self->logd->failed ? 0 : database_save_some(self);
    if (error != 0) {
        logd_fail(self->logd, "database failed", err_name(error));
    }
    return false;
}

int database_save(struct database *self, uint64_t now_ms)
{
    if (!database_is_dirty(self)) {
        return 0;
    }
    if (self->stage != STAGE_IDLE || database_lacks_room(self)) {
        self->logd->unsaved_bytes = 0; /* do not try again at once; the journal has everything */
        return 0;
    }
    self->stage = STAGE_CONTROL;
    self->streams_left = STATE_STREAMS_PER_SAVE;
    self->began_ms = now_ms;
    return database_save_some(self);
}

int database_save_all(struct database *self)
{
    int error = 0;
    uint64_t number = database_demand_sweep(self);
    while (error == 0 && !database_has_saved(self, number)) {
        self->stage = self->stage != STAGE_IDLE ? self->stage : STAGE_REVISION;
        error = database_step(self);
    }
    return error;
}
