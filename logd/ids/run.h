/* ids_run: a run of message IDs, and its format in the database.
 *
 *   table idruns   log group, run (8 bytes each, big-endian), part (4)
 *                  -> part 0: the head; parts from 1 on: the filter in pieces
 *   table ids      log group, run, block
 *                  -> entries of 40 bytes: key, payload hash, offset, time (little-endian)
 *   head           little-endian: version 1 (1 byte), state (1), bits (1), zero (5), count (8),
 *                  upto (8), filter bytes (8), then the array of IDS_RUN_STEPS + 1 steps, each
 *                  with offset (8) and time (8)
 *   state          0 being written, 1 complete, 2 being deleted, 3 copied (see copy.h)
 *
 * To change the format, raise the version. Then either delete runs of another version when they are
 * loaded (the journal still has their IDs), or keep their reader in a file of its own. */
#ifndef LOGD_IDS_RUN_H
#define LOGD_IDS_RUN_H

#include "logd/ids/private.h"

enum {
    IDS_RUN_KEY_SIZE = 20,
    IDS_BLOCK_ENTRY_SIZE = 40,
    IDS_RUN_STEPS = 64,
};

/* A run is divided into 64 steps, in the order in which the IDs came. steps[0] has the lowest
 * offset and time. From steps[1] on, each has the highest ones up to the end of a step. */
struct ids_step {
    uint64_t offset;
    uint64_t ts_us;
};

enum ids_run_state { IDS_RUN_WRITING, IDS_RUN_COMPLETE, IDS_RUN_DELETING, IDS_RUN_COPIED };

struct ids_run {
    struct list link;   /* member of ids.runs, oldest first, or of ids_pool.copied */
    uint64_t log_group; /* only for copied runs */
    uint64_t number;
    unsigned bits; /* the run has 2^bits blocks */
    uint64_t count;
    uint64_t upto; /* the offset after the last record of this run */
    bool has_file; /* that is up to date: see files.h */
    unsigned gone; /* number of expired steps */
    struct ids_step steps[IDS_RUN_STEPS + 1];
    uint8_t *filter;
    size_t filter_bytes;
};

struct span ids_run_key(uint8_t key[IDS_RUN_KEY_SIZE], uint64_t log_group, uint64_t run,
                        uint32_t part);
uint32_t ids_block_of(const struct ids_key *key, unsigned bits);
void ids_block_append(struct buf *block, const struct ids_entry *entry);
/* Take the first entry. Returns false if no whole one is left. */
bool ids_block_next(struct span *block, struct ids_entry *ret_entry);
size_t ids_filter_bytes(uint64_t ids);
void ids_filter_add(uint8_t *filter, size_t bytes, const struct ids_key *key);
/* The filter is stored in this many pieces. */
uint32_t ids_filter_pieces(const struct ids_run *run);
struct span ids_filter_piece(const struct ids_run *run, uint32_t piece);
void ids_head_encode(const struct ids_run *run, enum ids_run_state state, struct buf *out);
/* Returns false if the head is not valid. */
bool ids_head_decode(struct span head, struct ids_run *run, enum ids_run_state *ret_state);
uint64_t ids_run_alive(const struct ids_run *run);
void ids_run_free(struct ids_run *run);

/* A run as rows (copy.c). The functions return 0 or an error of the database. */
uint32_t ids_run_parts(const struct ids_run *run);
int ids_row_append(struct ids *ids, const struct ids_run *run, uint32_t part, struct buf *out);
/* Store all rows of one run as a complete run, without loading it. May return ERR_BAD_FORMAT. */
int ids_rows_restore(struct ids_pool *pool, uint64_t log_group, uint64_t number, struct span rows);

/* Add a complete run to its stream. */
void ids_run_add(struct ids *ids, struct ids_run *run);
/* Remove a run from its stream; it is deleted from the database in later turns. */
void ids_run_drop(struct ids *ids, struct ids_run *run);
/* Free a run that belongs to no stream, and delete it from the database in later turns. */
void ids_run_discard(struct ids_pool *pool, uint64_t log_group, struct ids_run *run);
/* If a run of this stream is being written, give it up. */
void ids_spill_cancel(struct ids *ids);

#endif
