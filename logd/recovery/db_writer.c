/* db_writer: see the header. Owns the thread and the changes of one transaction. Its thread must
 * never touch a stream. */
#include "logd/recovery/db_writer.h"

#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/run/loop_chores.h"
#include "common/run/workers.h"

struct change {
    struct list link;
    struct bdb_table *table;
    struct buf key;
    struct buf value;
    bool deletes;
    bool is_lent;
};

struct db_writer {
    struct bdb *bdb;
    struct loop *loop;
    struct chore *then;
    struct workers *workers;
    struct work work;
    /* While the database is lent, these belong to the thread: */
    struct list changes;
    struct buf spare; /* see db_writer_lend */
    struct bdb_txn *txn;
    bool with_checkpoint;
    int *wipe_result; /* not NULL: the work is a step of a wipe */
    int error;
};

static void change_free(struct change *self)
{
    buf_release(&self->key);
    buf_release(&self->value);
    mem_free(self);
}

/* Both are empty afterwards, and only `to` has memory. */
static void take_larger(struct buf *to, struct buf *from)
{
    if (from->capacity > to->capacity) {
        struct buf smaller = *to;
        *to = *from;
        *from = smaller;
    }
    buf_reset(to);
    buf_release(from);
}

/* @thread any */
static void write_changes(struct db_writer *self)
{
    int error = 0;
    LIST_POP_EACH (struct change, change, &self->changes, link) {
        struct span key = buf_span(&change->key);
        if (error == 0) {
            error = change->deletes
                        ? bdb_delete(change->table, self->txn, key)
                        : bdb_put(change->table, self->txn, key, buf_span(&change->value));
        }
        if (change->is_lent) {
            take_larger(&self->spare, &change->value);
        }
        change_free(change);
    }
    if (error == 0) {
        error = self->with_checkpoint ? bdb_commit_durably(&self->txn) : bdb_commit(&self->txn);
    }
    bdb_abort(&self->txn);
    self->error = error;
}

/* @thread any */
static void run_work(void *ud)
{
    struct db_writer *self = ud;
    if (self->wipe_result != NULL) {
        *self->wipe_result = bdb_wipe_step(self->bdb);
        self->wipe_result = NULL;
    } else {
        write_changes(self);
    }
}

static void wait_for_thread(void *ud)
{
    struct db_writer *self = ud;
    workers_finish(self->workers, &self->work);
    chore_start(loop_chores(self->loop), self->then);
}

static void on_written(void *ud)
{
    struct db_writer *self = ud;
    bdb_take_back(self->bdb);
}

struct db_writer *db_writer_new(struct bdb *bdb, struct loop *loop, struct chore *then)
{
    struct workers *workers =
        workers_new(&(struct workers_options){.name = "database", .count = 1, .loop = loop});
    if (workers == NULL) {
        return NULL;
    }
    struct db_writer *self = MEM_NEW(struct db_writer);
    *self = (struct db_writer){.bdb = bdb, .loop = loop, .then = then, .workers = workers};
    self->work = (struct work){.run = run_work, .done = on_written, .ud = self};
    list_init(&self->changes);
    return self;
}

void db_writer_destroy(struct db_writer **self)
{
    if (*self == NULL) {
        return;
    }
    bdb_take_back((*self)->bdb);
    workers_destroy(&(*self)->workers);
    LIST_POP_EACH (struct change, change, &(*self)->changes, link) {
        change_free(change);
    }
    buf_release(&(*self)->spare);
    MEM_FREE(*self);
}

static struct change *add_change(struct db_writer *self, struct bdb_table *table, struct span key)
{
    INVARIANT(!bdb_is_lent(self->bdb));
    struct change *change = MEM_NEW(struct change);
    change->table = table;
    buf_append(&change->key, key);
    list_push_back(&self->changes, &change->link);
    return change;
}

void db_writer_put(struct db_writer *self, struct bdb_table *table, struct span key,
                   struct span value)
{
    buf_append(&add_change(self, table, key)->value, value);
}

void db_writer_move(struct db_writer *self, struct bdb_table *table, struct span key,
                    struct buf *value)
{
    add_change(self, table, key)->value = *value;
    *value = (struct buf){0};
}

void db_writer_lend(struct db_writer *self, struct bdb_table *table, struct span key,
                    struct buf *value)
{
    db_writer_move(self, table, key, value);
    LIST_ENTRY(self->changes.previous, struct change, link)->is_lent = true;
}

void db_writer_reuse(struct db_writer *self, struct buf *value)
{
    INVARIANT(!bdb_is_lent(self->bdb));
    take_larger(value, &self->spare);
}

void db_writer_delete(struct db_writer *self, struct bdb_table *table, struct span key)
{
    add_change(self, table, key)->deletes = true;
}

int db_writer_start(struct db_writer *self, bool with_checkpoint)
{
    int error = bdb_begin(self->bdb, &self->txn);
    if (error == 0) {
        self->with_checkpoint = with_checkpoint;
        bdb_lend(self->bdb, wait_for_thread, self);
        workers_add(self->workers, &self->work);
    }
    return error;
}

void db_writer_wipe(struct db_writer *self, int *ret_result)
{
    bdb_take_back(self->bdb);
    self->wipe_result = ret_result;
    bdb_lend(self->bdb, wait_for_thread, self);
    workers_add(self->workers, &self->work);
}

int db_writer_finish(struct db_writer *self)
{
    bdb_take_back(self->bdb);
    return self->error;
}
