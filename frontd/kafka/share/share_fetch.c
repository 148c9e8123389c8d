/* share_fetch: ShareFetch and ShareAcknowledge. The steps are: ensure the native groups,
 * acknowledge, open consumers, pull, reply. Must never reply before the acknowledgements are
 * durable. */
#include "frontd/kafka/share/share_session.h"

#include "common/base/minmax.h"

#include "frontd/kafka/core/partitions.h"
#include "frontd/kafka/groups/group_settings.h"

enum { EPOCH_OPENS = 0, EPOCH_CLOSES = -1, MEMBER_SIZE_MAX = 255 };
enum { GAP, ACCEPT, RELEASE, REJECT, RENEW };

/* --- the reply --- */

static bool is_in_reply(const struct share_part *part)
{
    return part->is_named || part->error != 0 || part->taken.size != 0;
}

static void write_part(struct share_request *self, struct share_part *part)
{
    const struct span nothing = {0};
    struct kafka_out *out = &self->call->out;
    KAFKA_WRITE(out, PUT(I32, part->index));
    if (self->is_fetch) {
        KAFKA_WRITE(out, PUT(I16, part->error),
                    PUT_BYTES(NULLABLE, part->error != 0 ? part->native.problem : nothing));
    }
    KAFKA_WRITE(out, PUT(I16, part->ack_error), PUT_BYTES(NULLABLE, nothing), PUT(I32, -1),
                PUT(I32, -1), PUT_TAGS()); /* Metadata names the leader */
    if (self->is_fetch) {
        share_pull_write(self, part);
    }
    KAFKA_WRITE(out, PUT_TAGS());
}

static void write_head(const struct share_request *self, int error, struct span problem)
{
    KAFKA_WRITE(
        &self->call->out, PUT(I32, 0), PUT(I16, error), PUT_BYTES(NULLABLE, problem),
        PUT(I32, (int64_t) min_u64(self->lock_ms, INT32_MAX), .since = self->is_fetch ? 1 : 2));
}

/* Each topic may come only once. */
static void reply(struct kafka_call *call)
{
    struct share_request *self = call->state;
    struct hash *topics = hash_new();
    for (struct share_part *part = self->parts; part != NULL; part = part->next) {
        if (is_in_reply(part)) {
            part->of_topic = hash_put(topics, uuid_span(&part->topic), part);
        }
    }
    write_head(self, 0, (struct span){0});
    KAFKA_WRITE(&call->out, PUT(ARRAY, (int64_t) hash_count(topics)));
    HASH_EACH (struct share_part, first, topics) {
        int64_t count = 0;
        for (const struct share_part *part = first; part != NULL; part = part->of_topic) {
            count++;
        }
        KAFKA_WRITE(&call->out, PUT_BYTES(UUID, uuid_span(&first->topic)), PUT(ARRAY, count));
        for (struct share_part *part = first; part != NULL; part = part->of_topic) {
            write_part(self, part);
        }
        KAFKA_WRITE(&call->out, PUT_TAGS());
    }
    KAFKA_WRITE(&call->out, PUT(ARRAY, 0));
    hash_destroy(&topics);
    kafka_reply(call);
}

static void on_end(struct kafka_call *call)
{
    struct share_request *self = call->state;
    for (struct share_part *part = self->parts; part != NULL; part = part->next) {
        buf_release(&part->taken);
        verdicts_release(&part->verdicts);
        if (part->consumer != NULL) {
            part->consumer->part = NULL;
        }
    }
    if (self->next != NULL) {
        wheel_cancel(loop_wheel(call->frontd->loop), &self->timer);
    }
    buf_release(&self->records);
    self->session->request = NULL;
}

/* --- partitions --- */

static const struct catalog_stream *stream_of(const struct share_request *self,
                                              const struct share_consumer *consumer)
{
    return catalog_find_stream_id(self->call->frontd->catalog, uuid_span(&consumer->stream));
}

static const struct catalog_group *group_of(const struct share_request *self,
                                            const struct share_consumer *consumer)
{
    const struct catalog_stream *stream = stream_of(self, consumer);
    return stream != NULL ? catalog_find_group(self->call->frontd->catalog, stream, self->group)
                          : NULL;
}

static uint64_t lock_ms_of(const struct catalog_group *group)
{
    uint64_t wait_ms = group != NULL ? group_spec_view(group->spec).ack_wait_ms : 0;
    return wait_ms != 0 ? wait_ms : INT32_MAX;
}

static struct share_part *part_add(struct share_request *self, struct span topic, int64_t index)
{
    struct share_part *part = *self->end = KAFKA_NEW(self->call, 1, struct share_part);
    self->end = &part->next;
    part->index = index;
    self->call->in.is_bad |= uuid_from_bytes(topic, &part->topic) != 0;
    return part;
}

static int find_stream(const struct kafka_call *call, struct span topic, int64_t index,
                       const struct catalog_stream **ret_stream)
{
    const struct catalog_stream *first = kafka_find_topic_id(call, topic);
    return first != NULL ? kafka_find_partition(call, kafka_topic_name(first), index, ret_stream)
                         : KAFKA_UNKNOWN_TOPIC_ID;
}

/* A client names a partition only once in a session. So one that is unknown here is kept, too. */
static void part_join(struct share_request *self, struct share_part *part)
{
    struct share_consumer *consumer = share_session_find(self->session, &part->topic, part->index);
    if (consumer == NULL && self->is_fetch) {
        consumer = share_session_add(self->session, &part->topic, part->index);
    }
    if (consumer == NULL || consumer->part != NULL) {
        part->error = consumer != NULL || self->is_fetch ? KAFKA_INVALID_REQUEST : 0;
        return;
    }
    part->consumer = consumer;
    consumer->part = part;
    consumer->is_wanted |= self->is_fetch;
}

static void part_resolve(struct share_request *self, struct share_part *part)
{
    const struct catalog_stream *stream = NULL;
    part->error = find_stream(self->call, uuid_span(&part->topic), part->index, &stream);
    if (part->error == 0 && !kafka_allows_in(self->call, NEED_CONSUME, stream->name, self->group)) {
        part->error = KAFKA_TOPIC_AUTHORIZATION_FAILED;
    }
    if (part->error == 0 && part->consumer != NULL) {
        part->native =
            (struct share_native){.name = self->name, .group = self->group, .stream = stream->id};
        part->consumer->stream = stream->id;
    }
}

/* Acknowledgements may follow for a partition that the client has dropped. */
static bool is_done_with(const struct share_request *self, const struct share_consumer *consumer)
{
    uint64_t age_ms = loop_now_ms(self->call->frontd->loop) - consumer->locked_ms;
    return consumer->inner.channel == 0 || age_ms > lock_ms_of(group_of(self, consumer));
}

/* Give each consumer that takes part in the request its share_part. */
static void parts_complete(struct share_request *self)
{
    LIST_EACH (struct share_consumer, consumer, &self->session->consumers, link) {
        if (consumer->part == NULL && consumer->is_wanted && self->records_max != 0) {
            part_join(self, part_add(self, uuid_span(&consumer->key.topic), consumer->key.index));
        } else if (consumer->part == NULL && !consumer->is_wanted && is_done_with(self, consumer)) {
            share_session_remove(self->session, consumer);
        }
    }
    for (struct share_part *part = self->parts; part != NULL; part = part->next) {
        if (part->error == 0) {
            part_resolve(self, part);
        }
    }
}

/* The reply has one time for all partitions. */
static void find_lock_ms(struct share_request *self)
{
    uint64_t least = UINT64_MAX;
    for (const struct share_part *part = self->parts; part != NULL; part = part->next) {
        const struct catalog_group *group =
            part->consumer != NULL ? group_of(self, part->consumer) : NULL;
        least = group != NULL ? min_u64(least, lock_ms_of(group)) : least;
    }
    self->lock_ms =
        least != UINT64_MAX
            ? least
            : group_setting_number(group_settings_of(self->call, self->group), SHARE_LOCK_MS);
}

/* --- fetching --- */

static bool is_fetched(const struct share_part *part)
{
    return part->error == 0 && part->consumer != NULL && part->consumer->is_wanted;
}

static void pull(struct kafka_call *call)
{
    find_lock_ms(call->state);
    share_pull(call->state, reply);
}

static void on_opened(struct kafka_call *call, void *ud, const struct gateway_answer *answer)
{
    struct share_part *part = ud;
    if (answer->error != 0) {
        part->error = share_error_of(answer->error);
        part->native.problem = kafka_keep(call, answer->detail);
        share_consumer_close(part->consumer);
    }
}

static void open_consumer(struct share_request *self, struct share_part *part,
                          const struct catalog_group *group)
{
    struct share_consumer *consumer = part->consumer;
    struct span client = self->call->client_id;
    bool is_name = client.size != 0 && client.size <= MEMBER_SIZE_MAX && pb_is_text(client);
    const struct gateway_membership membership = {.stream = group->stream,
                                                  .stream_id = uuid_span(&consumer->stream),
                                                  .group = self->group,
                                                  .name = is_name ? client : self->member};
    gateway_consumer_begin(&consumer->inner);
    kafka_await(self->call,
                gateway_consumer_open(&consumer->inner, kafka_inner(self->call), &membership),
                &consumer->stream, on_opened, part);
}

/* Clients do not show the reason. */
static void log_refusal(const struct share_request *self, const struct share_part *part)
{
    uint64_t suppressed = 0;
    if (log_limit_pass(&self->session->log, loop_now_ms(self->call->frontd->loop), 1,
                       &suppressed)) {
        log_warn("a share group cannot be used",
                 "group=%s reason=\"%s\" suppressed=%" PRIu64 " action=\"nothing is delivered\"",
                 STR_ESCAPE(256, self->group), STR_ESCAPE(256, part->native.problem), suppressed);
    }
}

static void open_consumers(struct kafka_call *call)
{
    struct share_request *self = call->state;
    for (struct share_part *part = self->parts; part != NULL; part = part->next) {
        if (!is_fetched(part)) {
            continue;
        }
        const struct catalog_group *group = group_of(self, part->consumer);
        if (group == NULL) {
            share_start_note(call->rooms->share_starts, &part->native);
        } else {
            share_start_forget(call->rooms->share_starts, &part->native);
        }
        part->error = share_error_of(part->native.error);
        if (part->error == KAFKA_UNKNOWN_SERVER_ERROR) {
            log_refusal(self, part);
        } else if (part->error == 0 && (group == NULL || !share_is_native(group))) {
            part->error = KAFKA_NOT_LEADER_OR_FOLLOWER;
        } else if (part->error == 0) {
            part->max_failed = dlq_spec_view(group_spec_view(group->spec).dlq).max_failed;
            if (part->consumer->inner.channel == 0) {
                open_consumer(self, part, group);
            }
        }
    }
    kafka_then(call, pull);
}

/* --- acknowledging --- */

static void on_acked(struct kafka_call *call, void *ud, const struct gateway_answer *answer)
{
    struct share_part *part = ud;
    (void) call;
    if (answer->error != 0) {
        part->ack_error = share_error_of(answer->error);
    } else if (!verdicts_are_taken(answer)) {
        part->ack_error = KAFKA_INVALID_RECORD_STATE;
    }
}

/* The offsets are Kafka's. */
static void verdict_add(struct verdicts *verdicts, uint8_t type, uint64_t first, uint64_t last)
{
    if (type == RELEASE) {
        verdicts_retry(verdicts, first + 1, last + 1, 0);
    } else if (type == REJECT) {
        verdicts_reject(verdicts, first + 1, last + 1);
    } else if (type == RENEW) {
        verdicts_extend(verdicts, first + 1, last + 1);
    } else {
        verdicts_accept(verdicts, first + 1, last + 1);
    }
}

static size_t verdicts_size(const struct share_part *part)
{
    return part->verdicts.ack.size + part->verdicts.extend.size;
}

/* Read a partition's batches of acknowledgements. Returns false if they make no sense.
 * A batch has one type for all its offsets, or one for each. */
static bool acks_read(struct kafka_in *in, struct verdicts *verdicts)
{
    bool is_valid = true;
    int64_t count = 0;
    int64_t last = -1;
    KAFKA_READ(in, GET(ARRAY, &count));
    for (; count > 0 && !in->is_bad; count--) {
        int64_t before = last;
        int64_t first = 0;
        int64_t size = 0;
        KAFKA_READ(in, GET(I64, &first), GET(I64, &last), GET(ARRAY, &size));
        struct span types = kafka_take(in, (uint64_t) size);
        KAFKA_READ(in, SKIP(TAGS));
        is_valid =
            is_valid && first > before && first <= last && (size == 1 || size - 1 == last - first);
        for (size_t from = 0, i = 0; is_valid && i < types.size; i++) {
            is_valid = types.data[i] <= RENEW;
            if (i + 1 == types.size || types.data[i + 1] != types.data[i]) {
                verdict_add(verdicts, types.data[i], (uint64_t) first + from,
                            size == 1 ? (uint64_t) last : (uint64_t) first + i);
                from = i + 1;
            }
        }
    }
    return is_valid;
}

static void acks_send(struct share_request *self, struct share_part *part)
{
    struct kafka_call *call = self->call;
    struct share_consumer *consumer = part->consumer;
    if (part->error != 0 || consumer == NULL || consumer->inner.channel == 0) {
        part->ack_error = part->error != 0 ? part->error : KAFKA_INVALID_RECORD_STATE;
        return;
    }
    /* With outdated settings, the group might discard what should become a dead letter. */
    if (part->native.error != 0 && verdicts_have_failures(&part->verdicts)) {
        part->ack_error = share_error_of(part->native.error);
        return;
    }
    bool renews = part->verdicts.extend.size != 0;
    if (renews) {
        if (str_is_any_case(group_setting(group_settings_of(call, self->group), SHARE_RENEWS),
                            "false")) {
            part->ack_error = KAFKA_INVALID_RECORD_STATE;
            return;
        }
        consumer->locked_ms = loop_now_ms(call->frontd->loop);
    }
    gateway_consumer_adopt(&consumer->inner, &part->verdicts);
    if (renews) {
        kafka_await(call, gateway_consumer_extend(&consumer->inner, kafka_inner(call)),
                    &consumer->stream, on_acked, part);
    }
    if (gateway_consumer_has_acks(&consumer->inner)) {
        kafka_await(call, gateway_consumer_ack(&consumer->inner, kafka_inner(call)),
                    &consumer->stream, on_acked, part);
    }
}

/* --- the steps --- */

static void on_cancelled(struct kafka_call *call, void *ud, const struct gateway_answer *answer)
{
    (void) call;
    (void) answer;
    share_consumer_close(ud);
}

/* The reply waits, so that the group can be deleted right after it. Unlike a server that stops,
 * a worker that closes uses up an attempt of the records that it holds. */
static void close_session(struct kafka_call *call)
{
    const struct share_request *self = call->state;
    LIST_EACH (struct share_consumer, consumer, &self->session->consumers, link) {
        if (consumer->inner.channel != 0) {
            kafka_await(call, gateway_consumer_abandon(&consumer->inner, kafka_inner(call)),
                        &consumer->stream, on_cancelled, consumer);
        }
    }
    kafka_then(call, reply);
}

static void acknowledge(struct kafka_call *call)
{
    struct share_request *self = call->state;
    find_lock_ms(self);
    for (struct share_part *part = self->parts; part != NULL; part = part->next) {
        if (part->ack_error == 0 && verdicts_size(part) != 0) {
            acks_send(self, part);
        }
    }
    kafka_then(call, self->epoch == EPOCH_CLOSES ? close_session
                     : self->records_max != 0    ? open_consumers
                                                 : reply);
}

static bool needs_group(const struct share_request *self, const struct share_part *part)
{
    return part->error == 0 && part->consumer != NULL &&
           (part->consumer->inner.channel != 0 ||
            (part->consumer->is_wanted && self->records_max != 0));
}

static void ensure_groups(struct kafka_call *call)
{
    const struct share_request *self = call->state;
    for (struct share_part *part = self->parts; part != NULL; part = part->next) {
        if (needs_group(self, part)) {
            share_native_ensure(call, &part->native);
        }
    }
    kafka_then(call, acknowledge);
}

/* --- the request --- */

/* Returns whether they have acknowledgements. */
static bool parts_read(struct share_request *self)
{
    struct kafka_in *in = &self->call->in;
    bool has_acks = false;
    int64_t topics = 0;
    KAFKA_READ(in, GET(ARRAY, &topics));
    for (; topics > 0 && !in->is_bad; topics--) {
        struct span topic = {0};
        int64_t count = 0;
        KAFKA_READ(in, GET_BYTES(UUID, &topic), GET(ARRAY, &count));
        for (int64_t index = 0; count > 0 && !in->is_bad; count--) {
            KAFKA_READ(in, GET(I32, &index));
            struct share_part *part = part_add(self, topic, index);
            if (!acks_read(in, &part->verdicts) ||
                (part->verdicts.extend.size != 0 && !self->renews)) {
                part->ack_error = KAFKA_INVALID_REQUEST;
            }
            KAFKA_READ(in, SKIP(TAGS));
            has_acks |= verdicts_size(part) != 0;
            part->is_named = true;
            kafka_call_count(self->call, verdicts_size(part));
        }
        KAFKA_READ(in, SKIP(TAGS));
    }
    return has_acks;
}

/* If they are malformed, the connection closes, and the session with it. */
static void forgotten_read(struct share_request *self)
{
    struct kafka_in *in = &self->call->in;
    int64_t topics = 0;
    KAFKA_READ(in, GET(ARRAY, &topics));
    for (; topics > 0 && !in->is_bad; topics--) {
        struct span id = {0};
        struct uuid topic;
        int64_t count = 0;
        KAFKA_READ(in, GET_BYTES(UUID, &id), GET(ARRAY, &count));
        for (int64_t index = 0; count > 0 && uuid_from_bytes(id, &topic) == 0; count--) {
            KAFKA_READ(in, GET(I32, &index));
            struct share_consumer *consumer = share_session_find(self->session, &topic, index);
            if (consumer != NULL) {
                consumer->is_wanted = false;
            }
        }
        KAFKA_READ(in, SKIP(TAGS));
    }
}

static int session_enter(struct share_request *self, bool has_acks)
{
    struct share_session *session = self->session;
    if (self->call->in.is_bad || self->name.size == 0 || self->name.size > INT16_MAX ||
        self->member.size == 0 || self->member.size > MEMBER_SIZE_MAX ||
        !pb_is_text(self->member)) {
        return KAFKA_INVALID_REQUEST;
    }
    /* Later requests of a session are checked for each partition. */
    if ((session->epoch == 0 || self->epoch == EPOCH_OPENS) &&
        !kafka_allows_group(self->call, NEED_CONSUME, self->group)) {
        return KAFKA_GROUP_AUTHORIZATION_FAILED;
    }
    if (self->epoch == EPOCH_OPENS && (!self->is_fetch || has_acks)) {
        return self->is_fetch ? KAFKA_INVALID_REQUEST : KAFKA_INVALID_SHARE_SESSION_EPOCH;
    }
    if (self->epoch == EPOCH_OPENS) {
        share_session_begin(session, self->name, self->member);
    } else if (session->epoch == 0 || !share_session_is_of(session, self->name, self->member)) {
        return KAFKA_SHARE_SESSION_NOT_FOUND;
    } else if (self->epoch != EPOCH_CLOSES && self->epoch != session->epoch) {
        return KAFKA_INVALID_SHARE_SESSION_EPOCH;
    }
    session->epoch = self->epoch % INT32_MAX + 1;
    return 0;
}

static struct share_request *request_new(struct kafka_call *call)
{
    struct share_request *self = call->state = KAFKA_NEW(call, 1, struct share_request);
    self->call = call;
    self->session = share_session_of(call);
    self->end = &self->parts;
    call->on_end = on_end;
    KAFKA_READ(&call->in, GET_BYTES(NULLABLE, &self->name), GET_BYTES(NULLABLE, &self->member),
               GET(I32, &self->epoch));
    self->group = groups_native_name(call, self->name);
    return self;
}

static void request_begin(struct share_request *self)
{
    struct kafka_call *call = self->call;
    int error = session_enter(self, parts_read(self));
    for (struct share_part *part = self->parts; part != NULL && error == 0; part = part->next) {
        part_join(self, part);
    }
    if (error == 0 && self->is_fetch) {
        forgotten_read(self);
    }
    if (error != 0 || call->in.is_bad) {
        write_head(self, error, share_problem(error));
        KAFKA_WRITE(&call->out, PUT(ARRAY, 0), PUT(ARRAY, 0));
        kafka_reply(call);
        return;
    }
    parts_complete(self);
    for (const struct share_part *part = self->parts; part != NULL; part = part->next) {
        if (needs_group(self, part) && !share_is_native(group_of(self, part->consumer))) {
            kafka_confirm_catalog(call, ensure_groups);
            return;
        }
    }
    ensure_groups(call);
}

/* No reply has more records than were asked for, which suits both modes of acquiring. */
void share_fetch(struct kafka_call *call)
{
    struct share_request *self = request_new(call);
    KAFKA_READ(&call->in, GET(I32, &self->wait_ms), GET(I32, &self->bytes_min),
               GET(I32, &self->bytes_max), GET(I32, &self->records_max), SKIP(I32),
               SKIP(I8, .since = 2), GET(I8, &self->renews, .since = 2));
    self->is_fetch = true;
    if (self->records_max < 0 || self->renews || self->epoch == EPOCH_CLOSES) {
        self->records_max = 0;
    }
    request_begin(self);
}

void share_acknowledge(struct kafka_call *call)
{
    struct share_request *self = request_new(call);
    KAFKA_READ(&call->in, GET(I8, &self->renews, .since = 2));
    request_begin(self);
}
