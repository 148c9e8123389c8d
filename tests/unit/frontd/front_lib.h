/* front_lib: a real frontd in its own process, between clients and fakes of raftd and logd, which
 * run in the test. Functions that wait also run the fakes. */
#ifndef TESTS_UNIT_FRONTD_FRONT_LIB_H
#define TESTS_UNIT_FRONTD_FRONT_LIB_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "common/base/buf.h"
#include "common/bus/bus.h"
#include "common/tls/authority.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/log.pb-c.h"
#include "common/wire/stamp.h"

struct front;

/* --- fakes --- */

/* A request that a fake has left to the test. */
struct fake_request {
    uint16_t type;
    uint64_t ticket;
    size_t body_size;
    bool expires;
    struct stamp stamp;
    uint64_t number; /* of a publish */
};

struct fake {
    struct front *front;
    const char *name;
    struct bus *bus;       /* NULL: not running */
    struct bus_link *link; /* the link to frontd */
    unsigned ups;
    bool is_manual; /* the test answers the requests that change something */
    struct fake_request asked[32];
    unsigned asked_count;
};

/* The messages that logd received: the last one of each kind, and requests that are still open. */
struct logd_seen {
    unsigned publishes;
    uint64_t publish_group;
    struct buf publish_meta;
    struct buf publish_body;
    size_t publish_sizes[256]; /* the sizes of the publishes' bodies, in order */
    uint64_t tickets[64];      /* the open publishes, if hold_publishes is set */
    unsigned ticket_count;
    unsigned attaches;
    uint64_t consumer;
    uint64_t attach_messages;
    uint64_t attach_bytes;
    uint64_t attach_group_id;
    bool attach_ephemeral;
    uint32_t attach_priority;
    char attach_group[64];
    uint64_t consumers[16]; /* the first consumers that attached, in order */
    unsigned detaches;
    bool detach_drain;
    uint64_t detach_drain_ms;
    uint64_t detach_return_ms;
    uint64_t detach_ticket; /* the open Detach of a consumer that drains */
    bool detach_count_failed;
    unsigned acks;
    unsigned acks_oneway;
    uint64_t credit_messages; /* the sums of all BUS_LOG_CREDIT messages */
    uint64_t credit_bytes;
    unsigned reads;
    uint64_t read_max_bytes;
    uint32_t read_packed_codecs;
    uint64_t purge_ticket; /* the open Purge, if hold_purges is set */
};

struct front {
    pid_t pid; /* 0: ended */
    const char *run_dir;
    uint16_t port;
    struct loop *loop;
    struct fake raftd;
    struct fake logd;
    /* raftd's catalogue */
    struct buf streams; /* CatalogChanges fields */
    uint64_t revision;
    uint32_t level; /* 0: level 6 */
    uint64_t next_log_group;
    uint64_t next_group_id;
    bool late_changes;           /* answer Ensure before sending the change */
    char namespace_[64];         /* the namespace in the last Ensure or Delete */
    struct authority *authority; /* signs frontd's certificates; NULL: raftd refuses to */
    unsigned signs;
    unsigned revisions_asked;
    /* logd */
    struct logd_seen seen;
    uint64_t window_bytes; /* used by the next logd's bus; 0: the default */
    uint32_t window_messages;
    bool hold_credit;      /* logd returns no credit */
    bool hold_publishes;   /* leave publishes without an answer */
    bool hold_purges;      /* leave purges without an answer */
    bool hold_seen;        /* with is_manual: leave BUS_LOG_SEEN to the test, too */
    int publish_error;     /* answer publishes with this error */
    uint64_t member_token; /* with it, consumers can return to their members */
    uint64_t next_offset;
    uint32_t read_records; /* number of records in the answer to Read */
    uint64_t stored_bytes; /* of each namespace that frontd asks about */
};

/* Start frontd with these settings ("key=value", ends with NULL; may be NULL), and wait until it
 * listens. "descriptors=N" is not a setting: it limits the file descriptors of the process. */
void front_open(struct front *front, const char *const *sets);
/* Like front_open, with both fakes, a stream "orders" (log group 1024) and its group "billing"
 * (1). */
void front_open_node(struct front *front, const char *const *sets);
/* Stop frontd, and check that it ends without an error. */
void front_close(struct front *front);
/* Wait until frontd ends. Returns its exit code, or 128 + the signal that killed it. */
int front_wait_exit(struct front *front);
/* The first returns the resident memory of frontd, the second all memory that it has mapped. */
uint64_t front_rss_bytes(const struct front *front);
uint64_t front_mapped_bytes(const struct front *front);

void fake_start(struct front *front, struct fake *fake, const char *name);
void fake_stop(struct fake *fake);
/* Send an event to frontd. Waits for credit. */
void fake_event(struct fake *fake, uint16_t type, uint64_t subject, struct span meta,
                struct span body);
/* Set the cluster's level, and send the change if frontd watches the catalogue. */
void front_set_level(struct front *front, uint32_t level);
/* Add a stream to the catalogue, and send the change if frontd watches it. */
void front_add_stream(struct front *front, const char *name);
/* Give the stream "orders" three replicas. */
void front_replicate(struct front *front);
void front_add_stream_with_dedup(struct front *front, const char *name);
void front_add_group(struct front *front, uint64_t log_group, const char *name);
void front_add_exchange(struct front *front, const char *namespace_, const char *name);
/* Set the users. `table` is an encoded UserTable. */
void front_set_users(struct front *front, struct span table);
/* Answer the publishes that were left open. */
void front_release_publishes(struct front *front);

/* Answer the open Detach. */
void front_end_drain(struct front *front);

/* Run one turn of the loop. */
void front_turn(struct front *front);
#define FRONT_UNTIL(front, fact)                                                                   \
    while (!(fact)) {                                                                              \
        front_turn(front);                                                                         \
    }

/* How often frontd's log has this text. A thread writes the log, so a line may follow an answer. */
size_t front_count_in_log(const struct front *front, const char *part);
/* The same, once the log has the text. */
size_t front_wait_for_log(struct front *front, const char *part);

/* --- clients --- */

struct client {
    struct front *front;
    int fd;
    struct buf in;
    bool ended;
    bool mute; /* the client does not answer Ping */
};

/* Connect, without Hello. */
void client_connect(struct client *client, struct front *front);
/* Connect and send Hello. */
void client_open(struct client *client, struct front *front);
void client_close(struct client *client);
/* For TEST_WITH: call front_open_node and client_open, and close both at the end. */
void client_begin(struct client *client);
void client_end(struct client *client);
void client_send_bytes(struct client *client, struct span bytes);
/* Send a frame; `body` may be NULL for an empty one. */
void client_send(struct client *client, uint32_t channel, uint64_t corr, uint32_t field,
                 const void *body);
/* Read the bytes that have arrived. */
void client_poll(struct client *client);
/* Returns the next frame except Ping, or NULL if the connection has ended. Release it with
 * SCAN_FREE. */
Railgun__Frame *client_recv(struct client *client);
/* Returns the next frame, which must be of this type. Release it with SCAN_FREE. */
Railgun__Frame *client_expect(struct client *client, uint32_t field, uint64_t corr);
void client_expect_error(struct client *client, uint64_t corr, unsigned code);
void client_expect_end(struct client *client);

/* Publish `count` records of `size` bytes. */
void client_publish(struct client *client, const char *stream, uint64_t corr, unsigned count,
                    size_t size);
void client_consume(struct client *client, uint32_t channel, uint64_t corr, const char *group,
                    uint64_t messages, uint64_t bytes);
/* Fill a batch with `count` records of `size` bytes. */
void batch_fill(struct buf *batch, unsigned count, size_t size);

#endif
