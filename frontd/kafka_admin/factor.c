/* factor: replication factors, and the requests about reassignments and elections. A factor is a
 * minimum, and the cluster decides where replicas are. Must never take a replica from a stream. */
#include "frontd/kafka_admin/private.h"

#include "common/base/str.h"
#include "common/wire/catalog.view.h"
#include "common/wire/fields.h"

#include "frontd/catalog/peers.h"
#include "frontd/kafka/brokers.h"
#include "frontd/kafka/replicas.h"
#include "common/gateways/kafka_definitions.h"

enum { REPLICAS_USUAL = 3, REPLICAS_MAX = 5 };

/* --- factors --- */

/* A stream has an odd number of replicas, each on a machine of its own. */
static int64_t replicas_for(const struct frontd *frontd, int64_t factor)
{
    size_t machines = frontd->peers->machine_count;
    if (factor > REPLICAS_USUAL && machines >= REPLICAS_MAX) {
        return REPLICAS_MAX;
    }
    return factor > 1 && machines >= REPLICAS_USUAL ? REPLICAS_USUAL : 1;
}

/* `stream` is NULL for a new one. */
static int64_t replicas_of(const struct frontd *frontd, const struct catalog_stream *stream)
{
    if (stream != NULL) {
        return (int64_t) stream_spec_view(stream->spec).replicas;
    }
    return replicas_for(frontd, REPLICAS_USUAL);
}

int64_t factor_shown(const struct frontd *frontd, const struct catalog_stream *stream)
{
    int64_t given = stream != NULL ? kafka_factor(stream) : 0;
    return given != 0 ? given : replicas_of(frontd, stream);
}

int64_t factor_kept(const struct frontd *frontd, int64_t factor)
{
    return factor < replicas_for(frontd, factor) ? factor : replicas_for(frontd, factor);
}

void factor_to_spec(const struct frontd *frontd, const struct catalog_stream *stream,
                    int64_t factor, struct buf *spec)
{
    if (replicas_for(frontd, factor) > replicas_of(frontd, stream)) {
        VIEW_WRITE(spec, stream_spec, WITH(replicas, (uint32_t) replicas_for(frontd, factor)));
    }
}

static bool is_node(const struct frontd *frontd, int64_t id)
{
    VIEW_EACH (cluster_node, node, kafka_nodes(frontd)) {
        if (node.node == id) {
            return true;
        }
    }
    return id == (int64_t) frontd->node;
}

const char *factor_read_brokers(struct kafka_call *call, bool must_exist, int64_t *ret_factor,
                                struct span *ret_brokers)
{
    LOCAL_BUF(list);
    KAFKA_READ(&call->in, GET(ARRAY, ret_factor));
    const char *problem = *ret_factor < 1 || *ret_factor > KAFKA_FACTOR_MAX
                              ? "a partition has 1 to 32 replicas"
                              : NULL;
    for (int64_t i = 0, id = 0; i < *ret_factor; i++) {
        KAFKA_READ(&call->in, GET(I32, &id));
        const char *text = STR_FORMAT(24, "%" PRId64, id);
        if (problem == NULL && (id < 0 || (must_exist && !is_node(call->frontd, id)) ||
                                definition_list_has(buf_span(&list), span_of(text)))) {
            problem = "a broker does not exist, or is named twice";
        } else if (problem == NULL) {
            buf_printf(&list, "%s%s", i != 0 ? "," : "", text);
        }
    }
    KAFKA_READ(&call->in, SKIP(TAGS));
    *ret_brokers = kafka_keep(call, buf_span(&list));
    return problem;
}

/* --- AlterPartitionReassignments: a partition's `note` is the message of its error --- */

static const struct catalog_stream *stream_of(const struct kafka_call *call,
                                              const struct partition *partition)
{
    return catalog_find_stream(call->frontd->catalog, call->session->namespace_, partition->stream);
}

static void refuse(struct partition *partition, int error, const char *why)
{
    partition->error = error;
    partition->note = span_of(why);
}

static void outcome_write(struct kafka_out *out, const struct partition *partition)
{
    KAFKA_WRITE(out, PUT(I16, partition->error), PUT_BYTES(NULLABLE, partition->note));
}

static void reassigned(struct kafka_call *call, void *ud, const struct gateway_answer *answer)
{
    struct partition *partition = ud;
    partition->error = changes_outcome(call, answer, &partition->note);
}

/* Until now, partition->number and partition->note have the factor and the brokers. */
static void reassign(struct kafka_call *call, struct partition *partition)
{
    const struct catalog_stream *stream = stream_of(call, partition);
    LOCAL_BUF(lines);
    LOCAL_BUF(body);
    kafka_lines_of(stream->spec, &lines);
    kafka_notes_add(&lines, partition->topic, partition->index, partition->number, partition->note);
    partition->note = (struct span){0};
    VIEW_WRITE(&body, ensure, WITH(kind, RAILGUN__KIND__KIND_STREAM), WITH(name, stream->name),
               WITH(version, stream->version + 1),
               WITH(mode, RAILGUN__ENSURE__MODE__MODE_UPDATE_ONLY));
    size_t spec = pb_begin(&body, ENSURE__STREAM);
    factor_to_spec(call->frontd, stream, partition->number, &body);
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
    const char *problem = factor_read_brokers(call, true, &partition->number, &partition->note);
    if (partition->error != 0) {
        partition->note = (struct span){0};
    } else if (partition->number < 0 && kafka_is_moving(stream_of(call, partition))) {
        refuse(partition, KAFKA_INVALID_REQUEST, "Kafka clients cannot cancel the cluster's moves");
    } else if (partition->number < 0) {
        refuse(partition, KAFKA_NO_REASSIGNMENT_IN_PROGRESS, "the partition is not being moved");
    } else if (problem != NULL) {
        refuse(partition, KAFKA_INVALID_REPLICA_ASSIGNMENT, problem);
    } else if (!may_change_factor &&
               partition->number != factor_shown(call->frontd, stream_of(call, partition))) {
        refuse(partition, KAFKA_INVALID_REPLICATION_FACTOR,
               "the request does not allow another factor");
    } else if (!settings_have_notes(call->frontd)) {
        refuse(partition, KAFKA_INVALID_REQUEST, NEEDS_NOTES);
    }
}

static void outcomes_reply(struct kafka_call *call)
{
    partitions_write(&call->out, call->state, outcome_write);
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
    KAFKA_READ(in, SKIP(I32), GET(I8, &may_change_factor, .since = 1), GET(ARRAY, &topics));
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

static void move_write(struct kafka_out *out, const struct partition *partition)
{
    buf_append(&out->bytes, partition->note);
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
        if (refusal == KAFKA_OK && each->error == 0 && kafka_is_moving(stream_of(call, each))) {
            struct kafka_out nodes = {.is_flexible = true};
            kafka_move_write(&nodes, stream_of(call, each));
            partitions_add(call, &moving, each->topic, each->index)->note =
                kafka_keep(call, buf_span(&nodes.bytes));
            buf_release(&nodes.bytes);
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
            error = kafka_misses_leader(call, stream_of(call, each)) ? lacking
                                                                     : KAFKA_ELECTION_NOT_NEEDED;
        }
        if (!is_for_all || error != KAFKA_ELECTION_NOT_NEEDED) {
            partitions_add(call, outcomes, each->topic, each->index)->error = error;
        }
    }
    KAFKA_WRITE(&call->out, PUT(I32, 0), PUT(I16, refusal, .since = 1));
    outcomes_reply(call);
}
