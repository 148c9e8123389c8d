/* ids_private: structs and functions shared by the files of ids. Everyone else uses ids.h. */
#ifndef LOGD_IDS_PRIVATE_H
#define LOGD_IDS_PRIVATE_H

#include "common/base/list.h"
#include "logd/ids/ids.h"

struct bdb;
struct bdb_table;
struct ids_files;
struct spill;

struct ids_pool {
    struct logd *logd;
    struct list members; /* struct ids of all streams */
    uint64_t bytes_max;
    uint64_t memory;
    uint64_t cold_memory; /* the part of `memory` that IDs in the database need */
    uint64_t *shrunk;     /* metrics counter */
    uint64_t *duplicates;
    uint64_t *mismatches;
    struct bdb *bdb; /* NULL: not open yet */
    struct bdb_table *runs;
    struct bdb_table *blocks;
    struct ids_files *files;
    struct buf block;     /* the current block */
    struct spill *spill;  /* the run being written; NULL: none */
    struct list drops;    /* runs to be deleted */
    struct list copied;   /* runs from other nodes that do not count yet: see copy.h */
    uint64_t next_copied; /* the number of the next copied run, higher than all others */
    /* New streams number their runs from here on. Runs that are still to be deleted have lower
     * numbers. */
    uint64_t first_run;
    uint64_t put; /* IDs added since the last turn */
    bool wants_spill;
};

struct ids {
    struct ids_stream of;
    struct ids_pool *pool;
    struct list pool_link;
    struct ids_spec spec;
    struct ids_hot *hot;
    uint64_t forgotten_below; /* IDs of records below this offset are forgotten */
    uint64_t load_from;       /* recovery reads records from here on: see ids_from */
    struct list runs;         /* runs in the database: struct ids_run, oldest first */
    uint64_t next_run;
    uint64_t cold_count;
    uint64_t cold_memory;
    uint64_t cold_upto;     /* the offset after the last record whose ID is in a run */
    uint64_t evicted_below; /* IDs of records below this offset were removed from runs early */
    /* IDs of records below this offset must be written to the database; 0: none */
    uint64_t keep_target;
    uint64_t files_below; /* the same for files.h */
    struct list files_link;
    uint64_t start_us; /* IDs are expired if their window began at this time or earlier */
    uint64_t now_us;   /* time of the last ids_expire */
    uint64_t settled_end;
    uint64_t counted;     /* how much of the pool's memory was counted for this stream */
    uint64_t shrunk;      /* IDs forgotten early */
    uint64_t shrunk_told; /* how many of these were reported in events */
    uint64_t told_ms;
    uint64_t full_told_ms;
    uint64_t forgotten;        /* IDs forgotten by the last applied entry */
    uint64_t cold_forgotten;   /* IDs removed from runs by request, since the start */
    struct buf forgotten_rows; /* as CopiedIds.forgotten, oldest first */
    bool has_salt;             /* it has got IDs from a mirror */
    struct uuid salt;
};

/* Is the memory limit exceeded, so that IDs must be written to the database? */
bool ids_pool_is_over(const struct ids_pool *self);
/* Get the ID that expires next. Returns false if there is none. */
bool ids_oldest(struct ids *self, struct ids_entry *ret_entry);
/* IDs whose window began at this time or before are expired. */
uint64_t ids_window_start(const struct ids *self, uint64_t ts_us);

#endif
