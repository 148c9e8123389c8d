/* stream import: publishes the records of a file that `stream export` has written. With
 * --keep-times, import_times.h does the work. */
#include <inttypes.h>
#include <string.h>

#include "common/base/hint.h"
#include "common/base/str.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/scan.h"

#include "adminctl/backup/file_format.h"
#include "adminctl/backup/import_times.h"
#include "adminctl/base/command.h"
#include "adminctl/base/partitions.h"
#include "adminctl/base/request.h"
#include "adminctl/messages/pub.h"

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

static unsigned given_format = FORMAT_JSONL;
static uint64_t given_skip = UINT64_MAX;
static bool given_keep_times;
static const char *given_like;
static const struct option_spec stream_import_specs[] = {
    {"format", 0, OPTION_CHOICE, &given_format, FORMAT_WORDS, FORMAT_HELP},
    {"skip", 0, OPTION_NUMBER, &given_skip, "N",
     "leave out the first N lines, because they are stored"},
    {"keep-times", 0, OPTION_FLAG, &given_keep_times, NULL,
     "create the stream, and give each record the time in its field ts_us"},
    {"like", 0, OPTION_TEXT, &given_like, "STREAM",
     "the new stream gets the settings of this stream; default: the default settings"},
};

static int publish_file(struct ctl *ctl, const char *path, struct lines *lines)
{
    const struct partitions *chosen = ctl->partitions;
    struct pub pub = {.ctl = ctl,
                      .stream = ctl->arguments[0],
                      .topic = chosen->is_whole ? chosen->topic : NULL,
                      .partitions = chosen->count,
                      .source = strcmp(path, "-") != 0 ? path : NULL,
                      .is_json = given_format == FORMAT_JSONL,
                      .once = true,
                      .is_import = true,
                      .skip = given_skip != UINT64_MAX ? given_skip : 0};
    int result = given_skip == UINT64_MAX ? check_target(ctl, pub.stream) : 0;
    if (result != 0) {
        return result;
    }
    result = pub_run(&pub, &(struct rg_expect){0}, lines);
    uint64_t stored = pub.stored_line != 0 ? pub.stored_line : pub.skip;
    if (pub.unknown > 0) {
        ctl_note(
            "line %" PRIu64 " and the next %" PRIu64 " may be stored. To see the newest "
            "record: %s",
            pub.failed_line, pub.unknown - 1,
            HINT("adminctl read %s --from -1", pub.has_turned ? pub.partition_name : pub.stream));
    }
    if (result != 0 && stored > 0) {
        ctl_note("%" PRIu64 " lines are stored. To continue after them: %s", stored,
                 HINT("adminctl stream import %-s %-s --skip %" PRIu64 " %s %s",
                      pub.is_json ? "" : "--format raw", chosen->is_whole ? "--all-partitions" : "",
                      stored, ctl->arguments[0], path));
    }
    return result;
}

static int stream_import(struct ctl *ctl)
{
    struct lines lines = {0};
    const char *path = ctl->argument_count == 2 ? ctl->arguments[1] : "-";
    if (given_keep_times && given_format != FORMAT_JSONL) {
        return ctl_usage(
            "stream import: --keep-times needs JSON lines, because raw lines have no times");
    }
    if (given_keep_times && (ctl->partitions->count > 1 || !ctl->partitions->wants_whole)) {
        return ctl_usage("stream import: --keep-times creates a stream without partitions: give a "
                         "new name, and no --partition");
    }
    int result = pub_open(path, &lines);
    if (result != 0) {
        return result;
    }
    lines.is_text = lines.has_json = given_format == FORMAT_JSONL;
    result = given_keep_times ? import_times(ctl, ctl->arguments[0], given_like, path, &lines)
                              : publish_file(ctl, path, &lines);
    pub_close(&lines);
    return result;
}

const struct command import_commands[] = {
    {.usage = "adminctl stream import NAME [FILE] [options]",
     .summary = "publish the records of a file",
     .help =
         "Publish the records of a file, or of standard input, that `stream export` has written. "
         "The output of `kcat -J`, of `rpk topic consume`, and of a `get` in RabbitMQ's management "
         "API works too.\n"
         "The records get new offsets and, by default, new times. Each is stored exactly once, "
         "even if "
         "servers fail.\nIf "
         "the import is interrupted, repeat the command: a stream with dedup.mode optional leaves "
         "out "
         "what it has. For other streams, the error says how to continue.\nIn a whole Kafka "
         "topic, a record goes to the partition that its line names, or else to that of its key.\n"
         "With --keep-times, the stream must not exist yet, and the times must not go backwards. "
         "The stream is closed until it has all records. If the import fails, the stream is "
         "deleted.",
     OPTIONS(stream_import_specs),
     .needs = "like:keep-times",
     .excludes = "keep-times:skip",
     PARTITIONS(.runs_once = true),
     .run = stream_import},
    {0},
};
