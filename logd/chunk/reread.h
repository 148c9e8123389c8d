/* reread: reads the files with stored records one after the other, in order to find damage before
 * somebody needs the records. One call reads one file: a chunk file, or a full file of the journal.
 * After the last one, a new round begins. The file DATA_DIR/reread says where to continue.
 *
 * A file that is deleted or reused while it is read does not count as damaged. */
#ifndef LOGD_CHUNK_REREAD_H
#define LOGD_CHUNK_REREAD_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { REREAD_NAME_BYTES = 64 };

struct reread {
    int dir_fd;             /* of the data directory; borrowed */
    unsigned pause_ms;      /* after each MiB */
    atomic_bool is_stopped; /* set it to end a call soon */
    /* the file that was read last, such as "chunks/NAME"; "": a round begins */
    char file[REREAD_NAME_BYTES];
    uint64_t read_us;                 /* when; by the wall clock, as all times here */
    uint64_t ended_us;                /* the end of the last complete round; 0: never */
    uint64_t files;                   /* in this round */
    char (*queue)[REREAD_NAME_BYTES]; /* the next files, from the last listing */
    size_t queued;
    size_t taken;
    bool is_damaged;
    /* in the journal: positions before and after all damage */
    uint64_t from;
    uint64_t upto;
};

/* Continue where the last process has stopped. Set only dir_fd and pause_ms before. */
void reread_load(struct reread *self);
void reread_release(struct reread *self);
/* Read the next file. `reread` is a struct reread. Returns 0. Fits struct task.
 * @thread any, one call at a time */
int reread_next(void *reread);

#endif
