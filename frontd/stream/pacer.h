/* pacer: keeps the queues behind frontd short. The bus, logd, the journal and the links between
 * nodes all work in order, so a publish waits for whatever was sent before it. Therefore each
 * *path*, such as a logd, gets only an allowance of publishes (allowance.h). The others wait here,
 * where clients take turns.
 *
 * - A light publish, whose client has little open, goes at once.
 * - A client's publishes on one path stay in order. So do those to a stream whose path changes.
 * - While the oldest publish of a path is overdue, nothing waits here for that path.
 *
 * It has no clock and does no I/O. */
#ifndef FRONTD_STREAM_PACER_H
#define FRONTD_STREAM_PACER_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/list.h"

enum {
    PACER_NO_PATH = 0,
    PACER_LOCAL_PATH = 1, /* the only one that involves no other node */
};

struct pacer;
struct pacer_path;

/* One publish. The caller owns it, and keeps it until pacer_end. */
struct paced {
    uint64_t client;
    uint64_t stream;
    uint64_t bytes;        /* its work for logd, as a size; not 0 */
    uint64_t memory_bytes; /* while it waits; not 0 */
    bool is_light;
    /* The pacer's own: */
    struct pacer_path *path;
    struct list link; /* in its client's line, then in the path's flight */
    uint64_t sent_us;
    uint64_t flight_bytes; /* under way when it was sent, with itself; 0: it does not count */
};

/* Sends a publish that has waited. Of this header, it may call only pacer_end. */
typedef void pacer_send_fn(struct paced *publish);

struct pacer *pacer_new(pacer_send_fn *send);
void pacer_destroy(struct pacer **self); /* all publishes must have ended */

/* Returns true if the caller sends the publish now, and false if it waits. Earlier ones may be sent
 * meanwhile. With PACER_NO_PATH, it never waits. */
bool pacer_add(struct pacer *self, struct paced *publish, uint64_t path_key, uint64_t now_us,
               uint64_t wall_us);
/* A publish that was sent has its outcome. */
void pacer_end(struct paced *publish, bool is_stored, uint64_t now_us);
/* A logd says that another frontd has light clients. */
void pacer_note_shared(struct pacer *self, uint64_t now_us);
/* Send what may go. Call it after pacer_end, and regularly while publishes wait. */
void pacer_run(struct pacer *self, uint64_t now_us);
/* Send at least the client's publishes to this stream now; 0: to all streams. */
void pacer_flush(struct pacer *self, uint64_t client, uint64_t stream, uint64_t now_us);
uint64_t pacer_waiting_bytes(const struct pacer *self);

#endif
