/* partitions: lists of partitions, and the requests DeleteRecords and DescribeLogDirs. Must not
 * purge a stream for an offset beyond its end, nor one of a topic that is only compacted. */
#include "frontd/kafka_admin/private.h"

#include <sys/statvfs.h>

#include "frontd/kafka/replicas.h"

struct partition *partitions_add(struct kafka_call *call, struct partitions *self,
                                 struct span topic, int64_t index)
{
    const struct catalog_stream *stream = NULL;
    struct partition *partition = KAFKA_NEW(call, 1, struct partition);
    *partition = (struct partition){.topic = topic, .index = index, .number = -1};
    partition->error = self->sees_all ? kafka_find_any_partition(call, topic, index, &stream)
                                      : kafka_find_partition(call, topic, index, &stream);
    if (partition->error == 0) {
        partition->stream = kafka_keep(call, stream->name);
        partition->id = stream->id;
    }
    *(self->last != NULL ? &self->last->next : &self->first) = partition;
    self->last = partition;
    return partition;
}

void partitions_add_stream(struct kafka_call *call, struct partitions *self,
                           const struct catalog_stream *stream)
{
    struct span topic;
    int64_t index = kafka_topic_of(stream, &topic);
    struct partition *partition = partitions_add(call, self, kafka_keep(call, topic), index);
    if (partition->error != 0) {
        partition->error = 0;
        partition->stream = kafka_keep(call, stream->name);
        partition->id = stream->id;
    }
}

void partitions_check(const struct kafka_call *call, struct partitions *self, enum kafka_need need,
                      struct span group)
{
    for (struct partition *each = self->first; each != NULL; each = each->next) {
        if (each->error == 0 && !kafka_allows_in(call, need, each->stream, group)) {
            each->error = KAFKA_TOPIC_AUTHORIZATION_FAILED;
        }
    }
}

void partitions_add_all(struct kafka_call *call, struct partitions *self)
{
    for (const struct catalog_stream *first = kafka_next_topic(call, span_of("")); first != NULL;
         first = kafka_next_topic(call, first->name)) {
        struct span topic = kafka_keep(call, kafka_topic_name(first));
        for (int64_t i = 0, count = kafka_partition_count(first); i < count; i++) {
            (void) partitions_add(call, self, topic, i);
        }
    }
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
    const struct catalog_stream *first = kafka_first_stream(call, partition->topic);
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
        kafka_ask_as_server(call, BODY(PURGE), buf_span(&body), purge_done, partition);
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
    partitions_check(call, call->state, NEED_DELETE, span_of(""));
    describe_all(call, purge_begin, purge_reply);
}

/* --- DescribeLogDirs --- */

static void size_done(struct kafka_call *call, void *ud, const struct gateway_answer *answer)
{
    struct partition *partition = ud;
    (void) call;
    partition->error = kafka_error_of(answer->error);
    partition->number = (int64_t) stream_info_view(describe_ok_view(answer->body).stream).bytes;
}

static void size_write(struct kafka_out *out, const struct partition *partition)
{
    KAFKA_WRITE(out, PUT(I64, partition->number), PUT(I64, 0), PUT(I8, false));
}

static void disk_write(struct kafka_call *call)
{
    const char *dir = call->frontd->settings->daemon.data_dir;
    struct statvfs disk;
    bool is_known = dir != NULL && statvfs(dir, &disk) == 0;
    KAFKA_WRITE(&call->out,
                PUT(I64, is_known ? (int64_t) (disk.f_blocks * disk.f_frsize) : -1, .since = 4),
                PUT(I64, is_known ? (int64_t) (disk.f_bavail * disk.f_frsize) : -1, .since = 4),
                PUT_TAGS());
}

/* If a size is not known, the directory has an error: the others must not look like all. */
static void sizes_reply(struct kafka_call *call)
{
    struct partitions *list = call->state;
    int error = 0;
    for (struct partition **link = &list->first; *link != NULL;) {
        if ((*link)->error != 0) {
            bool is_gone = (*link)->error == KAFKA_UNKNOWN_TOPIC_OR_PARTITION ||
                           (*link)->error == KAFKA_TOPIC_AUTHORIZATION_FAILED;
            error = is_gone ? error : KAFKA_LEADER_NOT_AVAILABLE;
            *link = (*link)->next;
        } else {
            link = &(*link)->next;
        }
    }
    bool may = kafka_check_cluster(call, NEED_SEE) == 0;
    KAFKA_WRITE(&call->out, PUT(I32, 0),
                PUT(I16, may ? 0 : KAFKA_CLUSTER_AUTHORIZATION_FAILED, .since = 3),
                PUT(ARRAY, may));
    if (may) {
        KAFKA_WRITE(&call->out, PUT(I16, error), PUT_BYTES(STRING, span_of(ADMIN_LOG_DIR)));
        partitions_write(&call->out, list, size_write);
        disk_write(call);
    }
    kafka_reply(call);
}

void admin_describe_log_dirs(struct kafka_call *call)
{
    struct partitions *list = call->state = KAFKA_NEW(call, 1, struct partitions);
    if (!partitions_read(call, list, NULL)) {
        partitions_add_all(call, list);
    }
    for (struct partition *each = list->first; each != NULL; each = each->next) {
        const struct catalog_stream *stream =
            catalog_find_stream_id(call->frontd->catalog, uuid_span(&each->id));
        if (stream == NULL || !kafka_has_replica(stream, (int64_t) call->frontd->node)) {
            each->error = KAFKA_UNKNOWN_TOPIC_OR_PARTITION;
        }
    }
    partitions_check(call, list, NEED_SEE, span_of(""));
    describe_all(call, size_done, sizes_reply);
}
