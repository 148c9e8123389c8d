/* share_native: see share.h. A native group notes which settings it has got, and gets only those
 * that have changed since. Must not undo what an operator has set there, nor let a mere consumer
 * make an existing group discard messages. */
#include "frontd/kafka/share/share.h"

#include "common/base/clock.h"
#include "common/wire/fields.h"

#include "frontd/kafka/groups/authors.h"
#include "frontd/kafka/groups/group_settings.h"

#define START(name) RAILGUN__START__AT__AT_##name

static const char OTHER_TYPE[] = "the group exists, and cannot become a share group";

/* --- the specification --- */

static void fail(struct kafka_call *call, struct share_native *self, int error, struct span problem)
{
    self->error = error;
    self->problem = kafka_keep(call, problem);
}

static const struct catalog_stream *stream_of(struct kafka_call *call, struct share_native *self)
{
    const struct catalog_stream *stream =
        catalog_find_stream_id(call->frontd->catalog, uuid_span(&self->stream));
    self->error = stream == NULL ? ERR_STREAM_DELETED : self->error;
    return self->error == 0 ? stream : NULL;
}

static bool differs(struct span one, struct span other, const char *name)
{
    return !span_equal(group_setting_given(one, name), group_setting_given(other, name));
}

/* Append the fields that must change. A group that becomes a share group gets Kafka's defaults in
 * place of ours. */
static void put_limits(struct span old_spec, struct span wanted, struct buf *out)
{
    struct group_spec_view old = group_spec_view(old_spec);
    bool is_new = !kafka_is_share_group(old.gateway);
    uint32_t max_failed = dlq_spec_view(old.dlq).max_failed;
    LOCAL_BUF(dlq);
    if (differs(old.gateway, wanted, SHARE_LOCK_MS) || (is_new && old.ack_wait_ms == 0)) {
        pb_append_varint(out, GROUP_SPEC__ACK_WAIT_MS, group_setting_number(wanted, SHARE_LOCK_MS));
    }
    if (differs(old.gateway, wanted, SHARE_LOCKS) || old_spec.size == 0) {
        pb_append_varint(out, GROUP_SPEC__MAX_IN_FLIGHT, group_setting_number(wanted, SHARE_LOCKS));
    }
    if (differs(old.gateway, wanted, SHARE_DELIVERIES) || old_spec.size == 0 ||
        (is_new && max_failed == SPEC_GROUP_DLQ_MAX_FAILED_DEFAULT)) {
        pb_append_varint(&dlq, DLQ_SPEC__MAX_FAILED,
                         group_setting_number(wanted, SHARE_DELIVERIES));
    }
    /* A group that was restored or mirrored without its settings must not begin to discard. */
    struct span topic = group_setting(wanted, SHARE_DEAD_TOPIC);
    if (differs(old.gateway, wanted, SHARE_DEAD_TOPIC) &&
        (topic.size != 0 || group_setting_given(wanted, SHARE_HAD_DEAD).size != 0)) {
        char room[NAME_SIZE_MAX];
        pb_append_bytes(&dlq, DLQ_SPEC__STREAM,
                        topic.size != 0 ? kafka_partition_name(topic, 0, room) : topic);
        /* As in Kafka, a topic that takes no dead letters does not stop the workers. */
        pb_append_varint(&dlq, DLQ_SPEC__ON_ERROR, RAILGUN__DLQ_SPEC__ON_ERROR__PARK);
    }
    VIEW_WRITE(out, group_spec, .dlq = buf_span(&dlq));
}

static void on_ensured(struct kafka_call *call, void *ud, const struct gateway_answer *answer)
{
    fail(call, ud, answer->error, answer->detail);
}

/* `start` is that field of a new group. */
static void ensure(struct kafka_call *call, struct share_native *self,
                   const struct catalog_stream *stream, struct span start)
{
    const struct catalog_group *old =
        catalog_find_group(call->frontd->catalog, stream, self->group);
    struct span old_spec = old != NULL ? old->spec : span_of("");
    LOCAL_BUF(spec);
    LOCAL_BUF(lines);
    LOCAL_BUF(body);
    const char *problem = authors_settings_in(call, stream, self->group, &lines);
    if (problem != NULL) {
        fail(call, self, ERR_DENIED, span_of(problem));
        return;
    }
    put_limits(old_spec, buf_span(&lines), &spec);
    /* A stream that was restored without the settings keeps what it has. */
    if (share_is_native(old) && (spec.size == 0 || lines.size == 0)) {
        return;
    }
    if (!share_is_native(old) && (old == NULL) != (start.size != 0)) {
        fail(call, self, ERR_OVERLOADED, span_of("the group was just created or deleted"));
        return;
    }
    const struct span type = span_of("share");
    label_replace(&lines, span_of(KAFKA_GROUP_TYPE), &type);
    group_settings_put(self->name, buf_span(&lines), &spec);
    buf_append(&spec, old == NULL ? start : span_of(""));
    VIEW_WRITE(&body, ensure, .kind = RAILGUN__KIND__KIND_GROUP, .name = stream->name,
               .group = self->group, .version = old != NULL ? old->version + 1 : 1,
               .mode = old != NULL ? RAILGUN__ENSURE__MODE__MODE_UPDATE_ONLY
                                   : RAILGUN__ENSURE__MODE__MODE_CREATE_ONLY,
               .group_spec = buf_span(&spec), .allow_data_loss = old != NULL);
    kafka_ask_as_server(call, BODY(ENSURE), buf_span(&body), on_ensured, self);
}

/* --- a new group --- */

static void create(struct kafka_call *call, struct share_native *self,
                   const struct catalog_stream *stream, uint32_t at, uint64_t value)
{
    LOCAL_BUF(start);
    gateway_put_start(&start, GROUP_SPEC__START, at, value);
    ensure(call, self, stream, buf_span(&start));
}

static kafka_answer_fn on_searched;

/* logd remembers how far a search has come. */
static void search(struct kafka_call *call, struct share_native *self,
                   const struct catalog_stream *stream)
{
    LOCAL_BUF(body);
    VIEW_WRITE(&body, read, .stream = stream->name, .takes_skips = true, .max_records = 1,
               WITH(reaches_ms, self->since_ms));
    gateway_put_start(&body, READ__START, START(FIRST), 0);
    kafka_ask_as_server(call, BODY(READ), buf_span(&body), on_searched, self);
}

static void on_searched(struct kafka_call *call, void *ud, const struct gateway_answer *answer)
{
    fail(call, ud, answer->error, answer->detail);
    const struct catalog_stream *stream = stream_of(call, ud);
    struct read_ok_view ok = read_ok_view(answer->body);
    if (stream != NULL && ok.count == 0 && ok.next_offset < ok.end_offset) {
        search(call, ud, stream);
    } else if (stream != NULL) {
        create(call, ud, stream, START(OFFSET), ok.count != 0 ? ok.base_offset : ok.end_offset);
    }
}

/* Was the partition added while the group had its topic? Then all its records are new. */
static bool is_added(const struct kafka_call *call, const struct share_native *self,
                     const struct catalog_stream *stream)
{
    const struct catalog *catalog = call->frontd->catalog;
    struct span topic;
    (void) kafka_topic_of(stream, &topic); /* partition 0 has no such group yet */
    const struct catalog_stream *first = kafka_first_stream(call, topic);
    const struct catalog_group *group =
        first != NULL ? catalog_find_group(catalog, first, self->group) : NULL;
    return group != NULL && group->created_us < stream->created_us;
}

static void begin(struct kafka_call *call, struct share_native *self,
                  const struct catalog_stream *stream)
{
    struct span reset = group_setting(group_settings_of(call, self->group), SHARE_RESET);
    uint64_t due_us = share_start_us(call->rooms->share_starts, self);
    uint64_t age_ms = 0;
    if (span_is(reset, "earliest") || is_added(call, self, stream)) {
        create(call, self, stream, START(FIRST), 0);
    } else if (group_setting_age(reset, &age_ms)) {
        uint64_t asked_ms = (due_us != 0 ? due_us : self->asked_us) / 1000;
        self->since_ms = asked_ms > age_ms ? asked_ms - age_ms : 0;
        search(call, self, stream);
    } else {
        create(call, self, stream, due_us != 0 ? START(TIMESTAMP) : START(LATEST), due_us);
    }
}

/* --- a group that exists --- */

static void on_described(struct kafka_call *call, void *ud, const struct gateway_answer *answer)
{
    struct share_native *self = ud;
    fail(call, self, answer->error, answer->detail);
    const struct catalog_stream *stream = stream_of(call, self);
    if (stream != NULL && share_is_of_others(answer->body)) {
        fail(call, self, ERR_BAD_CONFIG, span_of(OTHER_TYPE));
    } else if (stream != NULL) {
        ensure(call, self, stream, span_of(""));
    }
}

static void adopt(struct kafka_call *call, struct share_native *self,
                  const struct catalog_group *group)
{
    struct group_spec_view spec = group_spec_view(group->spec);
    if (dlq_spec_view(spec.dlq).stream.size == 0 &&
        !kafka_allows_in(call, NEED_CONFIGURE_GROUP, group->stream, self->group)) {
        fail(call, self, ERR_DENIED,
             span_of("as a share group, this group would discard messages: give it dead letters"));
    } else {
        kafka_ask_about(call, BODY(DESCRIBE), group->stream, self->group, on_described, self);
    }
}

void share_native_ensure(struct kafka_call *call, struct share_native *self)
{
    const struct catalog_stream *stream = stream_of(call, self);
    self->asked_us = clock_real_us();
    if (stream == NULL) {
        return;
    }
    const struct catalog_group *group =
        catalog_find_group(call->frontd->catalog, stream, self->group);
    if (share_is_native(group)) {
        ensure(call, self, stream, span_of(""));
    } else if (!call->is_catalog_confirmed) { /* it could start by an outdated setting */
        fail(call, self, ERR_NO_QUORUM, span_of("this node does not have the current catalogue"));
    } else if (group == NULL) {
        begin(call, self, stream);
    } else {
        adopt(call, self, group);
    }
}
