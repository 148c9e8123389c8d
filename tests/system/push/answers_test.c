/* What a push does with each answer of its receiver: the table of docs/use/push.md. */
#include <signal.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/base/str.h"
#include "tests/system/push/site.h"

TEST_WITH(site, a_push_goes_on_at_next_or_where_the_receiver_has_accepted)
{
    RUN("seq 5 | $A pub orders; push");
    TAKE(1, 6, 5);
    ck_assert(site_got(site, "\"stream\": \"orders\"") && site_got(site, "\"epoch\": 1,"));
    site_answer(site, "200", "{\"accepted\": 3}");
    TAKE(3, 6, 3);
    site_answer(site, "200", "{\"accepted\": 2}"); /* a count, or a mistake */
    WAIT_INFO("outside the batch");
    TAKE(3, 6, 3);
    site_answer(site, "200", "{\"accepted\": 3}");
    WAIT_INFO("has taken nothing");
    TAKE(3, 6, 3);
    site_answer(site, "204", "");
    RUN("printf '\\xff\"' | $A pub orders --key 'a\"b'");
    TAKE(6, 7, 1);
    ck_assert(site_got(site, "\"key\": \"a\\\"b\", \"payload_base64\": \"/yI=\"}]}"));
    site_answer(site, "200", "no JSON");
    WAIT_INFO("\"floor\": 6");
    WAIT_INFO("\"running\"");
}

TEST_WITH(site, a_push_goes_where_the_receiver_expects_it_or_pauses_and_says_why)
{
    RUN("seq 9 | $A pub orders; push --max-in-flight 3");
    TAKE(1, 4, 3);
    site_answer(site, "409", "{\"expected\": 8}");
    TAKE(8, 10, 2);
    site_answer(site, "409", "{\"expected\": 2}");
    TAKE(2, 5, 3);
    site_answer(site, "409", "{\"expected\": 11}");
    WAIT_INFO("offset 11, which does not exist yet");
    ck_assert(process_said(&site->said, "\"paused\"") && process_said(&site->said, "\"receiver\""));
    RUN("$A stream purge orders --before 2 --yes orders; $A push resume orders shop");
    TAKE(2, 5, 3);
    site_answer(site, "409", "{\"expected\": 1}");
    WAIT_INFO("offset 1, which is gone");
    ck_assert(process_said(&site->said, "\"paused\""));
}

TEST_WITH(site, a_push_backs_off_from_a_receiver_that_cannot_decide)
{
    RUN("seq 9 | $A pub orders; $A push ensure orders shop --url $URL --backoff 1h");
    for (int i = 0; i < 3; i++) {
        TAKE(1, 10, 9);
        site_answer(site, "409", "{\"expected\": 5}");
        TAKE(5, 10, 5);
        site_answer(site, "409", "{\"expected\": 1}");
    }
    WAIT_INFO("another offset each time");
    WAIT_INFO("\"next_try\": \"2");
    ck_assert(!site_has_request(site));
    RUN("$A push resume orders shop");
    TAKE(1, 10, 9);
}

TEST_WITH(site, a_push_backs_off_from_a_receiver_that_forgets_its_position)
{
    RUN("seq 9 | $A pub orders; $A push ensure orders shop --url $URL --backoff 1h "
        "--max-in-flight 3");
    for (int i = 0; i < 3; i++) {
        TAKE(1, 4, 3);
        site_answer(site, "200", "");
        TAKE(4, 7, 3);
        site_answer(site, "409", "{\"expected\": 1}");
    }
    WAIT_INFO("another offset each time");
    WAIT_INFO("\"next_try\": \"2");
    ck_assert(!site_has_request(site));
}

/* pushd stays away until its group has taken the batch back. */
static void lose_batch(struct site *site)
{
    node_signal(site->node, NODE_PUSHD, SIGSTOP);
    node_restart(site->node, NODE_FRONTD);
    RUN("until $A group info orders shop -o json | grep '\"in_flight\": 0'; do sleep 0.2; done");
    node_signal(site->node, NODE_PUSHD, SIGCONT);
}

/* By then, the name may belong to another group. */
TEST_WITHIN(a_late_answer_to_a_push_neither_pauses_nor_moves_the_group, 90)
{
    struct site own CLOSED_BY(site_end);
    struct site *site = &own;
    site_begin(site);
    RUN("seq 3 | $A pub orders; push");
    TAKE(1, 4, 3);
    lose_batch(site);
    WAIT_INFO("\"epoch\": 2");
    site_answer(site, "410", "");
    TAKE(1, 4, 3);
    lose_batch(site);
    WAIT_INFO("\"epoch\": 3");
    site_answer(site, "409", "{\"expected\": 9}");
    TAKE(1, 4, 3);
}

TEST_WITH(site, a_push_waits_for_retry_after_and_pauses_for_410)
{
    RUN("$A pub orders one; push --dlq dead --dlq-max-failed 1");
    TAKE(1, 2, 1);
    site_answer(site, "429\r\nRetry-After: 3600", "");
    WAIT_INFO("\"next_try\": \"2");
    node_restart(site->node, NODE_PUSHD); /* the wait outlives it */
    WAIT_INFO("\"epoch\": 2");
    RUN("$A group info orders shop -o json | grep '\"delayed\": 1'");
    ck_assert(!site_has_request(site));
    RUN("$A push resume orders shop");
    TAKE(1, 2, 1);
    site_answer(site, "503\r\nRetry-After: Sun, 06 Nov 1994 08:49:37 GMT", "");
    TAKE(1, 2, 1);
    site_answer(site, "410", "");
    WAIT_INFO("\"paused\"");
    ck_assert(process_said(&site->said, "answered 410") && !site_has_request(site));
    RUN("$A push resume orders shop");
    TAKE(1, 1, 0); /* the receiver may belong to another stream */
    site_answer(site, "200", "");
    TAKE(1, 2, 1);
}

/* Answer 500 to each batch with this record. Each batch must fit the receiver's position. */
static void refuse_record(struct site *site, uint64_t bad, uint64_t end)
{
    uint64_t position = 1;
    uint64_t taken = 0;
    while (position < end) {
        site_take(site);
        ck_assert_uint_eq(site->from, position);
        bool has_bad = site->count != 0 && site->next - site->count <= bad && bad < site->next;
        position = has_bad ? position : site->next;
        taken += has_bad ? 0 : site->count;
        site_answer(site, has_bad ? "500" : "200", "");
    }
    ck_assert_uint_eq(taken, end - 2);
}

TEST_WITH(site, a_push_halves_a_failing_batch_until_one_record_is_a_dead_letter)
{
    RUN("seq 40 | $A pub orders; push --dlq dead --dlq-max-failed 2");
    TAKE(1, 41, 40);
    site_answer(site, "500", "");
    TAKE(1, 41, 40);
    site_answer(site, NULL, NULL);
    TAKE(1, 21, 20);
    site_answer(site, "500", "");
    refuse_record(site, 13, 41);
    WAIT_INFO("\"dead\": 1,");
    RUN("[ \"$($A read dead)\" = 13 ]; ends 2 $A dlq replay orders shop --all");

    /* a new pushd does not know that the receiver stands before a dead letter */
    RUN("$A pub orders bad");
    TAKE(41, 42, 1);
    site_answer(site, "400", "");
    for (int i = 0; i < 2; i++) {
        TAKE(41, 41, 0);
        site_answer(site, "200", "");
        TAKE(41, 42, 1);
        site_answer(site, "400", "");
    }
    WAIT_INFO("\"dead\": 2,");
    node_restart(site->node, NODE_PUSHD);
    RUN("$A pub orders good");
    TAKE(42, 43, 1);
    site_answer(site, "409", "{\"expected\": 41}");
    TAKE(41, 43, 1);
}

TEST_WITH(site, a_record_does_not_fail_while_the_receiver_refuses_empty_batches_too)
{
    RUN("$A pub orders one; push --dlq dead --dlq-max-failed 1");
    for (int i = 0; i < 4; i++) {
        TAKE(1, 2, 1);
        site_answer(site, "500", "no database");
        TAKE(1, 1, 0);
        site_answer(site, "500", "no database");
    }
    TAKE(1, 2, 1);
    site_answer(site, "200", "");
    WAIT_INFO("\"floor\": 1");
    ck_assert(process_said(&site->said, "\"dead\": 0"));
}

TEST_WITH(site, outages_of_a_push_and_its_receiver_make_no_dead_letters)
{
    RUN("$A pub orders one; URL=http://127.0.0.1:0/; push --dlq dead --dlq-max-failed 1");
    WAIT_INFO("\"failing\"");
    RUN("$A group set orders shop push.url=$URL");
    TAKE(1, 2, 1);
    site_answer(site, "502", "");
    TAKE(1, 2, 1);
    for (int i = 0; i < 5; i++) { /* the first crashes of a worker count no failure either */
        node_restart(site->node, NODE_PUSHD);
        site_answer(site, NULL, NULL);
        TAKE(1, 2, 1);
    }
    site_answer(site, "200", "");
    WAIT_INFO("\"floor\": 1");
    ck_assert(process_said(&site->said, "\"dead\": 0"));
}

TEST_WITH(site, a_pushd_that_cannot_reach_the_receiver_lets_the_next_one_try_at_once)
{
    RUN("$A pub orders one; $A push ensure orders shop --url $URL --backoff 10ms,10ms,10ms,1h");
    for (int i = 0; i < 8; i++) {
        TAKE(1, 2, 1);
        ck_assert(site_got(site, i < 4 ? "\"epoch\": 1," : "\"epoch\": 2,"));
        site_answer(site, "502", "");
    }
    TAKE(1, 2, 1);
    WAIT_INFO("\"failing\"");
    site_answer(site, "200", "");
    WAIT_INFO("\"running\"");
    RUN("$A push ls > $D/list; ends 1 grep answered $D/list");
}

TEST_WITH(site, a_pushd_that_hangs_makes_no_dead_letters)
{
    RUN("$A pub orders one; push --dlq dead --dlq-max-failed 1 --ack-wait 100ms");
    TAKE(1, 2, 1);
    node_signal(site->node, NODE_PUSHD, SIGSTOP);
    WAIT_INFO("\"unserved\"");
    ck_assert(process_said(&site->said, "\"dead\": 0"));
    node_signal(site->node, NODE_PUSHD, SIGCONT);
}

TEST_WITH(site, a_push_shows_the_receiver_that_records_were_removed)
{
    RUN("seq 2 | $A pub orders; push");
    TAKE(1, 3, 2);
    site_answer(site, "200", "");
    WAIT_INFO("\"floor\": 2");
    RUN("$A push pause orders shop; seq 3 | $A pub orders; "
        "$A stream purge orders --before 5 --yes orders; $A push resume orders shop");
    TAKE(5, 6, 1);
}

TEST_WITH(site, an_idle_push_finds_a_receiver_that_was_set_back)
{
    site_restart(site, "push.idle_interval=100ms");
    RUN("seq 3 | $A pub orders; push");
    TAKE(1, 4, 3);
    site_answer(site, "200", "");
    TAKE(4, 4, 0);
    site_answer(site, "409", "{\"expected\": 2}");
    TAKE(2, 4, 2);
    site_answer(site, "200", "");
    TAKE(4, 4, 0);
    site_answer(site, "429\r\nRetry-After: 3600", ""); /* it holds for the next records, too */
    RUN("$A pub orders four");
    WAIT_INFO("\"next_try\": \"2");
    ck_assert(!site_has_request(site));
    RUN("$A push resume orders shop");
    TAKE(4, 5, 1);
}

TEST_WITH(site, a_push_of_single_payloads_reads_no_offsets_and_replays_dead_letters)
{
    RUN("$A pub orders '{\"a\": 1}'; $A pub orders text -H content-type=text/csv; "
        "push --format single --dlq dead --dlq-max-failed 1");
    site_take(site);
    ck_assert(site_got(site, "application/json") && site_got(site, "\r\n\r\n{\"a\": 1}"));
    site_answer(site, "409", "{\"expected\": 3}");
    site_take(site);
    ck_assert(site_got(site, "Content-Type: text/csv\r\n") && site_got(site, "Offset: 2\r\n"));
    site_answer(site, "200", "{\"accepted\": 1}");
    site_take(site);
    site_answer(site, "409", "{\"expected\": 3}");
    WAIT_INFO("\"dead\": 1,");
    RUN("$A dlq replay orders shop --all");
    site_take(site);
    ck_assert(site_got(site, "Railgun-Offset: 1\r\n"));
}

struct step {
    unsigned offset;
    const char *status;
};

/* Expect these single payloads, and answer them. The last step has the offset 0. */
static void play(struct site *site, const struct step *steps)
{
    for (size_t i = 0; steps[i].offset != 0; i++) {
        site_take(site);
        ck_assert_msg(site_got(site, STR_FORMAT(32, "Offset: %u\r\n", steps[i].offset)),
                      "step %zu: %.700s", i, buf_text(&site->request));
        site_answer(site, steps[i].status, "");
    }
}

#define PLAY(...) play(site, (const struct step[]){__VA_ARGS__, {0, NULL}})

TEST_WITH(site, an_outage_makes_no_single_payload_a_dead_letter_whatever_its_status)
{
    static const char *const statuses[] = {"400", "401", "404", "422", "500", "301"};
    RUN("seq 3 | $A pub orders; push --format single --dlq dead --dlq-max-failed 2");
    PLAY({1, "404"});
    for (size_t i = 0; i < sizeof(statuses) / sizeof(statuses[0]); i++) {
        const char *status = statuses[i];
        PLAY({1, status}, {2, status}, {1, status}, {3, status}, {1, status}, {2, status});
    }
    PLAY({1, "200"}, {2, "200"}, {3, "200"});
    RUN("$A pub orders last");
    PLAY({4, "401"}, {4, "404"}, {4, "500"}, {4, "200"});
    WAIT_INFO("\"floor\": 4");
    ck_assert(process_said(&site->said, "\"dead\": 0"));
}

TEST_WITH(site, bad_single_payloads_become_dead_letters_once_the_receiver_takes_a_later_one)
{
    RUN("seq 5 | $A pub orders; "
        "push --format single --dlq dead --dlq-max-failed 2 --max-in-flight 1");
    PLAY({1, "500"}, {1, "500"}, {2, "500"}, {1, "500"}, {3, "200"}, {1, "500"});
    PLAY({2, "500"}, {2, "500"}, {4, "200"}, {5, "404"}, {5, "404"}, {5, "404"});
    RUN("$A pub orders 6");
    for (site_take(site); site_got(site, "Offset: 5\r\n"); site_take(site)) {
        site_answer(site, "404", "");
    }
    site_answer(site, "200", "");
    PLAY({5, "404"});
    WAIT_INFO("\"floor\": 6");
    WAIT_INFO("\"dead\": 3,");
    RUN("[ \"$($A read dead | xargs)\" = '1 2 5' ]");
    ck_assert(!site_has_request(site));
}

TEST_WITH(site, a_single_payload_is_no_dead_letter_if_its_outage_ends_with_the_later_one)
{
    RUN("seq 3 | $A pub orders; push --format single --dlq dead --dlq-max-failed 1");
    PLAY({1, "404"}, {2, "200"}, {1, "200"}, {3, "200"});
    WAIT_INFO("\"floor\": 3");
    ck_assert(process_said(&site->said, "\"dead\": 0"));
}

TEST_WITH(site, of_the_last_single_payloads_only_one_dies_of_a_status_that_blames_it)
{
    RUN("$A pub orders one; push --format single --dlq dead --dlq-max-failed 1");
    PLAY({1, "422"});
    WAIT_INFO("\"dead\": 1,");
    RUN("$A pub orders two");
    PLAY({2, "422"}, {2, "422"}, {2, "200"});
    WAIT_INFO("\"floor\": 2");
    ck_assert(process_said(&site->said, "\"dead\": 1,"));
}

TEST_WITH(site, a_push_of_single_payloads_stops_failing_when_nothing_is_left_to_try)
{
    site_restart(site, "push.idle_interval=100ms");
    RUN("$A pub orders one; push --format single --dlq dead --dlq-max-failed 1");
    site_take(site);
    site_answer(site, "400", "broken");
    WAIT_INFO("it said: broken");
    WAIT_INFO("\"running\"");
    ck_assert(process_said(&site->said, "it said: broken") && !site_has_request(site));
}

TEST_WITH(site, a_large_record_waits_in_the_stream_while_open_requests_fill_the_memory)
{
    site_restart(site, "push.bodies_total=64K");
    RUN("$A stream ensure other; printf '%0300000d\\n' 1 | $A pub other; "
        "$A push ensure other first --url $URL");
    site_take(site);
    RUN("printf '%0300000d\\nsmall\\n' 1 | $A pub orders; push --dlq dead --dlq-max-failed 1");
    WAIT_INFO("\"next_try\": \"2");
    ck_assert(!site_has_request(site) && process_said(&site->said, "\"running\""));
    site_answer(site, "200", "");
    TAKE(1, 2, 1);
    site_answer(site, "200", "");
    TAKE(2, 3, 1);
}

TEST_WITH(site, a_batch_has_the_headers_of_its_records)
{
    RUN("$A pub orders x -H trace=7; push");
    TAKE(1, 2, 1);
    ck_assert(site_got(site, "\"headers\": [{\"name\": \"trace\", \"value\": \"7\"}]"));
}

/* Send until pushd closes the connection. */
static void flood(struct site *site, const char *start, const char *piece)
{
    unsigned pieces = 0;
    ck_assert_int_gt(send(site->connection, start, strlen(start), MSG_NOSIGNAL), 0);
    while (send(site->connection, piece, strlen(piece), MSG_NOSIGNAL) > 0) {
        ck_assert_uint_lt(pieces++, 1000000);
    }
    site_answer(site, NULL, NULL);
}

TEST_WITH(site, receivers_that_hang_flood_or_redirect_harm_no_other_push)
{
    static const char piece[] = "X-More: 0123456789012345678901234567890123456789012345678901\r\n";
    struct buf head CLOSED_BY(buf_release) = {0};
    RUN("$A pub orders one; $A push ensure orders hangs --url ${URL}hangs");
    site_take(site);
    int hanging = site->connection;
    site->connection = -1;
    RUN("push");
    TAKE(1, 2, 1);
    buf_printf(&head, "307\r\nLocation: http://127.0.0.1:%u/elsewhere", site->port);
    site_answer(site, buf_text(&head), "");
    WAIT_INFO("follows no redirect");
    TAKE(1, 2, 1);
    ck_assert(site_got(site, "POST / "));
    flood(site, "HTTP/1.1 200 OK\r\n", piece);
    WAIT_INFO("too many headers");
    TAKE(1, 2, 1);
    flood(site, "HTTP/1.1 200 OK\r\n\r\n", piece);
    WAIT_INFO("\"floor\": 1");

    RUN("$A push delete orders hangs --yes hangs");
    site_restart(site, "push.timeout=100ms");
    (void) close(hanging);
    RUN("$A pub orders two");
    WAIT_INFO("timed out");
}

/* The restored stream shares offset 1 with the lost one, in which the receiver is at 4. */
TEST_WITHIN(a_receiver_that_ignores_empty_batches_does_not_make_a_restored_push_skip, 120)
{
    struct site own CLOSED_BY(site_end);
    struct site *site = &own;
    site_begin(site);
    RUN("$A pub orders one; push --from latest; $A stream backup orders $D/orders.tar; "
        "$A stream delete orders --now --yes orders; $A stream restore $D/orders.tar; "
        "$A push rotate orders shop");
    site_restart(site, "push.idle_interval=100ms");
    TAKE(2, 2, 0);
    site_answer(site, "200", "");
    TAKE(2, 2, 0);
    RUN("$A push pause orders shop; seq 6 | $A pub orders");
    site_restart(site, "push.idle_interval=1h");
    site_answer(site, NULL, NULL);
    RUN("$A push resume orders shop");
    TAKE(2, 2, 0);
    site_answer(site, "200", "");
    for (int i = 0; i < 2; i++) {
        TAKE(2, 8, 6);
        site_answer(site, "409", "{\"expected\": 4}");
        WAIT_INFO("\"paused\"");
        ck_assert(process_said(&site->said, "Set the receiver's position to 2"));
        RUN("$A push resume orders shop");
    }
    TAKE(2, 8, 6);
    site_answer(site, "500", ""); /* it may have taken some */
    TAKE(2, 8, 6);
    site_answer(site, "409", "{\"expected\": 4}");
    TAKE(4, 8, 4);
}
