/* Topics and requests over HTTP. */
/* @rooms frontd/http/api */
#include "tests/lib/test.h"
#include "tests/system/http/caller.h"
#include "tests/system/lib/ctl.h"

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/str.h"

#define LINES "Content-Type: application/x-ndjson"

struct topics {
    struct node *node;
    struct caller sender;
    struct caller listener;
};

static void topics_begin(struct topics *self)
{
    self->node = NODE_UP();
    self->sender = caller_of(self->node, NODE_FRONTD);
    self->listener = self->sender;
}

static void topics_end(struct topics *self)
{
    caller_release(&self->sender);
    caller_release(&self->listener);
    node_down(&self->node);
}

static void listen_to(struct caller *listener, const char *path)
{
    caller_start(listener, path, NULL);
    caller_await(listener, "event: subscribed");
}

TEST_WITH(topics, messages_of_a_topic_arrive_as_events)
{
    struct caller *sender = &topics->sender;
    listen_to(&topics->listener, "topics/fleet.*.position,alarm.%23");
    EXPECT(sender, "topics/other", "x", 200, "{\"published\":1,\"matched\":0}");
    EXPECT(sender, "topics/fleet.7.position", "a\n\nevent: b", 200, "\"matched\":1");
    caller_await(
        &topics->listener,
        "data: {\"topic\": \"fleet.7.position\", \"payload\": \"a\\u000a\\u000aevent: b\"}\n\n");
    sender->header = LINES;
    EXPECT(sender, "topics/alarm",
           "\xef\xbb\xbf{\"payload\": \"1\", \"key\": \"k\", \"headers\": {\"h\": \"v\"}}\r\n\r\n"
           "{\"payload_base64\": \"/w==\"}",
           200, "{\"published\":2,\"matched\":2}");
    caller_await(&topics->listener, "\"key\": \"k\", \"headers\": [{\"name\": \"h\"");
    caller_await(&topics->listener, "\"payload_base64\": \"/w==\"");
    EXPECT(sender, "topics/alarm", "{\"payload\": \"1\"}\nno\n", 400, "line 2");
    caller_await(sender, "\"published\":1");
    sender->header = NULL;
    EXPECT(sender, "topics/a..b", "x", 400, "BAD_REQUEST");
    EXPECT(sender, "topics/a..b", NULL, 400, "BAD_REQUEST");
    EXPECT(sender, "topics/a?policy=none", NULL, 400, "drop-old");
}

TEST_WITH(topics, exchanges_and_rules_apply_to_topics_over_http)
{
    struct caller *sender = &topics->sender;
    EXPECT(sender, "topics/a?exchange=trams", "x", 404, "NOT_FOUND");
    node_expect(topics->node, "$A es ensure trams", OK);
    listen_to(&topics->listener, "topics/a?exchange=trams&group=g");
    EXPECT(sender, "topics/a", "x", 200, "\"matched\":0");
    caller_become(sender, topics->node, "narrow --rule 'allow pub topic:a'");
    EXPECT(sender, "topics/a?exchange=trams", "x", 200, "\"matched\":1");
    EXPECT(sender, "topics/b", "x", 403, "DENIED");
    EXPECT(sender, "requests/b", "x", 403, "DENIED");
    EXPECT(sender, "topics/a", NULL, 403, "DENIED");
    node_expect(topics->node, "$A es delete trams --yes trams", OK);
    caller_await(&topics->listener, "event: problem\ndata: {\"status\":404");
}

TEST_WITH(topics, a_slow_subscriber_over_http_is_told_what_was_dropped)
{
    char file[4096];
    char path[4096];
    (void) snprintf(file, sizeof(file), "@%.4000s", node_path(topics->node, "lines", path));
    node_expect(topics->node,
                "yes \"{\\\"payload\\\": \\\"$(printf %04000d 0)\\\"}\" | head -n 5000 > $D/lines",
                OK);
    listen_to(&topics->listener, "topics/a?max_messages=10");
    ck_assert_int_eq(kill(topics->listener.said.pid, SIGSTOP), 0);
    topics->sender.header = LINES;
    EXPECT(&topics->sender, "topics/a", file, 200, "{\"published\":5000,\"matched\":5000}");
    node_expect(topics->node, "yes '{\"payload\":\"\"}' | head -n 30000 > $D/lines", OK);
    EXPECT(&topics->sender, "topics/a", file, 200, "{\"published\":30000,\"matched\":30000}");
    ck_assert_int_eq(kill(topics->listener.said.pid, SIGCONT), 0);
    caller_await(&topics->listener, "event: dropped\ndata: {\"count\":");
}

/* Reply to the `index`th request that the listener has got. */
static void reply(struct topics *self, unsigned index, const char *payload, int status)
{
    struct caller responder CLOSED_BY(caller_release) = caller_of(self->node, NODE_FRONTD);
    char address[512];
    char path[600];
    caller_text(&self->listener, "reply_to", index, address);
    (void) snprintf(path, sizeof(path), "replies/%s", address);
    EXPECT(&responder, path, payload, status, "");
}

TEST_WITH(topics, messages_requests_and_replies_keep_their_trace)
{
    struct caller *sender = &topics->sender;
    struct caller responder CLOSED_BY(caller_release) = caller_of(topics->node, NODE_FRONTD);
    char address[512];
    listen_to(&topics->listener, "topics/price");
    sender->header = "traceparent: of-message";
    EXPECT(sender, "topics/price", "fig", 200, "\"matched\":1");
    caller_await(&topics->listener, "{\"name\": \"traceparent\", \"value\": \"of-message\"}");
    sender->header = "traceparent: of-request";
    caller_start(sender, "requests/price?timeout=1m&replies=1", "pear");
    caller_await(&topics->listener, "\"of-request\"");
    caller_text(&topics->listener, "reply_to", 0, address);
    responder.header = "traceparent: of-reply";
    EXPECT(&responder, STR_FORMAT(600, "replies/%s", address), "42", 204, "");
    ck_assert_int_eq(caller_finish(sender), 200);
    ck_assert_ptr_nonnull(strstr(buf_text(&sender->said.out), "\"of-reply\""));
}

TEST_WITH(topics, a_request_over_http_gets_replies_or_a_fitting_status)
{
    struct caller *sender = &topics->sender;
    EXPECT(sender, "requests/price", "pear", 503, "NO_RESPONDERS");
    listen_to(&topics->listener, "topics/price");
    caller_start(sender, "requests/price?timeout=1m", "pear");
    caller_await(&topics->listener, "\"pear\"}");
    reply(topics, 0, "42", 204);
    ck_assert_int_eq(caller_finish(sender), 200);
    ck_assert_str_eq(buf_text(&sender->said.out), "42");
    reply(topics, 0, "late", 410);

    caller_start(sender, "requests/price?timeout=1m&replies=2", "plum");
    caller_await(&topics->listener, "\"plum\"}");
    reply(topics, 1, "1", 204);
    reply(topics, 1, "2", 204);
    ck_assert_int_eq(caller_finish(sender), 200);
    ck_assert_str_eq(buf_text(&sender->said.out), "{\"payload\": \"1\"}\n{\"payload\": \"2\"}\n");

    EXPECT(sender, "requests/price?timeout=10ms", "fig", 504, "RS_TIMEOUT");
    caller_start(sender, "requests/price?timeout=1m", "kiwi");
    caller_await(&topics->listener, "\"kiwi\"}");
    caller_release(&topics->listener);
    ck_assert_int_eq(caller_finish(sender), 502);
}

TEST_WITH(topics, a_reply_keeps_its_headers_and_a_failure_is_no_success)
{
    struct caller *sender = &topics->sender;
    struct caller responder CLOSED_BY(caller_release) = caller_of(topics->node, NODE_FRONTD);
    static const char *const paths[] = {"requests/price?timeout=1m",
                                        "requests/price?timeout=1m&replies=1"};
    char address[512];
    listen_to(&topics->listener, "topics/price");
    responder.header = "Railgun-Header-rg-error: no such article";
    for (unsigned i = 0; i < 2; i++) {
        caller_start(sender, paths[i], i == 0 ? "fig" : "kiwi");
        caller_await(&topics->listener, i == 0 ? "\"fig\"}" : "\"kiwi\"}");
        caller_text(&topics->listener, "reply_to", i, address);
        EXPECT(&responder, STR_FORMAT(600, "replies/%s", address), "half", 204, "");
        ck_assert_int_eq(caller_finish(sender), 502);
        ck_assert(process_said(&sender->said, "\"detail\":\"no such article\""));
    }

    struct process curl = {0};
    const char *script = STR_FORMAT(
        400,
        "curl -sSi -d pear '%s/v1/requests/price?timeout=1m' | grep 'Railgun-Header-currency: EUR'",
        sender->address);
    process_start(&curl, (const char *const[]){"/bin/sh", "-c", script, NULL}, NULL);
    caller_await(&topics->listener, "\"pear\"}");
    caller_text(&topics->listener, "reply_to", 2, address);
    responder.header = "Railgun-Header-currency: EUR";
    EXPECT(&responder, STR_FORMAT(600, "replies/%s", address), "199", 204, "");
    ck_assert(process_wait(&curl, 60));
    ck_assert_int_eq(curl.exit, 0);
    process_release(&curl);
}

TEST_WITH(topics, a_responder_over_http_fails_a_request_with_a_text)
{
    struct caller responder CLOSED_BY(caller_release) = caller_of(topics->node, NODE_FRONTD);
    char address[512];
    listen_to(&topics->listener, "topics/price");
    caller_start(&topics->sender, "requests/price?timeout=1m", "fig");
    caller_await(&topics->listener, "\"fig\"}");
    caller_text(&topics->listener, "reply_to", 0, address);
    EXPECT(&responder, STR_FORMAT(600, "replies/%s?fail", address), "no figs", 204, "");
    ck_assert_int_eq(caller_finish(&topics->sender), 502);
    ck_assert(process_said(&topics->sender.said, "\"detail\":\"no figs\""));
}

TEST_WITH(topics, a_subscriber_over_http_sees_the_time_left_and_gets_no_expired_request)
{
    struct caller *sender = &topics->sender;
    char file[4096];
    char path[4096];
    (void) snprintf(file, sizeof(file), "@%.4000s", node_path(topics->node, "lines", path));
    node_expect(topics->node,
                "yes \"{\\\"payload\\\": \\\"$(printf %04000d 0)\\\"}\" | head -n 5000 > $D/lines",
                OK);
    listen_to(&topics->listener, "topics/a");
    /* the request expires in the subscription's queue, behind a full connection */
    ck_assert_int_eq(kill(topics->listener.said.pid, SIGSTOP), 0);
    sender->header = LINES;
    EXPECT(sender, "topics/a", file, 200, "\"published\":5000");
    sender->header = NULL;
    EXPECT(sender, "requests/a?timeout=10ms", "expired", 504, "RS_TIMEOUT");
    ck_assert_int_eq(kill(topics->listener.said.pid, SIGCONT), 0);
    caller_start(sender, "requests/a?timeout=10m", "fresh");
    caller_await(&topics->listener, "\"fresh\"}");
    ck_assert(!process_said(&topics->listener.said, "expired"));
    const char *field = strstr(buf_text(&topics->listener.said.out), "\"time_left_ms\": ");
    ck_assert_ptr_nonnull(field);
    uint64_t left_ms = strtoull(strchr(field, ' '), NULL, 10);
    ck_assert(left_ms > 10 && left_ms <= 600000);
}
