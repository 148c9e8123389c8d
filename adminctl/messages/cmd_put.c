/* put, del: set or delete the value of a key. */
#include "common/base/err.h"

#include "adminctl/base/command.h"
#include "adminctl/base/partitions.h"
#include "adminctl/records/message.h"

static uint64_t given_offset = UINT64_MAX;
static uint64_t given_ttl_ms = UINT64_MAX;
static const struct option_spec put_specs[] = {
    {"if-offset", 0, OPTION_NUMBER, &given_offset, "OFFSET",
     "only if the key's newest record has this offset; 0: only if the key has no value"},
    {"ttl", 0, OPTION_DURATION, &given_ttl_ms, "TIME",
     "the record expires after this time, and displaces the key's history at once; 0: never"},
};

/* The library has 0 for "not given", and RG_ZERO or RG_ABSENT for 0. */
static uint64_t library_value(uint64_t given)
{
    return given == UINT64_MAX ? 0 : given == 0 ? RG_ZERO : given;
}

static int check_key(struct ctl *ctl)
{
    return ctl->arguments[1][0] == 0 ? ctl_usage("%s: the key must not be empty", ctl->noun) : 0;
}

static int write_key(struct ctl *ctl)
{
    const struct rg_put_options options = {library_value(given_offset),
                                           library_value(given_ttl_ms)};
    const struct partitions *chosen = ctl->partitions;
    bool is_put = strcmp(ctl->noun, "put") == 0;
    bool is_by_key = chosen->is_whole; /* frontd chooses the partition */
    const char *stream = is_by_key ? PARTITION_NAME(chosen->topic, 0) : CURRENT_ADDRESS(ctl);
    struct rg_message message = {.key = message_bytes(ctl->arguments[1])};
    uint64_t offset = 0;
    LOCAL_BUF(input);
    int result = is_put ? message_payload(ctl->arguments[2], &input, &message.payload) : 0;
    if (result < 0) {
        return ctl_fail(ctl, result, NULL, "cannot read standard input");
    }
    result = ctl_connect(ctl);
    if (result != 0) {
        return result;
    }
    result = is_put ? rg_put(ctl->client, stream, &message, &options, &offset)
                    : rg_delete(ctl->client, stream, message.key, &options, &offset);
    if (result < 0) {
        bool must_look = result == ERR_WRONG_OFFSET || result == ERR_TIMEOUT;
        LOCAL_BUF(detail);
        buf_printf(&detail, "%s",
                   result == ERR_WRONG_OFFSET ? "the condition does not hold"
                                              : rg_last_error(ctl->client));
        if (result == ERR_WRONG_OFFSET && offset != RG_ABSENT) {
            buf_printf(&detail, ": the key has offset %llu", (unsigned long long) offset);
        }
        return ctl_fail_with(result, buf_text(&detail),
                             must_look ? "get the key, then decide again" : NULL, "cannot %s",
                             ctl->what);
    }
    const struct rg_place at = is_by_key ? rg_place_of(ctl->client, stream, offset)
                                         : (struct rg_place){chosen->current, offset};
    if (ctl_is_for_person(ctl)) {
        LOCAL_BUF(text);
        buf_printf(&text, "%s in %s", is_put ? "stored" : "deleted", ctl->partitions->topic);
        if (ctl->partitions->count > 1) {
            buf_printf(&text, ", partition %u,", (unsigned) at.partition);
        }
        buf_printf(&text, " at offset %llu\n", (unsigned long long) at.offset);
        return output_write(buf_span(&text)) == ERR_IO ? CTL_FAILED : CTL_OK;
    }
    struct output *out = report_object(ctl);
    output_number(out, "offset", at.offset);
    if (is_by_key) {
        output_number(out, "partition", at.partition);
    }
    return report_end(&out);
}

const struct command put_commands[] = {
    {.usage = "adminctl put STREAM KEY [VALUE] [--if-offset OFFSET] [--ttl TIME]",
     .summary = "set the value of a key",
     .help = "Set the value of a key, and print its offset. Without VALUE, or with -, the value is "
             "all of standard input.\nExit code 4 if the condition does not hold.",
     OPTIONS(put_specs),
     PARTITIONS(.runs_once = true, .offsets = "if-offset", .check = check_key),
     .what = "put key '$2' into stream '$1'",
     .run = write_key},
    {.usage = "adminctl del STREAM KEY [--if-offset OFFSET] [--ttl TIME]",
     .summary = "delete a key",
     .help = "Delete a key by publishing a tombstone, which readers and consumers get.\nExit code "
             "4 if the condition does not hold.",
     OPTIONS(put_specs),
     PARTITIONS(.runs_once = true, .offsets = "if-offset", .check = check_key),
     .what = "delete key '$2' of stream '$1'",
     .run = write_key},
    {0},
};
