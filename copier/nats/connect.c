/* connect: makes the source's one connection, which libnats then keeps up. */
#include "client/base/to_wire.h"
#include "copier/nats/private.h"

#define HAS_HANDSHAKE_FIRST (NATS_VERSION_NUMBER >= 0x030900)

enum { HOSTS_MAX = 32, PING_MS = 3000, RELAY_MS = 15000 };

/* Append the servers as HOST:PORT, with commas between them. Returns true if one asks for TLS. */
static bool hosts_read(const char *from, struct buf *hosts)
{
    bool has_tls = false;
    for (struct span rest = span_of(from); rest.size != 0;) {
        struct span url = str_trim(str_take(&rest, ','));
        bool is_tls = span_begins_with(url, span_of("tls://"));
        if (is_tls || span_begins_with(url, span_of("nats://"))) {
            url = span_after(url, span_find(url, '/') + 2);
        }
        has_tls |= is_tls;
        struct span host = str_take(&url, '/');
        if (host.size != 0) {
            bool has_port = span_find(host, ':') != host.size && host.data[host.size - 1] != ']';
            buf_printf(hosts, "%s%.*s%s", hosts->size != 0 ? "," : "", (int) host.size, host.data,
                       has_port ? "" : ":4222");
        }
    }
    return has_tls;
}

static natsStatus dial(struct source *self, const char *hosts, natsOptions *options,
                       struct buf *problem)
{
    const char *each[HOSTS_MAX];
    int count = 0;
    char *list = mem_strdup(hosts);
    for (char *rest = list; rest != NULL && count < HOSTS_MAX;) {
        each[count++] = strsep(&rest, ",");
    }
    natsStatus status = NATS_INVALID_ARG;
    if (natsOptions_SetServers(options, each, count) == NATS_OK &&
        natsOptions_SetName(options, "railgun-copier") == NATS_OK &&
        natsOptions_SetMaxReconnect(options, -1) == NATS_OK &&
        natsOptions_SetPingInterval(options, PING_MS) == NATS_OK &&
        natsOptions_SetWriteDeadline(options, SOURCE_TIMEOUT_MS) == NATS_OK) {
        status = natsConnection_Connect(&self->connection, options);
    }
    struct span text = span_of_text(nats_GetLastError(NULL));
    (void) str_take(&text, ' '); /* a line of libnats's source */
    buf_set(problem, text);
    mem_free(list);
    return status;
}

static void dial_handshake_first(struct source *self, const char *hosts, natsOptions *options,
                                 struct buf *problem)
{
#if HAS_HANDSHAKE_FIRST
    if (natsOptions_TLSHandshakeFirst(options) == NATS_OK) {
        (void) dial(self, hosts, options, problem); /* the connection tells */
    }
#else
    const char *address = relay_start(hosts, &self->login);
    if (address == NULL || natsOptions_SetSecure(options, false) != NATS_OK ||
        natsOptions_SetIgnoreDiscoveredServers(options, true) != NATS_OK ||
        natsOptions_SetTimeout(options, RELAY_MS) != NATS_OK) {
        buf_set(problem, span_of("TLS does not start"));
    } else if (dial(self, address, options, problem) != NATS_CONNECTION_AUTH_FAILED &&
               relay_problem() != NULL) {
        buf_set(problem, span_of(relay_problem()));
    }
#endif
}

/* A server that wants the handshake first says nothing, and then closes the connection. */
static bool may_want_handshake(natsStatus status)
{
    return status == NATS_TIMEOUT || status == NATS_CONNECTION_CLOSED || status == NATS_IO_ERROR ||
           status == NATS_NO_SERVER;
}

int connection_open(const char *from, const char *secret, struct source **ret_source,
                    struct buf *why)
{
    static struct source self;
    LOCAL_BUF(hosts);
    LOCAL_BUF(plain);
    LOCAL_BUF(first);
    natsOptions *options = NULL;
    credentials_release(&self.login);
    self.login.needs_tls = hosts_read(from, &hosts);
    (void) natsOptions_Create(&options); /* without them, each call fails */
    const char *problem = login_apply(&self.login, secret, options);
    if (problem == NULL && (self.login.is_handshake_first ||
                            may_want_handshake(dial(&self, buf_text(&hosts), options, &plain)))) {
        dial_handshake_first(&self, buf_text(&hosts), options, &first);
    }
    natsOptions_Destroy(options);
    if (self.connection != NULL) {
        *ret_source = &self;
        return 0;
    }
    if (problem != NULL) {
        buf_printf(why, "the secret file %s", problem);
    } else {
        buf_printf(
            why, "cannot connect to %s: %s%s%s; check the address, the login and the certificates",
            from, buf_text(&plain), plain.size != 0 && first.size != 0 ? "; with TLS first: " : "",
            buf_text(&first));
    }
    return ERR_CLOSED;
}

uint64_t connection_losses(natsConnection *connection)
{
    natsStatistics *counts = NULL;
    uint64_t reconnects = 0;
    if (natsStatistics_Create(&counts) == NATS_OK &&
        natsConnection_GetStats(connection, counts) == NATS_OK) {
        (void) natsStatistics_GetCounts(counts, NULL, NULL, NULL, NULL, &reconnects);
    }
    natsStatistics_Destroy(counts);
    return reconnects;
}
