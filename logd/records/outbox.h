/* outbox: the outputs of a stream's transactions, until its log says that their targets have them.
 * Part of the replicated state: it changes only when entries are applied. Pure.
 *
 * It also remembers what the stream's copies still need, for all that it has moved to other streams
 * (logd/stream/keep.h): which inputs led to the records that each target has not uploaded
 * (common/wire/rewind.h), such runs of timers, and where the copies of mirrors end. */
#ifndef LOGD_RECORDS_OUTBOX_H
#define LOGD_RECORDS_OUTBOX_H

#include "common/base/buf.h"
#include "common/base/list.h"
#include "common/base/payload.h"
#include "common/base/uuid.h"
#include "logd/base/outboxes.h"
#include "logd/base/retry.h"

/* In an entry whose outputs belong to no group. No group has this ID. */
#define OUTBOX_NO_GROUP INT64_MAX

/* What one transaction has for one target. */
struct outbox_output {
    struct list node;
    uint64_t index;    /* of the transaction in the log */
    uint64_t group_id; /* 0: the group was deleted */
    uint64_t floor;    /* of the group, before the transaction */
    uint64_t first;    /* the lowest and the highest input */
    uint64_t last;
    uint64_t stored_from; /* of a kept run: the target has it between these two offsets */
    uint64_t stored_end;
    uint32_t count;
    struct slice batch;
    uint64_t key_offset; /* these two only in an append: see logd/txn/appends.h */
    struct slice rest;
};

static inline bool outbox_is_append(const struct outbox_output *output)
{
    return output->rest.bytes.size != 0;
}

/* The part of one group in a target. */
struct outbox_share {
    uint64_t group_id;
    uint64_t bytes;
    unsigned rewind_count;
    struct outbox_rewind { /* inputs above `floor` have outputs below `next_offset` */
        uint64_t floor;
        uint64_t next_offset;
    } rewinds[2];
};

/* A Forwarded of log.proto. */
struct outbox_stored {
    uint64_t index;
    uint64_t next_offset;
    uint64_t uploaded;
    bool is_removed;
    bool keeps;
};

/* In the leader's memory only. */
struct outbox_progress {
    const void *flight;          /* the batch that is under way; NULL: none */
    struct outbox_stored stored; /* the target's last answer */
    bool is_unlogged;            /* that answer is not proposed yet */
    struct retry retry;
    int error; /* of the last try */
    uint64_t failing_since_ms;
    uint64_t asked_ms; /* how far the target is uploaded */
    /* The target's answer to the append with the index stored.index. */
    struct outbox_verdict {
        struct outbox_stored stored;
        bool is_refused;
        bool is_proposed;
    } verdict;
};

struct outbox_target {
    struct list node;
    struct list in_all;
    struct outbox *outbox;
    uint64_t log_group;
    struct uuid id;
    uint64_t revision;   /* the catalogue had the target at this revision */
    struct list outputs; /* oldest first */
    uint64_t bytes;      /* their memory */
    struct list kept;    /* runs that it has stored, but not uploaded; oldest first */
    struct outbox_share *shares;
    size_t share_count;
    struct outbox_progress progress;
};

struct outbox_copier {
    uint64_t id; /* see common/wire/copier_id.h */
    uint64_t end;
    uint64_t behind_ms; /* only for the leader: since then, it stands still below a kept record */
};

enum {
    OUTBOX_FED_MAX = 256, /* `fed` takes no more streams */
    OUTBOX_COPIERS_MAX =
        4, /* for each user. A further copier replaces that user's least recent one */
    OUTBOX_KEPT_BYTES_MAX = 16 << 20, /* newer runs replace the oldest */
};

struct outbox {
    struct list targets;
    struct hash64 *index; /* the targets by log group; NULL: there has been none */
    uint64_t bytes;       /* of the outputs that wait */
    uint64_t kept_bytes;
    struct outboxes *all;
    uint64_t dropped; /* records whose targets were removed */
    /* By log group: the offset after the newest output or dead letter there. NULL: none. */
    struct ranges *fed;
    struct outbox_copier *copiers; /* the one that has advanced last comes last */
    unsigned copier_count;
};

void outbox_init(struct outbox *self, struct outboxes *all);
void outbox_clear(struct outbox *self);

/* Apply the outputs of an EntryTxn. Returns 0 or ERR_BAD_FORMAT. */
int outbox_apply_txn(struct outbox *self, uint64_t index, const struct slice *entry);
/* Apply `forwarded`, `moved` and `copiers` of an EntryAcks. Note where its dead letters went. */
void outbox_apply_forwarded(struct outbox *self, struct span entry);
/* The group was deleted. Its outputs stay. */
void outbox_forget_group(struct outbox *self, uint64_t group_id);

/* Returns NULL if there is nothing for this target. */
struct outbox_target *outbox_find(const struct outbox *self, uint64_t log_group);
/* The oldest output after the entry `index`, or the one after `output`; NULL: there is none. */
struct outbox_output *outbox_after(const struct outbox_target *target, uint64_t index);
struct outbox_output *outbox_next(const struct outbox_target *target,
                                  const struct outbox_output *output);
/* The memory of this group's outputs for the target. */
uint64_t outbox_share_bytes(const struct outbox_target *target, uint64_t group_id);

/* The lowest input that a restore may need again; UINT64_MAX: none. */
uint64_t outbox_needed_from(const struct outbox *self);
/* Something is released when the target is uploaded below this offset; UINT64_MAX: nothing waits
 * for that. */
uint64_t outbox_awaited_end(const struct outbox_target *target);
/* The copies of all mirrors have the records below this offset; UINT64_MAX: there are none. */
uint64_t outbox_copied_below(const struct outbox *self);
const struct outbox_copier *outbox_find_copier(const struct outbox *self, uint64_t id);

/* The target has answered a batch that ended with the entry `last`. Returns what to log. */
struct outbox_stored outbox_read_answer(struct span forward_ok, uint64_t last);
/* Append a Forwarded as this field of an entry. */
void outbox_append_stored(const struct outbox_target *target, const struct outbox_stored *stored,
                          uint32_t field, struct buf *out);

/* Append the fields of a StreamState. Without `has_batches`, they say only what a restore needs. */
void outbox_write(const struct outbox *self, bool has_batches, struct buf *out);
/* Replace everything by what a StreamState has. Returns 0 or ERR_BAD_FORMAT. */
int outbox_read(struct outbox *self, struct span state);

#endif
