/* fake: replaces what consumer groups depend on: one stream with records of FAKE_RECORD bytes, a
 * log that commits on request, and links that record what is sent. */
#ifndef TESTS_UNIT_LOGD_CONSUMERS_FAKE_H
#define TESTS_UNIT_LOGD_CONSUMERS_FAKE_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/bus/bus.h"
#include "logd/base/events.h"
#include "logd/consumers/groups.h"
#include "logd/base/logd.h"
#include "logd/stream/lead.h"
#include "logd/stream/stream.h"

enum { FAKE_RECORD = 100, FAKE_SENT_MAX = 16384, FAKE_LOG_MAX = 4096, FAKE_GROUP = 77 };

struct bus_link {
    uint64_t id;
    bool is_full; /* sending fails with ERR_AGAIN */
};

/* A sent message: an event on a link, or a reply (link NULL) to a ticket. */
struct fake_sent {
    const struct bus_link *link;
    uint64_t ticket;
    uint16_t type;
    uint64_t subject;
    int status;
    struct buf meta;
    size_t body_size;
};

struct fake_entry {
    uint8_t kind;
    struct buf payload;
};

struct stream {
    struct groups *groups;
    uint64_t first;
    uint64_t next;
    uint64_t corrupt_first; /* the first damaged offset; 0: none */
    uint64_t corrupt_last;
    uint64_t large; /* an offset whose record has 10,000 bytes; 0: none */
    unsigned reads;
    bool is_gone;
    bool is_on_hold;
    bool was_handed_over;
    bool has_keys; /* the key of a record is "k.OFFSET.x" */
    bool is_away;  /* only the object store has the records, and does not answer */
};

#define FAKE_REAL_MS UINT64_C(1700000000000)
enum { FAKE_EVENT_TYPES = 32, FAKE_SOON_MS = 1000 };

struct fake {
    unsigned events[FAKE_EVENT_TYPES]; /* the number of reported events of each type */
    struct event event;                /* the last event; its spans may be invalid */
    struct stream stream;
    struct members *members;
    struct metrics *metrics;
    struct fake_sent *sent;
    size_t sent_count;
    size_t sent_seen; /* how many fake_next has returned */
    struct fake_entry *log;
    size_t log_count;
    size_t applied;
    uint64_t expired_group; /* the group whose deletion was requested from the catalogue */
    bool is_catalog_away;   /* the catalogue cannot be reached */
    int propose_error;      /* the error of proposals; 0: they are accepted */
    unsigned ticks;         /* how often a group was told the time */
    bool is_dirty;
    uint64_t now_ms;
    uint64_t flush_at;
    uint64_t ticket_last;
};
extern struct fake fake; /* one per test process */

/* The number of log entries, without those that only record deliveries. */
size_t fake_entries(void);
void fake_start(void);
/* Restart like after kill -9: only the log remains. Replays its first `entries` entries. */
void fake_restart(size_t entries);
void fake_stop(void);
/* End the turn: deliver and flush if something has changed or is due. */
void fake_turn(void);
/* Commit and apply all proposals, until there are no new ones. */
void fake_settle(void);

/* Returns the next message that was sent, or NULL. */
const struct fake_sent *fake_next(void);

/* Make a request or event as the bus delivers it. */
struct bus_message fake_message(uint16_t type, uint64_t subject, struct span meta, bool is_request);

/* Decode a request about the stream, and pass it to its handler. */
void fake_request(struct bus_link *link, struct bus_message *message);
uint64_t fake_number(struct span meta, uint32_t field);
struct span fake_bytes(struct span meta, uint32_t field);
uint64_t fake_counter(const char *name);

#endif
