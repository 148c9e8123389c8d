/* mesh_frame: see the header. Everything it reads comes from outside and is checked before use. */
#include "common/mesh/frame.h"

#include "common/base/bytes.h"
#include "common/base/err.h"
#include "common/mesh/state.h"

enum { SENDER_SIZE = 14, ENTRY_SIZE = 38 };

static struct mesh_address address_read(const uint8_t *at)
{
    return (struct mesh_address){bytes_get_u32(at), at[4], bytes_get_u64(at + 6)};
}

static bool address_is_valid(const uint8_t *at)
{
    struct mesh_address address = address_read(at);
    return address.node != 0 && address.daemon != 0 && address.daemon < MESH_DAEMONS &&
           address.epoch != 0;
}

/* Append `size` bytes that begin with an address and one more byte. Returns the first of them. */
static uint8_t *address_append(struct buf *out, size_t size, const struct mesh_address *address,
                               uint8_t byte)
{
    uint8_t *at = buf_reserve(out, size);
    bytes_put_u32(at, address->node);
    at[4] = address->daemon;
    at[5] = byte;
    bytes_put_u64(at + 6, address->epoch);
    buf_advance(out, size);
    return at;
}

int mesh_frame_read(struct span head, size_t body_size, struct mesh_frame *ret_frame)
{
    if (head.size <= SENDER_SIZE || head.size > SENDER_SIZE + MESH_ENTRIES_MAX * ENTRY_SIZE ||
        (head.size - SENDER_SIZE) % ENTRY_SIZE != 0 || body_size > MESH_BODY_MAX ||
        !address_is_valid(head.data) || head.data[5] > MESH_HOPS_MAX) {
        return ERR_PROTOCOL;
    }
    for (size_t at = SENDER_SIZE; at < head.size; at += ENTRY_SIZE) {
        if (!address_is_valid(head.data + at)) {
            return ERR_PROTOCOL;
        }
    }
    *ret_frame = (struct mesh_frame){
        .from = address_read(head.data),
        .hops = head.data[5],
        .count = (head.size - SENDER_SIZE) / ENTRY_SIZE,
        .entries = span_make(head.data + SENDER_SIZE, head.size - SENDER_SIZE),
    };
    return 0;
}

struct mesh_entry mesh_frame_entry(const struct mesh_frame *self, size_t index)
{
    const uint8_t *at = self->entries.data + index * ENTRY_SIZE;
    return (struct mesh_entry){address_read(at), at[5], bytes_get_u64(at + 14),
                               bytes_get_u64(at + 22), bytes_get_u64(at + 30)};
}

void mesh_frame_begin(struct buf *head, const struct mesh_address *from, uint8_t hops)
{
    buf_reset(head);
    (void) address_append(head, SENDER_SIZE, from, hops);
}

void mesh_frame_add(struct buf *head, const struct mesh_entry *entry)
{
    uint8_t *at = address_append(head, ENTRY_SIZE, &entry->to, entry->flags);
    bytes_put_u64(at + 14, entry->session);
    bytes_put_u64(at + 22, entry->number);
    bytes_put_u64(at + 30, entry->ack);
}
