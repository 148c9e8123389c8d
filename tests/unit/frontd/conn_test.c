/* conn: assembling frames, limits, deadlines and closing, over a socket pair. */
/* @rooms frontd/base */
#include "frontd/conn/conn.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/base/bytes.h"
#include "common/base/err.h"
#include "common/base/rand.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/frame.h"
#include "common/wire/scan.h"

#include "frontd/conn/budget.h"

#include "tests/lib/short_stints.h"
#include "tests/lib/test.h"
#include "tests/unit/frontd/clock_skip.h"

enum { KIB = 1 << 10, MIB = 1 << 20 };

/* --- a connection and its peer --- */

struct fixture {
    struct loop *loop;
    struct conn_set *set;
    struct conn *conn; /* NULL: closed */
    int peer;
    struct buf sent;     /* bytes that the peer still has to send */
    struct buf received; /* what the peer has received */
    bool peer_ended;     /* the peer has read the end of the stream */
    /* the frames that the session was given: */
    struct buf frames; /* all accepted frames, one after the other */
    unsigned frame_count;
    unsigned again_every; /* answer every n-th frame with ERR_AGAIN once; 0: never */
    unsigned shown;
    unsigned rooms;
    int answer; /* the result for all other frames */
};

static int fixture_frame(void *ud, struct span frame, struct payload *owner)
{
    struct fixture *f = ud;
    struct span all = payload_span(owner);
    ck_assert(frame.data >= all.data);
    ck_assert(frame.data + frame.size <= all.data + all.size);
    f->shown++;
    if (f->again_every != 0 && f->shown % f->again_every == 0) {
        return ERR_AGAIN;
    }
    if (f->answer != 0) {
        return f->answer;
    }
    buf_append(&f->frames, frame);
    f->frame_count++;
    return 0;
}

static void fixture_room(void *ud)
{
    ((struct fixture *) ud)->rooms++;
}

static void fixture_closed(void *ud)
{
    struct fixture *f = ud;
    ck_assert_int_eq(conn_state(f->conn), CONN_CLOSED);
    f->conn = NULL;
}

static const struct conn_events events = {fixture_frame, fixture_room, fixture_closed};

static const struct conn_options options_default = {
    .hello_timeout_ms = 60000,
    .heartbeat_ms = 60000,
    .frame_grace_ms = 60000,
    .frame_bytes_max = 8 * MIB,
    .inbound_total_bytes_max = 64 * MIB,
    .outbound_bytes_max = 1 * MIB,
    .outbound_total_bytes_max = 64 * MIB,
};

static void fixture_open(struct fixture *f, const struct conn_options *options)
{
    int fds[2];
    *f = (struct fixture){.loop = loop_new()};
    ck_assert_int_eq(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds), 0);
    f->set = conn_set_new(f->loop, options != NULL ? options : &options_default);
    f->conn = conn_new(f->set, fds[0], &events, f);
    ck_assert_ptr_nonnull(f->conn);
    f->peer = fds[1];
}

static void fixture_close(struct fixture *f)
{
    if (f->peer >= 0) {
        (void) close(f->peer);
    }
    conn_set_destroy(&f->set);
    ck_assert_ptr_null(f->conn);
    loop_destroy(&f->loop);
    buf_release(&f->sent);
    buf_release(&f->received);
    buf_release(&f->frames);
}

/* Let the peer send and receive what it can, then run one turn. */
static void fixture_turn(struct fixture *f)
{
    uint8_t piece[65536];
    ssize_t size = 0;
    if (f->sent.size != 0) {
        size = send(f->peer, f->sent.data, f->sent.size, MSG_NOSIGNAL | MSG_DONTWAIT);
        if (size > 0) {
            buf_consume(&f->sent, (size_t) size);
        }
    }
    while (!f->peer_ended && (size = recv(f->peer, piece, sizeof(piece), MSG_DONTWAIT)) >= 0) {
        f->peer_ended = size == 0;
        buf_append(&f->received, span_make(piece, (size_t) size));
    }
    loop_wake(f->loop); /* so that there is a turn even if nothing arrived */
    loop_turn(f->loop);
}

#define TURN_UNTIL(f, fact)                                                                        \
    while (!(fact)) {                                                                              \
        fixture_turn(f);                                                                           \
    }

/* Let the peer send a frame of `size` bytes with recognisable contents. */
static void send_frame(struct fixture *f, size_t size, uint32_t seed, struct buf *expected)
{
    uint8_t prefix[4];
    struct buf body CLOSED_BY(buf_release) = {0};
    uint8_t *at = buf_reserve(&body, size);
    for (size_t i = 0; i < size; i++) {
        at[i] = (uint8_t) (seed + i * 31 + i / 256);
    }
    buf_advance(&body, size);
    bytes_put_u32(prefix, (uint32_t) size);
    buf_append(&f->sent, span_make(prefix, 4));
    buf_append(&f->sent, buf_span(&body));
    if (expected != NULL) {
        buf_append(expected, buf_span(&body));
    }
}

static void expect_frames(const struct fixture *f, unsigned count, const struct buf *expected)
{
    ck_assert_uint_eq(f->frame_count, count);
    ck_assert_uint_eq(f->frames.size, expected->size);
    ck_assert_int_eq(memcmp(f->frames.data, expected->data, expected->size), 0);
}

/* The last frame that the peer received, which must be an Error. Returns its code. */
static unsigned received_error(struct fixture *f)
{
    struct span rest = buf_span(&f->received);
    struct span body = {0};
    size_t total = 0;
    unsigned code = 0;
    while (frame_split(rest, 64 * MIB, &body, &total) == 0) {
        rest = span_make(rest.data + total, rest.size - total);
    }
    ck_assert_uint_eq(rest.size, 0);
    Railgun__Frame *frame = NULL;
    ck_assert_int_eq(SCAN_UNPACK(body, railgun__frame, &frame), 0);
    ck_assert_int_eq(frame->body_case, RAILGUN__FRAME__BODY_ERROR);
    ck_assert_uint_eq(frame->corr, 0);
    code = frame->error->code;
    SCAN_FREE(&frame);
    return code;
}

static void conn_send_text(struct fixture *f, const char *text)
{
    struct span part = span_of(text);
    conn_send(f->conn, &part, 1, NULL);
}

/* --- input --- */

TEST(conn_assembles_frames_that_arrive_byte_by_byte)
{
    struct fixture f CLOSED_BY(fixture_close);
    struct buf expected CLOSED_BY(buf_release) = {0};
    struct buf all CLOSED_BY(buf_release) = {0};
    fixture_open(&f, NULL);
    for (uint32_t i = 1; i <= 20; i++) {
        send_frame(&f, i * 3, i, &expected);
    }
    buf_append(&all, buf_span(&f.sent));
    buf_reset(&f.sent);
    for (size_t i = 0; i < all.size; i++) {
        buf_append_byte(&f.sent, all.data[i]);
        TURN_UNTIL(&f, f.sent.size == 0);
    }
    TURN_UNTIL(&f, f.frame_count >= 20);
    expect_frames(&f, 20, &expected);
}

TEST(conn_assembles_frames_of_any_size_from_pieces_of_any_size)
{
    struct fixture f CLOSED_BY(fixture_close);
    struct buf expected CLOSED_BY(buf_release) = {0};
    struct buf all CLOSED_BY(buf_release) = {0};
    struct prng prng;
    prng_init(&prng, 42);
    fixture_open(&f, NULL);
    conn_greeted(f.conn, 60000);
    const size_t sizes[] = {1, 3, 4, 5, 500, 4096, 65536, 262140, 262144, 300000, 3 * MIB, 2};
    const unsigned count = sizeof(sizes) / sizeof(sizes[0]);
    for (unsigned i = 0; i < count; i++) {
        send_frame(&f, sizes[i], i, &expected);
    }
    buf_append(&all, buf_span(&f.sent));
    buf_reset(&f.sent);
    for (size_t at = 0; at < all.size;) {
        size_t size = prng_below(&prng, 2) == 0 ? prng_below(&prng, 10) : prng_below(&prng, 300000);
        size = size < all.size - at ? size : all.size - at;
        buf_append(&f.sent, span_make(all.data + at, size));
        at += size;
        TURN_UNTIL(&f, f.sent.size == 0);
    }
    TURN_UNTIL(&f, f.frame_count >= count);
    expect_frames(&f, count, &expected);
}

TEST(conn_reads_thousands_of_small_frames_from_one_write)
{
    struct fixture f CLOSED_BY(fixture_close);
    struct buf expected CLOSED_BY(buf_release) = {0};
    fixture_open(&f, NULL);
    for (uint32_t i = 0; i < 10000; i++) {
        send_frame(&f, 1 + i % 20, i, &expected);
    }
    TURN_UNTIL(&f, f.frame_count >= 10000);
    expect_frames(&f, 10000, &expected);
}

TEST(conn_retries_a_refused_frame_before_later_ones)
{
    struct fixture f CLOSED_BY(fixture_close);
    struct buf expected CLOSED_BY(buf_release) = {0};
    fixture_open(&f, NULL);
    conn_greeted(f.conn, 60000);
    f.again_every = 3;
    for (uint32_t i = 0; i < 300; i++) {
        send_frame(&f, i % 7 == 0 ? 100000 + i : 1 + i % 500, i, &expected);
    }
    while (f.frame_count < 300) {
        fixture_turn(&f);
        if (conn_set_blocked_count(f.set) != 0) {
            unsigned shown = f.shown;
            fixture_turn(&f);
            fixture_turn(&f);
            /* the session gets no more frames before conn_retry */
            ck_assert_uint_eq(f.shown, shown);
            conn_set_retry(f.set);
        }
    }
    expect_frames(&f, 300, &expected);
    ck_assert_uint_eq(conn_set_blocked_count(f.set), 0);
}

TEST(conn_stops_reading_while_a_frame_is_refused)
{
    struct fixture f CLOSED_BY(fixture_close);
    fixture_open(&f, NULL);
    conn_greeted(f.conn, 60000);
    f.answer = ERR_AGAIN;
    for (uint32_t i = 0; i < 100; i++) {
        send_frame(&f, 100000, i, NULL);
    }
    for (unsigned i = 0; i < 100; i++) {
        fixture_turn(&f);
    }
    ck_assert_uint_gt(f.sent.size, 8000000); /* the rest is still in the socket or with the peer */
    ck_assert_uint_eq(f.shown, 1);
    f.answer = 0;
    conn_retry(f.conn);
    TURN_UNTIL(&f, f.frame_count >= 100);
}

TEST(conn_refuses_a_frame_when_input_memory_is_full)
{
    struct conn_options options = options_default;
    struct fixture f CLOSED_BY(fixture_close);
    options.inbound_total_bytes_max = 1 * MIB;
    fixture_open(&f, &options);
    conn_greeted(f.conn, 60000);
    f.answer = ERR_AGAIN;
    send_frame(&f, 100, 0, NULL);
    TURN_UNTIL(&f, f.shown == 1);
    ck_assert_uint_eq(conn_set_inbound_bytes(f.set), 104);
    f.answer = 0;
    conn_retry(f.conn);
    TURN_UNTIL(&f, f.frame_count == 1);
    ck_assert_uint_eq(conn_set_inbound_bytes(f.set), 0);
    send_frame(&f, 500000, 0, NULL);
    TURN_UNTIL(&f, f.frame_count == 2);
    ck_assert_uint_eq(conn_set_inbound_bytes(f.set), 0);
    send_frame(&f, 2000000, 0, NULL);
    TURN_UNTIL(&f, f.peer_ended);
    ck_assert_uint_eq(received_error(&f), 512);
    ck_assert_uint_eq(conn_set_inbound_bytes(f.set), 0);
}

TEST(conn_refuses_no_input_because_of_connections_that_can_wait_for_memory)
{
    struct conn_options options = options_default;
    struct fixture f CLOSED_BY(fixture_close);
    struct fixture crowd = {0};
    int fds[2];
    options.inbound_total_bytes_max = 1 * MIB;
    fixture_open(&f, &options);
    conn_greeted(f.conn, 60000);
    ck_assert_int_eq(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds), 0);
    crowd.conn = conn_new(f.set, fds[0], &events, &crowd);
    conn_greeted(crowd.conn, 60000);
    ck_assert(budget_ask(crowd.conn, 0, 2 * MIB) && !conn_keep_input(crowd.conn, 2 * MIB));
    send_frame(&f, 500000, 0, NULL);
    TURN_UNTIL(&f, f.frame_count == 1 || f.peer_ended);
    ck_assert_uint_eq(f.frame_count, 1);
    ck_assert(conn_keep_input(f.conn, MIB) && !conn_keep_input(f.conn, MIB + 1));
    conn_abort(crowd.conn);
    TURN_UNTIL(&f, crowd.conn == NULL);
    (void) close(fds[1]);
}

TEST(conn_refuses_lengths_out_of_bounds_with_an_error)
{
    const struct {
        uint32_t length;
        bool greeted;
        unsigned code;
    } cases[] = {{0, false, 100}, {4097, false, 413},       {UINT32_MAX, false, 413},
                 {0, true, 100},  {8 * MIB + 1, true, 413}, {UINT32_MAX, true, 413}};
    for (unsigned i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        for (unsigned split = 0; split < 2; split++) {
            struct fixture f;
            uint8_t prefix[4];
            fixture_open(&f, NULL);
            if (cases[i].greeted) {
                conn_greeted(f.conn, 60000);
            }
            bytes_put_u32(prefix, cases[i].length);
            if (split != 0) {
                buf_append(&f.sent, span_make(prefix, 2));
                TURN_UNTIL(&f, f.sent.size == 0);
                fixture_turn(&f);
            }
            buf_append(&f.sent, span_make(prefix + 2 * split, 4 - 2 * split));
            TURN_UNTIL(&f, f.peer_ended);
            ck_assert_uint_eq(received_error(&f), cases[i].code);
            ck_assert_uint_eq(conn_set_counts(f.set)->protocol_errors, 1);
            fixture_close(&f);
        }
    }
}

TEST(conn_closes_with_the_error_of_the_session)
{
    struct fixture f CLOSED_BY(fixture_close);
    fixture_open(&f, NULL);
    f.answer = ERR_PROTOCOL;
    send_frame(&f, 10, 0, NULL);
    send_frame(&f, 10, 0, NULL);
    TURN_UNTIL(&f, f.peer_ended);
    ck_assert_uint_eq(received_error(&f), 100);
    ck_assert_uint_eq(f.shown, 1);
}

/* --- output and the end --- */

TEST(conn_sends_all_that_is_queued_before_it_closes)
{
    struct fixture f CLOSED_BY(fixture_close);
    struct buf text CLOSED_BY(buf_release) = {0};
    fixture_open(&f, NULL);
    for (unsigned i = 0; i < 200000; i++) {
        buf_append_text(&text, "abcd");
    }
    fixture_turn(&f); /* the time for closing counts from the loop's last turn */
    conn_send_text(&f, buf_text(&text));
    conn_finish(f.conn);
    TURN_UNTIL(&f, f.peer_ended);
    ck_assert_uint_eq(f.received.size, text.size);
    (void) close(f.peer);
    f.peer = -1;
    while (f.conn != NULL) {
        loop_turn(f.loop);
    }
}

TEST(conn_closes_after_a_second_if_the_peer_does_not_read)
{
    struct fixture f CLOSED_BY(fixture_close);
    struct buf text CLOSED_BY(buf_release) = {0};
    fixture_open(&f, NULL);
    for (unsigned i = 0; i < 250000; i++) {
        buf_append_text(&text, "abcd");
    }
    conn_send_text(&f, buf_text(&text));
    conn_finish(f.conn);
    while (f.conn != NULL) {
        loop_turn(f.loop); /* the peer reads nothing */
    }
}

TEST(conn_closes_when_its_output_queue_is_full)
{
    struct conn_options options = options_default;
    struct fixture f CLOSED_BY(fixture_close);
    struct buf text CLOSED_BY(buf_release) = {0};
    options.frame_bytes_max = 64 * KIB;
    fixture_open(&f, &options);
    for (unsigned i = 0; i < 16 * KIB; i++) {
        buf_append_text(&text, "abc\n");
    }
    unsigned sent = 0;
    while (conn_state(f.conn) == CONN_CONNECTED) {
        conn_send_text(&f, buf_text(&text));
        ck_assert_uint_lt(sent++, 20);
    }
    ck_assert_uint_ge(sent, 17); /* 16 frames fill the queue of 1 MiB, the next one is too much */
    ck_assert_uint_eq(conn_set_counts(f.set)->overloaded, 1);
}

TEST(conn_set_closes_the_connection_with_the_most_output_when_the_total_is_full)
{
    struct conn_options options = options_default;
    struct fixture f CLOSED_BY(fixture_close);
    struct fixture small = {0};
    int fds[2];
    struct buf text CLOSED_BY(buf_release) = {0};
    options.outbound_total_bytes_max = 500000;
    fixture_open(&f, &options);
    ck_assert_int_eq(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds), 0);
    small.conn = conn_new(f.set, fds[0], &events, &small);
    for (unsigned i = 0; i < 75000; i++) {
        buf_append_text(&text, "abcd");
    }
    conn_send_text(&f, buf_text(&text)); /* 300,000 bytes */
    buf_consume(&text, 50000);
    conn_send_text(&small, buf_text(&text)); /* 250,000 bytes */
    ck_assert_int_eq(conn_state(f.conn), CONN_CLOSED);
    ck_assert_int_eq(conn_state(small.conn), CONN_CONNECTED);
    ck_assert_uint_eq(conn_set_outbound_bytes(f.set), 250000);
    fixture_turn(&f);
    conn_abort(small.conn);
    fixture_turn(&f);
    ck_assert_ptr_null(small.conn);
    (void) close(fds[1]);
}

TEST(conn_set_closes_a_stalled_connection_before_one_with_more_output)
{
    static const uint8_t zeros[1500 * KIB];
    struct conn_options options = options_default;
    struct fixture f CLOSED_BY(fixture_close);
    struct fixture large = {0};
    int fds[2];
    options.outbound_bytes_max = options.outbound_total_bytes_max = sizeof(zeros);
    fixture_open(&f, &options);
    conn_greeted(f.conn, 3600000);
    conn_send(f.conn, &(struct span){zeros, MIB}, 1, NULL);
    for (int i = 0; i < 2; i++) {
        clock_skip()->monotonic_us += 3000000;
        loop_wake(f.loop);
        loop_turn(f.loop);
    }
    ck_assert_int_eq(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds), 0);
    large.conn = conn_new(f.set, fds[0], &events, &large);
    conn_send(large.conn, &(struct span){zeros, sizeof(zeros)}, 1, NULL);
    ck_assert_int_eq(conn_state(f.conn), CONN_CLOSED);
    ck_assert_int_eq(conn_state(large.conn), CONN_CONNECTED);
    conn_abort(large.conn);
    fixture_turn(&f);
    (void) close(fds[1]);
}

TEST(conn_reports_room_only_when_asked)
{
    struct fixture f CLOSED_BY(fixture_close);
    struct buf text CLOSED_BY(buf_release) = {0};
    fixture_open(&f, NULL);
    for (unsigned i = 0; i < 200000; i++) {
        buf_append_text(&text, "abcd");
    }
    conn_send_text(&f, buf_text(&text));
    conn_want_room(f.conn);
    loop_wake(f.loop);
    loop_turn(f.loop);
    ck_assert_uint_eq(f.rooms, 0);
    TURN_UNTIL(&f, f.rooms != 0);
    ck_assert_uint_lt(conn_outbound_bytes(f.conn), 512 * KIB);
    TURN_UNTIL(&f, f.received.size == text.size);
    ck_assert_uint_eq(f.rooms, 1);
}

TEST(conn_closes_when_the_peer_is_gone)
{
    struct fixture f CLOSED_BY(fixture_close);
    fixture_open(&f, NULL);
    send_frame(&f, 10, 0, NULL);
    buf_append_text(&f.sent, "half");
    TURN_UNTIL(&f, f.frame_count == 1);
    (void) close(f.peer);
    f.peer = -1;
    while (f.conn != NULL) {
        loop_turn(f.loop);
    }
    ck_assert_uint_eq(conn_set_count(f.set), 0);
}

TEST(conn_closes_when_the_peer_ends_its_side)
{
    struct fixture f CLOSED_BY(fixture_close);
    fixture_open(&f, NULL);
    send_frame(&f, 10, 0, NULL);
    TURN_UNTIL(&f, f.frame_count == 1);
    (void) shutdown(f.peer, SHUT_WR);
    TURN_UNTIL(&f, f.conn == NULL);
}

/* --- deadlines --- */

TEST(conn_closes_without_a_timely_hello)
{
    struct conn_options options = options_default;
    struct fixture f CLOSED_BY(fixture_close);
    options.hello_timeout_ms = 50;
    fixture_open(&f, &options);
    TURN_UNTIL(&f, f.peer_ended);
    ck_assert_uint_eq(received_error(&f), 101);
}

TEST(conn_closes_when_a_frame_arrives_too_slowly)
{
    struct conn_options options = options_default;
    struct fixture f CLOSED_BY(fixture_close);
    options.frame_grace_ms = 1000;
    fixture_open(&f, &options);
    conn_greeted(f.conn, 60000);
    buf_append(&f.sent, span_make("\x40\x00\x00\x00x", 5));
    TURN_UNTIL(&f, f.peer_ended);
    ck_assert_uint_eq(received_error(&f), 100);
}

TEST(conn_pings_a_quiet_peer_and_closes_if_it_stays_silent)
{
    struct fixture f CLOSED_BY(fixture_close);
    fixture_open(&f, NULL);
    conn_greeted(f.conn, 60000);
    clock_skip()->monotonic_us += 60000000;
    TURN_UNTIL(&f, f.received.size != 0);
    Railgun__Frame *frame = NULL;
    struct span body;
    size_t total = 0;
    ck_assert_int_eq(frame_split(buf_span(&f.received), 4096, &body, &total), 0);
    ck_assert_int_eq(SCAN_UNPACK(body, railgun__frame, &frame), 0);
    ck_assert_int_eq(frame->body_case, RAILGUN__FRAME__BODY_PING);
    SCAN_FREE(&frame);
    clock_skip()->monotonic_us += 120000000;
    TURN_UNTIL(&f, f.peer_ended);
    ck_assert_uint_eq(received_error(&f), 106);
}

TEST(conn_keeps_a_peer_that_shows_signs_of_life)
{
    struct fixture f CLOSED_BY(fixture_close);
    fixture_open(&f, NULL);
    conn_greeted(f.conn, 60000);
    for (unsigned i = 0; i < 5; i++) {
        size_t received = f.received.size;
        clock_skip()->monotonic_us += 60000000;
        TURN_UNTIL(&f, f.received.size > received); /* a Ping */
        send_frame(&f, 5, 0, NULL);
        TURN_UNTIL(&f, f.frame_count == i + 1);
    }
    ck_assert_ptr_nonnull(f.conn);
    ck_assert_int_eq(conn_state(f.conn), CONN_READY);
}

static void ignore_closed(void *ud)
{
    (void) ud;
}

static void send_zeros(struct conn *conn, size_t size)
{
    static const uint8_t zeros[8 * KIB];
    conn_send(conn, &(struct span){zeros, size}, 1, NULL);
}

TEST(small_output_for_many_connections_takes_turns_and_holds_up_no_other)
{
    enum { MANY = 24 };
    static const struct conn_events ignored = {.on_closed = ignore_closed};
    struct fixture f;
    struct conn *conns[MANY];
    int fds[MANY][2];
    fixture_open(&f, NULL);
    for (unsigned i = 0; i < MANY; i++) {
        ck_assert_int_eq(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds[i]), 0);
        conns[i] = conn_new(f.set, fds[i][0], &ignored, NULL);
        send_zeros(conns[i], 10);
    }
    short_stints_start(4);
    fixture_turn(&f);
    send_zeros(f.conn, 10);
    send_zeros(conns[MANY - 2], (size_t) 8 * KIB);
    fixture_turn(&f);
    ck_assert_uint_eq(conn_outbound_bytes(f.conn), 0);
    ck_assert_uint_eq(conn_outbound_bytes(conns[MANY - 2]), 0);
    ck_assert_uint_ne(conn_outbound_bytes(conns[MANY - 1]), 0);
    while (conn_outbound_bytes(conns[MANY - 1]) != 0) {
        loop_turn(f.loop); /* nothing else wakes it */
    }
    turns_stop();
    fixture_close(&f);
    for (unsigned i = 0; i < MANY; i++) {
        (void) close(fds[i][1]);
    }
}

/* --- the age of input --- */

enum { STALL_MS = 600 * 1000 };

static const struct conn_options *options_without_deadlines(void)
{
    static struct conn_options options;
    options = options_default;
    options.hello_timeout_ms = options.heartbeat_ms = options.frame_grace_ms = 10 * STALL_MS;
    return &options;
}

/* Wait until the session has taken this many frames. Returns whether the last frame may have
 * arrived before `time_ms`. */
static bool may_be_from_before(struct fixture *f, unsigned count, uint64_t time_ms)
{
    TURN_UNTIL(f, f->frame_count == count);
    return conn_input_since_ms(f->conn) < time_ms;
}

TEST(input_that_has_waited_for_a_stalled_loop_counts_from_the_start_of_the_stall)
{
    struct fixture f;
    LOCAL_BUF(expected);
    fixture_open(&f, options_without_deadlines());
    fixture_turn(&f);
    uint64_t middle_ms = loop_now_ms(f.loop) + STALL_MS / 2;
    send_frame(&f, 100, 1, &expected);
    clock_skip()->monotonic_us += STALL_MS * UINT64_C(1000);
    ck_assert(may_be_from_before(&f, 1, middle_ms));
    send_frame(&f, 100, 2, &expected);
    ck_assert(!may_be_from_before(&f, 2, middle_ms));
    fixture_close(&f);
}

TEST(input_behind_a_frame_that_waits_counts_from_when_the_reading_stopped)
{
    for (unsigned behind = 0; behind <= 1; behind++) {
        struct fixture f;
        LOCAL_BUF(expected);
        fixture_open(&f, options_without_deadlines());
        f.answer = ERR_AGAIN;
        send_frame(&f, 100, 1, &expected);
        TURN_UNTIL(&f, f.shown == 1);
        uint64_t middle_ms = loop_now_ms(f.loop) + STALL_MS / 2;
        if (behind != 0) {
            send_frame(&f, 100, 2, &expected);
        }
        clock_skip()->monotonic_us += STALL_MS * UINT64_C(1000);
        fixture_turn(&f);
        fixture_turn(&f); /* the loop has forgotten its stall */
        f.answer = 0;
        conn_retry(f.conn);
        ck_assert(may_be_from_before(&f, 1 + behind, middle_ms));
        send_frame(&f, 100, 3, &expected);
        ck_assert(!may_be_from_before(&f, 2 + behind, middle_ms));
        fixture_close(&f);
    }
}

TEST(the_end_of_a_connection_is_known_before_it_is_read)
{
    struct fixture f;
    fixture_open(&f, NULL);
    ck_assert_int_eq(send(f.peer, "x", 1, 0), 1);
    ck_assert(!conn_peer_has_closed(f.conn));
    ck_assert_int_eq(shutdown(f.peer, SHUT_WR), 0);
    ck_assert(conn_peer_has_closed(f.conn));
    fixture_close(&f);
}
