/* mesh_frame: a part of one or several relayed sessions of one sender. It has a head and a body.
 * The head, little-endian:
 *
 *   0 sender's node u32 · 4 its daemon u8 · 5 hops u8 · 6 its epoch u64
 *   for each session: 0 receiver's node u32 · 4 its daemon u8 · 5 flags u8 · 6 its epoch u64 ·
 *                     14 session u64 · 22 frame number u64 · 30 acknowledgement u64
 *
 * The body is the same for all sessions. A frame without a body has no frame number. */
#ifndef COMMON_MESH_FRAME_H
#define COMMON_MESH_FRAME_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/payload.h"

enum {
    MESH_BODY_MAX = 32 << 10,
    MESH_ENTRIES_MAX = 256, /* sessions in one frame */
    MESH_HOPS_MAX = 16,
};

enum mesh_flag {
    MESH_OPENER = 1, /* the sender has opened the session */
    MESH_DETOUR = 2, /* the frame has left Pastry's route */
    MESH_END = 4,    /* the session has ended */
    MESH_END_OK = 8, /* the sender knows that */
};

/* One process. */
struct mesh_address {
    uint32_t node;
    uint8_t daemon;
    uint64_t epoch;
};

struct mesh_entry {
    struct mesh_address to;
    uint8_t flags;
    uint64_t session;
    uint64_t number;
    uint64_t ack; /* the sender has all frames below this number */
};

struct mesh_frame {
    struct mesh_address from;
    uint8_t hops;
    size_t count;
    struct span entries;
};

/* Check a frame and read its head. Returns 0 or ERR_PROTOCOL. */
int mesh_frame_read(struct span head, size_t body_size, struct mesh_frame *ret_frame);
struct mesh_entry mesh_frame_entry(const struct mesh_frame *self, size_t index);

/* Write a head: first the sender, then each entry. */
void mesh_frame_begin(struct buf *head, const struct mesh_address *from, uint8_t hops);
void mesh_frame_add(struct buf *head, const struct mesh_entry *entry);

#endif
