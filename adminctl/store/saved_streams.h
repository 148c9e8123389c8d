/* saved_streams: reads the newest state of a stream (common/chunk/stream_head.h) from the object
 * store. Unless said otherwise, functions return 0, or an exit code after printing the error. */
#ifndef ADMINCTL_STORE_SAVED_STREAMS_H
#define ADMINCTL_STORE_SAVED_STREAMS_H

#include "common/chunk/recents.h"
#include "common/chunk/saved_objects.h"
#include "common/chunk/saved_set.h"
#include "common/wire/client.pb-c.h"

#include "adminctl/backup/manifest.h"

struct lost_entry;

enum { LOST_HEADS = 3 }; /* of a stream, that are tried */

struct lost_folder { /* the states of one stream */
    struct uuid id;
    uint64_t oldest_us;
    char heads[LOST_HEADS][CHUNK_OBJECT_NAME_BYTES]; /* the newest first; may be of a relative */
};

struct lost_folders {
    struct lost_folder *items; /* in the order of their IDs */
    size_t count;
};
/* List all of them. The caller frees `items`. */
int lost_list_folders(struct ctl *ctl, struct lost_folders *ret_folders);
/* The index of the first one that has this ID, or a higher one. */
size_t lost_folder_from(const struct lost_folders *self, const struct uuid *id);

/* Only of a table of timers (saved_timers.h). */
struct lost_timers {
    struct buf state;       /* its newest StreamState */
    uint64_t trimmed_below; /* if an older state is used: the first offset of the newest, */
    uint64_t known_below;   /* and the end of the older one */
    uint64_t changes;       /* since the older one: each may have cost a run */
    uint64_t not_uploaded;  /* records of its stream, of which only the table knows */
    uint64_t waiting;       /* right after the restore, */
    bool is_counted;        /* if that is known */
    bool lacks_runs;        /* the store may have neither some timers nor their runs */
};

/* Zeroed is empty. */
struct lost_stream {
    char *path;           /* with the namespace */
    uint64_t time_us;     /* when the state was saved; 0: the store has none */
    bool is_older;        /* its newest state is damaged, so this is the one before it */
    bool is_forked;       /* a state that was saved later lacks changes that this one has */
    struct uuid cluster;  /* that has saved it; nil: the state has format 2 */
    uint64_t log_group;   /* in that cluster */
    struct backup backup; /* next_offset: the store has the records below it */
    uint64_t *group_ids;  /* of the groups in the state */
    struct buf outbox;    /* the fields of its StreamState that are about moves (saved_moves.h) */
    struct uuid sender;   /* its ID in the targets of its outputs */
    bool is_whole;        /* the store has its records up to the end of its state */
    bool is_read;         /* its records in the store were found, so next_offset is exact */
    bool is_open;         /* it was restored before, and everybody can use it */
    uint64_t end;         /* where it ends in this cluster; 0: it does not exist here */
    uint64_t end_us;      /* no record that it gets from the store is later */
    struct uuid id;       /* in this cluster */
    uint64_t missing;     /* newer records that were not uploaded */
    uint64_t holes;       /* records before next_offset that the store has lost */
    struct saved_set removed;
    struct lost_timers timers;
    struct saved_uploads uploads;
    struct uuid key_id;
    uint8_t wrapped_key[64];        /* with the newest master key */
    const struct lost_entry *entry; /* in a copy of the catalogue; NULL: none */
};
void lost_stream_release(struct lost_stream *self);

/* Read the newest state that is whole. `masters`: the master keys (common/chunk/key.h). *ret_error
 * is 0, ERR_CORRUPT, ERR_DENIED: it needs another master key, or ERR_TIER_UNAVAILABLE. With an
 * error, the name of the object and the reason are appended to `problem`. `recents` may be NULL. */
int lost_read_state(struct ctl *ctl, struct span masters, struct recents *recents,
                    const struct lost_folder *folder, struct lost_stream *ret_stream,
                    int *ret_error, struct buf *problem);

/* Find the dead-letter streams of its groups among `all`, the streams of its namespace. */
void lost_name_dead_streams(struct lost_stream *stream, const struct lost_stream *all,
                            size_t count);

/* saved_objects_open, which may move the stream's end. */
int lost_objects_open(struct ctl *ctl, struct span masters, struct lost_stream *stream,
                      struct saved_objects **ret_objects);

/* Visit the states in the stream's heads, the newest first, until `visit` returns true. */
int lost_look_back(struct ctl *ctl, struct span masters, struct recents *recents,
                   const struct lost_stream *stream, recents_state_fn *visit, void *ud);

/* Choose the stream's removed offsets, when it is known where its records end. */
int lost_choose_removed(struct ctl *ctl, struct span masters, struct recents *recents,
                        struct lost_stream *stream);

#endif
