/* dashboard: see the header. Each request of the page becomes one connection inside this process:
 * Hello, one request of the client protocol, and its answer, which is returned as JSON. */
#include "frontd/http/dashboard/dashboard.h"

#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/str.h"
#include "common/run/address.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"

#include "frontd/base/answer.h"
#include "frontd/http/dashboard/operate.h"
#include "frontd/http/dashboard/page.h"
#include "frontd/rgp/frames.h"

enum {
    ANSWER_MS = 8000, /* the HTTP server allows 10 s */
    EVENTS_MAX = 100,
    ITEMS_MAX = 200,
    RECORDS_MAX = 50,
    RECORDS_BYTES_MAX = 256 << 10,
    CHANNEL = 1,
    HELLO_CORR = 1,
    CORR = 2,
    STATUS_OK = 200,
    STATUS_BAD_REQUEST = 400,
    STATUS_NOT_FOUND = 404,
    STATUS_UNAVAILABLE = 503,
};

static const char type_json[] = "application/json";

struct dashboard {
    struct frontd *frontd;
    struct list asks;
    /* The connection that gets events. Opened when a page first asks for events. Each later request
     * sends a byte; when no page asks any more, the silence ends the connection. */
    struct ask *watcher;
    char *watched;                 /* the namespace of these events */
    struct buf events[EVENTS_MAX]; /* JSON; the newest replaces the oldest */
    size_t event_count;            /* number of events since the start */
};

/* A connection inside this process: for one request of the page, or the watcher. */
struct ask {
    struct gateway_client gateway;
    struct list link; /* until it has ended; the memory stays until the connection has closed */
    struct dashboard *dashboard;
    struct http_request *request; /* NULL: the watcher */
    int fd; /* our end of the socket that every session needs; frames do not use it */
    struct wheel_timer timer;
};

static void ask_end(struct ask *self, unsigned status, struct span json)
{
    if (!list_is_linked(&self->link)) {
        return;
    }
    if (self->request != NULL) {
        http_answer(self->request, status, type_json, json);
    } else {
        self->dashboard->watcher = NULL;
    }
    wheel_cancel(loop_wheel(self->dashboard->frontd->loop), &self->timer);
    (void) close(self->fd); /* an error does no harm: the other end is in this process */
    list_remove(&self->link);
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

static unsigned refusal_status(int error)
{
    const struct err_info *info = err_find(error);
    return error == ERR_NOT_FOUND                             ? STATUS_NOT_FOUND
           : info != NULL && info->class_ == ERR_CLASS_REJECT ? STATUS_BAD_REQUEST
                                                              : STATUS_UNAVAILABLE;
}

/* HelloOk, WatchOk, Peers and GoAway need no action. */
static void ask_frame(void *ud, const struct gateway_answer *frame)
{
    struct ask *self = ud;
    LOCAL_BUF(body);
    LOCAL_BUF(json);
    if (frame->type == BODY(EVENTS) && list_is_linked(&self->link)) {
        VIEW_EACH (event, event, events_view(frame->body).events) {
            struct buf *kept = &self->dashboard->events[self->dashboard->event_count % EVENTS_MAX];
            buf_reset(&json);
            if (operate_json_append(&json, &railgun__event__descriptor, event.encoded)) {
                buf_set(kept, buf_span(&json));
                self->dashboard->event_count++;
            }
        }
    } else if (frame->type == BODY(ERROR) || (frame->corr == CORR && self->request != NULL)) {
        buf_append(&body, frame->body);
        VIEW_WRITE(&body, read_ok, .has_batch = frame->type == BODY(READ_OK),
                   .batch = frame->batch);
        if (operate_json_append(&json, operate_message_of(frame->type), buf_span(&body))) {
            ask_end(self, frame->error != 0 ? refusal_status(frame->error) : STATUS_OK,
                    buf_span(&json));
        } else {
            ask_fail(self);
        }
    }
}

static bool ask_step(void *ud, struct span *input)
{
    struct gateway_client *gateway = ud;
    int result = gateway->queued_bytes != 0 ? gateway_pass(gateway) : ERR_AGAIN;
    *input = (struct span){0};
    if (result != 0 && result != ERR_AGAIN) {
        conn_fail(gateway->conn, result, "malformed frame");
    }
    return result == 0;
}

static void ask_input(void *ud, struct span *input, struct payload *owner)
{
    (void) owner;
    (void) gateway_work(ud, input);
}

static void ask_last(void *ud, int error, const char *detail)
{
    struct ask *self = ud;
    LOCAL_BUF(body);
    if (error != 0) {
        answer_error_body(&body, error, detail);
        gateway_take(self->gateway.session, 0, 0, BODY(ERROR), buf_span(&body));
    }
    ask_fail(self); /* unless it has ended */
}

/* Nobody reads a heartbeat. But only with this function does the connection watch its deadlines. */
static void ask_quiet(void *ud)
{
    (void) ud;
}

static void ask_closed(void *ud)
{
    struct ask *self = ud;
    self->gateway.session->is_dead = true; /* the outlet must not reach the client any more */
    ask_fail(self);
    gateway_free(&self->gateway);
}

/* The namespace that the page shows. */
static const char *namespace_of(const struct http_request *request)
{
    const char *name = http_argument(request, "namespace");
    return name != NULL && name[0] != '\0' ? name : "default";
}

/* Open a connection inside this process. Returns NULL on failure. */
static struct session *connect_inside(struct frontd *frontd, int *ret_fd)
{
    union address address;
    socklen_t size = 0;
    int ends[2];
    (void) address_parse("127.0.0.1", 0, &address, &size); /* cannot fail: it is a valid address */
    struct limits_address from = limits_address_of(&address.any);
    /* The monitoring port has admitted the request, perhaps from another account. */
    bool is_own = settings_local_scope(frontd->settings) == ACCOUNTS_OWN;
    from.account = is_own ? accounts_self() : (struct peer_account){.is_local = true};
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, ends) < 0) {
        return NULL;
    }
    if (limits_enter(frontd->limits, &from) != 0) {
        (void) close(ends[0]); /* no data was written, so an error does no harm */
        (void) close(ends[1]);
        return NULL;
    }
    struct session *session = session_accept(frontd, ends[1], &from, "dashboard");
    if (session == NULL) {
        limits_leave(frontd->limits, &from);
        (void) close(ends[0]); /* no data was written, so an error does no harm */
    }
    *ret_fd = ends[0];
    return session;
}

/* Send a frame, and wait for the answer. `request` is NULL for the watcher. */
static void ask(struct dashboard *self, struct http_request *request, uint32_t type,
                struct span body)
{
    static const struct gateway_protocol protocol = {
        .outlet = {GATEWAY_OUTLET("railgun")},
        .conn = {ask_input, .on_last = ask_last, .ping = ask_quiet, .has_heartbeats = true,
                 .on_closed = ask_closed},
        .step = ask_step,
        .steps_max = UINT16_MAX,
        .on_frame = ask_frame,
    };
    LOCAL_BUF(hello);
    int fd = -1;
    struct session *session = connect_inside(self->frontd, &fd);
    if (session == NULL) {
        if (request != NULL) {
            http_answer(request, STATUS_UNAVAILABLE, type_json,
                        span_of("{\"text\": \"too many connections\"}"));
        }
        return;
    }
    struct ask *added = MEM_NEW(struct ask);
    added->dashboard = self;
    added->request = request;
    added->fd = fd;
    list_push_back(&self->asks, &added->link);
    wheel_timer_init(&added->timer, ask_late, added);
    if (request != NULL) {
        loop_timer_start(self->frontd->loop, &added->timer, ANSWER_MS);
    } else {
        self->watcher = added;
    }
    pb_append_bytes(&hello, HELLO__NAMESPACE,
                    span_of(request != NULL ? namespace_of(request) : self->watched));
    gateway_begin(&added->gateway, session, &protocol);
    gateway_send(&added->gateway, 0, HELLO_CORR, BODY(HELLO), buf_span(&hello));
    gateway_send(&added->gateway, request != NULL ? 0 : CHANNEL, CORR, type, body);
}

/* --- what can be asked for --- */

/* Append an argument of the request as a field, unless it is absent. */
static void put_argument(struct buf *body, uint32_t field, const struct http_request *request,
                         const char *name)
{
    const char *text = http_argument(request, name);
    if (text != NULL) {
        pb_append_bytes(body, field, span_of(text));
    }
}

static void handle_node(void *ud, struct http_request *request)
{
    LOCAL_BUF(body);
    VIEW_WRITE(&body, describe, WITH(kind, RAILGUN__KIND__KIND_NODE));
    ask(ud, request, BODY(DESCRIBE), buf_span(&body));
}

static void handle_health(void *ud, struct http_request *request)
{
    LOCAL_BUF(body);
    VIEW_WRITE(&body, cluster, WITH(op, RAILGUN__CLUSTER__OP__STATUS));
    ask(ud, request, BODY(CLUSTER), buf_span(&body));
}

static void handle_group(void *ud, struct http_request *request)
{
    LOCAL_BUF(body);
    put_argument(&body, DESCRIBE__NAME, request, "stream");
    put_argument(&body, DESCRIBE__GROUP, request, "group");
    VIEW_WRITE(&body, describe, WITH(kind, RAILGUN__KIND__KIND_GROUP));
    ask(ud, request, BODY(DESCRIBE), buf_span(&body));
}

static void list(struct dashboard *self, struct http_request *request, Railgun__Kind kind)
{
    LOCAL_BUF(body);
    put_argument(&body, LIST__PREFIX, request, "prefix");
    put_argument(&body, LIST__STREAM, request, "stream");
    VIEW_WRITE(&body, list, WITH(kind, kind), WITH(counts, kind != RAILGUN__KIND__KIND_EXCHANGE),
               .limit = ITEMS_MAX);
    ask(self, request, BODY(LIST), buf_span(&body));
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
    LOCAL_BUF(body);
    VIEW_WRITE(&body, describe, WITH(kind, RAILGUN__KIND__KIND_EXCHANGE),
               WITH(name, span_or_empty(name)));
    ask(ud, request, BODY(DESCRIBE), buf_span(&body));
}

/* The newest records of a stream, or those from an offset on. */
static void handle_records(void *ud, struct http_request *request)
{
    LOCAL_BUF(body);
    const char *stream = http_argument(request, "stream");
    const char *from = http_argument(request, "from");
    uint32_t at = from != NULL ? RAILGUN__START__AT__AT_OFFSET : RAILGUN__START__AT__AT_LAST_N;
    uint64_t offset = RECORDS_MAX;
    if (stream == NULL || (from != NULL && str_to_u64(span_of(from), &offset) != 0)) {
        http_answer(request, STATUS_BAD_REQUEST, type_json,
                    span_of("{\"text\": \"ask for ?stream=NAME or ?stream=NAME&from=OFFSET\"}"));
        return;
    }
    VIEW_WRITE(&body, read, WITH(stream, span_of(stream)),
               WITH_MESSAGE(start, start, WITH(at, at), WITH(offset, offset)),
               .max_records = RECORDS_MAX, .max_bytes = RECORDS_BYTES_MAX);
    ask(ud, request, BODY(READ), buf_span(&body));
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
    LOCAL_BUF(out);
    choose_watched(self, namespace_of(request));
    if (self->watcher == NULL) {
        ask(self, NULL, BODY(WATCH), (struct span){0});
    } else {
        /* if sending fails, the connection ends, and the next request opens another one */
        (void) send(self->watcher->fd, "", 1, MSG_NOSIGNAL | MSG_DONTWAIT);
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
    LOCAL_BUF(body);
    VIEW_WRITE(&body, access, WITH(op, RAILGUN__ACCESS__OP__CAN), .verb = span_of("manage"),
               .resource = span_of("stream:#"));
    ask(ud, request, BODY(ACCESS), buf_span(&body));
}

static void control(struct dashboard *self, struct http_request *request,
                    Railgun__GroupControl__Op op)
{
    LOCAL_BUF(body);
    put_argument(&body, GROUP_CONTROL__STREAM, request, "stream");
    put_argument(&body, GROUP_CONTROL__GROUP, request, "group");
    VIEW_WRITE(&body, group_control, WITH(op, op), .scope = RAILGUN__SCOPE__SCOPE_TOPIC);
    ask(self, request, BODY(GROUP_CONTROL), buf_span(&body));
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
    LOCAL_BUF(body);
    put_argument(&body, DEAD_LETTERS__STREAM, request, "stream");
    put_argument(&body, DEAD_LETTERS__GROUP, request, "group");
    VIEW_WRITE(&body, dead_letters, WITH(op, RAILGUN__DEAD_LETTERS__OP__REPLAY), .all = true);
    ask(ud, request, BODY(DEAD_LETTERS), buf_span(&body));
}

struct dashboard *dashboard_new(struct frontd *frontd)
{
    struct http *http = daemon_http(frontd->context);
    if (http == NULL) {
        return NULL;
    }
    struct dashboard *self = MEM_NEW(struct dashboard);
    self->frontd = frontd;
    list_init(&self->asks);
    page_forward(http, frontd);
    http_set_access(
        http, (struct http_access){
                  .scope = settings_local_scope(frontd->settings),
                  .remedy = "Others use the client port, with a token from `adminctl user add "
                            "NAME`. To admit all accounts, set listen.local to all:ROLE."});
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
    LIST_EACH (struct ask, each, &(*self)->asks, link) {
        ask_fail(each);
    }
    for (size_t i = 0; i < EVENTS_MAX; i++) {
        buf_release(&(*self)->events[i]);
    }
    mem_free((*self)->watched);
    MEM_FREE(*self);
}
