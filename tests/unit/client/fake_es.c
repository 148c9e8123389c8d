/* fake_es: how the fake server handles ephemeral messages. */
#include "tests/unit/client/fake_es.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/wire/es.h"
#include "common/wire/pb.h"
#include "common/wire/scan.h"
#include "tests/lib/test.h"

static void log_text(struct fake *fake, struct span text)
{
    buf_append(&fake->es_log, text);
}

static void log_message(struct fake *fake, const struct es_message *message)
{
    log_text(fake, message->topic);
    log_text(fake, span_of("="));
    log_text(fake, message->payload);
}

static void take_publish(struct fake *fake, const struct frame_view *view)
{
    struct es_limits limits = es_limits_default();
    struct es_publish publish;
    struct es_message message;
    Railgun__EsPublishOk ok = RAILGUN__ES_PUBLISH_OK__INIT;
    uint32_t matched[64];
    uint32_t count = 0;
    ck_assert_int_eq(es_publish_read(view->body, &publish), 0);
    buf_printf(&fake->es_log, "pub%s %.*s ", view->corr != 0 ? "?" : "",
               (int) publish.exchange.size,
               publish.exchange.size != 0 ? (const char *) publish.exchange.data : "");
    struct span rest = publish.messages;
    int result = 0;
    while ((result = es_next(&rest, &limits, &message)) == 1) {
        if (fake->es_log.size < 1 << 20) {
            log_text(fake, span_of(count != 0 ? "," : ""));
            log_message(fake, &message);
        }
        matched[count % 64] = count + 1;
        count++;
    }
    log_text(fake, span_of(";"));
    ck_assert_int_eq(result, 0);
    fake->es_messages += count;
    if (view->corr != 0) {
        ok.n_matched = count;
        ok.matched = matched;
        fake_send_message(fake, 0, view->corr, BODY(ES_PUBLISH_OK), &ok.base);
    }
}

static void take_return(struct fake *fake, const struct frame_view *view)
{
    Railgun__EsReturn *es_return = NULL;
    ck_assert_int_eq(SCAN_UNPACK(view->body, railgun__es_return, &es_return), 0);
    buf_printf(&fake->es_log, "ret %s %s ", es_return->exchange != NULL ? es_return->exchange : "",
               es_return->group != NULL ? es_return->group : "");
    for (size_t i = 0; i < es_return->n_messages; i++) {
        const Railgun__EsMessage *message = es_return->messages[i];
        buf_printf(&fake->es_log, "%s%s=%.*s", i != 0 ? "," : "", message->topic,
                   (int) message->payload.len, (const char *) message->payload.data);
    }
    log_text(fake, span_of(";"));
    SCAN_FREE(&es_return);
    fake_send(fake, view->channel, view->corr, BODY(ES_PUBLISH_OK), (struct span){0});
}

static void take_subscribe(struct fake *fake, const struct frame_view *view)
{
    Railgun__EsSubscribe *subscribe = NULL;
    Railgun__EsSubscribeOk ok = RAILGUN__ES_SUBSCRIBE_OK__INIT;
    ck_assert_int_eq(SCAN_UNPACK(view->body, railgun__es_subscribe, &subscribe), 0);
    fake->channel = view->channel;
    fake->credit = subscribe->credit != NULL ? subscribe->credit->messages : 0;
    buf_printf(&fake->es_log, "sub %s ", subscribe->exchange != NULL ? subscribe->exchange : "");
    for (size_t i = 0; i < subscribe->n_matchers; i++) {
        buf_printf(&fake->es_log, "%s%s", i != 0 ? "," : "", subscribe->matchers[i]);
    }
    buf_printf(&fake->es_log, " %s %d;", subscribe->group != NULL ? subscribe->group : "",
               (int) subscribe->policy);
    SCAN_FREE(&subscribe);
    ok.has_subscription = true;
    ok.subscription = 7;
    fake_send_message(fake, view->channel, view->corr, BODY(ES_SUBSCRIBE_OK), &ok.base);
}

static void take_request(struct fake *fake, const struct frame_view *view)
{
    struct es_limits limits = es_limits_default();
    struct request_view request;
    struct es_message message;
    ck_assert_int_eq(request_view_check(view->body, &request), 0);
    ck_assert_int_eq(es_message_read(request.message, &limits, &message), 0);
    log_text(fake, span_of("req "));
    log_message(fake, &message);
    log_text(fake, span_of(";"));
    fake_es_result(fake, view->corr, RG_ERR_NO_RESPONDERS, false, NULL);
}

static void take_reply(struct fake *fake, const struct frame_view *view)
{
    struct es_limits limits = es_limits_default();
    struct reply_view reply;
    struct es_message message;
    ck_assert_int_eq(reply_view_check(view->body, &reply), 0);
    ck_assert_int_eq(es_message_read(reply.message, &limits, &message), 0);
    log_text(fake, span_of("rep "));
    log_text(fake, reply.reply_to);
    log_text(fake, span_of("="));
    log_text(fake, message.payload);
    log_text(fake, span_of(";"));
    if (view->corr != 0) {
        fake_send(fake, 0, view->corr, BODY(REPLY_OK), (struct span){0});
    }
}

static void take_request_cancel(struct fake *fake, const struct frame_view *view)
{
    struct span rest = view->body;
    struct pb_field field = {0};
    ck_assert_int_eq(pb_next(&rest, &field), 1);
    log_text(fake, span_of("cancel;"));
    fake_es_result(fake, field.value, RG_ERR_RS_CANCELLED, false, NULL);
}

bool fake_es_handle(struct fake *fake, const struct frame_view *view)
{
    switch (view->field) {
    case BODY(ES_PUBLISH):
        take_publish(fake, view);
        return true;
    case BODY(ES_RETURN):
        take_return(fake, view);
        return true;
    case BODY(ES_SUBSCRIBE):
        take_subscribe(fake, view);
        return true;
    case BODY(REQUEST):
        take_request(fake, view);
        return true;
    case BODY(REPLY):
        take_reply(fake, view);
        return true;
    case BODY(REQUEST_CANCEL):
        take_request_cancel(fake, view);
        return true;
    default:
        return false;
    }
}

void fake_es_deliver(struct fake *fake, const char *messages)
{
    struct buf body = {0};
    while (*messages != 0) {
        size_t topic = strcspn(messages, "=");
        size_t payload = strcspn(messages + topic + 1, ",");
        es_append(&body, span_make(messages, topic), span_make(messages + topic + 1, payload),
                  (struct span){0}, (struct span){0}, (struct span){0});
        messages += topic + 1 + payload;
        messages += *messages == ',' ? 1 : 0;
    }
    fake_send(fake, FAKE_CHANNEL, 0, BODY(ES_DELIVER), buf_span(&body));
    buf_release(&body);
}

void fake_es_deliver_numbers(struct fake *fake, uint64_t first, unsigned count)
{
    struct buf body = {0};
    for (unsigned i = 0; i < count; i++) {
        char text[32];
        (void) snprintf(text, sizeof(text), "%" PRIu64, first + i);
        es_append(&body, span_of("t"), span_of(text), (struct span){0}, (struct span){0},
                  (struct span){0});
    }
    fake_send(fake, FAKE_CHANNEL, 0, BODY(ES_DELIVER), buf_span(&body));
    buf_release(&body);
}

void fake_es_result(struct fake *fake, uint64_t corr, int code, bool more, const char *payload)
{
    struct buf body = {0};
    struct buf message = {0};
    if (code != 0) {
        pb_append_varint(&body, 1, (uint64_t) -code);
    }
    if (more) {
        pb_append_varint(&body, 2, 1);
    }
    if (payload != NULL) {
        VIEW_WRITE(&message, es_message, .payload = span_of(payload));
        pb_append_bytes(&body, 15, buf_span(&message));
    }
    fake_send(fake, 0, corr, BODY(RESULT), buf_span(&body));
    buf_release(&message);
    buf_release(&body);
}

void fake_es_await(struct fake *fake, const char *log)
{
    AWAIT(fake, strcmp(buf_text(&fake->es_log), log) == 0, "saw \"%s\", not \"%s\"",
          buf_text(&fake->es_log), log);
}

void fake_es_reset(struct fake *fake)
{
    fake_lock(fake);
    buf_reset(&fake->es_log);
    fake_unlock(fake);
}
