/* partitions: DeleteRecords and DescribeLogDirs. Must not purge a stream for an offset beyond its
 * end, nor one of a topic that is only compacted. */
#include "frontd/kafka/admin/private.h"

#include <sys/statvfs.h>

#include "frontd/kafka/core/replicas.h"

/* Describe each stream, then call `next`. call->state is the list. */
static void describe_all(struct kafka_call *call, kafka_answer_fn *answer, kafka_step_fn *next)
{
    const struct partitions *list = call->state;
    for (struct partition *each = list->first; each != NULL; each = each->next) {
        if (each->error == 0 && !call->in.is_bad) {
            kafka_ask_about(call, BODY(DESCRIBE), each->stream, span_of(""), answer, each);
        }
    }
    kafka_then(call, next);
}

/* --- DeleteRecords --- */

static void purge_read(struct kafka_in *in, struct partition *partition)
{
    KAFKA_READ(in, GET(I64, &partition->offset), SKIP(TAGS));
}

static void purge_write(struct kafka_out *out, const struct partition *partition)
{
    KAFKA_WRITE(out, PUT(I64, partition->error == 0 ? partition->offset : -1),
                PUT(I16, partition->error));
}

static void purge_done(struct kafka_call *call, void *ud, const struct gateway_answer *answer)
{
    struct partition *partition = ud;
    (void) call;
    partition->error = kafka_error_of(answer->error);
    partition->offset = (int64_t) purge_ok_view(answer->body).first_offset - 1;
}

static void purge_begin(struct kafka_call *call, void *ud, const struct gateway_answer *answer)
{
    struct partition *partition = ud;
    struct stream_info_view info = stream_info_view(describe_ok_view(answer->body).stream);
    uint64_t end = info.next_offset;
    uint64_t before = partition->offset == -1 ? end : (uint64_t) partition->offset + 1;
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
    kafka_read_timeout(call);
    partitions_check(call, call->state, NEED_DELETE, span_of(""));
    describe_all(call, purge_begin, purge_reply);
}

/* --- DescribeLogDirs --- */

struct partition_size {
    uint64_t bytes;
};

static void size_done(struct kafka_call *call, void *ud, const struct gateway_answer *answer)
{
    struct partition *partition = ud;
    struct partition_size *size = partition->state = KAFKA_NEW(call, 1, struct partition_size);
    partition->error = kafka_error_of(answer->error);
    size->bytes = stream_info_view(describe_ok_view(answer->body).stream).bytes;
}

static void size_write(struct kafka_out *out, const struct partition *partition)
{
    const struct partition_size *size = partition->state; /* NULL: the request is malformed */
    KAFKA_WRITE(out, PUT(I64, size != NULL ? (int64_t) size->bytes : -1), PUT(I64, 0),
                PUT(I8, false));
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
