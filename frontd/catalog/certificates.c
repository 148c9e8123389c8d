/* certificates: see the header. Owns the TLS context. Each renewal creates a new key. */
#include "frontd/catalog/certificates.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/base/str.h"
#include "common/run/advertise.h"
#include "common/run/log.h"
#include "common/run/side_files.h"
#include "common/store/fs.h"
#include "common/tls/client_ca.h"
#include "common/tls/company.h"
#include "common/tls/tls.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/catalog.view.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"

#include "frontd/base/published.h"
#include "frontd/catalog/peers.h"
#include "frontd/catalog/to_raftd.h"
#include "frontd/conn/conn.h"
#include "frontd/conn/encrypted.h"

enum {
    FILE_BYTES_MAX = 64 << 10,
    CHAINS_MAX = 8,
    HOST_SIZE = 254,
    NAMES_MAX = 16, /* raftd signs no more */
    DAY_S = 24 * 3600,
    WARN_DAYS = 14,
    LOOK_MS = 5000,   /* time between checks of the operator's files, and of the wall clock */
    AGAIN_MS = 10000, /* pause after raftd has refused or failed to sign */
};

struct certificates {
    struct frontd *frontd;
    struct tls_context *tls;
    struct wheel_timer renew_timer;
    struct wheel_timer look_timer;
    char file[64];           /* the name of the file in RUN_DIR */
    struct company *company; /* the operator's certificate; NULL: none is set */
    uint64_t remind_ms;      /* no warning about it before this time */
    uint64_t signed_us;      /* when the certificates were signed, by the wall clock; 0: never */
    struct client_ca *client_ca; /* NULL: none is set */
    size_t withdrawn;            /* connections that its last change has ended */
    struct advertised published; /* this broker in kafka_published.brokers, as last requested */
    bool is_asking;
    bool is_outdated; /* the request in flight is outdated: ask again after its answer */
};

/* --- the operator's files --- */

static void own_announce(const struct certificates *self)
{
    const struct settings *settings = self->frontd->settings;
    LOCAL_BUF(names);
    struct stat key;
    company_names(self->company, &names);
    log_info("the certificate is in use", "tls.certificate=%s names=\"%s\"",
             settings->tls_certificate, buf_text(&names));
    if (stat(settings->tls_key, &key) == 0 && (key.st_mode & S_IROTH) != 0) {
        log_warn("everybody on this machine can read the key", "tls.key=%s remedy=\"chmod o-r\"",
                 settings->tls_key);
    }
}

static void own_look(struct certificates *self)
{
    uint64_t now_s = clock_real_us() / 1000000;
    uint64_t now_ms = loop_now_ms(self->frontd->loop);
    bool is_changed = company_look(self->company, (time_t) now_s);
    const char *problem = company_problem(self->company);
    uint64_t expiry_s = tls_server_expiry_s(self->tls, true);
    if (is_changed && problem[0] == '\0') {
        own_announce(self);
    }
    if (is_changed) {
        self->remind_ms = now_ms;
        conn_set_certified(self->frontd->conns);
    }
    if (now_ms < self->remind_ms) {
        return;
    }
    if (problem[0] != '\0') {
        log_error("the certificate cannot be used",
                  "reason=\"%s\" action=\"%s; looking again every %d s\"", problem,
                  expiry_s > now_s ? "clients get the last one that could be read"
                                   : "clients with ca=system cannot connect",
                  LOOK_MS / 1000);
        self->remind_ms = now_ms + DAY_S * UINT64_C(1000);
    } else if (expiry_s < now_s + WARN_DAYS * (uint64_t) DAY_S) {
        log_warn("the certificate expires soon",
                 "tls.certificate=%s hours=%" PRIu64 " remedy=\"replace the files\"",
                 self->frontd->settings->tls_certificate, (expiry_s - now_s) / 3600);
        self->remind_ms = now_ms + DAY_S * UINT64_C(1000);
    }
}

static void end_if_withdrawn(void *ud, struct conn *conn)
{
    struct certificates *self = ud;
    if (client_ca_is_withdrawn(conn_tls(conn), (time_t) (clock_real_us() / 1000000))) {
        self->withdrawn++;
        conn_fail(conn, ERR_AUTH_EXPIRED, "the authority of the certificate is no longer trusted");
    }
}

static void clients_look(struct certificates *self)
{
    if (!client_ca_look(self->client_ca, (time_t) (clock_real_us() / 1000000))) {
        return;
    }
    const char *problem = client_ca_problem(self->client_ca);
    self->withdrawn = 0;
    conn_set_each(self->frontd->conns, end_if_withdrawn, self);
    if (problem[0] != '\0') {
        log_error("the authorities of clients cannot be used",
                  "reason=\"%s\" action=\"the last ones that could be read stay; looking again "
                  "every %d s\"",
                  problem, LOOK_MS / 1000);
    } else {
        log_info("the authorities of clients are in use", "tls.client_ca=%s connections_ended=%zu",
                 self->frontd->settings->tls_client_ca, self->withdrawn);
    }
}

const char *certificates_problem(const struct certificates *self)
{
    const char *own = self->company != NULL ? company_problem(self->company) : "";
    return own[0] == '\0' && self->client_ca != NULL ? client_ca_problem(self->client_ca) : own;
}

/* The address of this broker according to kafka_published.brokers; empty without that file. */
static struct advertised own_published(const struct frontd *frontd)
{
    LOCAL_BUF(lines);
    if (!published_has_file(frontd->settings)) {
        return (struct advertised){0};
    }
    (void) published_load(frontd->settings, &lines); /* else the shared address counts */
    return published_find(frontd->settings, buf_span(&lines),
                          catalog_watch_view(buf_span(&frontd->gateways)).kafka);
}

static void look_fire(struct wheel_timer *timer, void *ud)
{
    struct certificates *self = ud;
    if (self->company != NULL) {
        own_look(self);
    }
    if (self->client_ca != NULL) {
        clients_look(self);
    }
    if (self->signed_us != 0 &&
        strcmp(own_published(self->frontd).host, self->published.host) != 0) {
        certificates_renew(self);
    }
    loop_timer_start(self->frontd->loop, timer, LOOK_MS);
}

/* --- certificates signed by the cluster --- */

static int present(struct certificates *self, struct span answer)
{
    struct span chains[CHAINS_MAX];
    size_t count = 0;
    struct view_list all = catalog_sign_ok_view(answer).chains;
    while (count < CHAINS_MAX && view_next_bytes(&all, &chains[count])) {
        count++;
    }
    return count != 0 ? tls_server_present(self->tls, chains, count) : ERR_BAD_FORMAT;
}

/* Store the certificates for the next process, which may start while raftd is away. */
static void keep(const struct certificates *self, struct span answer)
{
    LOCAL_BUF(key);
    LOCAL_SECRET(content);
    buf_append(&content, answer);
    int result = tls_server_write_key(self->tls, &key);
    if (result == 0) {
        pb_append_bytes(&content, CATALOG_SIGN_OK__SECRET, buf_span(&key));
        result =
            side_files_put(self->frontd->settings->daemon.run_dir, self->file, buf_span(&content));
    }
    if (result != 0) {
        log_warn("the certificate cannot be kept",
                 "file=%s/%s error=%s action=\"encrypted clients wait if frontd starts without "
                 "raftd\"",
                 self->frontd->settings->daemon.run_dir, self->file, err_name(result));
    }
}

/* Use the certificates that the last process stored, until there are new ones. */
static void take_kept(struct certificates *self)
{
    LOCAL_BUF(content);
    if (fs_load(self->frontd->settings->daemon.run_dir, self->file, FILE_BYTES_MAX, &content) ==
            0 &&
        tls_server_take_key(self->tls, catalog_sign_ok_view(buf_span(&content)).secret) == 0) {
        (void) present(self, buf_span(&content)); /* if this fails, raftd soon sends new ones */
    }
}

static void on_signed(struct request *request, enum bus_outcome outcome,
                      const struct bus_message *reply)
{
    struct certificates *self = request->frontd->certificates;
    uint64_t next_ms = AGAIN_MS;
    self->is_asking = false;
    self->signed_us = 0;
    int result = outcome != BUS_OK ? ERR_CLOSED : reply->status;
    if (result == 0) {
        result = present(self, reply->meta);
    }
    if (result == 0) {
        keep(self, reply->meta);
        self->signed_us = clock_real_us();
        next_ms = 0; /* renew_fire waits until they are due */
        conn_set_certified(self->frontd->conns);
    } else if (result != ERR_CLOSED) {
        log_warn("no new certificate", "error=%s action=\"asking again in %d s\"", err_name(result),
                 AGAIN_MS / 1000);
    }
    if (self->is_outdated) {
        self->is_outdated = false;
        self->signed_us = 0;
        next_ms = 0;
    }
    loop_timer_start(self->frontd->loop, &self->renew_timer, next_ms);
}

const char *certificates_pin(const struct certificates *self)
{
    return tls_server_pin(self->tls);
}

static void warn_of_names(struct span request)
{
    LOCAL_BUF(left_out);
    struct view_list names = catalog_sign_view(request).names;
    struct span name;
    for (size_t i = 0; view_next_bytes(&names, &name); i++) {
        if (i >= NAMES_MAX) {
            buf_append_text(&left_out, i > NAMES_MAX ? "," : "");
            buf_append(&left_out, name);
        }
    }
    if (left_out.size != 0) {
        log_warn("the certificate has no room for all names",
                 "left_out=\"%s\" remedy=\"shorten tls.names, or set tls.certificate\"",
                 buf_text(&left_out));
    }
}

void certificates_renew(struct certificates *self)
{
    struct frontd *frontd = self->frontd;
    char host[HOST_SIZE] = "";
    LOCAL_BUF(key);
    LOCAL_BUF(meta);
    if (self->is_asking) {
        self->is_outdated = true;
        return;
    }
    if (tls_server_make_key(self->tls, &key) != 0) {
        loop_timer_start(frontd->loop, &self->renew_timer, AGAIN_MS);
        return;
    }
    (void) gethostname(host, sizeof(host) - 1); /* if this fails, the name stays empty */
    struct advertised advertised;
    (void) advertise_parse(frontd->settings->listen_advertise, &advertised); /* it was checked */
    struct advertised nats;
    struct advertised kafka;
    struct advertised websocket;
    (void) advertise_parse(frontd->settings->nats_websocket.advertise, &websocket);
    (void) advertise_parse(frontd->settings->nats.advertise, &nats);
    (void) advertise_parse(frontd->settings->kafka.advertise, &kafka);
    struct advertised amqp;
    (void) advertise_parse(or_empty(frontd->settings->amqp.advertise), &amqp);
    struct advertised published;
    (void) advertise_parse(or_empty(frontd->settings->kafka_published.advertise), &published);
    self->published = own_published(frontd);
    const char *own = frontd->settings->listen_address;
    bool is_everywhere = own[strspn(own, "0.:")] == '\0';
    const char *names[] = {"localhost", "127.0.0.1",         "::1",
                           host,        advertised.host,     is_everywhere ? "" : own,
                           nats.host,   kafka.host,          websocket.host,
                           amqp.host,   self->published.host};
    pb_append_bytes(&meta, CATALOG_SIGN__PUBLIC_KEY, buf_span(&key));
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        if (names[i][0] != '\0') {
            pb_append_bytes(&meta, CATALOG_SIGN__NAMES, span_of(names[i]));
        }
    }
    for (struct span rest = span_of(frontd->settings->tls_names); rest.size != 0;) {
        pb_append_bytes(&meta, CATALOG_SIGN__NAMES, str_trim(str_take(&rest, ',')));
    }
    if (frontd->settings->kafka_published.is_enabled && strcmp(published.host, "localhost") != 0) {
        pb_append_bytes(&meta, CATALOG_SIGN__NAMES, span_of(published.host));
    }
    /* NATS clients check a numeric address that they have learnt against their first server's. */
    for (size_t i = 0; frontd->settings->nats.is_enabled && i < frontd->peers->count; i++) {
        if (advertise_parse(frontd->peers->nats[i], &nats) == NULL && nats.host[0] != '\0') {
            pb_append_bytes(&meta, CATALOG_SIGN__NAMES, span_of(nats.host));
        }
    }
    warn_of_names(buf_span(&meta));
    pb_append_varint(&meta, CATALOG_SIGN__LIFE_MS, frontd->settings->tls_life_ms);
    struct request *request = frontd_request_new(frontd, on_signed);
    request->is_session_bound = true;
    self->is_asking = true;
    to_raftd_ask(frontd->raftd, request, RAILGUN__BUS_TYPE__BUS_CATALOG_SIGN, buf_span(&meta));
}

/* Renew the certificates after a third of their life. Clients compare them with the wall clock,
 * which may be set at any time, so look at it often. */
static void renew_fire(struct wheel_timer *timer, void *ud)
{
    struct certificates *self = ud;
    /* huge if no certificate was ever signed, or if the clock was set back */
    uint64_t age_ms = (clock_real_us() - self->signed_us) / 1000;
    uint64_t due_ms = self->frontd->settings->tls_life_ms / 3;
    if (age_ms >= due_ms) {
        certificates_renew(self);
    } else {
        uint64_t left_ms = due_ms - age_ms;
        loop_timer_start(self->frontd->loop, timer, left_ms < LOOK_MS ? left_ms : LOOK_MS);
    }
}

/* --- life --- */

static void put_metrics(void *ud, const struct metrics_out *out)
{
    const struct certificates *self = ud;
    metrics_put(out, "railgun_certificate_expiry_seconds", tls_server_expiry_s(self->tls, false),
                "When the certificate that the cluster has signed expires, in seconds since 1970; "
                "0: none.");
    metrics_put(out, "railgun_certificate_own_expiry_seconds", tls_server_expiry_s(self->tls, true),
                "When tls.certificate expires, in seconds since 1970; 0: none.");
    metrics_put(out, "railgun_certificate_own_unusable", certificates_problem(ud)[0] != '\0',
                "1 if tls.certificate, tls.key or tls.client_ca cannot be used, for example "
                "because it has expired.");
}

static void certificates_end(void *ud)
{
    struct certificates *self = ud;
    client_ca_destroy(&self->client_ca);
    company_destroy(&self->company);
    tls_context_free(&self->tls);
}

struct certificates *certificates_new(struct frontd *frontd)
{
    struct certificates *self = OWNER_NEW(frontd->owner, struct certificates);
    self->frontd = frontd;
    self->tls = tls_server_new();
    owner_timer(frontd->owner, &self->renew_timer, renew_fire, self);
    owner_timer(frontd->owner, &self->look_timer, look_fire, self);
    conn_set_use_tls(frontd->conns, self->tls);
    (void) snprintf(self->file, sizeof(self->file), "%s.certificate", frontd->name);
    take_kept(self);
    metrics_source(daemon_metrics(frontd->context), put_metrics, self);
    if (frontd->settings->tls_certificate[0] != 0) {
        self->company =
            company_new(self->tls, frontd->settings->tls_certificate, frontd->settings->tls_key);
    }
    if (or_empty(frontd->settings->tls_client_ca)[0] != 0) {
        self->client_ca = client_ca_new(self->tls, frontd->settings->tls_client_ca);
    }
    if (self->company != NULL || self->client_ca != NULL || published_has_file(frontd->settings)) {
        look_fire(&self->look_timer, self);
    }
    owner_on_end(frontd->owner, certificates_end, self);
    return self;
}
