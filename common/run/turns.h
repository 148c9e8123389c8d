/* turns: measures the turns of a thread's event loop, and finds the job that made one long. All
 * clients of a daemon wait while a turn lasts. Code that may take long names its job:
 *
 *     TURN_JOB("saving the database");
 *
 * The name holds until the block ends, except in blocks that name a job of their own. This costs a
 * few nanoseconds, and does nothing in a thread that is not measured. */
#ifndef COMMON_RUN_TURNS_H
#define COMMON_RUN_TURNS_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/span.h"

struct turn_job {
    const char *what;  /* a literal that an operator understands; NULL: the job has no name */
    uint16_t bus_type; /* of the message that is handled; 0: none */
    uint64_t stream;   /* its log group; 0: none */
};

/* The arguments are the members of a struct turn_job. */
#define TURN_JOB(...)                                                                              \
    __attribute__((cleanup(turn_job_resume), unused)) const struct turn_job outer_job =            \
        turn_job_begin((struct turn_job){.what = __VA_ARGS__})
struct turn_job turn_job_begin(struct turn_job job); /* returns the job that it interrupts */
void turn_job_resume(const struct turn_job *job);
/* From now on, the present job works for this stream. */
void turn_job_set_stream(uint64_t log_group);

/* A turn that has ended. */
struct turn {
    uint64_t elapsed_us;
    uint64_t processor_us; /* may include a millisecond of earlier turns */
    struct turn_job job;   /* the longest; with a stream only if that took most of its time */
    struct span stream_path;
};

struct turns_options {
    uint64_t (*now_us)(void);
    uint64_t (*coarse_us)(void);    /* read for every job */
    uint64_t (*processor_us)(void); /* read at most once a millisecond */
    /* Gets every turn of a millisecond or more, and some shorter ones. */
    void (*on_turn)(void *ud, const struct turn *turn);
    void *ud;
};

/* Measure the calling thread until turns_stop. */
void turns_start(const struct turns_options *options);
void turns_stop(void);
/* `path_of` returns an empty span for an unknown stream. */
typedef struct span turns_path_fn(void *ud, uint64_t log_group);
void turns_name_streams(turns_path_fn *path_of, void *ud);

/* For the loop. */
void turns_begin(uint64_t now_us);
void turns_end(void);

#endif
