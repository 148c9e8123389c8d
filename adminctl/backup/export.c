/* stream export: writes the records of a stream to a file. One record a line: as JSON with the same
 * fields in every line, or only the payload. */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/base/hint.h"
#include "common/base/key_filter.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/scan.h"

#include "adminctl/backup/file_format.h"
#include "adminctl/backup/interleave.h"
#include "adminctl/backup/one_stream.h"
#include "adminctl/backup/transactions.h"
#include "adminctl/base/command.h"
#include "adminctl/base/new_file.h"
#include "adminctl/base/partitions.h"
#include "adminctl/base/position.h"
#include "adminctl/base/request.h"
#include "adminctl/records/message.h"
#include "adminctl/records/printing.h"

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
                     const struct rg_read_options *options, uint64_t *ret_offset)
{
    struct rg_reader *reader = NULL;
    int result = one_stream_ends(ctl, stream, &(uint64_t){0}, ret_offset);
    if (result == RG_OK && to->at == RG_START_OFFSET) {
        *ret_offset = to->value < *ret_offset ? to->value : *ret_offset;
    } else if (result == RG_OK && to->at != RG_START_DEFAULT) {
        result = one_stream_open_with(ctl, stream, *to, options, &reader);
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
    struct rg_read_options options; /* `key` ends with a NUL */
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

/* Say how to export the rest of the same records, after the last one that was written. */
static void put_remedy(struct export_job *self, const char *name, const struct printing *printing)
{
    const char *filter = self->options.filter;
    const char *key = self->options.key.data;
    buf_printf(&self->remedy, ". To continue: %s",
               HINT("adminctl stream export %s %-s %-s %-s %-s --from %" PRIu64 " %-s", name,
                    printing->has_partition ? HINT("--partition %u", printing->partition) : "",
                    self->json ? "" : "--format raw",
                    filter != NULL ? HINT("--filter %s", filter) : "",
                    key != NULL ? HINT("--key %s", key) : "", printing->next,
                    self->to.at != RG_START_DEFAULT ? HINT("--to %" PRIu64, printing->to) : ""));
    if (self->path != NULL) {
        buf_printf(&self->remedy, " %s", HINT(">> %s", or_empty(self->file.incomplete)));
    }
}

static int export_stream(struct export_job *self, struct ctl *ctl, const char *stream,
                         uint32_t partition)
{
    struct printing printing = {.json = self->json,
                                .has_all_fields = true,
                                .is_selective =
                                    self->options.filter != NULL || self->options.key.size != 0,
                                .format = "%p\\n",
                                .count = UINT64_MAX,
                                .wants = self->json ? NULL : fits_in_line,
                                .has_partition = ctl->partitions->is_whole,
                                .partition = partition};
    struct rg_reader *reader = NULL;
    int result = find_stop(ctl, stream, &self->to, &self->options, &printing.to);
    LOCAL_MESSAGE(Railgun__DescribeOk, ok);
    bool is_known = result == RG_OK && ask_describe(ctl, stream, NULL, NULL, &ok) == 0;
    if (self->to.at == RG_START_DEFAULT && (!is_known || displaces_records(ok->stream->spec))) {
        printing.to = UINT64_MAX;
    }
    if (is_known && !self->has_begun && ok->stream->spec != NULL && ok->stream->spec->timers) {
        ctl_note("an export has no waiting timers: `adminctl stream backup` saves them");
    }
    if (result == RG_OK) {
        result = one_stream_open_with(ctl, stream, self->from, &self->options, &reader);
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
        put_remedy(self, printing.has_partition ? ctl->partitions->topic : stream, &printing);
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
    self->topic =
        self->json && ctl->partitions->is_whole ? interleave_new(ctl, &self->options) : NULL;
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
static const char *given_filter;
static const char *given_key;
static const struct option_spec stream_export_specs[] = {
    {"format", 0, OPTION_CHOICE, &given_format, FORMAT_WORDS, FORMAT_HELP},
    {"from", 0, OPTION_TEXT, &given_from, "WHERE", "where to begin: " POSITION_HELP},
    {"to", 0, OPTION_TEXT, &given_to, "WHERE",
     "stop before this place, given as for --from; default: the end of the stream when the "
     "export begins"},
    {"filter", 0, OPTION_TEXT, &given_filter, "MATCHERS",
     "only records whose keys match, as in 'eu.*.paid,us.#': * is one word, # any number"},
    {"key", 'k', OPTION_TEXT, &given_key, "KEY", "only records with exactly this key"},
};

static int stream_export(struct ctl *ctl)
{
    struct export_job self = {.json = given_format == FORMAT_JSONL,
                              .options = {.filter = given_filter, .key = message_bytes(given_key)},
                              .file = {.fd = -1}};

    if (ctl_start_parse(given_from, &self.from) < 0) {
        return ctl_usage("stream export: --from is %s, not '%s'", CTL_START_FORMS, given_from);
    }
    if (given_to != NULL && ctl_start_parse(given_to, &self.to) < 0) {
        return ctl_usage("stream export: --to is %s, not '%s'", CTL_START_FORMS, given_to);
    }
    if ((given_key != NULL && given_key[0] == 0) ||
        (given_filter != NULL && given_filter[0] == 0)) {
        return ctl_usage("stream export: --key and --filter must not be empty");
    }
    const char *problem = given_filter != NULL ? key_filter_check(span_of(given_filter)) : NULL;
    if (problem != NULL) {
        return ctl_usage("stream export: --filter: %s", problem);
    }
    self.path =
        ctl->argument_count == 2 && strcmp(ctl->arguments[1], "-") != 0 ? ctl->arguments[1] : NULL;
    int result = ctl_connect(ctl);
    uint64_t below = self.to.at == RG_START_OFFSET ? self.to.value : UINT64_MAX;
    result = result == 0 ? transactions_await_chosen(ctl, below) : result;
    return result != 0 ? result : export_run(&self, ctl);
}

const struct command export_commands[] = {
    {.usage = "adminctl stream export NAME [FILE] [options]",
     .summary = "write the records to a file",
     .help = "Write the records of a stream to a new file or to standard output, one a line. "
             "Every line has the same fields. `stream import` reads them.\nWith --format raw, "
             "payloads must have no newlines. "
             "The export waits for open transactions as `stream backup` does. If it fails, the "
             "file is named FILE.incomplete-NUMBER.",
     OPTIONS(stream_export_specs),
     PARTITIONS(.runs_once = true, .positions = "from to"),
     .run = stream_export},
    {0},
};
