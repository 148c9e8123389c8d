/* copies: gives each message of a push consumer without a deliver_group to all its subscribers.
 * Each of their connections is a member of the group, but only the oldest one takes messages, which
 * keeps their order. It publishes copies to the deliver_subject. */
#include "frontd/nats/jetstream/member.h"

#include <inttypes.h>

#include "common/base/str.h"
#include "common/base/topic.h"
#include "common/gateways/push_copy.h"

#include "frontd/session/auth.h"

#define COPIER JET_PUSHER " to all "

enum { ASK_AGAIN_MS = 250, FRAME_BYTES = 16 << 10 };

static struct span topic_of(const struct jet_member *self)
{
    struct span key;
    return topic_split_inbox(buf_span(&self->deliver_subject), &key);
}

bool jet_copies_are_allowed(const struct jet_member *self)
{
    const struct session *session = self->jet->session;
    const struct rules_wish wish = {ACCESS_PUB, RULES_TOPIC, topic_of(self), {0}};
    return self->takes_turns &&
           (topic_is_inbox(wish.name) ? auth_allows_topic(session, ACCESS_PUB, wish.name)
                                      : auth_may(session, &wish));
}

void jet_copies_name(struct jet_member *self, struct buf *name)
{
    bool is_ordered = topic_is_inbox(topic_of(self)) && self->has_flow_control &&
                      self->policy == ACK_NONE && self->settings.inactive_ttl_ms != 0;
    self->takes_turns = self->is_pushing && self->deliver_group.size == 0 && !is_ordered;
    self->copies = jet_copies_are_allowed(self);
    if (self->copies) {
        buf_printf(name, COPIER "%" PRIx64, self->jet->id);
    } else {
        buf_append_text(name, self->is_pushing ? JET_PUSHER : "nats pull");
    }
}

/* --- whose turn it is --- */

static void described(struct jet_call *call, const struct gateway_answer *answer)
{
    struct jet_member *self = jet_member_at(call->jet, call->channel);
    struct span info = answer->error == 0 ? describe_ok_view(answer->body).group : span_of("");
    uint64_t oldest = UINT64_MAX;
    bool is_ours = answer->error == 0;
    if (self == NULL) {
        return;
    }
    LOCAL_BUF(own);
    buf_printf(&own, COPIER "%" PRIx64, call->jet->id);
    VIEW_EACH (member_info, each, group_info_view(info).members) {
        if (each.member < oldest && !each.draining &&
            span_begins_with(each.consumer, span_of(COPIER))) {
            oldest = each.member;
            is_ours = span_equal(each.consumer, buf_span(&own));
        }
    }
    self->turn = is_ours ? TURN_OURS : TURN_UNKNOWN;
    self->retry_ms = is_ours ? 0 : loop_now_ms(call->jet->frontd->loop) + ASK_AGAIN_MS;
    jet_member_wake(self);
}

bool jet_copies_has_turn(struct jet_member *self)
{
    if (self->takes_turns && self->turn == TURN_UNKNOWN) {
        struct jet_call *call = jet_call_new(self->jet, (struct span){0});
        buf_append(&call->stream, buf_span(&self->stream));
        buf_append(&call->group, buf_span(&self->group));
        call->channel = self->consumer.channel;
        self->turn = TURN_ASKED;
        jet_consumer_describe(call, described);
    }
    return !self->takes_turns || self->turn == TURN_OURS;
}

/* --- the copies --- */

void jet_copies_flush(struct jet *jet)
{
    if (jet->copies.size != 0) {
        gateway_send(jet->client, 0, SESSION_CORR_NO_ECHO | ++jet->client->corr, BODY(ES_PUBLISH),
                     buf_span(&jet->copies));
        buf_release(&jet->copies);
    }
}

void jet_copies_add(struct jet_member *self, const struct nats_message *message)
{
    LOCAL_BUF(headers);
    struct span key;
    struct span topic = topic_split_inbox(buf_span(&self->deliver_subject), &key);
    /* if a large one is refused, the others are not */
    if (self->jet->copies.size + message->headers.size + message->payload.size > FRAME_BYTES) {
        jet_copies_flush(self->jet);
    }
    push_copy_append(&headers, message->subject, message->reply, message->headers);
    es_append(&self->jet->copies, topic, message->payload, key, buf_span(&headers),
              (struct span){0});
}

/* Does this consumer deliver to the subject? A native publisher can send what looks like a copy. */
static bool delivers_to(const struct jet *jet, struct span stream, struct span consumer,
                        struct span subject)
{
    LOCAL_BUF(stream_name);
    LOCAL_BUF(group_name);
    LOCAL_OBJECT(config);
    jet_stream_name(&stream_name, stream);
    jet_group_name(&group_name, consumer);
    const struct catalog_group *group =
        jet_find_group(jet, buf_span(&stream_name), buf_span(&group_name));
    if (group == NULL) {
        return false;
    }
    jet_settings_read(&config, GATEWAY_GROUP, group->spec);
    return span_equal(jet_text(&config, "deliver_subject"), subject);
}

bool jet_copy_read(struct jet *self, const struct es_message *native, struct nats_message *message)
{
    struct push_copy copy;
    if (!push_copy_read(native->raw, &copy) || copy.subject.size == 0 ||
        topic_check_subject(copy.subject) != NULL || topic_check(copy.reply) != NULL) {
        return false;
    }
    if (copy.sequence.size == 0 ||
        !delivers_to(self, copy.stream, copy.consumer, message->subject)) {
        *message = (struct nats_message){0};
        return true;
    }
    *message = (struct nats_message){copy.subject, copy.reply, copy.headers, native->payload};
    struct span key = span_make(copy.stream.data, copy.stream.size + 1 + copy.consumer.size);
    struct jet_member *member = hash_get(self->members, key);
    if (member != NULL && member->takes_turns) { /* heartbeats must tell the same */
        (void) str_to_u64(copy.sequence, &member->sequence);
    }
    return true;
}
