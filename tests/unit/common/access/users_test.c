#include "common/access/users.h"

#include <stdio.h>
#include <string.h>

#include "common/access/guest_rules.h"
#include "common/access/roles.h"
#include "common/access/scram.h"
#include "common/access/token.h"
#include "common/base/buf.h"
#include "common/base/err.h"
#include "common/wire/scan.h"
#include "tests/lib/test.h"
#include "tests/unit/common/access/change.h"

/* protobuf-c has no const strings. */
#define TEXT(text) ((char[]){text})

static const char *detail; /* detail of the last change */

/* Apply a change. Fields that this kind of change does not need may be NULL or 0. */
static int change(struct users *users, Railgun__Access__Op op, char *name, char *role, char *token,
                  uint64_t ttl_ms, uint64_t now_us)
{
    uint8_t hash[TOKEN_HASH_SIZE] = {0};
    Railgun__Access access = RAILGUN__ACCESS__INIT;
    Railgun__UserToken message = RAILGUN__USER_TOKEN__INIT;
    access.has_op = 1;
    access.op = op;
    access.user = name;
    access.namespace_ = TEXT("default");
    access.roles = &role;
    access.n_roles = role != NULL;
    access.has_ttl_ms = ttl_ms != 0;
    access.ttl_ms = ttl_ms;
    if (token != NULL) {
        hash[0] = (uint8_t) token[0];
        message.token_id = token;
        message.has_hash = 1;
        message.hash = (ProtobufCBinaryData){sizeof(hash), hash};
        access.token = &message;
    }
    return users_change(users, &access, now_us, &detail);
}

#define ADD(users, name, role, token)                                                              \
    change(users, RAILGUN__ACCESS__OP__ADD_USER, TEXT(name), TEXT(role), TEXT(token), 0, 1)
#define ADD_TOKEN(users, name, token, ttl_ms, now_us)                                              \
    change(users, RAILGUN__ACCESS__OP__ADD_TOKEN, TEXT(name), NULL, token, ttl_ms, now_us)
#define REVOKE(users, name, token)                                                                 \
    change(users, RAILGUN__ACCESS__OP__REVOKE_TOKEN, TEXT(name), NULL, TEXT(token), 0, 1)

static const char *who_has(const struct users *users, const char *token, uint64_t now_us)
{
    const Railgun__UserToken *found = NULL;
    const Railgun__User *user = users_find_token(users, span_of(token), now_us, &found);
    return user != NULL ? user->name : "nobody";
}

TEST(users_are_found_by_name_and_by_token)
{
    struct users *users CLOSED_BY(users_destroy) = users_new();
    ck_assert_ptr_null(users_find(users, span_of("shop")));
    ck_assert_int_eq(ADD(users, "shop", "write", "aaaaaaaa"), 0);
    ck_assert_int_eq(ADD(users, "till", "consume", "bbbbbbbb"), 0);
    ck_assert_uint_eq(users_count(users), 2);
    ck_assert_str_eq(who_has(users, "aaaaaaaa", 1), "shop");
    ck_assert_str_eq(who_has(users, "bbbbbbbb", 1), "till");
    ck_assert_str_eq(who_has(users, "cccccccc", 1), "nobody");
    ck_assert_uint_eq(user_verbs(users_find(users, span_of("shop"))), ACCESS_PUB);
    ck_assert_uint_eq(user_verbs(users_find(users, span_of("till"))), ACCESS_SUB | ACCESS_CONSUME);
}

TEST(the_rules_for_another_namespace_are_made_once_until_the_user_changes)
{
    struct users *users CLOSED_BY(users_destroy) = users_new();
    char *rules[] = {TEXT("allow pub games/stream:a"), TEXT("deny pub bank/stream:a"),
                     TEXT("allow sub games/stream:b"), TEXT("allow pub shop/stream:a")};
    Railgun__Access access = RAILGUN__ACCESS__INIT;
    access.has_op = 1;
    access.op = RAILGUN__ACCESS__OP__SET_ROLES;
    access.user = TEXT("ann");
    access.rules = rules;
    access.n_rules = 4;
    ck_assert_int_eq(ADD(users, "ann", "write", "aaaaaaaa"), 0);
    ck_assert_int_eq(users_change(users, &access, 1, &detail), 0);
    const Railgun__User *ann = users_find(users, span_of("ann"));
    ck_assert(guest_rules_admit(users, ann, span_of("games")));
    ck_assert(!guest_rules_admit(users, ann, span_of("bank")));
    ck_assert(!guest_rules_admit(users, ann, span_of("other")));
    struct rights first = rights_in_namespace(users, ann, span_of("games"));
    struct rights second = rights_in_namespace(users, ann, span_of("games"));
    ck_assert_uint_eq(rules_count(first.rules), 2);
    ck_assert_ptr_eq(first.rules, second.rules);
    rights_release(&second);

    access.rules = rules + 3;
    access.n_rules = 1;
    ck_assert_int_eq(users_change(users, &access, 2, &detail), 0);
    ann = users_find(users, span_of("ann"));
    ck_assert(!guest_rules_admit(users, ann, span_of("games")));
    ck_assert_ptr_null(rights_in_namespace(users, ann, span_of("games")).rules);
    ck_assert_uint_eq(rules_count(first.rules), 2); /* a session may still hold them */
    rights_release(&first);
}

TEST(a_user_has_several_tokens_until_they_are_revoked_or_over)
{
    struct users *users CLOSED_BY(users_destroy) = users_new();
    ck_assert_int_eq(ADD(users, "shop", "write", "aaaaaaaa"), 0);
    ck_assert_int_eq(ADD_TOKEN(users, "shop", TEXT("bbbbbbbb"), 5, 1000), 0);
    ck_assert_str_eq(who_has(users, "aaaaaaaa", 5999), "shop");
    ck_assert_str_eq(who_has(users, "bbbbbbbb", 5999), "shop");
    ck_assert_str_eq(who_has(users, "bbbbbbbb", 6000), "nobody");
    ck_assert_int_eq(REVOKE(users, "shop", "aaaaaaaa"), 0);
    ck_assert_str_eq(who_has(users, "aaaaaaaa", 1), "nobody");
    ck_assert_int_eq(REVOKE(users, "shop", "aaaaaaaa"), ERR_NOT_FOUND);
    ck_assert_int_eq(REVOKE(users, "till", "bbbbbbbb"), ERR_NOT_FOUND);
}

TEST(tokens_that_are_over_make_room_for_new_ones)
{
    struct users *users CLOSED_BY(users_destroy) = users_new();
    char token[] = "tokenAAA";
    ck_assert_int_eq(ADD(users, "shop", "write", "aaaaaaaa"), 0);
    for (unsigned i = 1; i < USER_TOKENS_MAX; i++) {
        token[7]++;
        ck_assert_int_eq(ADD_TOKEN(users, "shop", token, 1, 1000), 0);
    }
    token[7]++;
    ck_assert_int_eq(ADD_TOKEN(users, "shop", token, 1, 1000), ERR_QUOTA);
    ck_assert_int_eq(ADD_TOKEN(users, "shop", token, 1, 2000), 0);
    ck_assert_uint_eq(users_find(users, span_of("shop"))->n_tokens, 2);
}

TEST(a_refused_change_changes_nothing_and_says_why)
{
    struct users *users CLOSED_BY(users_destroy) = users_new();
    struct buf before CLOSED_BY(buf_release) = {0};
    ck_assert_int_eq(ADD(users, "shop", "write", "aaaaaaaa"), 0);
    buf_append(&before, users_bytes(users));
    const int results[] = {
        ADD(users, "shop", "read", "bbbbbbbb"),
        ADD(users, "till", "boss", "bbbbbbbb"),
        ADD(users, "a b", "read", "bbbbbbbb"),
        ADD(users, "till", "read", "short"),
        ADD(users, "till", "read", "aaaaaaaa"),
        REVOKE(users, "shop", "bbbbbbbb"),
        ADD_TOKEN(users, "shop", NULL, 0, 1),
        ADD_TOKEN(users, "shop", TEXT("bbbbbbbb"), UINT64_MAX, 1),
        change(users, RAILGUN__ACCESS__OP__SET_ROLES, TEXT("shop"), NULL, NULL, 0, 1),
        change(users, RAILGUN__ACCESS__OP__WHOAMI, TEXT("shop"), NULL, NULL, 0, 1),
        change(users, RAILGUN__ACCESS__OP__DELETE_USER, NULL, NULL, NULL, 0, 1),
    };
    for (size_t i = 0; i < sizeof(results) / sizeof(results[0]); i++) {
        ck_assert_msg(results[i] < 0, "change %zu was made", i);
    }
    ck_assert_ptr_nonnull(detail);
    ck_assert(span_equal(buf_span(&before), users_bytes(users)));
}

static int limit(struct users *users, char *namespace_, uint64_t streams)
{
    Railgun__Access access = RAILGUN__ACCESS__INIT;
    Railgun__Quota quota = RAILGUN__QUOTA__INIT;
    access.has_op = 1;
    access.op = RAILGUN__ACCESS__OP__SET_QUOTA;
    access.quota = &quota;
    quota.namespace_ = namespace_;
    quota.has_streams = 1;
    quota.streams = streams;
    return users_change(users, &access, 1, &detail);
}

static uint64_t limit_of(const struct users *users, const char *namespace_)
{
    const Railgun__Quota *quota = users_quota(users, span_of(namespace_));
    return quota != NULL ? quota->streams : 0;
}

TEST(each_namespace_has_at_most_one_quota_and_changes_of_users_keep_it)
{
    struct users *users CLOSED_BY(users_destroy) = users_new();
    ck_assert_int_eq(limit(users, TEXT("games"), 5), 0);
    ck_assert_int_eq(limit(users, TEXT("default"), 6), 0);
    ck_assert_int_eq(limit(users, TEXT("games"), 7), 0);
    ck_assert_int_eq(limit(users, TEXT("a/b"), 1), ERR_BAD_REQUEST);
    ck_assert_int_eq(limit(users, NULL, 1), ERR_BAD_REQUEST);
    ck_assert_int_eq(change(users, RAILGUN__ACCESS__OP__SET_QUOTA, NULL, NULL, NULL, 0, 1),
                     ERR_BAD_REQUEST);
    ck_assert_int_eq(ADD(users, "shop", "write", "aaaaaaaa"), 0);
    ck_assert_uint_eq(users_quota_count(users), 2);
    ck_assert_uint_eq(limit_of(users, "games"), 7);
    ck_assert_uint_eq(limit_of(users, "default"), 6);
    ck_assert_int_eq(limit(users, TEXT("games"), 0), 0); /* no limit */
    ck_assert_uint_eq(users_quota_count(users), 1);
    ck_assert_str_eq(who_has(users, "aaaaaaaa", 1), "shop");
}

TEST(roles_are_replaced_and_users_deleted)
{
    struct users *users CLOSED_BY(users_destroy) = users_new();
    ck_assert_int_eq(ADD(users, "shop", "write", "aaaaaaaa"), 0);
    ck_assert_int_eq(ADD(users, "till", "write", "bbbbbbbb"), 0);
    ck_assert_int_eq(
        change(users, RAILGUN__ACCESS__OP__SET_ROLES, TEXT("shop"), TEXT("read"), NULL, 0, 1), 0);
    ck_assert_uint_eq(user_verbs(users_find(users, span_of("shop"))), ACCESS_SUB);
    ck_assert_str_eq(who_has(users, "aaaaaaaa", 1), "shop");
    ck_assert_int_eq(
        change(users, RAILGUN__ACCESS__OP__DELETE_USER, TEXT("shop"), NULL, NULL, 0, 1), 0);
    ck_assert_str_eq(who_has(users, "aaaaaaaa", 1), "nobody");
    ck_assert_str_eq(who_has(users, "bbbbbbbb", 1), "till");
}

TEST(a_table_is_read_again_as_it_was_written_even_if_it_is_full)
{
    struct users *users CLOSED_BY(users_destroy) = users_new();
    struct users *copy CLOSED_BY(users_destroy) = users_new();
    char name[16];
    char token[16];
    char role[] = "consume";
    unsigned count = 0;
    int result = 0;
    do {
        (void) snprintf(name, sizeof(name), "user-%u", count);
        (void) snprintf(token, sizeof(token), "%08u", count);
        result = change(users, RAILGUN__ACCESS__OP__ADD_USER, name, role, token, 0, 1);
        count += result == 0;
    } while (result == 0);
    ck_assert_int_eq(result, ERR_QUOTA);
    ck_assert_uint_eq(count, USERS_MAX);
    ck_assert_int_eq(users_set(copy, users_bytes(users)), 0);
    ck_assert_uint_eq(users_count(copy), count);
    ck_assert_int_eq(users_set(copy, span_of("no table")), ERR_BAD_FORMAT);
    ck_assert_uint_eq(users_count(copy), count);
    ck_assert_int_eq(users_set(copy, (struct span){0}), 0);
    ck_assert_uint_eq(users_count(copy), 0);
}

TEST(the_checksum_depends_on_the_users_and_not_on_their_order)
{
    struct users *one CLOSED_BY(users_destroy) = users_new();
    struct users *other CLOSED_BY(users_destroy) = users_new();
    ck_assert_int_eq(ADD(one, "shop", "write", "aaaaaaaa"), 0);
    ck_assert_int_eq(ADD(one, "till", "write", "bbbbbbbb"), 0);
    ck_assert_int_eq(ADD(other, "till", "write", "bbbbbbbb"), 0);
    ck_assert_int_eq(ADD(other, "shop", "write", "aaaaaaaa"), 0);
    ck_assert_uint_eq(users_checksum(one), users_checksum(other));
    ck_assert_int_eq(REVOKE(one, "shop", "aaaaaaaa"), 0);
    ck_assert_uint_ne(users_checksum(one), users_checksum(other));
    ck_assert_uint_eq(users_size(one), users_bytes(one).size);
}

TEST(level_2_has_room_for_as_many_users_as_older_releases)
{
    struct users *users CLOSED_BY(users_destroy) = users_new();
    struct buf out CLOSED_BY(buf_release) = {0};
    Railgun__Access access = RAILGUN__ACCESS__INIT;
    char name[16];
    char role[] = "read";
    char *roles[] = {role};
    int result = 0;
    access.has_op = 1;
    access.op = RAILGUN__ACCESS__OP__ADD_USER;
    access.user = name;
    access.namespace_ = role;
    access.roles = roles;
    access.n_roles = 1;
    for (unsigned i = 0; result == 0; i++) {
        (void) snprintf(name, sizeof(name), "user-%u", i);
        buf_reset(&out);
        result = users_decide(users, &access, 1, 2, &out, &detail);
        result = result != 0 ? result : users_apply(users, buf_span(&out));
    }
    ck_assert_int_eq(result, ERR_QUOTA);
    ck_assert_uint_eq(users_count(users), 1000);
    ck_assert_ptr_nonnull(strstr(detail, "1,000 users"));
    ck_assert_int_eq(users_decide(users, &access, 1, 3, &out, &detail), 0);
}
