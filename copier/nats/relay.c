/* relay: gives libnats before version 3.9 a server that wants the TLS handshake first. libnats
 * connects to a local port in plain text, and a thread passes the bytes on. Must never serve
 * another process, which would get the rights of our certificate. */
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <poll.h>
#include <unistd.h>

#include "client/base/addresses.h"
#include "common/tls/system_trust.h"
#include "copier/nats/private.h"

enum { STEP_S = 3, RECORD_BYTES = 16 << 10, INFO_BYTES_MAX = 64 << 10, FILES_MAX = 1024 };

static const char SILENT[] = "no server answers";

static struct relay {
    SSL_CTX *context;
    struct addresses servers; /* the given ones, and then those that they have named */
    size_t next;
    int listener;
    char address[32];
    _Atomic(const char *) problem;
} relay;

static bool socket_prepare(int fd)
{
    const struct timeval step = {.tv_sec = STEP_S};
    return setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &step, sizeof(step)) == 0 &&
           setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &step, sizeof(step)) == 0 &&
           setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int)) == 0;
}

static bool leads_to(int from, int to)
{
    struct sockaddr_storage ends[2] = {0};
    return getpeername(from, (struct sockaddr *) &ends[0], &(socklen_t){sizeof(ends[0])}) == 0 &&
           getsockname(to, (struct sockaddr *) &ends[1], &(socklen_t){sizeof(ends[1])}) == 0 &&
           memcmp(&ends[0], &ends[1], sizeof(struct sockaddr_in)) == 0;
}

/* Has this process also the other end of the connection? */
static bool is_own(int accepted)
{
    for (int fd = 0; fd < FILES_MAX; fd++) {
        if (leads_to(fd, accepted) && leads_to(accepted, fd)) {
            return true;
        }
    }
    return false;
}

static bool is_name(const struct address *server)
{
    struct address_targets ignored;
    return address_read(server, &ignored) != 0;
}

/* Servers name each other by numbers, but their certificates have the names that were given. */
static bool names_expect(SSL *tls, size_t index)
{
    const struct addresses *all = &relay.servers;
    const struct address *server = &all->items[index];
    bool has_name = false;
    SSL_set_hostflags(tls, X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS);
    if (is_name(server)) {
        return SSL_set1_host(tls, server->host) == 1 &&
               SSL_set_tlsext_host_name(tls, server->host) == 1;
    }
    for (size_t i = 0; index >= all->given && i < all->given; i++) {
        has_name |= is_name(&all->items[i]) && SSL_add1_host(tls, all->items[i].host) == 1;
    }
    return has_name || X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(tls), server->host) == 1;
}

void relay_info_take(struct buf *line, struct addresses *servers, size_t index)
{
    LOCAL_OBJECT(info);
    LOCAL_TEXTS(urls);
    char *texts[ADDRESSES_MAX];
    size_t count = 0;
    struct span json = buf_span(line);
    (void) str_take(&json, ' ');
    if (!jet_object_read(&info, json)) {
        return;
    }
    if (jet_flag(&info, "tls_required")) {
        size_t at = (size_t) (jet_json(&info, "tls_required").data - info.bytes.data);
        size_t after = at + strlen("true");
        line->size -= json.size - at;
        buf_append_text(line, "false");
        buf_append(line, span_make(info.bytes.data + after, json.size - after));
    }
    (void) jet_texts_read(&urls, jet_json(&info, "connect_urls"), false); /* or it names none */
    for (; count < urls.count && count < ADDRESSES_MAX; count++) {
        texts[count] = mem_text(urls.items[count].data, urls.items[count].size);
    }
    addresses_learn(servers, texts, count, index);
    while (count != 0) {
        mem_free(texts[--count]);
    }
}

static bool info_read(SSL *tls, struct buf *line)
{
    uint8_t byte = 0;
    while (byte != '\n' && line->size < INFO_BYTES_MAX && SSL_read(tls, &byte, 1) == 1) {
        buf_append_byte(line, byte);
    }
    return byte == '\n';
}

static void bytes_pass(int local, SSL *tls)
{
    uint8_t bytes[RECORD_BYTES];
    struct pollfd ends[] = {{local, POLLIN, 0}, {SSL_get_fd(tls), POLLIN, 0}};
    SSL_clear_mode(tls, SSL_MODE_AUTO_RETRY);
    for (bool is_open = true; is_open && poll(ends, 2, SSL_pending(tls) != 0 ? 0 : -1) >= 0;) {
        if (ends[0].revents != 0) {
            ssize_t size = read(local, bytes, sizeof(bytes));
            is_open = size > 0 && SSL_write(tls, bytes, (int) size) == size;
        }
        if (is_open && (ends[1].revents != 0 || SSL_pending(tls) != 0)) {
            int size = SSL_read(tls, bytes, sizeof(bytes));
            is_open = size > 0 ? write(local, bytes, (size_t) size) == size
                               : SSL_get_error(tls, size) == SSL_ERROR_WANT_READ;
        }
    }
}

/* Returns false if the server has not greeted us. */
static bool target_serve(int local, size_t index, const struct sockaddr *target, socklen_t size)
{
    LOCAL_BUF(info);
    int fd = socket(target->sa_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return false;
    }
    ERR_clear_error();
    SSL *tls = socket_prepare(fd) && connect(fd, target, size) == 0 ? SSL_new(relay.context) : NULL;
    bool has_greeted = tls != NULL && SSL_set_fd(tls, fd) == 1 && names_expect(tls, index) &&
                       SSL_connect(tls) == 1 && info_read(tls, &info);
    if (has_greeted) {
        relay.problem = NULL;
        relay_info_take(&info, &relay.servers, index);
        if (write(local, info.data, info.size) == (ssize_t) info.size) {
            bytes_pass(local, tls);
        }
    } else if (tls != NULL && SSL_get_verify_result(tls) != X509_V_OK) {
        relay.problem = X509_verify_cert_error_string(SSL_get_verify_result(tls));
    } else if (ERR_peek_error() != 0) {
        relay.problem = ERR_reason_error_string(ERR_peek_error());
    }
    SSL_free(tls);
    (void) close(fd); /* libnats notices what was lost */
    return has_greeted;
}

static void connection_serve(int local)
{
    relay.problem = SILENT;
    for (size_t left = relay.servers.count; left != 0 && is_own(local); left--) {
        size_t index = relay.next++ % relay.servers.count;
        struct address_targets targets = {0};
        if (address_read(&relay.servers.items[index], &targets) != 0) {
            (void) address_resolve(&relay.servers.items[index], &targets); /* or there are none */
        }
        for (size_t i = 0; i < targets.count; i++) {
            if (target_serve(local, index, (struct sockaddr *) &targets.items[i],
                             targets.sizes[i])) {
                return;
            }
        }
    }
}

static void *serve(void *ud)
{
    (void) ud;
    for (;;) {
        int local = accept4(relay.listener, NULL, NULL, SOCK_CLOEXEC);
        if (local < 0) {
            (void) poll(NULL, 0, 100); /* until there are files again */
            continue;
        }
        if (socket_prepare(local)) {
            connection_serve(local);
        }
        (void) close(local); /* libnats connects again */
    }
    return NULL;
}

/* `pem` has certificates to trust, or our own key and then its chain. */
static bool certificates_use(SSL_CTX *tls, struct buf *pem, bool is_own)
{
    char no_passphrase[] = "";
    BIO *rest = BIO_new_mem_buf(buf_text(pem), -1);
    EVP_PKEY *key = is_own ? PEM_read_bio_PrivateKey(rest, NULL, NULL, no_passphrase) : NULL;
    bool is_good = !is_own || key != NULL;
    for (bool is_first = true; is_good && (is_first || BIO_pending(rest) > 0); is_first = false) {
        X509 *one = PEM_read_bio_X509_AUX(rest, NULL, NULL, no_passphrase);
        is_good = one != NULL && (!is_own    ? X509_STORE_add_cert(SSL_CTX_get_cert_store(tls), one)
                                  : is_first ? SSL_CTX_use_cert_and_key(tls, one, key, NULL, 1)
                                             : SSL_CTX_add1_chain_cert(tls, one)) == 1;
        X509_free(one);
    }
    EVP_PKEY_free(key);
    BIO_free(rest);
    ERR_clear_error();
    return is_good;
}

static bool context_make(struct credentials *login)
{
    SSL_CTX *tls = relay.context = SSL_CTX_new(TLS_client_method());
    if (tls == NULL) {
        return false;
    }
    SSL_CTX_set_verify(tls, SSL_VERIFY_PEER, NULL);
    tls_trust_system(tls);
    return SSL_CTX_set_min_proto_version(tls, TLS1_2_VERSION) == 1 &&
           (login->trusted.size == 0 || certificates_use(tls, &login->trusted, false)) &&
           (login->own.size == 0 || certificates_use(tls, &login->own, true));
}

const char *relay_start(const char *hosts, struct credentials *login)
{
    struct sockaddr_in local = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    pthread_t thread;
    if (relay.context == NULL && context_make(login) &&
        addresses_parse(&relay.servers, hosts) == 0) {
        relay.servers.given = relay.servers.count;
        relay.listener = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
        if (relay.listener >= 0 &&
            bind(relay.listener, (struct sockaddr *) &local, sizeof(local)) == 0 &&
            getsockname(relay.listener, (struct sockaddr *) &local, &(socklen_t){sizeof(local)}) ==
                0 &&
            listen(relay.listener, SOMAXCONN) == 0 &&
            thread_start_masked(&thread, serve, NULL) == 0) {
            (void) str_format(relay.address, sizeof(relay.address), "127.0.0.1:%u",
                              ntohs(local.sin_port));
        }
    }
    return relay.address[0] != '\0' ? relay.address : NULL;
}

const char *relay_problem(void)
{
    return relay.problem;
}
