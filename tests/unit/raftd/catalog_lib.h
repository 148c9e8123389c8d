/* catalog_lib: encodes commands for the tests of the catalogue. */
#ifndef TESTS_UNIT_RAFTD_CATALOG_LIB_H
#define TESTS_UNIT_RAFTD_CATALOG_LIB_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/rand.h"
#include "raftd/catalog/catalog.h"

/* Each function appends an encoded CatalogCommand. */
/* `drained`: as in ClusterCommand */
void command_drain(struct buf *out, uint32_t node, uint64_t drained);
void command_bootstrap(struct buf *out, uint8_t cluster);
void command_level(struct buf *out, uint32_t level);
void command_ensure_stream(struct buf *out, const char *name, uint64_t version,
                           const char *description, uint8_t id);
void command_ensure_group(struct buf *out, const char *stream, const char *group, uint64_t version,
                          uint32_t max_in_flight);
void command_ensure_exchange(struct buf *out, const char *namespace_, const char *name,
                             uint64_t version, uint64_t max_topics);
void command_delete_stream(struct buf *out, const char *name);
/* Delete at this time, with a grace period (24 h unless configured otherwise). */
void command_delete_stream_at(struct buf *out, const char *name, uint64_t now_us);
void command_undelete(struct buf *out, const char *name, const struct uuid *id); /* NULL: any */
void command_reap(struct buf *out, uint64_t log_group, uint64_t now_us);
void command_lost(struct buf *out, uint64_t log_group, uint64_t group_id);
/* Lock a field of the group, or of the stream if `group` is NULL. */
void command_lock(struct buf *out, const char *stream, const char *group, const char *path,
                  bool unlock);
void command_delete_group(struct buf *out, const char *stream, const char *group);
void command_delete_exchange(struct buf *out, const char *namespace_, const char *name);

/* Put a node with this number, or remove it. */
void command_node(struct buf *out, uint32_t node, bool put);
void command_token(struct buf *out, uint64_t id, uint32_t uses, uint64_t expires_us);
/* Add a node whose public key consists of the byte `key`. */
void command_join(struct buf *out, uint8_t key, uint64_t token, uint64_t now_us);

/* The n-th command of a random sequence; n = 1 is the bootstrap. There are few names, so that
 * commands affect each other. */
void command_random(struct prng *prng, uint64_t n, struct buf *out);

/* Apply the next command. Returns the error in its outcome. */
int apply(struct catalog *catalog, const struct buf *command);

/* The deleted stream with this name, or NULL. */
const struct catalog_stream *find_deleted(const struct catalog *catalog, const char *name);
const struct catalog_stream *find_stream(const struct catalog *catalog, const char *name);
const struct catalog_group *find_group(const struct catalog *catalog, const char *stream,
                                       const char *group);

const struct catalog_exchange *find_exchange(const struct catalog *catalog, const char *namespace_,
                                             const char *name);

/* A hash of the whole state. */
uint64_t catalog_digest(const struct catalog *self);

/* Find the field with this path. Returns false if there is none. */
bool spec_field_find(enum spec_kind kind, const char *path, unsigned *ret_field);

/* A new catalogue that has applied its first command. */
struct catalog *catalog_bootstrapped(void);

/* Like apply, and empty the buffer. */
int apply_and_reset(struct catalog *catalog, struct buf *command);

/* Put a node whose disk ID consists of the byte `disk`. */
void put_disk(struct catalog *catalog, uint32_t number, uint8_t disk);

#endif
