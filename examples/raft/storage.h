/* storage: the interface between a driver and the log of one replica.
 * examples/raft/memory.h implements it.
 * tests/unit/common/raft/memory_test.c has the rules that every implementation must keep.
 *
 * A storage begins with the log in memory (trail.h). Entries from raft_recv, raft_propose and
 * RAFT_OUTPUT_ENTRY go there at once, with raft_storage_put. The disk follows with `write`, in the
 * order of wseq. One thread owns it. */
#ifndef EXAMPLES_RAFT_STORAGE_H
#define EXAMPLES_RAFT_STORAGE_H

#include "common/base/span.h"
#include "common/raft/trail.h"

struct raft_storage;

struct raft_storage_ops {
    /* Return what is on disk, for raft_init. `applied`: the last index that the state machine has
     * stored durably; 0 if it has stored nothing, or has only the snapshot. */
    void (*boot)(struct raft_storage *self, raft_index applied, struct raft_boot *ret_boot);
    /* For RAFT_OUTPUT_WRITE: queue its parts in the order of their flags. Takes the entries from
     * the log in memory now. Waits for the disk only if RAFT_WRITE_SNAPSHOT is set. If it fails,
     * call raft_failed. */
    int (*write)(struct raft_storage *self, const struct raft_write *write);
    /* The highest wseq up to which everything is durable. Call it after completions, or after each
     * turn. If it fails, call raft_failed. */
    int (*durable)(struct raft_storage *self, uint64_t *ret_wseq);
    /* The payload of the NORMAL entry `index`, with its own reference; empty for other types. May
     * read a file. ERR_CORRUPT: it is damaged. Then call raft_failed; the next start finds suspect
     * entries. ERR_NOT_FOUND: not in the log; ERR_IO; ERR_NO_MEMORY. */
    int (*read)(struct raft_storage *self, raft_index index, struct slice *ret_payload);
    /* Store a durable snapshot, which becomes the newest one. `state` is the state after applying
     * the entry `index`. This entry must be committed, and in the log or its base. Blocks. */
    int (*snapshot_save)(struct raft_storage *self, raft_index index, const struct slice *state);
    /* The content of the newest snapshot, with its own reference. May return ERR_NOT_FOUND or
     * ERR_CORRUPT. */
    int (*snapshot_read)(struct raft_storage *self, struct slice *ret_state);
    /* For raft_taken.chunk: store the bytes at message->offset of the snapshot being received.
     * After ERR_TOO_LARGE or ERR_NO_MEMORY, call raft_failed. */
    int (*snapshot_put)(struct raft_storage *self, const struct raft_message *message,
                        struct span bytes);
    /* For raft_taken.install: make the received snapshot the base of the log in memory. */
    int (*snapshot_install)(struct raft_storage *self, const struct raft_message *message);
    /* Remove all entries up to `index`, after raft_compacted(index) returned 0. */
    int (*compact)(struct raft_storage *self, raft_index index);
};

struct raft_storage {
    const struct raft_storage_ops *ops;
    struct raft_trail trail;
};

/* Put entries into the log in memory, replacing everything from `first` on. `payloads`: one for
 * each entry, or NULL. */
static inline int raft_storage_put(struct raft_storage *self, raft_index first,
                                   const struct raft_entry *entries, uint32_t count,
                                   const struct slice *payloads)
{
    int error = 0;
    for (uint32_t i = 0; i < count && error == 0; i++) {
        error = raft_trail_put(&self->trail, first + i, &entries[i],
                               payloads != NULL ? &payloads[i] : NULL);
    }
    return error;
}

/* Do everything that raft_recv asks for in `taken`. `payloads` belong to the message's entries,
 * `chunk` to its snapshot. */
static inline int raft_storage_take(struct raft_storage *self, const struct raft_message *message,
                                    const struct raft_taken *taken, const struct slice *payloads,
                                    struct span chunk)
{
    int error = 0;
    if (taken->chunk) {
        error = self->ops->snapshot_put(self, message, chunk);
    }
    if (error == 0 && taken->install) {
        error = self->ops->snapshot_install(self, message);
    }
    if (error == 0 && taken->count != 0) {
        error = raft_storage_put(self, taken->first, message->entries + taken->skip, taken->count,
                                 payloads != NULL ? payloads + taken->skip : NULL);
    }
    return error;
}

#endif
