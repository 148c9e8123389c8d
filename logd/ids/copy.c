/* ids_copy: see the header. Owns the copied runs until they belong to a stream. A row is one value
 * of the tables in run.h: its part (4 bytes, little-endian), its size (4), and the value. Part 0 is
 * the run's head; then follow the pieces of the filter, and the blocks. */
#include "logd/ids/copy.h"

#include "common/base/bytes.h"
#include "common/store/bdb.h"
#include "logd/base/core.h"
#include "logd/ids/cold.h"
#include "logd/ids/files.h"
#include "logd/ids/run.h"

enum { ROW_HEAD_BYTES = 8, COPY_BYTES = 256 << 10 };

void ids_place_append(const struct ids_place_view *place, uint32_t field, struct buf *out)
{
    size_t packed = pb_begin(out, field);
    VIEW_WRITE(out, ids_place, WITH(run, place->run), WITH(part, place->part),
               WITH(forgotten, place->forgotten), WITH(below, place->below));
    pb_end(out, packed);
}

/* End the daemon if the database has failed. */
static int check(struct ids_pool *pool, int error)
{
    if (error != 0 && error != ERR_BAD_FORMAT) {
        logd_fail(pool->logd, "database failed", err_name(error));
    }
    return error;
}

/* --- the node that has the IDs --- */

uint32_t ids_run_parts(const struct ids_run *run)
{
    return 1 + ids_filter_pieces(run) + (UINT32_C(1) << run->bits);
}

int ids_row_append(struct ids *ids, const struct ids_run *run, uint32_t part, struct buf *out)
{
    struct ids_pool *pool = ids->pool;
    uint32_t pieces = ids_filter_pieces(run);
    uint8_t key[IDS_RUN_KEY_SIZE];
    int error = 0;
    if (part == 0) {
        ids_head_encode(run, IDS_RUN_COPIED, &pool->block);
    } else if (part > pieces) {
        error = bdb_get(pool->blocks, NULL,
                        ids_run_key(key, ids->of.log_group, run->number, part - pieces - 1),
                        &pool->block);
    }
    if (error != 0) {
        return error == ERR_NOT_FOUND ? 0 : error; /* empty blocks are not stored */
    }
    struct span value =
        part == 0 || part > pieces ? buf_span(&pool->block) : ids_filter_piece(run, part - 1);
    uint8_t *head = buf_reserve(out, ROW_HEAD_BYTES);
    bytes_put_u32(head, part);
    bytes_put_u32(head + 4, (uint32_t) value.size);
    buf_advance(out, ROW_HEAD_BYTES);
    buf_append(out, value);
    return 0;
}

int ids_copy_read(struct ids *ids, uint64_t first_offset, struct ids_place_view *place,
                  struct buf *out, bool *ret_is_last)
{
    *ret_is_last = false;
    place->below = place->below != 0 ? place->below : first_offset;
    if (ids_keep_below(ids, place->below) != 0 && ids->keep_target != 0) { /* it needs no files */
        return 0;
    }
    if (place->run == 0 && place->part == 0) {
        place->forgotten = ids->cold_forgotten;
    }
    if (place->forgotten != ids->cold_forgotten) {
        return ERR_AGAIN;
    }
    LIST_EACH (const struct ids_run, run, &ids->runs, link) {
        if (run->number < place->run) {
            continue;
        }
        uint32_t parts = ids_run_parts(run);
        place->part = run->number == place->run ? place->part : 0;
        place->run = run->number;
        for (; place->part < parts; place->part++) {
            if (out->size >= COPY_BYTES) {
                return 0;
            }
            int error = ids_row_append(ids, run, place->part, out);
            if (error != 0) {
                return check(ids->pool, error);
            }
        }
        place->run++;
        place->part = 0;
    }
    *ret_is_last = true;
    return 0;
}

/* --- the other node --- */

/* Returns the newest copied run of the log group, or of all if `log_group` is 0. Returns NULL if
 * there is none. */
static struct ids_run *copied_find(struct ids_pool *pool, uint64_t log_group)
{
    for (struct list *node = pool->copied.previous; node != &pool->copied; node = node->previous) {
        struct ids_run *run = LIST_ENTRY(node, struct ids_run, link);
        if (log_group == 0 || run->log_group == log_group) {
            return run;
        }
    }
    return NULL;
}

/* Returns NULL if the head is not valid. */
static struct ids_run *copied_add(struct ids_pool *pool, uint64_t log_group, struct span head)
{
    /* Older versions send the last row of a piece again in the next piece. */
    struct ids_run *run = copied_find(pool, log_group);
    if (run != NULL) {
        ids_head_encode(run, IDS_RUN_COPIED, &pool->block);
        if (span_equal(head, buf_span(&pool->block))) {
            return run;
        }
    }
    run = MEM_NEW(struct ids_run);
    enum ids_run_state state;
    list_init(&run->link);
    if (!ids_head_decode(head, run, &state) || state != IDS_RUN_COPIED) {
        ids_run_free(run);
        return NULL;
    }
    run->filter = mem_new(run->filter_bytes);
    run->log_group = log_group;
    run->number = pool->next_copied++;
    list_push_back(&pool->copied, &run->link);
    return run;
}

/* Store the first row, and advance. */
static int row_write(struct ids_pool *pool, struct bdb_txn *txn, uint64_t log_group,
                     struct span *rows)
{
    if (rows->size < ROW_HEAD_BYTES ||
        bytes_get_u32(rows->data + 4) > rows->size - ROW_HEAD_BYTES) {
        return ERR_BAD_FORMAT;
    }
    uint32_t part = bytes_get_u32(rows->data);
    struct span value = span_make(rows->data + ROW_HEAD_BYTES, bytes_get_u32(rows->data + 4));
    *rows = span_make(value.data + value.size, rows->size - ROW_HEAD_BYTES - value.size);
    const struct ids_run *run =
        part == 0 ? copied_add(pool, log_group, value) : copied_find(pool, log_group);
    if (run == NULL || part > ids_filter_pieces(run) + (UINT32_C(1) << run->bits)) {
        return ERR_BAD_FORMAT;
    }
    uint32_t pieces = ids_filter_pieces(run);
    bool is_block = part > pieces;
    if (part != 0 && !is_block) {
        struct span piece = ids_filter_piece(run, part - 1);
        if (value.size != piece.size) {
            return ERR_BAD_FORMAT;
        }
        memcpy(run->filter + (piece.data - run->filter), value.data, value.size);
    }
    uint8_t key[IDS_RUN_KEY_SIZE];
    return bdb_put(is_block ? pool->blocks : pool->runs, txn,
                   ids_run_key(key, log_group, run->number, is_block ? part - pieces - 1 : part),
                   value);
}

int ids_copy_write(struct ids_pool *pool, uint64_t log_group, struct span rows)
{
    struct bdb_txn *txn = NULL;
    int error = bdb_begin(pool->bdb, &txn);
    while (error == 0 && rows.size != 0) {
        error = row_write(pool, txn, log_group, &rows);
    }
    error = error == 0 ? bdb_commit(&txn) : error;
    bdb_abort(&txn);
    return check(pool, error);
}

int ids_copy_save(struct ids_pool *pool)
{
    bool has_changed = !list_is_empty(&pool->copied) || !list_is_empty(&pool->drops);
    return has_changed ? check(pool, bdb_checkpoint(pool->bdb)) : 0;
}

static int head_write(struct ids_pool *pool, struct bdb_txn *txn, uint64_t log_group,
                      const struct ids_run *run, enum ids_run_state state)
{
    uint8_t key[IDS_RUN_KEY_SIZE];
    ids_head_encode(run, state, &pool->block);
    return bdb_put(pool->runs, txn, ids_run_key(key, log_group, run->number, 0),
                   buf_span(&pool->block));
}

int ids_rows_restore(struct ids_pool *pool, uint64_t log_group, uint64_t number, struct span rows)
{
    struct bdb_txn *txn = NULL;
    INVARIANT(list_is_empty(&pool->copied));
    pool->next_copied = number;
    int error = bdb_begin(pool->bdb, &txn);
    while (error == 0 && rows.size != 0) {
        error = row_write(pool, txn, log_group, &rows);
    }
    LIST_EACH (struct ids_run, run, &pool->copied, link) {
        error = error == 0 ? head_write(pool, txn, log_group, run, IDS_RUN_COMPLETE) : error;
        ids_run_free(run);
    }
    error = error == 0 ? bdb_commit(&txn) : error;
    bdb_abort(&txn);
    return error;
}

/* Write the state of the copied runs of this log group. Log group 0 stands for all. */
static int copied_write(struct ids_pool *pool, struct bdb_txn *txn, uint64_t log_group,
                        enum ids_run_state state)
{
    int error = 0;
    LIST_EACH (const struct ids_run, run, &pool->copied, link) {
        if (error == 0 && (log_group == 0 || run->log_group == log_group)) {
            error = head_write(pool, txn, run->log_group, run, state);
        }
    }
    return error;
}

int ids_copy_drop(struct ids_pool *pool, uint64_t log_group)
{
    struct bdb_txn *txn = NULL;
    struct ids_run *run = copied_find(pool, log_group);
    if (run == NULL) {
        return 0;
    }
    int error = bdb_begin(pool->bdb, &txn);
    error = error == 0 ? copied_write(pool, txn, log_group, IDS_RUN_DELETING) : error;
    error = error == 0 ? bdb_commit(&txn) : error;
    bdb_abort(&txn);
    for (; run != NULL; run = copied_find(pool, log_group)) {
        ids_run_discard(pool, run->log_group, run);
    }
    return check(pool, error);
}

/* Replace the stream's runs in the database by the copied ones, in one transaction. */
static int replace_runs(struct ids *ids)
{
    struct ids_pool *pool = ids->pool;
    __attribute__((cleanup(bdb_abort))) struct bdb_txn *txn = NULL;
    int error = bdb_begin(pool->bdb, &txn);
    if (error != 0) {
        return error;
    }
    LIST_EACH (const struct ids_run, run, &ids->runs, link) {
        error = head_write(pool, txn, ids->of.log_group, run, IDS_RUN_DELETING);
        if (error != 0) {
            return error;
        }
    }
    error = copied_write(pool, txn, ids->of.log_group, IDS_RUN_COMPLETE);
    return error != 0 ? error : bdb_commit(&txn);
}

int ids_copy_take(struct ids *ids)
{
    struct ids_pool *pool = ids->pool;
    uint64_t log_group = ids->of.log_group;
    if (copied_find(pool, log_group) == NULL) {
        return 0;
    }
    int error = replace_runs(ids);
    if (error != 0) {
        return check(pool, error);
    }
    ids_cold_drop_all(ids);
    ids->cold_upto = 0;
    LIST_EACH (struct ids_run, run, &pool->copied, link) {
        if (run->log_group == log_group) {
            list_remove(&run->link);
            ids_run_add(ids, run);
        }
    }
    (void) ids_files_want(ids, ids->cold_upto); /* nothing waits for them */
    /* the stream numbers its next runs after these, so later copies begin far above */
    pool->next_copied = ((pool->next_copied >> 32) + 1) << 32;
    ids_account(ids);
    return 0;
}
