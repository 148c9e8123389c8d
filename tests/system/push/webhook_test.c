/* What receivers that exist already need: headers, smaller batches, fewer requests. */
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include "tests/system/push/site.h"

#define API "API=http://127.0.0.1:$(cat $D/run/frontd-0.port)/v1/streams/orders; "

TEST_WITH(site, a_single_payload_has_its_key_and_headers_but_they_set_no_header_of_the_request)
{
    RUN(API "curl -f -H 'Content-Type: text/csv' -H 'traceparent: 00-4b-01' -H 'Railgun-Key: k 1' "
            "  -H 'Railgun-Header-webhook-id: x' -d a,b $API/records; "
            "$A pub orders two --key \"$(printf 'a\\r\\nHost: b')\" -H 'x: y=100%' -H empty= "
            "  -H \"traceparent=$(printf 'a\\nb')\" -H large=$(printf %07000d 0); "
            "curl -f -d '{\"a\": 1}' $API/records; curl -f -d a=1 $API/records; "
            "push --format single");
    site_take(site);
    ck_assert(site_got(site, "\nContent-Type: text/csv\r") && site_got(site, "Key: k 1\r"));
    ck_assert(site_got(site, "\ntraceparent: 00-4b-01\r") && !site_got(site, "\nwebhook-id: x"));
    ck_assert(site_got(site, "\nRailgun-Header-webhook-id: x\r"));
    site_answer(site, "200", "");
    site_take(site);
    ck_assert(site_got(site, "Key: a%0D%0AHost: b\r") && site_got(site, "-x%3A%20y: 100%25\r"));
    ck_assert(site_got(site, "\nRailgun-Header-empty:\r") && !site_got(site, "\ntraceparent"));
    ck_assert(site_got(site, "\nRailgun-Omitted-Headers: 1\r"));
    site_answer(site, "200", "");
    site_take(site);
    ck_assert(site_got(site, "Content-Type: application/json\r"));
    site_answer(site, "200", "");
    site_take(site);
    ck_assert(site_got(site, "Content-Type: application/x-www-form-urlencoded\r"));
}

TEST_WITHIN(secret_headers_go_only_to_the_url_for_which_they_were_given, 120)
{
    struct site own CLOSED_BY(site_end);
    struct site *site = &own;
    site_begin(site);
    RUN("printf 'Authorization: Bearer t0p/s3cr3t\\r\\nX-Two: 22222222\\n' > $D/headers; "
        "echo 'Host: t0p/s3cr3t' | ends 2 push --headers-file - 2> $D/shown; "
        "$A pub orders one; "
        "push --format single --headers-file $D/headers --dlq dead --dlq-max-failed 1");
    site_take(site);
    ck_assert(site_got(site, "\nAuthorization: Bearer t0p/s3cr3t\r\nX-Two: 22222222\r"));
    site_answer(site, "400", "bad token\nt0p\\/s3cr3t");
    WAIT_INFO("it said: bad token t0p");
    ck_assert(process_said(&site->said, "\"Authorization, X-Two\""));
    WAIT_INFO("\"dead\": 1,");
    RUN("$A user add blind --role admin > $D/blind; { as blind push info orders shop; "
        "  $A dlq ls orders shop; } > $D/told; ends 1 grep -r 'bad token' $D/told $D/log; "
        "{ ! $A group set orders shop push.url=${URL}other || exit 1; $A push rotate orders shop; "
        "  $A group lock orders shop push.headers; "
        "  ! $A group set orders shop push.url=${URL}other push.headers= || exit 1; "
        "  $A group unlock orders shop push.headers; ends 4 push -V 2 --headers-file /dev/null; "
        "  $A push info orders shop; $A group info orders shop -o json; "
        "  $A stream backup orders $D/orders.tar; } >> $D/shown 2>&1; "
        "ends 1 grep -r s3cr3t $D/shown $D/orders.tar $D/log $D/data/logd");
    node_restart(site->node, NODE_RAFTD);
    node_restart(site->node, NODE_PUSHD);
    RUN("$A pub orders two");
    site_take(site);
    ck_assert(site_got(site, "POST / ") && site_got(site, "s3cr3t"));
    RUN("$A group set orders shop push.url=${URL}other push.headers=; "
        "until grep -rq 'push.url: http' $D/log; do sleep 0.1; done; "
        "ends 1 grep -r 'push.url: http://[^ ]*/o' $D/log");
    while (!site_got(site, "POST /other ")) {
        site_answer(site, "502", "");
        site_take(site);
    }
    ck_assert(!site_got(site, "s3cr3t"));
}

TEST_WITH(site, a_push_is_made_retried_and_given_a_new_secret_over_http)
{
    RUN(API "put() { curl -sS -X PUT -d \"{\\\"backoff\\\": \\\"1h\\\", \\\"push\\\": "
            "  {\\\"url\\\": \\\"$URL\\\", $2}}\" $API/groups/shop$1; }; "
            "put '' '\"headers\": {\"A\": \"1\\nB: 2\"}' | grep BAD_CONFIG; "
            "put '' '\"headers\": {\"X-Token\": \"abc\"}' | grep whsec_; "
            "put '' '\"format\": \"batch\"' > $D/again; grep unchanged $D/again; "
            "put '' '\"secret\": \"new\"' >> $D/again; ends 1 grep whsec_ $D/again; "
            "put '?version=2' '\"secret\": \"new\"' | grep whsec_; "
            "curl $API/groups/shop | grep '\"push_headers\": \"X-Token\"'");
    node_restart(site->node, NODE_PUSHD); /* so that no change ends the back-off */
    RUN("$A pub orders one");
    TAKE(1, 2, 1);
    ck_assert(site_got(site, "\nX-Token: abc\r"));
    site_answer(site, "500", "");
    WAIT_INFO("\"next_try\": \"2");
    RUN(API "curl -f -X POST $API/groups/shop/resume?accept_loss=true");
    TAKE(1, 2, 1);
}

TEST_WITH(site, a_rate_limit_slows_a_push_down_and_makes_no_dead_letters)
{
    RUN("$A pub orders one; "
        "$A push ensure orders shop --url $URL --backoff 10ms,10ms,1h --dlq dead "
        "--dlq-max-failed 1");
    for (int i = 0; i < 3; i++) {
        TAKE(1, 2, 1);
        site_answer(site, "429", "");
    }
    WAIT_INFO("\"next_try\": \"2");
    ck_assert(process_said(&site->said, "\"dead\": 0") && !site_has_request(site));
}

TEST_WITH(site, a_push_keeps_a_smaller_batch_after_413)
{
    unsigned refused = 0;
    RUN("seq 1000 1199 | $A pub orders; push");
    for (uint64_t position = 1; position < 201;) {
        site_take(site);
        bool fits = site->count <= 8;
        ck_assert_msg(fits || position == 1, "too large again at %d", (int) position);
        refused += !fits;
        position = fits ? site->next : position;
        site_answer(site, fits ? "200" : "413", "");
    }
    ck_assert_uint_le(refused, 5);
    WAIT_INFO("\"floor\": 200");
    node_kill(site->node, NODE_PUSHD);
    RUN("seq 1000 1199 | $A pub orders");
    node_restart(site->node, NODE_PUSHD);
    do {
        site_take(site);
        ck_assert_uint_le(site->count, 16);
        site_answer(site, "200", "");
    } while (site->next < 401);
}

TEST_WITH(site, the_attempts_of_a_push_are_those_that_were_sent)
{
    RUN("seq 4 | $A pub orders; URL=http://127.0.0.1:0/; "
        "push --format single --dlq dead --dlq-max-failed 2");
    WAIT_INFO("\"epoch\": 2"); /* four connections were refused */
    RUN("$A group set orders shop push.url=$URL");
    for (int i = 0; i < 12; i++) { /* the first record is sent until the last one is taken */
        site_take(site);
        site_answer(site, site_got(site, "Offset: 4\r") ? "200" : "422", "");
    }
    WAIT_INFO("\"dead\": 3,");
    RUN("$A dlq ls orders shop -o json > $D/dead; cat $D/dead; "
        "[ \"$(grep -o '\"attempts\": [0-9]*' $D/dead | cut -c 13- | xargs)\" = '5 2 2' ]");
}

/* The TLS handshake gets no answer. Otherwise, a node would try four times. */
TEST_WITH(site, a_pushd_that_cannot_connect_in_time_soon_lets_the_next_one_try)
{
    site_restart(site, "push.timeout=10m");
    site_restart(site, "push.connect_timeout=100ms");
    RUN("$A pub orders one; "
        "$A push ensure orders shop --url https://127.0.0.1:$PORT/ --backoff 10ms,1h");
    WAIT_INFO("\"failing\"");
    RUN("until $A push info orders shop -o json | grep '\"epoch\": [2-9]'; do :; done");
}

/* Only a new connection looks the name up. The receiver would keep this one for ever. */
TEST_WITHIN(a_push_replaces_a_busy_connection_so_that_it_follows_dns, 120)
{
    struct site own CLOSED_BY(site_end);
    struct site *site = &own;
    site_begin(site);
    static const char answer[] = "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n";
    char bytes[4096];
    ssize_t size = 0;
    site_restart(site, "push.idle_interval=1s");
    RUN("push");
    site_accept(site);
    for (time_t end = time(NULL) + 60; (size = read(site->connection, bytes, sizeof(bytes))) > 0;) {
        ck_assert_msg(test_in_time(time(NULL) < end), "the connection is still in use");
        if (bytes[size - 1] == '}') {
            (void) send(site->connection, answer, strlen(answer), MSG_NOSIGNAL); /* or it ends */
        }
    }
    site_answer(site, NULL, NULL);
    TAKE(1, 1, 0);
}

TEST_WITH(site, an_empty_batch_that_hangs_does_not_keep_a_push_from_its_new_url)
{
    site_restart(site, "push.timeout=10m");
    site_restart(site, "push.idle_interval=100ms");
    RUN("push");
    site_take(site);
    int hanging = site->connection;
    site->connection = -1;
    RUN("$A group set orders shop push.url=${URL}new");
    site_take(site);
    ck_assert(site_got(site, "POST /new "));
    (void) close(hanging);
}
