#include "common/access/binding.h"

#include "common/access/password.h"
#include "common/base/err.h"
#include "common/base/str.h"
#include "common/wire/message.h"
#include "tests/lib/test.h"
#include "tests/unit/common/access/change.h"

static const char ACCOUNT[] = "nkey:AAAQEAYEAUDAOCAJBIFQYDIOB4IBCEQTCQKRMFYYDENBWHA5DYPSAXJQ";
static const char KEY[] = "nkey:UABAGBAFAYDQQCIKBMGA2DQPCAIREEYUCULBOGAZDINRYHI6D4QCCXVN";
static const char OTHER_KEY[] = "nkey:UABQIBIGA4EASCQLBQGQ4DYQCEJBGFAVCYLRQGI2DMOB2HQ7EAQSEFCX";

static int change(struct users *users, Railgun__Access__Op op, const char *user, const char *name)
{
    const char *detail = NULL;
    char *role = borrowed("read");
    struct password_room room;
    Railgun__UserBinding binding = {MESSAGE(user_binding), .name = borrowed(name)};
    Railgun__Access request = {
        MESSAGE(access), WITH(op, op), .user = borrowed(user), .namespace_ = borrowed("default"),
        .roles = &role,  .n_roles = 1, .binding = &binding};
    if (binding_kind_of(span_of(name), NULL) == BINDING_PASSWORD) {
        ck_assert_ptr_null(password_make(span_of("secret"), &room, &binding));
    }
    return users_change(users, &request, 1, &detail);
}

#define EXPECT(result, op, user, name)                                                             \
    ck_assert_int_eq(change(users, RAILGUN__ACCESS__OP__##op, user, name), result)

static const char *who_is(const struct users *users, const char *name)
{
    const Railgun__UserBinding *binding = NULL;
    const Railgun__User *user = users_find_binding(users, span_of(name), &binding);
    return user == NULL ? "nobody" : binding->barred ? "barred" : user->name;
}

TEST(a_name_has_one_spelling_and_different_names_stay_apart)
{
    static const char *const names[][2] = {
        {"cn = shop ;  o=Corp ", "CN=shop,O=Corp"},
        {"O=Corp,CN=Shop", "O=Corp,CN=Shop"},
        {"CN=\"shop,O=Corp\"", "CN=shop\\,O=Corp"},
        {"2.5.4.3=#0C05612C4F3D62", "CN=a\\,O=b"},
        {"CN=#0c03610062", "CN=a\\00b"},
        {"CN=#040161", "CN=#040161"},
        {"CN=\\#040161", "CN=\\#040161"},
        {"CN=\\ a\\=b\\ ", "CN=\\ a=b\\ "},
        {"O=\\C3\\BC,O=#1e0200fc,O=#1401fc", "O=ü,O=ü,O=ü"},
        {"O=#1602c3bc,O=#1c04000000fc,O=#0c00", "O=ü,O=ü,O="},
        {"O=#1601fc,O=#0c0261,O=#0c016162,O=#020101", "O=#1601fc,O=#0c0261,O=#0c016162,O=#020101"},
        {"E=a@b,OID.1.2.840.113549.1.9.1=#1603614062", "EMAILADDRESS=a@b,EMAILADDRESS=a@b"},
        {"UID=7 + CN=a,1.2.3=x", "CN=a+UID=7,1.2.3=x"},
        {"DNS:Shop.Example", "dns:shop.example"},
        {"email:Ann@Corp", "email:Ann@corp"},
        {"URI:spiffe://corp/A", "uri:spiffe://corp/A"},
    };
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        LOCAL_BUF(stored);
        ck_assert_ptr_null(
            binding_normalize(span_of(STR_FORMAT(99, "cert:%s", names[i][0])), &stored));
        ck_assert_str_eq(buf_text(&stored) + strlen("cert:"), names[i][1]);
    }
}

TEST(a_claim_needs_a_name_and_a_value)
{
    static const char *const wrong[] = {"claim:", "claim:groups", "claim:groups=", "claim:=ops"};
    LOCAL_BUF(stored);
    ck_assert_ptr_null(binding_normalize(span_of("claim:a.b=CN=Ops, O=Corp"), &stored));
    ck_assert_str_eq(buf_text(&stored), "claim:a.b=CN=Ops, O=Corp");
    for (size_t i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++) {
        ck_assert_ptr_nonnull(binding_normalize(span_of(wrong[i]), &stored));
    }
}

TEST(names_that_no_client_can_have_are_refused)
{
    const char *const names[] = {
        "shop",        "ldap:shop",    "oidc:",
        "oidc:a\nb",   "oidc:\xff",    "oidc:\xc2\x9b",
        "nkey:UABC",   "cert:shop",    "cert:CN=z\r",
        "cert:/CN=a",  "cert:CN=a,",   "cert:CN=\"a",
        "cert:CN=a\\", "cert:CN=#0",   "cert:subject=CN=a",
        "cert:dns:",   "cert:email:a", STR_FORMAT(2000, "oidc:%01020d", 0)};
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        LOCAL_BUF(stored);
        ck_assert_msg(binding_normalize(span_of(names[i]), &stored) != NULL, "%s", names[i]);
    }
}

TEST(an_identity_belongs_to_one_user)
{
    struct users *users CLOSED_BY(users_destroy) = users_new();
    EXPECT(0, ADD_USER, "shop", "");
    EXPECT(0, ADD_USER, "till", "");
    EXPECT(0, BIND, "shop", "cert:CN=a, O=b");
    EXPECT(ERR_DIFFERS, BIND, "till", "cert:cn=a,o=b");
    EXPECT(ERR_DIFFERS, UNBIND, "till", "cert:CN=a,O=b");
    EXPECT(ERR_DIFFERS, BIND, "shop", "password:till");
    EXPECT(ERR_BAD_REQUEST, BIND, "shop", "oidc:without-an-issuer");
    EXPECT(0, BIND, "shop", "password:ann");
    EXPECT(ERR_DIFFERS, ADD_USER, "ann", "");
    EXPECT(0, SET_ROLES, "shop", "");
    ck_assert_str_eq(who_is(users, "cert:2.5.4.3=a;O=b"), "shop");
    EXPECT(0, DELETE_USER, "shop", "");
    ck_assert_str_eq(who_is(users, "password:ann"), "nobody");
    EXPECT(0, BIND, "till", "cert:CN=a,O=b");
}

TEST(unbinding_a_key_bars_it_while_the_user_has_an_account)
{
    struct users *users CLOSED_BY(users_destroy) = users_new();
    EXPECT(0, ADD_USER, "shop", "");
    EXPECT(ERR_NOT_FOUND, UNBIND, "shop", KEY);
    EXPECT(0, BIND, "shop", ACCOUNT);
    EXPECT(0, BIND, "shop", KEY);
    for (int i = 0; i < 2; i++) {
        EXPECT(0, UNBIND, "shop", KEY);
        ck_assert_str_eq(who_is(users, KEY), "barred");
    }
    EXPECT(0, BIND, "shop", KEY);
    ck_assert_str_eq(who_is(users, KEY), "shop");
    for (int i = 2; i <= USER_BINDINGS_MAX; i++) {
        EXPECT(i < USER_BINDINGS_MAX ? 0 : ERR_QUOTA, BIND, "shop",
               STR_FORMAT(32, "cert:CN=%d", i));
    }
    EXPECT(0, UNBIND, "shop", OTHER_KEY);
    EXPECT(0, UNBIND, "shop", ACCOUNT);
    ck_assert_str_eq(who_is(users, OTHER_KEY), "barred");
    EXPECT(0, UNBIND, "shop", OTHER_KEY);
    EXPECT(ERR_DIFFERS, DELETE_USER, "shop", "");
    ck_assert_str_eq(who_is(users, OTHER_KEY), "barred");
}

TEST(only_saving_rules_at_level_5_makes_them_current)
{
    struct users *users CLOSED_BY(users_destroy) = users_new();
    LOCAL_BUF(decided);
    const char *detail = NULL;
    char *rule = borrowed("allow pub stream:a");
    Railgun__UserBinding binding = {MESSAGE(user_binding), .name = borrowed(KEY)};
    Railgun__Access request = {MESSAGE(access),         WITH(op, RAILGUN__ACCESS__OP__ADD_USER),
                               .user = borrowed("old"), .namespace_ = borrowed("a"),
                               .rules = &rule,          .n_rules = 1,
                               .binding = &binding};
    ck_assert_int_eq(users_decide(users, &request, 1, 4, &decided, &detail), 0);
    ck_assert_int_eq(users_apply(users, buf_span(&decided)), 0);
    request.user = borrowed("restored");
    request.has_earlier_rules = request.earlier_rules = true;
    ck_assert_int_eq(users_change(users, &request, 1, &detail), 0);
    request.op = RAILGUN__ACCESS__OP__BIND;
    ck_assert_int_eq(users_decide(users, &request, 1, 4, &decided, &detail), ERR_UNSUPPORTED);
    EXPECT(0, BIND, "old", KEY);
    ck_assert(!users_at(users, 0)->has_current_rules && !users_at(users, 1)->has_current_rules);
    EXPECT(0, SET_ROLES, "old", "");
    ck_assert(users_at(users, 0)->current_rules);
}
