/* dlq: the dead letters of a group: ls, show, replay, drop. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/base/err.h"
#include "common/base/str.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/scan.h"

#include "adminctl/base/request.h"
#include "adminctl/base/ctl.h"
#include "adminctl/records/format.h"
#include "adminctl/base/options.h"
#include "adminctl/base/verbs.h"

enum { PAGE = 1000 };

static int dlq_fail(struct ctl *ctl, int result, const char *verb, const char *stream,
                    const char *group)
{
    return CTL_FAIL_CALL(ctl, result, "cannot %s the dead letters of group '%s' of stream '%s'",
                         verb, group, stream);
}

static void put_letter(struct output *out, const Railgun__DeadLetter *letter,
                       const char *usual_stream)
{
    const char *dlq_stream = letter->dlq_stream != NULL ? letter->dlq_stream : usual_stream;
    output_object(out, NULL);
    output_number(out, "offset", letter->offset);
    output_text(out, "state", span_of(letter->dlq_offset != 0 ? "dead" : "dying"));
    output_number(out, "dlq_offset", letter->dlq_offset);
    output_text(out, "dlq_stream", span_or_empty(dlq_stream));
    report_columns(out, &letter->base, "reason failed attempts last_error");
    output_end(out);
}

static int dlq_ls(struct ctl *ctl, int argc, char **argv)
{
    uint64_t after = 0;
    uint64_t limit = PAGE;
    const struct option_spec specs[] = {
        {"after", 0, OPTION_NUMBER, &after, "OFFSET", "start after this offset"},
        {"limit", 'n', OPTION_NUMBER, &limit, "N", "at most N (default 1000)"},
    };
    const struct command_help help = {
        "adminctl dlq ls STREAM GROUP [--after OFFSET] [--limit N]",
        "List the dead letters of a group that were neither replayed nor dropped: their offsets in "
        "the stream and in the dead-letter stream (0: not copied yet), and the reason."};
    struct options_result args;
    char what[600];
    struct uuid id;
    bool more = true;

    if (!options_read(&help, specs, OPTIONS_COUNT(specs), argc, argv, 2, 2, &args)) {
        return args.exit_code;
    }
    (void) snprintf(what, sizeof(what),
                    "list the dead letters of group '%.255s' of stream '%.255s'", args.arguments[1],
                    args.arguments[0]);
    int result = ask_stream_id(ctl, args.arguments[0], what, &id);
    if (result != 0) {
        return result;
    }
    struct output *out = report_list(ctl);
    while (more && limit > 0) {
        LOCAL_MESSAGE(Railgun__DeadLettersOk, answer);
        Railgun__DeadLetters request = {
            MESSAGE(dead_letters),
            .stream = borrowed(args.arguments[0]),
            .group = borrowed(args.arguments[1]),
            WITH(op, RAILGUN__DEAD_LETTERS__OP__LIST),
            WITH(after, after),
            WITH(limit, (uint32_t) (limit < PAGE ? limit : PAGE)),
            .has_stream_id = true,
            .stream_id = {sizeof(id.bytes), id.bytes},
        };
        result = ASK(ctl, &request, what, &answer);
        if (result != 0) {
            output_discard(&out);
            return result;
        }
        for (size_t i = 0; i < answer->n_items && limit > 0; i++, limit--) {
            put_letter(out, answer->items[i], answer->dlq_stream);
            after = answer->items[i]->offset;
        }
        more = answer->more && answer->n_items > 0;
    }
    return report_end(&out);
}

/* --- show --- */

static bool has_header(const struct rg_record *record, const char *name, const char *value)
{
    struct rg_header header;
    for (size_t cursor = 0; rg_record_header(record, &cursor, &header);) {
        if (span_is(span_make(header.name.data, header.name.size), name)) {
            return span_is(span_make(header.value.data, header.value.size), value);
        }
    }
    return false;
}

/* After a repair, the dead-letter stream has used its offsets again. */
static bool is_copy(const struct rg_record *record, const char *stream, const char *group,
                    uint64_t offset)
{
    char number[24];
    (void) snprintf(number, sizeof(number), "%" PRIu64, offset); /* it fits */
    return has_header(record, "rg-dlq-stream", stream) &&
           has_header(record, "rg-dlq-group", group) && has_header(record, "rg-dlq-offset", number);
}

static int show_record(struct ctl *ctl, const char *stream, const char *group,
                       const struct rg_dead_letter *letter)
{
    const char *dlq_stream = letter->dlq_stream;
    uint64_t dlq_offset = letter->dlq_offset;
    struct rg_start start = {.at = RG_START_OFFSET, .value = dlq_offset};
    struct rg_reader *reader = NULL;
    struct rg_record record;
    LOCAL_BUF(text);
    int result = rg_reader_open(ctl->client, dlq_stream, start, &reader);
    if (result == 0) {
        result = rg_reader_next(reader, (uint32_t) ctl->timeout_ms, &record);
    }
    if (result < 0) {
        rg_reader_close(&reader);
        return CTL_FAIL_CALL(ctl, result, "cannot read record %" PRIu64 " of stream '%s'",
                             dlq_offset, dlq_stream);
    }
    if (!is_copy(&record, stream, group, letter->offset)) {
        rg_reader_close(&reader);
        return ctl_refuse(ERR_NOT_FOUND,
                          "the copy of offset %" PRIu64 " is gone: '%s' was repaired since. "
                          "The stream itself may still have the record",
                          letter->offset, dlq_stream);
    }
    if (ctl->format == OUTPUT_JSON) {
        format_json(&text, &record);
    } else {
        format_record(&text,
                      "offset  %o\\nstored  %t\\nid      %i\\nkey     %k\\nheaders %h\\n\\n%p\\n",
                      &record);
    }
    bool is_printed = output_write(buf_span(&text)) != ERR_IO;
    rg_reader_close(&reader);
    return is_printed ? CTL_OK : CTL_FAILED;
}

static int dlq_show(struct ctl *ctl, int argc, char **argv)
{
    const struct command_help help = {"adminctl dlq show STREAM GROUP OFFSET",
                                      "Print the dead letter that had this OFFSET in the stream. "
                                      "Its headers tell why it failed."};
    struct options_result args;

    if (!options_read(&help, NULL, 0, argc, argv, 3, 3, &args)) {
        return args.exit_code;
    }
    uint64_t offset = 0;
    if (str_to_u64(span_of(args.arguments[2]), &offset) != 0 || offset == 0) {
        return ctl_usage("dlq show: an offset is a number from 1, not '%s'", args.arguments[2]);
    }
    int result = ctl_connect(ctl);
    if (result != 0) {
        return result;
    }
    struct rg_dead_letters letters;
    result = rg_dead_letters_list(ctl->client, args.arguments[0], args.arguments[1], offset - 1, 1,
                                  &letters);
    if (result < 0) {
        return dlq_fail(ctl, result, "show", args.arguments[0], args.arguments[1]);
    }
    if (letters.count == 0 || letters.items[0].offset != offset) {
        result =
            ctl_refuse(ERR_NOT_FOUND, "offset %" PRIu64 " is no dead letter of the group", offset);
    } else if (letters.items[0].dlq_offset == 0) {
        result = ctl_refuse(ERR_NOT_FOUND, "offset %" PRIu64 " is not copied to '%s' yet", offset,
                            letters.dlq_stream);
    } else if (letters.items[0].dlq_stream[0] == '\0') {
        result = ctl_refuse(ERR_NOT_FOUND, "the stream with the copy of offset %" PRIu64 " is gone",
                            offset);
    } else {
        result = show_record(ctl, args.arguments[0], args.arguments[1], &letters.items[0]);
    }
    rg_dead_letters_free(&letters);
    return result;
}

/* --- replay, drop --- */

typedef int change_fn(struct rg_client *client, const char *stream, const char *group,
                      uint64_t first, uint64_t last, uint64_t *ret_changed);

/* Check all ranges before anything is changed. Returns 0, or an exit code after printing the
 * error. */
static int ranges_check(const struct options_result *args, const char *verb)
{
    uint64_t first;
    uint64_t last;
    for (int i = 2; i < args->count; i++) {
        if (ctl_range_parse(args->arguments[i], &first, &last) < 0) {
            return ctl_usage("dlq %s: a range is N or FIRST-LAST, not '%s'", verb,
                             args->arguments[i]);
        }
    }
    return 0;
}

static int change_all(struct ctl *ctl, const struct options_result *args, bool all,
                      const char *verb, change_fn *change, uint64_t *ret_changed)
{
    int ranges = all ? 1 : args->count - 2;
    for (int i = 0; i < ranges; i++) {
        uint64_t first = 0;
        uint64_t last = 0;
        uint64_t changed = 0;
        if (!all) {
            (void) ctl_range_parse(args->arguments[2 + i], &first,
                                   &last); /* cannot fail: checked by ranges_check */
        }
        int result =
            change(ctl->client, args->arguments[0], args->arguments[1], first, last, &changed);
        if (result < 0) {
            return dlq_fail(ctl, result, verb, args->arguments[0], args->arguments[1]);
        }
        *ret_changed += changed;
    }
    return CTL_OK;
}

static int change_run(struct ctl *ctl, const struct command_help *help, int argc, char **argv,
                      const char *verb, change_fn *change)
{
    bool all = false;
    const struct option_spec specs[] = {
        {"all", 'a', OPTION_FLAG, &all, NULL, "all dead letters of the group"},
    };
    struct options_result args;
    uint64_t changed = 0;

    if (!options_read(help, specs, OPTIONS_COUNT(specs), argc, argv, 2, OPTIONS_ARGUMENTS_MAX,
                      &args)) {
        return args.exit_code;
    }
    if (all == (args.count > 2)) {
        return ctl_usage("dlq %s: give offsets (7, 10-20), or --all", verb);
    }
    int result = ranges_check(&args, verb);
    if (result == 0) {
        result = ctl_connect(ctl);
    }
    if (result == 0) {
        result = change_all(ctl, &args, all, verb, change, &changed);
    }
    if (result != 0) {
        return result;
    }
    struct output *out = report_object(ctl);
    output_text(out, "group", span_of(args.arguments[1]));
    output_number(out, "messages", changed);
    return report_end(&out);
}

static int dlq_replay(struct ctl *ctl, int argc, char **argv)
{
    const struct command_help help = {
        "adminctl dlq replay STREAM GROUP OFFSET|FIRST-LAST ... | --all",
        "Deliver dead letters again, to this group only. Failures are counted from 0 again, "
        "attempts go on."};
    return change_run(ctl, &help, argc, argv, "replay", rg_dead_letters_replay);
}

static int dlq_drop(struct ctl *ctl, int argc, char **argv)
{
    const struct command_help help = {
        "adminctl dlq drop STREAM GROUP OFFSET|FIRST-LAST ... | --all",
        "Forget dead letters: they can no longer be replayed. The records in the dead-letter "
        "stream stay."};
    return change_run(ctl, &help, argc, argv, "drop", rg_dead_letters_drop);
}

int cmd_dlq(struct ctl *ctl, int argc, char **argv)
{
    static const struct verb verbs[] = {
        {"ls", dlq_ls, "list the dead letters of a group, with the reasons"},
        {"show", dlq_show, "print one of them with its headers"},
        {"replay", dlq_replay, "deliver them to the group again"},
        {"drop", dlq_drop, "forget them"},
    };
    return VERBS_RUN("dlq", verbs, ctl, argc, argv);
}
