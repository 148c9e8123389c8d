/* stream erase, erasure status: destroy the bytes of records, and show how far that is. Must never
 * print a key. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <string.h>
#include <unistd.h>

#include "common/base/err.h"
#include "common/base/key_filter.h"
#include "common/base/mem.h"
#include "common/wire/erasure_places.h"

#include "adminctl/base/command.h"
#include "adminctl/base/context.h"
#include "adminctl/base/partitions.h"
#include "adminctl/records/lines.h"
#include "adminctl/stream/erasure.h"

enum { KEYS_AT_ONCE = 4000, KEY_BYTES_AT_ONCE = 256 << 10 };
#define OVERDUE "the erasure is overdue, and goes on"

static struct option_texts given_keys;
static const char *given_keys_from;
static const char *given_filter;
static const char *given_offsets;
static bool given_all;
static bool given_wait;
static const struct option_spec stream_erase_specs[] = {
    {"key", 'k', OPTION_TEXTS, &given_keys, "KEY", "erase the records with this key; repeatable"},
    {"keys-from", 0, OPTION_TEXT, &given_keys_from, "FILE",
     "erase the keys in this file, one in each line; - is standard input"},
    {"filter", 0, OPTION_TEXT, &given_filter, "MATCHERS",
     "erase the records whose keys match, as in 'eu.*.paid,us.#'"},
    {"offsets", 0, OPTION_TEXT, &given_offsets, "RANGE", "erase these offsets: 7 or 7-9"},
    {"all", 0, OPTION_FLAG, &given_all, NULL, "erase all records and timers"},
    {"wait", 0, OPTION_FLAG, &given_wait, NULL,
     "begin at once, and wait until the bytes are gone everywhere"},
};

static Railgun__OffsetRange range = {MESSAGE(offset_range), .has_first = true, .has_last = true};
static struct buf keys; /* fields `keys` of an Erase */

/* --- the options --- */

static int add_key(struct span key)
{
    if (key.size == 0 || key.size > KEY_READ_SIZE_MAX) {
        return ctl_usage("stream erase: a key has 1 to 4,096 bytes");
    }
    pb_append_bytes(&keys, ERASE__KEYS, key);
    return 0;
}

static int add_lines(int fd)
{
    struct lines lines;
    struct span line;
    int result = 0;
    int outcome = 0;
    size_t size_before = keys.size;
    lines_init(&lines, fd);
    lines.is_text = true;
    while (result == 0 && (outcome = lines_next(&lines, &line)) == 1) {
        line.size -= line.size != 0 && line.data[line.size - 1] == '\r';
        result = line.size != 0 ? add_key(line) : 0;
    }
    lines_release(&lines);
    if (result == 0 && outcome != 0) {
        return ctl_refuse(outcome, "cannot read '%s': %s", given_keys_from, err_text(outcome));
    }
    return result == 0 && keys.size == size_before
               ? ctl_usage("stream erase: '%s' has no keys", given_keys_from)
               : result;
}

static int add_file(void)
{
    if (strcmp(given_keys_from, "-") == 0) {
        return add_lines(STDIN_FILENO);
    }
    int fd = open(given_keys_from, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return ctl_refuse(ERR_IO, "cannot read '%s': %s", given_keys_from, strerror(errno));
    }
    int result = add_lines(fd);
    (void) close(fd); /* it was only read */
    return result;
}

static int check_erase(struct ctl *ctl)
{
    (void) ctl;
    bool has_keys = given_keys.count != 0 || given_keys_from != NULL;
    if (has_keys + (given_filter != NULL) + (given_offsets != NULL) + given_all > 1) {
        return ctl_usage("stream erase: give only one of keys, --filter, --offsets and --all");
    }
    if (given_offsets != NULL && ctl_range_parse(given_offsets, &range.first, &range.last) != 0) {
        return ctl_usage("stream erase: --offsets is like 7 or 7-9, not '%s'", given_offsets);
    }
    int result = 0;
    for (size_t i = 0; result == 0 && i < given_keys.count; i++) {
        result = add_key(span_of(given_keys.values[i]));
    }
    return result == 0 && given_keys_from != NULL ? add_file() : result;
}

/* A key may be in any partition, so only a wider choice needs --all-partitions. */
static const char *erase_question(const struct ctl *ctl)
{
    (void) ctl;
    return given_all ? "Erase" : given_filter != NULL ? "Erase these records in" : NULL;
}

/* --- stream erase --- */

/* Move as many keys from `rest` into the request as one frame takes. */
static void take_keys(struct span *rest, Railgun__Erase *request)
{
    size_t bytes = 0;
    request->n_keys = 0;
    for (struct pb_field key;
         request->n_keys < KEYS_AT_ONCE && bytes < KEY_BYTES_AT_ONCE && pb_next(rest, &key) == 1;) {
        request->keys[request->n_keys++] =
            (ProtobufCBinaryData){key.bytes.size, (uint8_t *) (uintptr_t) key.bytes.data};
        bytes += key.bytes.size;
    }
}

/* The server goes through the partitions of a topic. */
static int begin(struct ctl *ctl, const char *address, struct erased *sum)
{
    static ProtobufCBinaryData some_keys[KEYS_AT_ONCE];
    LOCAL_MESSAGE(Railgun__Error, refusal);
    Railgun__Erase request = {MESSAGE(erase),
                              .stream = borrowed(address),
                              .n_ranges = given_offsets != NULL,
                              .ranges = (Railgun__OffsetRange *[]){&range},
                              .keys = some_keys,
                              .filter = borrowed(given_filter),
                              UNLESS_0(all, given_all)};
    struct span rest = buf_span(&keys);
    int error;
    do {
        take_keys(&rest, &request);
        request.has_hurries = request.hurries = given_wait && rest.size == 0;
        error = erasure_begin(ctl, &request, sum, &refusal);
    } while (error == 0 && rest.size != 0);
    if (error != 0 && sum->removed != 0) {
        ctl_note("%" PRIu64 " records were removed before the error. Repeat the command to erase "
                 "them",
                 sum->removed);
    }
    return ask_explain(ctl, error, refusal, ctl->what);
}

static int stream_erase(struct ctl *ctl)
{
    const char *address = ctl->partitions->is_whole ? ctl->partitions->topic : CURRENT_ADDRESS(ctl);
    struct erased sum = {0};
    LOCAL_MESSAGE(Railgun__ErasuresOk, state);
    int result = begin(ctl, address, &sum);
    buf_release(&keys);
    if (result != 0) {
        return result;
    }
    result = given_wait
                 ? erasure_wait(ctl, (struct erasure_wait){address, .number = sum.number}, &state)
                 : erasure_ask(ctl, address, &state);
    if (result != 0) {
        ctl_note("the records are removed, and erasure %" PRIu64 " has begun", sum.number);
        return result;
    }
    bool is_done = state->done >= sum.number;
    struct output *out = report_object(ctl);
    output_text(out, "stream", span_of(ctl->arguments[0]));
    output_number(out, "removed", sum.removed);
    output_number(out, "erasure", sum.number);
    output_flag(out, "done", is_done);
    if (!is_done) {
        report_time(out, "due", state->due_us);
    }
    context_report(out, ctl);
    result = report_end(&out);
    return given_wait && !is_done ? erasure_refuse(state, OVERDUE) : result;
}

/* --- erasure status --- */

static const struct option_spec erasure_status_specs[] = {
    {"wait", 0, OPTION_FLAG, &given_wait, NULL,
     "wait until the erasures so far are done; fail if they are overdue"},
};

static int show_state(const struct ctl *ctl, const Railgun__ErasuresOk *state)
{
    struct output *out = report_object(ctl);
    output_text(out, "state",
                span_of(state->done >= state->newest ? "done"
                        : erasure_is_overdue(state)  ? "overdue"
                                                     : "running"));
    output_number(out, "newest", state->newest);
    output_number(out, "done", state->done);
    report_time(out, "due", state->due_us);
    if (state->n_left != 0 || output_is_json(out)) {
        output_list(out, "left");
    }
    for (size_t i = 0; i < state->n_left; i++) {
        const struct erasure_place *place = erasure_place(state->left[i]->place);
        output_object(out, NULL);
        output_number(out, "node", state->left[i]->node);
        output_text(out, "place", span_of(place->name));
        report_text(out, "stream", state->left[i]->stream);
        output_text(out, "why", span_of(place->meaning));
        output_end(out);
    }
    return report_end(&out);
}

static int erasure_status(struct ctl *ctl)
{
    LOCAL_MESSAGE(Railgun__ErasuresOk, state);
    int result = erasure_ask(ctl, ctl->arguments[0], &state);
    if (result != 0) {
        return result;
    }
    const struct erasure_wait wait = {ctl->arguments[0], .number = state->newest};
    if (given_wait && state->done < wait.number) {
        SCAN_FREE(&state);
        result = erasure_wait(ctl, wait, &state);
    }
    if (result != 0) {
        return result;
    }
    result = show_state(ctl, state);
    return result == 0 && given_wait && state->done < wait.number ? erasure_refuse(state, OVERDUE)
                                                                  : result;
}

const struct command erase_commands[] = {
    {.usage = "adminctl stream erase NAME [--key KEY... | --keys-from FILE | --filter MATCHERS | "
              "--offsets RANGE | --all] [--wait] --yes NAME",
     .summary = "remove records, and destroy their bytes everywhere",
     .help = "Remove records with their dead letters and timers, and destroy their bytes on all "
             "nodes, in the object store and in mirrors. The other records keep their offsets.\nAn "
             "erasure also covers all records that the stream has removed before; without a choice "
             "of records, only those. See docs/operate/erase.md.",
     .confirm = "repeat the stream's name to confirm: this cannot be undone",
     OPTIONS(stream_erase_specs),
     PARTITIONS(.runs_once = true, .offsets = "offsets", .question_of = erase_question,
                .check = check_erase),
     .what = "erase records of stream '$1'",
     .connect = ctl_connect,
     .run = stream_erase},
    {.usage = "adminctl erasure VERB ...", .summary = "show how far `stream erase` is"},
    {.usage = "adminctl erasure status [NAME] [--wait]",
     .summary = "show what the erasures have left to do",
     .help = "Show up to which number the cluster's erasures are done, when the oldest open one is "
             "overdue, and what is left on which node.\nA user who is no operator must give the "
             "name of a stream that the user may manage.",
     OPTIONS(erasure_status_specs),
     .run = erasure_status},
    {0},
};
