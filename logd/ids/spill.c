/* ids_spill: writes runs of message IDs to the database and deletes them, a few blocks each turn.
 * Owns the run being written; its IDs stay in memory until it is complete. */

#include "common/base/bytes.h"
#include "common/run/turns.h"
#include "common/store/bdb.h"
#include "logd/base/core.h"
#include "logd/ids/cold.h"
#include "logd/ids/files.h"
#include "logd/ids/run.h"

enum {
    SPILL_IDS_MIN = 64, /* with fewer IDs, a run would hardly save memory */
    SPILL_IDS_MAX = 256 << 10,
    SPILL_BLOCK_IDS = 100,
    SPILL_BLOCKS_PER_TURN = 64,
    SPILL_PREFETCH_IDS = 16,
    SPILL_AHEAD = 2, /* IDs to write to the database for each new one in memory */
    FILTER_PIECE = 64 << 10,
    HEAD_VERSION = 1,
    HEAD_SIZE = 32 + 16 * (IDS_RUN_STEPS + 1),
};

struct spill {
    struct ids *ids;
    struct ids_run *run;
    struct ids_entry *entries;
    uint32_t *order;  /* the entries sorted by block */
    uint32_t *starts; /* start of each block in `order`, and the end */
    uint32_t block;   /* the next block to write */
    uint64_t end;     /* place in the queue after the last entry */
};

struct ids_drop {
    struct list link;
    uint64_t log_group;
    uint64_t number;
    uint32_t block;
    uint32_t blocks;
    uint32_t pieces;
    struct buf head;
};

/* --- the head --- */

void ids_head_encode(const struct ids_run *run, enum ids_run_state state, struct buf *out)
{
    uint8_t head[HEAD_SIZE] = {HEAD_VERSION, (uint8_t) state, (uint8_t) run->bits};
    bytes_put_u64(head + 8, run->count);
    bytes_put_u64(head + 16, run->upto);
    bytes_put_u64(head + 24, run->filter_bytes);
    for (size_t i = 0; i <= IDS_RUN_STEPS; i++) {
        bytes_put_u64(head + 32 + 16 * i, run->steps[i].offset);
        bytes_put_u64(head + 40 + 16 * i, run->steps[i].ts_us);
    }
    buf_reset(out);
    buf_append(out, span_make(head, sizeof(head)));
}

bool ids_head_decode(struct span head, struct ids_run *run, enum ids_run_state *ret_state)
{
    if (head.size != HEAD_SIZE || head.data[0] != HEAD_VERSION || head.data[1] > IDS_RUN_COPIED ||
        head.data[2] > 31) {
        return false;
    }
    *ret_state = (enum ids_run_state) head.data[1];
    run->bits = head.data[2];
    run->count = bytes_get_u64(head.data + 8);
    run->upto = bytes_get_u64(head.data + 16);
    run->filter_bytes = bytes_get_u64(head.data + 24);
    for (size_t i = 0; i <= IDS_RUN_STEPS; i++) {
        run->steps[i].offset = bytes_get_u64(head.data + 32 + 16 * i);
        run->steps[i].ts_us = bytes_get_u64(head.data + 40 + 16 * i);
    }
    return run->count <= SPILL_IDS_MAX && run->filter_bytes == ids_filter_bytes(run->count) &&
           UINT32_C(1) << run->bits <= run->count / (SPILL_BLOCK_IDS / 2) + 1;
}

uint32_t ids_filter_pieces(const struct ids_run *run)
{
    return (uint32_t) ((run->filter_bytes + FILTER_PIECE - 1) / FILTER_PIECE);
}

struct span ids_filter_piece(const struct ids_run *run, uint32_t piece)
{
    size_t at = (size_t) piece * FILTER_PIECE;
    size_t rest = run->filter_bytes - at;
    return span_make(run->filter + at, rest < FILTER_PIECE ? rest : (size_t) FILTER_PIECE);
}

/* --- lists --- */

void ids_run_add(struct ids *ids, struct ids_run *run)
{
    list_push_back(&ids->runs, &run->link);
    ids->cold_count += ids_run_alive(run);
    ids->cold_memory += sizeof(*run) + run->filter_bytes;
    ids->pool->cold_memory += sizeof(*run) + run->filter_bytes;
    ids->cold_upto = run->upto > ids->cold_upto ? run->upto : ids->cold_upto;
    ids->next_run = run->number >= ids->next_run ? run->number + 1 : ids->next_run;
}

static void drop_add(struct ids_pool *pool, uint64_t log_group, const struct ids_run *run)
{
    struct ids_drop *drop = MEM_NEW(struct ids_drop);
    ids_files_delete(pool->files, log_group, run);
    drop->log_group = log_group;
    drop->number = run->number;
    drop->blocks = UINT32_C(1) << run->bits;
    drop->pieces = ids_filter_pieces(run);
    ids_head_encode(run, IDS_RUN_DELETING, &drop->head);
    list_push_back(&pool->drops, &drop->link);
    if (pool->logd->recovered) {
        loop_wake(pool->logd->loop);
    }
}

void ids_run_discard(struct ids_pool *pool, uint64_t log_group, struct ids_run *run)
{
    drop_add(pool, log_group, run);
    ids_run_free(run);
}

static void drop_free(struct ids_drop *drop)
{
    list_remove(&drop->link);
    buf_release(&drop->head);
    mem_free(drop);
}

void ids_run_drop(struct ids *ids, struct ids_run *run)
{
    drop_add(ids->pool, ids->of.log_group, run);
    ids->cold_count -= ids_run_alive(run);
    ids->cold_memory -= sizeof(*run) + run->filter_bytes;
    ids->pool->cold_memory -= sizeof(*run) + run->filter_bytes;
    ids_run_free(run);
}

/* --- writing --- */

static void spill_free(struct ids_pool *pool)
{
    struct spill *spill = pool->spill;
    mem_free(spill->entries);
    mem_free(spill->order);
    mem_free(spill->starts);
    MEM_FREE(pool->spill);
}

void ids_spill_cancel(struct ids *ids)
{
    struct ids_pool *pool = ids->pool;
    if (pool->spill == NULL || pool->spill->ids != ids) {
        return;
    }
    struct ids_run *run = pool->spill->run;
    drop_add(pool, ids->of.log_group, run);
    ids_run_free(run);
    spill_free(pool);
}

/* Collect the oldest committed IDs of records below `upto`, in order. */
static uint32_t spill_gather(struct spill *spill, uint64_t upto)
{
    struct ids *ids = spill->ids;
    uint64_t committed = *ids->of.next_offset;
    uint64_t cursor = 0;
    uint64_t place = 0;
    uint32_t count = 0;
    uint64_t most = ids_hot_count(ids->hot);
    most = most < SPILL_IDS_MAX ? most : (uint64_t) SPILL_IDS_MAX;
    struct ids_entry entry;
    spill->entries = mem_new_array(most, sizeof(*spill->entries));
    while (count < most && ids_hot_next(ids->hot, &cursor, &entry) && entry.offset < committed &&
           (entry.offset < upto || count < most / 2)) {
        spill->entries[count++] = entry;
        place = cursor;
        if (entry.offset >= spill->run->upto) {
            spill->run->upto = entry.offset + 1;
        }
    }
    spill->end = place;
    return count;
}

static void spill_sort(struct spill *spill, uint32_t count)
{
    struct ids_run *run = spill->run;
    uint32_t blocks = UINT32_C(1) << run->bits;
    spill->order = mem_new_array(count, sizeof(*spill->order));
    spill->starts = mem_new_array((size_t) blocks + 2, sizeof(*spill->starts));
    for (uint32_t i = 0; i < count; i++) {
        spill->starts[ids_block_of(&spill->entries[i].key, run->bits) + 2]++;
        ids_filter_add(run->filter, run->filter_bytes, &spill->entries[i].key);
    }
    for (uint32_t i = 2; i < blocks + 2; i++) {
        spill->starts[i] += spill->starts[i - 1];
    }
    for (uint32_t i = 0; i < count; i++) {
        spill->order[spill->starts[ids_block_of(&spill->entries[i].key, run->bits) + 1]++] = i;
    }
}

/* A repeated message moves its old ID behind newer ones, and so does a mirror: compare all. */
static void run_set_steps(struct ids_run *run, const struct ids_entry *entries)
{
    struct ids_step low = {entries[0].offset, entries[0].ts_us};
    struct ids_step high = {0, entries[0].ts_us};
    const struct ids_entry *each = entries;
    for (size_t i = 1; i <= IDS_RUN_STEPS; i++) {
        for (; each < entries + run->count * i / IDS_RUN_STEPS; each++) {
            low.offset = min_u64(low.offset, each->offset);
            low.ts_us = min_u64(low.ts_us, each->ts_us);
            high.offset = max_u64(high.offset, each->offset);
            high.ts_us = max_u64(high.ts_us, each->ts_us);
        }
        run->steps[i] = high;
    }
    run->steps[0] = low;
}

bool ids_cold_begin(struct ids *ids, uint64_t upto)
{
    struct ids_pool *pool = ids->pool;
    if (pool->spill != NULL || pool->bdb == NULL) {
        return false;
    }
    struct spill *spill = MEM_NEW(struct spill);
    struct ids_run *run = MEM_NEW(struct ids_run);
    list_init(&run->link);
    run->number = ids->next_run;
    spill->ids = ids;
    spill->run = run;
    pool->spill = spill;
    uint32_t count = spill_gather(spill, upto);
    if (count == 0 || (count < SPILL_IDS_MIN && upto == UINT64_MAX)) {
        ids_run_free(run);
        spill_free(pool);
        return false;
    }
    ids->next_run++;
    run->count = count;
    while ((UINT32_C(1) << run->bits) * SPILL_BLOCK_IDS < count) {
        run->bits++;
    }
    run->filter_bytes = ids_filter_bytes(count);
    run->filter = mem_new(run->filter_bytes);
    run_set_steps(run, spill->entries);
    spill_sort(spill, count);
    return true;
}

static int spill_put_head(struct ids_pool *pool, struct bdb_txn *txn, enum ids_run_state state)
{
    const struct spill *spill = pool->spill;
    uint8_t key[IDS_RUN_KEY_SIZE];
    uint64_t log_group = spill->ids->of.log_group;
    ids_head_encode(spill->run, state, &pool->block);
    return bdb_put(pool->runs, txn, ids_run_key(key, log_group, spill->run->number, 0),
                   buf_span(&pool->block));
}

static int spill_put_filter(struct ids_pool *pool, struct bdb_txn *txn)
{
    const struct ids_run *run = pool->spill->run;
    uint64_t log_group = pool->spill->ids->of.log_group;
    int error = 0;
    for (uint32_t i = 0; error == 0 && i < ids_filter_pieces(run); i++) {
        uint8_t key[IDS_RUN_KEY_SIZE];
        error = bdb_put(pool->runs, txn, ids_run_key(key, log_group, run->number, i + 1),
                        ids_filter_piece(run, i));
    }
    return error;
}

static int spill_put_block(struct ids_pool *pool, struct bdb_txn *txn, uint32_t block)
{
    const struct spill *spill = pool->spill;
    uint8_t key[IDS_RUN_KEY_SIZE];
    buf_reset(&pool->block);
    for (uint32_t i = spill->starts[block]; i < spill->starts[block + 1]; i++) {
        if (i + SPILL_PREFETCH_IDS < spill->run->count) { /* may lie in two cache lines */
            const struct ids_entry *ahead = &spill->entries[spill->order[i + SPILL_PREFETCH_IDS]];
            __builtin_prefetch(ahead);
            __builtin_prefetch(&ahead->ts_us);
        }
        ids_block_append(&pool->block, &spill->entries[spill->order[i]]);
    }
    if (pool->block.size == 0) {
        return 0;
    }
    uint64_t log_group = spill->ids->of.log_group;
    return bdb_put(pool->blocks, txn, ids_run_key(key, log_group, spill->run->number, block),
                   buf_span(&pool->block));
}

static int spill_write(struct ids_pool *pool, struct bdb_txn *txn, uint64_t blocks)
{
    struct spill *spill = pool->spill;
    uint32_t all = UINT32_C(1) << spill->run->bits;
    int error = spill->block == 0 ? spill_put_head(pool, txn, IDS_RUN_WRITING) : 0;
    for (uint64_t i = 0; error == 0 && i < blocks && spill->block < all; i++) {
        error = spill_put_block(pool, txn, spill->block++);
    }
    if (error == 0 && spill->block == all) {
        error = spill_put_filter(pool, txn);
        error = error == 0 ? spill_put_head(pool, txn, IDS_RUN_COMPLETE) : error;
    }
    return error;
}

/* The run is complete: remove its IDs from memory. */
static void spill_end(struct ids_pool *pool)
{
    struct spill *spill = pool->spill;
    struct ids *ids = spill->ids;
    ids_run_add(ids, spill->run);
    ids_hot_pop_to(ids->hot, spill->end);
    if (ids->keep_target != 0) {
        (void) ids_files_want(ids, ids->cold_upto); /* ids_keep_below waits for it */
    }
    spill_free(pool);
    ids_account(ids);
    if (pool->logd->recovered) {
        ids->of.mark_unsaved(ids->of.stream);
    }
}

/* Write the next blocks. Returns 0, or an error of the database. */
static int spill_step(struct ids_pool *pool, uint64_t blocks)
{
    struct bdb_txn *txn = NULL;
    int error = bdb_begin(pool->bdb, &txn);
    if (error == 0) {
        error = spill_write(pool, txn, blocks);
    }
    if (error == 0) {
        error = bdb_commit(&txn);
    }
    if (error != 0) {
        bdb_abort(&txn);
        return error;
    }
    if (pool->spill->block == UINT32_C(1) << pool->spill->run->bits) {
        spill_end(pool);
    }
    return 0;
}

/* --- deleting --- */

static int drop_delete(struct ids_pool *pool, struct bdb_txn *txn, struct ids_drop *drop)
{
    uint8_t key[IDS_RUN_KEY_SIZE];
    int error = 0;
    if (drop->block == 0) {
        error = bdb_put(pool->runs, txn, ids_run_key(key, drop->log_group, drop->number, 0),
                        buf_span(&drop->head));
    }
    for (unsigned i = 0; error == 0 && i < SPILL_BLOCKS_PER_TURN && drop->block < drop->blocks;
         i++) {
        error = bdb_delete(pool->blocks, txn,
                           ids_run_key(key, drop->log_group, drop->number, drop->block++));
    }
    for (uint32_t i = drop->pieces + 1; error == 0 && drop->block == drop->blocks && i > 0; i--) {
        error = bdb_delete(pool->runs, txn, ids_run_key(key, drop->log_group, drop->number, i - 1));
    }
    return error;
}

bool ids_cold_is_dropping(struct ids_pool *pool, uint64_t log_group)
{
    LIST_EACH (const struct ids_drop, drop, &pool->drops, link) {
        if (drop->log_group == log_group) {
            return true;
        }
    }
    return false;
}

static int drop_step(struct ids_pool *pool)
{
    struct ids_drop *drop = LIST_ENTRY(pool->drops.next, struct ids_drop, link);
    struct bdb_txn *txn = NULL;
    int error = bdb_begin(pool->bdb, &txn);
    if (error == 0) {
        error = drop_delete(pool, txn, drop);
    }
    if (error == 0) {
        error = bdb_commit(&txn);
    }
    if (error != 0) {
        bdb_abort(&txn);
    } else if (drop->block == drop->blocks) {
        drop_free(drop);
    }
    return error;
}

/* --- turns --- */

/* Begin a run for the stream with the most IDs in memory; streams that block the release of journal
 * files come first. */
static bool pool_begin_spill(struct ids_pool *pool)
{
    bool is_over = ids_pool_is_over(pool);
    struct ids *best = NULL;
    LIST_EACH (struct ids, ids, &pool->members, pool_link) {
        if (ids->keep_target != 0) {
            best = ids;
            break;
        }
        if (is_over && (best == NULL || ids_hot_count(ids->hot) > ids_hot_count(best->hot))) {
            best = ids;
        }
    }
    return best != NULL &&
           ids_cold_begin(best, best->keep_target != 0 ? best->keep_target : UINT64_MAX);
}

static bool database_turn(struct ids_pool *pool)
{
    int error = 0;
    if (pool->bdb == NULL) {
        return false;
    }
    uint64_t blocks = SPILL_BLOCKS_PER_TURN + pool->put * SPILL_AHEAD / SPILL_BLOCK_IDS;
    pool->put = 0;
    /* Journal files may wait for a run. The journal wakes the loop when there is space again. */
    bool is_urgent =
        pool->wants_spill || (pool->spill != NULL && pool->spill->ids->keep_target != 0);
    if ((pool->spill != NULL || !list_is_empty(&pool->drops)) &&
        !bdb_has_room(pool->bdb, is_urgent)) {
        return false;
    }
    bool is_free = !bdb_is_lent(pool->bdb); /* otherwise its return wakes the loop */
    if (is_free && pool->spill != NULL) {
        error = spill_step(pool, blocks);
    } else if (is_free && !list_is_empty(&pool->drops)) {
        error = drop_step(pool);
    }
    if (error != 0) {
        logd_fail(pool->logd, "database failed", err_name(error));
        return false;
    }
    if (pool->spill == NULL && (ids_pool_is_over(pool) || pool->wants_spill)) {
        pool->wants_spill = false;
        (void) pool_begin_spill(pool); /* fails if there are too few IDs */
    }
    return is_free && (pool->spill != NULL || !list_is_empty(&pool->drops));
}

bool ids_cold_turn(struct ids_pool *pool)
{
    TURN_JOB("moving message IDs to disk");
    bool is_busy = database_turn(pool);
    return ids_files_turn(pool->files) || is_busy;
}

int ids_cold_relieve(struct ids_pool *pool)
{
    int error = 0;
    while (error == 0 && ids_pool_is_over(pool) && bdb_has_room(pool->bdb, false) &&
           pool_begin_spill(pool)) {
        while (error == 0 && pool->spill != NULL && bdb_has_room(pool->bdb, false)) {
            error = spill_step(pool, SPILL_BLOCKS_PER_TURN);
        }
        if (pool->spill != NULL) {
            ids_spill_cancel(pool->spill->ids);
        }
    }
    return error;
}

int ids_keep_below(struct ids *self, uint64_t offset)
{
    struct ids_entry entry;
    if (!ids_hot_first(self->hot, &entry) || entry.offset >= offset) {
        self->keep_target = 0;
        return ids_files_want(self, offset) ? 0 : ERR_AGAIN;
    }
    uint64_t next_offset = *self->of.next_offset;
    self->keep_target = offset < next_offset ? offset : next_offset;
    self->pool->wants_spill = true;
    loop_wake(self->pool->logd->loop);
    return ERR_AGAIN;
}

/* --- loading --- */

struct loading {
    struct ids_pool *pool;
    struct hash64 *members; /* struct ids by log group */
    struct ids *ids;        /* owner of the current run; NULL: the run is not needed */
    struct ids_run *run;
    enum ids_run_state state;
    uint64_t log_group;
    size_t filled; /* bytes of the filter that were read */
};

/* All parts of the current run are read: keep the run if it is complete, else delete it. */
static void loading_end(struct loading *self)
{
    struct ids_run *run = self->run;
    if (run == NULL) {
        return;
    }
    bool is_whole = run->filter != NULL && self->filled == run->filter_bytes;
    run->has_file = ids_files_has(self->pool->files, self->log_group, run);
    if (is_whole && self->state == IDS_RUN_COMPLETE && self->ids != NULL) {
        ids_run_add(self->ids, run);
        self->run = NULL;
        return;
    }
    uint64_t *next = self->ids != NULL ? &self->ids->next_run : &self->pool->first_run;
    *next = run->number >= *next ? run->number + 1 : *next;
    if (is_whole) {
        /* The run was copied from another node. Its state is COMPLETE if a recovery gave it to the
         * stream, but logd died before it saved the stream. This recovery can do so again. */
        run->log_group = self->log_group;
        list_push_back(&self->pool->copied, &run->link);
    } else {
        drop_add(self->pool, self->log_group, run);
        ids_run_free(run);
    }
    self->run = NULL;
}

static int loading_visit(void *ud, struct span key, struct span value)
{
    struct loading *self = ud;
    if (key.size != IDS_RUN_KEY_SIZE) {
        return 0;
    }
    uint64_t log_group = bytes_get_big_u64(key.data);
    uint64_t number = bytes_get_big_u64(key.data + 8);
    bool is_head = key.data[16] == 0 && key.data[17] == 0 && key.data[18] == 0 && key.data[19] == 0;
    if (is_head) {
        loading_end(self);
        self->ids = hash64_get(self->members, log_group);
        self->log_group = log_group;
        self->filled = 0;
        self->run = MEM_NEW(struct ids_run);
        list_init(&self->run->link);
        self->run->number = number;
        self->state = IDS_RUN_DELETING;
        if (number >= self->pool->next_copied) {
            self->pool->next_copied = ((number >> 32) + 1) << 32;
        }
        if (!ids_head_decode(value, self->run, &self->state)) {
            self->ids = NULL;
            self->run->bits = 0;
            self->run->filter_bytes = 0;
        } else if (self->state == IDS_RUN_COMPLETE || self->state == IDS_RUN_COPIED) {
            self->run->filter = mem_new(self->run->filter_bytes);
        }
        return 0;
    }
    struct ids_run *run = self->run;
    if (run != NULL && run->filter != NULL && log_group == self->log_group &&
        number == run->number && value.size <= run->filter_bytes - self->filled) {
        memcpy(run->filter + self->filled, value.data, value.size);
        self->filled += value.size;
    }
    return 0;
}

int ids_cold_load(struct ids_pool *pool, struct bdb *bdb)
{
    struct loading loading = {.pool = pool, .members = hash64_new()};
    LIST_EACH (struct ids, ids, &pool->members, pool_link) {
        /* no group is in this table twice */
        (void) hash64_put(loading.members, ids->of.log_group, ids);
    }
    pool->bdb = bdb;
    pool->runs = bdb_table(bdb, "idruns");
    pool->blocks = bdb_table(bdb, "ids");
    int error = ids_files_restore(pool->files);
    pool->next_copied = UINT64_C(1) << 32;
    error = error == 0 ? bdb_walk(pool->runs, (struct span){0}, loading_visit, &loading) : error;
    loading_end(&loading);
    hash64_destroy(&loading.members);
    LIST_EACH (struct ids, each, &pool->members, pool_link) {
        ids_account(each);
        (void) ids_files_want(each, each->cold_upto); /* an earlier release has written none */
    }
    return error;
}

void ids_cold_pool_release(struct ids_pool *pool)
{
    INVARIANT(pool->spill == NULL);
    while (!list_is_empty(&pool->copied)) {
        ids_run_free(LIST_ENTRY(pool->copied.next, struct ids_run, link));
    }
    while (!list_is_empty(&pool->drops)) { /* the deletion continues after the next start */
        drop_free(LIST_ENTRY(pool->drops.next, struct ids_drop, link));
    }
    buf_release(&pool->block);
}
