/* erasure: how far the erasures of a stream are (docs/internals/erasure.md). logd/erase does the
 * work. The fields that name an erasure have its number in the catalogue, or 0. */
#ifndef LOGD_STREAM_ERASURE_H
#define LOGD_STREAM_ERASURE_H

#include "common/base/buf.h"
#include "common/wire/client.view.h"
#include "common/wire/log.view.h"

struct stream;

struct erasure {
    /* Replicated. The leader logs three milestones of each erasure: */
    uint64_t begun;
    uint64_t index;     /* of the entry that has begun it */
    uint64_t end;       /* the stream's end at that entry */
    uint64_t ready;     /* the replicas may destroy the bytes of removed records */
    uint64_t ready_end; /* below this offset */
    uint64_t done;      /* the object store, its cache and the mirrors have finished */
    /* Saved with this replica: */
    uint64_t here; /* this disk has finished */
    /* In memory: */
    uint64_t in_round; /* the node's running round covers it */
    uint64_t
        clear_upto;     /* when the cluster's newest erasure was this one, nothing was left to do */
    struct buf copiers; /* on the leader: struct erasure_copier, for the erasure `begun` */
    bool is_awaited;    /* the running round waits until this replica has left the node */
};

struct erasure_copier {
    uint64_t id;
    uint64_t erased;
    uint64_t heard_ms;
};

/* The replicated fields, for the next entry or for a state. */
struct erasure_view erasure_fields(const struct stream *stream);
/* Propose an entry with these fields. Returns 0 or an error of removal_propose. */
int erasure_propose(struct stream *stream, struct erasure_view fields, uint64_t *ret_index);
/* Apply EntryRemove.erasure. If it has no index, this entry begins the erasure. */
void erasure_apply(struct stream *stream, uint64_t index, struct span fields);
void erasure_save(const struct stream *stream, struct buf *state);
void erasure_load(struct stream *stream, const struct stream_state_view *state);

/* Has the leader begun an erasure that it has not finished? */
bool erasure_is_open(const struct stream *stream);
/* May this replica still have records that the object store has erased already? */
bool erasure_may_lag(const struct stream *stream);
/* This disk has got older records from elsewhere, where they may not have been erased yet. */
void erasure_note_records(struct stream *stream);
/* A mirror's copier has asked for the stream's state. */
void erasure_note_copier(struct stream *stream, const struct copier_view *copier);
/* Has a copier that was heard after `since_ms` not confirmed the open erasure? */
bool erasure_awaits_copier(const struct stream *stream, uint64_t since_ms);

#endif
