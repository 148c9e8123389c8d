/* reply: checks Reply frames and passes them on, by address or by the name of a response stream. */
#include "frontd/rgp/handle.h"

#include "common/base/err.h"
#include "common/base/topic.h"
#include "common/wire/batch_limit.h"
#include "common/wire/batch.h"
#include "common/wire/es.h"

#include "frontd/topics/responses/reply_to.h"
#include "frontd/topics/responses/responses.h"
#include "frontd/topics/routers/routers.h"
#include "frontd/session/auth.h"

/* Check the message of a Reply. Returns a frame result. */
static int reply_check(struct session *self, const struct frame_view *view,
                       const struct reply_view *reply)
{
    struct es_limits limits =
        message_limits(es_limits_default().message_bytes_max, self->outlet->checks_limits);
    struct es_message message;
    if (!reply->has_message) {
        return frame_refuse(self, view, ERR_BAD_REQUEST, "message is missing");
    }
    int result = es_message_read(reply->message, &limits, &message);
    if (result == 0 && message.reply_to.size != 0) {
        return frame_refuse(self, view, ERR_BAD_REQUEST,
                            "message.reply_to: only the server may set it");
    }
    return result == 0 || result == ERR_PROTOCOL
               ? result
               : frame_refuse(self, view, result,
                              result == ERR_TOO_LARGE ? MESSAGE_LIMITS_TEXT : "message");
}

/* A reply to a topic is published there, with the rights of the responder. */
static int reply_publish(struct session *self, const struct frame_view *view,
                         const struct reply_view *reply)
{
    struct span subject = span_make(reply->reply_to.data + 1, reply->reply_to.size - 1);
    struct span key;
    struct span topic = topic_split_inbox(subject, &key);
    struct es_message_view message = es_message_view(reply->message);
    struct span rest = reply->message;
    struct span name;
    struct span value;
    LOCAL_BUF(headers);
    LOCAL_BUF(body);
    if (topic_check_reply(reply->reply_to) != NULL) {
        return frame_refuse(self, view, ERR_BAD_REQUEST, "reply_to is malformed");
    }
    while (batch_header_next(&rest, &name, &value) == 1) {
        es_header_append(&headers, name, value);
    }
    es_append(&body, topic, message.payload, topic_is_inbox(topic) ? key : message.key,
              buf_span(&headers), (struct span){0});
    struct payload *owner = payload_copy(buf_span(&body));
    int result = ERR_OVERLOADED;
    if (owner != NULL) {
        struct frame_view publish = {view->channel, view->corr, view->field, payload_span(owner)};
        routers_check_pause(self->frontd->routers);
        result = handle_es_publish(self, &publish, owner);
    }
    payload_unref(&owner);
    return result;
}

int handle_reply(struct session *self, const struct frame_view *view, struct payload *owner)
{
    struct reply_view reply;
    struct reply_to address;
    int result = reply_view_check(view->body, &reply);
    if (result != 0) {
        return result;
    }
    result = reply_check(self, view, &reply);
    if (result != 0) {
        return result;
    }
    if (topic_is_reply(reply.reply_to)) {
        return reply_publish(self, view, &reply);
    }
    if (!reply_to_is_address(reply.reply_to)) {
        /* Anybody can guess a name. So only clients that may publish to a topic of that name may
         * reply to it. */
        struct rules_wish wish = {ACCESS_PUB, RULES_TOPIC, reply.reply_to, {0}};
        if (frame_check_name(self, view, "reply_to", reply.reply_to) != 0 ||
            auth_require(self, view, &wish) != 0) {
            return FRAME_ANSWERED;
        }
        return responses_reply_named(self, view, owner, reply.reply_to, reply.message);
    }
    if (reply_to_read(reply.reply_to, &address) != 0) {
        return frame_refuse(self, view, ERR_BAD_REQUEST, "reply_to is malformed");
    }
    return responses_reply_to(self, view, owner, &address, reply.message);
}
