/* read, get: print the records of a stream in order, without a group, or the last one of a key. */
#include "adminctl/base/ctl.h"
#include "adminctl/records/format.h"
#include "adminctl/base/options.h"
#include "adminctl/records/printing.h"
#include "common/base/err.h"
#include "common/base/key_filter.h"

#define FORMAT_OPTION(target)                                                                      \
    {                                                                                              \
        "format", 'f', OPTION_TEXT, (target), "TEXT",                                              \
            "%o offset %p payload %t time %k key %i id %h headers %s size; default '%p\\n'"        \
    }

int cmd_read(struct ctl *ctl, int argc, char **argv)
{
    const char *from = "first";
    const char *format = "%p\\n";
    uint64_t count = UINT64_MAX;
    bool follow = false;
    const char *key = NULL;
    struct rg_read_options options = {0};
    const struct option_spec specs[] = {
        {"from", 0, OPTION_TEXT, &from, "WHERE", "where to begin: " CTL_START_FORMS},
        {"count", 'n', OPTION_NUMBER, &count, "N", "at most N records"},
        {"follow", 'F', OPTION_FLAG, &follow, NULL, "at the end, wait for new records"},
        {"filter", 0, OPTION_TEXT, &options.filter, "MATCHERS",
         "only records whose keys match, as in 'eu.*.paid,us.#': * is one word, # any number"},
        {"key", 'k', OPTION_TEXT, &key, "KEY", "only records with exactly this key"},
        {"last-per-key", 0, OPTION_FLAG, &options.last_per_key, NULL,
         "only the newest record of each key"},
        FORMAT_OPTION(&format),
    };
    const struct command_help help = {
        "adminctl read STREAM [--from WHERE] [options]",
        "Print records in order, to the end of the stream. With -o json: one object a line.\nExit "
        "code 1 if not all output could be written."};
    struct options_result args;
    struct rg_start start;
    struct rg_reader *reader = NULL;

    if (!options_read(&help, specs, OPTIONS_COUNT(specs), argc, argv, 1, 1, &args)) {
        return args.exit_code;
    }
    if (ctl_start_parse(from, &start) < 0) {
        return ctl_usage("read: --from is %s, not '%s'", CTL_START_FORMS, from);
    }
    if (format_check(format) != NULL) {
        return ctl_usage("read: --format: %s", format_check(format));
    }
    const char *problem = options.filter != NULL ? key_filter_check(span_of(options.filter)) : NULL;
    if (problem != NULL) {
        return ctl_usage("read: --filter: %s", problem);
    }
    if ((key != NULL && key[0] == 0) || (options.filter != NULL && options.filter[0] == 0)) {
        return ctl_usage("read: --key and --filter must not be empty");
    }
    options.key = (struct rg_bytes){key, key != NULL ? strlen(key) : 0};
    ctl->tells_state = follow;
    int result = ctl_connect(ctl);
    if (result != 0) {
        return result;
    }
    result = rg_reader_open_with(ctl->client, args.arguments[0], start, &options, &reader);
    if (result < 0) {
        return CTL_FAIL_CALL(ctl, result, "cannot read stream '%s'", args.arguments[0]);
    }
    struct printing printing = {.format = format,
                                .json = ctl->format == OUTPUT_JSON,
                                .count = count,
                                .follow = follow,
                                .is_selective =
                                    key != NULL || options.filter != NULL || options.last_per_key};
    result = printing_run(&printing, ctl, reader);
    rg_reader_close(&reader);
    return result;
}

int cmd_get(struct ctl *ctl, int argc, char **argv)
{
    const char *format = "%p\\n";
    const struct option_spec specs[] = {FORMAT_OPTION(&format)};
    const struct command_help help = {
        "adminctl get STREAM KEY [--format TEXT]",
        "Print the newest record with this key. Exit code 3 if the stream has none."};
    struct options_result args;
    struct rg_record *record = NULL;
    LOCAL_BUF(out);

    if (!options_read(&help, specs, OPTIONS_COUNT(specs), argc, argv, 2, 2, &args)) {
        return args.exit_code;
    }
    const char *stream = args.arguments[0];
    const char *key = args.arguments[1];
    if (key[0] == 0) {
        return ctl_usage("get: the key must not be empty");
    }
    if (format_check(format) != NULL) {
        return ctl_usage("get: --format: %s", format_check(format));
    }
    int result = ctl_connect(ctl);
    if (result != 0) {
        return result;
    }
    result = rg_get(ctl->client, stream, (struct rg_bytes){key, strlen(key)}, &record);
    if (result < 0) {
        return ctl_fail_with(result, rg_last_error(ctl->client),
                             result == RG_ERR_QUOTA ? "raise memory.keys in logd.conf" : NULL,
                             "cannot get key '%.200s' of stream '%s'", key, stream);
    }
    if (record == NULL) {
        return ctl_refuse(ERR_NOT_FOUND, "stream '%s' has no record with the key '%.200s'", stream,
                          key);
    }
    if (ctl->format == OUTPUT_JSON) {
        format_json(&out, record);
    } else {
        format_record(&out, format, record);
    }
    result = output_write(buf_span(&out));
    rg_record_free(&record);
    return result != 0 ? CTL_FAILED : CTL_OK;
}
