/* mesh_state: see the header. Everything it reads comes from outside and is checked before use. */
#include "common/mesh/state.h"

#include "common/base/err.h"

enum { HEAD_SIZE = 25, DAEMON_SIZE = 9, LINK_SIZE = 2 };

int mesh_state_next(struct span *rest, struct mesh_state *ret_state)
{
    const uint8_t *at = rest->data;
    if (rest->size < HEAD_SIZE) {
        return ERR_PROTOCOL;
    }
    struct mesh_state state = {
        .member = {bytes_get_u32(at), bytes_get_u16(at + 4)},
        .link_count = bytes_get_u16(at + 6),
        .counter = bytes_get_u64(at + 8),
        .epoch = bytes_get_u64(at + 16),
        .daemon_count = at[24],
    };
    size_t links_at = HEAD_SIZE + (size_t) state.daemon_count * DAEMON_SIZE;
    size_t size = links_at + (size_t) state.link_count * LINK_SIZE;
    if (size > rest->size || state.member.node == 0 || state.member.number >= MESH_NUMBERS ||
        state.daemon_count > MESH_DAEMONS || state.counter > INT64_MAX) {
        return ERR_PROTOCOL;
    }
    state.whole = span_make(at, size);
    state.links = at + links_at;
    for (unsigned i = 0, lowest = 0; i < state.link_count; i++) {
        unsigned number = mesh_state_link(&state, i);
        if (number < lowest || number >= MESH_NUMBERS) {
            return ERR_PROTOCOL;
        }
        lowest = number + 1;
    }
    *rest = span_make(at + size, rest->size - size);
    *ret_state = state;
    return 0;
}

void mesh_state_write(const struct mesh_state *head, const uint64_t epochs[MESH_DAEMONS],
                      const bool links[MESH_NUMBERS], struct buf *out)
{
    uint8_t *begin =
        buf_reserve(out, HEAD_SIZE + MESH_DAEMONS * DAEMON_SIZE + MESH_NUMBERS * LINK_SIZE);
    uint8_t *at = begin + HEAD_SIZE;
    uint8_t daemon_count = 0;
    uint16_t link_count = 0;
    for (unsigned daemon = 0; daemon < MESH_DAEMONS; daemon++) {
        if (epochs[daemon] != 0) {
            at[0] = (uint8_t) daemon;
            bytes_put_u64(at + 1, epochs[daemon]);
            at += DAEMON_SIZE;
            daemon_count++;
        }
    }
    for (unsigned number = 0; number < MESH_NUMBERS; number++) {
        if (links[number]) {
            bytes_put_u16(at, (uint16_t) number);
            at += LINK_SIZE;
            link_count++;
        }
    }
    bytes_put_u32(begin, head->member.node);
    bytes_put_u16(begin + 4, head->member.number);
    bytes_put_u16(begin + 6, link_count);
    bytes_put_u64(begin + 8, head->counter);
    bytes_put_u64(begin + 16, head->epoch);
    begin[24] = daemon_count;
    buf_advance(out, (size_t) (at - begin));
}

bool mesh_state_is_newer(const struct mesh_state *self, const struct mesh_state *other)
{
    if (self->member.node != other->member.node) {
        return self->member.node > other->member.node; /* it got the number of a removed node */
    }
    return self->counter != other->counter ? self->counter > other->counter
                                           : self->epoch > other->epoch;
}

uint64_t mesh_state_epoch(const struct mesh_state *self, unsigned daemon)
{
    for (size_t i = 0; i < self->daemon_count; i++) {
        const uint8_t *at = self->whole.data + HEAD_SIZE + i * DAEMON_SIZE;
        if (at[0] == daemon) {
            return bytes_get_u64(at + 1);
        }
    }
    return 0;
}

bool mesh_state_lists(const struct mesh_state *self, unsigned number)
{
    size_t low = 0;
    for (size_t high = self->link_count; low < high;) {
        size_t middle = (low + high) / 2;
        bool is_below = mesh_state_link(self, middle) < number;
        low = is_below ? middle + 1 : low;
        high = is_below ? high : middle;
    }
    return low < self->link_count && mesh_state_link(self, low) == number;
}
