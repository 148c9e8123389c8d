/* catalog_store: see the header. Owns the database and the changes that wait for a commit.
 * Decides nothing: it writes what the catalogue reports. */
#include "raftd/catalog/store.h"

#include <inttypes.h>

#include "common/access/users.h"
#include "common/base/bytes.h"
#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/store/bdb.h"
#include "common/wire/catalog.view.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "raftd/spec/queues.h"

enum { STORE_CLEAR_BATCH = 1000, STORE_USERS_SLACK = 64 << 10, STORE_CHANGE_BYTES = 1024 };

enum catalog_store_table {
    STORE_STREAMS,   /* key -> CatalogStream */
    STORE_GROUPS,    /* key -> CatalogGroup */
    STORE_EXCHANGES, /* key -> CatalogExchange */
    /* "/roster/KEY" -> CatalogRoster, and "/users/N" -> CatalogChanges: the first row has all
     * users, the others have later changes. The file keeps its old name "endpoints", or an upgrade
     * would have to rebuild the database. */
    STORE_OTHERS,
    STORE_STATE, /* "state" -> CatalogState, with the applied index */
    STORE_TABLE_COUNT
};
static const char *const catalog_store_names[STORE_TABLE_COUNT + 1] = {
    "streams", "groups", "exchanges", "endpoints", "state", NULL};
static const char CATALOG_STORE_STATE_KEY[] = "state";
static const char CATALOG_STORE_USERS_KEY[] = "/users/";
static const char CATALOG_STORE_ROSTER_KEY[] = "/roster/";

struct catalog_store {
    struct bdb *bdb;
    struct bdb_table *tables[STORE_TABLE_COUNT];
    struct bdb_txn *txn;     /* open during a commit, and after a failed one */
    struct buf rows;         /* uncommitted: see struct catalog_store_row */
    uint64_t pending;        /* uncommitted changes */
    uint64_t logged_bytes;   /* of the rows that were written since the last checkpoint */
    uint64_t saved_revision; /* the revision of the last commit */
    int error;               /* first error since the last commit */
    struct buf packed;       /* scratch */
    struct buf key;          /* scratch */
    uint64_t user_rows;
    uint64_t user_bytes;     /* of these rows */
    struct buf user_changes; /* uncommitted, as fields of CatalogChanges */
    bool users_are_replaced;
    /* The objects whose long bindings have changed. The commit makes their rows. */
    struct hash64 *rebound_streams; /* a copy of each log group, by that number */
    struct hash *rebound_exchanges; /* a copy of each key, by that key */
    uint64_t rebound_bytes;         /* of their bindings */
};

int catalog_store_open(const char *dir, uint64_t cache_bytes, bool *ret_rebuilt,
                       struct catalog_store **ret_store)
{
    struct catalog_store *self = MEM_NEW(struct catalog_store);
    bool rebuilt = false;
    self->rebound_streams = hash64_new();
    self->rebound_exchanges = hash_new();
    int error = bdb_open(dir, cache_bytes, catalog_store_names, &rebuilt, &self->bdb);
    for (unsigned i = 0; error == 0 && i < STORE_TABLE_COUNT; i++) {
        self->tables[i] = bdb_table(self->bdb, catalog_store_names[i]);
    }
    if (error != 0) {
        catalog_store_close(&self);
        return error;
    }
    *ret_rebuilt = rebuilt;
    *ret_store = self;
    return 0;
}

void catalog_store_close(struct catalog_store **self)
{
    if (*self == NULL) {
        return;
    }
    bdb_abort(&(*self)->txn);
    bdb_close(&(*self)->bdb);
    buf_release(&(*self)->rows);
    buf_release(&(*self)->packed);
    buf_release(&(*self)->key);
    buf_release(&(*self)->user_changes);
    hash64_destroy_all(&(*self)->rebound_streams);
    hash_destroy_all(&(*self)->rebound_exchanges);
    MEM_FREE(*self);
}

/* --- loading --- */

struct catalog_store_loading {
    struct catalog_store *store;
    struct catalog *catalog;
    int (*restore)(struct catalog *catalog, struct span message); /* NULL: the key decides */
    int error;
};

static int catalog_store_load_one(void *ud, struct span key, struct span value)
{
    struct catalog_store_loading *loading = (struct catalog_store_loading *) ud;
    if (loading->restore != NULL) {
        loading->error = loading->restore(loading->catalog, value);
    } else if (span_begins_with(key, span_of(CATALOG_STORE_USERS_KEY))) {
        loading->store->user_rows++;
        loading->store->user_bytes += value.size;
        loading->error = catalog_restore_users(loading->catalog, value);
    } else if (span_begins_with(key, span_of(CATALOG_STORE_ROSTER_KEY))) {
        loading->error = catalog_restore_roster(loading->catalog, value);
    } else {
        loading->error = ERR_BAD_FORMAT;
    }
    return loading->error;
}

int catalog_store_load(struct catalog_store *self, struct catalog *catalog)
{
    /* The state must be last: it sets the revision, and after that nothing can be restored. */
    static int (*const restores[STORE_TABLE_COUNT])(struct catalog *, struct span) = {
        catalog_restore_stream, catalog_restore_group, catalog_restore_exchange, NULL,
        catalog_restore_state};
    for (unsigned i = 0; i < STORE_TABLE_COUNT; i++) {
        struct catalog_store_loading loading = {self, catalog, restores[i], 0};
        int error = bdb_walk(self->tables[i], span_of(""), catalog_store_load_one, &loading);
        if (error != 0 || loading.error != 0) {
            return error != 0 ? error : loading.error;
        }
    }
    bool has_objects = catalog_stream_count(catalog) != 0 || catalog_deleted_count(catalog) != 0 ||
                       catalog_group_count(catalog) != 0 || catalog_exchange_count(catalog) != 0 ||
                       self->user_rows != 0;
    if (catalog_revision(catalog) == 0 && has_objects) {
        return ERR_BAD_FORMAT; /* objects without a revision */
    }
    self->saved_revision = catalog_revision(catalog);
    return 0;
}

/* Keys of a table. Before each key is its length, in 4 bytes. */
struct catalog_store_keys {
    struct buf keys;
    unsigned count;
};

static int catalog_store_collect(void *ud, struct span key, struct span value)
{
    (void) value;
    struct catalog_store_keys *collected = (struct catalog_store_keys *) ud;
    uint8_t size[4];
    bytes_put_u32(size, (uint32_t) key.size);
    buf_append(&collected->keys, span_make(size, sizeof(size)));
    buf_append(&collected->keys, key);
    return ++collected->count == STORE_CLEAR_BATCH;
}

static int catalog_store_delete_keys(struct catalog_store *self, struct bdb_table *table,
                                     struct span keys)
{
    struct bdb_txn *txn;
    int error = bdb_begin(self->bdb, &txn);
    if (error != 0) {
        return error;
    }
    while (error == 0 && keys.size > 0) {
        uint32_t size = bytes_get_u32(keys.data);
        error = bdb_delete(table, txn, span_make(keys.data + 4, size));
        keys = span_make(keys.data + 4 + size, keys.size - 4 - size);
    }
    if (error != 0) {
        bdb_abort(&txn);
        return error;
    }
    return bdb_commit(&txn);
}

int catalog_store_clear(struct catalog_store *self)
{
    bdb_abort(&self->txn);
    buf_release(&self->rows);
    self->pending = 0;
    self->saved_revision = 0;
    self->user_rows = 0;
    self->user_bytes = 0;
    int error = 0;
    struct catalog_store_keys collected = {0};
    /* Remove the state first: if this is interrupted, nothing is loaded from a store without a
     * state. */
    for (unsigned i = STORE_TABLE_COUNT; i-- > 0 && error == 0;) {
        do {
            buf_reset(&collected.keys);
            collected.count = 0;
            error = bdb_walk(self->tables[i], span_of(""), catalog_store_collect, &collected);
            if (error == 0) {
                error = catalog_store_delete_keys(self, self->tables[i], buf_span(&collected.keys));
            }
        } while (error == 0 && collected.count == STORE_CLEAR_BATCH);
    }
    buf_release(&collected.keys);
    return error;
}

/* --- saving --- */

/* The head of an entry in `rows`. The key and the value follow the head. */
struct catalog_store_row {
    enum catalog_store_table table;
    size_t key_size;
    size_t value_size; /* 0: delete the row */
};

/* Rows wait for the commit, so that no answer waits for the database. */
static void catalog_store_add(struct catalog_store *self, enum catalog_store_table table,
                              struct span key, struct span value)
{
    struct catalog_store_row row = {table, key.size, value.size};
    buf_append(&self->rows, span_make(&row, sizeof(row)));
    buf_append(&self->rows, key);
    buf_append(&self->rows, value);
}

static int catalog_store_save_rows(struct catalog_store *self)
{
    int error = 0;
    for (size_t at = 0; error == 0 && at < self->rows.size;) {
        struct catalog_store_row row;
        memcpy(&row, self->rows.data + at, sizeof(row));
        struct span key = span_make(self->rows.data + at + sizeof(row), row.key_size);
        struct span value = span_make(key.data + key.size, row.value_size);
        error = value.size != 0 ? bdb_put(self->tables[row.table], self->txn, key, value)
                                : bdb_delete(self->tables[row.table], self->txn, key);
        at += sizeof(row) + key.size + value.size;
    }
    buf_release(&self->rows);
    return error;
}

/* The database key of an object: its own key, or a unique one while its stream is deleted, because
 * the name can be used again. */
static struct span catalog_store_key(struct catalog_store *self, const char *key,
                                     uint64_t log_group, bool deleted)
{
    buf_set(&self->key, span_of(key));
    if (deleted) {
        buf_printf(&self->key, "@%" PRIu64, log_group); /* names contain no '@' */
    }
    return buf_span(&self->key);
}

static void catalog_store_put_stream(struct catalog_store *self,
                                     const struct catalog_stream *stream)
{
    buf_reset(&self->packed);
    catalog_stream_pack(stream, &self->packed);
    catalog_store_add(
        self, STORE_STREAMS,
        catalog_store_key(self, stream->key, stream->log_group, stream->deleted_us != 0),
        buf_span(&self->packed));
}

static void catalog_store_remove_stream(struct catalog_store *self,
                                        const struct catalog_stream *stream, bool deleted)
{
    catalog_store_add(self, STORE_STREAMS,
                      catalog_store_key(self, stream->key, stream->log_group, deleted),
                      span_of(""));
}

static void catalog_store_put_group(struct catalog_store *self, const struct catalog_group *group)
{
    const struct catalog_stream *stream = group->stream;
    buf_reset(&self->packed);
    catalog_group_pack(group, &self->packed);
    catalog_store_add(
        self, STORE_GROUPS,
        catalog_store_key(self, group->key, stream->log_group, stream->deleted_us != 0),
        buf_span(&self->packed));
}

static void catalog_store_remove_group(struct catalog_store *self,
                                       const struct catalog_group *group, bool deleted)
{
    catalog_store_add(self, STORE_GROUPS,
                      catalog_store_key(self, group->key, group->stream->log_group, deleted),
                      span_of(""));
}

/* Remove the rows of a deleted stream that is about to come back under another name. */
static void catalog_store_unname(struct catalog_store *self, const struct catalog_stream *stream)
{
    catalog_store_remove_stream(self, stream, true);
    LIST_EACH (const struct catalog_group, group, &stream->groups, link) {
        catalog_store_remove_group(self, group, true);
    }
}

/* A stream was deleted or undeleted: store it and its groups under their new keys. */
static void catalog_store_move(struct catalog_store *self, const struct catalog_stream *stream)
{
    bool was_deleted = stream->deleted_us == 0;
    catalog_store_remove_stream(self, stream, was_deleted);
    catalog_store_put_stream(self, stream);
    LIST_EACH (const struct catalog_group, group, &stream->groups, link) {
        catalog_store_remove_group(self, group, was_deleted);
        catalog_store_put_group(self, group);
    }
}

static void catalog_store_put_roster(struct catalog_store *self, struct span change)
{
    struct catalog_roster_view roster = catalog_roster_view(change);
    buf_set(&self->key, span_of(CATALOG_STORE_ROSTER_KEY));
    buf_append(&self->key, roster.key);
    catalog_store_add(self, STORE_OTHERS, buf_span(&self->key),
                      roster.version != 0 ? change : span_of(""));
}

static void catalog_store_put_exchange(struct catalog_store *self,
                                       const struct catalog_exchange *exchange)
{
    buf_reset(&self->packed);
    catalog_exchange_pack(exchange, &self->packed);
    catalog_store_add(self, STORE_EXCHANGES, span_of(exchange->key), buf_span(&self->packed));
}

static void catalog_store_note_rebound(struct catalog_store *self,
                                       const struct catalog_change *change)
{
    const struct catalog_stream *stream = change->stream;
    if (stream != NULL && hash64_get(self->rebound_streams, stream->log_group) == NULL) {
        uint64_t *log_group = mem_copy(&stream->log_group, sizeof(*log_group));
        (void) hash64_put(self->rebound_streams, *log_group, log_group); /* the key is new */
        self->rebound_bytes += spec_bindings_size(&stream->spec);
    } else if (stream == NULL &&
               hash_get(self->rebound_exchanges, span_of(change->exchange->key)) == NULL) {
        char *key = mem_strdup(change->exchange->key);
        (void) hash_put(self->rebound_exchanges, span_of(key), key); /* the key is new */
        self->rebound_bytes += spec_bindings_size(&change->exchange->spec);
    }
}

/* Add the rows of those rebound objects that still exist. */
static void catalog_store_put_rebound(struct catalog_store *self, const struct catalog *catalog)
{
    HASH64_EACH (uint64_t, log_group, self->rebound_streams) {
        const struct catalog_stream *stream = catalog_find_log_group(catalog, *log_group);
        if (stream != NULL) {
            catalog_store_put_stream(self, stream);
        }
        mem_free(hash64_remove(self->rebound_streams, *log_group));
    }
    HASH_EACH (char, key, self->rebound_exchanges) {
        const struct catalog_exchange *exchange = catalog_find_exchange(catalog, span_of(key));
        if (exchange != NULL) {
            catalog_store_put_exchange(self, exchange);
        }
        mem_free(hash_remove(self->rebound_exchanges, span_of(key)));
    }
    self->logged_bytes += self->rebound_bytes;
    self->rebound_bytes = 0;
}

static void catalog_store_write(struct catalog_store *self, const struct catalog_change *change)
{
    switch (change->kind) {
    case CATALOG_STREAM_PUT:
        catalog_store_put_stream(self, change->stream);
        break;
    case CATALOG_STREAM_DELETED:
    case CATALOG_STREAM_UNDELETED:
        catalog_store_move(self, change->stream);
        break;
    case CATALOG_STREAM_RENAMING:
        catalog_store_unname(self, change->stream);
        break;
    case CATALOG_STREAM_GONE:
        catalog_store_remove_stream(self, change->stream, change->stream->deleted_us != 0);
        break;
    case CATALOG_GROUP_PUT:
        catalog_store_put_group(self, change->group);
        break;
    case CATALOG_GROUP_GONE:
        catalog_store_remove_group(self, change->group, change->group->stream->deleted_us != 0);
        break;
    case CATALOG_EXCHANGE_PUT:
        catalog_store_put_exchange(self, change->exchange);
        break;
    case CATALOG_BINDINGS_CHANGED:
        catalog_store_note_rebound(self, change);
        break;
    case CATALOG_EXCHANGE_GONE:
        catalog_store_add(self, STORE_EXCHANGES, span_of(change->exchange->key), span_of(""));
        break;
    case CATALOG_ROSTER_CHANGED:
        catalog_store_put_roster(self, change->roster);
        break;
    case CATALOG_USERS_CHANGED:
        self->users_are_replaced = self->users_are_replaced || change->user_change.size == 0;
        pb_append_bytes(&self->user_changes, CATALOG_CHANGES__USER_CHANGES, change->user_change);
        break;
    case CATALOG_NODES_CHANGED:
    case CATALOG_MODE_CHANGED:
        break; /* they are in the state, which every commit writes */
    }
}

static struct span catalog_store_users_key(struct catalog_store *self, uint64_t row)
{
    buf_reset(&self->key);
    buf_printf(&self->key, "%s%016" PRIx64, CATALOG_STORE_USERS_KEY, row);
    return buf_span(&self->key);
}

/* Add a row with the changes of users. When the rows take twice as much as the table, one row with
 * the table replaces them. So saving takes a time in proportion to the changes. */
static int catalog_store_save_users(struct catalog_store *self, const struct catalog *catalog)
{
    const struct users *users = catalog_users(catalog);
    struct bdb_table *table = self->tables[STORE_OTHERS];
    struct buf *row = &self->user_changes;
    bool has_rows = users_size(users) != 0;
    int error = 0;
    if (!has_rows || self->user_rows == 0 || self->users_are_replaced ||
        self->user_bytes + row->size > 2 * users_size(users) + STORE_USERS_SLACK) {
        while (error == 0 && self->user_rows > 0) {
            error = bdb_delete(table, self->txn, catalog_store_users_key(self, --self->user_rows));
        }
        self->user_bytes = 0;
        buf_reset(row);
        if (has_rows) {
            pb_append_bytes(row, CATALOG_CHANGES__USERS, users_bytes(users));
        }
    }
    if (error == 0 && row->size != 0) {
        self->user_bytes += row->size;
        error = bdb_put(table, self->txn, catalog_store_users_key(self, self->user_rows++),
                        buf_span(row));
    }
    self->users_are_replaced = false;
    buf_release(row);
    return error;
}

void catalog_store_put(struct catalog_store *self, const struct catalog_change *change)
{
    if (self->error == 0) {
        buf_reset(&self->packed);
        catalog_store_write(self, change);
        self->logged_bytes += self->packed.size;
        self->pending++;
    }
}

int catalog_store_commit(struct catalog_store *self, const struct catalog *catalog)
{
    if (self->error != 0) {
        return self->error;
    }
    if (self->saved_revision == catalog_revision(catalog)) {
        return 0;
    }
    catalog_store_put_rebound(self, catalog);
    self->error = bdb_begin(self->bdb, &self->txn);
    if (self->error == 0) {
        self->error = catalog_store_save_rows(self);
    }
    if (self->error == 0) {
        self->error = catalog_store_save_users(self, catalog);
    }
    if (self->error == 0) {
        buf_reset(&self->packed);
        catalog_pack_state(catalog, &self->packed);
        self->logged_bytes += self->packed.size; /* many results make the state large */
        self->error = bdb_put(self->tables[STORE_STATE], self->txn,
                              span_of(CATALOG_STORE_STATE_KEY), buf_span(&self->packed));
    }
    if (self->error == 0) {
        self->error = bdb_commit(&self->txn);
    }
    if (self->error == 0) {
        self->pending = 0;
        self->saved_revision = catalog_revision(catalog);
    }
    return self->error;
}

bool catalog_store_defers(const struct catalog_store *self)
{
    return self->pending * STORE_CHANGE_BYTES + self->rows.size < self->rebound_bytes;
}

uint64_t catalog_store_pending(const struct catalog_store *self)
{
    return self->pending;
}

bool catalog_store_has_long_log(const struct catalog_store *self)
{
    return self->logged_bytes >= 8 << 20;
}

int catalog_store_checkpoint(struct catalog_store *self)
{
    self->logged_bytes = 0;
    return bdb_checkpoint(self->bdb);
}

const char *catalog_store_problem(const struct catalog_store *self)
{
    return bdb_problem(self->bdb);
}
