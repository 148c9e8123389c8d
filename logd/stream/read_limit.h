/* read_limit: decides how fast older records may be read, by how long publishes wait.
 *
 * While little is read, it learns their usual wait. After a period in which they have waited much
 * longer, the limit is half of what was read. After any other period it grows, until there is none.
 * If readers are not the cause, the longer wait becomes the usual one. */
#ifndef LOGD_STREAM_READ_LIMIT_H
#define LOGD_STREAM_READ_LIMIT_H

#include <stdbool.h>
#include <stdint.h>

enum {
    READ_LIMIT_PERIOD_MS = 50, /* at least */
    READ_LIMIT_MIN = 8 << 10,  /* bytes in a millisecond */
    READ_LIMIT_NONE = 16 << 20,
};

struct read_period {
    uint64_t began_ms;
    uint64_t publishes;
    uint64_t waited_us; /* the sum */
    uint64_t new_bytes;
    uint64_t read_bytes;
};

struct read_limit {
    uint64_t bytes_per_ms; /* from READ_LIMIT_MIN to READ_LIMIT_NONE */
    uint64_t new_per_ms;   /* the limit is at least half of it */
    uint64_t usual_us;
    uint64_t slack_us; /* a publish may wait so much longer than usual */
    bool is_busy;      /* publishes follow each other without a pause */
    struct read_period period;
};

void read_limit_init(struct read_limit *self);
/* Call this before noting a publish, and before using the limit. */
void read_limit_advance(struct read_limit *self, uint64_t now_ms);
void read_limit_note_publish(struct read_limit *self, uint64_t waited_us);
void read_limit_note_new(struct read_limit *self, uint64_t bytes);
void read_limit_note_read(struct read_limit *self, uint64_t bytes);
/* How much may be read at once, so that a publish behind it is not late. */
uint64_t read_limit_burst(const struct read_limit *self);
/* Over how much time the sealing of so many bytes should be spread. On a busy node, sealing is only
 * a little faster than new records come. */
uint64_t read_limit_seal_ms(const struct read_limit *self, uint64_t bytes);

#endif
