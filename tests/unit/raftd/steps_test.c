/* Several Ensures in one command, and commands beyond the limits for strangers. */
#include "raftd/catalog/catalog.h"

#include "common/wire/catalog.view.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "tests/lib/test.h"
#include "tests/unit/raftd/catalog_lib.h"

static void count_change(void *ud, const struct catalog_change *change)
{
    (void) change;
    ++*(unsigned *) ud;
}

static void add_object(void *ud, uint32_t field, struct span object)
{
    *(uint64_t *) ud += hash_bytes(object, field);
}

/* Of everything except the revision. */
static uint64_t digest(const struct catalog *catalog)
{
    uint64_t sum = catalog_next_log_group(catalog) << 32 | catalog_next_group_id(catalog);
    catalog_pack_all(catalog, add_object, &sum);
    return sum;
}

static void append_random_ensure(struct prng *prng, struct buf *out)
{
    static const char *const names[] = {"a", "b", "c", "d", "e", "f"};
    const struct uuid id = {{1}};
    struct span word = span_of(names[prng_below(prng, 6)]);
    struct stream_spec_view streams[] = {
        {.description = word},
        {.subjects = word},
        {.copy_of = span_of("m"), WITH(frozen, 0)},
        {WITH(copy_of, span_of(""))},
        {.frozen = RAILGUN__STREAM_SPEC__FROZEN__FROZEN_YES},
        {.timers = true, .record_max_bytes = word.data[0]},
        {WITH(timers, false)},
    };
    struct group_spec_view groups[] = {
        {.description = word},
        {WITH_MESSAGE(dlq, dlq_spec, .stream = word)},
        {WITH_MESSAGE(dlq, dlq_spec, .stream = word), .copied = true},
    };
    struct ensure_view ensure = {.kind = RAILGUN__KIND__KIND_EXCHANGE,
                                 .name = span_of(names[prng_below(prng, 3)])};
    ensure.version = 1 + prng_below(prng, 9);
    ensure.allow_data_loss = true;
    uint64_t what = prng_below(prng, 11);
    if (what < 7) {
        ensure.kind = RAILGUN__KIND__KIND_STREAM;
        ensure.stream_view = &streams[what];
    } else if (what < 10) {
        ensure.kind = RAILGUN__KIND__KIND_GROUP;
        ensure.group = span_of(names[prng_below(prng, 2)]);
        ensure.group_spec_view = &groups[what - 7];
    }
    VIEW_WRITE(out, catalog_command, .fresh_id = uuid_span(&id), .fresh_dlq_id = uuid_span(&id),
               WITH_MESSAGE(ensure, catalog_ensure, .namespace_ = span_of("default"),
                            .ensure_view = &ensure));
}

/* `model` gets the accepted commands one by one. Returns whether they were refused. */
static bool try_and_apply(struct prng *prng, struct catalog *catalog, struct catalog *model,
                          unsigned *changes)
{
    LOCAL_BUF(message);
    LOCAL_BUF(command);
    struct catalog_steps steps;
    VIEW_WRITE(&message, catalog_steps, .namespace_ = span_of("default"));
    for (uint64_t i = prng_below(prng, 5); i != 0; i--) {
        size_t field = pb_begin(&message, CATALOG_STEPS__COMMANDS);
        append_random_ensure(prng, &message);
        pb_end(&message, field);
    }
    *changes = 0;
    ck_assert_int_eq(catalog_try_steps(catalog, buf_span(&message), &steps), 0);
    bool is_refused = catalog_steps_are_refused(&steps);
    catalog_steps_release(&steps);
    ck_assert(digest(catalog) == digest(model) && *changes == 0);

    size_t field = pb_begin(&command, CATALOG_COMMAND__STEPS);
    ck_assert_int_eq(catalog_steps_compress(buf_span(&message), &command), 0);
    pb_end(&command, field);
    ck_assert_int_eq(apply(catalog, &command), 0);
    struct view_list rest = catalog_steps_view(buf_span(&message)).commands;
    for (struct span one; !is_refused && view_next_bytes(&rest, &one);) {
        buf_set(&command, one);
        ck_assert_int_eq(apply(model, &command), 0);
    }
    ck_assert(digest(catalog) == digest(model) && (!is_refused || *changes == 0));
    return is_refused;
}

TEST_WITHIN(steps_do_what_their_commands_do_one_by_one_or_nothing, 60)
{
    enum { CATALOGS = 100, ROUNDS = 20 };
    struct prng prng;
    unsigned changes = 0;
    unsigned refused = 0;
    prng_init(&prng, test_seed());
    for (unsigned i = 0; i < CATALOGS; i++) {
        struct catalog *catalog CLOSED_BY(catalog_destroy) = catalog_new(count_change, &changes);
        struct catalog *model CLOSED_BY(catalog_destroy) = catalog_new(NULL, NULL);
        LOCAL_BUF(command);
        command_bootstrap(&command, 1);
        ck_assert(apply(catalog, &command) == 0 && apply(model, &command) == 0);
        for (unsigned round = 0; round < ROUNDS; round++) {
            refused += try_and_apply(&prng, catalog, model, &changes);
        }
    }
    ck_assert(refused > CATALOGS && refused < CATALOGS * (ROUNDS - 1));
}

/* Release 0.3.0 wrote such commands, and then could not start. */
TEST(a_command_with_more_fields_than_a_request_may_have_is_applied)
{
    struct catalog *catalog CLOSED_BY(catalog_destroy) = catalog_bootstrapped();
    LOCAL_BUF(command);
    command_ensure_stream(&command, "wide", 1, NULL, 1);
    for (unsigned i = 0; i < 65536; i++) {
        pb_append_varint(&command, 999, 0);
    }
    ck_assert_int_eq(apply(catalog, &command), 0);
    ck_assert_ptr_nonnull(find_stream(catalog, "wide"));
}
