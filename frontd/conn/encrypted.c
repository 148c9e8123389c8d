/* encrypted: connections with TLS. A connection begins like any other. If its first bytes are a TLS
 * handshake instead of the length of a frame, this file handles it from then on. A handshake takes
 * 300 µs, so usually only one is done in a turn, and the others wait. Must never pass on input of a
 * client before its handshake is done. */
#include "frontd/conn/encrypted.h"

#include "common/base/clock.h"
#include "common/base/err.h"

#include "frontd/conn/private.h"

enum {
    HANDSHAKES_US = 100,  /* in a turn, no further handshake begins after this time */
    STRANGERS_MAX = 1000, /* connections without Hello; local plaintext ones do not count */
};

bool conn_is_encrypted(const struct conn *self)
{
    return self->tls != NULL;
}

const char *conn_asked_name(const struct conn *self)
{
    return self->tls != NULL ? tls_asked_name(self->tls) : NULL;
}

void conn_ask_certificate(struct conn *self)
{
    self->asks_certificate = true;
}

struct tls *conn_tls(const struct conn *self)
{
    return self->tls;
}

/* --- handshakes --- */

/* The newest connection comes first. When too many wait, the oldest are closed, so work on them
 * would be wasted. */
static void conn_shake_later(struct conn *self)
{
    struct conn_set *set = self->set;
    if (!list_is_linked(&self->of_handshakes)) {
        list_push_front(&set->handshakes, &self->of_handshakes);
        conn_update_watch(self, (self->interest & LOOP_WRITE) != 0);
    }
    loop_timer_ensure(set->loop, &set->handshake_timer, 0);
}

void conn_set_shake(struct wheel_timer *timer, void *ud)
{
    struct conn_set *self = ud;
    const struct timesource *time = timesource_system();
    uint64_t until_us = timesource_monotonic_us(time) + HANDSHAKES_US;
    struct list *node = NULL;
    while (timesource_monotonic_us(time) < until_us &&
           (node = list_pop_front(&self->handshakes)) != NULL) {
        struct conn *conn = LIST_ENTRY(node, struct conn, of_handshakes);
        /* the client has sent something: move it to the end of the list of strangers */
        conn_no_stranger(conn);
        conn_from_elsewhere(conn);
        conn_read_encrypted(conn);
        if (conn_takes_frames(conn)) {
            conn_update_watch(conn, (conn->interest & LOOP_WRITE) != 0);
        }
    }
    if (!list_is_empty(&self->handshakes)) {
        loop_timer_start(self->loop, timer, 0);
    }
}

bool conn_begin_tls(struct conn *self, struct span first)
{
    struct conn_set *set = self->set;
    if (set->tls == NULL || self->tls != NULL || self->sm.state != CONN_CONNECTED ||
        !tls_is_begun(first) || first.size > TLS_HANDSHAKE_MAX) {
        return false;
    }
    self->tls = tls_accept(set->tls, self->fd, first);
    if (self->asks_certificate) {
        tls_ask_certificate(self->tls);
    }
    payload_unref(&self->partial);
    self->partial_size = 0;
    self->partial_total = 0;
    conn_from_elsewhere(self);
    conn_shake_later(self);
    return true;
}

void conn_from_elsewhere(struct conn *self)
{
    struct conn_set *set = self->set;
    if (list_is_linked(&self->of_strangers)) {
        return;
    }
    list_push_back(&set->strangers, &self->of_strangers);
    if (++set->stranger_count > STRANGERS_MAX) {
        /* Close the oldest stranger: refusing the new one would let idle ones lock everybody out */
        conn_abort(LIST_ENTRY(set->strangers.next, struct conn, of_strangers));
    }
}

void conn_no_stranger(struct conn *self)
{
    if (list_is_linked(&self->of_strangers)) {
        list_remove(&self->of_strangers);
        self->set->stranger_count--;
    }
}

static void conn_certified(void *ud, struct conn *conn)
{
    (void) ud;
    if (conn->tls != NULL && tls_is_waiting(conn->tls)) {
        conn_shake_later(conn);
    }
}

void conn_set_certified(struct conn_set *self)
{
    conn_set_each(self, conn_certified, NULL);
}

/* --- input --- */

void conn_encrypted_readable(struct conn *self)
{
    if (tls_is_open(self->tls)) {
        conn_read_encrypted(self);
    } else {
        conn_shake_later(self);
    }
}

void conn_read_encrypted(struct conn *self)
{
    struct conn_set *set = self->set;
    uint8_t *at = NULL;
    size_t room = 0;
    size_t got = 0;
    struct payload *chunk = chunks_room(set->chunks, &at, &room);
    if (chunk == NULL) {
        conn_fail(self, ERR_OVERLOADED, "no memory to read into");
        return;
    }
    int result = tls_receive(self->tls, at, room, &got);
    if (tls_has_unsent(self->tls)) {
        conn_touch(self);
    }
    if (result == ERR_AGAIN) {
        return;
    }
    if (result != 0) {
        self->is_ended = result == ERR_CLOSED;
        conn_input_ended(self, result);
        return;
    }
    conn_note_input(self, got);
    conn_take(self, chunk, span_make(at, got));
    conn_account(self);
    chunks_done(set->chunks, got);
}
