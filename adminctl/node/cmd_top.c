/* top: asks the node repeatedly, and shows the busiest streams and groups. On a terminal it uses
 * the whole screen; the previous content is restored at the end. */
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <termios.h>
#include <unistd.h>

#include "common/base/name.h"
#include "common/show/original.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/scan.h"

#include "adminctl/base/command.h"
#include "adminctl/base/foreign.h"
#include "adminctl/base/health.h"
#include "adminctl/base/namespaces.h"
#include "adminctl/base/request.h"
#include "adminctl/node/top.h"
#include "adminctl/records/message.h"

enum {
    INTERVAL_MIN_MS = 100,
    ANSWER_MS = 2000,       /* timeout on a terminal, where `q` must not wait for long */
    HEAD_LINES = 3,         /* lines before each list: an empty line, the name, the titles */
    DAEMON_LINES = 7,       /* the list of daemons, if there is one of each */
    DAEMON_SCREEN = 15,     /* a screen with fewer lines shows no daemons */
    CONNECTION_ROWS = 3,    /* on a screen */
    CONNECTION_SCREEN = 24, /* a screen with fewer lines shows no connections */
    CONNECTIONS_PRINTED = 10,
    CONTROL_C = 3,
};

/* --- asking --- */

static bool given_sums;

struct adding {
    struct top_sample *sample;
    const char *namespace_; /* is put before the names; NULL: nothing is */
    bool is_for_person;
};

static int add_item(void *ud, const Railgun__ListItem *item)
{
    const struct adding *self = ud;
    char path[NAME_PATH_SIZE_MAX + 1];
    Railgun__ListItem named = *item;
    LOCAL_BUF(group);
    if (self->is_for_person) {
        named.name = borrowed(foreign_stream_name(item));
        if (original_of_group(span_or_empty(item->group), &group)) {
            named.group = borrowed(buf_text(&group));
        }
    }
    if (self->namespace_ != NULL && strcmp(self->namespace_, NAME_NAMESPACE) != 0) {
        (void) snprintf(path, sizeof(path), "%s/%s", self->namespace_, named.name);
        named.name = path;
    }
    top_add_item(self->sample, &named);
    return 0;
}

/* Add the streams and groups of a namespace; NULL: of the client's own. Returns 0 or an exit code.
 * For `what`, see ask. */
static int add_items(struct ctl *ctl, char *namespace_, const char *what, struct top_sample *sample)
{
    struct adding adding = {sample, namespace_, ctl_is_for_person(ctl)};
    bool sums = given_sums || adding.is_for_person;
    Railgun__List request = {MESSAGE(list),      .kind = RAILGUN__KIND__KIND_STREAM,
                             WITH(counts, true), WITH(details, sums),
                             WITH(sums, sums),   .namespace_ = namespace_};
    int result = namespaces_walk(ctl, &request, what, add_item, &adding);
    request.kind = RAILGUN__KIND__KIND_GROUP;
    request.details = true; /* for `stall` */
    return result == 0 ? namespaces_walk(ctl, &request, what, add_item, &adding) : result;
}

static int add_namespaces(struct ctl *ctl, const char *what, struct top_sample *sample)
{
    struct namespaces all = {0};
    int result = ctl->namespace_ == NULL ? namespaces_list(ctl, what, &all) : 0;
    if (result == 0 && all.count == 0) {
        result = add_items(ctl, NULL, what, sample);
    }
    for (size_t i = 0; result == 0 && i < all.count; i++) {
        result = all.items[i].streams != 0 ? add_items(ctl, all.items[i].name, what, sample) : 0;
    }
    namespaces_release(&all);
    return result;
}

static bool given_all;

/* Of other nodes, the answer has the daemons that carry records: logd and the frontds. */
static int add_daemons(struct ctl *ctl, const char *what, struct top_sample *sample)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, answer);
    Railgun__Describe request = {MESSAGE(describe), WITH(kind, RAILGUN__KIND__KIND_CLUSTER)};
    int result = ctl_connect(ctl);
    if (result == 0 && (given_all || ctl_is_for_person(ctl))) {
        (void) ASK(ctl, &request, NULL, &answer); /* else only this node is shown */
    }
    if (result == 0 && (answer == NULL || answer->node == NULL)) {
        SCAN_FREE(&answer);
        result = ask_describe(ctl, NULL, NULL, what, &answer);
    }
    if (result != 0) {
        return result;
    }
    const Railgun__NodeInfo *info = answer->node;
    uint32_t own = 0;
    for (size_t i = 0; i < info->n_daemons; i++) {
        own = given_all || info->daemons[i]->node != 0 ? (uint32_t) info->node : own;
    }
    for (size_t i = 0; i < info->n_daemons; i++) {
        const Railgun__DaemonInfo *daemon = info->daemons[i];
        top_add_daemon(sample, daemon->node != 0 ? daemon->node : own,
                       health_daemon_name(ctl, info->daemons, info->n_daemons, i), daemon);
    }
    return 0;
}

static int add_connections(struct ctl *ctl, const char *what, struct top_sample *sample)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, answer);
    Railgun__Describe request = {MESSAGE(describe), WITH(kind, RAILGUN__KIND__KIND_CONNECTIONS)};
    int result = ASK(ctl, &request, what, &answer);
    for (size_t i = 0; result == 0 && i < answer->n_frontds; i++) {
        for (size_t j = 0; j < answer->frontds[i]->n_connections; j++) {
            top_add_connection(sample, answer->frontds[i]->connections[j]);
        }
        if (!answer->frontds[i]->has_count) {
            sample->silent_node = answer->frontds[i]->node;
        }
    }
    return result;
}

static int take_sample(struct ctl *ctl, const char *what, struct top_sample *ret_sample)
{
    struct top_sample sample = {.at_ms = ctl_now_ms()};
    int result = add_daemons(ctl, what, &sample);
    if (result == 0) {
        result = add_connections(ctl, what, &sample);
    }
    if (result == 0) {
        result = add_namespaces(ctl, what, &sample);
    }
    if (result != 0) {
        top_release(&sample);
        return result;
    }
    *ret_sample = sample;
    return 0;
}

/* --- once --- */

static int show_once(struct ctl *ctl, uint64_t interval_ms)
{
    static const char what[] = "get the node's state";
    static const size_t all[TOP_KINDS] = {SIZE_MAX, SIZE_MAX, CONNECTIONS_PRINTED, SIZE_MAX};
    struct top_sample before = {0};
    struct top_sample now = {0};
    int result = take_sample(ctl, what, &before);
    if (result == 0) {
        (void) poll(NULL, 0, (int) interval_ms);
        result = take_sample(ctl, what, &now);
    }
    if (result == 0) {
        struct output *out = report_object(ctl);
        top_compare(&now, &before);
        top_put(&now, out, all);
        result = report_end(&out);
    }
    if (result == 0 && now.silent_node != 0) {
        result = ctl_refuse(RG_ERR_TIMEOUT,
                            "the connections on node %" PRIu32 " are unknown, because a frontd has "
                            "not answered: see `adminctl cluster status`",
                            now.silent_node);
    }
    top_release(&before);
    top_release(&now);
    return result;
}

/* --- on a terminal --- */

/* Append the first lines of the text, cut to the width of the screen. */
static void append_lines(struct buf *screen, const char *text, size_t lines, size_t columns)
{
    size_t column = 0;
    for (; *text != '\0' && lines > 0; text++) {
        bool begins_character = ((uint8_t) *text & 0xc0) != 0x80;
        if (*text == '\n') {
            lines--;
            column = 0;
            buf_append_text(screen, lines > 0 ? "\r\n" : "");
        } else if (column + begins_character <= columns) {
            column += begins_character;
            buf_append_byte(screen, (uint8_t) *text);
        }
    }
}

static void draw(const struct ctl *ctl, const struct top_sample *sample, bool is_lost)
{
    struct winsize size = {0};
    LOCAL_BUF(text);
    LOCAL_BUF(screen);
    (void) ioctl(STDOUT_FILENO, TIOCGWINSZ, &size);
    size_t lines = size.ws_row != 0 ? size.ws_row : 24;
    size_t columns = size.ws_col != 0 ? size.ws_col : 80;
    /* streams and groups share the lines: if one list needs fewer, the other gets more */
    size_t heads = 2 + 2 * HEAD_LINES + (lines >= DAEMON_SCREEN ? DAEMON_LINES : 0);
    size_t connections = lines >= CONNECTION_SCREEN ? CONNECTION_ROWS : 0;
    heads += connections != 0 ? HEAD_LINES + connections : 0;
    size_t room = lines > heads + 2 ? lines - heads : 2;
    size_t groups = sample->lists[TOP_GROUPS].count;
    groups = groups < room / 2 ? groups : room / 2;
    const size_t rows[TOP_KINDS] = {room - groups, groups, connections, SIZE_MAX};
    struct output *out = output_new(OUTPUT_TABLE);
    output_object(out, NULL);
    top_put(sample, out, rows);
    output_end(out);
    buf_printf(&text, "%s   q: quit%s\n", rg_server_address(ctl->client),
               is_lost ? "   no answer, trying again" : "");
    output_render(&out, &text);
    buf_append_text(&screen, "\x1b[H\x1b[J");
    append_lines(&screen, buf_text(&text), lines, columns);
    (void) output_write(buf_span(&screen)); /* main reports a failed write */
}

/* Wait for the next turn. Returns true if the user wants to leave. */
static bool wait_for_key(uint64_t until_ms)
{
    for (;;) {
        struct pollfd keys = {.fd = STDIN_FILENO, .events = POLLIN};
        uint64_t now_ms = ctl_now_ms();
        char key = 0;
        if (message_is_stopped() || output_is_lost()) {
            return true;
        }
        if (now_ms >= until_ms) {
            return false;
        }
        if (poll(&keys, 1, (int) (until_ms - now_ms)) == 1 &&
            (read(STDIN_FILENO, &key, 1) != 1 || key == 'q' || key == CONTROL_C)) {
            return true;
        }
    }
}

static int show_live(struct ctl *ctl, uint64_t interval_ms)
{
    struct termios old;
    struct top_sample shown = {0};
    int result = take_sample(ctl, "get the node's state", &shown);
    if (result != 0) {
        return result;
    }
    if (tcgetattr(STDIN_FILENO, &old) < 0) {
        top_release(&shown);
        return show_once(ctl, interval_ms);
    }
    struct termios keys = old;
    keys.c_lflag &= ~(tcflag_t) (ICANON | ECHO | ISIG); /* read Ctrl-C as a key */
    message_catch_stop();
    (void) tcsetattr(STDIN_FILENO, TCSANOW, &keys);
    /* use the alternate screen, and hide the cursor */
    (void) output_write(span_of("\x1b[?1049h\x1b[?25l"));
    for (bool is_lost = false;;) {
        struct top_sample now = {0};
        draw(ctl, &shown, is_lost);
        if (wait_for_key(ctl_now_ms() + interval_ms)) {
            break;
        }
        is_lost = take_sample(ctl, NULL, &now) != 0;
        if (!is_lost) {
            top_compare(&now, &shown);
            top_release(&shown);
            shown = now;
        }
    }
    (void) output_write(span_of("\x1b[?25h\x1b[?1049l"));
    (void) tcsetattr(STDIN_FILENO, TCSANOW, &old);
    top_release(&shown);
    return CTL_OK;
}

static bool given_once;
static uint64_t given_interval_ms = 1000;
static const struct option_spec top_specs[] = {
    {"once", 0, OPTION_FLAG, &given_once, NULL, "print the tables once and end"},
    {"all", 0, OPTION_FLAG, &given_all, NULL,
     "also show logd and the frontds of other nodes, as on a terminal"},
    {"all-partitions", 0, OPTION_FLAG, &given_sums, NULL,
     "one row with sums for each Kafka topic; the default at a terminal"},
    {"interval", 'i', OPTION_DURATION, &given_interval_ms, "TIME",
     "how often to look, and for how long rates are measured (default 1s)"},
};

static int cmd_top(struct ctl *ctl)
{
    if (given_interval_ms < INTERVAL_MIN_MS || given_interval_ms > INT32_MAX) {
        return ctl_usage("top: --interval is 100ms or more");
    }
    if (given_once || ctl->format == OUTPUT_JSON || isatty(STDIN_FILENO) == 0 ||
        isatty(STDOUT_FILENO) == 0) {
        return show_once(ctl, given_interval_ms);
    }
    ctl->timeout_ms = ctl->timeout_ms < ANSWER_MS ? ctl->timeout_ms : ANSWER_MS;
    return show_live(ctl, given_interval_ms);
}

const struct command top_commands[] = {
    {.usage = "adminctl top [--once] [--all] [--interval TIME]",
     .summary = "show the busiest streams and groups, live",
     .help =
         "Show streams, groups, connections and daemons with their rates, the busiest first, until "
         "you press q.\nIt covers all namespaces, and shows NAMESPACE/STREAM for others than "
         "default; with -N, only that one. If the output is no terminal, or with -o json, it is "
         "printed once.",
     OPTIONS(top_specs),
     .run = cmd_top},
    {0},
};
