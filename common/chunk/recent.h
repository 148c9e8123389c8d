/* recent: an object in the store with the recent changes of many streams, so that one request
 * serves them all. Pure.
 *
 * It has one part for each stream: the stream's state, and its records since the part before it. A
 * part is encrypted with the stream's key. That key is only in the stream's heads (stream_head.h):
 * without them, nobody can read the part.
 *
 * The parts that one leader writes form a series. It begins with the first record that is in no
 * object of the stream (object.h), so it needs no other series. */
#ifndef COMMON_CHUNK_RECENT_H
#define COMMON_CHUNK_RECENT_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/span.h"
#include "common/base/uuid.h"
#include "common/chunk/chunk.h"
#include "common/chunk/object.h"
#include "common/wire/view.h"

#define RECENT_FOLDER "r/"

enum { RECENT_CONTENT_BYTES_MAX = 16 << 20 }; /* of a part, before compression */

/* r/<disk>/<time>-<random>.rgr, hexadecimal. `disk`: that of the node that writes it. */
void recent_name(const struct uuid *disk, uint64_t now_us, char ret_name[CHUNK_OBJECT_NAME_BYTES]);
/* Read the ID and the time in such a name, or in that of a head. `ending`: ".rgr" or ".rgh".
 * Returns false for any other name. */
bool recent_parse_name(struct span name, const char *ending, struct uuid *ret_id,
                       uint64_t *ret_time_us);

/* What a head or a part says about a stream. */
struct recent_state {
    uint64_t repairs;
    uint64_t history;    /* random for each repair; 0: none, or not known */
    uint64_t last_ts_us; /* time of the last record */
    uint64_t applied_index;
    uint64_t saved_us; /* when it was made; 0: by an earlier release */
    /* The records from `first` on and before `end` are in no object of the stream. A part has them,
     * except those that are in earlier parts. */
    uint64_t first;
    uint64_t end;
};

/* The `history` of an encoded EntryConfig. */
uint64_t recent_history(struct span config);
/* From an encoded StateContent. Returns 0 or ERR_BAD_FORMAT. */
int recent_state_read(struct span content, struct recent_state *ret_state);
/* Does no repair lie between them? Their numbers of repairs do not tell: an old copy of the disks
 * counts from its own number on. */
bool recent_is_same_history(const struct recent_state *self, const struct recent_state *other);
/* The wall clock decides only between states with the same entries, and between those of two
 * repairs. After a data directory was set back without a repair, its states are newer as soon as
 * the stream has a new record. */
bool recent_is_newer(const struct recent_state *self, const struct recent_state *other);
/* Is the part useless beside this head of its stream? */
bool recent_is_replaced(const struct recent_state *part, const struct recent_state *head);

struct recent_part {
    struct uuid stream;
    uint64_t series;
    struct recent_state state;
    struct span stored; /* the whole part, as it is in an object; not needed for writing */
};

/* --- writing --- */

/* Append `count` records that have the same time, or a blank, to the records of a part. */
void recent_put_batch(struct buf *records, uint64_t ts_us, uint32_t count, struct span batch);
/* Append a part to an object. `state` is a StateContent. Returns 0, ERR_TOO_LARGE, ERR_NO_MEMORY,
 * or ERR_CORRUPT: what was written could not be read back. */
int recent_put_part(struct buf *object, const struct recent_part *part, const uint8_t *key,
                    struct span state, struct span records);
/* Append a part of another object. */
void recent_copy_part(struct buf *object, const struct recent_part *part);
/* End an object that has so many parts. */
void recent_put_end(struct buf *object, uint64_t count);

/* --- reading --- */

/* Set `rest` to the object, and the other fields to zero. */
struct recent_reader {
    struct span rest;
    struct view_list parts;
    bool has_begun;
    bool is_damaged; /* after the last part: some were left out */
};
/* Read the next part that is intact. Returns false if there is none. */
bool recent_next(struct recent_reader *self, struct recent_part *ret_part);
bool recent_is_whole(struct span object);
/* May a newer release have written it? It is well formed, but has a field that is not known, or a
 * part with the right checksum that cannot be read. */
bool recent_has_newer_format(struct span object);
/* Read a part from its `stored` bytes. Returns 0 or ERR_CORRUPT. */
int recent_part_read(struct span stored, struct recent_part *ret_part);

/* Decrypt a part. `content` is overwritten with a RecentContent. Returns 0, ERR_NO_MEMORY, or
 * ERR_CORRUPT: it is forged, or the key is another one. */
int recent_open(const struct recent_part *part, const uint8_t *key, struct buf *content);
/* Read the next batch of a RecentContent. *batch is the one before it; at first it is zeroed,
 * except for `base`, which is the part's first offset. Returns false at the end. */
bool recent_batch_next(struct view_list *rest, struct chunk_batch *batch);

#endif
