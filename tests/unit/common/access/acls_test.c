#include "common/access/acls.h"

#include "common/access/principal.h"
#include "common/base/err.h"
#include "common/base/foreign_name.h"
#include "common/base/rand.h"
#include "common/wire/message.h"
#include "tests/lib/test.h"
#include "tests/unit/common/access/change.h"

#define ACL(how, what, type, pattern, name)                                                        \
    (&(Railgun__UserAcl){MESSAGE(user_acl), WITH(permission, ACL_##how),                           \
                         WITH(operation, ACL_##what), WITH(resource_type, ACL_##type),             \
                         WITH(pattern_type, ACL_##pattern), .resource = borrowed(name)})
#define ACLS(...)                                                                                  \
    acls_new(&(Railgun__User){.acls = (Railgun__UserAcl *[]){__VA_ARGS__},                         \
                              .n_acls = sizeof((void *[]){__VA_ARGS__}) / sizeof(void *)})

static int by_verb(const struct acls *acls, enum access_verb verb, const char *topic,
                   const char *group)
{
    return (int) acls_judge(acls, verb, ACL_BY_VERB, span_of(topic), span_of(group), NULL);
}

TEST(consuming_needs_read_on_both_topic_and_group)
{
    struct acls *acls =
        ACLS(ACL(ALLOW, READ, TOPIC, PREFIXED, "red-"), ACL(ALLOW, READ, GROUP, LITERAL, "g"),
             ACL(DENY, READ, TOPIC, LITERAL, "red-pay"));
    ck_assert_int_eq(by_verb(acls, ACCESS_CONSUME, "red-a.b", "g"), ACL_ALLOWS);
    ck_assert_int_eq(by_verb(acls, ACCESS_CONSUME, "red-a", "gg"), ACL_SILENT);
    ck_assert_int_eq(by_verb(acls, ACCESS_CONSUME, "red", "g"), ACL_SILENT);
    ck_assert_int_eq(by_verb(acls, ACCESS_CONSUME, "red-pay", "g"), ACL_DENIES);
    ck_assert_int_eq(by_verb(acls, ACCESS_SUB, "#", ""), ACL_DENIES);
    ck_assert_int_eq(by_verb(acls, ACCESS_FREE, "red-pay", ""), ACL_ALLOWS);
    acls_destroy(&acls);
}

TEST(only_all_without_a_deny_allows_native_changes)
{
    struct acls *acls =
        ACLS(ACL(ALLOW, CREATE, TOPIC, LITERAL, "*"), ACL(ALLOW, DELETE, TOPIC, LITERAL, "*"),
             ACL(ALLOW, ALL, TOPIC, PREFIXED, "a"), ACL(DENY, WRITE, TOPIC, LITERAL, "ab"));
    ck_assert_int_eq(by_verb(acls, ACCESS_ENSURE, "b", ""), ACL_SILENT);
    ck_assert_int_eq(by_verb(acls, ACCESS_MANAGE, "b", ""), ACL_SILENT);
    ck_assert_int_eq(by_verb(acls, ACCESS_MANAGE, "a", ""), ACL_ALLOWS);
    ck_assert_int_eq(by_verb(acls, ACCESS_MANAGE, "a", "g"), ACL_SILENT);
    ck_assert_int_eq(by_verb(acls, ACCESS_MANAGE, "ab", ""), ACL_SILENT); /* a restore writes */
    acls_destroy(&acls);
}

TEST(a_group_is_judged_by_its_own_name_and_denied_if_too_little_of_it_is_known)
{
    const char *name = "my group has a name that is longer than its native name can show";
    struct acls *acls =
        ACLS(ACL(ALLOW, READ, TOPIC, LITERAL, "*"), ACL(ALLOW, READ, GROUP, PREFIXED, "my g"),
             ACL(DENY, READ, GROUP, PREFIXED, name));
    LOCAL_BUF(native);
    foreign_name_encode(&native, span_of(name));
    native.size = 65;
    ck_assert_int_eq(by_verb(acls, ACCESS_CONSUME, "t", buf_text(&native)), ACL_ALLOWS);
    buf_printf(&native, ".%064d", 0);
    ck_assert_int_eq(by_verb(acls, ACCESS_CONSUME, "t", buf_text(&native)), ACL_DENIES);
    acls_destroy(&acls);
}

TEST(an_acl_of_a_later_version_denies_everything)
{
    struct acls *acls =
        ACLS(ACL(ALLOW, ALL, TOPIC, LITERAL, "*"), ACL(DENY, ALL + 99, TOPIC, LITERAL, "x"));
    ck_assert_int_eq(by_verb(acls, ACCESS_PUB, "t", ""), ACL_DENIES);
    acls_destroy(&acls);
}

static const char *const SUBJECTS[] = {"oidc:ann", "oidc:bob", "oidc:a@b.c"};

static void check_principal(const struct users *users, const char *subject)
{
    struct span name = span_of(subject + strlen("oidc:"));
    const Railgun__User *holder = principal_holder(users, name);
    const Railgun__User *bound = users_find_binding(users, span_of(subject), NULL);
    int count = 0;
    for (size_t i = 0; i < users_count(users); i++) {
        const Railgun__User *user = users_at(users, i);
        for (size_t k = 0; k < user->n_acls; k++) {
            const char *principal = user->acls[k]->principal;
            if (span_is(name, principal != NULL ? principal : user->name)) {
                ck_assert_ptr_eq(user, holder);
                count++;
            }
        }
    }
    ck_assert_int_eq(count, holder != NULL);
    ck_assert(holder == NULL || bound == NULL || holder == bound ||
              strcmp(holder->namespace_, bound->namespace_) != 0);
}

TEST(no_order_of_changes_lets_a_login_escape_the_acls_of_its_name)
{
    static const Railgun__Access__Op ops[] = {
        RAILGUN__ACCESS__OP__ADD_ACLS, RAILGUN__ACCESS__OP__DELETE_ACLS,
        RAILGUN__ACCESS__OP__BIND,     RAILGUN__ACCESS__OP__UNBIND,
        RAILGUN__ACCESS__OP__ADD_USER, RAILGUN__ACCESS__OP__DELETE_USER};
    struct users *users = users_new();
    struct prng chance;
    char *role = borrowed("read");
    const char *detail = NULL;
    int added = 0;
    prng_init(&chance, test_seed());
    for (int step = 0; step < 20000; step++) {
        const char *subject = SUBJECTS[prng_below(&chance, 3)];
        Railgun__UserAcl *acl = ACL(DENY, READ, TOPIC, LITERAL, "t");
        Railgun__UserBinding binding = {MESSAGE(user_binding), .name = borrowed(subject),
                                        .issuer = borrowed("https://issuer")};
        Railgun__Access change = {MESSAGE(access),     .op = ops[prng_below(&chance, 6)],
                                  .acls = &acl,        .n_acls = 1,
                                  .binding = &binding, .roles = &role,
                                  .n_roles = 1};
        change.namespace_ = borrowed(prng_below(&chance, 4) != 0 ? "red" : "blue");
        acl->principal = binding.name + strlen("oidc:");
        if (change.op == RAILGUN__ACCESS__OP__ADD_USER) {
            change.user = acl->principal;
            change.n_acls = 0;
        } else if (change.op != RAILGUN__ACCESS__OP__ADD_ACLS && users_count(users) != 0) {
            change.user = users_at(users, prng_below(&chance, users_count(users)))->name;
        }
        if (users_change(users, &change, 1, &detail) == 0 && change.user == NULL) {
            ck_assert_str_eq(principal_holder(users, span_of(acl->principal))->namespace_,
                             change.namespace_);
            added++;
        }
        check_principal(users, subject);
    }
    ck_assert_int_gt(added, 1000);
    users_destroy(&users);
}
