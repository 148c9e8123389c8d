/* catalog_store: committed changes are loaded as the same state, and uncommitted ones leave no
 * trace. */
#include "tests/lib/test.h"

#include <stdio.h>
#include <string.h>

#include "common/access/users.h"
#include "common/base/err.h"
#include "common/store/bdb.h"
#include "common/wire/catalog.view.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "raftd/catalog/store.h"
#include "tests/lib/pb_find.h"
#include "tests/unit/raftd/catalog_lib.h"

static const char *const names[] = {"streams", "groups", "exchanges", "endpoints", "state", NULL};

static const char *folder_db(void)
{
    static char path[160];
    (void) snprintf(path, sizeof(path), "%s/db", test_folder());
    return path;
}

static struct catalog_store *open_ok(const char *dir)
{
    struct catalog_store *store = NULL;
    bool rebuilt = true;
    ck_assert_int_eq(catalog_store_open(dir, 0, &rebuilt, &store), 0);
    ck_assert(!rebuilt);
    return store;
}

static void on_change(void *ud, const struct catalog_change *change)
{
    struct catalog_store **store = (struct catalog_store **) ud;
    if (*store != NULL) {
        catalog_store_put(*store, change);
    }
}

static uint64_t loaded_digest(const char *dir, uint64_t *ret_revision)
{
    struct catalog_store *store CLOSED_BY(catalog_store_close) = open_ok(dir);
    struct catalog *catalog CLOSED_BY(catalog_destroy) = catalog_new(NULL, NULL);
    ck_assert_int_eq(catalog_store_load(store, catalog), 0);
    *ret_revision = catalog_revision(catalog);
    uint64_t digest = catalog_digest(catalog);
    return digest;
}

static void add_line(struct catalog *catalog, int size, unsigned number)
{
    LOCAL_BUF(line);
    LOCAL_BUF(command);
    const struct uuid id = {{1}};
    buf_printf(&line, "x %0*u", size, number);
    for (int is_stream = 0; is_stream < 2; is_stream++) {
        const struct ensure_view ensure = {
            .kind = is_stream ? RAILGUN__KIND__KIND_STREAM : RAILGUN__KIND__KIND_EXCHANGE,
            .name = span_of("s"),
            WITH_MESSAGE(binding_change, binding_change, .added = buf_span(&line))};
        VIEW_WRITE(&command, catalog_command, .fresh_id = uuid_span(&id),
                   WITH_MESSAGE(ensure, catalog_ensure, .ensure_view = &ensure));
        ck_assert_int_eq(apply_and_reset(catalog, &command), 0);
    }
}

TEST(long_bindings_are_written_once_for_many_changes)
{
    LOCAL_BUF(command);
    const char *dir = folder_db();
    struct catalog_store *store = open_ok(dir);
    struct catalog *catalog CLOSED_BY(catalog_destroy) = catalog_new(on_change, &store);
    command_bootstrap(&command, 1);
    ck_assert_int_eq(apply_and_reset(catalog, &command), 0);
    command_level(&command, CLUSTER_LEVEL_SEVEN);
    ck_assert_int_eq(apply_and_reset(catalog, &command), 0);
    command_ensure_stream(&command, "s", 1, "", 1);
    ck_assert_int_eq(apply_and_reset(catalog, &command), 0);
    command_ensure_exchange(&command, "default", "s", 1, 0);
    ck_assert_int_eq(apply_and_reset(catalog, &command), 0);
    add_line(catalog, 100 << 10, 0);
    unsigned commits = 0;
    for (unsigned i = 1; i <= 250; i++) {
        if (!catalog_store_defers(store)) {
            ck_assert_int_eq(catalog_store_commit(store, catalog), 0);
            commits++;
        }
        add_line(catalog, 1, i);
    }
    ck_assert_uint_eq(commits, 3);
    ck_assert_int_eq(catalog_store_commit(store, catalog), 0);
    catalog_store_close(&store);
    uint64_t revision = 0;
    ck_assert_uint_eq(loaded_digest(dir, &revision), catalog_digest(catalog));
}

TEST(a_new_store_loads_as_nothing)
{
    uint64_t revision = 1;
    (void) loaded_digest(folder_db(), &revision);
    ck_assert_uint_eq(revision, 0);
}

/* Apply random commands, and close the store at random moments, with or without a commit. Then load
 * it and replay the rest. */
TEST_WITHIN(load_and_replay_give_the_state_that_was, 60)
{
    enum { LIFE = 600 };
    const char *dir = folder_db();
    struct catalog *truth CLOSED_BY(catalog_destroy) = catalog_new(NULL, NULL);
    struct buf commands[LIFE + 1];
    memset(commands, 0, sizeof(commands));
    uint64_t digests[LIFE + 1];
    struct prng prng;
    prng_init(&prng, 11);
    for (uint64_t n = 1; n <= LIFE; n++) {
        command_random(&prng, n, &commands[n]);
        (void) apply(truth, &commands[n]); /* some commands are refused, as expected */
        digests[n] = catalog_digest(truth);
    }
    uint64_t at = 0;
    while (at < LIFE) {
        struct catalog_store *store = open_ok(dir);
        struct catalog *catalog = catalog_new(on_change, &store);
        ck_assert_int_eq(catalog_store_load(store, catalog), 0);
        ck_assert_uint_eq(catalog_revision(catalog), at);
        uint64_t until = at + 1 + prng_below(&prng, 80);
        for (uint64_t n = at + 1; n <= until && n <= LIFE; n++) {
            (void) apply(catalog, &commands[n]);
            ck_assert_uint_eq(catalog_digest(catalog), digests[n]);
            if (prng_below(&prng, 20) == 0) {
                ck_assert_int_eq(catalog_store_commit(store, catalog), 0);
                ck_assert_uint_eq(catalog_store_pending(store), 0);
                at = n;
            }
        }
        if (prng_below(&prng, 4) == 0) {
            ck_assert_int_eq(catalog_store_checkpoint(store), 0);
        }
        catalog_destroy(&catalog);
        catalog_store_close(&store);
        if (at > 0) {
            uint64_t revision;
            ck_assert_uint_eq(loaded_digest(dir, &revision), digests[at]);
            ck_assert_uint_eq(revision, at);
        }
        if (until > LIFE) {
            break;
        }
    }
    ck_assert_uint_gt(at, 0);
    for (uint64_t n = 1; n <= LIFE; n++) {
        buf_release(&commands[n]);
    }
}

TEST(a_command_without_changes_still_moves_the_revision)
{
    const char *dir = folder_db();
    struct catalog_store *store = open_ok(dir);
    struct catalog *catalog = catalog_new(on_change, &store);
    struct buf command CLOSED_BY(buf_release) = {0};
    command_bootstrap(&command, 7);
    ck_assert_int_eq(apply(catalog, &command), 0);
    ck_assert_int_eq(catalog_store_commit(store, catalog), 0);
    buf_reset(&command);
    command_delete_stream(&command, "none");
    ck_assert_int_eq(apply(catalog, &command), ERR_NOT_FOUND);
    ck_assert_int_eq(catalog_store_commit(store, catalog), 0);
    ck_assert_int_eq(catalog_store_commit(store, catalog), 0);
    uint64_t digest = catalog_digest(catalog);
    catalog_destroy(&catalog);
    catalog_store_close(&store);
    uint64_t revision;
    ck_assert_uint_eq(loaded_digest(dir, &revision), digest);
    ck_assert_uint_eq(revision, 2);
}

static void roster_apply(struct catalog *catalog, const char *key, uint64_t after, uint64_t version)
{
    struct buf command CLOSED_BY(buf_release) = {0};
    size_t roster = pb_begin(&command, CATALOG_COMMAND__ROSTER);
    pb_append_bytes(&command, CATALOG_ROSTER__KEY, span_of(key));
    pb_append_varint(&command, CATALOG_ROSTER__AFTER, after);
    pb_append_varint(&command, CATALOG_ROSTER__VERSION, version);
    pb_end(&command, roster);
    ck_assert_int_eq(apply(catalog, &command), 0);
}

static void roster_add_version(void *ud, uint32_t field, struct span object)
{
    if (field == CATALOG_CHANGES__ROSTERS) {
        *(uint64_t *) ud += pb_find_varint(object, CATALOG_ROSTER__VERSION);
    }
}

/* Commit, and return the sum of the versions that the database has. */
static uint64_t roster_versions(struct catalog_store *store, const struct catalog *catalog)
{
    struct catalog *loaded CLOSED_BY(catalog_destroy) = catalog_new(NULL, NULL);
    uint64_t sum = 0;
    ck_assert_int_eq(catalog_store_commit(store, catalog), 0);
    ck_assert_int_eq(catalog_store_load(store, loaded), 0);
    catalog_pack_all(loaded, roster_add_version, &sum);
    return sum;
}

TEST(rosters_change_only_from_their_version_and_are_stored_also_from_a_copy)
{
    struct catalog_store *store CLOSED_BY(catalog_store_close) = open_ok(folder_db());
    struct catalog *catalog CLOSED_BY(catalog_destroy) = catalog_new(on_change, &store);
    struct catalog *leader CLOSED_BY(catalog_destroy) = catalog_new(NULL, NULL);
    struct buf bytes CLOSED_BY(buf_release) = {0};
    command_bootstrap(&bytes, 7);
    ck_assert_int_eq(apply(catalog, &bytes), 0);
    ck_assert_int_eq(apply(leader, &bytes), 0);
    roster_apply(catalog, "g", 0, 1);
    roster_apply(catalog, "games/g", 0, 2);
    roster_apply(catalog, "gone", 0, 4);
    roster_apply(catalog, "g", 1, 8);
    roster_apply(catalog, "g", 1, 16); /* these three are refused */
    roster_apply(catalog, "g", 0, 32);
    roster_apply(catalog, "games/g", 1, 0);
    roster_apply(catalog, "gone", 4, 0);
    ck_assert_uint_eq(roster_versions(store, catalog), 8 + 2);
    roster_apply(leader, "g", 0, 64);
    roster_apply(leader, "new", 0, 128);
    buf_reset(&bytes);
    catalog_write_copy(leader, span_of(""), &bytes);
    ck_assert_int_eq(catalog_take_copy(catalog, buf_span(&bytes), &(struct span){0}), 0);
    ck_assert_uint_eq(roster_versions(store, catalog), 64 + 128);
}

TEST(clearing_leaves_nothing_and_the_store_can_be_filled_again)
{
    const char *dir = folder_db();
    struct catalog_store *store = open_ok(dir);
    struct catalog *catalog CLOSED_BY(catalog_destroy) = catalog_new(on_change, &store);
    struct buf command CLOSED_BY(buf_release) = {0};
    char name[16];
    command_bootstrap(&command, 7);
    ck_assert_int_eq(apply(catalog, &command), 0);
    for (unsigned i = 0; i < 2500; i++) { /* more than one batch of deletions */
        buf_reset(&command);
        (void) snprintf(name, sizeof(name), "s%u", i);
        command_ensure_stream(&command, name, 1, NULL, 1);
        ck_assert_int_eq(apply(catalog, &command), 0);
    }
    ck_assert_int_eq(catalog_store_commit(store, catalog), 0);
    uint64_t digest = catalog_digest(catalog);
    catalog_store_close(&store);
    uint64_t revision;
    ck_assert_uint_eq(loaded_digest(dir, &revision), digest);

    store = open_ok(dir);
    ck_assert_int_eq(catalog_store_clear(store), 0);
    catalog_store_close(&store);
    (void) loaded_digest(dir, &revision);
    ck_assert_uint_eq(revision, 0);
}

TEST(unknown_content_of_the_database_is_an_error)
{
    const char *dir = folder_db();
    struct bdb *bdb;
    struct bdb_txn *txn;
    bool rebuilt;
    ck_assert_int_eq(bdb_open(dir, 0, names, &rebuilt, &bdb), 0);
    struct bdb_table *table = bdb_table(bdb, "groups");
    ck_assert_int_eq(bdb_begin(bdb, &txn), 0);
    ck_assert_int_eq(bdb_put(table, txn, span_of("default/a/g"), span_of("\xff")), 0);
    ck_assert_int_eq(bdb_commit(&txn), 0);
    bdb_close(&bdb);
    struct catalog_store *store CLOSED_BY(catalog_store_close) = open_ok(dir);
    struct catalog *catalog CLOSED_BY(catalog_destroy) = catalog_new(NULL, NULL);
    ck_assert_int_eq(catalog_store_load(store, catalog), ERR_BAD_FORMAT);
    catalog_destroy(&catalog);
    ck_assert_int_eq(catalog_store_clear(store), 0);
    catalog = catalog_new(NULL, NULL);
    ck_assert_int_eq(catalog_store_load(store, catalog), 0);
}

static void put_packed(struct bdb *bdb, const char *table_name, const char *key,
                       const struct buf *value)
{
    struct bdb_table *table = bdb_table(bdb, table_name);
    struct bdb_txn *txn;
    ck_assert_int_eq(bdb_begin(bdb, &txn), 0);
    ck_assert_int_eq(bdb_put(table, txn, span_of(key), buf_span(value)), 0);
    ck_assert_int_eq(bdb_commit(&txn), 0);
}

/* A table is missing if version 0.1.0 wrote the database, or if a file was lost. The log contains
 * everything. */
TEST(a_database_without_all_of_its_tables_is_rebuilt)
{
    static const char *const some[] = {"streams", "state", NULL};
    const char *dir = folder_db();
    struct catalog *truth CLOSED_BY(catalog_destroy) = catalog_new(NULL, NULL);
    struct buf command CLOSED_BY(buf_release) = {0};
    struct buf value CLOSED_BY(buf_release) = {0};
    struct bdb *bdb;
    bool rebuilt;
    command_bootstrap(&command, 7);
    ck_assert_int_eq(apply(truth, &command), 0);
    ck_assert_int_eq(bdb_open(dir, 0, some, &rebuilt, &bdb), 0);
    catalog_pack_state(truth, &value);
    put_packed(bdb, "state", "state", &value);
    bdb_close(&bdb);

    struct catalog_store *store = NULL;
    ck_assert_int_eq(catalog_store_open(dir, 0, &rebuilt, &store), 0);
    ck_assert(rebuilt);
    catalog_store_close(&store);
    uint64_t revision = 1;
    (void) loaded_digest(dir, &revision);
    ck_assert_uint_eq(revision, 0);
}

/* Add, change or delete one of a few users, each of about 300 bytes. */
static void command_user(struct prng *prng, struct buf *out)
{
    static const Railgun__Access__Op ops[] = {
        RAILGUN__ACCESS__OP__ADD_USER, RAILGUN__ACCESS__OP__SET_ROLES,
        RAILGUN__ACCESS__OP__SET_ROLES, RAILGUN__ACCESS__OP__DELETE_USER};
    char text[300];
    buf_reset(out);
    size_t access = pb_begin(out, CATALOG_COMMAND__ACCESS);
    pb_append_varint(out, ACCESS__OP, ops[prng_below(prng, 4)]);
    (void) snprintf(text, sizeof(text), "user-%u", (unsigned) prng_below(prng, 8));
    pb_append_bytes(out, ACCESS__USER, span_of(text));
    pb_append_bytes(out, ACCESS__NAMESPACE, span_of("default"));
    (void) snprintf(text, sizeof(text), "allow pub stream:%0250u", (unsigned) prng_below(prng, 99));
    pb_append_bytes(out, ACCESS__RULES, span_of(text));
    pb_end(out, access);
}

TEST_WITHIN(users_are_loaded_as_they_were_saved_before_and_after_the_level_is_raised, 60)
{
    const char *dir = folder_db();
    struct catalog_store *store = open_ok(dir);
    struct catalog *catalog = catalog_new(on_change, &store);
    struct buf command CLOSED_BY(buf_release) = {0};
    struct prng prng;
    prng_init(&prng, 5);
    command_bootstrap(&command, 7);
    ck_assert_int_eq(apply(catalog, &command), 0);
    for (unsigned n = 1; n <= 2000; n++) {
        command_user(&prng, &command);
        if (n == 420) {
            buf_reset(&command);
            size_t mode = pb_begin(&command, CATALOG_COMMAND__MODE);
            pb_append_varint(&command, CATALOG_MODE_CHANGE__LEVEL, CLUSTER_LEVEL_NEWEST);
            pb_end(&command, mode);
        }
        (void) apply(catalog, &command); /* some commands are refused, as expected */
        if (n % 20 == 0) {
            ck_assert_int_eq(catalog_store_commit(store, catalog), 0);
        }
        if (n % 200 == 0) {
            struct catalog *loaded = catalog_new(on_change, &store);
            catalog_store_close(&store);
            store = open_ok(dir);
            ck_assert_int_eq(catalog_store_load(store, loaded), 0);
            struct span found = users_bytes(catalog_users(loaded));
            struct span wanted = users_bytes(catalog_users(catalog));
            ck_assert_msg(span_equal(found, wanted), "command %u: %zu bytes instead of %zu", n,
                          found.size, wanted.size);
            catalog_destroy(&catalog);
            catalog = loaded;
        }
    }
    ck_assert_uint_eq(catalog_level(catalog), CLUSTER_LEVEL_NEWEST);
    catalog_destroy(&catalog);
    catalog_store_close(&store);
}
