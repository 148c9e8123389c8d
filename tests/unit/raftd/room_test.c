/* Which deleted streams give way to a command, and the counts on which that rests. */
#include "raftd/catalog/private.h"

#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/base/str.h"
#include "common/wire/catalog.view.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "tests/lib/test.h"
#include "tests/unit/raftd/catalog_lib.h"

static void set_quota(struct catalog *catalog, uint64_t streams, uint64_t groups)
{
    LOCAL_BUF(change);
    VIEW_WRITE(&change, user_change,
               WITH_MESSAGE(quota, quota, .namespace_ = span_of("default"), .streams = streams,
                            .groups = groups));
    ck_assert_int_eq(catalog_change_users(catalog, buf_span(&change)), 0);
}

/* A stream that was deleted at this time. It has a group if `with_group`. */
static void add_deleted(struct catalog *catalog, const char *name, uint64_t when_us,
                        bool with_group)
{
    LOCAL_BUF(command);
    command_ensure_stream(&command, name, 1, NULL, (uint8_t) when_us);
    ck_assert_int_eq(apply_and_reset(catalog, &command), 0);
    if (with_group) {
        command_ensure_group(&command, name, "g", 1, 10);
        ck_assert_int_eq(apply_and_reset(catalog, &command), 0);
    }
    command_delete_stream_at(&command, name, when_us);
    ck_assert_int_eq(apply_and_reset(catalog, &command), 0);
}

struct asking {
    const char *kept; /* this stream may not end */
    unsigned count;   /* of the questions */
};

static bool may_end(void *ud, const struct catalog_stream *stream)
{
    struct asking *asking = ud;
    asking->count++;
    return strcmp(stream->name, or_empty(asking->kept)) != 0;
}

/* Returns the first letters of the chosen streams, in the order of the alphabet. */
static const char *choose(const struct catalog *catalog, const struct buf *command,
                          struct asking *asking)
{
    static char letters[27];
    size_t count = 0;
    uint64_t before = catalog_digest(catalog);
    struct catalog_room room = {may_end, asking, .chosen = hash64_new()};
    catalog_choose_for_command(catalog, buf_span(command), &room);
    for (char letter = 'a'; letter <= 'z'; letter++) {
        HASH64_EACH (const struct catalog_stream, stream, room.chosen) {
            letters[count] = letter;
            count += stream->name[0] == letter;
        }
    }
    letters[count] = '\0';
    hash64_destroy(&room.chosen);
    ck_assert(catalog_digest(catalog) == before && index_is_exact(catalog));
    return letters;
}

/* A command that creates so many streams together. */
static void command_create_all(struct buf *out, unsigned count)
{
    LOCAL_BUF(message);
    for (unsigned i = 0; i < count; i++) {
        size_t field = pb_begin(&message, CATALOG_STEPS__COMMANDS);
        command_ensure_stream(&message, STR_FORMAT(16, "new%u", i), 1, NULL, 200);
        pb_end(&message, field);
    }
    buf_reset(out);
    size_t field = pb_begin(out, CATALOG_COMMAND__STEPS);
    ck_assert_int_eq(catalog_steps_compress(buf_span(&message), out), 0);
    pb_end(out, field);
}

TEST(the_oldest_deleted_streams_give_way_and_only_if_that_is_enough)
{
    struct catalog *catalog CLOSED_BY(catalog_destroy) = catalog_bootstrapped();
    LOCAL_BUF(command);
    add_deleted(catalog, "c", 30, false);
    add_deleted(catalog, "a", 10, false);
    add_deleted(catalog, "b", 20, false);
    set_quota(catalog, 4, 0);
    static const char *const chosen[] = {"", "", "a", "ab", "abc", ""};
    for (unsigned count = 1; count <= 5; count++) {
        command_create_all(&command, count);
        ck_assert_str_eq(choose(catalog, &command, &(struct asking){0}), chosen[count]);
    }
    command_create_all(&command, 3);
    ck_assert_str_eq(choose(catalog, &command, &(struct asking){.kept = "a"}), "bc");
    command_create_all(&command, 4);
    ck_assert_str_eq(choose(catalog, &command, &(struct asking){.kept = "a"}), "");
}

TEST(a_deleted_stream_without_groups_stays_at_the_quota_of_groups)
{
    struct catalog *catalog CLOSED_BY(catalog_destroy) = catalog_bootstrapped();
    LOCAL_BUF(command);
    add_deleted(catalog, "a", 10, false);
    add_deleted(catalog, "b", 20, true);
    add_deleted(catalog, "c", 30, true);
    command_ensure_stream(&command, "living", 1, NULL, 99);
    ck_assert_int_eq(apply_and_reset(catalog, &command), 0);
    set_quota(catalog, 2, 2); /* the command adds no stream, so too many of them do not matter */
    command_ensure_group(&command, "living", "g", 1, 10);
    ck_assert_str_eq(choose(catalog, &command, &(struct asking){0}), "b");

    /* A replay must decide as it always has. */
    ck_assert_int_eq(apply(catalog, &command), ERR_QUOTA);
    LOCAL_BUF(reap);
    command_reap(&reap, find_deleted(catalog, "b")->log_group, UINT64_MAX);
    ck_assert_int_eq(apply(catalog, &reap), 0);
    ck_assert_int_eq(apply(catalog, &command), 0);
}

TEST_WITHIN(making_room_at_the_limit_of_the_cluster_looks_at_one_stream, 300)
{
    struct catalog *catalog CLOSED_BY(catalog_destroy) = catalog_bootstrapped();
    LOCAL_BUF(command);
    for (unsigned i = 0; i < CATALOG_STREAMS_MAX; i++) {
        struct catalog_stream *stream = catalog_stream_new(
            span_of(i % 2 == 0 ? "default" : "other"), span_of(i == 777 ? "a" : "z"));
        stream->log_group = catalog->next_log_group++;
        stream->deleted_us = i == 777 ? 1 : 2 + i;
        catalog_add_stream(catalog, stream);
    }
    struct asking asking = {0};
    command_ensure_stream(&command, "new", 1, NULL, 99);
    ck_assert_str_eq(choose(catalog, &command, &asking), "a");
    ck_assert_uint_eq(asking.count, 1);
}

TEST_WITHIN(the_counts_are_exact_after_any_commands, 60)
{
    struct catalog *catalog CLOSED_BY(catalog_destroy) = catalog_new(NULL, NULL);
    struct prng prng;
    size_t most_deleted = 0;
    prng_init(&prng, test_seed());
    for (uint64_t n = 1; n <= 5000; n++) {
        LOCAL_BUF(command);
        command_random(&prng, n, &command);
        (void) apply(catalog, &command); /* many are refused */
        ck_assert(index_is_exact(catalog));
        most_deleted = max_u64(most_deleted, catalog_deleted_count(catalog));
    }
    ck_assert_uint_gt(most_deleted, 0);
}
