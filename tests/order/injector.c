/* injector: a library for LD_PRELOAD that sees each message that an unchanged daemon sends on the
 * bus, and applies one fault to one chosen message. It shares the file $INJECTOR with injector.py,
 * which has the same layout. It must never change the order of messages within a session. */
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>
#include <zmq.h>

#include "common/bus/head.h"

enum { AT_KIND = 1, AT_TYPE = 2, AT_META_SIZE = 8, AT_SESSION = 16, AT_BODY_SIZE = 56 };
enum { TRACE_MAX = 1 << 13, SESSIONS_MAX = 1 << 18, DESCRIPTORS_MAX = 4096 };
enum { ROUTE_SIZE = 5, HOLD_POLL_MS = 2, LAST_SENDS_US = 10000, STEADY_S = 10 };

enum action {
    ACTION_NONE,
    ACTION_TRACE, /* note all messages */
    ACTION_CUT,   /* the message is lost, and its session ends */
    ACTION_HOLD,  /* the message and the rest of its session wait until the action changes */
    ACTION_CRASH, /* the sender dies instead of sending the message */
};

struct message_key {
    uint32_t sender, receiver; /* process IDs */
    uint32_t kind, type;
};

struct session {
    uint64_t id;
    uint32_t opener, acceptor; /* process IDs */
};

static struct shared {
    _Atomic uint32_t action;
    _Atomic int32_t countdown; /* the message with the chosen key that brings it to 0 is hit */
    _Atomic uint32_t crashes, trace_count, session_count;
    uint32_t unused;
    struct message_key chosen, trace[TRACE_MAX];
    struct session sessions[SESSIONS_MAX];
} * shared;

/* A message of ZeroMQ is a list of frames. A ROUTER's message begins with its route. */
struct frame {
    struct frame *next;
    zmq_msg_t content;
};

struct message {
    struct message *next;
    struct frame *first;
};

static _Thread_local struct frame *unfinished;
static _Thread_local struct {
    void *socket; /* NULL: nothing is held */
    uint64_t session;
    struct message *first, **end;
} held;
static epoll_data_t watchers[DESCRIPTORS_MAX];
static bool is_supervisor;
static int (*real_send)(zmq_msg_t *, void *, int);
static int (*real_close)(void *);
static int (*real_clock)(clockid_t, struct timespec *);

__attribute__((constructor)) static void open_shared_file(void)
{
    *(void **) &real_send = dlsym(RTLD_NEXT, "zmq_msg_send");
    *(void **) &real_close = dlsym(RTLD_NEXT, "zmq_close");
    *(void **) &real_clock = dlsym(RTLD_NEXT, "clock_gettime");
    const char *path = getenv("INJECTOR");
    int fd = path != NULL ? open(path, O_RDWR | O_CLOEXEC) : -1;
    shared = mmap(NULL, sizeof(*shared), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    if (shared == MAP_FAILED) {
        abort();
    }
    (void) close(fd);
    is_supervisor = strcmp(program_invocation_short_name, "adminctl") == 0;
}

/* The supervisor waits longer after each crash of a daemon that has run only briefly. Each trial
 * shall meet a first crash, so the supervisor's clock jumps. */
int clock_gettime(clockid_t clock, struct timespec *now)
{
    int rc =
        real_clock != NULL ? real_clock(clock, now) : (int) syscall(SYS_clock_gettime, clock, now);
    if (rc == 0 && is_supervisor && clock != CLOCK_REALTIME) {
        now->tv_sec += (time_t) shared->crashes * STEADY_S;
    }
    return rc;
}

/* --- which message is it? --- */

static uint64_t field(const uint8_t *head, size_t at, size_t size)
{
    uint64_t value = 0;
    memcpy(&value, head + at, size);
    return value;
}

static struct session *find_session(uint64_t id)
{
    for (uint32_t i = shared->session_count; i > 0; i--) {
        if (shared->sessions[(i - 1) % SESSIONS_MAX].id == id) {
            return &shared->sessions[(i - 1) % SESSIONS_MAX];
        }
    }
    return NULL;
}

static void note_greeting(const uint8_t *head)
{
    uint64_t id = field(head, AT_SESSION, sizeof(id));
    if (head[AT_KIND] == BUS_KIND_HELLO) {
        shared->sessions[shared->session_count++ % SESSIONS_MAX] =
            (struct session){.id = id, .opener = (uint32_t) getpid()};
    }
    struct session *session = head[AT_KIND] == BUS_KIND_HELLO_OK ? find_session(id) : NULL;
    if (session != NULL) {
        session->acceptor = (uint32_t) getpid();
    }
}

static bool is_hit(const uint8_t *head, enum action action)
{
    uint8_t kind = head[AT_KIND];
    const struct session *session = find_session(field(head, AT_SESSION, sizeof(uint64_t)));
    if (kind < BUS_KIND_REQUEST || kind > BUS_KIND_EVENT || session == NULL) {
        return false;
    }
    uint32_t sender = (uint32_t) getpid();
    struct message_key key = {sender,
                              session->opener == sender ? session->acceptor : session->opener, kind,
                              (uint32_t) field(head, AT_TYPE, sizeof(uint16_t))};
    if (action == ACTION_TRACE) {
        shared->trace[shared->trace_count++ % TRACE_MAX] = key;
        return false;
    }
    return memcmp(&key, &shared->chosen, sizeof(key)) == 0 && --shared->countdown == 0;
}

/* Return where the head of the chosen message is in this frame, which may be a bundle; or -1. */
static long find_hit(const uint8_t *data, size_t size, enum action action)
{
    if (data[AT_KIND] != BUS_KIND_BUNDLE) {
        return is_hit(data, action) ? 0 : -1;
    }
    for (size_t at = BUS_HEAD_SIZE; at + BUS_HEAD_SIZE <= size;) {
        if (is_hit(data + at, action)) {
            return (long) at;
        }
        at += BUS_HEAD_SIZE + field(data + at, AT_META_SIZE, sizeof(uint32_t)) +
              field(data + at, AT_BODY_SIZE, sizeof(uint64_t));
    }
    return -1;
}

/* --- messages --- */

static struct frame *frame_new(size_t size)
{
    struct frame *frame = calloc(1, sizeof(*frame));
    if (frame == NULL || zmq_msg_init_size(&frame->content, size) != 0) {
        abort();
    }
    return frame;
}

static void frames_free(struct frame *frame)
{
    while (frame != NULL) {
        struct frame *next = frame->next;
        (void) zmq_msg_close(&frame->content);
        free(frame);
        frame = next;
    }
}

/* Send and free a message. As in common/bus/send.c, a socket may first have to learn of a peer. */
static bool frames_send(struct frame *first, void *socket)
{
    bool is_sent = true;
    for (struct frame *frame = first; frame != NULL && is_sent; frame = frame->next) {
        int flags = ZMQ_DONTWAIT | (frame->next != NULL ? ZMQ_SNDMORE : 0);
        int events = 0;
        size_t size = sizeof(events);
        is_sent = real_send(&frame->content, socket, flags) >= 0 ||
                  (errno == EAGAIN && zmq_getsockopt(socket, ZMQ_EVENTS, &events, &size) == 0 &&
                   real_send(&frame->content, socket, flags) >= 0);
    }
    frames_free(first);
    return is_sent;
}

static struct frame *head_frame(struct frame *first)
{
    return zmq_msg_size(&first->content) == ROUTE_SIZE && first->next != NULL ? first->next : first;
}

/* Return a new message for the same session, with a part of the original's frame as its body. */
static struct frame *derive(struct frame *original, enum bus_kind kind, size_t from, size_t to)
{
    const uint8_t *data = zmq_msg_data(&head_frame(original)->content);
    uint64_t body_size = to - from;
    struct frame *frame = frame_new(BUS_HEAD_SIZE + body_size);
    uint8_t *head = memset(zmq_msg_data(&frame->content), 0, BUS_HEAD_SIZE);
    head[0] = BUS_VERSION;
    head[AT_KIND] = (uint8_t) kind;
    memcpy(head + AT_SESSION, data + AT_SESSION, sizeof(uint64_t));
    memcpy(head + AT_BODY_SIZE, &body_size, sizeof(body_size));
    memcpy(head + BUS_HEAD_SIZE, data + from, body_size);
    if (head_frame(original) == original) {
        return frame;
    }
    struct frame *route = frame_new(0);
    (void) zmq_msg_copy(&route->content, &original->content);
    route->next = frame;
    return route;
}

/* --- faults --- */

static void hold(struct frame *first)
{
    struct message *message = calloc(1, sizeof(*message));
    if (message == NULL) {
        abort();
    }
    message->first = first;
    *held.end = message;
    held.end = &message->next;
}

static void end_hold(bool sends)
{
    while (held.first != NULL) {
        struct message *message = held.first;
        held.first = message->next;
        if (sends) {
            (void) frames_send(message->first, held.socket); /* fails if the peer has left */
        } else {
            frames_free(message->first);
        }
        free(message);
    }
    held.socket = NULL;
}

/* The chosen message begins at `at`. The earlier messages of its bundle arrive. */
static void apply(enum action action, struct frame *first, void *socket, size_t at)
{
    if (at > BUS_HEAD_SIZE) {
        struct frame *whole = first;
        (void) frames_send(derive(whole, BUS_KIND_BUNDLE, BUS_HEAD_SIZE, at), socket);
        first = derive(whole, BUS_KIND_BUNDLE, at, zmq_msg_size(&head_frame(whole)->content));
        frames_free(whole);
    }
    if (action == ACTION_HOLD) {
        held.socket = socket;
        held.session = field(zmq_msg_data(&head_frame(first)->content), AT_SESSION, 8);
        held.end = &held.first;
        hold(first);
        return;
    }
    if (action == ACTION_CRASH) {
        (void) usleep(LAST_SENDS_US); /* ZeroMQ's thread sends the earlier messages */
        shared->crashes++;
        (void) raise(SIGKILL);
    }
    (void) frames_send(derive(first, BUS_KIND_BYE, 0, 0), socket);
    frames_free(first);
}

static bool dispatch(struct frame *first, void *socket)
{
    zmq_msg_t *content = &head_frame(first)->content;
    const uint8_t *data = zmq_msg_data(content);
    if (zmq_msg_size(content) < BUS_HEAD_SIZE || data[0] != BUS_VERSION) {
        return frames_send(first, socket);
    }
    note_greeting(data);
    if (held.socket == socket && held.session == field(data, AT_SESSION, sizeof(held.session))) {
        hold(first);
        return true;
    }
    enum action action = shared->action;
    long at = action != ACTION_NONE ? find_hit(data, zmq_msg_size(content), action) : -1;
    if (at < 0) {
        return frames_send(first, socket);
    }
    apply(action, first, socket, (size_t) at);
    return true;
}

/* --- the functions that this library replaces --- */

int zmq_msg_send(zmq_msg_t *content, void *socket, int flags)
{
    if ((flags & ZMQ_DONTWAIT) == 0) {
        return real_send(content, socket, flags); /* the bus never waits: this is ZeroMQ itself */
    }
    int size = (int) zmq_msg_size(content);
    struct frame **end = &unfinished;
    while (*end != NULL) {
        end = &(*end)->next;
    }
    *end = frame_new(0);
    (void) zmq_msg_move(&(*end)->content, content);
    if ((flags & ZMQ_SNDMORE) != 0) {
        return size;
    }
    struct frame *first = unfinished;
    unfinished = NULL;
    if (!dispatch(first, socket)) {
        errno = EHOSTUNREACH;
        return -1;
    }
    return size;
}

int zmq_close(void *socket)
{
    if (held.socket == socket) {
        end_hold(false);
    }
    return real_close(socket);
}

int epoll_ctl(int epfd, int op, int fd, struct epoll_event *event)
{
    if (op == EPOLL_CTL_ADD && fd >= 0 && fd < DESCRIPTORS_MAX) {
        watchers[fd] = event->data;
    }
    return (int) syscall(SYS_epoll_ctl, epfd, op, fd, event);
}

int epoll_wait(int epfd, struct epoll_event *events, int maxevents, int timeout)
{
    if (held.socket == NULL) {
        return epoll_pwait(epfd, events, maxevents, timeout, NULL);
    }
    if (shared->action == ACTION_HOLD) {
        return epoll_pwait(epfd, events, maxevents, timeout == 0 ? 0 : HOLD_POLL_MS, NULL);
    }
    /* Sending can use up the signal of the socket's descriptor, so tell the loop to look. */
    int fd = 0;
    size_t size = sizeof(fd);
    (void) zmq_getsockopt(held.socket, ZMQ_FD, &fd, &size);
    end_hold(true);
    events[0] = (struct epoll_event){.events = EPOLLIN, .data = watchers[fd % DESCRIPTORS_MAX]};
    return 1;
}
