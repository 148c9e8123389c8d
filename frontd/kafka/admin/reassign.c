/* reassign: the requests about reassignments and elections. The cluster decides where replicas and
 * leaders are, so a reassignment only notes the brokers, and may raise the number of replicas. */
#include "frontd/kafka/admin/private.h"

#include "common/wire/fields.h"

#include "frontd/kafka/core/brokers.h"
#include "frontd/kafka/core/replicas.h"

/* --- AlterPartitionReassignments --- */

/* The state of a partition: what the client wants for it. */
struct reassignment {
    int64_t factor;      /* -1: cancel its move */
    struct span brokers; /* as in "1,2,3" */
};

static void refuse(struct partition *partition, int error, const char *why)
{
    partition->error = error;
    partition->message = span_of(why);
}

static void reassigned(struct kafka_call *call, void *ud, const struct gateway_answer *answer)
{
    struct partition *partition = ud;
    partition->error = changes_outcome(call, answer, &partition->message);
}

static void reassign(struct kafka_call *call, struct partition *partition)
{
    const struct catalog_stream *stream = partition_stream(call, partition);
    const struct reassignment *wanted = partition->state;
    LOCAL_BUF(lines);
    LOCAL_BUF(body);
    kafka_lines_of(stream->spec, &lines);
    kafka_notes_add(&lines, partition->topic, partition->index, wanted->factor, wanted->brokers);
    VIEW_WRITE(&body, ensure, WITH(kind, RAILGUN__KIND__KIND_STREAM), WITH(name, stream->name),
               WITH(version, stream->version + 1),
               WITH(mode, RAILGUN__ENSURE__MODE__MODE_UPDATE_ONLY));
    size_t spec = pb_begin(&body, ENSURE__STREAM);
    factor_to_spec(call->frontd, stream, wanted->factor, &body);
    kafka_lines_to_spec(buf_span(&lines), stream->spec, &body);
    pb_end(&body, spec);
    if (kafka_may_by_cluster(call, NEED_GROW, stream->name)) {
        kafka_ask_as_server(call, BODY(ENSURE), buf_span(&body), reassigned, partition);
    } else {
        kafka_ask(call, BODY(ENSURE), buf_span(&body), reassigned, partition);
    }
}

static void reassignment_read(struct kafka_call *call, struct span topic, bool may_change_factor)
{
    int64_t index = 0;
    KAFKA_READ(&call->in, GET(I32, &index));
    struct partition *partition = partitions_add(call, call->state, topic, index);
    struct reassignment *wanted = partition->state = KAFKA_NEW(call, 1, struct reassignment);
    const char *problem = factor_read_brokers(call, true, &wanted->factor, &wanted->brokers);
    if (partition->error != 0) {
        return;
    }
    const struct catalog_stream *stream = partition_stream(call, partition);
    bool cancels = wanted->factor < 0;
    if (cancels && kafka_is_moving(stream)) {
        refuse(partition, KAFKA_INVALID_REQUEST, "Kafka clients cannot cancel the cluster's moves");
    } else if (cancels) {
        refuse(partition, KAFKA_NO_REASSIGNMENT_IN_PROGRESS, "the partition is not being moved");
    } else if (problem != NULL) {
        refuse(partition, KAFKA_INVALID_REPLICA_ASSIGNMENT, problem);
    } else if (!may_change_factor && wanted->factor != factor_shown(call->frontd, stream)) {
        refuse(partition, KAFKA_INVALID_REPLICATION_FACTOR,
               "the request does not allow another factor");
    }
}

static void outcomes_reply(struct kafka_call *call)
{
    partitions_write(&call->out, call->state, partition_write_outcome);
    kafka_reply(call);
}

static void reassignments_begin(struct kafka_call *call)
{
    struct partitions *list = call->state = KAFKA_NEW(call, 1, struct partitions);
    enum kafka_error refusal = kafka_check_cluster(call, NEED_ELECT);
    list->sees_all = kafka_may(call, NEED_ALTER_ALL, span_of("#"));
    struct kafka_in *in = &call->in;
    int64_t may_change_factor = true;
    int64_t topics = 0;
    kafka_read_timeout(call);
    KAFKA_READ(in, GET(I8, &may_change_factor, .since = 1), GET(ARRAY, &topics));
    for (; topics > 0 && !in->is_bad; topics--) {
        struct span topic = {0};
        int64_t count = 0;
        KAFKA_READ(in, GET_BYTES(STRING, &topic), GET(ARRAY, &count));
        for (; count > 0 && !in->is_bad; count--) {
            reassignment_read(call, topic, may_change_factor != 0);
        }
        KAFKA_READ(in, SKIP(TAGS));
    }
    struct hash *seen = hash_new();
    for (struct partition *each = list->first; each != NULL && !in->is_bad; each = each->next) {
        if (refusal != KAFKA_OK) {
            refuse(each, refusal, "no role, rule or ACL allows it");
        } else if (each->error == 0 && hash_put(seen, each->stream, each) != NULL) {
            refuse(each, KAFKA_INVALID_REQUEST, "the partition is named twice");
        } else if (each->error == 0) {
            reassign(call, each);
        }
    }
    hash_destroy(&seen);
    KAFKA_WRITE(&call->out, PUT(I32, 0), PUT(I8, may_change_factor, .since = 1), PUT(I16, refusal),
                PUT(NULLABLE, 0));
    kafka_then(call, outcomes_reply);
}

void admin_reassign(struct kafka_call *call)
{
    kafka_refresh_catalog(call, reassignments_begin);
}

/* --- ListPartitionReassignments --- */

/* The state of a partition. It is valid during this turn. */
struct move {
    const struct catalog_stream *stream;
};

static void move_write(struct kafka_out *out, const struct partition *partition)
{
    const struct move *move = partition->state;
    kafka_move_write(out, move->stream);
}

static void moves_reply(struct kafka_call *call)
{
    enum kafka_error refusal = kafka_check_cluster(call, NEED_SEE);
    struct partitions asked = {.sees_all = kafka_may(call, NEED_LIST_ALL, span_of("#"))};
    struct partitions moving = {0};
    KAFKA_READ(&call->in, SKIP(I32));
    if (!partitions_read(call, &asked, NULL)) {
        partitions_add_all(call, &asked);
    }
    for (const struct partition *each = asked.first; each != NULL; each = each->next) {
        if (refusal == KAFKA_OK && each->error == 0 &&
            kafka_is_moving(partition_stream(call, each))) {
            struct move *move = KAFKA_NEW(call, 1, struct move);
            move->stream = partition_stream(call, each);
            partitions_add(call, &moving, each->topic, each->index)->state = move;
        }
    }
    KAFKA_WRITE(&call->out, PUT(I32, 0), PUT(I16, refusal), PUT(NULLABLE, 0));
    partitions_write(&call->out, &moving, move_write);
    kafka_reply(call);
}

void admin_list_reassignments(struct kafka_call *call)
{
    kafka_refresh_catalog(call, moves_reply);
}

/* --- ElectLeaders: the first replica that Metadata shows leads whenever it can --- */

void admin_elect_leaders(struct kafka_call *call)
{
    struct partitions *outcomes = call->state = KAFKA_NEW(call, 1, struct partitions);
    struct partitions asked = {.sees_all = kafka_may(call, NEED_ALTER_ALL, span_of("#"))};
    int refusal = kafka_check_cluster(call, NEED_ELECT);
    int64_t is_unclean = 0;
    KAFKA_READ(&call->in, GET(I8, &is_unclean, .since = 1));
    bool is_for_all = !partitions_read(call, &asked, NULL);
    if (is_for_all) {
        partitions_add_all(call, &asked);
    }
    int lacking =
        is_unclean ? KAFKA_ELIGIBLE_LEADERS_NOT_AVAILABLE : KAFKA_PREFERRED_LEADER_NOT_AVAILABLE;
    for (const struct partition *each = asked.first; each != NULL; each = each->next) {
        int error = refusal != 0 ? refusal : each->error;
        if (error == 0) {
            error = kafka_misses_leader(call, partition_stream(call, each))
                        ? lacking
                        : KAFKA_ELECTION_NOT_NEEDED;
        }
        if (!is_for_all || error != KAFKA_ELECTION_NOT_NEEDED) {
            partitions_add(call, outcomes, each->topic, each->index)->error = error;
        }
    }
    KAFKA_WRITE(&call->out, PUT(I32, 0), PUT(I16, refusal, .since = 1));
    outcomes_reply(call);
}
