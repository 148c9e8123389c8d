/* client: creates, connects and closes a client. */
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>

#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/pb.h"

#include "client/base/client.h"
#include "client/base/place.h"
#include "client/conn/call.h"
#include "client/conn/confirm.h"
#include "client/conn/conn.h"
#include "client/conn/deadlines.h"
#include "client/conn/outbox.h"
#include "client/consume/consume.h"
#include "client/io/io.h"
#include "client/publish/publish.h"
#include "client/topics/arrival.h"
#include "client/topics/subscription.h"

enum { US_OF_MS = 1000, NAME_BYTES_MAX = 255 };

static void client_free(struct rg_client *self)
{
    fork_unwatch(self);
    publish_release(self);
    publish_pins_release(self);
    places_release(self);
    buf_release(&self->committing.scratch);
    outbox_release(self);
    INVARIANT(list_is_empty(&self->asks.open));
    call_release(&self->last_ping);
    call_release(&self->clock.ping);
    heap_release(&self->deadlines);
    channels_release(self);
    arrivals_release(self);
    hash64_destroy(&self->pending);
    conn_release(&self->conn);
    addresses_release(&self->addresses);
    names_release(&self->scout.missed);
    names_release(&self->scout.asked);
    login_release(&self->login);
    (void) pthread_cond_destroy(&self->first_over);            /* no thread waits for it any more */
    (void) pthread_cond_destroy(&self->second_sender.changed); /* no thread waits for it any more */
    (void) pthread_mutex_destroy(&self->lock);
    client_close_descriptors(self);
    mem_free(self->name);
    mem_free(self->login_file);
    mem_free(self);
}

static struct reach client_ask_reach(const struct login *login, const struct address *address,
                                     const struct names *streams, uint32_t timeout_ms);

static const struct client_whole whole = {client_free, session_take_frame, client_ask_reach};

/* --- creating and closing --- */

static void default_u32(uint32_t *value, uint32_t otherwise)
{
    if (*value == 0) {
        *value = otherwise;
    }
}

static struct rg_options options_complete(const struct rg_options *given)
{
    struct rg_options options = given != NULL ? *given : (struct rg_options){0};
    default_u32(&options.connect_timeout_ms, 5000);
    default_u32(&options.request_timeout_ms, 10000);
    default_u32(&options.reconnect_min_ms, 20);
    default_u32(&options.reconnect_max_ms, 2000);
    default_u32(&options.heartbeat_ms, 10000);
    default_u32(&options.batch_records, 512);
    default_u32(&options.batch_bytes, 128 << 10);
    default_u32(&options.window_records, 65536);
    if (options.window_bytes == 0) {
        options.window_bytes = 8 << 20;
    }
    if (options.send_buffer_bytes == 0) {
        options.send_buffer_bytes = 4 << 20;
    }
    if (options.reconnect_max_ms < options.reconnect_min_ms) {
        options.reconnect_max_ms = options.reconnect_min_ms;
    }
    if (options.batch_records > 65536) {
        options.batch_records = 65536;
    }
    return options;
}

static struct rg_client *client_new(const struct rg_options *options)
{
    struct rg_client *self = MEM_NEW(struct rg_client);
    pthread_mutexattr_t attributes;
    (void) pthread_mutexattr_init(&attributes);
    /* The lock is held only for short times, so spin before sleeping. */
    (void) pthread_mutexattr_settype(&attributes, PTHREAD_MUTEX_ADAPTIVE_NP);
    (void) pthread_mutex_init(&self->lock, &attributes);
    (void) pthread_mutexattr_destroy(&attributes);
    cond_init(&self->first_over);
    cond_init(&self->second_sender.changed);
    self->references = 1;
    self->whole = &whole;
    self->options = options_complete(options);
    const char *name = self->options.name != NULL ? self->options.name : "librailgun/" RG_VERSION;
    self->name = mem_strdup(name);
    self->options.name = self->name;
    conn_init(&self->conn);
    prng_init(&self->prng, entropy_u64());
    self->backoff_ms = self->options.reconnect_min_ms;
    self->pending = hash64_new();
    self->next_corr = 1;
    list_init(&self->calls);
    publish_init(self);
    outbox_init(self);
    list_init(&self->asks.open);
    deadlines_init(self);
    arrivals_init(self);
    channels_init(self);
    list_init(&self->busy);
    list_init(&self->acks);
    list_init(&self->committing.live);
    list_init(&self->committing.senders);
    list_init(&self->committing.done);
    self->last_reason = ERR_CLOSED;
    self->epoll_fd = -1;
    self->wake_fd = -1;
    fork_watch(self);
    return self;
}

static int client_start(struct rg_client *self)
{
    struct epoll_event event = {.events = EPOLLIN, .data.u64 = 0};
    client_lock(self);
    self->epoll_fd = descriptor_lift(epoll_create1(EPOLL_CLOEXEC));
    self->wake_fd =
        self->epoll_fd == -1 ? -1 : descriptor_lift(eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK));
    client_unlock(self);
    if (self->epoll_fd == -1 || self->wake_fd == -1 ||
        epoll_ctl(self->epoll_fd, EPOLL_CTL_ADD, self->wake_fd, &event) != 0) {
        return error_note(err_from_errno(errno), "cannot create file descriptors: %s",
                          strerror(errno));
    }
    client_lock(self); /* the new thread reads self->thread, which must be set */
    int result = thread_start_masked(&self->thread, io_main, self);
    client_unlock(self);
    if (result != 0) {
        return error_note(err_from_errno(result), "cannot start a thread: %s", strerror(result));
    }
    return 0;
}

/* Wait until the connection is up, all addresses were tried once, or the time is over. */
static int client_wait_first(struct rg_client *self)
{
    uint64_t until_us = client_now_us() + (uint64_t) self->options.connect_timeout_ms * US_OF_MS;
    int result = 0;
    client_lock(self);
    while (self->state != CLIENT_UP && !self->is_first_over) {
        if (!cond_wait_until(&self->first_over, &self->lock, until_us)) {
            break;
        }
    }
    if (self->state != CLIENT_UP && !self->was_up) {
        bool is_refused = self->is_first_over && self->last_reason != ERR_IO;
        result = is_refused ? self->last_reason : ERR_CLOSED;
        const char *detail = self->state == CLIENT_RESOLVING
                                 ? "the name server did not answer in time"
                                 : "no answer in time";
        (void) error_note(result, "%s", self->last_detail[0] != 0 ? self->last_detail : detail);
    }
    client_unlock(self);
    return result;
}

/* Stop the I/O thread, at `deadline_us` at the latest, and drop the caller's reference. */
static void client_end(struct rg_client *self, uint64_t deadline_us)
{
    client_lock(self);
    self->is_closing = true;
    self->close_deadline_us = deadline_us;
    publish_seal_all(self);
    client_wake(self);
    client_unlock(self);
    int result = pthread_join(self->thread, NULL);
    INVARIANT(result == 0);
    scout_wait(self);
    client_unref(self);
}

int client_connect(const char *addresses, const struct rg_options *options, char *mirror,
                   struct rg_client **ret_client)
{
    if (addresses == NULL || ret_client == NULL) {
        return error_note(ERR_USAGE, "rg_connect: an argument is NULL");
    }
    if (options != NULL && options->name != NULL && strlen(options->name) > NAME_BYTES_MAX) {
        return error_note(ERR_USAGE, "rg_connect: the name is longer than 255 bytes");
    }
    if (options != NULL && options->name != NULL && !pb_is_text(span_of(options->name))) {
        return error_note(ERR_USAGE, "rg_connect: the name is not UTF-8");
    }
    if (options != NULL && options->namespace_ != NULL && options->namespace_[0] != 0) {
        const char *problem = name_check(span_of(options->namespace_));
        if (problem != NULL) {
            return error_note(ERR_USAGE, "rg_connect: namespace: %s", problem);
        }
    }
    struct rg_client *self = client_new(options);
    self->mirror = mirror;
    self->login.namespace_ =
        mem_strdup(self->options.namespace_ != NULL ? self->options.namespace_ : "");
    self->options.namespace_ = NULL; /* the text belongs to the caller */
    int result = login_take(self, addresses);
    if (result == 0) {
        result = client_start(self);
    }
    if (result < 0) {
        client_free(self);
        return result;
    }
    result = client_wait_first(self);
    if (result < 0) {
        char detail[CLIENT_DETAIL_SIZE];
        (void) snprintf(detail, sizeof(detail), "%s", rg_last_error(NULL));
        client_end(self, 0); /* nothing was sent, so there is nothing to wait for */
        return error_note(result, "%s", detail);
    }
    *ret_client = self;
    return 0;
}

static struct reach client_ask_reach(const struct login *login, const struct address *address,
                                     const struct names *streams, uint32_t timeout_ms)
{
    struct rg_client *self = client_new(&(struct rg_options){.connect_timeout_ms = timeout_ms});
    self->login = login_copy(login);
    self->addresses.items[self->addresses.count++] =
        (struct address){.host = mem_strdup(address->host), .port = address->port};
    names_add_all(&self->scout.asked, streams);
    if (client_start(self) < 0) {
        client_free(self);
        return (struct reach){0};
    }
    (void) client_wait_first(self); /* without an answer, `reach` stays empty */
    client_lock(self);
    struct reach reach = self->scout.reach;
    client_unlock(self);
    client_end(self, 0); /* nothing was sent, so there is nothing to wait for */
    return reach;
}

int rg_connect(const char *addresses, const struct rg_options *options,
               struct rg_client **ret_client)
{
    int state = cancel_disable();
    int result = client_connect(addresses, options, NULL, ret_client);
    cancel_restore(state);
    return result;
}

int rg_close(struct rg_client **client)
{
    if (client != NULL && *client != NULL && (*client)->is_forked) {
        *client = NULL; /* child process: fork.c has closed the descriptors */
    }
    if (client == NULL || *client == NULL) {
        return 0;
    }
    if (client_is_io_thread(*client)) {
        return error_note(ERR_USAGE, "rg_close: not inside a callback");
    }
    int state = cancel_disable();
    struct rg_client *self = *client;
    uint64_t deadline_us = client_request_deadline(self, client_now_us());
    *client = NULL;
    client_lock(self);
    client_ref(self);
    subscriptions_leave_groups(self, deadline_us);
    if (!subscriptions_are_full(self)) {
        consumers_flush(self, deadline_us);
    }
    /* Without waiting for the server, closing could lose data that the server has not read yet. */
    int result = confirm_outbox(self, deadline_us);
    client_unlock(self);
    client_end(self, deadline_us);
    int published = self->pub.first_error; /* the I/O thread has ended */
    client_unref(self);
    cancel_restore(state);
    return published != 0 ? error_note(published, "%s", rg_error_text(published)) : result;
}

const char *rg_server_address(struct rg_client *client)
{
    if (client == NULL || client->is_forked) {
        return "";
    }
    client_lock(client);
    const char *text = error_keep_text(client->state == CLIENT_UP ? client->address : "");
    client_unlock(client);
    return text;
}

int rg_ping(struct rg_client *client, uint64_t *ret_us)
{
    int result = client_check_blocking(client, "rg_ping");
    if (result < 0) {
        return result;
    }
    struct call call = {.field = RAILGUN__FRAME__BODY_PING};
    uint64_t start_us = client_now_us();
    result = call_ask(client, &call, RAILGUN__FRAME__BODY_PONG);
    call_release(&call);
    if (result == 0 && ret_us != NULL) {
        *ret_us = client_now_us() - start_us;
    }
    return result;
}

void rg_free(void *memory)
{
    mem_free(memory);
}
