/* epochs: see the header. If the end of an epoch is not known, it must be too early: the consumer
 * then repeats records, but skips none. */
#include "frontd/kafka/core/epochs.h"

#include "common/wire/catalog.view.h"

#include "frontd/kafka/core/partitions.h"
#include "frontd/kafka/core/private.h"

enum { YEAR_2020_S = 1577836800 };

/* A restored stream is a new one, so its epochs are above those of the lost stream. */
static int64_t first_epoch(const struct catalog_stream *stream)
{
    int64_t seconds = (int64_t) (stream->created_us / 1000000) - YEAR_2020_S;
    return seconds > 0 && seconds < INT32_MAX - UINT16_MAX ? seconds : 1;
}

static struct catalog_repair_view repair_of(const struct catalog_stream *stream)
{
    return catalog_repair_view(catalog_stream_view(stream->message).repair);
}

int64_t kafka_epoch(const struct catalog_stream *stream)
{
    return first_epoch(stream) + (int64_t) repair_of(stream).count;
}

/* This node may not have heard of the last repair yet. Higher epochs never come: they were those of
 * a younger stream, whose name an undeleted one has taken back. */
static bool is_next_epoch(const struct kafka_partition *partition, int64_t epoch)
{
    return epoch == partition->epoch + 1;
}

bool kafka_check_epoch(struct kafka_partition *partition)
{
    if (is_next_epoch(partition, partition->client_epoch)) {
        partition->error = KAFKA_UNKNOWN_LEADER_EPOCH;
    }
    return partition->error == KAFKA_OK;
}

int64_t kafka_continued_at(const struct catalog_stream *stream)
{
    struct catalog_repair_view repair = repair_of(stream);
    return repair.count != 0 ? (int64_t) repair.lost_from - 1
                             : (int64_t) stream_spec_view(stream->spec).restored_end - 1;
}

int64_t kafka_epoch_end(const struct catalog_stream *stream, int64_t epoch)
{
    int64_t repairs = (int64_t) repair_of(stream).count;
    int64_t present = kafka_epoch(stream);
    if ((epoch < KAFKA_EPOCH_OWN_MIN && epoch < first_epoch(stream)) || epoch >= present) {
        return INT64_MAX;
    }
    bool is_previous = repairs == 0 || epoch == present - 1;
    return is_previous && kafka_continued_at(stream) > 0 ? kafka_continued_at(stream) : 0;
}

/* --- OffsetForLeaderEpoch --- */

static void on_end_known(struct kafka_call *call, void *ud, const struct gateway_answer *answer)
{
    struct kafka_partition *partition = ud;
    int64_t end = kafka_offset_in(answer, read_ok_view(answer->body).end_offset);
    (void) call;
    partition->error = kafka_error_of(answer->error);
    partition->offset = end < partition->offset ? end : partition->offset;
}

static void write_end(struct kafka_call *call, struct kafka_partition *partition)
{
    KAFKA_WRITE(&call->out,
                PUT(I32, partition->offset >= 0 ? partition->wanted_epoch : -1, .since = 1),
                PUT(I64, partition->offset));
}

static void ends_reply(struct kafka_call *call)
{
    KAFKA_WRITE(&call->out, PUT(I32, 0, .since = 2));
    kafka_partitions_write(call->state, call, write_end);
    kafka_reply(call);
}

static void read_epoch(struct kafka_call *call, struct kafka_partition *partition)
{
    KAFKA_READ(&call->in, GET(I32, &partition->client_epoch, .since = 2),
               GET(I32, &partition->wanted_epoch));
}

void kafka_offset_for_epoch(struct kafka_call *call)
{
    KAFKA_READ(&call->in, SKIP(I32, .since = 3));
    struct kafka_partitions *partitions = kafka_partitions_for(call, read_epoch);
    partitions->has_error_first = true;
    for (size_t i = 0; i < partitions->count && !call->in.is_bad; i++) {
        struct kafka_partition *partition = &partitions->all[i];
        const struct catalog_stream *stream = kafka_partition_begin(partitions, call, partition);
        if (stream != NULL && kafka_check_epoch(partition)) {
            int64_t wanted = partition->wanted_epoch;
            bool is_unknown = wanted < 0 || is_next_epoch(partition, wanted);
            partition->offset = is_unknown ? -1 : kafka_epoch_end(stream, wanted);
            kafka_partition_ask_ends(call, partition, on_end_known);
        }
    }
    kafka_then(call, ends_reply);
}
