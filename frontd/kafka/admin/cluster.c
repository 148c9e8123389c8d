/* cluster: the requests that describe the brokers and their quotas. */
#include "frontd/kafka/admin/private.h"

#include "frontd/kafka/core/brokers.h"

void admin_describe_cluster(struct kafka_call *call)
{
    enum { BROKERS = 1 }; /* the only type of endpoint here */
    int64_t wants_operations = 0;
    int64_t wants_fenced = 0;
    int64_t type = BROKERS;
    size_t count = 0;
    KAFKA_READ(&call->in, GET(I8, &wants_operations), GET(I8, &type, .since = 1),
               GET(I8, &wants_fenced, .since = 2));
    const struct kafka_broker *brokers = kafka_brokers(call, &count);
    int64_t controller = kafka_controller(call->frontd, brokers, count);
    brokers = wants_fenced ? kafka_all_brokers(call, &count) : brokers;
    const struct span none = {0};
    struct span message = type == BROKERS ? none : span_of("Railgun has no KRaft controllers");
    KAFKA_WRITE(&call->out, PUT(I32, 0),
                PUT(I16, type == BROKERS ? 0 : KAFKA_MISMATCHED_ENDPOINT_TYPE),
                PUT_BYTES(NULLABLE, message), PUT(I8, BROKERS, .since = 1),
                PUT_BYTES(STRING, kafka_cluster_id(call)), PUT(I32, controller),
                PUT(ARRAY, (int64_t) count));
    for (size_t i = 0; i < count; i++) {
        KAFKA_WRITE(&call->out, PUT(I32, brokers[i].id), PUT_BYTES(STRING, brokers[i].host),
                    PUT(I32, brokers[i].port), PUT_BYTES(NULLABLE, brokers[i].rack),
                    PUT(I8, wants_fenced && brokers[i].is_out_of_reach, .since = 2), PUT_TAGS());
    }
    KAFKA_WRITE(&call->out,
                PUT(I32, wants_operations ? kafka_cluster_operations(call) : OPERATIONS_NOT_ASKED));
    kafka_reply(call);
}

/* No filter matches: quotas belong to namespaces, and never to a user, a client ID or an address. */
void admin_describe_quotas(struct kafka_call *call)
{
    KAFKA_WRITE(&call->out, PUT(I32, 0), PUT(I16, kafka_check_cluster(call, NEED_SEE_SETTINGS)),
                PUT(NULLABLE, 0), PUT(ARRAY, 0));
    kafka_reply(call);
}
