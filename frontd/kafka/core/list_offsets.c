/* list_offsets: ListOffsets. A search by time sends Reads until one has the record; each takes logd
 * only a moment. Must never answer with another record because the search is long. */
#include "frontd/kafka/core/private.h"

#include "frontd/kafka/core/epochs.h"
#include "frontd/kafka/core/needs.h"
#include "frontd/kafka/core/partitions.h"
#include "frontd/kafka/core/records.h"

enum {
    SEARCH_PAGE_BYTES = 64 << 10,
    /* instead of a time: */
    TIME_END = -1,
    TIME_FIRST = -2,
    TIME_HIGHEST = -3,
    TIME_FIRST_LOCAL = -4,
    TIME_LAST_TIERED = -5,
    TIME_FIRST_TO_UPLOAD = -6,
};

static kafka_answer_fn on_searched;

/* Begin or continue the search. `at` and `from` are as in kafka_partition_ask. */
static void search(struct kafka_call *call, struct kafka_partition *partition, unsigned at,
                   uint64_t from)
{
    bool is_highest = partition->wanted_ms == TIME_HIGHEST;
    const struct catalog_stream *stream = kafka_partition_begin(call->state, call, partition);
    if (stream == NULL) {
        return;
    }
    if (!kafka_allows(call, NEED_SEARCH, stream->name)) {
        partition->error = KAFKA_TOPIC_AUTHORIZATION_FAILED;
        return;
    }
    /* If a topic began with LogAppendTime and has changed, neither search of logd fits all its
     * records, so they are read. */
    if (partition->has_append_time && !partition->has_mixed_times && at == AT(FIRST)) {
        at = is_highest ? AT(LAST_N) : AT(TIMESTAMP);
        from = is_highest ? 1 : min_u64((uint64_t) partition->wanted_ms, INT64_MAX / 1000) * 1000;
    } else if (!partition->has_append_time) {
        pb_append_varint(&call->kafka->scratch, is_highest ? READ__HIGHEST : READ__REACHES_MS,
                         is_highest ? 1 : (uint64_t) partition->wanted_ms);
    }
    struct span read = kafka_partition_read(call, partition, at, from, SEARCH_PAGE_BYTES);
    kafka_ask_as_server(call, BODY(READ), read, on_searched, partition);
}

/* Look for the wanted time in a page of records, and ask for the next page if it is not there. */
static void on_searched(struct kafka_call *call, void *ud, const struct gateway_answer *answer)
{
    struct read_ok_view ok = read_ok_view(answer->body);
    struct kafka_partition *partition = ud;
    struct kafka_page page =
        kafka_page_make(answer->body, answer->batch, partition->has_append_time);
    struct batch_record record;
    bool is_highest = partition->wanted_ms == TIME_HIGHEST;
    if (answer->error != 0) { /* if retention has overtaken the search, the client retries */
        partition->error = answer->error == ERR_OUT_OF_RANGE ? KAFKA_NOT_LEADER_OR_FOLLOWER
                                                             : kafka_error_of(answer->error);
        return;
    }
    partition->end_offset = kafka_offset_in(answer, ok.end_offset);
    for (int64_t time_ms = 0; kafka_page_next(&page, &record, &time_ms);) {
        if (is_highest ? time_ms > partition->time_ms : time_ms >= partition->wanted_ms) {
            partition->offset = page.offset;
            partition->time_ms = time_ms;
            if (!is_highest) {
                return;
            }
        }
    }
    uint64_t next = ok.next_offset;
    if (is_highest && partition->has_append_time && !partition->has_mixed_times &&
        page.count != 0) {
        partition->wanted_ms = partition->time_ms; /* earlier records may have this time, too */
        search(call, partition, AT(FIRST), 0);
    } else if ((int64_t) next <= partition->end_offset) {
        bool remembers = ok.filtered; /* how far it is */
        search(call, partition, remembers ? AT(FIRST) : AT(OFFSET), next);
    }
}

/* A consumer that a restore has left beyond the end asks for the end next. It must not skip the
 * records that were stored since the restore. */
static void on_offsets(struct kafka_call *call, void *ud, const struct gateway_answer *answer)
{
    struct read_ok_view ok = read_ok_view(answer->body);
    struct kafka_partition *partition = ud;
    const struct catalog_stream *stream =
        answer->error == 0 ? kafka_partition_begin(call->state, call, partition) : NULL;
    struct hash64 *beyond = open_call_of(call)->client->beyond;
    int64_t first = kafka_offset_in(answer, ok.first_offset);
    int64_t end = kafka_offset_in(answer, ok.end_offset);
    int64_t continued = stream != NULL ? kafka_continued_at(stream) : -1;
    if (continued >= 0 && hash64_remove(beyond, stream->log_group) != NULL && continued < end) {
        end = continued > first ? continued : first;
    }
    partition->error = kafka_error_of(answer->error);
    partition->offset = partition->wanted_ms == TIME_END ? end : first;
}

/* Version 0 has a list of offsets. Its clients want one to read from, also for a late time. */
static void write_old_offset(struct kafka_call *call, struct kafka_partition *partition)
{
    bool has_one = partition->error == KAFKA_OK && partition->offsets_max > 0;
    KAFKA_WRITE(&call->out, PUT(I16, partition->error), PUT(ARRAY, has_one));
    if (has_one) {
        KAFKA_WRITE(&call->out,
                    PUT(I64, partition->offset >= 0 ? partition->offset : partition->end_offset));
    }
}

static void write_offset(struct kafka_call *call, struct kafka_partition *partition)
{
    bool is_ok = partition->error == KAFKA_OK;
    KAFKA_WRITE(&call->out, PUT(I16, partition->error), PUT(I64, is_ok ? partition->time_ms : -1),
                PUT(I64, is_ok ? partition->offset : -1),
                PUT(I32, is_ok && partition->offset >= 0 ? partition->epoch : -1, .since = 4));
}

static void offsets_reply(struct kafka_call *call)
{
    KAFKA_WRITE(&call->out, PUT(I32, 0, .since = 2));
    kafka_partitions_write(call->state, call,
                           call->in.version == 0 ? write_old_offset : write_offset);
    kafka_reply(call);
}

static void read_time(struct kafka_call *call, struct kafka_partition *partition)
{
    KAFKA_READ(&call->in, GET(I32, &partition->client_epoch, .since = 4),
               GET(I64, &partition->wanted_ms), GET(I32, &partition->offsets_max, .before = 1));
    int version = call->in.version;
    int64_t lowest = version >= 11  ? TIME_FIRST_TO_UPLOAD
                     : version >= 9 ? TIME_LAST_TIERED
                     : version == 8 ? TIME_FIRST_LOCAL
                                    : TIME_HIGHEST;
    if (partition->wanted_ms < lowest) {
        partition->error = KAFKA_UNSUPPORTED_VERSION;
    }
}

void kafka_list_offsets(struct kafka_call *call)
{
    int64_t isolation = 0;
    KAFKA_READ(&call->in, SKIP(I32), GET(I8, &isolation, .since = 2));
    struct kafka_partitions *partitions = kafka_partitions_for(call, read_time);
    for (size_t i = 0; i < partitions->count && !call->in.is_bad; i++) {
        struct kafka_partition *partition = &partitions->all[i];
        partition->is_committed = isolation != 0;
        if (partition->error != KAFKA_OK ||
            kafka_partition_begin(partitions, call, partition) == NULL ||
            !kafka_check_epoch(partition)) {
            continue;
        }
        if (partition->wanted_ms >= 0 || partition->wanted_ms == TIME_HIGHEST) {
            search(call, partition, AT(FIRST), 0);
        } else if (partition->wanted_ms >= TIME_FIRST_LOCAL) { /* to clients, all is local */
            kafka_partition_ask_ends(call, partition, on_offsets);
        }
    }
    kafka_then(call, offsets_reply);
}
