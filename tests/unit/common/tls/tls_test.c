/* tls: a server and a client on a socket pair. */
#include "common/tls/tls.h"

#include <sys/socket.h>
#include <unistd.h>

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/tls/authority.h"
#include "common/tls/pin.h"
#include "common/tls/private.h"

#include "tests/lib/test.h"

enum { DAY_MS = 24 * 3600 * 1000, ROUNDS = 200, BULK = 3 << 20 };

struct pair {
    struct tls_context *server;
    struct tls_context *client;
    struct authority *authority;
    struct tls *inside;  /* the server's end */
    struct tls *outside; /* the client's end */
    int sockets[2];
    int result;         /* result of the client's handshake */
    const char *groups; /* the client's key exchanges; NULL: the usual ones */
    bool is_browser;    /* the client asks for HTTP */
    bool is_old;        /* the client has only TLS 1.2 */
};

static struct authority *new_authority(void)
{
    struct buf secret CLOSED_BY(buf_release) = {0};
    struct authority *authority = NULL;
    ck_assert_int_eq(authority_make(&secret), 0);
    ck_assert_int_eq(authority_open(buf_span(&secret), &authority), 0);
    return authority;
}

static void present(struct tls_context *server, const struct authority *authority, uint64_t life_ms)
{
    const char *names[] = {"node-1.example", "10.1.2.3", "::1"};
    struct buf key CLOSED_BY(buf_release) = {0};
    struct buf chain CLOSED_BY(buf_release) = {0};
    ck_assert_int_eq(tls_server_make_key(server, &key), 0);
    ck_assert_int_eq(authority_sign(authority, buf_span(&key), names, 3, life_ms, &chain), 0);
    struct span text = buf_span(&chain);
    ck_assert_int_eq(tls_server_present(server, &text, 1), 0);
}

static void pair_begin(struct pair *self)
{
    *self = (struct pair){.server = tls_server_new(), .authority = new_authority()};
    ck_assert_int_eq(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, self->sockets), 0);
}

static void pair_end(struct pair *self)
{
    tls_close(&self->inside);
    tls_close(&self->outside);
    tls_context_free(&self->server);
    tls_context_free(&self->client);
    authority_close(&self->authority);
    (void) close(self->sockets[0]);
    (void) close(self->sockets[1]);
}

/* Continue both handshakes until they are done or have failed. */
static int shake(struct pair *self, const char *trusted, const char *host)
{
    uint8_t room[TLS_ROOM_MIN];
    size_t size = 0;
    ck_assert_int_eq(tls_client_new(trusted, &self->client), 0);
    ck_assert(self->groups == NULL ||
              SSL_CTX_set1_groups_list(self->client->ssl, self->groups) == 1);
    ck_assert(!self->is_browser ||
              SSL_CTX_set_alpn_protos(self->client->ssl, (const uint8_t *) "\x02h2", 3) == 0);
    ck_assert(!self->is_old ||
              (SSL_CTX_set_min_proto_version(self->client->ssl, TLS1_2_VERSION) == 1 &&
               SSL_CTX_set_max_proto_version(self->client->ssl, TLS1_2_VERSION) == 1));
    self->result = tls_connect(self->client, self->sockets[1], host, &self->outside);
    self->inside = tls_accept(self->server, self->sockets[0], (struct span){0});
    for (int i = 0; i < 10 && self->result == 0 && !tls_is_open(self->inside); i++) {
        (void) tls_receive(self->inside, room, sizeof(room), &size);
        self->result = tls_receive(self->outside, room, sizeof(room), &size);
        self->result = self->result == ERR_AGAIN ? 0 : self->result;
    }
    return self->result;
}

static void send_text(struct tls *from, const char *text)
{
    char copy[64];
    size_t sent = 0;
    struct iovec part = {copy, strlen(text)};
    memcpy(copy, text, strlen(text) + 1);
    ck_assert_int_eq(tls_send(from, &part, 1, &sent), 0);
    ck_assert_uint_eq(sent, strlen(text));
}

static void expect_text(struct tls *to, const char *text)
{
    uint8_t room[TLS_ROOM_MIN];
    size_t size = 0;
    ck_assert_int_eq(tls_receive(to, room, sizeof(room), &size), 0);
    ck_assert(span_is(span_make(room, size), text));
}

TEST_WITH(pair, a_client_that_has_the_pin_connects)
{
    present(pair->server, pair->authority, DAY_MS);
    ck_assert_int_eq(shake(pair, authority_pin(pair->authority), "ignored"), 0);
    ck_assert(tls_is_open(pair->inside));
    ck_assert(tls_is_open(pair->outside));
    send_text(pair->outside, "hello");
    expect_text(pair->inside, "hello");
    send_text(pair->inside, "who is there?");
    expect_text(pair->outside, "who is there?");
}

/* On some systems, clients prefer a slow key exchange by default. It would take the server ten
 * times as long as a fast one. */
TEST_WITH(pair, a_client_that_prefers_a_slow_key_exchange_is_asked_for_a_fast_one)
{
    pair->groups = "P-384:P-256";
    present(pair->server, pair->authority, DAY_MS);
    ck_assert_int_eq(shake(pair, authority_pin(pair->authority), "ignored"), 0);
    ck_assert(tls_is_open(pair->inside));
    ck_assert_int_eq(SSL_get_negotiated_group(pair->inside->ssl), NID_X9_62_prime256v1);
}

TEST_WITH(pair, a_client_of_another_protocol_is_refused)
{
    pair->is_browser = true;
    present(pair->server, pair->authority, DAY_MS);
    ck_assert_int_eq(shake(pair, authority_pin(pair->authority), "ignored"), ERR_PROTOCOL);
    ck_assert_ptr_nonnull(strstr(tls_problem(pair->inside), "no application protocol"));
}

TEST_WITH(pair, a_client_with_tls_1_2_is_served)
{
    pair->is_old = true;
    present(pair->server, pair->authority, DAY_MS);
    ck_assert_int_eq(shake(pair, authority_pin(pair->authority), "ignored"), 0);
    send_text(pair->outside, "hello");
    expect_text(pair->inside, "hello");
}

TEST_WITH(pair, who_is_between_client_and_node_can_neither_read_nor_change_what_is_sent)
{
    uint8_t taken[512];
    uint8_t room[TLS_ROOM_MIN];
    size_t size = 0;
    present(pair->server, pair->authority, DAY_MS);
    ck_assert_int_eq(shake(pair, authority_pin(pair->authority), "ignored"), 0);
    send_text(pair->outside, "secret");
    ssize_t count = read(pair->sockets[0], taken, sizeof(taken));
    ck_assert_int_gt(count, (ssize_t) strlen("secret"));
    ck_assert_ptr_null(memmem(taken, (size_t) count, "secret", strlen("secret")));
    taken[count - 1] ^= 1;
    ck_assert_int_eq(write(pair->sockets[1], taken, (size_t) count), count);
    int result = tls_receive(pair->inside, room, sizeof(room), &size);
    ck_assert_int_lt(result, 0);
    ck_assert_int_ne(result, ERR_AGAIN);
}

/* Make the server present a forged certificate: it has the name of the pair's cluster, but `thief`
 * has signed it. If `has_genuine`, the certificate of the cluster's authority comes with it. */
static void present_forged(struct pair *self, const struct authority *thief, bool has_genuine)
{
    char name[PIN_NAME_SIZE];
    const char *names[] = {name};
    struct buf key CLOSED_BY(buf_release) = {0};
    struct buf chain CLOSED_BY(buf_release) = {0};
    pin_name(authority_pin(self->authority), name);
    ck_assert_int_eq(tls_server_make_key(self->server, &key), 0);
    ck_assert_int_eq(authority_sign(thief, buf_span(&key), names, 1, DAY_MS, &chain), 0);
    if (has_genuine) {
        ck_assert_int_eq(authority_certificate(self->authority, &chain), 0);
    }
    struct span text = buf_span(&chain);
    ck_assert_int_eq(tls_server_present(self->server, &text, 1), 0);
}

TEST_WITH(pair, a_server_of_another_cluster_is_refused)
{
    struct authority *other CLOSED_BY(authority_close) = new_authority();
    present_forged(pair, other, false);
    ck_assert_int_eq(shake(pair, authority_pin(pair->authority), "ignored"), ERR_AUTH_FAILED);
    ck_assert_str_ne(tls_problem(pair->outside), "");
    ck_assert(!tls_is_open(pair->inside));
}

TEST_WITH(pair, a_client_whose_clock_is_behind_accepts_a_new_certificate)
{
    const time_t year_ago = time(NULL) - 365L * 24 * 3600;
    present(pair->server, pair->authority, DAY_MS);
    const struct tls_certificate *made = &pair->server->certificates[0];
    ck_assert_int_eq(ASN1_TIME_cmp_time_t(X509_get0_notBefore(made->own), year_ago), -1);
    const X509 *authority = sk_X509_value(made->chain, 0);
    ck_assert_int_eq(ASN1_TIME_cmp_time_t(X509_get0_notBefore(authority), year_ago), -1);
}

TEST_WITH(pair, an_expired_certificate_is_refused)
{
    present(pair->server, pair->authority, 0);
    sleep(1); /* the times in certificates are whole seconds */
    ck_assert_int_eq(shake(pair, authority_pin(pair->authority), "ignored"), ERR_AUTH_FAILED);
    ck_assert_ptr_nonnull(strstr(tls_problem(pair->outside), "expired"));
}

/* A thief of a node's key has the certificate of that node, but cannot sign others for the
 * authority. */
TEST_WITH(pair, a_certificate_that_the_authority_did_not_sign_is_refused)
{
    struct authority *thief CLOSED_BY(authority_close) = new_authority();
    present_forged(pair, thief, true);
    ck_assert_int_eq(shake(pair, authority_pin(pair->authority), "ignored"), ERR_AUTH_FAILED);
}

TEST_WITH(pair, the_system_does_not_trust_the_cluster)
{
    present(pair->server, pair->authority, DAY_MS);
    ck_assert_int_eq(shake(pair, "system", "node-1.example"), ERR_AUTH_FAILED);
    ck_assert_ptr_nonnull(strstr(tls_problem(pair->outside), "no usable tls.certificate"));
}

TEST_WITH(pair, each_client_gets_the_certificate_of_its_authority)
{
    struct authority *newer CLOSED_BY(authority_close) = new_authority();
    const struct authority *both[] = {pair->authority, newer};
    struct buf key CLOSED_BY(buf_release) = {0};
    struct buf chains[2] = {{0}, {0}};
    struct span texts[2];
    ck_assert_int_eq(tls_server_make_key(pair->server, &key), 0);
    for (int i = 0; i < 2; i++) {
        ck_assert_int_eq(authority_sign(both[i], buf_span(&key), NULL, 0, DAY_MS, &chains[i]), 0);
        texts[i] = buf_span(&chains[i]);
    }
    ck_assert_int_eq(tls_server_present(pair->server, texts, 2), 0);
    buf_release(&chains[0]);
    buf_release(&chains[1]);
    ck_assert_int_eq(shake(pair, authority_pin(newer), "ignored"), 0);
    tls_close(&pair->inside);
    tls_close(&pair->outside);
    tls_context_free(&pair->client);
    ck_assert_int_eq(shake(pair, authority_pin(pair->authority), "ignored"), 0);
}

TEST_WITH(pair, a_client_waits_for_the_first_certificate)
{
    uint8_t room[TLS_ROOM_MIN];
    size_t size = 0;
    ck_assert_int_eq(shake(pair, authority_pin(pair->authority), "ignored"), 0);
    ck_assert(tls_is_waiting(pair->inside));
    present(pair->server, pair->authority, DAY_MS);
    ck_assert_int_eq(tls_receive(pair->inside, room, sizeof(room), &size), ERR_AGAIN);
    ck_assert(!tls_is_waiting(pair->inside));
    ck_assert_int_eq(tls_receive(pair->outside, room, sizeof(room), &size), ERR_AGAIN);
    ck_assert(tls_is_open(pair->outside));
}

/* Send pieces of all sizes through a socket that is often full. */
TEST_WITH(pair, all_bytes_arrive_in_order)
{
    uint8_t *bytes = mem_new(BULK);
    uint8_t *room = mem_new(256 << 10);
    size_t sent = 0;
    size_t received = 0;
    present(pair->server, pair->authority, DAY_MS);
    ck_assert_int_eq(shake(pair, authority_pin(pair->authority), "ignored"), 0);
    for (size_t i = 0; i < BULK; i++) {
        bytes[i] = (uint8_t) (i * 31 + (i >> 8));
    }
    for (unsigned step = 1; received < BULK; step++) {
        struct iovec parts[100];
        size_t given = sent;
        size_t taken = 0;
        size_t count = 0;
        for (; count < 100 && given < BULK; count++) {
            size_t size = (step * 7919 + count * 104729) % (count % 10 == 0 ? 70000 : 300);
            size = size < BULK - given ? size : BULK - given;
            parts[count] = (struct iovec){bytes + given, size};
            given += size;
        }
        int result = tls_send(pair->inside, parts, count, &taken);
        ck_assert(result == 0 || result == ERR_AGAIN);
        sent += taken;
        size_t got = 0;
        result = tls_receive(pair->outside, room, TLS_ROOM_MIN + step % 1000, &got);
        ck_assert(result == 0 || result == ERR_AGAIN);
        ck_assert(memcmp(room, bytes + received, got) == 0);
        received += got;
    }
    ck_assert_uint_eq(received, BULK);
    ck_assert(!tls_has_unsent(pair->inside));
    mem_free(bytes);
    mem_free(room);
}

TEST_WITH(pair, the_end_comes_after_all_bytes)
{
    uint8_t room[TLS_ROOM_MIN];
    size_t size = 0;
    present(pair->server, pair->authority, DAY_MS);
    ck_assert_int_eq(shake(pair, authority_pin(pair->authority), "ignored"), 0);
    send_text(pair->inside, "bye");
    tls_finish(pair->inside);
    expect_text(pair->outside, "bye");
    ck_assert_int_eq(tls_receive(pair->outside, room, sizeof(room), &size), ERR_CLOSED);
}

TEST_WITH(pair, a_side_that_has_finished_sending_still_receives)
{
    uint8_t room[TLS_ROOM_MIN];
    size_t size = 0;
    present(pair->server, pair->authority, DAY_MS);
    ck_assert_int_eq(shake(pair, authority_pin(pair->authority), "ignored"), 0);
    send_text(pair->outside, "a question");
    tls_finish(pair->outside);
    expect_text(pair->inside, "a question");
    ck_assert_int_eq(tls_receive(pair->inside, room, sizeof(room), &size), ERR_CLOSED);
    send_text(pair->inside, "the answer");
    expect_text(pair->outside, "the answer");
}

TEST_WITH(pair, a_client_that_sends_too_much_before_it_is_known_is_refused)
{
    uint8_t room[TLS_ROOM_MIN];
    uint8_t hello[] = {0x16, 3, 1, 0x3f, 0, 1, 0, 0x3e, 0xfc}; /* announces 16 KiB */
    uint8_t rest[1024] = {0};
    size_t size = 0;
    int result = ERR_AGAIN;
    present(pair->server, pair->authority, DAY_MS);
    ck_assert(tls_is_begun(span_make(hello, sizeof(hello))));
    pair->inside = tls_accept(pair->server, pair->sockets[0], span_make(hello, sizeof(hello)));
    int sent = 0;
    for (; sent < 15 && result == ERR_AGAIN; sent++) {
        result = tls_receive(pair->inside, room, sizeof(room), &size);
        ck_assert_int_eq(write(pair->sockets[1], rest, sizeof(rest)), sizeof(rest));
    }
    ck_assert_int_eq(result, ERR_PROTOCOL);
    ck_assert_int_lt(sent, 12);
}

TEST_WITH(pair, certificates_and_keys_that_do_not_fit_change_nothing)
{
    struct authority *other CLOSED_BY(authority_close) = new_authority();
    struct buf key CLOSED_BY(buf_release) = {0};
    struct buf chain CLOSED_BY(buf_release) = {0};
    struct tls_context *elsewhere CLOSED_BY(tls_context_free) = tls_server_new();
    present(pair->server, pair->authority, DAY_MS);
    ck_assert_int_eq(tls_server_make_key(elsewhere, &key), 0);
    ck_assert_int_eq(authority_sign(other, buf_span(&key), NULL, 0, DAY_MS, &chain), 0);
    struct span texts[] = {buf_span(&chain)};
    ck_assert_int_eq(tls_server_present(pair->server, texts, 1), ERR_BAD_FORMAT);
    ck_assert_int_eq(shake(pair, authority_pin(pair->authority), "ignored"), 0);
}

TEST_WITH(pair, only_keys_are_signed_and_only_names_are_named)
{
    const char *names[] = {"", "a,DNS:b", "a b", "fe80::1%eth0", "a:b", "good.example"};
    struct buf key CLOSED_BY(buf_release) = {0};
    struct buf chain CLOSED_BY(buf_release) = {0};
    struct authority *none = NULL;
    ck_assert_int_eq(authority_open(span_of("no key"), &none), ERR_BAD_FORMAT);
    ck_assert_int_eq(authority_sign(pair->authority, span_of("no key"), NULL, 0, 1, &chain),
                     ERR_BAD_REQUEST);
    ck_assert_uint_eq(chain.size, 0);
    ck_assert_int_eq(tls_server_make_key(pair->server, &key), 0);
    ck_assert_int_eq(authority_sign(pair->authority, buf_span(&key), names, 6, DAY_MS, &chain), 0);
    struct span text = buf_span(&chain);
    ck_assert_int_eq(tls_server_present(pair->server, &text, 1), 0);
    ck_assert_int_eq(shake(pair, authority_pin(pair->authority), "ignored"), 0);
}
