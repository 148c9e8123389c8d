/* partitions: see the header. Decides what the name in a frame stands for. Must never let a client
 * take one partition for a whole topic. */
#include "frontd/stream/partitions/private.h"

#include "common/gateways/kafka_partitioner.h"

#include "frontd/stream/channel.h"
#include "frontd/session/first_partition.h"

/* With this, the numbers of publishes to NAME._p0 do not mix with those to NAME. */
#define PRODUCER_OF_FIRST UINT64_C(0x5a5a5a5a00000001)

struct rule {
    uint32_t name_field; /* 0: the frame names no stream */
    /* A frame with neither of these goes to its handler, which knows what to do about a topic. */
    whole_fn *handle;
    const char *needs_partition; /* what to call the frame in its refusal */
};

static const struct rule rules[] = {
    [BODY(PUBLISH)] = {PUBLISH__STREAM, .handle = whole_publish},
    [BODY(TIMERS)] = {TIMERS__STREAM, .handle = whole_timers},
    [BODY(READ)] = {READ__STREAM, .handle = whole_read},
    [BODY(CONSUME)] = {CONSUME__STREAM, .handle = whole_consume},
    [BODY(SETTLE)] = {SETTLE__STREAM, .handle = whole_settle},
    [BODY(WATCH)] = {WATCH__STREAM, .needs_partition = "watching events"},
    [BODY(PENDING)] = {PENDING__STREAM, .needs_partition = "a list of pending messages"},
    [BODY(DEAD_LETTERS)] = {DEAD_LETTERS__STREAM, .needs_partition = "a request for dead letters"},
    [BODY(REMOVE)] = {REMOVE__STREAM, .needs_partition = "removing records"},
    [BODY(ERASE)] = {ERASE__STREAM, .handle = whole_erase},
    [BODY(ERASURES)] = {.name_field = ERASURES__STREAM},
    [BODY(DEDUP)] = {DEDUP__STREAM, .needs_partition = "a request for message IDs"},
    [BODY(ENSURE)] = {.name_field = ENSURE__NAME},
    [BODY(DESCRIBE)] = {.name_field = DESCRIBE__NAME},
    [BODY(DELETE)] = {.name_field = DELETE__NAME},
    [BODY(LOCK)] = {.name_field = LOCK__NAME},
    [BODY(UNDELETE)] = {.name_field = UNDELETE__NAME},
    [BODY(PURGE)] = {.name_field = PURGE__STREAM},
    [BODY(GROUP_CONTROL)] = {.name_field = GROUP_CONTROL__STREAM},
    [BODY(LIST)] = {.name_field = LIST__STREAM},
    [BODY(READ_STATE)] = {.name_field = READ_STATE__STREAM},
    [BODY(TRANSACT)] = {.name_field = TRANSACT__STREAM},
    [BODY(RESTORE)] = {.name_field = RESTORE__STREAM},
    [BODY(VERIFY)] = {.name_field = VERIFY__STREAM},
};

/* --- what the other files share --- */

bool session_names_streams(const struct session *session)
{
    return session->mirror != NULL || session->outlet->chooses_partitions ||
           strcmp(session->client, "railgun-copier") == 0 ||
           (session->is_owner && strcmp(session->client, "pushd") == 0);
}

bool session_must_name_partition(const struct session *session)
{
    return !span_begins_with(span_of(session->client), span_of("adminctl/"));
}

struct topic session_topic(const struct session *session, uint64_t log_group)
{
    const struct catalog_stream *first =
        catalog_find_log_group(session->frontd->catalog, log_group);
    return first != NULL ? topic_begun_by(first) : (struct topic){0};
}

void *whole_job_new(const struct whole *self, const struct job_kind *kind)
{
    struct job *job = job_new(fanout_of(self->session, self->handle), self->view, kind);
    job->log_group = self->topic.first->log_group;
    return job;
}

struct topic job_topic(const struct job *job)
{
    return session_topic(job->fanout->session, job->log_group);
}

uint32_t partition_of_key(struct span key, uint32_t count)
{
    return key.data != NULL ? kafka_partition_of_key(key, count) : 0;
}

const char *topic_explain(const struct session *session, const struct topic *topic,
                          const char *what, struct buf *out)
{
    char room[NAME_SIZE_MAX];
    struct span first = topic->first->name;
    struct span last = topic_stream_name(topic, topic->count - 1, room);
    if (session->has_marked_corrs) {
        return "the stream is a Kafka topic with several partitions, and JetStream needs one of "
               "them: add ~_p0, ~_p1 and so on to its name";
    }
    buf_printf(out,
               "'%.*s' has %u partitions, and %s needs one of them: name it as "
               "%.*s" TOPIC_FIRST_SUFFIX " to %.*s",
               (int) first.size, (const char *) first.data, topic->count, what, (int) first.size,
               (const char *) first.data, (int) last.size, (const char *) last.data);
    return buf_text(out);
}

int whole_refuse(const struct whole *self, const char *what)
{
    LOCAL_BUF(detail);
    return frame_refuse(self->session, self->view, ERR_BAD_REQUEST,
                        topic_explain(self->session, &self->topic, what, &detail));
}

int whole_pass(const struct whole *self)
{
    return self->handle(self->session, self->view, self->owner);
}

int whole_check_pin(const struct whole *self, struct span pin)
{
    const struct catalog_stream *first = NULL;
    return session_find_stream(self->session, self->view, self->topic.first->name, pin,
                               ERR_NOT_FOUND, &first);
}

/* --- names --- */

/* Empty if the frame has no such field. Its handler refuses a malformed frame. */
static struct span name_in(struct span body, uint32_t number)
{
    struct span name = {0};
    for (struct pb_field field; pb_next(&body, &field) == 1;) {
        name = field.number == number && field.type == PB_BYTES ? field.bytes : name;
    }
    return name;
}

static const ProtobufCFieldDescriptor *field_named(const struct frame_view *view, const char *name)
{
    const ProtobufCFieldDescriptor *body =
        protobuf_c_message_descriptor_get_field(&railgun__frame__descriptor, view->field);
    return protobuf_c_message_descriptor_get_field_by_name(body->descriptor, name);
}

/* Do Ensure and its like mean a stream or a group, rather than an exchange or a node? */
static bool is_about_stream(const struct frame_view *view, const struct rule *rule)
{
    if (rule->name_field != DESCRIBE__NAME || view->field == BODY(LIST)) {
        return true;
    }
    uint32_t kind = describe_view(view->body).kind; /* these messages begin alike */
    return kind == RAILGUN__KIND__KIND_STREAM || kind == RAILGUN__KIND__KIND_GROUP;
}

/* The frame names NAME._p0. Of a field that appears twice, the last one counts. */
static int pass_to_first(struct session *session, const struct frame_view *view,
                         session_handler_fn *handle, struct span name)
{
    const ProtobufCFieldDescriptor *scope = field_named(view, "scope");
    const ProtobufCFieldDescriptor *whole = field_named(view, "whole_topic");
    struct frame_view renamed = *view;
    LOCAL_SECRET(body);
    buf_append(&body, view->body);
    pb_append_bytes(&body, rules[view->field].name_field, name);
    if (scope != NULL || whole != NULL) {
        pb_append_varint(&body, scope != NULL ? scope->id : whole->id, 0);
    }
    uint64_t producer = view->field == BODY(PUBLISH) ? publish_view(view->body).producer : 0;
    if (producer != 0) {
        pb_append_fixed64(&body, PUBLISH__PRODUCER, producer ^ PRODUCER_OF_FIRST);
    }
    renamed.body = buf_span(&body);
    if (view->field != BODY(PUBLISH)) {
        return fanout_pass_copy(session, handle, renamed);
    }
    return publish_pass(fanout_of(session, handle), view, renamed.body);
}

static int pass_ensure_all(struct session *session, const struct frame_view *view,
                           struct payload *owner, session_handler_fn *handle)
{
    struct ensure_all_view all;
    struct frame_view renamed = *view;
    bool has_renamed = false;
    LOCAL_SECRET(body);
    if (ensure_all_view_read(view->body, &all) != 0 ||
        memmem(view->body.data, view->body.size, TOPIC_FIRST_SUFFIX, strlen(TOPIC_FIRST_SUFFIX)) ==
            NULL) {
        return handle(session, view, owner);
    }
    pb_append_without(&body, view->body, ENSURE_ALL__ENSURES);
    VIEW_EACH (ensure, ensure, all.ensures) {
        struct span real = session_real_name(session, ensure.name);
        size_t begin = pb_begin(&body, ENSURE_ALL__ENSURES);
        buf_append(&body, ensure.encoded);
        if (real.size != ensure.name.size && ensure.kind != RAILGUN__KIND__KIND_EXCHANGE) {
            pb_append_bytes(&body, ENSURE__NAME, real);
            has_renamed = true;
        }
        pb_end(&body, begin);
    }
    renamed.body = buf_span(&body);
    return has_renamed ? fanout_pass_copy(session, handle, renamed) : handle(session, view, owner);
}

static int route(struct session *session, const struct frame_view *view, struct payload *owner,
                 partitions_admit_fn *admit, session_handler_fn *handle)
{
    const struct rule *rule = &rules[view->field < sizeof(rules) / sizeof(*rule) ? view->field : 0];
    if (view->field == BODY(TXN)) {
        return commit_frame(session, view, owner, handle);
    }
    if (view->field == BODY(ENSURE_ALL) && view->body.size != 0 &&
        !session_names_streams(session)) {
        return pass_ensure_all(session, view, owner, handle);
    }
    if (rule->name_field == 0) {
        return handle(session, view, owner);
    }
    struct span name = name_in(view->body, rule->name_field);
    struct span real = session_real_name(session, name);
    if (real.size != name.size && is_about_stream(view, rule) && !session_names_streams(session)) {
        return pass_to_first(session, view, handle, real);
    }
    const struct catalog_stream *stream = session_stream(session, name);
    if (stream == NULL || stream->partitions < 2 || session_names_streams(session)) {
        return handle(session, view, owner);
    }
    const struct whole whole = {session, view, owner, handle, topic_begun_by(stream)};
    bool is_refused = rule->needs_partition != NULL && session_must_name_partition(session);
    if (whole.topic.count == 1 || (rule->handle == NULL && !is_refused)) {
        return whole_pass(&whole);
    }
    int result = admit(session, view);
    if (result != 0) {
        return result;
    }
    return is_refused ? whole_refuse(&whole, rule->needs_partition) : rule->handle(&whole);
}

int partitions_frame(struct session *session, const struct frame_view *view, struct payload *owner,
                     partitions_admit_fn *admit, session_handler_fn *handle)
{
    struct fanout *fanout = (struct fanout *) session->tap;
    bool publishes = view->field == BODY(PUBLISH) || view->field == BODY(TXN);
    if (fanout != NULL && (!fanout_flush(fanout) || (publishes && fanout->holds_publishes) ||
                           fanout->job_count >= session->frontd->settings->requests_max)) {
        return ERR_AGAIN;
    }
    struct member *member = fanout != NULL ? hash64_get(fanout->members, view->channel) : NULL;
    int result =
        member != NULL ? consumer_frame(member, view) : route(session, view, owner, admit, handle);
    if (session->tap != NULL) {
        (void) fanout_flush((struct fanout *) session->tap); /* or else its timer does */
    }
    return result;
}

void partitions_catalog_changed(struct frontd *frontd, session_handler_fn *handle)
{
    if (!channels_streams_have_changed(frontd->channels)) {
        return;
    }
    WALK_EACH (struct channel, channel, channels_next, frontd->channels) {
        const struct catalog_stream *stream =
            session_stream(channel->session, channel->consume.stream);
        if (stream != NULL && stream->partitions > 1 && !session_names_streams(channel->session)) {
            struct fanout *fanout = fanout_of(channel->session, handle);
            fanout->must_follow = true;
            fanout_wake(fanout, 0);
        }
    }
}
