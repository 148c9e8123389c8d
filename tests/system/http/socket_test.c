/* The client protocol over WebSocket, and tickets. */
/* @rooms frontd/http/web */
#include "tests/lib/test.h"
#include "tests/system/http/caller.h"
#include "tests/system/lib/ctl.h"
#include "tests/system/lib/raw.h"

#include <stdio.h>
#include <stdlib.h>

#include "common/base/err.h"
#include "common/wire/es.h"
#include "common/wire/frame.h"

enum { LONG = 30 };

/* Start a bridge to /v1/socket. Returns its port. `ca` is NULL without TLS. */
static unsigned bridge_start(struct process *bridge, const struct node *node, const char *query,
                             const char *ca)
{
    char url[1024];
    (void) snprintf(url, sizeof(url), "ws%s://%s/v1/socket%s", ca != NULL ? "s" : "",
                    node_plain_address(node), query);
    process_start(bridge,
                  WORDS("/usr/bin/python3", "-B", "tests/system/http/websocket_bridge.py", url, ca),
                  NULL);
    ck_assert_msg(WAIT_FOR((process_look(bridge), process_said(bridge, "\n")), LONG), "%s",
                  buf_text(&bridge->err));
    return (unsigned) strtoul(buf_text(&bridge->out), NULL, 10);
}

/* Run a script in which $W is adminctl through the bridge. */
static void through(const struct node *node, unsigned port, const char *script, int code)
{
    char line[2048];
    (void) snprintf(line, sizeof(line),
                    "set -o pipefail; W=\"${A%%%% *} --server 127.0.0.1:%u\"; %s", port, script);
    node_expect(node, line, code);
}

TEST(adminctl_works_over_websocket_with_and_without_tls)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    struct process said CLOSED_BY(process_release) = {0};
    char ca[4096];
    node_expect(node, "{ seq 20000; head -c 900000 /dev/zero | tr '\\0' x; echo; } > $D/lines", OK);
    ck_assert(WAIT_FOR(SHELL("$A cert ca > $D/ca.pem") == OK, LONG));
    for (int is_tls = 0; is_tls < 2; is_tls++) {
        struct process bridge CLOSED_BY(process_release) = {0};
        unsigned port =
            bridge_start(&bridge, node, "", is_tls ? node_path(node, "ca.pem", ca) : NULL);
        through(node, port,
                "S=s$$; $W stream ensure $S && $W pub $S < $D/lines && "
                "$W consume $S -g g -n 20001 | cmp - $D/lines && "
                "{ $W es sub t -n 1 --format %p > $D/got & "
                "until $W -o json es pub t hello --receipt | grep '\"matched\": 1'; do :; done; "
                "wait; } && grep hello $D/got",
                OK);
        ck_assert(WAIT_FOR((process_look(&bridge), process_said(&bridge, "1000 railgun")), LONG));
        ck_assert_msg(bridge.err.size == 0, "%s", buf_text(&bridge.err));
    }
}

TEST(a_websocket_has_the_limits_and_heartbeats_of_a_connection)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP("frontd timeouts.heartbeat=200ms");
    struct process bridge CLOSED_BY(process_release) = {0};
    struct buf bytes CLOSED_BY(buf_release) = {0};
    struct credential none = {0};
    struct node *far CLOSED_BY(node_destroy) =
        node_at_port((uint16_t) bridge_start(&bridge, node, "", NULL), 0, &none);
    struct raw *silent CLOSED_BY(raw_close) = raw_open(far);
    ck_assert(raw_drain_until_closed(silent, LONG, &bytes));
    ck_assert(raw_has_error(buf_span(&bytes), ERR_HEARTBEAT_LOST));
    struct raw *large CLOSED_BY(raw_close) = raw_connect(far);
    ck_assert(raw_send_bytes(large, span_make("\0\x20\0\0", 4))); /* too much before Hello */
    ck_assert_int_eq(raw_error_code(large, LONG), -ERR_TOO_LARGE);
    struct raw *rude CLOSED_BY(raw_close) = raw_connect(far);
    (void) raw_post_consume(rude, 1, "s", "g", 1);
    ck_assert_int_eq(raw_error_code(rude, LONG), -ERR_HELLO_REQUIRED);
}

/* Send a handshake with these further headers, then `frames`. The answer must have `wanted`. */
static void expect_raw(const struct node *node, const char *headers, struct span frames,
                       const char *wanted)
{
    struct credential none = {0};
    struct node *plain CLOSED_BY(node_destroy) = node_at_port(node_port(node), 0, &none);
    struct raw *raw CLOSED_BY(raw_close) = raw_connect(plain);
    struct buf bytes CLOSED_BY(buf_release) = {0};
    buf_printf(
        &bytes,
        "GET /v1/socket HTTP/1.1\r\nHost: localhost\r\nUpgrade: websocket\r\n"
        "Connection: close, Upgrade\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n%s\r\n",
        headers);
    buf_append(&bytes, frames);
    ck_assert(raw_send_bytes(raw, buf_span(&bytes)));
    buf_reset(&bytes);
    ck_assert(raw_drain_until_closed(raw, LONG, &bytes));
    ck_assert_msg(memmem(bytes.data, bytes.size, wanted, strlen(wanted)) != NULL, "%s",
                  buf_text(&bytes));
}

#define VERSION     "Sec-WebSocket-Version: 13\r\n"
#define BYTES(text) span_make(text, sizeof(text) - 1)

TEST(what_is_no_binary_websocket_is_closed_with_a_reason)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP("frontd timeouts.hello=2s");
    expect_raw(node, "Sec-WebSocket-Version: 8\r\n", BYTES(""), "400 Bad Request");
    expect_raw(node, VERSION "Origin: https://other.example\r\n", BYTES(""), "403 Forbidden");
    expect_raw(node, VERSION, BYTES("\x81\x81\0\0\0\0x"), "\x88\x02\x03\xeb"); /* text */
    expect_raw(node, VERSION, BYTES("\x82\x01x"), "\x88\x02\x03\xea");         /* no mask */
    expect_raw(node, VERSION, BYTES("\x80\x81\0\0\0\0x"), "\x88\x02\x03\xea"); /* no beginning */
    expect_raw(node, VERSION, BYTES("\x89\x81\1\1\1\1x\x88\x80\0\0\0\0"),
               "\x8a\x01y\x88\x02\x03\xe8"); /* Ping and Close */
    expect_raw(node, VERSION, BYTES(""), "no Hello in time");
}

TEST(frames_before_the_close_of_a_websocket_are_processed)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    struct caller listener CLOSED_BY(caller_release) = caller_of(node, NODE_FRONTD);
    struct buf frames CLOSED_BY(buf_release) = {0};
    struct buf body CLOSED_BY(buf_release) = {0};
    struct buf message CLOSED_BY(buf_release) = {0};
    caller_start(&listener, "topics/%23", NULL);
    caller_await(&listener, "event: subscribed");
    frame_append(&frames, 0, 1, RAW_HELLO, (struct span){0});
    for (unsigned i = 1; i <= 1000; i++) { /* more than one turn takes, and none has a route */
        char topic[16];
        (void) snprintf(topic, sizeof(topic), "t%u", i);
        buf_reset(&body);
        es_append(&body, span_of(topic), BYTES(""), BYTES(""), BYTES(""), BYTES(""));
        frame_append(&frames, 0, 0, RAILGUN__FRAME__BODY_ES_PUBLISH, buf_span(&body));
    }
    const uint8_t head[8] = {0x82, 0xfe, (uint8_t) (frames.size >> 8), (uint8_t) frames.size};
    buf_append(&message, span_make(head, sizeof(head)));
    buf_append(&message, buf_span(&frames));
    buf_append(&message, BYTES("\x88\x80\0\0\0\0"));
    expect_raw(node, VERSION, buf_span(&message), "\x88\x02\x03\xe8");
    caller_await(&listener, "\"t1000\"");
}

/* Get a ticket, and write a path that ends with it. */
static char *with_ticket(struct caller *owner, const char *path, char out[1024])
{
    char ticket[512];
    EXPECT(owner, "tickets", "", 200, "\"expires_ms\":30000");
    caller_text(owner, "ticket", 0, ticket);
    (void) snprintf(out, 1024, "%s?ticket=%s", path, ticket);
    return out;
}

TEST(a_ticket_stands_for_its_user_once_at_every_frontd_of_the_node)
{
    struct node *node CLOSED_BY(node_down) = node_up_with_two();
    struct caller owner CLOSED_BY(caller_release) = caller_of(node, NODE_FRONTD);
    struct caller page CLOSED_BY(caller_release) = caller_of(node, NODE_FRONTD_1);
    struct process bridge CLOSED_BY(process_release) = {0};
    char path[1024];
    caller_become(&owner, node, "page --namespace games --rule 'allow sub topic:news'");
    ck_assert(
        WAIT_FOR(caller_ask(&page, with_ticket(&owner, "topics/secret", path), NULL) == 403, LONG));
    caller_start(&page, with_ticket(&owner, "topics/news", path), NULL);
    caller_await(&page, "event: subscribed");
    node_expect(node, "$A es pub news wrong --receipt && $A --namespace games es pub news right",
                OK);
    caller_await(&page, "right");
    ck_assert(!process_said(&page.said, "wrong"));
    EXPECT(&page, path, NULL, 401, "used");

    *strrchr(with_ticket(&owner, "topics/news", path), '.') = 0; /* without its namespace */
    EXPECT(&page, path, NULL, 401, "wrong");
    EXPECT(&page, with_ticket(&owner, "tickets", path), "", 403, "another one");
    (void) with_ticket(&owner, "topics/news", path);
    node_expect(node, /* let all tickets expire */
                "for t in $D/run/tickets/*; do ln -sfn \"1 $(readlink $t | cut -c15-)\" $t; done",
                OK);
    EXPECT(&page, path, NULL, 401, "expired");

    unsigned port = bridge_start(&bridge, node, with_ticket(&owner, "", path), NULL);
    through(node, port, "$W -o json auth whoami | grep '\"page\"'", OK);
    (void) with_ticket(&owner, "topics/news", path);
    node_restart(node, NODE_FRONTD); /* removes the expired ones, and keeps the last */
    node_expect(node, "[ $(ls $D/run/tickets | wc -l) = 1 ] && $A user delete page --yes page", OK);
    EXPECT(&page, path, NULL, 401, "AUTH_FAILED");
}

TEST(a_ticket_holds_only_in_the_namespace_in_which_it_was_made)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    struct caller owner CLOSED_BY(caller_release) = caller_of(node, NODE_FRONTD);
    struct caller page CLOSED_BY(caller_release) = caller_of(node, NODE_FRONTD);
    char ticket[512];
    char path[1024];
    caller_become(&owner, node,
                  "page --namespace home --role read --rule 'allow sub away/stream:a'");
    static const struct {
        const char *namespace_;
        int status;
        const char *words;
    } rows[] = {{"away", 404, "NOT_FOUND"}, {"home", 401, "another"}, {"", 401, "another"}};
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        EXPECT(&owner, "tickets?namespace=away", "", 200, "ticket");
        caller_text(&owner, "ticket", 0, ticket);
        (void) snprintf(path, sizeof(path), "streams/a/records?namespace=%s&ticket=%s",
                        rows[i].namespace_, ticket);
        EXPECT(&page, path, NULL, rows[i].status, rows[i].words);
    }
    for (int is_home = 0; is_home < 2; is_home++) {
        struct process bridge CLOSED_BY(process_release) = {0};
        EXPECT(&owner, "tickets?namespace=away", "", 200, "ticket");
        caller_text(&owner, "ticket", 0, ticket);
        (void) snprintf(path, sizeof(path), "?ticket=%s", ticket);
        through(node, bridge_start(&bridge, node, path, NULL),
                is_home ? "{ $W -N home auth whoami || true; } 2>&1 | grep 'another namespace'"
                        : "$W -N away auth whoami",
                OK);
    }
}

TEST(a_ticket_keeps_its_namespace_in_urls_of_any_length)
{
    /* glibc then overwrites all memory that is freed */
    ck_assert_int_eq(
        setenv("GLIBC_TUNABLES", "glibc.malloc.tcache_count=0:glibc.malloc.perturb=1", 1), 0);
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    struct caller owner CLOSED_BY(caller_release) = caller_of(node, NODE_FRONTD);
    struct caller page CLOSED_BY(caller_release) = caller_of(node, NODE_FRONTD);
    char start[256];
    char path[1024];
    for (int size = 1; size < 200; size += 11) {
        (void) snprintf(start, sizeof(start), "streams/%0*d", size, 0);
        EXPECT(&page, with_ticket(&owner, start, path), NULL, 404, "NOT_FOUND");
    }
}
