/* company: certificate files as operators get and save them, and the names that clients accept. */
#include "common/tls/company.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include <openssl/pem.h>
#include <openssl/pkcs12.h>
#include <openssl/x509v3.h>

#include "common/base/err.h"
#include "common/tls/private.h"

#include "tests/lib/test.h"
#include "tests/lib/files.h"

enum { HOUR_S = 3600, DAY_S = 24 * HOUR_S, MADE_MAX = 8, PATH_SIZE = 64 };

struct made {
    X509 *certificate;
    EVP_PKEY *key;
};

struct wish {
    const char *name;
    const struct made *issuer; /* NULL: itself */
    const char *names;         /* NULL: it is an authority */
    const char *usage;
    long from_s; /* from now; 0: yesterday */
    long to_s;   /* 0: in 30 days */
    EVP_PKEY *key;
};

struct firm {
    char dir[PATH_SIZE];
    char chain_file[2 * PATH_SIZE];
    char key_file[2 * PATH_SIZE];
    char root_file[2 * PATH_SIZE];
    struct made made[MADE_MAX];
    size_t count;
    const struct made *root;
    const struct made *middle;
    const struct made *leaf;
    struct buf text; /* the next file */
    struct tls_context *server;
    struct company *company;
};

static void extend(X509 *certificate, int kind, const char *value)
{
    X509_EXTENSION *extension = X509V3_EXT_conf_nid(NULL, NULL, kind, value);
    ck_assert_int_eq(X509_add_ext(certificate, extension, -1), 1);
    X509_EXTENSION_free(extension);
}

static const struct made *make(struct firm *self, struct wish wish)
{
    ck_assert_uint_lt(self->count, MADE_MAX);
    struct made *made = &self->made[self->count++];
    const struct made *issuer = wish.issuer != NULL ? wish.issuer : made;
    X509 *one = made->certificate = X509_new();
    made->key = wish.key != NULL ? wish.key : EVP_EC_gen("P-256");
    ck_assert(X509_set_version(one, 2) == 1 && X509_set_pubkey(one, made->key) == 1);
    ck_assert_int_eq(ASN1_INTEGER_set(X509_get_serialNumber(one), (long) self->count), 1);
    ck_assert_int_eq(X509_NAME_add_entry_by_txt(X509_get_subject_name(one), "CN", MBSTRING_ASC,
                                                (const uint8_t *) wish.name, -1, -1, 0),
                     1);
    ck_assert_int_eq(X509_set_issuer_name(one, X509_get_subject_name(issuer->certificate)), 1);
    (void) X509_gmtime_adj(X509_getm_notBefore(one), wish.from_s != 0 ? wish.from_s : -DAY_S);
    (void) X509_gmtime_adj(X509_getm_notAfter(one), wish.to_s != 0 ? wish.to_s : 30L * DAY_S);
    extend(one, wish.names != NULL ? NID_subject_alt_name : NID_basic_constraints,
           wish.names != NULL ? wish.names : "critical,CA:TRUE");
    if (wish.usage != NULL) {
        extend(one, NID_ext_key_usage, wish.usage);
    }
    ck_assert_int_gt(X509_sign(one, issuer->key, EVP_sha256()), 0);
    return made;
}

static const struct made *make_leaf(struct firm *self, struct wish wish)
{
    wish.name = "node";
    wish.issuer = wish.issuer != NULL ? wish.issuer : self->middle;
    wish.names = "DNS:lb.example,DNS:*.nodes.example,IP:10.0.0.9";
    return make(self, wish);
}

enum form { PEM, DER, KEY_PEM, KEY_DER, KEY_LOCKED, KEY_LOCKED_DER, BUNDLE };

static void put(struct firm *self, const struct made *made, enum form form)
{
    char password[] = "abcd";
    char *bytes = NULL;
    BIO *bio = BIO_new(BIO_s_mem());
    const EVP_CIPHER *cipher = form >= KEY_LOCKED ? EVP_aes_128_cbc() : NULL;
    char *secret = cipher != NULL ? password : NULL;
    int size = cipher != NULL ? 4 : 0;
    int result = 0;
    if (form == PEM || form == DER) {
        result = (form == PEM ? PEM_write_bio_X509 : i2d_X509_bio)(bio, made->certificate);
    } else if (form == KEY_PEM || form == KEY_LOCKED) {
        result = PEM_write_bio_PKCS8PrivateKey(bio, made->key, cipher, secret, size, NULL, NULL);
    } else if (form == BUNDLE) {
        PKCS12 *all = PKCS12_create(secret, "", made->key, made->certificate, NULL, 0, 0, 0, 0, 0);
        result = i2d_PKCS12_bio(bio, all);
        PKCS12_free(all);
    } else {
        result = i2d_PKCS8PrivateKey_bio(bio, made->key, cipher, secret, size, NULL, NULL);
    }
    ck_assert_int_eq(result, 1);
    long count = BIO_get_mem_data(bio, &bytes);
    buf_append(&self->text, span_make(bytes, (size_t) count));
    BIO_free(bio);
}

static void save(struct firm *self, const char *path)
{
    test_write(path, buf_text(&self->text), self->text.size);
    buf_reset(&self->text);
}

/* Save the leaf with its issuer and its key, as it should be. */
static void install(struct firm *self, const struct made *leaf, const struct made *issuer)
{
    put(self, leaf, PEM);
    put(self, issuer, PEM);
    save(self, self->chain_file);
    put(self, leaf, KEY_PEM);
    save(self, self->key_file);
}

static void firm_begin(struct firm *self)
{
    *self = (struct firm){.dir = "/tmp/railgun-company.XXXXXX", .server = tls_server_new()};
    ck_assert_ptr_nonnull(mkdtemp(self->dir));
    (void) snprintf(self->chain_file, sizeof(self->chain_file), "%s/own.pem", self->dir);
    (void) snprintf(self->key_file, sizeof(self->key_file), "%s/own.key", self->dir);
    (void) snprintf(self->root_file, sizeof(self->root_file), "%s/root.pem", self->dir);
    self->root = make(self, (struct wish){.name = "root"});
    self->middle = make(self, (struct wish){.name = "middle", .issuer = self->root});
    self->leaf = make_leaf(self, (struct wish){0});
    put(self, self->root, PEM);
    save(self, self->root_file);
    ck_assert_int_eq(setenv("SSL_CERT_FILE", self->root_file, 1), 0);
    install(self, self->leaf, self->middle);
    self->company = company_new(self->server, self->chain_file, self->key_file);
}

static void firm_end(struct firm *self)
{
    company_destroy(&self->company);
    tls_context_free(&self->server);
    for (size_t i = 0; i < self->count; i++) {
        X509_free(self->made[i].certificate);
        EVP_PKEY_free(self->made[i].key);
    }
    buf_release(&self->text);
    ck_assert(unlink(self->chain_file) == 0 && unlink(self->key_file) == 0 &&
              unlink(self->root_file) == 0 && rmdir(self->dir) == 0);
}

/* The result of a client that dials `host`, and was given `given` by its program. */
static int shake(const struct firm *self, const char *host, const char *given)
{
    uint8_t room[TLS_ROOM_MIN];
    size_t size = 0;
    int sockets[2];
    struct tls_context *client = NULL;
    struct tls *outside = NULL;
    ck_assert_int_eq(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, sockets), 0);
    ck_assert_int_eq(tls_client_new("system", &client), 0);
    tls_client_accept(client, "unrelated.example");
    tls_client_accept(client, given);
    int result = tls_connect(client, sockets[1], host, &outside);
    struct tls *inside = tls_accept(self->server, sockets[0], (struct span){0});
    for (int i = 0; i < 10 && result == 0 && !tls_is_open(inside); i++) {
        (void) tls_receive(inside, room, sizeof(room), &size);
        result = tls_receive(outside, room, sizeof(room), &size);
        result = result == ERR_AGAIN ? 0 : result;
    }
    result = result == 0 && !tls_is_open(inside) ? ERR_AGAIN : result;
    tls_close(&inside);
    tls_close(&outside);
    tls_context_free(&client);
    ck_assert(close(sockets[0]) == 0 && close(sockets[1]) == 0);
    return result;
}

static void expect_in_use(struct firm *self)
{
    ck_assert(company_look(self->company, time(NULL)));
    ck_assert_str_eq(company_problem(self->company), "");
    ck_assert_int_eq(shake(self, "lb.example", ""), 0);
    ck_assert(!company_look(self->company, time(NULL)));
}

static void expect_problem(struct firm *self, long later_s, const char *file, const char *cause)
{
    ck_assert(company_look(self->company, time(NULL) + later_s));
    const char *problem = company_problem(self->company);
    ck_assert_msg(strstr(problem, file) != NULL && strstr(problem, cause) != NULL,
                  "expected \"%s\", got \"%s\"", cause, problem);
}

TEST_WITH(firm, a_node_is_accepted_for_its_own_name_or_one_that_the_program_gave)
{
    struct buf names CLOSED_BY(buf_release) = {0};
    expect_in_use(firm);
    company_names(firm->company, &names);
    ck_assert_str_eq(buf_text(&names), "lb.example,*.nodes.example,10.0.0.9");
    ck_assert_int_eq(shake(firm, "n2.nodes.example", "other.example"), 0);
    ck_assert_int_eq(shake(firm, "10.0.0.2", "lb.example"), 0);
    ck_assert_int_eq(shake(firm, "fd00::2", "LB.example."), 0);
    ck_assert_int_eq(shake(firm, "n2", "n1.nodes.example"), 0);
    ck_assert_int_eq(shake(firm, "n2", "10.0.0.9"), 0);
    ck_assert_int_eq(shake(firm, "n2", "a.n1.nodes.example"), ERR_AUTH_FAILED);
    ck_assert_int_eq(shake(firm, "n2", ".example"), ERR_AUTH_FAILED);
    ck_assert_int_eq(shake(firm, "10.0.0.2", "10.0.0.1"), ERR_AUTH_FAILED);
}

TEST_WITH(firm, a_name_that_the_program_gave_excuses_nothing_else)
{
    const struct made *stranger = make(firm, (struct wish){.name = "stranger"});
    install(firm, make_leaf(firm, (struct wish){.to_s = -HOUR_S}), firm->middle);
    expect_problem(firm, 0, "own.pem", "expired at");
    ck_assert_int_eq(shake(firm, "10.0.0.2", "lb.example"), ERR_AUTH_FAILED);
    install(firm, make_leaf(firm, (struct wish){.issuer = stranger}), stranger);
    ck_assert(company_look(firm->company, time(NULL)));
    ck_assert_int_eq(shake(firm, "10.0.0.2", "lb.example"), ERR_AUTH_FAILED);
}

TEST_WITH(firm, a_chain_works_in_any_order_and_with_leftovers)
{
    (void) EVP_PKEY_up_ref(firm->middle->key);
    const struct made *old = make(
        firm, (struct wish){
                  .name = "middle", .issuer = firm->root, .to_s = -1, .key = firm->middle->key});
    put(firm, firm->root, PEM);
    put(firm, old, PEM);
    put(firm, firm->leaf, KEY_PEM);
    put(firm, firm->middle, PEM);
    firm->text.size--; /* joined with cat, but without a newline */
    put(firm, firm->leaf, PEM);
    save(firm, firm->chain_file);
    company_destroy(&firm->company);
    firm->company = company_new(firm->server, firm->chain_file, firm->chain_file);
    expect_in_use(firm);
    ck_assert_int_eq(sk_X509_num(firm->server->company.chain), 2);
    ck_assert_int_eq(
        X509_cmp(sk_X509_value(firm->server->company.chain, 0), firm->middle->certificate), 0);
}

/* Change the next file as an editor on Windows does. */
static void edit(struct firm *self, bool is_utf16)
{
    struct buf edited = {0};
    buf_append_text(&edited, is_utf16 ? "\xff\xfe" : "\xef\xbb\xbf");
    for (size_t i = 0; i < self->text.size; i++) {
        const char one[] = {(char) self->text.data[i], '\0'};
        for (const char *at = one[0] == '\n' ? "\r\n  " : one; *at != '\0'; at++) {
            const char wide[] = {*at, '\0'};
            buf_append(&edited, span_make(wide, is_utf16 ? 2 : 1));
        }
    }
    buf_release(&self->text);
    self->text = edited;
}

TEST_WITH(firm, files_from_windows_and_in_der_work)
{
    LOCAL_BUF(first);
    put(firm, firm->leaf, PEM);
    edit(firm, false);
    first = firm->text;
    firm->text = (struct buf){0};
    put(firm, firm->middle, PEM);
    edit(firm, false);
    buf_append(&first, buf_span(&firm->text)); /* two files were joined, each with its mark */
    buf_set(&firm->text, buf_span(&first));
    save(firm, firm->chain_file);
    put(firm, firm->leaf, KEY_PEM);
    edit(firm, false);
    save(firm, firm->key_file);
    expect_in_use(firm);

    put(firm, firm->leaf, DER);
    put(firm, firm->middle, DER);
    save(firm, firm->chain_file);
    put(firm, firm->leaf, KEY_DER);
    save(firm, firm->key_file);
    expect_in_use(firm);
}

TEST_WITH(firm, files_that_cannot_work_are_named_with_the_cause_and_change_nothing)
{
    static const struct {
        bool is_key;
        enum form form;
        const char *cause;
    } wrong[] = {{true, KEY_LOCKED, "password"},    {true, KEY_LOCKED_DER, "password"},
                 {true, PEM, "no private key"},     {true, BUNDLE, "PKCS #12"},
                 {false, KEY_PEM, "has a key"},     {false, BUNDLE, "PKCS #12"},
                 {false, KEY_DER, "no certificate"}};
    expect_in_use(firm);
    for (size_t i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++) {
        const char *file = wrong[i].is_key ? firm->key_file : firm->chain_file;
        install(firm, firm->leaf, firm->middle);
        put(firm, firm->leaf, wrong[i].form);
        save(firm, file);
        expect_problem(firm, 0, file, wrong[i].cause);
    }
    put(firm, firm->leaf, PEM);
    put(firm, firm->middle, PEM);
    firm->text.size -= 100;
    save(firm, firm->chain_file);
    expect_problem(firm, 0, "own.pem", "cut short");
    put(firm, firm->leaf, PEM);
    edit(firm, true);
    save(firm, firm->chain_file);
    expect_problem(firm, 0, "own.pem", "line 1: not UTF-8");
    put(firm, firm->middle, PEM);
    save(firm, firm->chain_file);
    expect_problem(firm, 0, "own.key", "is not the key");
    install(firm, make_leaf(firm, (struct wish){.usage = "clientAuth"}), firm->middle);
    expect_problem(firm, 0, "own.pem", "not for servers");
    install(firm, make_leaf(firm, (struct wish){.key = EVP_EC_gen("P-224")}), firm->middle);
    expect_problem(firm, 0, "own.pem", "too weak");
    save(firm, firm->key_file);
    expect_problem(firm, 0, "own.key", "empty");
    ck_assert_int_eq(unlink(firm->key_file), 0);
    expect_problem(firm, 0, "own.key", "No such file");
    ck_assert_int_eq(mkfifo(firm->key_file, 0600), 0);
    expect_problem(firm, 0, "own.key", "not a regular file");
    ck_assert_int_eq(shake(firm, "lb.example", ""), 0);
}

TEST_WITH(firm, a_certificate_that_expires_while_in_use_is_reported)
{
    const struct made *brief =
        make(firm, (struct wish){.name = "brief", .issuer = firm->root, .to_s = HOUR_S});
    expect_in_use(firm);
    expect_problem(firm, 31L * DAY_S, "own.pem", "expired at");
    install(firm, make_leaf(firm, (struct wish){.issuer = brief}), brief);
    expect_in_use(firm);
    expect_problem(firm, 2L * HOUR_S, "the authority 'brief'", "expired at");
}

TEST_WITH(firm, a_certificate_from_the_future_waits_until_it_is_valid)
{
    const struct made *next = make_leaf(firm, (struct wish){.from_s = HOUR_S});
    expect_in_use(firm);
    install(firm, next, firm->middle);
    expect_problem(firm, 0, "own.pem", "is not valid before");
    ck_assert_int_eq(shake(firm, "lb.example", ""), 0);
    ck_assert(company_look(firm->company, time(NULL) + 2L * HOUR_S));
    ck_assert_str_eq(company_problem(firm->company), "");
    ck_assert_int_eq(X509_cmp(firm->server->company.own, next->certificate), 0);
}

TEST_WITH(firm, a_node_whose_clock_is_behind_serves_clients_with_the_right_time)
{
    expect_problem(firm, -2L * DAY_S, "own.pem", "is not valid before");
    expect_in_use(firm);
    ck_assert_int_eq(shake(firm, "lb.example", ""), 0);
}
