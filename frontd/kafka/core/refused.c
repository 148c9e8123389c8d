/* refused: see the header. Must put the error into each item: an empty list looks like success. */
#include "frontd/kafka/core/refused.h"

#include "frontd/kafka/core/partition_list.h"

#define PUT_REFUSAL() PUT(I16, KAFKA_UNSUPPORTED_VERSION)

static void entity_copy(struct kafka_call *call)
{
    int64_t count = 0;
    KAFKA_READ(&call->in, GET(ARRAY, &count));
    KAFKA_WRITE(&call->out, PUT(ARRAY, count));
    for (struct span type = {0}, name = {0}; count > 0 && !call->in.is_bad; count--) {
        KAFKA_READ(&call->in, GET_BYTES(STRING, &type), GET_BYTES(NULLABLE, &name), SKIP(TAGS));
        KAFKA_WRITE(&call->out, PUT_BYTES(STRING, type), PUT_BYTES(NULLABLE, name), PUT_TAGS());
    }
}

static void alter_quotas(struct kafka_call *call)
{
    struct span why = span_of("Railgun has quotas only for namespaces: see `adminctl quota set`");
    int64_t count = 0;
    KAFKA_READ(&call->in, GET(ARRAY, &count));
    KAFKA_WRITE(&call->out, PUT(I32, 0), PUT(ARRAY, count));
    for (; count > 0 && !call->in.is_bad; count--) {
        int64_t changes = 0;
        KAFKA_WRITE(&call->out, PUT_REFUSAL(), PUT_BYTES(NULLABLE, why));
        entity_copy(call);
        KAFKA_WRITE(&call->out, PUT_TAGS());
        KAFKA_READ(&call->in, GET(ARRAY, &changes));
        for (; changes > 0 && !call->in.is_bad; changes--) {
            KAFKA_READ(&call->in, SKIP(STRING), SKIP(I64), SKIP(I8), SKIP(TAGS));
        }
        KAFKA_READ(&call->in, SKIP(TAGS));
    }
    kafka_reply(call);
}

static void alter_log_dirs(struct kafka_call *call)
{
    struct partitions list = {.sees_all = true}; /* the reply is the same for all */
    int64_t count = 0;
    KAFKA_READ(&call->in, GET(ARRAY, &count));
    for (; count > 0 && !call->in.is_bad; count--) {
        KAFKA_READ(&call->in, SKIP(STRING));
        (void) partitions_read(call, &list, NULL); /* null is like empty */
        KAFKA_READ(&call->in, SKIP(TAGS));
    }
    for (struct partition *each = list.first; each != NULL; each = each->next) {
        each->error = KAFKA_UNSUPPORTED_VERSION;
    }
    KAFKA_WRITE(&call->out, PUT(I32, 0));
    partitions_write(&call->out, &list, partition_write_error);
    kafka_reply(call);
}

static void update_features(struct kafka_call *call)
{
    struct span why = span_of("Railgun's features change only with `adminctl cluster upgrade`");
    KAFKA_WRITE(&call->out, PUT(I32, 0), PUT_REFUSAL(), PUT_BYTES(NULLABLE, why),
                PUT(ARRAY, 0, .before = 2));
    kafka_reply(call);
}

static void create_token(struct kafka_call *call)
{
    KAFKA_WRITE(&call->out, PUT_REFUSAL(), PUT(STRING, 0), PUT(STRING, 0),
                PUT(STRING, 0, .since = 3), PUT(STRING, 0, .since = 3), PUT(I64, -1), PUT(I64, -1),
                PUT(I64, -1), PUT(STRING, 0), PUT(BYTES, 0), PUT(I32, 0));
    kafka_reply(call);
}

static void renew_or_expire_token(struct kafka_call *call)
{
    KAFKA_WRITE(&call->out, PUT_REFUSAL(), PUT(I64, -1), PUT(I32, 0));
    kafka_reply(call);
}

static void describe_tokens(struct kafka_call *call)
{
    KAFKA_WRITE(&call->out, PUT_REFUSAL(), PUT(ARRAY, 0), PUT(I32, 0));
    kafka_reply(call);
}

const struct kafka_api *kafka_refused_api(int64_t key)
{
    static const struct kafka_api apis[] = {
        {34, 0, 2, 2, alter_log_dirs},        {38, 0, 3, 2, create_token},
        {39, 0, 2, 2, renew_or_expire_token}, {40, 0, 2, 2, renew_or_expire_token},
        {41, 0, 3, 2, describe_tokens},       {49, 0, 1, 1, alter_quotas},
        {57, 0, 2, 0, update_features},
    };
    for (size_t i = 0; i < sizeof(apis) / sizeof(apis[0]); i++) {
        if (apis[i].key == key) {
            return &apis[i];
        }
    }
    return NULL;
}
