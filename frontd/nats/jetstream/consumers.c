/* consumers: the requests of the JetStream API about one consumer, which is a group. */
#include "frontd/nats/jetstream/member.h"

#include <inttypes.h>

#include "common/base/rand.h"

#include "frontd/session/readers.h"

struct creation {
    struct span request; /* while the stream for dead letters is made */
    bool has_ensured_dead;
    struct span spec; /* the GroupSpec of an update, while it looks for a subscriber */
};

static const struct jet_job creation_job = {sizeof(struct creation), NULL};

struct pausing {
    struct json_writer answer;
};

static void pausing_release(void *state)
{
    struct pausing *self = state;
    json_writer_release(&self->answer);
}

static const struct jet_job pausing_job = {sizeof(struct pausing), pausing_release};

/* Returns false after a refusal. */
static bool is_updated(struct jet_call *call, const struct gateway_answer *answer)
{
    if (jet_has_failed(call, answer)) {
        return false;
    }
    if (ensure_ok_view(answer->body).result == RAILGUN__ENSURE_OK__RESULT__STALE_VERSION) {
        jet_refuse(call, JET_UNAVAILABLE, "the consumer has just been changed by somebody else");
        return false;
    }
    return true;
}

static void updated(struct jet_call *call, const struct gateway_answer *answer)
{
    if (is_updated(call, answer)) {
        jet_consumer_info(call, (struct span){0});
    }
}

static void update(struct jet_call *call, const struct catalog_group *group, struct span spec,
                   jet_done_fn *done)
{
    LOCAL_BUF(body);
    VIEW_WRITE(&body, ensure, WITH(kind, RAILGUN__KIND__KIND_GROUP),
               WITH(name, buf_span(&call->stream)), WITH(group, group->name),
               WITH(version, group->version + 1),
               WITH(mode, RAILGUN__ENSURE__MODE__MODE_UPDATE_ONLY), .allow_data_loss = true,
               .group_spec = spec);
    jet_ask(call, 0, BODY(ENSURE), buf_span(&body), done);
}

/* Workers that start together may each ask for a deliver_subject of their own. The others must be
 * refused, or the first would never get a message. */
static void update_if_unbound(struct jet_call *call, const struct gateway_answer *answer)
{
    const struct creation *self = jet_state(call, &creation_job);
    const struct catalog_group *group = jet_group_of(call);
    if (jet_has_failed(call, answer)) {
        return;
    }
    if (group == NULL || jet_is_bound(describe_ok_view(answer->body).group, jet_member_of(call))) {
        jet_refuse(call, JET_NAME_IN_USE, "");
    } else {
        update(call, group, self->spec, updated);
    }
}

static void update_check(struct jet_call *call, const struct catalog_group *group, struct span spec)
{
    struct creation *self = jet_state(call, &creation_job);
    LOCAL_OBJECT(wanted);
    LOCAL_OBJECT(stored);
    jet_settings_read(&wanted, GATEWAY_GROUP, spec);
    jet_settings_read(&stored, GATEWAY_GROUP, group->spec);
    if (span_equal(jet_text(&wanted, "deliver_subject"), jet_text(&stored, "deliver_subject"))) {
        update(call, group, spec, updated);
    } else {
        self->spec = jet_keep(call, spec);
        jet_consumer_describe(call, update_if_unbound);
    }
}

static bool has_room(const struct jet_call *call)
{
    const struct catalog_stream *stream = jet_find_stream(call->jet, buf_span(&call->stream));
    LOCAL_OBJECT(config);
    jet_stream_settings(call, &config);
    uint64_t max = jet_number(&config, "max_consumers");
    return max == 0 || stream == NULL || stream->group_count < max;
}

/* Does the request change max_waiting, and has the user the right `manage`? The usual comparison
 * ignores a push consumer's max_waiting of 512, because old consumers have stored that default. */
static bool changes_waiting(const struct jet_call *call, struct span spec, struct span old)
{
    LOCAL_OBJECT(wanted);
    LOCAL_OBJECT(stored);
    jet_settings_read(&wanted, GATEWAY_GROUP, spec);
    jet_settings_read(&stored, GATEWAY_GROUP, old);
    return stored.count != 0 &&
           jet_number(&wanted, "max_waiting") != jet_number(&stored, "max_waiting") &&
           jet_may_manage(call);
}

/* Does the request ask for the configuration that the consumer has? */
static bool changes_nothing(struct jet_call *call, struct span json, struct span action,
                            struct span name, struct span spec)
{
    const struct catalog_group *group = jet_group_of(call);
    LOCAL_OBJECT(given);
    if (group == NULL || span_is(action, "create")) {
        return jet_config_equal(jet_group_config, name, spec,
                                group != NULL ? group->spec : buf_span(&jet_member_of(call)->spec));
    }
    (void) jet_object_read(&given, json); /* it was checked */
    bool sets_waiting = span_is(action, "update") || jet_json(&given, "max_waiting").size != 0;
    return !(sets_waiting && changes_waiting(call, spec, group->spec)) &&
           jet_config_same(jet_group_config, name, spec, group->spec);
}

static void create(struct jet_call *call, struct span json, struct span action, bool is_in_memory)
{
    const struct catalog_group *group = jet_group_of(call);
    struct jet_member *member = jet_member_of(call);
    bool is_local = member != NULL && (member->is_in_memory || member->is_new);
    bool may_update = group != NULL && !span_is(action, "create");
    LOCAL_BUF(name);
    LOCAL_BUF(spec);
    LOCAL_BUF(problem);
    jet_show_name(&name, buf_span(&call->group), true);
    if (!jet_group_spec(&spec, buf_span(&name), json, may_update ? group->spec : span_of(""),
                        &problem)) {
        jet_refuse(call, JET_REFUSED, buf_text(&problem));
    } else if (group == NULL && is_local && member->is_new) {
        jet_member_create_too(call, member, buf_span(&spec));
    } else if (group != NULL || is_local) {
        if (changes_nothing(call, json, action, buf_span(&name), buf_span(&spec))) {
            jet_consumer_info(call, (struct span){0});
        } else if (span_is(action, "create")) {
            jet_refuse(call, JET_CONSUMER_EXISTS, "");
        } else if (!may_update) {
            jet_refuse(call, JET_NAME_IN_USE, "");
        } else if (jet_retention_allows(call, &spec, group->spec)) {
            update_check(call, group, buf_span(&spec));
        }
    } else if (span_is(action, "update")) {
        jet_refuse(call, JET_NOTHING_TO_UPDATE, "");
    } else if (!has_room(call)) {
        jet_refuse(call, JET_TOO_MANY_CONSUMERS, "");
    } else if (jet_retention_allows(call, &spec, span_of(""))) {
        if (member != NULL) { /* of a group that was deleted */
            jet_member_end(member, JET_DELETED);
        }
        readers_mark(call->jet->session, buf_span(&call->stream), buf_span(&call->group), &spec);
        jet_member_create(call, buf_span(&spec), is_in_memory);
    }
}

static bool may_consume(const struct jet_call *call)
{
    return jet_may_consume(call->jet, buf_span(&call->stream), buf_span(&call->group));
}

static bool is_reader_without_acks(const struct jet_object *config)
{
    struct span policy = jet_text(config, "ack_policy");
    return jet_text(config, "durable_name").size == 0 &&
           (policy.size == 0 || span_is(policy, "none"));
}

/* An ordered pull consumer, NAME_1, need not be stored: its client asks for it after a reconnect,
 * and creates NAME_2. But meanwhile an interest stream would remove its records. A frozen stream
 * stores no consumer, but buckets are listed and watched through one. */
static bool may_be_in_memory(const struct jet_call *call, const struct jet_object *config)
{
    if (stream_spec_view(jet_spec_of(call->jet, buf_span(&call->stream))).frozen != 0) {
        return is_reader_without_acks(config);
    }
    return is_reader_without_acks(config) && jet_text(config, "deliver_subject").size == 0 &&
           jet_number(config, "num_replicas") == 1 && !jet_retention_is_acked(call) &&
           jet_ordered_stem(jet_text(config, "name")).size != 0;
}

/* A client that sends back the number that it has read asks for no change. */
static void keep_replicas(struct jet_call *call, struct buf *config)
{
    const struct catalog_group *old = jet_group_of(call);
    LOCAL_OBJECT(wanted);
    LOCAL_OBJECT(stored);
    (void) jet_object_read(&wanted, buf_span(config)); /* it was checked */
    jet_settings_read(&stored, GATEWAY_GROUP, old != NULL ? old->spec : span_of(""));
    uint64_t before = jet_number(&stored, "num_replicas");
    uint64_t shown = jet_consumer_replicas(call, before);
    if (shown != before && shown == jet_number(&wanted, "num_replicas")) {
        jet_config_set(config, "num_replicas", (int64_t) before);
    }
}

static void dead_ensured(struct jet_call *call, const struct gateway_answer *answer)
{
    struct creation *self = jet_state(call, &creation_job);
    self->has_ensured_dead = true;
    if (!jet_has_failed(call, answer)) {
        jet_consumer_create(call, self->request);
    }
}

void jet_consumer_create(struct jet_call *call, struct span json)
{
    struct creation *self = jet_state(call, &creation_job);
    LOCAL_OBJECT(request);
    LOCAL_OBJECT(config);
    if (!jet_request_read(call, &request, json, "stream_name config action pedantic")) {
        return;
    }
    (void) jet_object_read(&config, jet_json(&request, "config"));
    struct span durable = jet_text(&config, "durable_name");
    if (call->group.size == 0) {
        jet_group_name(&call->group, durable.size != 0 ? durable : jet_text(&config, "name"));
    }
    if (call->group.size == 0) {
        buf_printf(&call->group, "nats-%016" PRIx64, entropy_u64());
    }
    LOCAL_BUF(settings);
    if (!jet_consumer_allows(call, &request, &settings)) {
        return;
    }
    if (jet_retention_is_acked(call) && jet_may_give_up(&config) && may_consume(call) &&
        !self->has_ensured_dead) { /* dead_ensured comes back here */
        self->request = jet_keep(call, json);
        jet_dead_ensure(call, false, dead_ensured);
    } else {
        keep_replicas(call, &settings);
        create(call, buf_span(&settings), jet_text(&request, "action"),
               may_be_in_memory(call, &config));
    }
}

static void paused(struct jet_call *call, const struct gateway_answer *answer)
{
    const struct pausing *self = jet_state(call, &pausing_job);
    if (is_updated(call, answer)) {
        jet_answer(call, &self->answer);
    }
}

void jet_consumer_pause(struct jet_call *call, struct span json)
{
    struct pausing *self = jet_state(call, &pausing_job);
    const struct catalog_group *group = jet_group_of(call);
    LOCAL_OBJECT(request);
    LOCAL_BUF(name);
    LOCAL_BUF(spec);
    if (group == NULL) {
        jet_refuse(call, JET_NO_CONSUMER, "");
        return;
    }
    if (jet_request_read(call, &request, json, "pause_until")) {
        struct span until = jet_text(&request, "pause_until");
        uint64_t until_us = jet_time_read(until);
        jet_show_name(&name, group->name, true);
        jet_group_pause(&spec, buf_span(&name), group->spec, until_us != 0 ? until : span_of(""));
        jet_pause_put(&self->answer, buf_span(&spec), false);
        json_put_text(&self->answer, "pause_until",
                      until_us != 0 ? until : span_of("0001-01-01T00:00:00Z"));
        update(call, group, buf_span(&spec), paused);
    }
}

void jet_consumer_delete(struct jet_call *call, struct span json)
{
    struct jet_member *member = jet_member_of(call);
    const struct catalog_group *group = jet_group_of(call);
    LOCAL_OBJECT(config);
    LOCAL_BUF(body);
    (void) json;
    if (member != NULL && member->is_in_memory) { /* it ends without its member */
        jet_member_end(member, JET_DELETED);
        jet_confirm(call, &(struct gateway_answer){0});
        return;
    }
    buf_reset(&call->jet->lost);
    if (group == NULL) {
        buf_append(&call->jet->lost, buf_span(&call->group));
    }
    VIEW_WRITE(&body, delete, WITH(kind, RAILGUN__KIND__KIND_GROUP),
               WITH(name, buf_span(&call->stream)), WITH(group, buf_span(&call->group)));
    jet_settings_read(&config, GATEWAY_GROUP, group != NULL ? group->spec : span_of(""));
    bool is_own = readers_allow(call->jet->session, buf_span(&call->stream), buf_span(&call->group),
                                span_of(""));
    if (is_own || (config.count != 0 && is_reader_without_acks(&config) &&
                   may_consume(call))) { /* readers clean up */
        jet_ask_own(call, BODY(DELETE), buf_span(&body), jet_confirm);
    } else if (group == NULL && !jet_may_manage(call)) { /* a reader may come too late for that */
        jet_refuse(call, JET_NO_CONSUMER, "");
    } else {
        jet_ask(call, 0, BODY(DELETE), buf_span(&body), jet_confirm);
    }
}
