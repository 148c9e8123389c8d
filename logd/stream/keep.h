/* keep: a work queue keeps the messages that it has moved to other streams until its copies are
 * safe. Streams are copied at independent moments, so a copy could otherwise have such a message
 * neither in its source nor in its target. Copies never wait for this, so cycles cannot deadlock.
 *
 * A kept record is hidden like any finished one (removal.h). Only the entry that removes it is put
 * off, for as long as the outbox needs it (outbox_needed_from):
 *
 *   object store  until the target has uploaded the message. Before that, a restore sets the group
 *                 back (common/wire/rewind.h)
 *   mirror        until its copy has the record. The copy removes the record only when the target's
 *                 copy has the message (copier/needs.h)
 *   files         while a series of backups lasts (common/wire/series.h)
 *
 * Keeping gives way if the disk is full and nothing is uploaded, and for a mirror that has stopped.
 * A copier is then told that records may be gone, and takes more care (copier/needs.h).
 * All of this is in the leader's memory, and needs level 7. */
#ifndef LOGD_STREAM_KEEP_H
#define LOGD_STREAM_KEEP_H

#include "common/wire/client.view.h"
#include "common/wire/offset_set.h"
#include "common/wire/series.h"
#include "logd/records/outbox.h"

struct stream;

/* Zeroed: there is none. */
struct keep_series {
    uint64_t until_ms;
    uint64_t began_us;       /* by the wall clock */
    uint64_t index;          /* later entries have only moves of the series */
    uint64_t file_end;       /* as `keep_from` in common/wire/series.h */
    struct offset_set moved; /* the part of keep.moved that files need */
    struct ranges *inputs;   /* by group ID: the lowest one that it has moved; NULL: none */
    struct ranges *fed;      /* outbox.fed after the moves up to `index`; NULL: not yet */
};

struct keep {
    struct offset_set moved; /* these are kept when they are finished */
    struct offset_set kept;  /* hidden, and not due yet */
    struct buf marks;        /* an EntryAcks with those that are not proposed yet */
    struct keep_series series;
    bool is_shown;       /* for a copier or a removal: kept records do not count as hidden */
    uint64_t unkept_end; /* moved records below this offset may be gone */
    uint64_t look_at_ms;
    uint64_t needed_from; /* for the store, at the last look */
    /* Since when; 0: not now. */
    uint64_t full_ms;   /* the disk is full, and records are kept */
    uint64_t stuck_ms;  /* the same, and needed_from stands still */
    uint64_t ending_ms; /* the queue waits for its deletion */
};

/* The stream's state, which is created if there is none yet. Most streams never need it. */
struct keep *keep_of(struct stream *stream);
/* The same for reading: a zeroed state if there is none. */
const struct keep *keep_seen(const struct stream *stream);

/* --- call these before the entry that finishes the messages is proposed --- */

/* This group is moving the messages from `first` to `last`. */
void keep_note_inputs(struct stream *stream, uint64_t group_id, uint64_t first, uint64_t last);
/* Say where messages of this group have arrived. A transaction's outputs need no such call. */
void keep_note_arrival(struct stream *stream, uint64_t group_id, const struct moved_view *moved);
/* Propose those notes. Returns 0 or an error of stream_propose_control. */
int keep_log_arrivals(struct stream *stream);

/* --- for those that remove records --- */

/* These records have just been hidden. Add them to `kept`, or else to `due`. */
void keep_sort(struct stream *stream, uint64_t first, uint64_t last, struct offset_set *due);
/* The records up to `last` are finished. Returns up to where they may be trimmed, and hides the
 * others. */
uint64_t keep_from_trim(struct stream *stream, uint64_t last);
/* The stream's first offset has risen. */
void keep_trim(struct stream *stream);
/* Call it in the leader's turn. Adds to `due` what need not be kept any longer. */
void keep_turn(struct stream *stream, struct offset_set *due);
/* While they are shown, reads and searches also find the kept records. */
void keep_show(struct stream *stream, bool shows);
/* The queue has ended. Must its deletion wait, because the store may lack its dead letters? */
bool keep_delays_end(struct stream *stream);

/* --- for copies --- */

/* A copier has said where its copy ends. */
void keep_note_copier(struct stream *stream, const struct copier_view *copier);
/* Returns ReadOk.unkept_end for a read that begins at `from`. It is UINT64_MAX if a record is gone
 * whose output is still on its way: no copy can have that message yet. */
uint64_t keep_unkept_end(struct stream *stream, uint64_t from);
/* A backup has asked to join its series. `index` is the newest entry that may move messages. With
 * `is_logged`, a new leader continues the series. Returns false until those moves have arrived. */
bool keep_join_series(struct stream *stream, enum series_question question, uint64_t index,
                      bool is_logged);
/* Append SourceState.removed, as SERIES_LIST asks. */
void keep_list_series(struct stream *stream, uint64_t from, size_t bytes_max, struct buf *state);
/* Should the targets upload their changes now? */
bool keep_is_urgent(const struct stream *stream);
/* The number of kept records and runs. */
uint64_t keep_count(const struct stream *stream);
/* Append StreamState.kept. */
void keep_save(const struct stream *stream, struct buf *state);

void keep_release(struct stream *stream);

#endif
