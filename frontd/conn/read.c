/* read: the input of a connection: turns bytes into whole frames. A frame that arrives in one read
 * is not copied. Others are assembled in memory that grows with what has arrived, never with the
 * announced length. */
#include "common/run/turns.h"
#include "frontd/conn/private.h"

#include "common/base/err.h"
#include "common/wire/frame.h"

enum {
    FRAMES_PER_TURN = 256,
    READ_BYTES_MAX = 256 << 10,   /* per read */
    READ_BYTES_SCARCE = 16 << 10, /* per read, when input memory is scarce */
    PARTIAL_BYTES_MIN = 512,
    /* the buffer of an incomplete frame is at most this many times as large as what has arrived */
    PARTIAL_GROWTH = 4,
};

void conn_account(struct conn *self)
{
    uint64_t bytes =
        self->pending[0].bytes.size + self->pending[1].bytes.size + self->protocol_bytes;
    if (self->partial != NULL) {
        bytes += payload_size(self->partial);
    }
    self->set->inbound_bytes += bytes - self->inbound_bytes;
    self->inbound_bytes = bytes;
    budget_update(self);
}

/* How much to read at once. Read less when input memory is scarce. */
static size_t conn_read_bytes(const struct conn *self)
{
    bool is_scarce = self->set->inbound_bytes > self->set->options.inbound_total_bytes_max / 4;
    return is_scarce ? READ_BYTES_SCARCE : READ_BYTES_MAX;
}

static uint32_t conn_frame_max(const struct conn *self)
{
    if (self->sm.state != CONN_CONNECTED) {
        return self->set->options.frame_bytes_max;
    }
    uint32_t size = self->set->options.hello_bytes_max;
    return size != 0 ? size : (uint32_t) FRAME_SIZE_MAX_PRE_AUTH;
}

/* Would so much more input exceed the limit? A connection that cannot wait for memory must not be
 * refused because of those that do, so their input does not count for it. */
static bool conn_lacks_memory(const struct conn *self, uint64_t more)
{
    const struct conn_set *set = self->set;
    uint64_t counted = set->inbound_bytes - (self->claim.is_used ? 0 : set->budget.input_bytes);
    return counted + more > set->options.inbound_total_bytes_max;
}

bool conn_keep_input(struct conn *self, uint64_t bytes)
{
    bool is_more = bytes > self->protocol_bytes;
    self->protocol_bytes = conn_takes_frames(self) ? bytes : 0;
    conn_account(self);
    return !is_more || !conn_lacks_memory(self, 0);
}

/* Every HTTP method begins with three capitals. As the length of a first frame, they are far over
 * the limit. */
static bool conn_begin_http(struct conn *self, struct span first)
{
    if (self->set->begin_http == NULL || self->sm.state != CONN_CONNECTED) {
        return false;
    }
    for (size_t i = 0; i < 3; i++) {
        if (first.data[i] < 'A' || first.data[i] > 'Z') {
            return false;
        }
    }
    self->set->begin_http(self->set->http_ud, self);
    return true;
}

/* The input does not start with a valid frame length. Returns true if it is HTTP. Otherwise, if it
 * is not TLS, close the connection. */
static bool conn_bad_length(struct conn *self, int error, struct span input)
{
    if (conn_begin_http(self, input)) {
        return true;
    }
    if (!conn_begin_tls(self, input)) {
        conn_fail(self, error, "frame length");
    }
    return false;
}

/* Like conn_show, for another protocol than frames. */
static int conn_show_bytes(struct conn *self, struct payload *owner, struct span *run)
{
    const struct conn_protocol *protocol = NULL;
    while (protocol != self->protocol && conn_takes_frames(self)) { /* again after an upgrade */
        protocol = self->protocol;
        protocol->on_input(self->protocol_ud, run, owner);
    }
    if (!conn_takes_frames(self)) {
        return ERR_CLOSED;
    }
    if (run->size != 0) {
        conn_block(self);
    }
    return run->size != 0 ? ERR_AGAIN : 0;
}

/* Pass the whole frames at the start of *run to the session, and remove them from *run. Returns 0
 * if at most an incomplete frame is left; ERR_AGAIN if a frame must wait; or ERR_CLOSED if the
 * connection takes no more. */
static int conn_show(struct conn *self, struct payload *owner, struct span *run, unsigned *budget)
{
    if ((run->size != 0 || self->protocol != NULL) && conn_takes_frames(self) &&
        conn_gate_is_shut(self)) {
        conn_block(self);
        return ERR_AGAIN;
    }
    if (self->protocol != NULL) {
        return conn_show_bytes(self, owner, run);
    }
    while (run->size != 0) {
        struct span frame;
        size_t total = 0;
        int result = frame_split(*run, conn_frame_max(self), &frame, &total);
        if (result == ERR_INCOMPLETE) {
            return 0;
        }
        if (result != 0) {
            return conn_bad_length(self, result, *run) ? conn_show_bytes(self, owner, run)
                                                       : ERR_CLOSED;
        }
        if (*budget == 0) {
            return ERR_AGAIN;
        }
        --*budget;
        result = self->events->on_frame(self->ud, frame, owner);
        if (!conn_takes_frames(self)) {
            return ERR_CLOSED;
        }
        if (result == ERR_AGAIN) {
            conn_block(self);
            return ERR_AGAIN;
        }
        if (result != 0) {
            conn_fail(self, result, "malformed frame");
            return ERR_CLOSED;
        }
        self->set->counts.frames_in++;
        *run = span_make(run->data + total, run->size - total);
    }
    return 0;
}

/* Buffer size for an incomplete frame: a small multiple of the `have` bytes that have arrived. */
static size_t partial_capacity(size_t have, size_t total)
{
    if (total == 0) {
        return FRAME_PREFIX_SIZE;
    }
    size_t capacity = have * PARTIAL_GROWTH > PARTIAL_BYTES_MIN ? have * PARTIAL_GROWTH
                                                                : (size_t) PARTIAL_BYTES_MIN;
    return capacity < total ? capacity : total;
}

/* Size of the frame that starts with these bytes; 0 if more bytes are needed to know it. */
static size_t partial_total(struct span start)
{
    if (start.size < FRAME_PREFIX_SIZE) {
        return 0;
    }
    return FRAME_PREFIX_SIZE + ((size_t) start.data[0] | (size_t) start.data[1] << 8 |
                                (size_t) start.data[2] << 16 | (size_t) start.data[3] << 24);
}

/* Copy the start of a frame, whose length is within the limit, into a buffer with room for more. */
static void conn_keep_partial(struct conn *self, struct span start)
{
    size_t total = partial_total(start);
    size_t capacity = partial_capacity(start.size, total);
    if (conn_lacks_memory(self, capacity)) {
        conn_fail(self, ERR_OVERLOADED, "too much is being received at once");
        return;
    }
    struct payload *room = payload_new(capacity);
    if (room == NULL) {
        conn_fail(self, ERR_OVERLOADED, "no memory for the frame");
        return;
    }
    memcpy(payload_data(room), start.data, start.size);
    if (self->partial == NULL) {
        self->partial_since_ms = conn_now_ms(self);
        if (self->timer.due_ms > self->partial_since_ms + self->set->options.frame_grace_ms) {
            loop_timer_start(self->set->loop, &self->timer, self->set->options.frame_grace_ms);
        }
    }
    payload_unref(&self->partial);
    self->partial = room;
    self->partial_size = start.size;
    self->partial_total = total;
}

/* Pass to the session what was read: an assembled frame (may be NULL), then a run of bytes. */
static void conn_show_read(struct conn *self, struct payload *pieced, struct payload *owner,
                           struct span run)
{
    unsigned budget = FRAMES_PER_TURN;
    if (pieced != NULL) {
        struct span frame = payload_span(pieced);
        int result = conn_show(self, pieced, &frame, &budget);
        if (result == ERR_AGAIN) {
            self->pending[0] = slice_make(pieced, frame);
            if (run.size != 0) {
                self->pending[1] = slice_make(owner, run);
            }
            conn_update_watch(self, (self->interest & LOOP_WRITE) != 0);
            return;
        }
        if (result != 0) {
            return;
        }
    }
    int result = conn_show(self, owner, &run, &budget);
    if (result == ERR_AGAIN) {
        self->pending[0] = slice_make(owner, run);
        if (!self->is_blocked) {
            conn_resume_soon(self);
        }
        conn_update_watch(self, (self->interest & LOOP_WRITE) != 0);
    } else if (result == 0 && run.size != 0) {
        conn_keep_partial(self, run);
    }
}

void conn_show_pending(struct conn *self)
{
    struct slice first = self->pending[0];
    struct slice second = self->pending[1];
    self->pending[0] = (struct slice){0};
    self->pending[1] = (struct slice){0};

    unsigned budget = FRAMES_PER_TURN;
    int result = conn_show(self, first.owner, &first.bytes, &budget);
    if (result == ERR_AGAIN) {
        self->pending[0] = first;
        self->pending[1] = second;
        if (!self->is_blocked) {
            conn_resume_soon(self);
        }
        return;
    }
    if (result == 0 && second.owner != NULL) {
        /* The first slice was a single frame, so nothing of it is left. */
        conn_show_read(self, NULL, second.owner, second.bytes);
    } else if (result == 0 && first.bytes.size != 0) {
        conn_keep_partial(self, first.bytes);
    }
    slice_release(&first);
    slice_release(&second);
    conn_account(self);
    if (conn_takes_frames(self)) {
        conn_update_watch(self, (self->interest & LOOP_WRITE) != 0);
    }
}

/* The incomplete frame got `count` more bytes. Returns it if it is complete (the caller owns it),
 * else makes more room. */
static struct payload *conn_partial_grown(struct conn *self, size_t count)
{
    self->partial_size += count;
    struct span have = span_make(payload_data(self->partial), self->partial_size);
    if (self->partial_size < payload_size(self->partial)) {
        return NULL;
    }
    if (self->partial_total == 0) {
        struct span frame;
        size_t total = 0;
        int result = frame_split(have, conn_frame_max(self), &frame, &total);
        if (result != ERR_INCOMPLETE) {
            if (!conn_bad_length(self, result != 0 ? result : ERR_PROTOCOL, have)) {
                return NULL;
            }
            self->partial_total = self->partial_size; /* these bytes go to the protocol */
        }
    }
    if (self->partial_total != 0 && self->partial_size == self->partial_total) {
        struct payload *whole = self->partial;
        self->partial = NULL;
        self->partial_size = 0;
        self->partial_total = 0;
        return whole;
    }
    conn_keep_partial(self, have);
    return NULL;
}

void conn_take(struct conn *self, struct payload *chunk, struct span run)
{
    struct payload *pieced = NULL;
    while (self->partial != NULL && run.size != 0 && pieced == NULL) {
        size_t room = payload_size(self->partial) - self->partial_size;
        size_t part = run.size < room ? run.size : room;
        memcpy(payload_data(self->partial) + self->partial_size, run.data, part);
        run = span_after(run, part);
        pieced = conn_partial_grown(self, part);
    }
    if (conn_takes_frames(self) && (pieced != NULL || run.size != 0)) {
        conn_show_read(self, pieced, chunk, run);
    }
    payload_unref(&pieced);
}

void conn_input_ended(struct conn *self, int result)
{
    if (result != ERR_CLOSED || !self->is_ended || self->is_broken) {
        self->is_ended = true;
        conn_break(self);
        if (!conn_is_open(self)) {
            return;
        }
    }
    if (self->is_end_held) {
        conn_touch(self); /* nothing more is read from this connection */
    } else if (self->protocol != NULL && self->protocol->on_end != NULL &&
               conn_takes_frames(self)) {
        conn_touch(self);
        self->protocol->on_end(self->protocol_ud);
    } else {
        conn_finish(self); /* open requests get no answer; queued output is still sent */
    }
}

void conn_end_input(struct conn *self)
{
    self->is_ended = true;
    conn_input_ended(self, ERR_CLOSED);
}

static int conn_read(struct conn *self, struct iovec *iov, int count, size_t *ret_size)
{
    ssize_t got = 0;
    do {
        got = readv(self->fd, iov, count);
    } while (got < 0 && errno == EINTR);
    if (got < 0) {
        return err_from_errno(errno);
    }
    if (got == 0) {
        self->is_ended = true;
        return ERR_CLOSED;
    }
    *ret_size = (size_t) got;
    conn_note_input(self, (size_t) got);
    return 0;
}

static void conn_readable(struct conn *self)
{
    struct iovec iov[2];
    int count = 0;
    size_t partial_room = 0;
    size_t read_max = conn_read_bytes(self);
    uint8_t *at = NULL;
    size_t room = 0;
    struct payload *chunk = chunks_room(self->set->chunks, &at, &room);
    if (chunk == NULL) {
        conn_fail(self, ERR_OVERLOADED, "no memory to read into");
        return;
    }
    if (self->partial != NULL) {
        partial_room = payload_size(self->partial) - self->partial_size;
        iov[count++] =
            (struct iovec){payload_data(self->partial) + self->partial_size, partial_room};
    }
    if (self->partial == NULL || payload_size(self->partial) == self->partial_total) {
        iov[count++] = (struct iovec){at, room < read_max ? room : read_max};
    }
    size_t got = 0;
    int result = conn_read(self, iov, count, &got);
    if (result == ERR_AGAIN) {
        return;
    }
    if (result != 0) {
        conn_input_ended(self, result);
        return;
    }
    size_t to_partial = got < partial_room ? got : partial_room;
    struct payload *pieced = to_partial != 0 ? conn_partial_grown(self, to_partial) : NULL;
    if (pieced != NULL || to_partial == 0) {
        conn_show_read(self, pieced, chunk, span_make(at, got - to_partial));
    }
    payload_unref(&pieced);
    conn_account(self);
    chunks_done(self->set->chunks, got - to_partial);
}

/* CLOSING: discard input until the peer has ended its side too. */
static void conn_discard(struct conn *self)
{
    uint8_t *at = NULL;
    size_t room = 0;
    size_t got = 0;
    if (chunks_room(self->set->chunks, &at, &room) == NULL) {
        conn_abort(self);
        return;
    }
    struct iovec iov = {at, room};
    int result = conn_read(self, &iov, 1, &got);
    if (result == ERR_CLOSED && self->is_ended) {
        conn_touch(self);
    } else if (result != 0 && result != ERR_AGAIN) {
        conn_abort(self);
    }
}

void conn_event(void *ud, unsigned events)
{
    TURN_JOB("serving clients");
    struct conn *self = ud;
    if ((events & LOOP_WRITE) != 0) {
        conn_touch(self); /* written at the end of the turn, with all other output */
    }
    if ((events & LOOP_READ) != 0 && self->sm.state == CONN_CLOSING) {
        conn_discard(self);
    } else if ((events & LOOP_READ) != 0 && conn_takes_frames(self) &&
               self->pending[0].owner == NULL) {
        if (self->tls == NULL) {
            conn_readable(self);
        } else {
            conn_encrypted_readable(self);
        }
    } else if ((events & LOOP_HANGUP) != 0) {
        conn_break(self);
    }
}
