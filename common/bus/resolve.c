/* resolve: asks the system's resolver in a thread, because getaddrinfo blocks for seconds when a
 * name server is silent. The thread and the loop share one answer; the last one to release it frees
 * it. */
#include "common/bus/resolve.h"

#include <netdb.h>
#include <pthread.h>
#include <stdatomic.h>
#include <sys/eventfd.h>
#include <sys/socket.h>

#include "common/base/mem.h"
#include "common/base/str.h"
#include "common/base/thread.h"

struct resolve_answer {
    atomic_int holders;
    atomic_bool ready;
    int event_fd; /* wakes the loop when the lookup has ended */
    char host[RESOLVE_HOST_MAX + 1];
    struct resolved addresses;
};

struct resolve {
    struct resolve_answer *answer;
    struct loop_fd *watch;
    resolve_fn *done;
    void *ud;
};

/* @thread any */
static void answer_release(struct resolve_answer *answer)
{
    if (atomic_fetch_sub(&answer->holders, 1) == 1) {
        (void) close(answer->event_fd);
        mem_free(answer);
    }
}

/* @thread any */
static void answer_ask(struct resolve_answer *answer, int flags)
{
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = flags};
    struct addrinfo *list = NULL;
    struct resolved *out = &answer->addresses;
    char host[RESOLVE_TEXT_SIZE - 2];

    if (getaddrinfo(answer->host, NULL, &hints, &list) != 0) {
        return;
    }
    for (const struct addrinfo *at = list; at != NULL && out->count < RESOLVE_ADDRESSES_MAX;
         at = at->ai_next) {
        if (getnameinfo(at->ai_addr, at->ai_addrlen, host, sizeof(host), NULL, 0, NI_NUMERICHOST) ==
            0) {
            (void) snprintf(out->text[out->count++], RESOLVE_TEXT_SIZE,
                            at->ai_family == AF_INET6 ? "[%s]" : "%s", host); /* the text fits */
        }
    }
    freeaddrinfo(list);
}

/* @thread any */
static void answer_is_ready(struct resolve_answer *answer)
{
    atomic_store(&answer->ready, true);
    (void) eventfd_write(answer->event_fd, 1); /* fails only when the counter is full */
}

static void *resolve_thread(void *ud)
{
    struct resolve_answer *answer = ud;
    answer_ask(answer, 0);
    answer_is_ready(answer);
    answer_release(answer);
    return NULL;
}

static int resolve_start_thread(struct resolve_answer *answer)
{
    pthread_t thread;

    atomic_fetch_add(&answer->holders, 1);
    if (thread_start_masked(&thread, resolve_thread, answer) != 0) {
        answer_release(answer);
        return -1;
    }
    (void) pthread_detach(thread);
    return 0;
}

static void resolve_on_ready(void *ud, unsigned events)
{
    struct resolve *self = ud;
    resolve_fn *done = self->done;
    void *done_ud = self->ud;
    (void) events;
    if (!atomic_load(&self->answer->ready)) {
        return;
    }
    struct resolved addresses = self->answer->addresses;
    resolve_cancel(&self);
    done(done_ud, &addresses);
}

struct resolve *resolve_start(struct loop *loop, const char *host, resolve_fn *done, void *ud)
{
    int fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (fd < 0) {
        return NULL;
    }
    struct resolve *self = MEM_NEW(struct resolve);
    self->answer = MEM_NEW(struct resolve_answer);
    self->done = done;
    self->ud = ud;
    atomic_init(&self->answer->holders, 1);
    self->answer->event_fd = fd;
    self->watch = loop_fd_add(loop, fd, LOOP_READ, resolve_on_ready, self);
    bool failed = self->watch == NULL;
    if (str_copy(self->answer->host, sizeof(self->answer->host), span_of(host)) == 0) {
        answer_ask(self->answer, AI_NUMERICHOST); /* asks no name server */
    }
    if (self->answer->addresses.count != 0 || self->answer->host[0] == '\0') {
        answer_is_ready(self->answer);
    } else if (!failed) {
        failed = resolve_start_thread(self->answer) != 0;
    }
    if (failed) {
        resolve_cancel(&self);
    }
    return self;
}

void resolve_cancel(struct resolve **self)
{
    if (*self != NULL) {
        loop_fd_remove(&(*self)->watch);
        answer_release((*self)->answer);
        MEM_FREE(*self);
    }
}
