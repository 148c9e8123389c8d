/* share_offsets: DescribeShareGroupOffsets, AlterShareGroupOffsets and DeleteShareGroupOffsets. A
 * start offset is the floor of the native group. Must never change a group of another type. */
#include "frontd/kafka/share/share.h"

#include "frontd/kafka/core/epochs.h"
#include "frontd/kafka/groups/group_settings.h"

/* What a request is about in one group. */
struct offsets {
    struct offsets *next;
    struct span name;
    struct span native;
    struct partitions list;
    struct share_native *natives; /* of a change: one for each partition */
    int error;
};

static const struct catalog_stream *stream_of(const struct kafka_call *call,
                                              const struct partition *partition)
{
    return catalog_find_stream_id(call->frontd->catalog, uuid_span(&partition->id));
}

static bool has_offset(const struct kafka_call *call, const struct partition *partition,
                       struct span native)
{
    const struct catalog_stream *stream = partition->error == 0 ? stream_of(call, partition) : NULL;
    return stream != NULL &&
           share_is_native(catalog_find_group(call->frontd->catalog, stream, native));
}

/* Write the name and the ID of a topic. Returns the first partition of the next one. */
static const struct partition *topic_write(struct kafka_call *call, const struct partition *each)
{
    const struct catalog_stream *first = NULL;
    struct span topic = each->topic;
    bool is_known = kafka_find_partition(call, topic, 0, &first) == KAFKA_OK;
    KAFKA_WRITE(&call->out, PUT_BYTES(STRING, topic),
                PUT_BYTES(UUID, is_known ? uuid_span(&first->id) : span_of("")));
    while (each != NULL && span_equal(each->topic, topic)) {
        each = each->next;
    }
    return each;
}

static void topics_write(struct kafka_call *call, const struct offsets *self, bool describes)
{
    struct kafka_out *out = &call->out;
    size_t begin = kafka_begin_array(out);
    int64_t topics = 0;
    for (const struct partition *each = self->list.first; each != NULL && self->error == 0;
         topics++) {
        const struct partition *end = topic_write(call, each);
        size_t inner = kafka_begin_array(out);
        int64_t count = 0;
        for (; each != end; each = each->next, count++) {
            const struct catalog_stream *stream = each->offset >= 0 ? stream_of(call, each) : NULL;
            KAFKA_WRITE(out, PUT(I32, each->index));
            if (describes) {
                KAFKA_WRITE(out, PUT(I64, each->offset),
                            PUT(I32, stream != NULL ? kafka_epoch(stream) : 0),
                            PUT(I64, stream != NULL ? each->lag : -1, .since = 1));
            }
            KAFKA_WRITE(out, PUT(I16, each->error), PUT_BYTES(NULLABLE, each->message), PUT_TAGS());
        }
        kafka_end_array(out, inner, count);
        KAFKA_WRITE(out, PUT_TAGS());
    }
    kafka_end_array(out, begin, topics);
}

/* Clients retry only after an error of the whole group. */
static void errors_raise(struct offsets *self)
{
    for (const struct partition *each = self->list.first; each != NULL; each = each->next) {
        if (each->error == KAFKA_COORDINATOR_LOAD_IN_PROGRESS ||
            each->error == KAFKA_GROUP_AUTHORIZATION_FAILED ||
            each->error == KAFKA_NON_EMPTY_GROUP) {
            self->error = each->error;
        }
    }
}

static void on_done(struct kafka_call *call, void *ud, const struct gateway_answer *answer)
{
    struct partition *partition = ud;
    partition->error = groups_error_of(answer->error);
    partition->message = kafka_keep(call, answer->detail);
}

/* --- DescribeShareGroupOffsets --- */

static void on_described(struct kafka_call *call, void *ud, const struct gateway_answer *answer)
{
    struct partition *partition = ud;
    on_done(call, ud, answer);
    if (answer->error == 0) {
        struct group_info_view info = group_info_view(describe_ok_view(answer->body).group);
        partition->offset = (int64_t) info.floor;
        partition->lag = (int64_t) info.lag;
    }
}

static void describe_reply(struct kafka_call *call)
{
    for (struct offsets *self = call->state; self != NULL; self = self->next) {
        errors_raise(self);
        KAFKA_WRITE(&call->out, PUT_BYTES(STRING, self->name));
        topics_write(call, self, true);
        KAFKA_WRITE(&call->out, PUT(I16, self->error),
                    PUT_BYTES(NULLABLE, share_problem(self->error)), PUT_TAGS());
    }
    kafka_reply(call);
}

static void describe_ask(struct kafka_call *call, const struct offsets *self)
{
    for (struct partition *each = self->list.first; each != NULL; each = each->next) {
        if (each->error == KAFKA_UNKNOWN_TOPIC_OR_PARTITION) {
            each->error = 0;
        } else if (has_offset(call, each, self->native)) {
            kafka_ask_about(call, BODY(DESCRIBE), each->stream, self->native, on_described, each);
        }
    }
}

static void describe(struct kafka_call *call)
{
    struct known_groups known = {.by_native = hash_new()};
    struct offsets *first = NULL;
    struct offsets **link = &first;
    int64_t count = 0;
    KAFKA_READ(&call->in, GET(ARRAY, &count));
    KAFKA_WRITE(&call->out, PUT(I32, 0), PUT(ARRAY, count));
    for (; count > 0 && !call->in.is_bad; count--) {
        struct offsets *self = *link = KAFKA_NEW(call, 1, struct offsets);
        link = &self->next;
        KAFKA_READ(&call->in, GET_BYTES(STRING, &self->name));
        bool wants_all = !partitions_read(call, &self->list, NULL);
        KAFKA_READ(&call->in, SKIP(TAGS));
        self->error = groups_check_for(call, NEED_SEE_GROUP, self->name, &self->native);
        if (self->error == 0 && wants_all) {
            const struct known_group *found = groups_take(call, &known, self->name, self->native);
            self->list = found != NULL && found->is_share ? found->positions : self->list;
        }
        if (self->error == 0) {
            partitions_check(call, &self->list, NEED_SEE_GROUP, self->native);
            describe_ask(call, self);
        }
    }
    hash_destroy(&known.by_native);
    call->state = first;
    kafka_then(call, describe_reply);
}

void share_describe_offsets(struct kafka_call *call)
{
    kafka_refresh_catalog(call, describe);
}

/* --- both changes --- */

/* A new coordinator does not know the members yet, but logd knows which of them are at work. */
static void on_looked(struct kafka_call *call, void *ud, const struct gateway_answer *answer)
{
    struct partition *partition = ud;
    on_done(call, ud, answer);
    if (answer->error == 0 && share_is_at_work(answer->body)) {
        partition->error = KAFKA_NON_EMPTY_GROUP;
    }
}

static void change_check(struct kafka_call *call, struct offsets *self, enum kafka_need need)
{
    self->error = groups_check_for(call, need, self->name, &self->native);
    partitions_check(call, &self->list, need, self->native);
    for (struct partition *each = self->list.first; each != NULL && self->error == 0;
         each = each->next) {
        if (has_offset(call, each, self->native)) {
            kafka_ask_about(call, BODY(DESCRIBE), each->stream, self->native, on_looked, each);
        }
    }
    if (self->error == 0 && !call->is_catalog_confirmed) {
        self->error = KAFKA_COORDINATOR_LOAD_IN_PROGRESS;
    } else if (self->error == 0 && share_has_members(call, self->name)) {
        self->error = KAFKA_NON_EMPTY_GROUP;
    }
}

static void head_write(struct kafka_call *call, struct offsets *self)
{
    errors_raise(self);
    KAFKA_WRITE(&call->out, PUT(I32, 0), PUT(I16, self->error),
                PUT_BYTES(NULLABLE, share_problem(self->error)));
}

/* --- AlterShareGroupOffsets --- */

static void alter_reply(struct kafka_call *call)
{
    head_write(call, call->state);
    topics_write(call, call->state, false);
    kafka_reply(call);
}

/* The offset -1 lets the group start by its settings again. */
static void alter_seek(struct kafka_call *call)
{
    struct offsets *self = call->state;
    bool deletes = false;
    const struct share_native *native = self->natives;
    for (struct partition *each = self->list.first; each != NULL; each = each->next, native++) {
        if (native->error != 0) {
            each->error = groups_error_of(native->error);
            each->message = native->problem;
        } else if (each->offset == -1 && has_offset(call, each, self->native)) {
            kafka_ask_about(call, BODY(DELETE), each->stream, self->native, on_done, each);
            deletes = true;
        } else if (each->error == 0 && each->offset != -1) {
            LOCAL_BUF(body);
            VIEW_WRITE(&body, group_control, .stream = each->stream, .group = self->native,
                       .op = RAILGUN__GROUP_CONTROL__OP__SEEK,
                       .on_gap = RAILGUN__CONSUME__ON_GAP__GAP_FIRST,
                       WITH_MESSAGE(to, start, .at = RAILGUN__START__AT__AT_OFFSET,
                                    .offset = (uint64_t) each->offset + 1, .allow_future = true));
            kafka_ask_as_server(call, BODY(GROUP_CONTROL), buf_span(&body), on_done, each);
        }
    }
    if (deletes) {
        group_settings_mark_share(call, self->name, true, &self->error);
    }
    kafka_then(call, alter_reply);
}

static void alter_ensure(struct kafka_call *call)
{
    struct offsets *self = call->state;
    int64_t count = 0;
    errors_raise(self);
    for (const struct partition *each = self->list.first; each != NULL; each = each->next) {
        count++;
    }
    struct share_native *native = self->natives = KAFKA_NEW(call, count, struct share_native);
    for (const struct partition *each = self->list.first; each != NULL;
         each = each->next, native++) {
        *native =
            (struct share_native){.name = self->name, .group = self->native, .stream = each->id};
        if (self->error == 0 && each->error == 0 && each->offset != -1) {
            share_native_ensure(call, native);
        }
    }
    kafka_then(call, self->error == 0 ? alter_seek : alter_reply);
}

static void alter_read(struct kafka_in *in, struct partition *partition)
{
    KAFKA_READ(in, GET(I64, &partition->offset), SKIP(TAGS));
    if (partition->error == 0 && partition->offset < -1) {
        partition->error = KAFKA_INVALID_REQUEST;
    }
}

static void alter(struct kafka_call *call)
{
    struct offsets *self = call->state = KAFKA_NEW(call, 1, struct offsets);
    KAFKA_READ(&call->in, GET_BYTES(STRING, &self->name));
    (void) partitions_read(call, &self->list, alter_read); /* null is taken as empty */
    change_check(call, self, NEED_SEEK);
    if (self->error == 0) {
        share_check_type(call, self->name, self->native, &self->error);
    }
    kafka_then(call, alter_ensure);
}

void share_alter_offsets(struct kafka_call *call)
{
    kafka_confirm_catalog(call, alter);
}

/* --- DeleteShareGroupOffsets --- */

static void delete_reply(struct kafka_call *call)
{
    struct offsets *self = call->state;
    head_write(call, self);
    size_t begin = kafka_begin_array(&call->out);
    int64_t count = 0;
    for (const struct partition *each = self->list.first; each != NULL && self->error == 0;
         count++) {
        const struct partition *worst = each;
        for (const struct partition *end = topic_write(call, each); each != end;
             each = each->next) {
            worst = each->error != 0 ? each : worst;
        }
        KAFKA_WRITE(&call->out, PUT(I16, worst->error), PUT_BYTES(NULLABLE, worst->message),
                    PUT_TAGS());
    }
    kafka_end_array(&call->out, begin, count);
    kafka_reply(call);
}

static void delete_groups(struct kafka_call *call)
{
    struct offsets *self = call->state;
    bool deletes = false;
    errors_raise(self);
    for (struct partition *each = self->list.first; each != NULL && self->error == 0;
         each = each->next) {
        if (has_offset(call, each, self->native)) {
            kafka_ask_about(call, BODY(DELETE), each->stream, self->native, on_done, each);
            deletes = true;
        }
    }
    if (deletes) {
        group_settings_mark_share(call, self->name, true, &self->error);
    }
    kafka_then(call, delete_reply);
}

static void delete_add(struct kafka_call *call, struct offsets *self, struct span topic)
{
    struct partition *first = partitions_add(call, &self->list, topic, 0);
    int64_t count = first->error == 0 ? kafka_partition_count(stream_of(call, first)) : 0;
    bool has_one = has_offset(call, first, self->native);
    for (int64_t i = 1; i < count; i++) {
        has_one |= has_offset(call, partitions_add(call, &self->list, topic, i), self->native);
    }
    if (first->error == 0 && !has_one) {
        first->error = KAFKA_UNKNOWN_TOPIC_OR_PARTITION;
        first->message = span_of("the group has no offsets in this topic");
    }
    call->in.is_bad |= call->kept_bytes > KAFKA_REPLY_BYTES;
}

static void delete_begin(struct kafka_call *call)
{
    struct offsets *self = call->state = KAFKA_NEW(call, 1, struct offsets);
    int64_t count = 0;
    KAFKA_READ(&call->in, GET_BYTES(STRING, &self->name), GET(ARRAY, &count));
    self->native = groups_native_name(call, self->name);
    for (struct span topic = {0}; count > 0 && !call->in.is_bad; count--) {
        KAFKA_READ(&call->in, GET_BYTES(STRING, &topic), SKIP(TAGS));
        delete_add(call, self, topic);
    }
    change_check(call, self, NEED_DELETE);
    if (self->error == 0 && !share_exists(call, self->name, self->native)) {
        self->error = KAFKA_GROUP_ID_NOT_FOUND;
    }
    kafka_then(call, delete_groups);
}

void share_delete_offsets(struct kafka_call *call)
{
    kafka_confirm_catalog(call, delete_begin);
}
