/* reconnect: connects and sends Hello, trying all addresses, with back-off and jitter; and handles
 * lost connections for all parts of the client. Runs on the I/O thread with the lock held. The
 * pause between attempts is computed by reconnect_back_off in client/conn/conn.c. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "common/base/causes.h"
#include "common/base/err.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/scan.h"

#include "client/base/to_wire.h"
#include "client/conn/call.h"
#include "client/conn/channel.h"
#include "client/conn/conn.h"
#include "client/io/io.h"
#include "client/publish/publish.h"
#include "client/topics/replies.h"

enum { STEADY_US = 1000 * 1000, ATTEMPT_US_MIN = 250 * 1000 };

static void reconnect_note(struct rg_client *self, int reason, const char *detail)
{
    char text[CLIENT_DETAIL_SIZE]; /* `detail` may be last_detail */
    self->last_reason = reason;
    (void) snprintf(text, sizeof(text), "%s%s%s", self->address, self->address[0] != 0 ? ": " : "",
                    detail);
    (void) snprintf(self->last_detail, sizeof(self->last_detail), "%s", text);
}

static void reconnect_later(struct rg_client *self)
{
    self->state = CLIENT_BACKOFF;
    self->retry_at_us = reconnect_back_off(self, &self->backoff_ms);
}

static void reconnect_report(struct rg_client *self, bool up, int reason)
{
    if (self->report_count == CLIENT_STATE_REPORTS_MAX) {
        self->report_count -= 2; /* one callback has outlasted several connections: leave one out */
    }
    self->reports[self->report_count++] = (struct state_report){up, reason};
}

/* Is it the program's own cluster that refuses it? Any single address may belong to a stranger by
 * now, and nodes on other machines refuse a program that needs no token on its own. */
static bool reconnect_is_refused(const struct rg_client *self)
{
    return self->is_token_refused ||
           (size_t) __builtin_popcount(self->distrusting) * 2 > self->login.hosts.count;
}

static void reconnect_round_over(struct rg_client *self)
{
    if (self->was_up && !self->is_refused && reconnect_is_refused(self)) {
        self->is_refused = true; /* the server may accept the credential again later */
        reconnect_report(self, false, ERR_AUTH_FAILED);
    }
    if (self->refusal != 0) { /* this says more than that another node is down */
        self->last_reason = self->refusal;
        memcpy(self->last_detail, self->refusal_detail, sizeof(self->last_detail));
    }
    self->tried = 0;
    self->is_first_over = true;
    (void) pthread_cond_broadcast(&self->first_over);
    reconnect_later(self);
}

/* The time for one target: an equal share of the time left in this round. */
static uint64_t reconnect_part_us(const struct rg_client *self)
{
    uint64_t now_us = client_now_us();
    size_t steps =
        1 + self->targets.count - self->target_index + self->addresses.count - self->tried;
    uint64_t left_us = self->round_deadline_us > now_us ? self->round_deadline_us - now_us : 0;
    uint64_t part_us = left_us / steps;
    /* The first round must end in time for rg_connect. Later, give each attempt as much time as a
     * distant server may need. */
    return self->is_first_over && part_us < ATTEMPT_US_MIN ? ATTEMPT_US_MIN : part_us;
}

/* Like connect. A path that is too long for a socket address is reached through /proc. */
static int reconnect_dial(const struct rg_client *self, int fd, size_t index)
{
    const struct sockaddr_storage *target = &self->targets.items[index];
    const char *path = self->addresses.items[self->address_index].host;
    struct sockaddr_un alias = {.sun_family = AF_UNIX};
    if (target->ss_family != AF_UNIX || strlen(path) < sizeof(alias.sun_path)) {
        return connect(fd, (const struct sockaddr *) target, self->targets.sizes[index]);
    }
    int path_fd = open(path, O_PATH | O_CLOEXEC);
    if (path_fd < 0) {
        return -1;
    }
    (void) snprintf(alias.sun_path, sizeof(alias.sun_path), "/proc/self/fd/%d", path_fd);
    int result = connect(fd, (const struct sockaddr *) &alias, sizeof(alias));
    (void) close(path_fd); /* it cannot fail, so errno stays */
    return result;
}

/* Start to connect to one target. Returns 0, or an error, noted by reconnect_note. */
static int reconnect_try(struct rg_client *self, size_t index)
{
    const struct sockaddr_storage *target = &self->targets.items[index];
    address_print(target, self->address, sizeof(self->address));
    if (self->login.token != NULL && self->login.ca == NULL && !address_is_here(target)) {
        reconnect_note(self, ERR_AUTH_FAILED,
                       "a token is not sent " PHRASE_UNENCRYPTED " to another machine: "
                       "use the connection string with ca=");
        return ERR_AUTH_FAILED;
    }
    int fd =
        descriptor_lift(socket(target->ss_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
    if (fd == -1) {
        reconnect_note(self, ERR_CLOSED, strerror(errno));
        return ERR_CLOSED;
    }
    if (reconnect_dial(self, fd, index) != 0 && errno != EINPROGRESS) {
        int system_errno = errno;
        (void) close(fd); /* the socket was never connected */
        reconnect_note(self, ERR_CLOSED, strerror(system_errno));
        return ERR_CLOSED;
    }
    int result = conn_open(self, fd);
    if (result < 0) {
        reconnect_note(self, ERR_CLOSED, rg_error_text(result));
        return ERR_CLOSED;
    }
    self->state = CLIENT_CONNECTING;
    self->attempt_us = client_now_us();
    self->attempt_deadline_us = self->attempt_us + reconnect_part_us(self);
    return 0;
}

/* Resolve the current address. Returns false while waiting for a name server, whose answer wakes
 * this thread. */
static bool reconnect_resolve(struct rg_client *self)
{
    struct address *address = &self->addresses.items[self->address_index];
    self->targets.count = 0;
    self->target_index = 0;
    int result = lookup_take(self, address, &self->targets);
    if (result == ERR_AGAIN) {
        return false;
    }
    (void) snprintf(self->address, sizeof(self->address), "%s", address->host);
    if (result < 0) {
        reconnect_note(self, ERR_CLOSED, rg_error_text(result));
    } else if (self->targets.count == 0) {
        reconnect_note(self, ERR_CLOSED, "the name " PHRASE_UNRESOLVED);
    }
    return true;
}

/* Try the next target or the next address, or wait until the next round. */
static void reconnect_next(struct rg_client *self)
{
    for (;;) {
        while (self->target_index < self->targets.count) {
            if (reconnect_try(self, self->target_index++) == 0) {
                return;
            }
        }
        if (self->tried == self->addresses.count) {
            reconnect_round_over(self);
            return;
        }
        if (self->tried++ != 0) {
            self->address_index++;
        }
        self->address_index %= self->addresses.count;
        if (!reconnect_resolve(self)) {
            self->state = CLIENT_RESOLVING;
            self->attempt_deadline_us = client_now_us() + reconnect_part_us(self);
            return;
        }
    }
}

/* Check whether the name server has answered or its time is over. */
static void reconnect_check_resolved(struct rg_client *self, uint64_t now_us)
{
    const struct address *address = &self->addresses.items[self->address_index];
    if (!address->is_asked && reconnect_resolve(self)) {
        reconnect_next(self);
    } else if (now_us >= self->attempt_deadline_us) {
        (void) snprintf(self->address, sizeof(self->address), "%s", address->host);
        reconnect_note(self, ERR_CLOSED, "the name server did not answer in time");
        reconnect_next(self);
    }
}

void reconnect_step(struct rg_client *self, uint64_t now_us)
{
    if (self->is_closing && self->conn.fd == -1 && publish_is_idle(self) && outbox_is_empty(self)) {
        return; /* no part of the client needs a connection any more */
    }
    if (self->state == CLIENT_BACKOFF && now_us >= self->retry_at_us) {
        self->targets.count = 0;
        self->target_index = 0;
        self->tried = 0;
        self->refusal = 0;
        self->distrusting = 0;
        self->is_token_refused = false;
        login_read_again(self);
        self->round_deadline_us = now_us + (uint64_t) self->options.connect_timeout_ms * 1000;
        reconnect_next(self);
    } else if (self->state == CLIENT_RESOLVING) {
        reconnect_check_resolved(self, now_us);
    } else if ((self->state == CLIENT_CONNECTING || self->state == CLIENT_GREETING) &&
               now_us >= self->attempt_deadline_us) {
        reconnect_lost(self, ERR_CLOSED, "no answer in time");
    }
}

/* Send Hello. */
static void reconnect_greet(struct rg_client *client)
{
    LOCAL_BUF(body);
    Railgun__Auth auth = {
        MESSAGE(auth), .mechanism = borrowed("token"),
        WITH(data, binary_of(client->login.token, span_of_text(client->login.token).size))};
    Railgun__Hello hello = {
        MESSAGE(hello),
        WITH(version_min, PROTOCOL_VERSION),
        WITH(version_max, PROTOCOL_VERSION),
        .client = client->name,
        .mirror = client->mirror,
        .namespace_ = client->login.namespace_[0] != 0 ? client->login.namespace_ : NULL,
        WITH(heartbeat_ms, client->options.heartbeat_ms),
        WITH(drops_copies, true),
        WITH(reads_gateway_fields, true),
        .n_streams = client->scout.asked.count,
        .streams = client->scout.asked.items,
        .auth = client->login.token != NULL ? &auth : NULL,
    };
    scan_pack(&body, &hello.base);
    conn_queue_frame(client, 0, client->next_corr++, RAILGUN__FRAME__BODY_HELLO, buf_span(&body));
}

void reconnect_writable(struct rg_client *self)
{
    int error = 0;
    socklen_t size = sizeof(error);
    if (getsockopt(self->conn.fd, SOL_SOCKET, SO_ERROR, &error, &size) != 0) {
        error = errno;
    }
    if (error != 0) {
        reconnect_lost(self, ERR_CLOSED, strerror(error));
        return;
    }
    if (self->login.ca != NULL && (error = conn_encrypt(self)) < 0) {
        reconnect_lost(self, error, conn_problem(&self->conn));
        return;
    }
    self->state = CLIENT_GREETING;
    self->conn.is_blocked = false;
    reconnect_greet(self);
}

void reconnect_up(struct rg_client *self)
{
    self->state = CLIENT_UP;
    self->drain_deadline_us = 0;
    self->up_since_us = client_now_us();
    self->greeting_us = self->up_since_us - self->attempt_us;
    self->silence = (struct silence){.look_us = 0};
    self->is_first_over = true;
    self->tried = 0;
    self->last_detail[0] = 0;
    self->is_refused = false;
    if (self->was_up) {
        reconnect_report(self, true, 0);
    }
    self->was_up = true;
    (void) pthread_cond_broadcast(&self->first_over);
    calls_up(self);
    publish_up(self);
    channels_up(self);
}

/* Handle the loss of a connection that was up. */
static void reconnect_lost_up(struct rg_client *self, int reason)
{
    uint64_t now_us = client_now_us();
    calls_lost(self);
    channels_lost(self);
    publish_lost(self);
    asks_lost(self);
    outbox_lost(self);
    reconnect_report(self, false, reason);
    /* A server that has fallen silent may still accept connections. */
    if (!scout_take_found(self) && (reason == ERR_GOING_AWAY || reason == ERR_HEARTBEAT_LOST) &&
        self->addresses.count > 1) {
        self->address_index++; /* try another server next */
    }
    if (now_us - self->up_since_us >= STEADY_US) {
        self->backoff_ms = self->options.reconnect_min_ms;
    }
    reconnect_later(self);
    if (now_us - self->up_since_us >= STEADY_US && reason != ERR_GOING_AWAY) {
        self->retry_at_us = now_us; /* the connection was stable, so try again at once */
    }
}

/* An attempt has failed. `is_certified`: the server has shown a valid certificate. */
static void reconnect_note_refusal(struct rg_client *self, int reason, bool is_certified)
{
    const struct err_info *info = err_find(reason);
    if (info == NULL || info->class_ == ERR_CLASS_LOCAL) {
        return;
    }
    self->scout.reach.has_refused = true;
    if (self->refusal != ERR_AUTH_FAILED) {
        self->refusal = reason;
        memcpy(self->refusal_detail, self->last_detail, sizeof(self->refusal_detail));
    }
    if (reason == ERR_AUTH_FAILED) {
        self->is_token_refused |= is_certified;
        self->distrusting |= (uint32_t) (self->address_index < self->login.hosts.count)
                             << self->address_index;
    }
}

void reconnect_lost(struct rg_client *self, int reason, const char *detail)
{
    if (self->is_led) {
        /* Another thread reads the socket (conn/direct_read.c): wake it. The I/O thread then takes
         * over, notices the lost connection, and calls this function again. */
        (void) shutdown(self->conn.fd, SHUT_RDWR); /* fails if the connection has ended already */
        return;
    }
    bool was_up = self->state == CLIENT_UP || self->state == CLIENT_DRAINING;
    bool is_certified = self->conn.tls != NULL && tls_is_open(self->conn.tls);
    if (detail == NULL) {
        detail = self->last_detail[0] != 0 ? self->last_detail : rg_error_text(reason);
    }
    reconnect_note(self, reason, detail);
    conn_close(self);
    self->state = CLIENT_BACKOFF;
    if (was_up) {
        reconnect_lost_up(self, reason);
        self->last_detail[0] = 0;
    } else {
        reconnect_note_refusal(self, reason, is_certified);
        reconnect_next(self);
    }
}

void reconnect_stop(struct rg_client *self)
{
    if (self->is_led) {
        (void) shutdown(self->conn.fd, SHUT_RDWR); /* fails if the connection has ended already */
        while (self->is_led) {
            /* the loop checks the condition */
            (void) pthread_cond_wait(&self->first_over, &self->lock);
        }
    }
    conn_close(self);
    self->state = CLIENT_BACKOFF;
    self->retry_at_us = UINT64_MAX;
    publish_stop(self);
    asks_stop(self);
    outbox_stop(self);
    calls_stop(self);
    channels_stop(self);
}
