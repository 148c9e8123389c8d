/* packet: a message with its payloads as one sequence of bytes: first the header, then term, size,
 * type and payload of each entry, or a chunk of a snapshot, with the members after the last chunk.
 * For drivers that may copy; message.h encodes only the header. */
#ifndef EXAMPLES_RAFT_PACKET_H
#define EXAMPLES_RAFT_PACKET_H

#include "common/base/buf.h"
#include "examples/raft/storage.h"

enum { RAFT_PACKET_ENTRIES_MAX = 1024, RAFT_PACKET_ENTRY_BYTES = 17 };

/* A decoded message. It borrows the bytes. Zero it before the first use; it can be reused. */
struct raft_packet {
    struct raft_message message;
    struct raft_entry entries[RAFT_PACKET_ENTRIES_MAX];
    struct span payloads[RAFT_PACKET_ENTRIES_MAX];
    struct span chunk;
    struct raft_members *members; /* owned: of configuration entries, or of a snapshot */
    uint32_t config_count;
    size_t config_capacity;
};

/* Append the message to `out` with its payloads or its chunk from the storage. Returns 0, or an
 * error of ops->read or ops->snapshot_read; then nothing was appended. ERR_NOT_FOUND: the entries
 * were compacted meanwhile; do not send the message. */
int raft_packet_encode(const struct raft_message *message, struct raft_storage *storage,
                       struct buf *out);
/* Decode bytes from outside. Returns 0; ERR_INCOMPLETE; ERR_BAD_FORMAT; ERR_TOO_LARGE: more than
 * RAFT_PACKET_ENTRIES_MAX entries; or ERR_NO_MEMORY. */
int raft_packet_decode(struct span bytes, struct raft_packet *ret_packet);
void raft_packet_release(struct raft_packet *self);

#endif
