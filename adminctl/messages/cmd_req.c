/* req: sends one request and prints the replies. */
#include <pthread.h>
#include <stdio.h>

#include "common/base/err.h"

#include "adminctl/base/command.h"
#include "adminctl/records/format.h"
#include "adminctl/records/message.h"

struct asking {
    struct rg_client *client;
    const char *format;
    bool json;
    bool is_tidy; /* a reply that ends its line gets no second newline */
    /* protects all fields below, because replies come on the library's thread */
    pthread_mutex_t lock;
    pthread_cond_t over;
    bool is_over;
    int result;
    char detail[512]; /* of that result */
    uint64_t replies;
    struct buf out;
};

static void on_reply(void *ud, int result, bool more, const struct rg_es_delivery *reply)
{
    struct asking *self = ud;
    (void) pthread_mutex_lock(&self->lock);
    if (reply != NULL) {
        self->replies++;
        format_delivery(&self->out, self->json ? NULL : self->format, reply);
        if (self->is_tidy && self->out.size >= 2 &&
            memcmp(self->out.data + self->out.size - 2, "\n\n", 2) == 0 &&
            reply->payload.size != 0) {
            self->out.size--;
        }
    }
    if (!more) {
        self->is_over = true;
        self->result = result;
        (void) snprintf(self->detail, sizeof(self->detail), "%s",
                        result == ERR_RESPONDER_FAILED ? rg_last_error(self->client) : "");
    }
    (void) pthread_cond_signal(&self->over);
    (void) pthread_mutex_unlock(&self->lock);
}

/* Print the replies when they come, until the last one or until a signal. */
static void wait_over(struct ctl *ctl, struct asking *self, uint64_t id)
{
    bool is_cancelled = false;
    int result = 0;
    (void) pthread_mutex_lock(&self->lock);
    while (!self->is_over || self->out.size > 0) {
        if (self->out.size > 0) {
            int flushed = message_flush(&self->out);
            result = result < 0 ? result : flushed;
            continue;
        }
        struct timespec until;
        (void) clock_gettime(CLOCK_MONOTONIC, &until);
        until.tv_nsec += 100L * 1000 * 1000;
        until.tv_sec += until.tv_nsec / 1000000000;
        until.tv_nsec %= 1000000000;
        (void) pthread_cond_clockwait(&self->over, &self->lock, CLOCK_MONOTONIC, &until);
        if ((message_is_stopped() || result < 0) && !is_cancelled) {
            is_cancelled = true;
            (void) pthread_mutex_unlock(&self->lock);
            rg_request_cancel(ctl->client, id);
            (void) pthread_mutex_lock(&self->lock);
        }
    }
    (void) pthread_mutex_unlock(&self->lock);
}

/* Send the request and print the replies. Returns an exit code. */
static int ask_and_print(struct ctl *ctl, const struct rg_es_message *message,
                         const struct rg_request_options *options, const char *format)
{
    struct asking self = {.client = ctl->client,
                          .format = format,
                          .json = ctl->format == OUTPUT_JSON,
                          .is_tidy = ctl_is_for_person(ctl) && !options_has(span_of("format"))};
    uint64_t id = 0;
    int result = CTL_OK;
    (void) pthread_mutex_init(&self.lock, NULL);
    (void) pthread_cond_init(&self.over, NULL);
    message_catch_stop();
    int error = rg_request_async(ctl->client, message, options, on_reply, &self, &id);
    if (error < 0) {
        result = CTL_FAIL_CALL(ctl, error, "cannot ask '%s'", message->topic);
    } else {
        wait_over(ctl, &self, id);
        if (self.result < 0) {
            result = ctl_fail(ctl, self.result, self.detail,
                              "the request to '%s' ended after %llu replies", message->topic,
                              (unsigned long long) self.replies);
        } else if (output_is_lost()) {
            result = CTL_FAILED;
        }
    }
    buf_release(&self.out);
    (void) pthread_cond_destroy(&self.over);
    (void) pthread_mutex_destroy(&self.lock);
    return result;
}

static struct rg_request_options given_options;
static uint64_t given_wait_ms = 5000;
static uint64_t given_replies = 1;
static struct option_texts given_texts;
static const char *given_key;
static const char *given_format = "%p\\n";
static const struct option_spec req_specs[] = {
    {"exchange", 'x', OPTION_TEXT, &given_options.exchange, "NAME",
     "exchange (default: the namespace's own)"},
    {"wait", 'w', OPTION_DURATION, &given_wait_ms, "TIME",
     "how long the server waits for replies (default 5s, at most 10m)"},
    {"replies", 'n', OPTION_NUMBER, &given_replies, "N",
     "number of replies to wait for (default 1)"},
    {"name", 0, OPTION_TEXT, &given_options.response, "NAME",
     "name of the response stream, for `reply --to` (default: the server makes one)"},
    {"header", 'H', OPTION_TEXTS, &given_texts, "NAME=VALUE",
     "header of the request; may be given several times"},
    {"key", 'k', OPTION_TEXT, &given_key, "KEY", "key, for groups with --sticky"},
    {"format", 'f', OPTION_TEXT, &given_format, "TEXT",
     "%p payload %h headers %s size; default '%p\\n'"},
};

static int cmd_req(struct ctl *ctl)
{
    struct rg_header headers[MESSAGE_HEADERS_MAX];

    if (message_headers(&given_texts, headers) != 0) {
        return CTL_USAGE;
    }
    if (format_check_delivery(given_format) != NULL) {
        return ctl_usage("req: --format: %s", format_check_delivery(given_format));
    }
    if (given_replies == 0 || given_replies > 65535 || given_wait_ms == 0 ||
        given_wait_ms > 600000) {
        return ctl_usage("req: --replies is 1 to 65535, --wait 1ms to 10m");
    }
    LOCAL_BUF(keep);
    struct rg_es_message message = {.topic = ctl->arguments[0],
                                    .key = message_bytes(given_key),
                                    .headers = headers,
                                    .header_count = given_texts.count};
    int error = message_payload(ctl->argument_count == 2 ? ctl->arguments[1] : NULL, &keep,
                                &message.payload);
    if (error < 0) {
        return ctl_fail(ctl, error, NULL, "cannot read standard input");
    }
    int result = ctl_connect(ctl);
    if (result != 0) {
        return result;
    }
    given_options.timeout_ms = (uint32_t) given_wait_ms;
    given_options.max_replies = (uint32_t) given_replies;
    return ask_and_print(ctl, &message, &given_options, given_format);
}

const struct command req_commands[] = {
    {.usage = "adminctl req TOPIC [PAYLOAD] [options]",
     .summary = "send a request and print the replies",
     .help = "Send a request to those who subscribe to TOPIC, and print the reply. Without "
             "PAYLOAD, or with '-', standard input is sent.\nExit code 5 if nobody answers: "
             "NO_RESPONDERS (at once), RS_TIMEOUT or RESPONDER_LOST. Exit code 1 if the responder "
             "has failed.",
     OPTIONS(req_specs),
     .excludes = "format:json",
     .run = cmd_req},
    {0},
};
