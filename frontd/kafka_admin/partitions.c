/* partitions: lists of partitions, and the requests DeleteRecords and DescribeLogDirs. Must not
 * purge a stream for an offset beyond its end, nor one of a topic that is only compacted. */
#include "frontd/kafka_admin/private.h"

struct partition *partitions_add(struct kafka_call *call, struct partitions *self,
                                 struct span topic, int64_t index)
{
    const struct catalog_stream *stream = NULL;
    struct partition *partition = KAFKA_NEW(call, 1, struct partition);
    *partition = (struct partition){.topic = topic, .index = index, .number = -1};
    partition->error = kafka_find_partition(call, topic, index, &stream);
    if (partition->error == 0) {
        partition->stream = kafka_keep(call, stream->name);
        partition->id = stream->id;
    }
    *(self->last != NULL ? &self->last->next : &self->first) = partition;
    self->last = partition;
    return partition;
}

bool partitions_read(struct kafka_call *call, struct partitions *self, partition_read_fn *read)
{
    struct kafka_in *in = &call->in;
    int64_t topics = 0;
    KAFKA_READ(in, GET(ARRAY, &topics));
    for (int64_t i = 0; i < topics && !in->is_bad; i++) {
        struct span topic = {0};
        int64_t count = 0;
        KAFKA_READ(in, GET_BYTES(STRING, &topic), GET(ARRAY, &count));
        for (int64_t j = 0; j < count && !in->is_bad; j++) {
            int64_t index = 0;
            KAFKA_READ(in, GET(I32, &index));
            struct partition *partition = partitions_add(call, self, topic, index);
            if (read != NULL) {
                read(in, partition);
            }
        }
        KAFKA_READ(in, SKIP(TAGS));
    }
    return topics >= 0;
}

void partitions_write(struct kafka_out *out, const struct partitions *self,
                      partition_write_fn *write)
{
    size_t begin = kafka_begin_array(out);
    int64_t topics = 0;
    for (const struct partition *each = self->first; each != NULL; topics++) {
        const struct partition *end = each;
        int64_t count = 0;
        for (; end != NULL && span_equal(end->topic, each->topic); end = end->next) {
            count++;
        }
        KAFKA_WRITE(out, PUT_BYTES(STRING, each->topic), PUT(ARRAY, count));
        for (; each != end; each = each->next) {
            KAFKA_WRITE(out, PUT(I32, each->index));
            write(out, each);
            KAFKA_WRITE(out, PUT_TAGS());
        }
        KAFKA_WRITE(out, PUT_TAGS());
    }
    kafka_end_array(out, begin, topics);
}

void partition_write_error(struct kafka_out *out, const struct partition *partition)
{
    KAFKA_WRITE(out, PUT(I16, partition->error));
}

/* Describe each stream, then call `next`. call->state is the list. */
static void describe_all(struct kafka_call *call, kafka_answer_fn *answer, kafka_step_fn *next)
{
    const struct partitions *list = call->state;
    for (struct partition *each = list->first; each != NULL; each = each->next) {
        if (each->error == 0 && !call->in.is_bad) {
            admin_ask_about(call, BODY(DESCRIBE), each->stream, span_of(""), answer, each);
        }
    }
    kafka_then(call, next);
}

/* --- DeleteRecords --- */

static void purge_read(struct kafka_in *in, struct partition *partition)
{
    KAFKA_READ(in, GET(I64, &partition->number), SKIP(TAGS));
}

static void purge_write(struct kafka_out *out, const struct partition *partition)
{
    KAFKA_WRITE(out, PUT(I64, partition->error == 0 ? partition->number : -1),
                PUT(I16, partition->error));
}

static void purge_done(struct kafka_call *call, void *ud, const struct gateway_answer *answer)
{
    struct partition *partition = ud;
    (void) call;
    partition->error = kafka_error_of(answer->error);
    partition->number = (int64_t) purge_ok_view(answer->body).first_offset - 1;
}

static void purge_begin(struct kafka_call *call, void *ud, const struct gateway_answer *answer)
{
    struct partition *partition = ud;
    struct stream_info_view info = stream_info_view(describe_ok_view(answer->body).stream);
    uint64_t end = info.next_offset;
    uint64_t before = partition->number == -1 ? end : (uint64_t) partition->number + 1;
    const struct catalog_stream *first =
        catalog_find_stream(call->frontd->catalog, call->session->namespace_, partition->topic);
    partition->error = kafka_error_of(answer->error);
    if (partition->error == 0 && first != NULL && kafka_keeps_all(first)) {
        partition->error = KAFKA_POLICY_VIOLATION;
    } else if (partition->error == 0 && before > end) {
        partition->error = KAFKA_OFFSET_OUT_OF_RANGE;
    }
    if (partition->error == 0) {
        LOCAL_BUF(body);
        VIEW_WRITE(&body, purge, WITH(stream, partition->stream), WITH(before, before),
                   WITH(stream_id, info.stream_id));
        kafka_ask(call, BODY(PURGE), buf_span(&body), purge_done, partition);
    }
}

static void purge_reply(struct kafka_call *call)
{
    KAFKA_WRITE(&call->out, PUT(I32, 0));
    partitions_write(&call->out, call->state, purge_write);
    kafka_reply(call);
}

void admin_delete_records(struct kafka_call *call)
{
    call->state = KAFKA_NEW(call, 1, struct partitions);
    (void) partitions_read(call, call->state, purge_read);
    describe_all(call, purge_begin, purge_reply);
}

/* --- DescribeLogDirs --- */

/* The size stays -1 unless this node has a replica. */
static void size_done(struct kafka_call *call, void *ud, const struct gateway_answer *answer)
{
    struct partition *partition = ud;
    struct stream_info_view info = stream_info_view(describe_ok_view(answer->body).stream);
    if (answer->error == 0 && view_has_number(info.nodes, call->frontd->node)) {
        partition->number = (int64_t) info.bytes;
    }
}

static void size_write(struct kafka_out *out, const struct partition *partition)
{
    KAFKA_WRITE(out, PUT(I64, partition->number), PUT(I64, 0), PUT(I8, false));
}

static void sizes_reply(struct kafka_call *call)
{
    struct partitions *list = call->state;
    for (struct partition **link = &list->first; *link != NULL;) {
        if ((*link)->number < 0) {
            *link = (*link)->next;
        } else {
            link = &(*link)->next;
        }
    }
    bool may = admin_has_rights(call);
    KAFKA_WRITE(&call->out, PUT(I32, 0),
                PUT(I16, may ? 0 : KAFKA_CLUSTER_AUTHORIZATION_FAILED, .since = 3),
                PUT(ARRAY, may));
    if (may) {
        KAFKA_WRITE(&call->out, PUT(I16, 0), PUT_BYTES(STRING, span_of("/railgun")));
        partitions_write(&call->out, list, size_write);
        KAFKA_WRITE(&call->out, PUT(I64, -1, .since = 4), PUT(I64, -1, .since = 4), PUT_TAGS());
    }
    kafka_reply(call);
}

void admin_describe_log_dirs(struct kafka_call *call)
{
    call->state = KAFKA_NEW(call, 1, struct partitions);
    if (!partitions_read(call, call->state, NULL)) {
        for (const struct catalog_stream *first = kafka_next_topic(call, span_of(""));
             first != NULL; first = kafka_next_topic(call, first->name)) {
            struct span topic = kafka_keep(call, first->name);
            for (int64_t i = 0, count = kafka_partition_count(first); i < count; i++) {
                (void) partitions_add(call, call->state, topic, i);
            }
        }
    }
    describe_all(call, size_done, sizes_reply);
}
