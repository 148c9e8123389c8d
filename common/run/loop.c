/* loop: waits for descriptors, ZeroMQ sockets, timers and signals in one place, and calls back in a
 * fixed order. Owns the epoll descriptor, the timer wheel and the lists of callbacks. Never blocks
 * except in its one wait.
 *
 * Why not zloop: it fires timers before sockets, while the header promises sockets first, and it
 * has no end-of-turn hooks. Its zmq_poll also asks every socket twice a turn, with at least one
 * system call each, so it gets slower with each idle socket. This loop does not.
 *
 * ZeroMQ's descriptor (ZMQ_FD) means "commands are waiting", not "a message is waiting", and any
 * call on the socket may consume the commands. So before the loop sleeps, it asks for the events
 * (ZMQ_EVENTS) of every socket that was used since it last asked. A socket that was not used still
 * signals through its descriptor, which epoll watches level-triggered. */
#include "common/run/loop.h"

#include <czmq.h>
#include <signal.h>
#include <stdatomic.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/signalfd.h>

#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/run/loop_chores.h"
#include "common/run/stint.h"
#include "common/run/turns.h"
#include "common/run/vigil.h"
#include "common/store/fs.h"

enum { LOOP_EVENTS_MAX = 256, LOOP_WAIT_MS_MAX = 3600 * 1000 };
enum { STALL_US = 50 * 1000 }; /* a shorter delay of input does not count */
enum { WATCHFUL_WAIT_MS = 400 };
enum { CHORES_US_MIN = 1000, CHORES_US_MAX = 5000 };

enum loop_kind { LOOP_KIND_SIGNAL, LOOP_KIND_WAKE, LOOP_KIND_FD, LOOP_KIND_SOCKET };

/* The first member of everything that the loop watches. epoll returns a pointer to it. */
struct loop_source {
    enum loop_kind kind;
    bool removed; /* freed at the end of the turn: this turn's events may still point to it */
    struct loop *loop;
    struct list link; /* member of fds, sockets or removed */
};

struct loop_fd {
    struct loop_source source;
    int fd;
    unsigned events;
    loop_fd_fn *call;
    void *ud;
};

struct loop_socket {
    struct loop_source source;
    void *socket;
    int fd;     /* the socket's ZMQ_FD */
    bool used;  /* the socket was used since the loop last asked for its events */
    bool ready; /* the callback must be called in this turn */
    loop_socket_fn *call;
    void *ud;
};

struct loop_call {
    loop_call_fn *call; /* NULL: cancelled */
    void *ud;
};

struct loop_calls {
    struct loop_call *entries;
    size_t count;
    size_t capacity;
};

struct loop {
    int epoll_fd;
    int wake_fd;
    int signal_fd; /* -1: none */
    struct vigil vigil;
    bool stopping;
    int wait_ms_max;
    uint64_t now_us;
    uint64_t stalled_us; /* the start of a stall whose input this turn may get; 0: none */
    size_t unseen_count; /* so many descriptors may have input from before the stall's end */
    size_t watched_count;
    struct wheel *wheel;
    struct list fds;
    struct list sockets;
    struct list removed;
    struct chores chores;
    struct loop_calls hooks;
    struct loop_calls deferred;
    struct loop_calls running; /* the deferred calls being made */
    struct loop_source signal_source;
    struct loop_source wake_source;
    loop_signal_fn *on_signal;
    void *signal_ud;
    atomic_bool woken; /* a wake-up is already pending */
};

static void loop_refresh(struct loop *self)
{
    self->now_us = timesource_monotonic_us(timesource_system());
}

static int loop_watch(struct loop *self, int fd, uint32_t events, struct loop_source *source)
{
    struct epoll_event event = {.events = events, .data.ptr = source};
    int result = epoll_ctl(self->epoll_fd, EPOLL_CTL_ADD, fd, &event);
    self->watched_count += result == 0;
    return result;
}

/* CZMQ sets its own handlers for SIGINT and SIGTERM at its first socket. zsys_handler_set(NULL)
 * prevents that. But it also changes the present handlers: a second call resets them to the
 * system's defaults. So save them before the call, and restore them after it. */
static void loop_keep_signals(void)
{
    struct sigaction interrupt;
    struct sigaction terminate;
    (void) sigaction(SIGINT, NULL, &interrupt); /* cannot fail */
    (void) sigaction(SIGTERM, NULL, &terminate);
    zsys_handler_set(NULL);
    (void) sigaction(SIGINT, &interrupt, NULL);
    (void) sigaction(SIGTERM, &terminate, NULL);
}

struct loop *loop_new(void)
{
    struct loop *self = MEM_NEW(struct loop);

    loop_keep_signals();
    list_init(&self->fds);
    list_init(&self->sockets);
    list_init(&self->removed);
    chores_init(&self->chores);
    self->signal_fd = -1;
    self->wait_ms_max = LOOP_WAIT_MS_MAX;
    self->epoll_fd = epoll_create1(EPOLL_CLOEXEC);
    self->wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    /* cannot fail: these are the first descriptors of the process */
    INVARIANT(self->epoll_fd >= 0);
    INVARIANT(self->wake_fd >= 0);
    self->wake_source = (struct loop_source){.kind = LOOP_KIND_WAKE, .loop = self};
    int rc = loop_watch(self, self->wake_fd, EPOLLIN, &self->wake_source);
    INVARIANT(rc == 0);
    loop_refresh(self);
    self->wheel = wheel_new(loop_now_ms(self));
    return self;
}

static void loop_free_all(struct list *sources)
{
    LIST_POP_EACH (struct loop_source, source, sources, link) {
        mem_free(source);
    }
}

static void loop_run_deferred(struct loop *self);

void loop_destroy(struct loop **self)
{
    struct loop *loop = *self;
    *self = NULL;
    if (loop == NULL) {
        return;
    }
    loop_run_deferred(loop); /* frees objects that were removed in the last turn */
    chores_release(&loop->chores);
    loop_free_all(&loop->removed);
    loop_free_all(&loop->fds);
    loop_free_all(&loop->sockets);
    wheel_destroy(&loop->wheel);
    fs_close(loop->signal_fd);
    (void) close(loop->wake_fd);
    (void) close(loop->epoll_fd);
    mem_free(loop->hooks.entries);
    mem_free(loop->deferred.entries);
    mem_free(loop->running.entries);
    mem_free(loop);
}

uint64_t loop_now_ms(const struct loop *self)
{
    return self->now_us / 1000;
}

uint64_t loop_now_us(const struct loop *self)
{
    return self->now_us;
}

void loop_notice_stalls(struct loop *self)
{
    self->wait_ms_max = WATCHFUL_WAIT_MS;
}

uint64_t loop_input_since_ms(const struct loop *self)
{
    return (self->stalled_us != 0 ? self->stalled_us : self->now_us) / 1000;
}

/* --- descriptors --- */

static uint32_t loop_to_epoll(unsigned events)
{
    uint32_t result = 0;
    if ((events & LOOP_READ) != 0) {
        result |= EPOLLIN;
    }
    if ((events & LOOP_WRITE) != 0) {
        result |= EPOLLOUT;
    }
    return result;
}

static unsigned loop_from_epoll(uint32_t events)
{
    unsigned result = 0;
    if ((events & EPOLLIN) != 0) {
        result |= LOOP_READ;
    }
    if ((events & EPOLLOUT) != 0) {
        result |= LOOP_WRITE;
    }
    if ((events & (EPOLLHUP | EPOLLERR)) != 0) {
        result |= LOOP_HANGUP;
    }
    return result;
}

struct loop_fd *loop_fd_add(struct loop *self, int fd, unsigned events, loop_fd_fn *call, void *ud)
{
    struct loop_fd *added = MEM_NEW(struct loop_fd);
    added->source = (struct loop_source){.kind = LOOP_KIND_FD, .loop = self};
    added->fd = fd;
    added->events = events;
    added->call = call;
    added->ud = ud;
    if (loop_watch(self, fd, loop_to_epoll(events), &added->source) != 0) {
        mem_free(added);
        return NULL;
    }
    list_push_back(&self->fds, &added->source.link);
    return added;
}

void loop_fd_change(struct loop_fd *fd, unsigned events)
{
    struct epoll_event event = {.events = loop_to_epoll(events), .data.ptr = &fd->source};
    if (fd->events == events) {
        return;
    }
    fd->events = events;
    int rc = epoll_ctl(fd->source.loop->epoll_fd, EPOLL_CTL_MOD, fd->fd, &event);
    INVARIANT(rc == 0); /* fails only when the descriptor was closed before it was removed */
}

/* Stop watching the source now, and free it at the end of the turn. */
static void loop_source_remove(struct loop_source *source, int fd)
{
    (void) epoll_ctl(source->loop->epoll_fd, EPOLL_CTL_DEL, fd, NULL);
    source->loop->watched_count--;
    source->removed = true;
    list_move_back(&source->loop->removed, &source->link);
}

void loop_fd_remove(struct loop_fd **fd)
{
    if (*fd != NULL) {
        loop_source_remove(&(*fd)->source, (*fd)->fd);
        *fd = NULL;
    }
}

/* --- ZeroMQ sockets --- */

struct loop_socket *loop_socket_add(struct loop *self, void *socket, loop_socket_fn *call, void *ud)
{
    struct loop_socket *added = MEM_NEW(struct loop_socket);
    size_t size = sizeof(added->fd);

    added->source = (struct loop_source){.kind = LOOP_KIND_SOCKET, .loop = self};
    added->socket = socket;
    added->used = true; /* check in the next turn: messages may already be waiting */
    added->call = call;
    added->ud = ud;
    if (zmq_getsockopt(socket, ZMQ_FD, &added->fd, &size) != 0 ||
        loop_watch(self, added->fd, EPOLLIN, &added->source) != 0) {
        mem_free(added);
        return NULL;
    }
    list_push_back(&self->sockets, &added->source.link);
    return added;
}

void loop_socket_remove(struct loop_socket **socket)
{
    if (*socket != NULL) {
        loop_source_remove(&(*socket)->source, (*socket)->fd);
        *socket = NULL;
    }
}

void loop_socket_used(struct loop_socket *socket)
{
    socket->used = true;
}

void loop_socket_is_empty(struct loop_socket *socket)
{
    socket->used = false;
}

/* Ask the sockets that were used; true if one has something to read. */
static bool loop_ask_sockets(struct loop *self)
{
    bool any = false;
    LIST_EACH (struct loop_socket, socket, &self->sockets, source.link) {
        if (socket->used) {
            int events = 0;
            size_t size = sizeof(events);
            socket->used = false;
            if (zmq_getsockopt(socket->socket, ZMQ_EVENTS, &events, &size) == 0 &&
                (events & ZMQ_POLLIN) != 0) {
                socket->ready = true;
            }
        }
        any = any || socket->ready;
    }
    return any;
}

/* A callback may remove any socket, so the walk starts again after each callback. Each socket is
 * called at most once a turn. */
static bool loop_call_sockets(struct loop *self)
{
    bool any = false;
    bool found = true;
    while (found) {
        found = false;
        LIST_EACH (struct loop_socket, socket, &self->sockets, source.link) {
            if (socket->ready) {
                socket->ready = false;
                socket->used = true;
                socket->call(socket->ud, socket->socket);
                any = true;
                found = true;
                break;
            }
        }
    }
    return any;
}

/* --- timers, hooks, deferred calls --- */

struct wheel *loop_wheel(struct loop *self)
{
    return self->wheel;
}

void loop_timer_start(struct loop *self, struct wheel_timer *timer, uint64_t in_ms)
{
    wheel_add(self->wheel, timer, loop_now_ms(self) + in_ms);
}

static void loop_calls_push(struct loop_calls *calls, loop_call_fn *call, void *ud)
{
    MEM_GROW(calls->entries, calls->count, calls->capacity, 16);
    calls->entries[calls->count++] = (struct loop_call){call, ud};
}

void loop_on_turn_end(struct loop *self, loop_call_fn *call, void *ud)
{
    loop_calls_push(&self->hooks, call, ud);
}

void loop_defer(struct loop *self, loop_call_fn *call, void *ud)
{
    loop_calls_push(&self->deferred, call, ud);
}

static void loop_calls_cancel(struct loop_calls *calls, loop_call_fn *call, const void *ud)
{
    for (size_t i = 0; i < calls->count; i++) {
        if (calls->entries[i].call == call && calls->entries[i].ud == ud) {
            calls->entries[i].call = NULL;
        }
    }
}

void loop_defer_cancel(struct loop *self, loop_call_fn *call, const void *ud)
{
    loop_calls_cancel(&self->deferred, call, ud);
    loop_calls_cancel(&self->running, call, ud);
}

/* Make the deferred calls. If they defer further calls, those are made in the next turn, which then
 * begins at once. */
static void loop_run_deferred(struct loop *self)
{
    struct loop_calls running = self->deferred;
    self->deferred = self->running;
    self->running = running;
    for (size_t i = 0; i < self->running.count; i++) {
        struct loop_call *entry = &self->running.entries[i];
        if (entry->call != NULL) {
            entry->call(entry->ud);
        }
    }
    self->running.count = 0;
}

/* --- chores --- */

struct chores *loop_chores(struct loop *self)
{
    return &self->chores;
}

/* Give the chores one stint: a millisecond, or a fifth of a long turn, so that a busy daemon
 * finishes them too. Returns true if there were chores. */
static bool loop_run_chores(struct loop *self)
{
    if (!chores_are_waiting(&self->chores)) {
        return false;
    }
    uint64_t share_us = (clock_now_us() - self->now_us) / 4;
    struct stint stint = stint_begin_for(min_u64(max_u64(share_us, CHORES_US_MIN), CHORES_US_MAX));
    do {
        chores_step(&self->chores);
    } while (chores_are_waiting(&self->chores) && !stint_is_over(stint));
    return true;
}

/* --- signals and wake-ups --- */

static void loop_signal_set(sigset_t *ret_set)
{
    (void) sigemptyset(ret_set);
    (void) sigaddset(ret_set, SIGTERM);
    (void) sigaddset(ret_set, SIGINT);
    (void) sigaddset(ret_set, SIGHUP);
    (void) sigaddset(ret_set, SIGXCPU);
}

void loop_block_signals(void)
{
    sigset_t set;
    loop_signal_set(&set);
    (void) pthread_sigmask(SIG_BLOCK, &set, NULL); /* fails only for an invalid first argument */
}

int loop_on_signals(struct loop *self, loop_signal_fn *call, void *ud)
{
    sigset_t set;
    INVARIANT(self->signal_fd < 0);
    loop_signal_set(&set);
    int fd = signalfd(-1, &set, SFD_CLOEXEC | SFD_NONBLOCK);
    if (fd < 0) {
        return err_from_errno(errno);
    }
    self->signal_source = (struct loop_source){.kind = LOOP_KIND_SIGNAL, .loop = self};
    if (loop_watch(self, fd, EPOLLIN, &self->signal_source) != 0) {
        int rc = err_from_errno(errno);
        (void) close(fd);
        return rc;
    }
    self->signal_fd = fd;
    self->on_signal = call;
    self->signal_ud = ud;
    return 0;
}

static void loop_read_signals(struct loop *self)
{
    struct signalfd_siginfo info;
    while (read(self->signal_fd, &info, sizeof(info)) == (ssize_t) sizeof(info)) {
        self->on_signal(self->signal_ud, (int) info.ssi_signo);
    }
}

void loop_wake(struct loop *self)
{
    if (!atomic_exchange(&self->woken, true)) {
        uint64_t one = 1;
        ssize_t written = write(self->wake_fd, &one, sizeof(one));
        (void) written; /* fails only when the counter is full, and that wakes the loop, too */
    }
}

static void loop_take_wake(struct loop *self)
{
    uint64_t count;
    ssize_t size = read(self->wake_fd, &count, sizeof(count));
    (void) size; /* the counter may be zero already */
    /* Reset `woken` before the turn's work: earlier wake-ups are handled by this turn, later ones
     * signal again. */
    atomic_store(&self->woken, false);
}

/* --- the turn --- */

static int loop_timeout_ms(const struct loop *self, bool sockets_ready, uint64_t now_us)
{
    if (sockets_ready || self->deferred.count != 0 || chores_are_waiting(&self->chores)) {
        return 0;
    }
    uint64_t due_ms = wheel_next_due_ms(self->wheel);
    if (due_ms > now_us / 1000 + (uint64_t) self->wait_ms_max) {
        return self->wait_ms_max;
    }
    if (due_ms * 1000 <= now_us) {
        return 0;
    }
    return (int) ((due_ms * 1000 - now_us + 999) / 1000); /* rounded up */
}

/* Wait for events, set the turn's time, and notice a stall: the last turn was long, the wait was
 * interrupted (as after SIGSTOP), or it has ended late. Returns the number of events. */
static int loop_wait(struct loop *self, struct epoll_event events[LOOP_EVENTS_MAX])
{
    bool sockets_ready = loop_ask_sockets(self);
    uint64_t last_turn_us = self->now_us;
    uint64_t began_us = clock_now_us();
    bool is_behind = self->stalled_us != 0 && self->unseen_count != 0;
    int timeout_ms = is_behind ? 0 : loop_timeout_ms(self, sockets_ready, began_us);
    int count = vigil_wait(&self->vigil, self->epoll_fd, events, LOOP_EVENTS_MAX, timeout_ms);
    INVARIANT(count >= 0 || errno == EINTR); /* any other error is a bug */
    loop_refresh(self);
    uint64_t slept_us = count < 0 ? 0 : self->now_us - began_us;
    bool is_late = slept_us > (uint64_t) timeout_ms * 1000 + STALL_US;
    if (!is_behind) {
        bool has_stalled = is_late || self->now_us - slept_us > last_turn_us + STALL_US;
        self->stalled_us = has_stalled ? last_turn_us : 0;
        self->unseen_count = self->watched_count;
    }
    if (is_late) { /* the wait may have collected its events before the stall */
        self->unseen_count = self->watched_count;
    } else if (count == LOOP_EVENTS_MAX) { /* epoll reports the other descriptors in turns */
        self->unseen_count -= min_u64(self->unseen_count, LOOP_EVENTS_MAX);
    } else if (count >= 0) {
        self->unseen_count = 0;
    }
    return count < 0 ? 0 : count;
}

static void loop_call_fds(struct loop *self, const struct epoll_event *events, int count)
{
    for (int i = 0; i < count; i++) {
        struct loop_source *source = events[i].data.ptr;
        switch (source->kind) {
        case LOOP_KIND_SIGNAL:
            break;
        case LOOP_KIND_WAKE:
            loop_take_wake(self);
            break;
        case LOOP_KIND_FD:
            if (!source->removed) {
                struct loop_fd *fd = (struct loop_fd *) source;
                fd->call(fd->ud, loop_from_epoll(events[i].events));
            }
            break;
        case LOOP_KIND_SOCKET:
            if (!source->removed) {
                ((struct loop_socket *) source)->ready = true;
            }
            break;
        }
    }
}

void loop_turn(struct loop *self)
{
    struct epoll_event events[LOOP_EVENTS_MAX];

    struct chores *outer = chores_enter(&self->chores);
    int count = loop_wait(self, events);
    turns_begin(self->now_us);
    for (int i = 0; i < count; i++) {
        const struct loop_source *source = events[i].data.ptr;
        if (source->kind == LOOP_KIND_SIGNAL) {
            loop_read_signals(self);
        }
    }
    loop_call_fds(self, events, count);
    bool busy = loop_call_sockets(self) || count > 0;
    busy = wheel_run(self->wheel, loop_now_ms(self)) > 0 || busy;
    busy = loop_run_chores(self) || busy;
    if (busy || self->deferred.count != 0) {
        for (size_t i = 0; i < self->hooks.count; i++) {
            self->hooks.entries[i].call(self->hooks.entries[i].ud);
        }
    }
    loop_run_deferred(self);
    loop_free_all(&self->removed);
    turns_end();
    (void) chores_enter(outer); /* returns our own */
}

void loop_stay_awake(struct loop *self, uint64_t window_us)
{
    self->vigil.window_us = window_us;
}

void loop_expect_pause(struct loop *self)
{
    self->vigil.trust = 0;
}

int loop_run(struct loop *self)
{
    self->stopping = false;
    while (!self->stopping) {
        loop_turn(self);
    }
    return 0;
}

void loop_stop(struct loop *self)
{
    self->stopping = true;
}
