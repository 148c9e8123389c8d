/* pub: publishes lines. Used by `adminctl pub` and `adminctl stream import`. */
#ifndef ADMINCTL_MESSAGES_PUB_H
#define ADMINCTL_MESSAGES_PUB_H

#include <stdatomic.h>
#include <stdbool.h>

#include "common/base/buf.h"
#include "common/base/name.h"
#include "common/base/span.h"

#include "adminctl/base/ctl.h"
#include "adminctl/base/partitions.h"
#include "adminctl/records/lines.h"
#include "adminctl/records/record_json.h"
#include "adminctl/base/progress.h"

enum { PUB_BATCH_LINES = 8192, PUB_BATCH_BYTES = 1 << 20 };

struct pub {
    struct ctl *ctl;
    const char *stream;
    /* Only if the records are spread over a topic. pub_turn_to then changes `stream`. */
    const char *topic;
    bool is_placed_by_server; /* without pub_turn_to */
    uint32_t partitions;
    uint32_t partition;
    bool has_turned;
    bool is_spread; /* over more than one partition so far */
    char partition_name[NAME_SIZE_MAX + 1];
    char address[PARTITIONS_ADDRESS_SIZE];
    bool is_brief;              /* say in one line that all is stored */
    struct rg_message template; /* key and headers of every record */
    const char *id;             /* pattern of IDs: see pub_id_append; NULL: no IDs */
    const char *source;         /* what errors call the input; NULL: standard input */
    bool is_one;                /* the input is one record, so errors name no line */
    bool is_json;               /* each line is a record: see record_json.h; only in an import */
    bool sets_timers;           /* see pub_timers.h */
    uint8_t priority;           /* of the timers' runs */
    bool once;                  /* store each line exactly once */
    /* With `once`: it takes all records that a stream can have. Others may publish at the same time;
     * if the outcome of a batch is unknown and they did, publishing ends. */
    bool is_import;
    uint64_t skip; /* number of lines at the beginning to leave out */
    /* the key at the beginning of a line ends with this; empty: lines have no keys */
    struct span key_delimiter;
    struct progress progress;
    /* At the end, every line that was read is counted in exactly one of these fields: */
    uint64_t published; /* stored */
    uint64_t unknown;
    uint64_t failed; /* records that are certainly not stored */
    uint64_t untried;

    uint64_t lines;       /* number of lines that were read */
    uint64_t stored_line; /* with `once`: the last line that is stored */
    uint64_t answered;    /* lines published in the background that were answered */
    uint64_t duplicates;  /* lines in `published` that the stream already had */
    uint64_t first_offset;
    uint64_t last_offset;
    uint64_t repeated; /* batches sent again because of --once */
    /* The first line that failed; 0: none. */
    uint64_t failed_line;
    _Atomic int error;
    char detail[400]; /* details of the error; may be empty */
};

/* Record that `count` lines from `line` on were not stored, or that their outcome is unknown
 * (RG_ERR_TIMEOUT). `detail` may be NULL. */
void pub_note_failure(struct pub *self, uint64_t line, uint64_t count, int error,
                      const char *detail);

/* Record that the next line cannot be read. `error` is the result of lines_next. */
void pub_note_unread(struct pub *self, int error);

/* Warn if the input had a byte order mark, or the line ends of Windows. */
void pub_note_encoding(const struct pub *self, const struct lines *lines);

/* Make a record from a line, without its ID. Borrows the line. */
struct rg_message pub_message(const struct pub *self, struct span line);

/* Publish to this partition of self->topic from now on. */
void pub_turn_to(struct pub *self, uint32_t partition);

/* Note the partition of a record that frontd has placed. Returns the record's offset. */
uint64_t pub_note_place(struct pub *self, uint64_t position);
/* The library's name for the stream or partition that gets records. Valid until the next call. */
const char *pub_address(struct pub *self);

/* Append the ID for a line. In the pattern, {n} stands for the line's number from 1 on, {hash} for
 * 32 hex digits of its content, {line} for the line itself. */
void pub_id_append(struct buf *out, const char *pattern, uint64_t number, struct span line);
/* Returns NULL, or what is wrong with the pattern. */
const char *pub_id_problem(const char *pattern);
/* Does the pattern give the same text for all lines? */
bool pub_id_is_fixed(const char *pattern);

/* A batch of lines. Zeroed: empty. */
struct pub_batch {
    struct rg_message messages[PUB_BATCH_LINES];
    size_t ends[2 * PUB_BATCH_LINES]; /* ends of each line and of its ID in `text` */
    size_t count;
    uint64_t numbers[PUB_BATCH_LINES]; /* of the lines: empty ones in JSON are left out */
    struct buf text;
    uint32_t partitions[PUB_BATCH_LINES]; /* in a topic */
    /* An import has these in the place of `messages`: */
    struct record_json_room room;
    struct buf records;
    size_t starts[PUB_BATCH_LINES + 1];
    /* The first line after the batch is no record, and this is why. NULL: no such line. */
    const char *problem;
    char problem_text[RECORD_JSON_PROBLEM_SIZE];
    size_t dropped;        /* lines that were read after that one */
    bool joins_partitions; /* the user was told */
};

/* Some lines of a batch. */
struct pub_lines {
    const struct rg_message *messages;
    struct span records; /* in an import */
    size_t count;
    uint64_t line; /* the number of the first one */
};

/* Publish the lines and note the results.
 * Returns 0. On an error the whole batch was refused: nothing is stored or noted. */
typedef int pub_send_fn(struct pub *self, void *ud, const struct pub_lines *some);

/* Publish batch after batch, until the end or the first failure. If a batch is refused as a whole,
 * publish its lines one by one, so that those before the faulty one are stored. */
void pub_batches(struct pub *self, struct lines *lines, size_t lines_max, pub_send_fn *send,
                 void *ud);

/* Put all lines into one batch, and wait for the end of the input. Returns 0, an error of
 * lines_next, or ERR_TOO_LARGE if there are more than PUB_BATCH_LINES, or too many bytes. */
int pub_batch_fill_all(struct pub_batch *self, struct pub *pub, struct lines *lines);
void pub_batch_destroy(struct pub_batch **self);

/* The lines of a batch: `most`, or fewer with a low rate, so that they do not come in bursts. */
size_t pub_lines_at_once(const struct pub *self, size_t most);

/* Open the source of lines; NULL or "-": standard input. Returns 0, or an exit code after printing
 * the error. Close it with pub_close. */
int pub_open(const char *path, struct lines *lines);
void pub_close(struct lines *lines);

/* Connect, publish all lines and print the counts. Returns an exit code after printing errors. */
int pub_run(struct pub *self, const struct rg_expect *expect, struct lines *lines);

/* Connect, and append all lines to the template's key, or none, if that key's newest record has the
 * offset `if_offset`. Returns an exit code after printing the result. */
int pub_append(struct pub *self, struct lines *lines, uint64_t if_offset);

/* Publish the batches in order: the first one must be stored as `expect` says, each later one
 * directly after the previous one. */
void pub_in_order(struct pub *self, struct lines *lines, const struct rg_expect *expect);

#endif
