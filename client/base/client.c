/* client: what all parts of the library need: the time, the lock, waiting, waking the I/O thread,
 * and the first checks of public functions. */
#include "client/base/client.h"
#include "client/base/event_loop.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "common/base/err.h"

enum { US_OF_MS = 1000 };

uint64_t client_now_us(void)
{
    return timesource_monotonic_us(timesource_system());
}

/* --- the lock --- */

/* The cancel state of this thread before it took the client's lock. */
static _Thread_local int cancel_state = PTHREAD_CANCEL_ENABLE;

int cancel_disable(void)
{
    int before = PTHREAD_CANCEL_ENABLE;
    (void) pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, &before); /* cannot fail */
    return before;
}

void cancel_restore(int state)
{
    (void) pthread_setcancelstate(state, NULL); /* cannot fail */
}

void client_lock(struct rg_client *self)
{
    int before = cancel_disable();
    lock_take(&self->lock);
    cancel_state = before;
    if (self->is_forked) {
        /* a callback has forked, and this is the child process: end the thread */
        client_unlock(self);
        pthread_exit(NULL);
    }
}

void client_unlock(struct rg_client *self)
{
    int before = cancel_state;
    lock_give(&self->lock);
    cancel_restore(before);
}

void cond_init(pthread_cond_t *cond)
{
    pthread_condattr_t attributes;
    int result = pthread_condattr_init(&attributes);
    INVARIANT(result == 0);
    result = pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC);
    INVARIANT(result == 0);
    result = pthread_cond_init(cond, &attributes);
    INVARIANT(result == 0);
    (void) pthread_condattr_destroy(&attributes); /* cannot fail for an initialised one */
}

/* A cancelled thread leaves this function without returning. AddressSanitizer would then take its
 * variable for alive, and report the next use of that memory. */
__attribute__((no_sanitize_address)) bool cond_wait_until(pthread_cond_t *cond,
                                                          pthread_mutex_t *lock, uint64_t until_us)
{
    struct timespec until = {.tv_sec = (time_t) (until_us / 1000000),
                             .tv_nsec = (long) (until_us % 1000000) * 1000};
    return pthread_cond_timedwait(cond, lock, &until) != ETIMEDOUT;
}

void count_down(void *count)
{
    --*(size_t *) count;
}

struct wait {
    struct rg_client *client;
    struct on_cancel on_cancel;
};

static void wait_cancelled(void *ud)
{
    const struct wait *wait = ud;
    if (wait->on_cancel.undo != NULL) {
        wait->on_cancel.undo(wait->on_cancel.ud);
    }
    lock_give(&wait->client->lock); /* pthread_cond_wait has locked the mutex again */
}

bool client_wait(struct rg_client *self, pthread_cond_t *cond, uint64_t until_us,
                 struct on_cancel on_cancel)
{
    struct wait wait = {self, on_cancel};
    int before = cancel_state;
    bool is_in_time = false;
    pthread_cleanup_push(wait_cancelled, &wait);
    cancel_restore(before);
    is_in_time = cond_wait_until(cond, &self->lock, until_us);
    (void) cancel_disable();
    pthread_cleanup_pop(0);
    return is_in_time;
}

void waiter_init(struct waiter *self)
{
    *self = (struct waiter){0};
    cond_init(&self->cond);
}

void waiter_release(struct waiter *self)
{
    (void) pthread_cond_destroy(&self->cond); /* no thread waits for it any more */
}

bool client_is_io_thread(const struct rg_client *self)
{
    return pthread_equal(pthread_self(), self->thread) != 0;
}

void client_never_wait_for_room(struct rg_client *client)
{
    client->never_waits_for_room = true;
}

int client_check(const struct rg_client *self, const char *function)
{
    if (self == NULL) {
        return error_note(ERR_USAGE, "%s: client is NULL", function);
    }
    if (self->is_forked) {
        return error_note(ERR_CLOSED,
                          "%s: the client was made before fork() and belongs to the parent "
                          "process: call rg_connect in this one",
                          function);
    }
    return 0;
}

int client_check_blocking(struct rg_client *self, const char *function)
{
    int result = client_check(self, function);
    if (result < 0) {
        return result;
    }
    if (client_is_io_thread(self)) {
        return error_note(ERR_USAGE, "%s must not be called in a callback: it blocks", function);
    }
    return 0;
}

void second_sender_hurry(struct rg_client *client)
{
    struct second_sender *self = &client->second_sender;
    if (!self->is_calling || self->is_hurried) {
        return;
    }
    self->is_hurried = true;
    self->hurried_us = client_now_us();
    if (!self->is_watching) {
        self->is_watching = true;
        (void) pthread_cond_signal(&self->changed);
    }
}

void client_wake(struct rg_client *self)
{
    uint64_t one = 1;
    self->is_woken = true;
    if (!self->is_sleeping) {
        second_sender_hurry(self);
        return; /* the I/O thread checks is_woken before it sleeps */
    }
    self->is_sleeping = false; /* wake the I/O thread only once */
    ssize_t written = write(self->wake_fd, &one, sizeof(one));
    (void) written; /* fails only if the counter is full, and then the thread wakes anyway */
}

void client_wake_by(struct rg_client *self, uint64_t at_us)
{
    self->wanted_us = at_us;
    if (!self->is_sleeping || self->sleep_until_us > at_us) {
        client_wake(self);
    }
}

uint64_t client_request_deadline(const struct rg_client *self, uint64_t now_us)
{
    return now_us + (uint64_t) self->options.request_timeout_ms * US_OF_MS;
}

void client_ref(struct rg_client *self)
{
    self->references++;
}

void client_unref(struct rg_client *self)
{
    int state = cancel_disable();
    client_lock(self);
    bool is_last = --self->references == 0;
    client_unlock(self);
    if (is_last) {
        self->whole->destroy(self);
    }
    cancel_restore(state);
}

bool subscriptions_are_full(const struct rg_client *client)
{
    return client->subs.full != 0 && client->subs.leaving == 0;
}

/* --- descriptors --- */

int descriptor_lift(int fd)
{
    if (fd == -1 || fd > STDERR_FILENO) {
        return fd;
    }
    int lifted = fcntl(fd, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
    int system_errno = errno;
    (void) close(fd); /* nothing was sent yet */
    errno = system_errno;
    return lifted;
}

static void descriptor_close(int *fd)
{
    if (*fd != -1) {
        (void) close(*fd); /* no data is lost: it is not a file */
    }
    *fd = -1;
}

void client_close_descriptors(struct rg_client *self)
{
    descriptor_close(&self->conn.fd);
    descriptor_close(&self->epoll_fd);
    descriptor_close(&self->wake_fd);
}

int client_check_takes_appends(const struct rg_client *client, const char *what)
{
    return client->limits.takes_appends
               ? 0
               : error_note(ERR_UNSUPPORTED, "%s needs a server of version 0.6.0", what);
}
