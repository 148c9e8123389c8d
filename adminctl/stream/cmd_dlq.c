/* dlq: the dead letters of a group: show, replay, drop. ls is in dlq_list.c. */
#include <inttypes.h>
#include <string.h>

#include "common/base/err.h"
#include "common/base/hint.h"
#include "common/base/str.h"
#include "common/base/uuid.h"
#include "common/show/words.h"
#include "common/wire/client.pb-c.h"

#include "adminctl/base/command.h"
#include "adminctl/base/context.h"
#include "adminctl/base/partitions.h"
#include "adminctl/base/request.h"
#include "adminctl/records/format.h"

static int dlq_fail(struct ctl *ctl, int result)
{
    return CTL_FAIL_CALL(ctl, result, "cannot %s the dead letters of group '%s' of stream '%s'",
                         ctl->verb, ctl->arguments[1], ctl->arguments[0]);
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

/* The stream may have been undeleted or restored under a new name. The ID of a copy begins with the
 * ID that the stream had before a restore. */
static bool is_from(struct ctl *ctl, const struct rg_record *record, const char *stream)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, answer);
    struct uuid id;
    if (has_header(record, "rg-dlq-stream", stream)) {
        return true;
    }
    if (ask_describe(ctl, stream, NULL, NULL, &answer) != 0) {
        return false;
    }
    return (answer->stream->spec != NULL && answer->stream->spec->restored_end != 0) ||
           (uuid_from_bytes(bytes_of(answer->stream->stream_id), &id) == 0 &&
            span_begins_with(span_make(record->id.data, record->id.size), span_of(UUID_TEXT(&id))));
}

/* After a repair, the dead-letter stream has used its offsets again. */
static bool is_copy(struct ctl *ctl, const struct rg_record *record, const char *stream,
                    const char *group, uint64_t offset)
{
    const char *number = STR_FORMAT(24, "%" PRIu64, offset); /* it fits */
    return is_from(ctl, record, stream) && has_header(record, "rg-dlq-group", group) &&
           has_header(record, "rg-dlq-offset", number);
}

/* For a person: the offset that was asked for, and a line for each header. */
static void format_letter(struct buf *text, const struct rg_dead_letter *letter,
                          const struct rg_record *copy)
{
    struct rg_header header;
    buf_printf(text, "offset  %" PRIu64 " (its copy is offset %" PRIu64 " of %s)\n", letter->offset,
               letter->dlq_offset, letter->dlq_stream);
    format_record(text, "stored  %t\\nid      %i\\nkey     %k\\n", copy);
    for (size_t cursor = 0; rg_record_header(copy, &cursor, &header);) {
        buf_printf(text, "header  %s=%s\n",
                   STR_ESCAPE(1024, span_make(header.name.data, header.name.size)),
                   STR_ESCAPE(4096, span_make(header.value.data, header.value.size)));
    }
    format_record(text, "\\n%p\\n", copy);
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
    bool is_removed = result == 0 && rg_reader_offset(reader) > dlq_offset;
    if (result == 0 && !is_removed) {
        result = rg_reader_next(reader, (uint32_t) ctl->timeout_ms, &record);
    }
    if (result != 0) {
        rg_reader_close(&reader);
        return CTL_FAIL_CALL(ctl, result, "cannot read record %" PRIu64 " of stream '%s'",
                             dlq_offset, dlq_stream);
    }
    if (is_removed || !is_copy(ctl, &record, stream, group, letter->offset)) {
        rg_reader_close(&reader);
        return ctl_refuse(ERR_NOT_FOUND,
                          "the copy of offset %" PRIu64 " is gone: '%s' %s. "
                          "The stream itself may still have the record",
                          letter->offset, dlq_stream,
                          is_removed ? "has removed it" : "was repaired since");
    }
    if (ctl_is_for_person(ctl)) {
        format_letter(&text, letter, &record);
    } else {
        format_record(
            &text,
            ctl->format == OUTPUT_JSON
                ? NULL
                : "offset  %o\\nstored  %t\\nid      %i\\nkey     %k\\nheaders %h\\n\\n%p\\n",
            &record);
    }
    bool is_printed = output_write(buf_span(&text)) != ERR_IO;
    rg_reader_close(&reader);
    return is_printed ? CTL_OK : CTL_FAILED;
}

static int dlq_show(struct ctl *ctl)
{
    uint64_t offset = 0;
    if (str_to_u64(span_of(ctl->arguments[2]), &offset) != 0 || offset == 0) {
        return ctl_usage("dlq show: an offset is a number from 1, not '%s'", ctl->arguments[2]);
    }
    int result = ctl_connect(ctl);
    if (result != 0) {
        return result;
    }
    struct rg_dead_letters letters;
    result = rg_dead_letters_list(ctl->client, CURRENT_ADDRESS(ctl), ctl->arguments[1], offset - 1,
                                  1, &letters);
    if (result < 0) {
        return dlq_fail(ctl, result);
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
        result = show_record(ctl, ctl->arguments[0], ctl->arguments[1], &letters.items[0]);
    }
    rg_dead_letters_free(&letters);
    return result;
}

/* --- replay, drop --- */

static bool given_all;
static const struct option_spec change_specs[] = {
    {"all", 'a', OPTION_FLAG, &given_all, NULL, "all dead letters of the group"},
};

static Railgun__OffsetRange given_ranges[OPTIONS_ARGUMENTS_MAX];
static Railgun__OffsetRange *range_list[OPTIONS_ARGUMENTS_MAX];

static int check_ranges(struct ctl *ctl)
{
    int ranges = ctl->argument_count - 2;
    if (given_all == (ranges > 0)) {
        return ctl_usage("dlq %s: give offsets (7, 10-20), or --all", ctl->verb);
    }
    for (int i = 0; i < ranges; i++) {
        given_ranges[i] =
            (Railgun__OffsetRange){MESSAGE(offset_range), .has_first = true, .has_last = true};
        range_list[i] = &given_ranges[i];
        if (ctl_range_parse(ctl->arguments[2 + i], &given_ranges[i].first, &given_ranges[i].last) <
            0) {
            return ctl_usage("dlq %s: a range is N or FIRST-LAST, not '%s'", ctl->verb,
                             ctl->arguments[2 + i]);
        }
    }
    return 0;
}

/* Append the arguments that name no dead letter. Returns errors like ask. */
static int find_unknown(struct ctl *ctl, const Railgun__DeadLetters *change, const char *what,
                        struct buf *unknown)
{
    int result = 0;
    for (size_t i = 0; result == 0 && i < change->n_ranges; i++) {
        LOCAL_MESSAGE(Railgun__DeadLettersOk, next);
        const Railgun__OffsetRange *range = change->ranges[i];
        Railgun__DeadLetters request = {MESSAGE(dead_letters),
                                        WITH(op, RAILGUN__DEAD_LETTERS__OP__LIST),
                                        .stream = change->stream,
                                        .group = change->group,
                                        WITH(after, range->first - (range->first != 0)),
                                        WITH(limit, 1)};
        result = ASK(ctl, &request, what, &next);
        if (result == 0 && (next->n_items == 0 || next->items[0]->offset > range->last)) {
            words_add(unknown, ctl->arguments[2 + i]);
        }
    }
    return result;
}

/* A drop of what is no dead letter has its aim, and returns `result`. All else fails. */
static int tell_unknown(const struct ctl *ctl, const Railgun__DeadLettersOk *ok,
                        struct buf *unknown, int result)
{
    LOCAL_BUF(text);
    if (unknown->size != 0) {
        buf_printf(&text, "no such dead letter: %s. See `%s`", buf_text(unknown),
                   HINT("adminctl dlq ls %s %s", ctl->arguments[0], ctl->arguments[1]));
    } else {
        buf_printf(&text, "no such dead letter yet: it is still being copied to '%s'",
                   or_empty(ok->dlq_stream));
    }
    if (unknown->size == 0 || strcmp(ctl->verb, "replay") == 0) {
        return ctl_refuse(ERR_NOT_FOUND, "%s", buf_text(&text));
    }
    ctl_note("%s", buf_text(&text));
    return result;
}

static int replay_or_drop(struct ctl *ctl)
{
    const char *stream = ctl->arguments[0];
    const char *group = ctl->arguments[1];
    int ranges = ctl->argument_count - 2;
    LOCAL_BUF(unknown);
    LOCAL_MESSAGE(Railgun__DeadLettersOk, ok);
    Railgun__DeadLetters request = {MESSAGE(dead_letters),
                                    .stream = STR_FORMAT(512, "%s", CURRENT_ADDRESS(ctl)),
                                    .group = STR_FORMAT(512, "%s", group),
                                    .ranges = range_list,
                                    .n_ranges = (size_t) ranges,
                                    UNLESS_0(all, given_all),
                                    WITH(op, strcmp(ctl->verb, "replay") == 0
                                                 ? RAILGUN__DEAD_LETTERS__OP__REPLAY
                                                 : RAILGUN__DEAD_LETTERS__OP__DROP)};
    const char *what = STR_FORMAT(1024, "%s the dead letters of group '%s' of stream '%s'",
                                  ctl->verb, group, stream);
    int result = find_unknown(ctl, &request, what, &unknown);
    result = result != 0 ? result : ASK(ctl, &request, what, &ok);
    if (result != 0) {
        return result;
    }
    struct output *out = report_object(ctl);
    output_text(out, "group", span_of(group));
    output_number(out, "messages", ok->changed);
    if (strcmp(ctl->verb, "drop") == 0) {
        context_report(out, ctl);
    }
    if (ok->expired == 0) {
        result = report_end(&out);
        return unknown.size != 0 || (ranges != 0 && ok->changed == 0)
                   ? tell_unknown(ctl, ok, &unknown, result)
                   : result;
    }
    output_number(out, "expired", ok->expired);
    (void) report_end(&out);
    result = ctl_fail_with(ERR_NOT_FOUND,
                           "neither the stream nor the dead-letter stream has them any more",
                           "remove them from the list with 'adminctl dlq drop'",
                           "cannot replay %" PRIu64 " expired dead letters", ok->expired);
    /* for a whole topic, "not found" would mean that this partition lacks the group */
    return ctl->partitions->is_whole ? CTL_FAILED : result;
}

const struct command dlq_commands[] = {
    {.usage = "adminctl dlq VERB ...",
     .summary = "list, show, replay and drop the dead letters of a group",
     .order = "ls show replay drop"},
    {.usage = "adminctl dlq show STREAM GROUP OFFSET",
     .summary = "print one of them with its headers",
     .help = "Print the dead letter that had this OFFSET in the stream. Its headers tell why it "
             "failed.",
     PARTITIONS(.offsets = "$3"),
     .run = dlq_show},
    {.usage = "adminctl dlq replay STREAM GROUP OFFSET|FIRST-LAST ... | --all",
     .summary = "deliver them to the group again",
     .help = "Deliver dead letters again, to this group only. Failures are counted from 0 again, "
             "attempts go on.",
     .arguments = {2, OPTIONS_ARGUMENTS_MAX},
     OPTIONS(change_specs),
     PARTITIONS(.sums = "messages expired", .offsets = "$3", .may_lack = true,
                .check = check_ranges),
     .run = replay_or_drop},
    {.usage = "adminctl dlq drop STREAM GROUP OFFSET|FIRST-LAST ... | --all",
     .summary = "forget them",
     .help = "Forget dead letters: they can no longer be replayed. The records in the dead-letter "
             "stream stay.",
     .arguments = {2, OPTIONS_ARGUMENTS_MAX},
     OPTIONS(change_specs),
     PARTITIONS(.sums = "messages", .offsets = "$3", .may_lack = true, .check = check_ranges,
                .question = "Drop the dead letters of group '$2' in"),
     .run = replay_or_drop},
    {0},
};
