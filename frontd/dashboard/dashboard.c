/* dashboard: see the header. Each request of the page becomes one connection inside this process:
 * Hello, one request of the client protocol, and its answer, which is returned as JSON. */
#include "frontd/dashboard/dashboard.h"

#include <errno.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/str.h"
#include "common/run/address.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"
#include "common/wire/frame.h"
#include "common/wire/message_json.h"
#include "common/wire/scan.h"
#include "frontd/dashboard/page.h"

enum {
    ANSWER_MS = 8000, /* the HTTP server allows 10 s */
    EVENTS_MAX = 100,
    ITEMS_MAX = 200,
    RECORDS_MAX = 50,
    RECORDS_BYTES_MAX = 256 << 10,
    READ_BYTES = 64 << 10,
    CHANNEL = 1,
    CORR = 1,
    STATUS_OK = 200,
    STATUS_BAD_REQUEST = 400,
    STATUS_NOT_FOUND = 404,
    STATUS_UNAVAILABLE = 503,
};

static const char type_json[] = "application/json";

struct dashboard {
    struct frontd *frontd;
    listener_accepted_fn *accept;
    struct list asks;
    /* The connection that gets events. Opened when a page first asks for events. Each later request
     * sends a Ping; when no page asks any more, the missing Pings end the connection. */
    struct ask *watcher;
    char *watched;                 /* the namespace of these events */
    struct buf events[EVENTS_MAX]; /* JSON; the newest replaces the oldest */
    size_t event_count;            /* number of events since the start */
};

/* A connection inside this process: for one request of the page, or the watcher. */
struct ask {
    struct list link;
    struct dashboard *dashboard;
    struct http_request *request; /* NULL: the watcher */
    uint32_t wanted;              /* the field of Frame that is the answer */
    int fd;
    struct loop_fd *watch;
    struct wheel_timer timer;
    struct buf in;
};

static void ask_end(struct ask *self, unsigned status, struct span json)
{
    if (self->request != NULL) {
        http_answer(self->request, status, type_json, json);
    } else {
        self->dashboard->watcher = NULL;
    }
    loop_fd_remove(&self->watch);
    wheel_cancel(loop_wheel(self->dashboard->frontd->loop), &self->timer);
    (void) close(self->fd); /* an error does no harm: the other end is in this process */
    list_remove(&self->link);
    buf_release(&self->in);
    mem_free(self);
}

static void ask_fail(struct ask *self)
{
    ask_end(self, STATUS_UNAVAILABLE, span_of("{\"text\": \"no answer\"}"));
}

static void ask_late(struct wheel_timer *timer, void *ud)
{
    (void) timer;
    ask_fail(ud);
}

/* Store events for the page. */
static void keep_events(struct dashboard *self, struct span body)
{
    LOCAL_MESSAGE(Railgun__Events, events);
    if (SCAN_UNPACK(body, railgun__events, &events) != 0) {
        return;
    }
    for (size_t i = 0; i < events->n_events; i++) {
        struct buf *kept = &self->events[self->event_count++ % EVENTS_MAX];
        buf_reset(kept);
        message_json(kept, &events->events[i]->base);
    }
}

static void ask_answer(struct ask *self, struct span body, const ProtobufCMessageDescriptor *type,
                       unsigned status)
{
    LOCAL_BUF(json);
    LOCAL_MESSAGE(ProtobufCMessage, message);
    if (scan_unpack(body, type, NULL, &message) != 0) {
        ask_fail(self);
        return;
    }
    message_json(&json, message);
    ask_end(self, status, buf_span(&json));
}

static const ProtobufCMessageDescriptor *answer_type(uint32_t field)
{
    switch (field) {
    case RAILGUN__FRAME__BODY_DESCRIBE_OK:
        return &railgun__describe_ok__descriptor;
    case RAILGUN__FRAME__BODY_LIST_OK:
        return &railgun__list_ok__descriptor;
    case RAILGUN__FRAME__BODY_CLUSTER_OK:
        return &railgun__cluster_ok__descriptor;
    case RAILGUN__FRAME__BODY_READ_OK:
        return &railgun__read_ok__descriptor;
    case RAILGUN__FRAME__BODY_GROUP_CONTROL_OK:
        return &railgun__group_control_ok__descriptor;
    case RAILGUN__FRAME__BODY_DEAD_LETTERS_OK:
        return &railgun__dead_letters_ok__descriptor;
    default:
        return &railgun__access_ok__descriptor;
    }
}

static unsigned refusal_status(struct span error)
{
    int code = (int) error_view(error).code;
    const struct err_info *info = err_find(code);
    return code == -ERR_NOT_FOUND                             ? STATUS_NOT_FOUND
           : info != NULL && info->class_ == ERR_CLASS_REJECT ? STATUS_BAD_REQUEST
                                                              : STATUS_UNAVAILABLE;
}

/* Returns true if the ask has ended. */
static bool ask_take_frame(struct ask *self, struct span frame)
{
    struct frame_view view;
    if (frame_parse(frame, &view) != 0) {
        ask_fail(self);
        return true;
    }
    if (view.field == RAILGUN__FRAME__BODY_EVENTS) {
        keep_events(self->dashboard, view.body);
        return false;
    }
    if (view.field == self->wanted) {
        ask_answer(self, view.body, answer_type(view.field), STATUS_OK);
        return true;
    }
    if (view.field == RAILGUN__FRAME__BODY_ERROR) {
        ask_answer(self, view.body, &railgun__error__descriptor, refusal_status(view.body));
        return true;
    }
    return false; /* HelloOk, WatchOk, Pong, Peers and GoAway need no action */
}

static void ask_readable(void *ud, unsigned events)
{
    struct ask *self = ud;
    struct span frame;
    size_t total = 0;
    (void) events;
    ssize_t size = recv(self->fd, buf_reserve(&self->in, READ_BYTES), READ_BYTES, MSG_DONTWAIT);
    if (size < 0 && (errno == EAGAIN || errno == EINTR)) {
        return;
    }
    if (size <= 0) {
        ask_fail(self);
        return;
    }
    buf_advance(&self->in, (size_t) size);
    while (frame_split(buf_span(&self->in), FRAME_SIZE_MAX_HARD, &frame, &total) == 0) {
        if (ask_take_frame(self, frame)) {
            return;
        }
        buf_consume(&self->in, total);
    }
}

/* Let a field point to a constant text. protobuf-c declares it as `char *`, but does not change it
 * when it encodes the message. */
static void set_text(char **field, const char *text)
{
    memcpy(field, &text, sizeof(*field));
}

static void put_frame(struct buf *out, uint32_t channel, uint32_t field,
                      const ProtobufCMessage *message)
{
    LOCAL_BUF(body);
    scan_pack(&body, message);
    frame_append(out, channel, CORR, field, buf_span(&body));
}

/* The namespace that the page shows. */
static const char *namespace_of(const struct http_request *request)
{
    const char *name = http_argument(request, "namespace");
    return name != NULL && name[0] != '\0' ? name : "default";
}

/* Open a connection inside this process. Returns our end of it, or -1. */
static int connect_inside(const struct dashboard *self)
{
    struct frontd *frontd = self->frontd;
    union address address;
    socklen_t size = 0;
    int ends[2];
    (void) address_parse("127.0.0.1", 0, &address, &size); /* cannot fail: it is a valid address */
    struct limits_address from = limits_address_of(&address.any);
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, ends) < 0) {
        return -1;
    }
    if (limits_enter(frontd->limits, &from) != 0) {
        (void) close(ends[0]); /* no data was written, so an error does no harm */
        (void) close(ends[1]);
        return -1;
    }
    if (!self->accept(frontd, ends[1], &from, "dashboard")) {
        limits_leave(frontd->limits, &from);
        (void) close(ends[0]); /* no data was written, so an error does no harm */
        return -1;
    }
    return ends[0];
}

/* Send `message`, and wait for the answer. `request` is NULL for the watcher. If sending fails,
 * answers the page with an error and returns NULL. */
static struct ask *ask(struct dashboard *self, struct http_request *request, uint32_t field,
                       const ProtobufCMessage *message, uint32_t wanted)
{
    Railgun__Hello hello = RAILGUN__HELLO__INIT;
    LOCAL_BUF(out);
    int fd = connect_inside(self);
    if (fd < 0) {
        if (request != NULL) {
            http_answer(request, STATUS_UNAVAILABLE, type_json,
                        span_of("{\"text\": \"too many connections\"}"));
        }
        return NULL;
    }
    struct ask *added = MEM_NEW(struct ask);
    added->dashboard = self;
    added->request = request;
    added->wanted = wanted;
    added->fd = fd;
    list_init(&added->link);
    list_push_back(&self->asks, &added->link);
    wheel_timer_init(&added->timer, ask_late, added);
    if (request != NULL) {
        loop_timer_start(self->frontd->loop, &added->timer, ANSWER_MS);
    }
    set_text(&hello.namespace_, request != NULL ? namespace_of(request) : self->watched);
    put_frame(&out, 0, RAILGUN__FRAME__BODY_HELLO, &hello.base);
    put_frame(&out, request != NULL ? 0 : CHANNEL, field, message);
    added->watch = loop_fd_add(self->frontd->loop, fd, LOOP_READ, ask_readable, added);
    ssize_t sent = send(fd, out.data, out.size, MSG_NOSIGNAL | MSG_DONTWAIT);
    if (added->watch == NULL || sent != (ssize_t) out.size) {
        ask_fail(added);
        added = NULL;
    }
    return added;
}

/* --- what can be asked for --- */

static void describe(struct dashboard *self, struct http_request *request, Railgun__Kind kind,
                     const char *name, const char *group)
{
    Railgun__Describe what = RAILGUN__DESCRIBE__INIT;
    what.has_kind = true;
    what.kind = kind;
    set_text(&what.name, name);
    set_text(&what.group, group);
    (void) ask(self, request, RAILGUN__FRAME__BODY_DESCRIBE, &what.base,
               RAILGUN__FRAME__BODY_DESCRIBE_OK);
}

static void handle_node(void *ud, struct http_request *request)
{
    describe(ud, request, RAILGUN__KIND__KIND_NODE, NULL, NULL);
}

static void handle_health(void *ud, struct http_request *request)
{
    Railgun__Cluster status = RAILGUN__CLUSTER__INIT;
    status.has_op = true;
    status.op = RAILGUN__CLUSTER__OP__STATUS;
    (void) ask(ud, request, RAILGUN__FRAME__BODY_CLUSTER, &status.base,
               RAILGUN__FRAME__BODY_CLUSTER_OK);
}

static void handle_group(void *ud, struct http_request *request)
{
    describe(ud, request, RAILGUN__KIND__KIND_GROUP, http_argument(request, "stream"),
             http_argument(request, "group"));
}

static void list(struct dashboard *self, struct http_request *request, Railgun__Kind kind)
{
    Railgun__List list = RAILGUN__LIST__INIT;
    list.has_kind = true;
    list.kind = kind;
    list.has_counts = true;
    list.counts = kind != RAILGUN__KIND__KIND_EXCHANGE;
    list.has_limit = true;
    list.limit = ITEMS_MAX;
    set_text(&list.prefix, http_argument(request, "prefix"));
    set_text(&list.stream, http_argument(request, "stream"));
    (void) ask(self, request, RAILGUN__FRAME__BODY_LIST, &list.base, RAILGUN__FRAME__BODY_LIST_OK);
}

static void handle_streams(void *ud, struct http_request *request)
{
    list(ud, request, RAILGUN__KIND__KIND_STREAM);
}

static void handle_groups(void *ud, struct http_request *request)
{
    list(ud, request, RAILGUN__KIND__KIND_GROUP);
}

static void handle_exchanges(void *ud, struct http_request *request)
{
    list(ud, request, RAILGUN__KIND__KIND_EXCHANGE);
}

static void handle_exchange(void *ud, struct http_request *request)
{
    const char *name = http_argument(request, "name");
    describe(ud, request, RAILGUN__KIND__KIND_EXCHANGE, name != NULL ? name : "", NULL);
}

/* The newest records of a stream, or those from an offset on. */
static void handle_records(void *ud, struct http_request *request)
{
    Railgun__Read read = RAILGUN__READ__INIT;
    Railgun__Start start = RAILGUN__START__INIT;
    const char *stream = http_argument(request, "stream");
    const char *from = http_argument(request, "from");
    start.has_at = true;
    start.at = from != NULL ? RAILGUN__START__AT__AT_OFFSET : RAILGUN__START__AT__AT_LAST_N;
    start.has_offset = true;
    start.offset = RECORDS_MAX;
    if (stream == NULL || (from != NULL && str_to_u64(span_of(from), &start.offset) != 0)) {
        http_answer(request, STATUS_BAD_REQUEST, type_json,
                    span_of("{\"text\": \"ask for ?stream=NAME or ?stream=NAME&from=OFFSET\"}"));
        return;
    }
    set_text(&read.stream, stream);
    read.start = &start;
    read.has_max_records = true;
    read.max_records = RECORDS_MAX;
    read.has_max_bytes = true;
    read.max_bytes = RECORDS_BYTES_MAX;
    (void) ask(ud, request, RAILGUN__FRAME__BODY_READ, &read.base, RAILGUN__FRAME__BODY_READ_OK);
}

/* Events of only one namespace are kept: that of the page that asked last. */
static void choose_watched(struct dashboard *self, const char *name)
{
    if (self->watched == NULL || strcmp(self->watched, name) != 0) {
        if (self->watcher != NULL) {
            ask_fail(self->watcher);
        }
        self->event_count = 0;
        mem_free(self->watched);
        self->watched = mem_strdup(name);
    }
}

static void handle_events(void *ud, struct http_request *request)
{
    struct dashboard *self = ud;
    Railgun__Watch watch = RAILGUN__WATCH__INIT;
    Railgun__Ping ping = RAILGUN__PING__INIT;
    LOCAL_BUF(out);
    choose_watched(self, namespace_of(request));
    if (self->watcher == NULL) {
        self->watcher =
            ask(self, NULL, RAILGUN__FRAME__BODY_WATCH, &watch.base, RAILGUN__FRAME__BODY_EVENTS);
    } else {
        put_frame(&out, 0, RAILGUN__FRAME__BODY_PING, &ping.base);
        /* if sending fails, the connection ends, and the next request opens another one */
        (void) send(self->watcher->fd, out.data, out.size, MSG_NOSIGNAL | MSG_DONTWAIT);
        buf_reset(&out);
    }
    size_t count = self->event_count < EVENTS_MAX ? self->event_count : EVENTS_MAX;
    buf_append_text(&out, "{\"events\": [");
    for (size_t i = 0; i < count; i++) {
        buf_append_text(&out, i > 0 ? ", " : "");
        buf_append(&out, buf_span(&self->events[(self->event_count - 1 - i) % EVENTS_MAX]));
    }
    buf_append_text(&out, "]}");
    http_answer(request, STATUS_OK, type_json, buf_span(&out));
}

/* --- what can be changed: nothing that removes data --- */

/* Tell the page whether it may control groups. This path is registered with http_handle_change,
 * although it changes nothing: where the HTTP server refuses changes, it refuses this request too,
 * and the page takes that as a no. */
static void handle_access(void *ud, struct http_request *request)
{
    Railgun__Access access = RAILGUN__ACCESS__INIT;
    access.has_op = true;
    access.op = RAILGUN__ACCESS__OP__CAN;
    set_text(&access.verb, "manage");
    set_text(&access.resource, "stream:#");
    (void) ask(ud, request, RAILGUN__FRAME__BODY_ACCESS, &access.base,
               RAILGUN__FRAME__BODY_ACCESS_OK);
}

static void control(struct dashboard *self, struct http_request *request,
                    Railgun__GroupControl__Op op)
{
    Railgun__GroupControl control = RAILGUN__GROUP_CONTROL__INIT;
    set_text(&control.stream, http_argument(request, "stream"));
    set_text(&control.group, http_argument(request, "group"));
    control.has_op = true;
    control.op = op;
    (void) ask(self, request, RAILGUN__FRAME__BODY_GROUP_CONTROL, &control.base,
               RAILGUN__FRAME__BODY_GROUP_CONTROL_OK);
}

static void handle_pause(void *ud, struct http_request *request)
{
    control(ud, request, RAILGUN__GROUP_CONTROL__OP__PAUSE);
}

static void handle_resume(void *ud, struct http_request *request)
{
    control(ud, request, RAILGUN__GROUP_CONTROL__OP__RESUME);
}

/* Deliver all dead letters of a group again. */
static void handle_replay(void *ud, struct http_request *request)
{
    Railgun__DeadLetters replay = RAILGUN__DEAD_LETTERS__INIT;
    set_text(&replay.stream, http_argument(request, "stream"));
    set_text(&replay.group, http_argument(request, "group"));
    replay.has_op = true;
    replay.op = RAILGUN__DEAD_LETTERS__OP__REPLAY;
    replay.has_all = true;
    replay.all = true;
    (void) ask(ud, request, RAILGUN__FRAME__BODY_DEAD_LETTERS, &replay.base,
               RAILGUN__FRAME__BODY_DEAD_LETTERS_OK);
}

struct dashboard *dashboard_new(struct frontd *frontd, listener_accepted_fn *accept)
{
    struct http *http = daemon_http(frontd->context);
    if (http == NULL) {
        return NULL;
    }
    struct dashboard *self = MEM_NEW(struct dashboard);
    self->frontd = frontd;
    self->accept = accept;
    list_init(&self->asks);
    page_forward(http, frontd);
    http_handle(http, "/api/node", handle_node, self);
    http_handle(http, "/api/cluster", handle_health, self);
    http_handle(http, "/api/streams", handle_streams, self);
    http_handle(http, "/api/groups", handle_groups, self);
    http_handle(http, "/api/group", handle_group, self);
    http_handle(http, "/api/exchanges", handle_exchanges, self);
    http_handle(http, "/api/exchange", handle_exchange, self);
    http_handle(http, "/api/records", handle_records, self);
    http_handle(http, "/api/events", handle_events, self);
    http_handle_change(http, "/api/access", handle_access, self);
    http_handle_change(http, "/api/pause", handle_pause, self);
    http_handle_change(http, "/api/resume", handle_resume, self);
    http_handle_change(http, "/api/replay", handle_replay, self);
    return self;
}

void dashboard_destroy(struct dashboard **self)
{
    if (*self == NULL) {
        return;
    }
    LIST_FOREACH (&(*self)->asks, node) {
        ask_fail(LIST_ENTRY(node, struct ask, link));
    }
    for (size_t i = 0; i < EVENTS_MAX; i++) {
        buf_release(&(*self)->events[i]);
    }
    mem_free((*self)->watched);
    MEM_FREE(*self);
}
