/* message: creates messages from the command line, and prints them. The flag for signals is a
 * global variable, because signal handlers get no context. */
#include "adminctl/records/message.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdatomic.h>
#include <time.h>
#include <unistd.h>

#include "common/base/err.h"

enum { READ_BYTES = 64 << 10, PAYLOAD_BYTES_MAX = 64 << 20, TOGETHER_MS = 200 };

static volatile sig_atomic_t stop_asked;

/* The first signal asks the program to stop, and a later one ends it at once. The shell command
 * "timeout" sends each signal twice, so signals within TOGETHER_MS count as one. */
static void on_stop(int signal_number)
{
    static int64_t first_ms;
    struct timespec now;
    (void) clock_gettime(CLOCK_MONOTONIC, &now); /* cannot fail for this clock */
    int64_t now_ms = (int64_t) now.tv_sec * 1000 + now.tv_nsec / 1000000;
    if (stop_asked == 0) {
        first_ms = now_ms;
        stop_asked = 1;
    } else if (now_ms > first_ms + TOGETHER_MS) {
        (void) signal(signal_number, SIG_DFL); /* cannot fail for these signals */
        (void) raise(signal_number);
    }
}

void message_catch_stop(void)
{
    struct sigaction action = {.sa_handler = on_stop};
    (void) sigaddset(&action.sa_mask, SIGINT); /* these cannot fail */
    (void) sigaddset(&action.sa_mask, SIGTERM);
    (void) sigaction(SIGINT, &action, NULL);
    (void) sigaction(SIGTERM, &action, NULL);
}

bool message_is_stopped(void)
{
    return stop_asked != 0;
}

struct rg_bytes message_bytes(const char *text)
{
    return (struct rg_bytes){text, text != NULL ? strlen(text) : 0};
}

int message_headers(const struct option_texts *texts, struct rg_header *headers)
{
    if (texts->count > MESSAGE_HEADERS_MAX) {
        return ctl_usage("more than %d headers", (int) MESSAGE_HEADERS_MAX);
    }
    for (size_t i = 0; i < texts->count; i++) {
        const char *text = texts->values[i];
        const char *equals = strchr(text, '=');
        if (equals == NULL || equals == text) {
            return ctl_usage("--header: '%s' is not NAME=VALUE", text);
        }
        headers[i].name = (struct rg_bytes){text, (size_t) (equals - text)};
        headers[i].value = message_bytes(equals + 1);
    }
    return 0;
}

int message_stream_id(const char *text, struct uuid *room, const uint8_t **ret_id)
{
    *ret_id = text != NULL ? room->bytes : NULL;
    if (text != NULL && (uuid_parse(span_of(text), room) != 0 || uuid_is_nil(room))) {
        return ctl_usage("--stream-id: '%s' is not the ID of a stream, as `stream info` shows it",
                         text);
    }
    return 0;
}

int message_payload(const char *argument, struct buf *keep, struct rg_bytes *ret_payload)
{
    if (argument != NULL && strcmp(argument, "-") != 0) {
        *ret_payload = (struct rg_bytes){argument, strlen(argument)};
        return 0;
    }
    for (;;) {
        uint8_t *room = buf_reserve(keep, READ_BYTES);
        ssize_t size = read(STDIN_FILENO, room, READ_BYTES);
        if (size < 0 && errno == EINTR && !message_is_stopped()) {
            continue;
        }
        if (size < 0) {
            return ERR_IO;
        }
        if (size == 0) {
            break;
        }
        buf_advance(keep, (size_t) size);
        if (keep->size > PAYLOAD_BYTES_MAX) {
            return ERR_TOO_LARGE;
        }
    }
    *ret_payload = (struct rg_bytes){keep->data, keep->size};
    return 0;
}

int message_flush(struct buf *out)
{
    int result = output_write(buf_span(out));
    buf_reset(out);
    return result;
}

bool message_output_is_closed(void)
{
    struct pollfd output = {.fd = STDOUT_FILENO};
    return poll(&output, 1, 0) == 1 && (output.revents & (POLLERR | POLLHUP)) != 0;
}

static _Atomic uint64_t dropped; /* counted on the library's thread */

int message_report_dropped(void)
{
    return dropped == 0 ? CTL_OK
                        : ctl_refuse(ERR_IO,
                                     "%llu messages were dropped, because this subscriber was too "
                                     "slow",
                                     (unsigned long long) dropped);
}

/* Print events of a subscription to standard error. For rg_subscribe_options.on_event. */
static void on_event(void *ud, struct rg_subscription *subscription,
                     const struct rg_es_event *event)
{
    (void) ud;
    (void) subscription;
    switch (event->type) {
    case RG_ES_UP:
        ctl_note("subscribed again");
        break;
    case RG_ES_DOWN:
        ctl_note("connection lost (%s); reconnecting", rg_error_name(event->code));
        break;
    case RG_ES_DROPPED:
        dropped += event->count;
        ctl_note(
            "too slow: %llu messages were dropped, the first with topic '%s', the last with '%s'",
            (unsigned long long) event->count, or_empty(event->first_topic),
            or_empty(event->last_topic));
        break;
    case RG_ES_MISSED:
        ctl_note("messages of another node may be missing: %s", or_empty(event->detail));
        break;
    case RG_ES_CLOSED: /* printed once, when the command ends */
    default:
        break;
    }
}

int message_subscribe(struct ctl *ctl, struct rg_subscribe_options *options,
                      struct rg_subscription **ret_subscription)
{
    int result = ctl_connect(ctl);
    if (result != 0) {
        return result;
    }
    options->matchers = ctl->arguments;
    options->matcher_count = (size_t) ctl->argument_count;
    options->on_event = on_event;
    message_catch_stop();
    result = rg_subscribe(ctl->client, options, ret_subscription);
    if (result < 0) {
        return CTL_FAIL_CALL(ctl, result, "cannot subscribe");
    }
    ctl_note("subscribed");
    return 0;
}
