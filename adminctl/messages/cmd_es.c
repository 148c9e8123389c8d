/* es: publishes ephemeral messages and subscribes to them. Exchanges are in exchange.c. */
#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <unistd.h>

#include "common/base/err.h"
#include "common/base/str.h"

#include "adminctl/base/access.h"
#include "adminctl/base/command.h"
#include "adminctl/base/progress.h"
#include "adminctl/records/format.h"
#include "adminctl/records/lines.h"
#include "adminctl/records/message.h"

enum { WRITE_AT_BYTES = 64 << 10, LOOK_MS = 100, ASK_EVERY_MS = 1000 };

/* --- pub --- */

struct pub {
    struct ctl *ctl;
    const char *exchange;
    struct rg_es_message message; /* the message without its payload */
    bool receipt;
    bool has_reply_topic;
    uint64_t published;
    uint64_t line;      /* last line read from standard input; 0: none */
    const char *detail; /* why standard input cannot be read */
    uint64_t matched;   /* matching subscriptions and groups: the sum over all messages */
    uint64_t unmatched; /* messages without a subscriber */
    uint64_t asked_ms;  /* when the node last said that the topic is allowed */
    struct progress progress;
};

/* A message without a receipt is dropped in silence if it is denied, and rights can change. */
static bool is_denied(struct pub *self)
{
    /* the empty topic has no pattern of its own */
    const char *resource =
        STR_FORMAT(320, "topic:%s", self->message.topic[0] != '\0' ? self->message.topic : "#");
    self->asked_ms = ctl_now_ms();
    return access_is_denied(self->ctl, "pub", resource);
}

static int publish(struct pub *self, struct rg_bytes payload)
{
    uint32_t matched = 0;
    self->message.payload = payload;
    /* Wait for the result of the first message if the exchange may not exist or the reply topic may
     * be denied, and for one that is expected to be denied. */
    bool is_due = self->published == 0 || ctl_now_ms() >= self->asked_ms + ASK_EVERY_MS;
    bool is_check = ((self->exchange != NULL || self->has_reply_topic) && self->published == 0) ||
                    (!self->receipt && is_due && is_denied(self));
    int result =
        self->receipt || is_check
            ? rg_es_publish_counted(self->ctl->client, self->exchange, &self->message, 1, &matched)
            : rg_es_publish_batch(self->ctl->client, self->exchange, &self->message, 1);
    if (result == RG_OK) {
        self->published++;
        self->matched += matched;
        self->unmatched += matched == 0;
        progress_step(&self->progress, 1);
    }
    return result;
}

static int publish_lines(struct pub *self)
{
    struct lines lines;
    struct span line;
    int result = 0;
    lines_init(&lines, STDIN_FILENO);
    lines.is_stopped = message_is_stopped;
    while (result == 0 && !message_is_stopped()) {
        int got = lines_next(&lines, &line);
        self->line += got != 0;
        if (got <= 0) {
            self->detail = got == ERR_IO ? strerror(errno) : NULL;
            result = got;
            break;
        }
        result = publish(self, (struct rg_bytes){line.data, line.size});
    }
    lines_note_encoding(&lines, "standard input");
    lines_release(&lines);
    return result;
}

static int pub_show(struct pub *self, uint64_t us)
{
    struct output *out = report_object(self->ctl);
    output_text(out, "topic", span_of(self->message.topic));
    output_number(out, "published", self->published);
    if (self->receipt) {
        output_number(out, "matched", self->matched);
        output_number(out, "unmatched", self->unmatched);
    }
    output_real(out, "seconds", (double) us / 1e6, 3);
    return report_end(&out);
}

static int pub_run(struct pub *self, uint64_t count, uint64_t rate)
{
    struct ctl *ctl = self->ctl;
    const char *topic = self->message.topic;
    message_catch_stop();
    progress_start(&self->progress, "published", ctl->argument_count == 2 ? count : 0, rate);
    int error = 0;
    if (ctl->argument_count == 2) {
        struct rg_bytes payload = {ctl->arguments[1], strlen(ctl->arguments[1])};
        for (uint64_t i = 0; i < count && error == 0 && !message_is_stopped(); i++) {
            error = publish(self, payload);
        }
    } else {
        error = publish_lines(self);
    }
    int flushed = rg_es_flush(ctl->client, (uint32_t) ctl->timeout_ms);
    self->line = error < 0 ? self->line : 0;
    error = error < 0 ? error : flushed;
    if (error == 0 && !self->receipt && self->published > 1 && topic[0] != '\0' &&
        is_denied(self)) {
        error = ERR_DENIED;
        self->detail = "the permission has ended meanwhile";
    }
    int result = pub_show(self, progress_stop(&self->progress));
    const char *detail = self->detail != NULL ? self->detail : rg_last_error(ctl->client);
    if (error < 0 && self->line != 0) {
        return ctl_fail(ctl, error, detail,
                        "standard input, line %" PRIu64 ": not published to '%s'", self->line,
                        topic);
    }
    if (error == 0 && message_is_stopped() &&
        (ctl->argument_count == 1 || self->published < count)) {
        ctl_note("stopped: the rest was not published");
        return CTL_FAILED;
    }
    return error < 0 ? ctl_fail(ctl, error, detail, "not every message is published to '%s'", topic)
                     : result;
}

static const char *given_exchange;
static struct option_texts given_texts;
static const char *given_key;
static const char *given_reply_topic;
static uint64_t given_count = 1;
static uint64_t given_rate;
static bool given_receipt;
static const struct option_spec es_pub_specs[] = {
    {"exchange", 'x', OPTION_TEXT, &given_exchange, "NAME",
     "exchange (default: the namespace's own)"},
    {"header", 'H', OPTION_TEXTS, &given_texts, "NAME=VALUE",
     "header of the message; may be given several times"},
    {"key", 'k', OPTION_TEXT, &given_key, "KEY", "key, for groups with --sticky"},
    {"reply-topic", 0, OPTION_TEXT, &given_reply_topic, "TOPIC", "replies are published there"},
    {"count", 'n', OPTION_NUMBER, &given_count, "N", "publish PAYLOAD N times (default 1)"},
    {"rate", 'r', OPTION_NUMBER, &given_rate, "N", "at most N messages a second"},
    {"receipt", 0, OPTION_FLAG, &given_receipt, NULL,
     "wait for the server, and print how many subscriptions and groups matched"},
};

static int es_pub(struct ctl *ctl)
{
    struct rg_header headers[MESSAGE_HEADERS_MAX + 1];

    if (message_headers(&given_texts, headers) != 0) {
        return CTL_USAGE;
    }
    int result = ctl_connect(ctl);
    if (result != 0) {
        return result;
    }
    headers[given_texts.count] = rg_with_reply_topic(given_reply_topic);
    struct pub self = {.ctl = ctl,
                       .exchange = given_exchange,
                       .message = {.topic = ctl->arguments[0],
                                   .key = message_bytes(given_key),
                                   .headers = headers,
                                   .header_count = given_texts.count + (given_reply_topic != NULL)},
                       .has_reply_topic = given_reply_topic != NULL,
                       .receipt = given_receipt};
    return pub_run(&self, given_count, given_rate);
}

/* --- sub --- */

struct sub {
    struct ctl *ctl;
    struct rg_subscription *subscription;
    const char *format;
    uint64_t received;
    struct buf out;
};

static int print_all(struct sub *self, uint64_t count, uint64_t idle_ms)
{
    uint64_t last_ms = ctl_now_ms();
    int result = 0;
    while (result == 0 && self->received < count && !message_is_stopped()) {
        struct rg_es_delivery delivery;
        result = rg_subscription_next(self->subscription, 0, &delivery);
        if (result == RG_ERR_AGAIN) {
            result = message_flush(&self->out);
            if (result == 0) {
                result = rg_subscription_next(self->subscription, LOOK_MS, &delivery);
            }
        }
        if (result == RG_ERR_AGAIN) {
            result = 0;
            uint64_t now_ms = ctl_now_ms();
            if ((idle_ms > 0 && now_ms - last_ms >= idle_ms) || message_output_is_closed()) {
                break;
            }
            continue;
        }
        if (result == 0) {
            last_ms = ctl_now_ms();
            self->received++;
            format_delivery(&self->out, self->ctl->format == OUTPUT_JSON ? NULL : self->format,
                            &delivery);
            result = self->out.size >= WRITE_AT_BYTES ? message_flush(&self->out) : 0;
        }
    }
    int flushed = message_flush(&self->out);
    return result < 0 ? result : flushed;
}

static struct rg_subscribe_options given_options;
static uint64_t given_sub_count = UINT64_MAX;
static uint64_t given_idle_ms;
static bool given_prefer_near;
static unsigned given_policy = RG_DROP_OLD;
static uint64_t given_max_messages;
static const char *given_format = "%T %p\\n";
static const struct option_spec es_sub_specs[] = {
    {"exchange", 'x', OPTION_TEXT, &given_options.exchange, "NAME",
     "exchange (default: the namespace's own)"},
    {"group", 'g', OPTION_TEXT, &given_options.group, "GROUP",
     "join a group: one of its members gets each message"},
    {"prefer-near", 0, OPTION_FLAG, &given_prefer_near, NULL,
     "in a group: come first for what is sent on this member's node"},
    {"sticky", 0, OPTION_FLAG, &given_options.sticky_by_key, NULL,
     "send messages with the same key to the same member of the group"},
    {"count", 'n', OPTION_NUMBER, &given_sub_count, "N", "end after N messages"},
    {"idle", 0, OPTION_DURATION, &given_idle_ms, "TIME", "end after TIME without a message"},
    {"policy", 0, OPTION_CHOICE, &given_policy, "drop-old|drop-new|conflate|disconnect|wait",
     "what the server does if we are too slow (default: drop-old)"},
    {"queue", 0, OPTION_NUMBER, &given_max_messages, "N",
     "size of the queue in the server (default and maximum: 10,000)"},
    {"name", 0, OPTION_TEXT, &given_options.name, "TEXT", "name of this subscriber, for people"},
    {"format", 'f', OPTION_TEXT, &given_format, "TEXT",
     "%T topic %p payload %k key %h headers %s size %r reply address; default '%T %p\\n'"},
};

static int es_sub(struct ctl *ctl)
{
    if (format_check_delivery(given_format) != NULL) {
        return ctl_usage("es sub: --format: %s", format_check_delivery(given_format));
    }
    struct sub self = {.ctl = ctl, .format = given_format};
    /* the choices of --policy have the same order as the enum */
    given_options.policy =
        (enum rg_slow_policy)(given_policy | (given_prefer_near ? RG_PREFER_NEAR : 0));
    given_options.max_messages =
        given_max_messages > UINT32_MAX ? UINT32_MAX : (uint32_t) given_max_messages;
    int result = message_subscribe(ctl, &given_options, &self.subscription);
    if (result != 0) {
        return result;
    }
    result = print_all(&self, given_sub_count, given_idle_ms);
    const char *detail = rg_last_error(ctl->client);
    rg_subscription_close(&self.subscription);
    buf_release(&self.out);
    ctl_note("received %llu", (unsigned long long) self.received);
    if (output_is_lost()) {
        return CTL_FAILED;
    }
    if (result < 0 && !(result == RG_ERR_CLOSED && message_output_is_closed())) {
        return ctl_fail(ctl, result, detail, "subscribing ended");
    }
    return options_has(span_of("policy")) ? CTL_OK : message_report_dropped();
}

const struct command es_commands[] = {
    {.usage = "adminctl es VERB ...",
     .summary = "publish and subscribe to ephemeral messages; manage exchanges",
     .order = "pub sub ls info ensure delete"},
    {.usage = "adminctl es pub TOPIC [PAYLOAD] [options]",
     .summary = "publish to a topic",
     .help = "Publish PAYLOAD, or each line of standard input, to those who subscribe now. It is "
             "not stored: without a subscriber it is lost.",
     OPTIONS(es_pub_specs),
     .needs = "count:$2",
     .run = es_pub},
    {.usage = "adminctl es sub [MATCHER...] [options]",
     .summary = "subscribe to topics",
     .help = "Print ephemeral messages whose topic matches, until Ctrl-C. A topic is words with "
             "dots between them; in a MATCHER `*` stands for one word, `#` for any number. Without "
             "a MATCHER: all messages. With -o json: one object a line.\nExit code 1 if "
             "the server has dropped messages, unless --policy allows that.",
     OPTIONS(es_sub_specs),
     .needs = "prefer-near,sticky:group",
     .excludes = "format:json",
     .run = es_sub},
    {0},
};
