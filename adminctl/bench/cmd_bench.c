/* bench: the command: options, checks and results. The benchmarks are in bench_*.c. */
#include <stdio.h>
#include <string.h>

#include "common/base/key_filter.h"

#include "adminctl/base/command.h"
#include "adminctl/bench/bench.h"

enum {
    EPHEMERAL_INFLIGHT_BYTES = 1 << 20,
    EPHEMERAL_INFLIGHT_MIN = 16,
};
enum {
    BATCH_DEFAULT = 520, /* a multiple of BENCH_FILLERS, so that payloads can be reused */
    BATCH_DEFAULT_BYTES = 2 << 20,
    BATCH_BYTES_MAX = 48 << 20
};
#define BATCH_BY_SIZE    UINT64_MAX
#define INFLIGHT_OF_WORK UINT64_MAX

static int show(struct ctl *ctl, const struct bench_result *result)
{
    double seconds = (double) (result->seconds_us > 0 ? result->seconds_us : 1) / 1e6;
    struct output *out = report_object(ctl);
    output_text(out, "work", span_of(result->work));
    output_number(out, "count", result->count);
    output_real(out, "seconds", seconds, 6);
    uint64_t done = result->lost < result->count ? result->count - result->lost : 0;
    output_real(out, "msgs_per_s", (double) done / seconds, 0);
    output_real(out, "mb_per_s", (double) result->bytes / seconds / 1e6, 2);
    output_real(out, "p50_us", result->p50_us, 2);
    output_real(out, "p99_us", result->p99_us, 2);
    output_number(out, "lost", result->lost);
    output_number(out, "out_of_order", result->out_of_order);
    output_number(out, "duplicates", result->duplicates);
    output_number(out, "corrupt", result->corrupt);
    if (result->delivered > 0) {
        output_number(out, "delivered", result->delivered);
        output_real(out, "delivered_per_s", (double) result->delivered / seconds, 0);
    }
    if (output_finish(&out) < 0) {
        return CTL_FAILED;
    }
    if (result->lost + result->out_of_order + result->duplicates + result->corrupt > 0) {
        (void) fprintf(stderr,
                       "adminctl: bench %s: the result is WRONG: see lost, out_of_order, "
                       "duplicates, corrupt\n",
                       result->work);
        return CTL_FAILED;
    }
    return CTL_OK;
}

typedef int work_fn(struct ctl *ctl, const struct bench_options *options,
                    struct bench_result *ret_result);

static const struct work {
    const char *name;
    work_fn *run;
    uint64_t inflight; /* default of --inflight */
} works[] = {
    {"publish", bench_publish, 65536},   {"consume", bench_consume, 65536},
    {"read", bench_read, 65536},         {"ephemeral", bench_ephemeral, 8192},
    {"request", bench_request, 1},       {"keyed", bench_keyed, 65536},
    {"filtered", bench_filtered, 65536}, {"commit", bench_commit, 65536},
};

static const struct work *work_find(const char *name)
{
    for (size_t i = 0; i < sizeof(works) / sizeof(works[0]); i++) {
        if (strcmp(works[i].name, name) == 0) {
            return &works[i];
        }
    }
    return NULL;
}

/* The default number of messages in flight. For ephemeral messages the speed depends on the bytes
 * in flight, so the number is lower if they are large. */
static uint64_t inflight_of(const struct work *work, const struct bench_options *bench)
{
    uint64_t fit = EPHEMERAL_INFLIGHT_BYTES / (bench->size > 0 ? bench->size : 1);
    if (work->run != bench_ephemeral || fit >= work->inflight) {
        return work->inflight;
    }
    return fit > EPHEMERAL_INFLIGHT_MIN ? fit : EPHEMERAL_INFLIGHT_MIN;
}

static const char *check_keys(const struct work *work, const struct bench_options *bench)
{
    bool needs_keys = work->run == bench_keyed || work->run == bench_filtered || bench->blocked;
    if (bench->keys > 10000000 || (needs_keys && bench->keys == 0)) {
        return "--keys is between 1 and 10,000,000";
    }
    if (bench->keys > 0 && (bench->streams > 1 || bench->members > 1)) {
        return "--keys needs a single stream and a single member";
    }
    return key_filter_check(span_of(bench->filter));
}

/* Check the options. Returns NULL, or what is wrong. */
static const char *check(struct bench_options *bench)
{
    if (bench->size < BENCH_PAYLOAD_MIN || bench->size > 1 << 20) {
        return "--size is between 16 and 1M";
    }
    if (bench->batch == BATCH_BY_SIZE) {
        uint64_t fit = BATCH_DEFAULT_BYTES / bench->size;
        bench->batch = fit < BATCH_DEFAULT ? fit : BATCH_DEFAULT;
    }
    if (bench->batch == 0 || bench->batch > 65536 || bench->streams == 0 ||
        bench->streams > 1000000 || bench->inflight == 0 || bench->inflight > 16 << 20 ||
        bench->count == 0) {
        return "--batch is between 1 and 65,536, --streams between 1 and 1,000,000, --inflight "
               "and --count above 0";
    }
    if (bench->batch * bench->size > BATCH_BYTES_MAX) {
        return "a batch can have at most 48 MiB: reduce --batch or --size";
    }
    if (bench->members == 0 || bench->members > 1000 ||
        (bench->members > 1 && bench->streams > 1)) {
        return "--members is between 1 and 1,000, and needs a single stream";
    }
    if (bench->subs == 0 || bench->subs > 10000 || bench->topics == 0 || bench->topics > 10000000 ||
        bench->groups > bench->subs) {
        return "--subs is between 1 and 10,000, --topics between 1 and 10,000,000, --groups at "
               "most --subs";
    }
    if (bench->topics > 1 && (bench->groups > 0 || bench->topics < bench->subs)) {
        return "--topics cannot be combined with --groups, and is at least --subs";
    }
    return NULL;
}

/* Fill in the defaults, and check the options. Returns 0, or CTL_USAGE after printing why. */
static int complete(const struct work *work, struct bench_options *bench)
{
    if (bench->inflight == INFLIGHT_OF_WORK) {
        bench->inflight = inflight_of(work, bench);
    }
    if (work->run == bench_ephemeral && bench->batch != BATCH_BY_SIZE &&
        bench->batch > bench->inflight) {
        return ctl_usage("bench: --batch is at most --inflight");
    }
    /* With several streams, consume and read must find the batch size that publish has used. */
    bool may_shrink =
        work->run == bench_ephemeral ||
        (work->run == bench_publish && bench->batch == BATCH_BY_SIZE && bench->streams == 1);
    const char *problem = check(bench);
    problem = problem != NULL ? problem : check_keys(work, bench);
    if (problem == NULL && may_shrink && bench->batch > bench->inflight) {
        bench->batch = bench->inflight;
    }
    if (work->run == bench_commit && bench->streams > 1) {
        problem = "commit needs a single stream";
    }
    if (problem != NULL) {
        return ctl_usage("bench: %s", problem);
    }
    return 0;
}

static struct bench_options given_bench = {.group = "bench",
                                           .filter = "",
                                           .count = 1000000,
                                           .size = 100,
                                           .inflight = INFLIGHT_OF_WORK,
                                           .batch = BATCH_BY_SIZE,
                                           .streams = 1,
                                           .members = 1,
                                           .subs = 1,
                                           .topics = 1};
static bool given_json;
static const struct option_spec bench_specs[] = {
    {"count", 'n', OPTION_NUMBER, &given_bench.count, "N", "records (default 1,000,000)"},
    {"size", 0, OPTION_SIZE, &given_bench.size, "BYTES", "payload size, at least 16 (default 100)"},
    {"inflight", 0, OPTION_NUMBER, &given_bench.inflight, "N",
     "records in flight at the same time (default 65,536; ephemeral: 8,192 or 1 MiB; request: "
     "1)"},
    {"batch", 0, OPTION_NUMBER, &given_bench.batch, "N",
     "records in a publish request (default 520, fewer if they are over 2 MiB)"},
    {"streams", 0, OPTION_NUMBER, &given_bench.streams, "N",
     "spread batches over STREAM-0 .. STREAM-(N-1)"},
    {"group", 'g', OPTION_TEXT, &given_bench.group, "GROUP",
     "group to consume with (default bench)"},
    {"members", 0, OPTION_NUMBER, &given_bench.members, "N", "consumers of the group (default 1)"},
    {"ids", 0, OPTION_FLAG, &given_bench.ids, NULL, "give each record a random 16-byte id"},
    {"keys", 0, OPTION_NUMBER, &given_bench.keys, "N",
     "give each record a random one of the keys k.(n % 100).n, for n below N"},
    {"blocked", 0, OPTION_FLAG, &given_bench.blocked, NULL,
     "every tenth record has one more key, which always fails"},
    {"filter", 0, OPTION_TEXT, &given_bench.filter, "MATCHERS",
     "the filter of the group (default: keyed has none; filtered has k.7.*)"},
    {"subs", 0, OPTION_NUMBER, &given_bench.subs, "N",
     "ephemeral: subscribers; each gets every message (default 1)"},
    {"topics", 0, OPTION_NUMBER, &given_bench.topics, "N",
     "ephemeral: spread messages over N topics; subscriber i has the wildcard STREAM.i.*"},
    {"groups", 0, OPTION_NUMBER, &given_bench.groups, "N",
     "ephemeral: divide the subscribers among N groups"},
    {"json", 0, OPTION_FLAG, &given_json, NULL, "print the result as one JSON object (as -o json)"},
};

static int cmd_bench(struct ctl *ctl)
{
    struct bench_result result = {0};

    const struct work *work = work_find(ctl->arguments[0]);
    if (work == NULL) {
        return ctl_usage("bench: choose publish, consume, keyed, filtered, commit, read, ephemeral "
                         "or request, not '%s'",
                         ctl->arguments[0]);
    }
    given_bench.stream = ctl->arguments[1];
    if (work->run == bench_filtered && given_bench.filter[0] == '\0') {
        given_bench.filter = "k.7.*";
    }
    if (complete(work, &given_bench) != 0) {
        return CTL_USAGE;
    }
    ctl->format = given_json ? OUTPUT_JSON : ctl->format;
    int error = ctl_connect(ctl);
    if (error != 0) {
        return error;
    }
    error = work->run(ctl, &given_bench, &result);
    if (error < 0) {
        return CTL_FAIL_CALL(ctl, error, "bench %s ended after %llu records", work->name,
                             (unsigned long long) (result.count - result.lost));
    }
    return show(ctl, &result);
}

const struct command bench_commands[] = {
    {.usage = "adminctl bench publish|consume|keyed|filtered|commit|read|ephemeral|request STREAM "
              "[options]",
     .summary = "measure publishing, consuming, reading, ephemeral messages, requests",
     .help = "Measure speed, and check the count, order and payload of all records. publish "
             "creates its streams. consume, commit and read expect new streams, filled by a "
             "publish with the same --count, --size, --batch and --streams; keyed and filtered "
             "also need the same --keys and --blocked. commit copies STREAM to STREAM.copy with "
             "transactions. ephemeral and request use STREAM as the topic.",
     OPTIONS(bench_specs),
     .run = cmd_bench},
    {0},
};
