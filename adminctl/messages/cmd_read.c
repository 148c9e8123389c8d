/* read, keys, get: print the records of a stream without a group, its keys, or a key's value. */
#include "common/base/err.h"
#include "common/base/hash.h"
#include "common/base/key_filter.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/base/str.h"

#include "adminctl/base/command.h"
#include "adminctl/base/partitions.h"
#include "adminctl/base/position.h"
#include "adminctl/messages/reading.h"
#include "adminctl/records/format.h"
#include "adminctl/records/message.h"
#include "adminctl/spec/stored.h"

#define FORMAT_OPTION(target)                                                                      \
    {                                                                                              \
        "format", 'f', OPTION_TEXT, (target), "TEXT",                                              \
            "%o offset %p payload %t time %k key %i id %h headers %s size %d put or del "          \
            "%K key with control bytes as \\xNN %P partition; "                                    \
            "default '%p\\n'"                                                                      \
    }

static const char *given_from = "first";
static const char *given_to;
static uint64_t given_count = UINT64_MAX;
static bool given_follow;
static bool given_newest_first;
static const char *given_stream_id;
static struct rg_read_options given_options;
static const char *given_key;
static const char *given_grep;
static const char *given_format = "%p\\n";
static const struct option_spec read_specs[] = {
    {"from", 0, OPTION_TEXT, &given_from, "WHERE", "where to begin: " POSITION_HELP},
    {"to", 0, OPTION_TEXT, &given_to, "WHERE", "stop before this place, in the same forms"},
    {"stream-id", 0, OPTION_TEXT, &given_stream_id, "ID",
     "fail if the stream has another ID; give it with an offset that you have saved"},
    {"count", 'n', OPTION_NUMBER, &given_count, "N", "at most N records"},
    {"follow", 'F', OPTION_FLAG, &given_follow, NULL, "at the end, wait for new records"},
    {"filter", 0, OPTION_TEXT, &given_options.filter, "MATCHERS",
     "only records whose keys match, as in 'eu.*.paid,us.#': * is one word, # any number"},
    {"key", 'k', OPTION_TEXT, &given_key, "KEY", "only records with exactly this key"},
    {"grep", 0, OPTION_TEXT, &given_grep, "TEXT",
     "only records with this text in their payload, key, ID, or the value of a header"},
    {"last-per-key", 0, OPTION_FLAG, &given_options.last_per_key, NULL,
     "only the newest record of each key; with --to, not of keys updated later"},
    {"newest-first", 0, OPTION_FLAG, &given_newest_first, NULL,
     "with --key: in reverse order; --from -N or --count N chooses the last N"},
    FORMAT_OPTION(&given_format),
};

static struct hash *listed; /* the keys that `keys` has printed; NULL in other commands */

static struct reading reading;

/* A key that changes during the read comes again. */
static bool is_new_key(const struct rg_record *record)
{
    if (rg_record_is_null(record) ||
        hash_get(listed, span_make(record->key.data, record->key.size)) != NULL) {
        return false;
    }
    void *key = mem_copy(record->key.data, record->key.size);
    return hash_put(listed, span_make(key, record->key.size), key) == NULL;
}

static bool has_text(struct rg_bytes bytes)
{
    return bytes.size != 0 &&
           memmem(bytes.data, bytes.size, given_grep, strlen(given_grep)) != NULL;
}

static bool is_grepped(const struct rg_record *record)
{
    bool has = has_text(record->payload) || has_text(record->key) || has_text(record->id);
    struct rg_header header;
    for (size_t cursor = 0; !has && rg_record_header(record, &cursor, &header);) {
        has = has_text(header.value);
    }
    return has;
}

/* In a table, a value means little without its key. Errors are left to the reader. */
static bool shows_keys(struct ctl *ctl)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, ok);
    if (ctl_is_for_person(ctl) && listed == NULL && !options_has(span_of("format"))) {
        ok = stored_peek(ctl, ctl->arguments[0], NULL);
    }
    return ok != NULL && ok->stream->spec->table;
}

static bool is_before_end(const struct rg_record *record)
{
    return record->ts_us < reading.to.value && (given_grep == NULL || is_grepped(record));
}

/* A key can have records in several partitions, and only frontd finds the newest of them. */
static int read_last_of_topic(struct ctl *ctl)
{
    const char *topic = ctl->partitions->topic;
    struct rg_reader *reader = NULL;
    if (reading.to.at == RG_START_TIME) {
        reading.printing.wants = is_before_end;
    } else if (reading.to.at != RG_START_DEFAULT && reading.to.at != RG_START_LATEST) {
        return ctl_usage("read: with --last-per-key, give --to a time, or add --partition N");
    }
    int error = rg_reader_open_with(ctl->client, topic, reading.from, &reading.options, &reader);
    if (error < 0) {
        return CTL_FAIL_CALL(ctl, error, "cannot read stream '%s'", topic);
    }
    reading.printing.topic = topic;
    reading.printing.has_partition = true;
    int result = printing_run(&reading.printing, ctl, reader);
    rg_reader_close(&reader);
    return result;
}

static int read_newest_first(struct ctl *ctl)
{
    struct printing *printing = &reading.printing;
    struct rg_records records = {0};
    uint64_t count =
        min_u64(given_count, reading.from.at == RG_START_LAST_N ? reading.from.value : UINT64_MAX);
    int error = count != 0
                    ? rg_history(ctl->client, CURRENT_ADDRESS(ctl), reading.stream_id,
                                 given_options.key, count != UINT64_MAX ? count : 0, &records)
                    : 0;
    if (error < 0) {
        return CTL_FAIL_CALL(ctl, error, "cannot read stream '%s'", ctl->arguments[0]);
    }
    for (size_t i = 0; i < records.count; i++) {
        bool is_null = printing->null_format != NULL && rg_record_is_null(records.items[i]);
        const char *format = is_null ? printing->null_format : printing->format;
        format_record_in(&printing->out, printing->json ? NULL : format, records.items[i],
                         ctl->partitions->count > 1 ? &ctl->partitions->current : NULL);
    }
    rg_records_free(&records);
    printing_flush(printing, 0);
    buf_release(&printing->out);
    return output_is_lost() ? CTL_FAILED : CTL_OK;
}

static int cmd_read(struct ctl *ctl)
{
    static struct uuid stream_id;
    if (message_stream_id(given_stream_id, &stream_id, &reading.stream_id) != 0) {
        return CTL_USAGE;
    }
    if (ctl_start_parse(given_from, &reading.from) < 0) {
        return ctl_usage("read: --from is %s, not '%s'", CTL_START_FORMS, given_from);
    }
    if (given_to != NULL && ctl_start_parse(given_to, &reading.to) < 0) {
        return ctl_usage("read: --to is %s, not '%s'", CTL_START_FORMS, given_to);
    }
    if (given_to != NULL && given_follow && reading.to.at != RG_START_OFFSET) {
        return ctl_usage("read: with --follow, --to must be an offset");
    }
    if (given_newest_first && reading.from.at != RG_START_FIRST &&
        reading.from.at != RG_START_LAST_N) {
        return ctl_usage("read: with --newest-first, --from must be -N");
    }
    if (format_check(given_format) != NULL) {
        return ctl_usage("read: --format: %s", format_check(given_format));
    }
    const char *problem =
        given_options.filter != NULL ? key_filter_check(span_of(given_options.filter)) : NULL;
    if (problem != NULL) {
        return ctl_usage("read: --filter: %s", problem);
    }
    if ((given_key != NULL && given_key[0] == 0) ||
        (given_options.filter != NULL && given_options.filter[0] == 0) ||
        (given_grep != NULL && given_grep[0] == 0)) {
        return ctl_usage("read: --key, --filter and --grep must not be empty");
    }
    given_options.key = (struct rg_bytes){given_key, given_key != NULL ? strlen(given_key) : 0};
    ctl->tells_state = given_follow;
    int result = ctl_connect(ctl);
    if (result != 0) {
        return result;
    }
    reading.options = given_options;
    reading.printing =
        (struct printing){.format = given_format,
                          .json = ctl->format == OUTPUT_JSON,
                          .count = given_count,
                          .follow = given_follow,
                          .wants = listed != NULL       ? is_new_key
                                   : given_grep != NULL ? is_grepped
                                                        : NULL,
                          .is_selective = given_key != NULL || given_options.filter != NULL ||
                                          given_options.last_per_key};
    if (shows_keys(ctl)) {
        reading.printing.format = "%K\\t%p\\n";
        reading.printing.null_format = "%K\\t(deleted)\\n";
    }
    if (given_newest_first) {
        return read_newest_first(ctl);
    }
    return given_options.last_per_key && ctl->partitions->is_whole ? read_last_of_topic(ctl)
                                                                   : reading_run(&reading, ctl);
}

static int cmd_keys(struct ctl *ctl)
{
    listed = hash_new(); /* it ends with the process */
    given_options = (struct rg_read_options){.filter = ctl->arguments[1], .last_per_key = true};
    given_format = "%K\\n";
    return cmd_read(ctl);
}

static const struct option_spec get_specs[] = {FORMAT_OPTION(&given_format)};

static int cmd_get(struct ctl *ctl)
{
    LOCAL_BUF(out);

    const char *stream = ctl->arguments[0];
    const char *key = ctl->arguments[1];
    if (key[0] == 0) {
        return ctl_usage("get: the key must not be empty");
    }
    if (format_check(given_format) != NULL) {
        return ctl_usage("get: --format: %s", format_check(given_format));
    }
    int result = ctl_connect(ctl);
    if (result != 0) {
        return result;
    }
    const struct partitions *chosen = ctl->partitions;
    const char *name = chosen->is_whole ? PARTITION_NAME(chosen->topic, 0) : CURRENT_ADDRESS(ctl);
    struct rg_record *record = NULL;
    int error = rg_get(ctl->client, name, (struct rg_bytes){key, strlen(key)}, &record);
    const char *what = STR_FORMAT(512, "get key '%.200s' of stream '%s'", key, stream);
    if (error == RG_ERR_QUOTA) {
        return ctl_fail_with(error, rg_last_error(ctl->client), "raise memory.keys in logd.conf",
                             "cannot %s", what);
    }
    if (error < 0) {
        return CTL_FAIL_CALL(ctl, error, "cannot %s", what);
    }
    if (record == NULL) {
        return ctl_refuse(ERR_NOT_FOUND, "stream '%s' has no record with the key '%.200s'", stream,
                          key);
    }
    struct rg_place at = chosen->is_whole ? rg_place_of(ctl->client, name, record->offset)
                                          : (struct rg_place){chosen->current, record->offset};
    record->offset = at.offset;
    format_record_in(&out, ctl->format == OUTPUT_JSON ? NULL : given_format, record,
                     chosen->count > 1 ? &at.partition : NULL);
    rg_record_free(&record);
    return output_write(buf_span(&out)) != 0 ? CTL_FAILED : CTL_OK;
}

const struct command read_commands[] = {
    {.usage = "adminctl read STREAM [--from WHERE] [--to WHERE] [options]",
     .summary = "print the records of a stream in order, without a group",
     .help = "Print records in order, to the end of the stream. With -o json: one object a "
             "line. At a terminal, a table's records have their keys. A Kafka topic comes one "
             "partition after the other, and -N counts in each.\nExit code 1 if not all output "
             "could be written.",
     OPTIONS(read_specs),
     .needs = "newest-first:key",
     .excludes = "format:json newest-first:to,follow,filter,grep,last-per-key",
     PARTITIONS(.runs_once = true, .offsets = "stream-id newest-first", .positions = "from to"),
     .run = cmd_read},
    {.usage = "adminctl get STREAM KEY [--format TEXT]",
     .summary = "print the newest record of a key",
     .help = "Print the newest record with this key. Exit code 3 if the stream has none, or if "
             "the key was deleted from a table.",
     OPTIONS(get_specs),
     .excludes = "format:json",
     PARTITIONS(.runs_once = true),
     .run = cmd_get},
    {.usage = "adminctl keys STREAM [FILTER]",
     .summary = "list the keys that have a value",
     .help = "Print each key that has a value, in the order of their last changes. FILTER is like "
             "'eu.*.paid,us.#'. Control bytes are printed as \\xNN.\nWith -o json: their records, "
             "one object a line.",
     PARTITIONS(.runs_once = true),
     .run = cmd_keys},
    {0},
};
