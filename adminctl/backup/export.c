/* export, import: write the records of a stream to a file, and publish them from there. One record
 * a line: as JSON, as `adminctl read -o json` prints it, or only the payload. */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/base/hint.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/scan.h"

#include "adminctl/backup/interleave.h"
#include "adminctl/backup/one_stream.h"
#include "adminctl/backup/transactions.h"
#include "adminctl/base/command.h"
#include "adminctl/base/new_file.h"
#include "adminctl/base/partitions.h"
#include "adminctl/base/position.h"
#include "adminctl/base/request.h"
#include "adminctl/messages/pub.h"
#include "adminctl/records/message.h"
#include "adminctl/records/printing.h"

enum file_format { FORMAT_JSONL, FORMAT_RAW };
#define FORMAT_WORDS "jsonl|raw"
#define FORMAT_HELP                                                                                \
    "jsonl: offset, time, payload, ID, key and headers as JSON; raw: only the payload"

/* --- export --- */

/* Make a new file the standard output. Returns 0, or an exit code after printing the error. */
static int write_to(struct new_file *file, const char *path)
{
    int result = new_file_open(file, path);
    if (result != 0 && errno == EEXIST) {
        return ctl_refuse(RG_ERR_IO, "'%s' exists. To add records to it, use: >> %s", path, path);
    }
    if (result != 0 || dup2(file->fd, STDOUT_FILENO) < 0) {
        return ctl_refuse(RG_ERR_IO, "cannot create '%s': %s", path, strerror(errno));
    }
    return 0;
}

/* Find the offset at which to stop: that of `to`, or now the end. A growing stream has no other
 * end. Returns 0, or an rg_err. */
static int find_stop(struct ctl *ctl, const char *stream, const struct rg_start *to,
                     uint64_t *ret_offset)
{
    struct rg_reader *reader = NULL;
    int result = one_stream_ends(ctl, stream, &(uint64_t){0}, ret_offset);
    if (result == RG_OK && to->at == RG_START_OFFSET) {
        *ret_offset = to->value < *ret_offset ? to->value : *ret_offset;
    } else if (result == RG_OK && to->at != RG_START_DEFAULT) {
        result = one_stream_open(ctl, stream, *to, &reader);
        *ret_offset = result == RG_OK ? rg_reader_offset(reader) : 0;
        rg_reader_close(&reader);
    }
    return result;
}

/* In such a stream, a key that changes during the export is found only behind the present end. */
static bool displaces_records(const Railgun__StreamSpec *spec)
{
    return spec != NULL && (spec->table || spec->per_key != 0);
}

struct export_job {
    const char *path; /* NULL: standard output */
    struct rg_start from;
    struct rg_start to;
    bool json;
    struct new_file file;
    bool has_begun;
    bool lacks_file; /* it could not be created */
    struct buf remedy;
    struct interleave *topic; /* NULL unless the lines of several partitions have keys */
};

static uint64_t first_with_newline; /* an offset; 0: none */

static bool fits_in_line(const struct rg_record *record)
{
    if (first_with_newline == 0 && record->payload.size != 0 &&
        memchr(record->payload.data, '\n', record->payload.size) != NULL) {
        first_with_newline = record->offset;
    }
    return first_with_newline == 0;
}

static int export_stream(struct export_job *self, struct ctl *ctl, const char *stream,
                         uint32_t partition)
{
    struct printing printing = {.json = self->json,
                                .format = "%p\\n",
                                .count = UINT64_MAX,
                                .wants = self->json ? NULL : fits_in_line,
                                .has_partition = ctl->partitions->is_whole,
                                .partition = partition};
    struct rg_reader *reader = NULL;
    int result = find_stop(ctl, stream, &self->to, &printing.to);
    LOCAL_MESSAGE(Railgun__DescribeOk, ok);
    bool is_known = result == RG_OK && ask_describe(ctl, stream, NULL, NULL, &ok) == 0;
    if (self->to.at == RG_START_DEFAULT && (!is_known || displaces_records(ok->stream->spec))) {
        printing.to = UINT64_MAX;
    }
    if (is_known && !self->has_begun && ok->stream->spec != NULL && ok->stream->spec->timers) {
        ctl_note("an export has no waiting timers: `adminctl stream backup` saves them");
    }
    if (result == RG_OK) {
        result = one_stream_open(ctl, stream, self->from, &reader);
    }
    if (result < 0) {
        return CTL_FAIL_CALL(ctl, result, "cannot export stream '%s'", stream);
    }
    if (self->path != NULL && !self->has_begun) {
        result = write_to(&self->file, self->path);
        self->lacks_file = result != 0;
    }
    if (result == 0) {
        self->has_begun = true;
        printing.has_partition |= options_has(span_of("partition"));
        message_catch_stop();
        result = self->topic != NULL ? interleave_add(self->topic, partition, reader, printing.to)
                                     : printing_run(&printing, ctl, reader);
        result =
            result == CTL_OK && (message_is_stopped() || printing.is_over) ? CTL_FAILED : result;
    }
    if (first_with_newline != 0) {
        result = ctl_refuse(RG_ERR_BAD_REQUEST,
                            "record %" PRIu64 " of stream '%s' has a newline, so an import would "
                            "split it: leave out --format raw",
                            first_with_newline, stream);
    } else if (result != CTL_OK && printing.next != 0 && printing.next < printing.to) {
        buf_printf(&self->remedy, ". To continue: %s%s%s",
                   HINT("adminctl stream export %s %-s %-s --from %" PRIu64,
                        printing.has_partition ? ctl->partitions->topic : stream,
                        printing.has_partition ? HINT("--partition %u", partition) : "",
                        self->json ? "" : "--format raw", printing.next),
                   self->path != NULL ? " " : "",
                   self->path != NULL ? HINT(">> %s", or_empty(self->file.incomplete)) : "");
    }
    rg_reader_close(&reader);
    return result;
}

static struct export_job *running; /* partitions_each passes nothing to its function */

static int export_partition(struct ctl *ctl)
{
    if (running->lacks_file || message_is_stopped() || output_is_lost() ||
        first_with_newline != 0 || (running->has_begun && message_output_is_closed())) {
        return CTL_FAILED;
    }
    return export_stream(running, ctl, ctl->arguments[0], ctl->partitions->current);
}

static int export_run(struct export_job *self, struct ctl *ctl)
{
    if (self->path == NULL) {
        new_file_protect_output();
    }
    running = self;
    self->topic = self->json && ctl->partitions->is_whole ? interleave_new(ctl) : NULL;
    int result = partitions_each(ctl, export_partition);
    running = NULL;
    if (self->topic != NULL) {
        int written = interleave_finish(self->topic);
        result = result != 0 ? result : written;
        if (written != 0) {
            buf_append_text(&self->remedy, ". Repeat the export from the beginning");
        }
    }
    if (self->path != NULL && self->has_begun && result == 0) {
        result = new_file_end(&self->file);
    } else if (self->path != NULL && self->has_begun) {
        new_file_keep(&self->file);
        ctl_note("not complete: the records so far are in '%s'%s", self->file.incomplete,
                 buf_text(&self->remedy));
    } else if (self->remedy.size != 0 && !message_output_is_closed()) {
        ctl_note("not complete%s", buf_text(&self->remedy));
    }
    new_file_release(&self->file);
    buf_release(&self->remedy);
    return result;
}

static unsigned given_format = FORMAT_JSONL;
static const char *given_from = "first";
static const char *given_to;
static const struct option_spec stream_export_specs[] = {
    {"format", 0, OPTION_CHOICE, &given_format, FORMAT_WORDS, FORMAT_HELP},
    {"from", 0, OPTION_TEXT, &given_from, "WHERE", "where to begin: " POSITION_HELP},
    {"to", 0, OPTION_TEXT, &given_to, "WHERE",
     "stop before this place, given as for --from; default: the end of the stream when the "
     "export begins"},
};

static int stream_export(struct ctl *ctl)
{
    struct export_job self = {.json = given_format == FORMAT_JSONL, .file = {.fd = -1}};

    if (ctl_start_parse(given_from, &self.from) < 0) {
        return ctl_usage("stream export: --from is %s, not '%s'", CTL_START_FORMS, given_from);
    }
    if (given_to != NULL && ctl_start_parse(given_to, &self.to) < 0) {
        return ctl_usage("stream export: --to is %s, not '%s'", CTL_START_FORMS, given_to);
    }
    self.path =
        ctl->argument_count == 2 && strcmp(ctl->arguments[1], "-") != 0 ? ctl->arguments[1] : NULL;
    int result = ctl_connect(ctl);
    uint64_t below = self.to.at == RG_START_OFFSET ? self.to.value : UINT64_MAX;
    result = result == 0 ? transactions_await_chosen(ctl, below) : result;
    return result != 0 ? result : export_run(&self, ctl);
}

/* --- import --- */

/* Add the stream's records to *total, and set *may_repeat unless it knows the IDs of all. Returns
 * 0, or an exit code after printing the error. */
static int count_records(struct ctl *ctl, const char *stream, uint64_t *total, bool *may_repeat)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, answer);
    const char *what = STR_FORMAT(320, "import to stream '%.255s'", stream);
    int result = ask_describe(ctl, stream, NULL, what, &answer);
    if (result != 0) {
        return result;
    }
    uint64_t records = answer->stream->records;
    const Railgun__DedupSpec *dedup =
        answer->stream->spec != NULL ? answer->stream->spec->dedup : NULL;
    bool leaves_out_duplicates =
        dedup != NULL && (dedup->mode == RAILGUN__DEDUP_SPEC__MODE__DEDUP_OPTIONAL ||
                          dedup->mode == RAILGUN__DEDUP_SPEC__MODE__DEDUP_REQUIRED);
    *total += records;
    *may_repeat |= records > (leaves_out_duplicates ? answer->stream->dedup_ids : 0);
    return 0;
}

/* Refuse to import into a stream or topic that may have these records already, and would store them
 * again. Returns 0, or an exit code after printing the error. */
static int check_target(struct ctl *ctl, const char *stream)
{
    const struct partitions *chosen = ctl->partitions;
    uint64_t records = 0;
    bool may_repeat = false;
    int result = count_records(ctl, stream, &records, &may_repeat);
    for (uint32_t i = 1; result == 0 && chosen->is_whole && i < chosen->count; i++) {
        result = count_records(ctl, PARTITION_NAME(chosen->topic, i), &records, &may_repeat);
    }
    if (result == 0 && may_repeat) {
        result = ctl_refuse(RG_ERR_DIFFERS,
                            "stream '%s' has %" PRIu64 " records and does not know the IDs of all: "
                            "it could store records twice. If none of them is from this file, add "
                            "--skip 0. If its first N lines are stored, add --skip N",
                            stream, records);
    }
    return result;
}

static uint64_t given_skip = UINT64_MAX;
static const struct option_spec stream_import_specs[] = {
    {"format", 0, OPTION_CHOICE, &given_format, FORMAT_WORDS, FORMAT_HELP},
    {"skip", 0, OPTION_NUMBER, &given_skip, "N",
     "leave out the first N lines, because they are stored"},
};

static int stream_import(struct ctl *ctl)
{
    const struct partitions *chosen = ctl->partitions;
    struct lines lines = {0};

    const char *path = ctl->argument_count == 2 ? ctl->arguments[1] : "-";
    struct pub pub = {.ctl = ctl,
                      .stream = ctl->arguments[0],
                      .topic = chosen->is_whole ? chosen->topic : NULL,
                      .partitions = chosen->count,
                      .source = strcmp(path, "-") != 0 ? path : NULL,
                      .is_json = given_format == FORMAT_JSONL,
                      .once = true,
                      .is_import = true,
                      .skip = given_skip != UINT64_MAX ? given_skip : 0};
    int result = pub_open(path, &lines);
    if (result != 0) {
        return result;
    }
    lines.is_text = pub.is_json;
    result = given_skip == UINT64_MAX ? check_target(ctl, pub.stream) : 0;
    if (result == 0) {
        result = pub_run(&pub, &(struct rg_expect){0}, &lines);
        uint64_t stored = pub.stored_line != 0 ? pub.stored_line : pub.skip;
        if (pub.unknown > 0) {
            ctl_note("line %" PRIu64 " and the next %" PRIu64 " may be stored. To see the newest "
                     "record: %s",
                     pub.failed_line, pub.unknown - 1,
                     HINT("adminctl read %s --from -1",
                          pub.has_turned ? pub.partition_name : pub.stream));
        }
        if (result != 0 && stored > 0) {
            ctl_note("%" PRIu64 " lines are stored. To continue after them: %s", stored,
                     HINT("adminctl stream import %-s %-s --skip %" PRIu64 " %s %s",
                          pub.is_json ? "" : "--format raw",
                          chosen->is_whole ? "--all-partitions" : "", stored, ctl->arguments[0],
                          path));
        }
    }
    pub_close(&lines);
    return result;
}

const struct command export_commands[] = {
    {.usage = "adminctl stream export NAME [FILE] [options]",
     .summary = "write the records to a file",
     .help = "Write the records of a stream to a new file or to standard output, one a line. "
             "`stream import` reads them.\nWith --format raw, payloads must have no newlines. "
             "The export waits for open transactions as `stream backup` does. If it fails, the "
             "file is named FILE.incomplete-NUMBER.",
     OPTIONS(stream_export_specs),
     PARTITIONS(.runs_once = true, .positions = "from to"),
     .run = stream_export},
    {.usage = "adminctl stream import NAME [FILE] [options]",
     .summary = "publish the records of a file",
     .help =
         "Publish the records of a file, or of standard input, that `stream export` has written. "
         "They get new offsets and times. Each is stored exactly once, even if servers fail.\nIf "
         "the import is interrupted, repeat the command: a stream with dedup.mode optional leaves "
         "out "
         "what it has. For other streams, the error says how to continue.\nIn a whole Kafka "
         "topic, a record goes to the partition that its line names, or else to that of its key.",
     OPTIONS(stream_import_specs),
     PARTITIONS(.runs_once = true),
     .run = stream_import},
    {0},
};
