#include "common/access/password.h"

#include "common/access/token.h"
#include "common/wire/message.h"
#include "tests/lib/test.h"

/* Of the password "pencil", with the salt in the example of RFC 7677. */
#define SALT   "W22ZaJ0SNY7soEsUEjb6gQ=="
#define SALTED "xKSVEDI6tPlSysH6mUQZOeeOp01r6B3fcJbodRPcYV0="
#define STORED "WG5d8oPm3OtcPnkdi4Uo7BkeZkBFzpcXkuLmtbsT4qY="
#define SERVER "wfPLwcE6nTWhTAmQ7tl2KeoiWGPlZqQxSrmfPwDl2dU="
#define KEYS   "salt=" SALT ",stored_key=" STORED ",server_key=" SERVER
#define BCRYPT "uTW2S3Ta0lavpFU/ruB9dOvbj8D4L21r270mns/3Pzr47MMT0kbLi"

static struct password_room room;
static Railgun__UserBinding binding;

static const char *import(const char *text)
{
    binding = (Railgun__UserBinding){MESSAGE(user_binding)};
    return password_import(span_of(text), &room, &binding);
}

static bool fits(struct span password)
{
    return password_has_verifier(&binding, password_check(&binding, password));
}

TEST(each_form_of_kafka_and_nats_is_imported)
{
    static const char *const forms[] = {
        "SCRAM-SHA-256=" KEYS ",iterations=4096\n",
        "SCRAM-SHA-256=[name=salt,iterations=4096,salt=\"" SALT "\",saltedpassword=\"" SALTED "\"]",
        "| offset: 3 payload: {\"data\":{\"name\":\"salt\",\"mechanism\":1,\"salt\":\"" SALT
        "\",\"storedKey\":\"" STORED "\",\"serverKey\" : \"" SERVER "\",\"iterations\":4096}}",
        "$2a$04$" BCRYPT "\r\n",
        "$2y$04$" BCRYPT,
    };
    for (size_t i = 0; i < sizeof(forms) / sizeof(forms[0]); i++) {
        ck_assert_pstr_eq(import(forms[i]), NULL);
        ck_assert(fits(span_of("pencil")));
        ck_assert(!fits(span_of("Pencil")));
        ck_assert(!fits(span_make("pencil", 7))); /* both hashes would overlook the NUL */
    }
}

TEST(an_import_that_is_incomplete_ambiguous_or_too_slow_is_refused)
{
    static const char *const texts[] = {
        "",
        "pencil",
        KEYS,
        KEYS ",iterations=4095",
        KEYS ",iterations=16385",
        KEYS ",iterations=4294971392",
        KEYS ",iterations=4096 salt=" SALT,
        KEYS ",iterations=4096 " KEYS ",iterations=4096",
        "iterations=4096,salt=" SALT ",stored_key=" STORED ",server_key=" SALT,
        "$2a$16$" BCRYPT,
        "$2a$03$" BCRYPT,
        "$2a$04$" BCRYPT "x",
        "$6$abc$" BCRYPT,
    };
    for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++) {
        ck_assert_msg(import(texts[i]) != NULL, "%s", texts[i]);
    }
}

TEST(a_password_gets_a_new_salt_and_is_no_token)
{
    char token[TOKEN_SIZE + 1];
    token_make(token);
    binding = (Railgun__UserBinding){MESSAGE(user_binding)};
    ck_assert_ptr_nonnull(password_make(span_of(token), &room, &binding));
    ck_assert_ptr_nonnull(password_make(span_of(""), &room, &binding));
    ck_assert_pstr_eq(password_make(span_of("pencil"), &room, &binding), NULL);
    ck_assert_uint_eq(binding.n_scram, 2);
    ck_assert(password_is_pair(&binding));
    struct password_room other;
    Railgun__UserBinding again = {MESSAGE(user_binding)};
    ck_assert_ptr_null(password_make(span_of("pencil"), &other, &again));
    ck_assert_mem_ne(room.salts[0], other.salts[0], SCRAM_SALT_SIZE);
    ck_assert(fits(span_of("pencil")));
}

TEST(scram_reads_names_as_rfc_5802_writes_them)
{
    static const char *const cases[][2] = {
        {"n,,n=a=3Db=2Cc=3D2C,r=x", "a=b,c=2C"},
        {"y,a=ann,n=ann,r=x,more=1", "ann"},
        {"n,a=bob,n=ann,r=x", ""},
        {"n,b=ann,n=ann,r=x", ""},
        {"n,,n=a=b,r=x", ""},
        {"n,,n=a=2,r=x", ""},
        {"n,,m=must,n=ann,r=x", ""},
        {"p=tls-unique,,n=ann,r=x", ""},
    };
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        struct scram *scram = scram_new(256);
        ck_assert(scram_take_first(scram, span_of(cases[i][0])) == (cases[i][1][0] != '\0'));
        ck_assert(span_is(scram_user(scram), cases[i][1]));
        scram_destroy(&scram);
    }
}
