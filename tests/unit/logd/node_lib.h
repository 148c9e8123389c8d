/* node_lib: shared by the tests of logd: a complete logd in this process. The test simulates a
 * frontd and a raftd, in the same loop and over the real bus. */
#ifndef TESTS_UNIT_LOGD_NODE_LIB_H
#define TESTS_UNIT_LOGD_NODE_LIB_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/bus/bus.h"
#include "logd/base/core.h"
#include "logd/stream/body.h"

enum { NODE_STREAM = 1024 }; /* the log group that node_start creates */
enum { NODE_CONSUMER = 9 };

struct node {
    const char *folder;
    char data_dir[400];
    uint32_t number; /* number of this node in its cluster; 0 means 1 */
    struct loop *loop;
    /* One turn of all nodes that the test runs together; NULL: there is only this one. */
    void (*turn)(void *ud);
    void *turn_ud;
    /* called for each request to raftd that is not a watch; NULL: there are none */
    void (*on_catalog)(void *turn_ud, struct node *node, const struct bus_message *message);
    struct metrics *metrics;
    struct bus *bus; /* the bus of logd */
    struct bus *front;
    struct bus *raft;
    struct bus_link *front_link; /* frontd's session with logd */
    struct bus_link *raft_link;  /* raftd's session with logd */
    struct logd_options options;
    struct logd *logd;
    /* the answers of the simulated raftd: */
    struct uuid cluster;
    uint64_t revision;
    struct buf changes; /* the snapshot that raftd sends to a new watch */
    unsigned watches;
    uint64_t watch_after; /* the revision after which logd last asked for changes */
    bool mute;            /* raftd does not answer watches */
    struct span store;    /* StoreSettings; empty: no object store is set */
    /* callbacks that were called */
    bool ready, drained, failed;
    char reason[128];
    /* how many replicas frontd was last told to be in sync, and how often that has fallen */
    size_t in_sync;
    unsigned in_sync_falls;
};

/* Call before node_start: sets small limits and creates a new folder. */
void node_init(struct node *node);
/* Start logd in this folder and wait until it is ready. The catalogue has NODE_STREAM unless
 * `changes` is set. */
void node_start(struct node *node);
void node_begin(struct node *node); /* node_init and node_start */
/* Like node_start, without waiting. Returns the result of logd_open. */
int node_open(struct node *node);
/* Stop logd like SIGTERM does. */
void node_stop(struct node *node);
void node_close(struct node *node); /* without draining */
/* Release everything that node_init created. */
void node_release(struct node *node);
void node_end(struct node *node); /* node_stop and node_release */
/* Change one bit in the journal's files. */
void node_damage(const struct node *node, uint64_t position);
/* Let small journal files be sealed at once. Call it before node_start. */
void node_seal_early(struct logd_options *options);
/* A place that the disk cannot read. Use node_read_around as `pread` of struct fs_ops, with this as
 * `ud`. */
struct node_sector {
    char file[32]; /* a part of the file's name; empty: all files have such a place */
    uint64_t position;
};
ssize_t node_read_around(void *ud, int fd, void *data, size_t size, uint64_t position);
/* Change one byte in the middle of each chunk file. */
void node_damage_chunks(const struct node *node);
/* Remove Berkeley DB's files from the folder. */
void node_remove_db(const struct node *node);

/* Run the loop until the function returns true. The test fails after some seconds. */
typedef bool node_until_fn(void *ud);
void node_run_until(struct node *node, node_until_fn *is_true, void *ud);

/* --- catalogue --- */
void catalog_stream_append(struct buf *changes, uint64_t log_group, uint64_t version,
                           struct span spec);
struct uuid catalog_stream_id(uint64_t log_group);
/* Send CatalogChanges as an event now. */
void node_send_changes(struct node *node, const struct buf *changes);
/* Begin a snapshot in `changes`, encoded as on the bus. Add its streams with
 * catalog_stream_append. */
void snapshot_begin(struct buf *changes, uint64_t revision, bool more);
/* A snapshot has level 6 unless this follows. */
void catalog_level_append(struct buf *changes, uint32_t level);

/* --- frontd --- */
struct answer {
    bool done;
    enum bus_outcome outcome;
    int status;
    struct buf meta;
    struct slice body;
};
void answer_clear(struct answer *answer);
/* Send a message. Its answer arrives while the loop runs. */
void node_send(struct node *node, uint16_t type, uint64_t subject, struct span meta,
               const struct slice *body, struct answer *answer);
/* Send a message and wait for the answer. */
void node_ask(struct node *node, uint16_t type, uint64_t subject, struct span meta,
              const struct slice *body, struct answer *answer);
void node_wait(struct node *node, struct answer *answer);

/* A batch of `count` records "prefix-<first>", "prefix-<first + 1>", ... each padded to `size`
 * bytes. */
struct slice batch_make(const char *prefix, uint64_t first, uint32_t count, size_t size);
/* Publish such a batch and wait. Returns its first offset. The test fails on an error. */
uint64_t node_publish(struct node *node, uint64_t log_group, uint64_t first, uint32_t count,
                      size_t size);
/* Read the records [from, to) of the stream like a client. Each must be "r-<offset - shift>", as
 * stored by node_publish. */
void node_check_records(struct node *node, uint64_t log_group, uint64_t from, uint64_t to,
                        uint64_t shift);
/* Like node_check_records. Returns false if the node does not lead the stream. */
bool node_find_records(struct node *node, uint64_t log_group, uint64_t from, uint64_t to,
                       uint64_t shift);
/* Check all records before `to` that the stream keeps, while a limit removes others in steps. */
void node_check_kept(struct node *node, uint64_t log_group, uint64_t to);

/* Find a field in `meta`. If it is absent, the result is 0 or an empty span. */
uint64_t meta_number(struct span meta, uint32_t field);
struct span meta_bytes(struct span meta, uint32_t field);

struct stream *node_stream(struct node *node, uint64_t log_group);

/* Conditions for node_run_until, whose `ud` is a node. */
bool node_is_ready(void *ud);
bool node_is_up(void *ud);
bool node_is_drained(void *ud);
bool node_has_failed(void *ud);

/* As `pread` of struct fs_ops: a disk on which every read fails. */
ssize_t node_read_nothing(void *ud, int fd, void *data, size_t size, uint64_t position);

/* The number of the newest journal file. */
uint64_t node_last_file(const struct node *node);

/* Publish 20 batches of 10 records to NODE_STREAM. */
void node_publish_small(struct node *node);

/* Remove the records before this offset. The test fails on an error. */
void node_purge(struct node *node, uint64_t log_group, uint64_t before);
void node_purge_all(struct node *node, uint64_t log_group);
/* Remove the records [first, last]. Returns how many were
 * there. The test fails on an error. */
uint64_t node_remove(struct node *node, uint64_t log_group, uint64_t first, uint64_t last);

/* Acknowledge a range as NODE_CONSUMER, without waiting for an answer. */
void node_ack_later(struct node *node, uint64_t first, uint64_t last);

#endif
