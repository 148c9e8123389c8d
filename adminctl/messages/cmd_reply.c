/* reply: answers requests with the output of a command, with a text, or with their own payload. */
#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <sys/eventfd.h>

#include "client/base/event_loop.h"
#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/str.h"
#include "common/wire/reply_failure.h"

#include "adminctl/base/command.h"
#include "adminctl/messages/tasks.h"
#include "adminctl/records/message.h"

enum { LOOK_MS = 100, TEXT_MAX = 256, REPLY_BYTES_MAX = 1 << 20, TRACE_HEADERS = 2 };

/* A request whose command runs. */
struct open_request {
    struct list of_answering;
    struct task task;
    struct buf payload;
    struct buf reply_to;
    struct buf raw;
};

struct answering {
    struct ctl *ctl;
    const char *command; /* its output is the reply; NULL: reply with `text` */
    const char *text;    /* NULL: reply with the request's own payload */
    uint64_t count;
    uint64_t idle_ms;
    uint64_t concurrency;
    uint64_t max_work_ms;

    struct rg_subscription *subscription; /* NULL: it takes no more requests */
    struct tasks *tasks;
    int wakeup; /* an eventfd: a request may have come */
    struct list open;
    uint64_t open_count;
    uint64_t busy_ms; /* the last time that it had a message */
    int error;        /* the first one; it ends the command */
    struct buf detail;

    uint64_t answered;
    uint64_t failed;  /* answered requests whose command failed */
    uint64_t late;    /* replies that came too late */
    uint64_t unsure;  /* replies that the server has not confirmed */
    uint64_t ignored; /* messages that were no requests */
};

static void note_error(struct answering *self, int error)
{
    if (self->error == 0) {
        self->error = error;
        buf_append_text(&self->detail, rg_last_error(self->ctl->client));
    }
}

/* Put the traceparent and tracestate of a request's EsMessage into `headers`. Returns how many. */
static size_t copy_trace(struct rg_bytes raw, struct rg_header headers[TRACE_HEADERS])
{
    const struct rg_es_delivery request = {.raw = raw};
    size_t count = 0;
    size_t cursor = 0;
    for (struct rg_header one; count < TRACE_HEADERS && rg_es_header(&request, &cursor, &one);) {
        struct span name = span_make(one.name.data, one.name.size);
        if (str_is_any_case(name, "traceparent") || str_is_any_case(name, "tracestate")) {
            headers[count++] = one;
        }
    }
    return count;
}

/* `raw` is the request's EsMessage. `failure` is the text that the requester gets as an error;
 * NULL: the request has succeeded. */
static void send_reply(struct answering *self, struct rg_bytes reply_to, struct rg_bytes raw,
                       struct rg_bytes payload, const char *failure)
{
    struct rg_header headers[1 + TRACE_HEADERS] = {
        {message_bytes(REPLY_FAILURE_HEADER), message_bytes(failure)}};
    size_t own = failure != NULL;
    struct rg_es_message message = {.payload = payload,
                                    .headers = headers + 1 - own,
                                    .header_count = own + copy_trace(raw, headers + 1)};
    int result = rg_reply_message(self->ctl->client, reply_to, &message);
    if (result == RG_ERR_TOO_LARGE && message.header_count != own) { /* try without the trace */
        message.header_count = own;
        result = rg_reply_message(self->ctl->client, reply_to, &message);
    }
    if (result == RG_ERR_TOO_LARGE) {
        failure = failure != NULL ? failure : "the reply is too large";
        headers[0].value = message_bytes(failure);
        message = (struct rg_es_message){.headers = headers, .header_count = 1};
        result = rg_reply_message(self->ctl->client, reply_to, &message);
    }
    self->failed += failure != NULL;
    self->answered += result == RG_OK;
    self->late += result == RG_ERR_RS_CLOSED;
    self->unsure += result == RG_ERR_TIMEOUT;
    if (result != RG_OK && result != RG_ERR_RS_CLOSED && result != RG_ERR_TIMEOUT) {
        note_error(self, result);
    }
}

static void copy_text(struct rg_bytes bytes, char out[TEXT_MAX])
{
    size_t size = bytes.size < TEXT_MAX - 1 ? bytes.size : TEXT_MAX - 1;
    if (size > 0) {
        memcpy(out, bytes.data, size);
    }
    out[size] = 0;
}

static struct rg_bytes bytes_in(const struct buf *buf)
{
    return (struct rg_bytes){buf->data, buf->size};
}

static void start_command(struct answering *self, const struct rg_es_delivery *delivery)
{
    struct open_request *request = MEM_NEW(struct open_request);
    uint32_t left_ms = rg_time_left_ms(self->subscription, delivery);
    char topic[TEXT_MAX];
    char key[TEXT_MAX];
    copy_text(delivery->topic, topic);
    copy_text(delivery->key, key);
    const struct exec_variable variables[] = {
        {"RAILGUN_TOPIC", topic},
        {"RAILGUN_KEY", key},
        {"RAILGUN_TIME_LEFT_MS", left_ms != UINT32_MAX ? STR_FORMAT(16, "%" PRIu32, left_ms) : ""}};
    buf_set(&request->payload, span_make(delivery->payload.data, delivery->payload.size));
    buf_set(&request->reply_to, span_make(delivery->reply_to.data, delivery->reply_to.size));
    buf_set(&request->raw, span_make(delivery->raw.data, delivery->raw.size));
    request->task.exec = (struct exec){.input = bytes_in(&request->payload),
                                       .message = buf_span(&request->raw),
                                       .output_max = REPLY_BYTES_MAX,
                                       .needs_error = true};
    list_push_back(&self->open, &request->of_answering);
    self->open_count++;
    int error =
        task_start(self->tasks, &request->task, self->command, variables, OPTIONS_COUNT(variables));
    if (error != 0) {
        task_end(&request->task, TASK_FAILED,
                 STR_FORMAT(128, "cannot start the command: %s", strerror(error)));
    }
}

/* Reply to the requests whose commands have ended. */
static void finish_commands(struct answering *self)
{
    tasks_reap(self->tasks);
    LIST_EACH (struct open_request, request, &self->open, of_answering) {
        struct task *task = &request->task;
        self->busy_ms = ctl_now_ms();
        if (!task_serve(task)) {
            continue;
        }
        task->output.size = task->output.size > REPLY_BYTES_MAX ? 0 : task->output.size;
        send_reply(self, bytes_in(&request->reply_to), bytes_in(&request->raw),
                   bytes_in(&task->output),
                   task->outcome != TASK_DONE ? buf_text(&task->reason) : NULL);
        list_remove(&request->of_answering);
        self->open_count--;
        task_release(task);
        buf_release(&request->payload);
        buf_release(&request->reply_to);
        buf_release(&request->raw);
        mem_free(request);
    }
}

/* Take the next message, and answer it or start its command. Returns false if there was none. */
static bool take(struct answering *self, uint32_t wait_ms)
{
    struct rg_es_delivery delivery;
    int result = rg_subscription_next(self->subscription, wait_ms, &delivery);
    if (result != 0) {
        if (result != RG_ERR_AGAIN) {
            note_error(self, result);
        }
        return false;
    }
    if (delivery.reply_to.size == 0) {
        self->ignored++;
    } else if (self->command != NULL) {
        start_command(self, &delivery);
    } else {
        send_reply(self, delivery.reply_to, delivery.raw,
                   self->text != NULL ? message_bytes(self->text) : delivery.payload, NULL);
    }
    self->busy_ms = ctl_now_ms();
    return true;
}

static bool wants_more(const struct answering *self)
{
    return self->error == 0 && self->answered < self->count && !message_is_stopped();
}

static bool is_idle(const struct answering *self)
{
    return self->idle_ms != 0 && self->open_count == 0 &&
           ctl_now_ms() - self->busy_ms >= self->idle_ms;
}

static void answer_at_once(struct answering *self)
{
    while (wants_more(self) && (take(self, LOOK_MS) || !is_idle(self))) {
    }
}

static void on_arrival(void *ud)
{
    const struct answering *self = ud;
    (void) eventfd_write(self->wakeup, 1); /* it fails only far above 0 */
}

/* Take a request only when its command can start, so that no command starts after a deadline. */
static void answer_with_commands(struct answering *self)
{
    self->tasks = tasks_new(self->concurrency, self->max_work_ms, self->wakeup);
    subscription_set_wakeup(self->subscription, on_arrival, self);
    for (;;) {
        finish_commands(self);
        if (!wants_more(self)) {
            rg_subscription_close(&self->subscription); /* other members get what waits here */
        }
        bool has_room = self->subscription != NULL && self->open_count < self->concurrency &&
                        self->answered + self->open_count < self->count;
        if (has_room && take(self, 0)) {
            continue;
        }
        if (is_idle(self) || (self->subscription == NULL && self->open_count == 0)) {
            break;
        }
        tasks_wait(self->tasks, LOOK_MS);
    }
    tasks_destroy(&self->tasks);
}

static int reply_once(struct ctl *ctl, const char *to, const char *text)
{
    struct rg_es_message message = {.payload = {text, strlen(text)}};
    int result = ctl_connect(ctl);
    if (result != 0) {
        return result;
    }
    result = rg_reply_message(ctl->client, message_bytes(to), &message);
    return result < 0 ? CTL_FAIL_CALL(ctl, result, "cannot reply to '%s'", to) : CTL_OK;
}

static struct answering answering = {.count = UINT64_MAX, .concurrency = 1};
static bool given_echo;
static struct rg_subscribe_options given_options;
static bool given_prefer_near;
static const char *given_to;
static const struct option_spec reply_specs[] = {
    {"exec", 'e', OPTION_TEXT, &answering.command, "CMD",
     "run CMD for each request (payload on its input, RAILGUN_TOPIC, RAILGUN_KEY, "
     "RAILGUN_TIME_LEFT_MS, RAILGUN_HEADER_NAME); its output is the reply"},
    {"concurrency", 0, OPTION_NUMBER, &answering.concurrency, "N",
     "with --exec: run up to N commands at once (default 1)"},
    {"max-work", 0, OPTION_DURATION, &answering.max_work_ms, "TIME",
     "with --exec: time limit for one request: it fails, and its command is killed with all its "
     "children (default: none)"},
    {"text", 't', OPTION_TEXT, &answering.text, "TEXT", "reply with this text"},
    {"echo", 0, OPTION_FLAG, &given_echo, NULL, "send the request's payload back"},
    {"group", 'g', OPTION_TEXT, &given_options.group, "GROUP",
     "join a group: one of its members gets each request"},
    {"prefer-near", 0, OPTION_FLAG, &given_prefer_near, NULL,
     "in a group: come first for what is sent on this member's node"},
    {"exchange", 'x', OPTION_TEXT, &given_options.exchange, "NAME",
     "exchange (default: the namespace's own)"},
    {"count", 'n', OPTION_NUMBER, &answering.count, "N", "end after N replies"},
    {"idle", 0, OPTION_DURATION, &answering.idle_ms, "TIME", "end after TIME without a request"},
    {"to", 0, OPTION_TEXT, &given_to, "NAME",
     "answer a single request by the name of its response stream; with --text"},
};

static int cmd_reply(struct ctl *ctl)
{
    answering.ctl = ctl;
    if ((answering.command != NULL) + (answering.text != NULL) + given_echo != 1) {
        return ctl_usage("reply: give one of --exec CMD, --text TEXT and --echo");
    }
    if (given_to != NULL) {
        return answering.text == NULL || ctl->argument_count > 0
                   ? ctl_usage("reply: --to needs --text and takes no MATCHER")
                   : reply_once(ctl, given_to, answering.text);
    }
    if (ctl->argument_count == 0) {
        return ctl_usage("reply: give the topics as a MATCHER, as for `es sub`");
    }
    if (answering.concurrency == 0 || answering.concurrency > TASKS_MAX) {
        return ctl_usage("reply: --concurrency is between 1 and %d", TASKS_MAX);
    }
    if (answering.max_work_ms > UINT32_MAX) {
        return ctl_usage("reply: --max-work is at most 49 days");
    }
    answering.wakeup = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK); /* it ends with the process */
    if (answering.wakeup < 0) {
        return ctl_refuse(RG_ERR_IO, "cannot wait for requests: %s", strerror(errno));
    }
    given_options.policy = given_prefer_near ? RG_PREFER_NEAR : RG_DROP_OLD;
    int result = message_subscribe(ctl, &given_options, &answering.subscription);
    if (result != 0) {
        return result;
    }
    list_init(&answering.open);
    answering.busy_ms = ctl_now_ms();
    (answering.command != NULL ? answer_with_commands : answer_at_once)(&answering);
    rg_subscription_close(&answering.subscription);
    ctl_note("answered %llu (command failed %llu), too late %llu, ignored %llu",
             (unsigned long long) answering.answered, (unsigned long long) answering.failed,
             (unsigned long long) answering.late, (unsigned long long) answering.ignored);
    if (answering.error < 0) {
        return ctl_fail(ctl, answering.error, buf_text(&answering.detail), "answering ended");
    }
    if (message_is_stopped()) { /* a service that is asked to end has not failed */
        return CTL_OK;
    }
    return answering.failed + answering.unsure != 0
               ? ctl_refuse(ERR_RESPONDER_FAILED, "not every request has got its reply")
               : message_report_dropped();
}

const struct command reply_commands[] = {
    {.usage = "adminctl reply MATCHER... --exec CMD | --text TEXT | --echo [options]",
     .summary = "answer requests with a command, a text, or an echo",
     .help =
         "Answer the requests whose topic matches, until Ctrl-C. adminctl reply --to NAME "
         "--text TEXT answers a single one.\nIf CMD fails, so does the request: the "
         "requester gets the exit code of CMD and the last line of its standard error. With "
         "--count or --idle, the exit code is then 1.\nCMD never starts after the requester has "
         "given up. RAILGUN_TIME_LEFT_MS says how long the requester still waits; it is empty "
         "if there is no deadline.",
     .arguments = {0, OPTIONS_ARGUMENTS_MAX},
     OPTIONS(reply_specs),
     .needs = "prefer-near:group concurrency:exec max-work:exec",
     .excludes = "to:group,exchange,count,idle",
     .run = cmd_reply},
    {0},
};
