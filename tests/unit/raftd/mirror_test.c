/* Mirrors, copies and frozen streams in the catalogue. */
#include <string.h>

#include "common/base/err.h"
#include "common/wire/catalog.view.h"
#include "common/wire/client.view.h"
#include "common/wire/mirror.h"
#include "raftd/catalog/items.h"
#include "raftd/catalog/private.h"
#include "raftd/spec/mirror.h"
#include "tests/lib/test.h"
#include "tests/unit/raftd/catalog_lib.h"

enum { CLOSING = 1, FROZEN = 2 };

static struct catalog *catalog;

static int ensure(struct ensure_view what)
{
    LOCAL_BUF(command);
    struct uuid id = uuid_random();
    what.kind = what.group.size != 0 ? RAILGUN__KIND__KIND_GROUP : RAILGUN__KIND__KIND_STREAM;
    VIEW_WRITE(&command, catalog_command, .now_us = 5, .fresh_id = uuid_span(&id),
               .fresh_dlq_id = uuid_span(&id),
               WITH_MESSAGE(ensure, catalog_ensure, .namespace_ = span_of("default"),
                            .ensure_view = &what));
    return apply(catalog, &command);
}

/* Ensure the stream `s` or one of its groups, and expect this error. */
#define STREAM(error, number, ...)                                                                 \
    ck_assert_int_eq(ensure((struct ensure_view){.name = span_of("s"),                             \
                                                 .version = (number),                              \
                                                 WITH_MESSAGE(stream, stream_spec, __VA_ARGS__)}), \
                     error)
#define GROUP(error, name_, number, ...)                                                           \
    ck_assert_int_eq(                                                                              \
        ensure((struct ensure_view){.name = span_of("s"),                                          \
                                    .group = span_of(name_),                                       \
                                    .version = (number),                                           \
                                    WITH_MESSAGE(group_spec, group_spec, __VA_ARGS__)}),           \
        error)
#define OF(mirror) WITH(copy_of, span_of(mirror))
#define DLQ(name)  WITH_MESSAGE(dlq, dlq_spec, .stream = span_of(name))
#define HAS(field, value)                                                                          \
    ck_assert_uint_eq(find_stream(catalog, "s")->spec.numbers[SPEC_STREAM_##field], value)

TEST(a_copy_has_the_settings_and_the_version_of_its_source)
{
    LOCAL_BUF(command);
    catalog = catalog_bootstrapped();
    STREAM(0, 3, OF("east"), .per_key = 2, .max_records = 9);
    command_lock(&command, "s", NULL, "per_key", false);
    ck_assert_int_eq(apply(catalog, &command), 0);
    STREAM(0, 3, OF("east"), .max_records = 5);
    STREAM(0, 2, OF("east"), .max_records = 1); /* a late one */
    HAS(PER_KEY, 0);
    HAS(MAX_RECORDS, 5);
    STREAM(ERR_FENCED, 4, OF("other"));
    STREAM(ERR_BAD_CONFIG, 4, .max_records = 6);
    STREAM(0, 4, .max_records = 5);
    STREAM(ERR_BAD_CONFIG, 3, .frozen = FROZEN);
    ck_assert_uint_eq(find_stream(catalog, "s")->version, 3);
    GROUP(0, "g", 1, .copied = true);
    GROUP(ERR_BAD_CONFIG, "g", 2, .max_holes = 7);
    GROUP(0, "local", 1, .max_holes = 6);
    GROUP(0, "local", 2, .max_holes = 7);
    catalog_destroy(&catalog);
}

TEST(a_promotion_keeps_versions_and_makes_dead_letter_streams_and_no_copier_undoes_it)
{
    catalog = catalog_bootstrapped();
    STREAM(0, 3, OF("east"));
    GROUP(0, "g", 2, .copied = true, DLQ("one"));
    GROUP(0, "h", 1, .copied = true, DLQ("two"));
    ck_assert_uint_eq(catalog_stream_count(catalog), 1);
    STREAM(0, 1, OF(""), .epochs_above = 70, .restored_end = 11);
    STREAM(0, 1, OF(""), .epochs_above = 80, .restored_end = 12);
    HAS(EPOCHS_ABOVE, 70);
    HAS(RESTORED_END, 11);
    ck_assert_uint_eq(catalog_stream_count(catalog), 3);
    ck_assert_mem_ne(&find_stream(catalog, "one")->id, &find_stream(catalog, "two")->id, 8);
    ck_assert_uint_eq(find_stream(catalog, "s")->version, 3);
    ck_assert_uint_eq(find_group(catalog, "s", "g")->version, 2);
    STREAM(ERR_FENCED, 4, OF("east"), WITH(frozen, 0));
    GROUP(ERR_FENCED, "g", 3, .copied = true);
    GROUP(0, "g", 3, .max_holes = 7);
    STREAM(0, 4, .max_records = 0);
    catalog_destroy(&catalog);
}

TEST(a_frozen_stream_keeps_its_settings_and_groups_until_it_thaws_or_becomes_a_copy)
{
    LOCAL_BUF(command);
    catalog = catalog_bootstrapped();
    STREAM(0, 3, .max_records = 5);
    GROUP(0, "g", 1, .max_holes = 6);
    STREAM(0, 1, .frozen = CLOSING);
    STREAM(ERR_FENCED, 3, OF("west"), WITH(frozen, 0));
    STREAM(0, 1, .frozen = FROZEN);
    STREAM(0, 1, .frozen = CLOSING);
    STREAM(0, 3, .max_records = 5);
    HAS(FROZEN, FROZEN);
    STREAM(ERR_READ_ONLY, 4, .max_records = 6);
    GROUP(ERR_READ_ONLY, "new", 1, .max_holes = 6);
    command_delete_group(&command, "s", "g");
    ck_assert_int_eq(apply(catalog, &command), ERR_READ_ONLY);
    STREAM(0, 1, WITH(frozen, 0));
    GROUP(0, "new", 1, .max_holes = 6);
    STREAM(0, 1, .frozen = FROZEN);
    STREAM(ERR_FENCED, 3, OF("west"));
    STREAM(0, 3, OF("west"), WITH(frozen, 0));
    HAS(FROZEN, 0);
    ck_assert(spec_is_copied(&find_group(catalog, "s", "g")->spec));
    catalog_destroy(&catalog);
}

TEST(the_secret_of_a_mirror_is_not_in_its_settings_and_follows_no_other_address)
{
    LOCAL_BUF(packed);
    catalog = catalog_bootstrapped();
    STREAM(0, 1,
           WITH_MESSAGE(mirror, mirror_spec, .from = span_of("a"), .secret = span_of("word")));
    STREAM(ERR_BAD_CONFIG, 2, WITH_MESSAGE(mirror, mirror_spec, .from = span_of("b")));
    STREAM(0, 2, WITH_MESSAGE(mirror, mirror_spec, .from = span_of("a"), .max_lag_ms = 5000));
    catalog_stream_pack(find_stream(catalog, "s"), &packed);
    struct catalog_stream_view stored = catalog_stream_view(buf_span(&packed));
    ck_assert(span_is(stored.mirror_secret, "word"));
    ck_assert_ptr_null(memmem(stored.spec.data, stored.spec.size, "word", 4));
    catalog_destroy(&catalog);
}

TEST(the_matchers_of_a_mirror_take_a_topic_with_its_partitions)
{
    struct key_filter *matchers CLOSED_BY(key_filter_destroy) = key_filter_new(span_of("a,b.*"));
    ck_assert(mirror_matches(matchers, span_of("a._p12")));
    ck_assert(mirror_matches(matchers, span_of("b.c._p1")));
    ck_assert(!mirror_matches(matchers, span_of("b._p1")));
    ck_assert(!mirror_matches(matchers, span_of("a._p")));
    ck_assert(!mirror_matches(matchers, span_of("7")));
}

TEST(the_switches_of_one_version_are_counted_for_logd)
{
    catalog = catalog_bootstrapped();
    STREAM(0, 1, .max_records = 1);
    STREAM(0, 2, .max_records = 2);
    HAS(EPOCHS_ABOVE, 0);
    STREAM(0, 2, .frozen = FROZEN);
    STREAM(0, 2, OF("west"), WITH(frozen, 0));
    STREAM(0, 2, OF(""), .epochs_above = 1);
    HAS(EPOCHS_ABOVE, 3);
    catalog->mode.recoveries = 1;
    STREAM(0, 2, .frozen = FROZEN);
    HAS(EPOCHS_ABOVE, 5); /* the time */
    catalog_destroy(&catalog);
}
