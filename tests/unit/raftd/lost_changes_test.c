/* A catalogue that was set back makes up for the changes that a saved copy has more. */
#include "tests/lib/test.h"

#include "common/wire/catalog.view.h"
#include "common/wire/client.view.h"
#include "common/wire/pb.h"
#include "raftd/catalog/lost_changes.h"
#include "raftd/catalog/new_generation.h"
#include "tests/unit/raftd/catalog_lib.h"

enum { ROUNDS = 100, COMMANDS = 40 };
#define SAVED_US (UINT64_C(1) << 60)

static void put_object(void *ud, uint32_t field, struct span object)
{
    pb_append_bytes(ud, field, object);
}

static struct catalog *read_copy(const struct catalog *own, const struct catalog *other)
{
    struct catalog *saved = NULL;
    LOCAL_BUF(copy);
    struct catalog_numbers_view next = {.log_group = catalog_next_log_group(other),
                                        .group_id = catalog_next_group_id(other)};
    catalog_pack_all(other, put_object, &copy);
    VIEW_WRITE(&copy, catalog_changes, .revision = catalog_revision(other),
               WITH_MESSAGE(store_copy, store_copy, .next_view = &next, .saved_us = SAVED_US));
    ck_assert_int_eq(lost_changes_read(own, buf_span(&copy), &saved), 0);
    return saved;
}

static struct catalog *set_back(const struct catalog *catalog)
{
    LOCAL_BUF(command);
    struct catalog *own = catalog_clone(catalog);
    struct catalog_numbers_view next = {.log_group = 1 << 20, .group_id = 1 << 20};
    VIEW_WRITE(&command, catalog_command,
               WITH_MESSAGE(mode, catalog_mode_change, .set_back = true));
    ck_assert_int_eq(apply_and_reset(own, &command), 0);
    VIEW_WRITE(&command, catalog_command,
               WITH_MESSAGE(amendment, catalog_amendment, .next_view = &next));
    ck_assert_int_eq(apply_and_reset(own, &command), 0);
    return own;
}

static void collect(void *ud, const struct lost_change *change)
{
    if (change->command.size != 0) {
        pb_append_bytes(ud, 1, change->command);
    }
}

/* Returns the number of amendments. */
static unsigned amend(struct catalog *own, const struct catalog *saved)
{
    LOCAL_BUF(all);
    LOCAL_BUF(command);
    unsigned count = 0;
    lost_changes_visit(&(struct lost_changes){own, saved, collect, &all});
    struct span rest = buf_span(&all);
    for (struct pb_field field; pb_next(&rest, &field) == 1; count++) {
        buf_append(&command, field.bytes);
        ck_assert_int_eq(apply_and_reset(own, &command), 0);
    }
    return count;
}

static void change_at_random(struct catalog *catalog, struct prng *prng)
{
    LOCAL_BUF(command);
    for (unsigned i = 0; i < COMMANDS; i++) {
        command_random(prng, catalog_revision(catalog) + 1, &command);
        (void) apply_and_reset(catalog, &command); /* many are refused */
    }
}

TEST(amendments_give_each_stream_its_later_state_and_remove_none)
{
    struct prng prng;
    prng_init(&prng, test_seed());
    for (unsigned round = 0; round < ROUNDS; round++) {
        struct catalog *later CLOSED_BY(catalog_destroy) = catalog_new(NULL, NULL);
        change_at_random(later, &prng);
        struct catalog *own CLOSED_BY(catalog_destroy) = set_back(later);
        size_t streams = catalog_stream_count(own) + catalog_deleted_count(own);
        ck_assert_ptr_null(read_copy(own, later));
        change_at_random(later, &prng);
        struct catalog *saved CLOSED_BY(catalog_destroy) = read_copy(own, later);
        (void) amend(own, saved); /* there may be none */
        ck_assert_uint_eq(amend(own, saved), 0);
        ck_assert_uint_eq(catalog_stream_count(own) + catalog_deleted_count(own), streams);
        WALK_EACH (const struct catalog_exchange, exchange, catalog_next_exchange, own) {
            ck_assert_ptr_nonnull(catalog_find_exchange(later, span_of(exchange->key)));
        }
        WALK_EACH (const struct catalog_stream, stream, catalog_next_stream, own) {
            const struct catalog_stream *wanted = catalog_find_log_group(later, stream->log_group);
            bool lives = wanted != NULL && wanted->deleted_us == 0;
            ck_assert_int_eq(stream->deleted_us == 0, lives);
            if (lives) {
                ck_assert_str_eq(stream->key, wanted->key);
                ck_assert_uint_eq(stream->version, wanted->version);
                ck_assert_uint_eq(stream->group_count, wanted->group_count);
            }
        }
    }
}

static void erase_at(struct catalog *catalog, uint64_t now_us)
{
    LOCAL_BUF(command);
    VIEW_WRITE(&command, catalog_command, .now_us = now_us,
               WITH_MESSAGE(erase, catalog_erase, .namespace_ = span_of("default"),
                            WITH_MESSAGE(erase, erase, .stream = span_of("s"))));
    ck_assert_int_eq(apply(catalog, &command), 0);
}

TEST(a_lost_erasure_begins_again)
{
    LOCAL_BUF(command);
    struct catalog *later CLOSED_BY(catalog_destroy) = catalog_bootstrapped();
    command_level(&command, CLUSTER_LEVEL_SEVEN);
    ck_assert_int_eq(apply_and_reset(later, &command), 0);
    command_ensure_stream(&command, "s", 1, "", 1);
    ck_assert_int_eq(apply_and_reset(later, &command), 0);
    struct catalog *own CLOSED_BY(catalog_destroy) = set_back(later);
    erase_at(later, 1);
    struct catalog *saved CLOSED_BY(catalog_destroy) = read_copy(own, later);
    ck_assert_uint_eq(amend(own, saved), 1);
    ck_assert_uint_eq(find_stream(own, "s")->erasure, catalog_mode(own)->erasures.newest);
    ck_assert_uint_eq(amend(own, saved), 0);
}

/* Add or remove lines of 1,000 bytes, in the stream s and in the exchange x. */
static void change_lines(struct catalog *catalog, unsigned first, unsigned end, bool adds)
{
    LOCAL_BUF(lines);
    LOCAL_BUF(command);
    const struct uuid id = {{1}};
    for (unsigned i = first; i < end; i++) {
        buf_printf(&lines, "x %0998u\n", i);
    }
    struct binding_change_view change = {0};
    *(adds ? &change.added : &change.removed) = buf_span(&lines);
    for (int is_stream = 0; is_stream < 2; is_stream++) {
        const struct ensure_view ensure = {.kind = is_stream ? RAILGUN__KIND__KIND_STREAM
                                                             : RAILGUN__KIND__KIND_EXCHANGE,
                                           .name = span_of(is_stream ? "s" : "x"),
                                           .binding_change_view = &change};
        VIEW_WRITE(&command, catalog_command, .fresh_id = uuid_span(&id),
                   WITH_MESSAGE(ensure, catalog_ensure, .ensure_view = &ensure));
        ck_assert_int_eq(apply_and_reset(catalog, &command), 0);
    }
}

static void check_size(void *ud, const struct lost_change *change)
{
    (void) ud;
    ck_assert_uint_lt(change->command.size, 300 << 10);
}

TEST(lost_bindings_of_any_length_come_in_small_commands)
{
    static const unsigned counts[] = {0, 2, 600};
    for (unsigned round = 0; round < 9; round++) {
        LOCAL_BUF(command);
        struct catalog *later CLOSED_BY(catalog_destroy) = catalog_bootstrapped();
        command_level(&command, CLUSTER_LEVEL_SEVEN);
        ck_assert_int_eq(apply_and_reset(later, &command), 0);
        command_ensure_stream(&command, "s", 1, "", 1);
        ck_assert_int_eq(apply_and_reset(later, &command), 0);
        command_ensure_exchange(&command, "default", "x", 1, 0);
        ck_assert_int_eq(apply_and_reset(later, &command), 0);
        change_lines(later, 0, counts[round / 3], true);
        struct catalog *own CLOSED_BY(catalog_destroy) = set_back(later);
        change_lines(later, 0, 600, false);
        change_lines(later, 300, 300 + counts[round % 3], true);
        struct catalog *saved CLOSED_BY(catalog_destroy) = read_copy(own, later);
        lost_changes_visit(&(struct lost_changes){own, saved, check_size, NULL});
        (void) amend(own, saved); /* there are none in the first round */
        ck_assert_uint_eq(amend(own, saved), 0);
        ck_assert_uint_eq(
            spec_differences(&find_stream(own, "s")->spec, &find_stream(later, "s")->spec), 0);
    }
}

static void take_from_replica(struct catalog *catalog, uint64_t version, const char *bindings)
{
    LOCAL_BUF(command);
    const struct catalog_stream *own = find_stream(catalog, "s");
    const struct catalog_stream_view replica = {
        .log_group = own->log_group,
        .stream_id = uuid_span(&own->id),
        .version = version,
        WITH_MESSAGE(spec, stream_spec, .max_records = 1, .bindings = span_of(bindings))};
    VIEW_WRITE(&command, catalog_command,
               WITH_MESSAGE(amendment, catalog_amendment, .stream_view = &replica));
    ck_assert_int_eq(apply_and_reset(catalog, &command), 0);
    ck_assert_uint_eq(own->version, version);
}

/* The bindings may have become too long for the replica's configuration. */
TEST(the_settings_of_a_replica_without_bindings_keep_the_stored_ones)
{
    LOCAL_BUF(command);
    struct catalog *catalog CLOSED_BY(catalog_destroy) = catalog_bootstrapped();
    command_level(&command, CLUSTER_LEVEL_SEVEN);
    ck_assert_int_eq(apply_and_reset(catalog, &command), 0);
    command_ensure_stream(&command, "s", 1, "", 1);
    ck_assert_int_eq(apply_and_reset(catalog, &command), 0);
    take_from_replica(catalog, 2, "x old");
    take_from_replica(catalog, 3, "x new");
    take_from_replica(catalog, 4, "");
    ck_assert_str_eq(spec_text(&find_stream(catalog, "s")->spec, SPEC_STREAM_BINDINGS), "x new");
}

static void set_settings(struct catalog *catalog, struct cluster_settings_view settings)
{
    LOCAL_BUF(command);
    VIEW_WRITE(&command, catalog_command,
               WITH_MESSAGE(mode, catalog_mode_change, .settings_view = &settings));
    ck_assert_int_eq(apply_and_reset(catalog, &command), 0);
}

TEST(deletions_and_settings_since_the_loss_stay)
{
    LOCAL_BUF(command);
    struct catalog *later CLOSED_BY(catalog_destroy) = catalog_bootstrapped();
    command_ensure_stream(&command, "s", 1, "", 1);
    ck_assert_int_eq(apply_and_reset(later, &command), 0);
    struct catalog *own CLOSED_BY(catalog_destroy) = set_back(later);
    set_settings(later, (struct cluster_settings_view){.leaves = 4, WITH(balance, false)});
    set_settings(own, (struct cluster_settings_view){.leaves = 6});
    command_delete_stream_at(&command, "s", SAVED_US + 1);
    ck_assert_int_eq(apply_and_reset(own, &command), 0);
    struct catalog *saved CLOSED_BY(catalog_destroy) = read_copy(own, later);
    ck_assert_uint_eq(amend(own, saved), 1);
    ck_assert_uint_eq(amend(own, saved), 0);
    ck_assert_ptr_null(find_stream(own, "s"));
    ck_assert_uint_eq(catalog_mode(own)->settings.leaves, 6);
    ck_assert(catalog_mode(own)->settings.is_balance_off);
}

TEST(a_stream_that_was_made_since_the_loss_keeps_its_name)
{
    LOCAL_BUF(command);
    struct catalog *later CLOSED_BY(catalog_destroy) = catalog_bootstrapped();
    command_ensure_stream(&command, "s", 1, "", 1);
    ck_assert_int_eq(apply_and_reset(later, &command), 0);
    command_delete_stream_at(&command, "s", 5);
    ck_assert_int_eq(apply_and_reset(later, &command), 0);
    struct catalog *own CLOSED_BY(catalog_destroy) = set_back(later);
    command_undelete(&command, "s", NULL);
    ck_assert_int_eq(apply_and_reset(later, &command), 0);
    command_ensure_stream(&command, "s", 1, "", 2);
    ck_assert_int_eq(apply_and_reset(own, &command), 0);
    struct catalog *saved CLOSED_BY(catalog_destroy) = read_copy(own, later);
    ck_assert_uint_eq(amend(own, saved), 1);
    ck_assert_uint_eq(amend(own, saved), 0);
    ck_assert_uint_eq(find_stream(own, "s")->log_group, 1 << 20);
    ck_assert_ptr_nonnull(find_stream(own, "s-1024"));
}
