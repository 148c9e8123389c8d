/* Users in the catalogue: they survive restarts, and reach other nodes. */
/* @rooms raftd/requests */
#include "tests/lib/test.h"

#include "common/access/users.h"
#include "common/base/err.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "common/wire/scan.h"
#include "raftd/catalog/new_generation.h"
#include "tests/unit/raftd/catalog_lib.h"

static int change_user(struct catalog *catalog, Railgun__Access__Op op)
{
    char name[] = "shop";
    char namespace_[] = "default";
    char role[] = "write";
    char *roles[] = {role};
    struct buf command = {0};
    Railgun__Access access = RAILGUN__ACCESS__INIT;
    Railgun__CatalogCommand message = RAILGUN__CATALOG_COMMAND__INIT;
    access.has_op = 1;
    access.op = op;
    access.user = name;
    access.namespace_ = namespace_;
    access.roles = roles;
    access.n_roles = 1;
    message.has_now_us = 1;
    message.now_us = 1000;
    message.access = &access;
    scan_pack(&command, &message.base);
    int error = apply(catalog, &command);
    buf_release(&command);
    return error;
}

static struct span users_of(const struct catalog *catalog)
{
    return users_bytes(catalog_users(catalog));
}

TEST(the_users_in_a_state_of_level_2_are_read)
{
    struct catalog *catalog = catalog_bootstrapped();
    struct catalog *restored = catalog_new(NULL, NULL);
    struct buf state = {0};
    ck_assert_int_eq(change_user(catalog, RAILGUN__ACCESS__OP__ADD_USER), 0);
    ck_assert_int_eq(change_user(catalog, RAILGUN__ACCESS__OP__ADD_USER), ERR_DIFFERS);
    catalog_pack_state(catalog, &state);
    pb_append_bytes(&state, CATALOG_STATE__USERS, users_of(catalog));
    ck_assert_int_eq(catalog_restore_state(restored, buf_span(&state)), 0);
    ck_assert_uint_eq(users_count(catalog_users(restored)), 1);
    ck_assert(span_equal(users_of(catalog), users_of(restored)));
    buf_release(&state);
    catalog_destroy(&catalog);
    catalog_destroy(&restored);
}

TEST(a_copy_of_the_catalogue_has_the_users_and_nothing_that_was_deleted)
{
    struct catalog *catalog = catalog_bootstrapped();
    struct catalog *other = catalog_bootstrapped();
    struct buf copy = {0};
    struct span base;
    ck_assert_int_eq(change_user(catalog, RAILGUN__ACCESS__OP__ADD_USER), 0);
    catalog_write_copy(catalog, (struct span){0}, &copy);
    ck_assert_int_eq(catalog_take_copy(other, buf_span(&copy), &base), 0);
    ck_assert_uint_eq(users_count(catalog_users(other)), 1);
    ck_assert(span_equal(users_of(catalog), users_of(other)));

    ck_assert_int_eq(change_user(catalog, RAILGUN__ACCESS__OP__DELETE_USER), 0);
    buf_reset(&copy);
    catalog_write_copy(catalog, (struct span){0}, &copy);
    ck_assert_int_eq(catalog_take_copy(other, buf_span(&copy), &base), 0);
    ck_assert_uint_eq(users_count(catalog_users(other)), 0);
    buf_release(&copy);
    catalog_destroy(&catalog);
    catalog_destroy(&other);
}

static void set_quota(struct catalog *catalog, uint64_t streams, uint64_t groups)
{
    char namespace_[] = "default";
    struct buf command = {0};
    Railgun__Quota quota = RAILGUN__QUOTA__INIT;
    Railgun__Access access = RAILGUN__ACCESS__INIT;
    Railgun__CatalogCommand message = RAILGUN__CATALOG_COMMAND__INIT;
    quota.namespace_ = namespace_;
    quota.has_streams = quota.has_groups = 1;
    quota.streams = streams;
    quota.groups = groups;
    access.has_op = 1;
    access.op = RAILGUN__ACCESS__OP__SET_QUOTA;
    access.quota = &quota;
    message.has_now_us = 1;
    message.now_us = 1000;
    message.access = &access;
    scan_pack(&command, &message.base);
    ck_assert_int_eq(apply(catalog, &command), 0);
    buf_release(&command);
}

static int ensure_stream(struct catalog *catalog, const char *name, uint8_t id)
{
    struct buf command = {0};
    command_ensure_stream(&command, name, 1, "", id);
    int error = apply(catalog, &command);
    buf_release(&command);
    return error;
}

TEST(a_namespace_gets_no_more_streams_than_its_quota_allows)
{
    struct catalog *catalog = catalog_bootstrapped();
    set_quota(catalog, 2, 0);
    ck_assert_int_eq(ensure_stream(catalog, "a", 1), 0);
    ck_assert_int_eq(ensure_stream(catalog, "b", 2), 0);
    ck_assert_int_eq(ensure_stream(catalog, "c", 3), ERR_QUOTA);
    ck_assert_int_eq(ensure_stream(catalog, "b", 4), 0); /* an existing stream needs no quota */
    set_quota(catalog, 3, 0);
    ck_assert_int_eq(ensure_stream(catalog, "c", 5), 0);
    /* a quota is copied, even if there are no users */
    struct catalog *copied = catalog_clone(catalog);
    ck_assert_uint_eq(users_quota_count(catalog_users(copied)), 1);
    catalog_destroy(&catalog);
    catalog_destroy(&copied);
}

static int ensure_group(struct catalog *catalog, const char *name)
{
    struct buf command = {0};
    command_ensure_group(&command, "a", name, 1, 100);
    int error = apply(catalog, &command);
    buf_release(&command);
    return error;
}

TEST(a_namespace_gets_no_more_groups_than_its_quota_allows)
{
    struct catalog *catalog = catalog_bootstrapped();
    set_quota(catalog, 0, 1);
    ck_assert_int_eq(ensure_stream(catalog, "a", 1), 0);
    ck_assert_int_eq(ensure_group(catalog, "one"), 0);
    ck_assert_int_eq(ensure_group(catalog, "two"), ERR_QUOTA);
    ck_assert_int_eq(ensure_group(catalog, "one"), 0);
    set_quota(catalog, 0, 0);
    ck_assert_int_eq(ensure_group(catalog, "two"), 0);
    catalog_destroy(&catalog);
}
