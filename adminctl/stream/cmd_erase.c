/* stream erase, erasure status: destroy the bytes of records, and show how far that is. Must never
 * print a key. */
#include <inttypes.h>
#include <string.h>

#include "common/base/err.h"
#include "common/base/key_filter.h"
#include "common/base/mem.h"
#include "common/base/str.h"
#include "common/base/text.h"
#include "common/wire/erasure_places.h"

#include "adminctl/base/command.h"
#include "adminctl/base/context.h"
#include "adminctl/base/node_conf.h"
#include "adminctl/base/partitions.h"
#include "adminctl/stream/erasure.h"

enum { KEYS_AT_ONCE = 4000, KEY_BYTES_AT_ONCE = 256 << 10, KEYS_FILE_MAX = 256 << 20 };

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

/* Why the line may differ from the key that the user means; NULL: it is clear. A guess would miss
 * the records, or erase others. */
static const char *line_problem(struct span line)
{
    if (!text_is_utf8(line)) {
        return TEXT_NOT_UTF8;
    }
    if (line.size > KEY_READ_SIZE_MAX) {
        return "a key has at most 4,096 bytes";
    }
    if (span_find(line, '\r') != line.size) {
        return "it has a carriage return inside";
    }
    if (memmem(line.data, line.size, "\xef\xbb\xbf", 3) != NULL) {
        return "it has a byte order mark, as in files that were joined";
    }
    if (text_trim(line).size != line.size) {
        return "it begins or ends with a blank";
    }
    bool is_quoted = (line.data[0] == '"' || line.data[0] == '\'') && line.size > 1 &&
                     line.data[line.size - 1] == line.data[0];
    return is_quoted ? "it is in quotes" : NULL;
}

static int add_file(void)
{
    const char *name = strcmp(given_keys_from, "-") == 0 ? "standard input" : given_keys_from;
    LOCAL_BUF(file);
    int error = node_conf_load(given_keys_from, KEYS_FILE_MAX, &file);
    if (error != 0) {
        return ctl_refuse(ERR_IO, "cannot read %s: %s", name, strerror(error));
    }
    struct span rest = text_skip_bom(buf_span(&file));
    char line_end = span_find(rest, '\n') != rest.size ? '\n' : '\r';
    size_t size_before = keys.size;
    for (unsigned number = 1; rest.size != 0; number++) {
        struct span line = str_take(&rest, line_end);
        line.size -= line.size != 0 && line.data[line.size - 1] == '\r';
        if (line.size == 0) {
            continue;
        }
        const char *problem = line_problem(line);
        if (problem != NULL) {
            return ctl_refuse(ERR_USAGE,
                              "%s, line %u: %s. Nothing is erased. Mend the line; or, if the key "
                              "really has these bytes, give the key with --key",
                              name, number, problem);
        }
        pb_append_bytes(&keys, ERASE__KEYS, line);
    }
    return keys.size == size_before ? ctl_usage("stream erase: %s has no keys", name) : 0;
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

/* That is no failure, because a repeated command finds nothing. */
static void note_no_match(const char *stream)
{
    ctl_note("no record matches: either the records were removed before, or their keys differ");
    if (span_begins_with(span_of(stream), span_of("KV_"))) {
        ctl_note("the keys in a JetStream bucket's stream are like '$KV.%s.KEY'",
                 stream + strlen("KV_"));
    }
}

static int refuse_unfinished(const Railgun__ErasuresOk *state)
{
    return erasure_refuse(state, erasure_is_overdue(state)
                                     ? "the erasure is overdue, and goes on"
                                     : "the erasure is not done yet, and goes on");
}

static int stream_erase(struct ctl *ctl)
{
    const char *address = ctl->partitions->is_whole ? ctl->partitions->topic : CURRENT_ADDRESS(ctl);
    struct erased sum = {0};
    LOCAL_MESSAGE(Railgun__ErasuresOk, state);
    bool is_by_key = keys.size != 0 || given_filter != NULL;
    int result = begin(ctl, address, &sum);
    buf_release(&keys);
    if (result != 0) {
        return result;
    }
    if (is_by_key && sum.removed == 0) {
        note_no_match(ctl->arguments[0]);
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
    return given_wait && !is_done ? refuse_unfinished(state) : result;
}

/* --- erasure status --- */

static const struct option_spec erasure_status_specs[] = {
    {"wait", 0, OPTION_FLAG, &given_wait, NULL,
     "wait until the erasures so far are done; fail after --timeout, if that is given, or else "
     "when they are overdue, but not within a minute"},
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
    return result == 0 && given_wait && state->done < wait.number ? refuse_unfinished(state)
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
