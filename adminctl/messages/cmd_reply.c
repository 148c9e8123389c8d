/* reply: answers requests with the output of a command, with a text, or with their own payload. */
#include <string.h>

#include "common/base/err.h"

#include "adminctl/base/command.h"
#include "adminctl/records/exec.h"
#include "adminctl/records/message.h"

enum { LOOK_MS = 100, TEXT_MAX = 256, REPLY_BYTES_MAX = 1 << 20 };

struct answering {
    struct ctl *ctl;
    struct rg_subscription *subscription;
    const char *command; /* its output is the reply; NULL: reply with `text` */
    const char *text;    /* NULL: reply with the request's own payload */
    uint64_t answered;
    uint64_t failed;  /* answered requests whose command failed */
    uint64_t late;    /* replies that came too late */
    uint64_t unsure;  /* replies that the server has not confirmed */
    uint64_t ignored; /* messages that were no requests */
    struct buf out;
};

static void copy_text(struct rg_bytes bytes, char out[TEXT_MAX])
{
    size_t size = bytes.size < TEXT_MAX - 1 ? bytes.size : TEXT_MAX - 1;
    if (size > 0) {
        memcpy(out, bytes.data, size);
    }
    out[size] = 0;
}

/* Make the reply. If the command fails, a header says so. */
static struct rg_es_message answer(struct answering *self, const struct rg_es_delivery *delivery)
{
    static const struct rg_header failed = {{"rg-error", 8}, {"the command failed", 18}};
    struct rg_es_message message = {.payload = delivery->payload};
    if (self->text != NULL) {
        message.payload = message_bytes(self->text);
    }
    if (self->command != NULL) {
        char topic[TEXT_MAX];
        char key[TEXT_MAX];
        copy_text(delivery->topic, topic);
        copy_text(delivery->key, key);
        const struct exec_variable variables[] = {{"RAILGUN_TOPIC", topic}, {"RAILGUN_KEY", key}};
        buf_reset(&self->out);
        if (!exec_run(self->command, delivery->payload, variables, 2, &self->out,
                      REPLY_BYTES_MAX)) {
            message.headers = &failed;
            message.header_count = 1;
            self->failed++;
            self->out.size = self->out.size > REPLY_BYTES_MAX ? 0 : self->out.size;
        }
        message.payload = (struct rg_bytes){self->out.data, self->out.size};
    }
    return message;
}

static int take(struct answering *self, const struct rg_es_delivery *delivery)
{
    if (delivery->reply_to.size == 0) {
        self->ignored++;
        return 0;
    }
    static const struct rg_header large = {{"rg-error", 8}, {"the reply is too large", 22}};
    struct rg_es_message message = answer(self, delivery);
    int result = rg_reply_message(self->ctl->client, delivery->reply_to, &message);
    if (result == RG_ERR_TOO_LARGE) {
        self->failed += message.header_count == 0;
        message = (struct rg_es_message){.headers = &large, .header_count = 1};
        result = rg_reply_message(self->ctl->client, delivery->reply_to, &message);
    }
    self->answered += result == RG_OK;
    self->late += result == RG_ERR_RS_CLOSED;
    self->unsure += result == RG_ERR_TIMEOUT;
    return result == RG_ERR_RS_CLOSED || result == RG_ERR_TIMEOUT ? 0 : result;
}

static int answer_all(struct answering *self, uint64_t count, uint64_t idle_ms)
{
    uint64_t last_ms = ctl_now_ms();
    int result = 0;
    while (result == 0 && self->answered < count && !message_is_stopped()) {
        struct rg_es_delivery delivery;
        result = rg_subscription_next(self->subscription, LOOK_MS, &delivery);
        if (result == RG_ERR_AGAIN) {
            result = 0;
            if (idle_ms > 0 && ctl_now_ms() - last_ms >= idle_ms) {
                break;
            }
        } else if (result == 0) {
            last_ms = ctl_now_ms();
            result = take(self, &delivery);
        }
    }
    return result;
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

static struct answering answering;
static bool given_echo;
static struct rg_subscribe_options given_options;
static uint64_t given_count = UINT64_MAX;
static uint64_t given_idle_ms;
static bool given_prefer_near;
static const char *given_to;
static const struct option_spec reply_specs[] = {
    {"exec", 'e', OPTION_TEXT, &answering.command, "CMD",
     "run CMD for each request (payload on its input, RAILGUN_TOPIC, RAILGUN_KEY); its output "
     "is the reply"},
    {"text", 't', OPTION_TEXT, &answering.text, "TEXT", "reply with this text"},
    {"echo", 0, OPTION_FLAG, &given_echo, NULL, "send the request's payload back"},
    {"group", 'g', OPTION_TEXT, &given_options.group, "GROUP",
     "join a group: one of its members gets each request"},
    {"prefer-near", 0, OPTION_FLAG, &given_prefer_near, NULL,
     "in a group: come first for what is sent on this member's node"},
    {"exchange", 'x', OPTION_TEXT, &given_options.exchange, "NAME",
     "exchange (default: the namespace's own)"},
    {"count", 'n', OPTION_NUMBER, &given_count, "N", "end after N replies"},
    {"idle", 0, OPTION_DURATION, &given_idle_ms, "TIME", "end after TIME without a request"},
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
    given_options.policy = given_prefer_near ? RG_PREFER_NEAR : RG_DROP_OLD;
    int result = message_subscribe(ctl, &given_options, &answering.subscription);
    if (result != 0) {
        return result;
    }
    result = answer_all(&answering, given_count, given_idle_ms);
    const char *detail = rg_last_error(ctl->client);
    rg_subscription_close(&answering.subscription);
    buf_release(&answering.out);
    ctl_note("answered %llu (command failed %llu), too late %llu, ignored %llu",
             (unsigned long long) answering.answered, (unsigned long long) answering.failed,
             (unsigned long long) answering.late, (unsigned long long) answering.ignored);
    if (result < 0) {
        return ctl_fail(ctl, result, detail, "answering ended");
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
     .help = "Answer the requests whose topic matches, until Ctrl-C. adminctl reply --to NAME "
             "--text TEXT answers a single one.\nIf CMD fails, so does the request: its reply has "
             "the header rg-error. With --count or --idle, the exit code is then 1.",
     .arguments = {0, OPTIONS_ARGUMENTS_MAX},
     OPTIONS(reply_specs),
     .needs = "prefer-near:group",
     .excludes = "to:group,exchange,count,idle",
     .run = cmd_reply},
    {0},
};
