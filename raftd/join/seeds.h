/* seeds: the nodes that cluster.seeds names, and what they say about themselves. From that an empty
 * node decides what to do. */
#ifndef RAFTD_JOIN_SEEDS_H
#define RAFTD_JOIN_SEEDS_H

#include <stdbool.h>

#include "common/base/buf.h"
#include "common/run/loop.h"
#include "common/wire/cluster.h"
#include "raftd/join/secret.h"

enum { SEEDS_MAX = 15, SEEDS_PROBLEM_SIZE = 80 };

/* Some empty nodes: their keys in ascending order. */
struct seeds_seen {
    uint8_t keys[SEEDS_MAX + 1][CLUSTER_KEY_SIZE];
    size_t count;
};

struct seed {
    char host[CLUSTER_HOST_SIZE];
    uint16_t port;                    /* its cluster port; 0: `host` is the name of an SRV record */
    char problem[SEEDS_PROBLEM_SIZE]; /* why it did not answer; "": it has answered */
    struct uuid cluster;              /* its cluster; nil: it is empty */
    uint8_t public_key[CLUSTER_KEY_SIZE]; /* key of the node, if it is empty */
    struct seeds_seen sees;               /* the empty nodes that it sees, and itself */
};

struct seeds {
    struct seed items[SEEDS_MAX];
    size_t count;
};

/* Read "HOST, HOST:PORT, [IPv6]:PORT, srv:NAME". Returns 0 or ERR_BAD_FORMAT. */
int seeds_read(const char *text, uint16_t port, struct seeds *ret_seeds);

/* --- asking --- */

struct seeds_round;
typedef void seeds_fn(void *ud, const struct seeds *seeds);
/* Ask all of them, in a thread. `done` is called once, in a later turn; the round is then freed.
 * `secret` NULL: only replace SRV records by their hosts. Returns NULL if the system refused. */
struct seeds_round *seeds_ask(struct loop *loop, const struct seeds *seeds,
                              const struct secret *secret, seeds_fn *done, void *ud);
/* Stop asking: `done` is not called any more. Waits for the seed that is being asked, for at most
 * some seconds, or longer if the name server is silent. Sets the pointer to NULL; accepts NULL. */
void seeds_cancel(struct seeds_round **self);

/* --- deciding --- */

enum seeds_advice {
    SEEDS_WAIT,  /* `reason` says for whom */
    SEEDS_JOIN,  /* some are in a cluster, all in the same one */
    SEEDS_FOUND, /* all are empty, and this node founds the cluster */
};
/* The empty nodes that have answered, and the node with the key `own`. */
void seeds_see(const struct seeds *self, const uint8_t own[CLUSTER_KEY_SIZE],
               struct seeds_seen *ret_view);
/* What should the empty node with the key `own` do? */
enum seeds_advice seeds_advise(const struct seeds *self, const uint8_t own[CLUSTER_KEY_SIZE],
                               size_t expect, struct buf *reason);
/* The same for an empty node that knows that its cluster exists, and so never founds one. `cluster`
 * is its ID, or nil if only `signs` tell of it. Seeds in other clusters get a problem. */
enum seeds_advice seeds_advise_return(struct seeds *self, const struct uuid *cluster,
                                      const char *signs, struct buf *reason);
/* For a member of the cluster `own`: append to `problem` which other cluster there is, if any.
 * Returns true if the member is the one in the wrong cluster. That is decided by `wanted`, which is
 * cluster.id. If that is nil, only a cluster with more seeds than any other is the right one. */
bool seeds_judge_member(const struct seeds *self, const struct uuid *own, const struct uuid *wanted,
                        struct buf *problem);

#endif
