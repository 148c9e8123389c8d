/* backlog: see the header. Sends a request after the data: the data waits as long as its answer. */
#include "logd/cluster/backlog.h"

#include "common/bus/nodes.h"
#include "common/wire/bus.pb-c.h"

enum {
    BACKLOG_BYTES = 32 << 10, /* less cannot hold up a heartbeat for long */
    BACKLOG_MS = 30,
    ECHO_MS = 60000,
    LONG_AGO = 1 << 28, /* in messages, and in bytes: more than a leader ever has under way */
};

/* Note how long the echo has taken. Its outcome does not matter. */
static void on_echo(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct backlog *self = ud;
    (void) outcome;
    (void) reply;
    self->echo = 0;
    self->was_slow = loop_now_ms(self->loop) >= self->echo_ms + BACKLOG_MS;
}

void backlog_watch(struct backlog *self, struct loop *loop, struct bus_link *link,
                   uint64_t small_bytes)
{
    struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_ECHO};
    if (link == NULL) {
        return;
    }
    uint64_t sent = bus_link_sent_bytes(link);
    self->bytes = self->link_id == bus_link_id(link) ? self->bytes + small_bytes : 0;
    self->link_id = bus_link_id(link);
    self->loop = loop;
    if (self->echo != 0) {
        return;
    }
    if (sent >= self->bytes + BACKLOG_BYTES &&
        bus_request(link, &out, ECHO_MS, on_echo, self, &self->echo) == 0) {
        self->bytes = sent;
        self->echo_ms = loop_now_ms(loop);
    } else {
        self->was_slow = false;
    }
}

bool backlog_exists(const struct backlog *self)
{
    return self->echo != 0 &&
           (self->was_slow || loop_now_ms(self->loop) >= self->echo_ms + BACKLOG_MS);
}

void backlog_release(struct backlog *self, struct bus *bus)
{
    if (self->echo != 0 && bus != NULL) {
        bus_request_cancel(bus, self->echo);
    }
}

size_t backlog_copy(struct span message, uint8_t ret_copy[RAFT_HEADER_BYTES])
{
    struct raft_message header;
    if (message.size < RAFT_HEADER_BYTES) { /* the heartbeat of a node */
        memcpy(ret_copy, message.data, message.size);
        return message.size;
    }
    if (message.size > RAFT_HEADER_BYTES ||
        raft_message_decode(message.data, message.size, &header) != 0 ||
        header.type == RAFT_MESSAGE_TIMEOUT_NOW || header.type == RAFT_MESSAGE_QUIESCE ||
        header.type == RAFT_MESSAGE_SNAPSHOT) {
        return 0; /* it has entries, or relies on those before it */
    }
    if (header.type == RAFT_MESSAGE_APPEND) {
        /* The answer repeats these numbers. With the true ones, the leader would conclude that the
         * entries before the heartbeat were lost, and send them again. */
        header.seq -= LONG_AGO;
        header.pos -= LONG_AGO;
    }
    raft_message_encode(&header, ret_copy);
    return RAFT_HEADER_BYTES;
}
