/* admission: makes this machine a node of a cluster. It shows a join token to the cluster, and
 * stores the identity that it gets. Until then, it stores only the new node's key. */
#ifndef COMMON_DAEMON_ADMISSION_H
#define COMMON_DAEMON_ADMISSION_H

#include "common/base/buf.h"
#include "common/daemon/invitation.h"

/* Ask the nodes in the token, one after the other, to admit this machine, and write
 * DATA_DIR/node-key. `advertise`: the address for other nodes; "": the one from which the cluster
 * is reached. `machine`: a valid cluster.machine, or "". Blocks for up to a minute.
 *
 * Returns 0; ERR_CLOSED if nobody listens; ERR_TIMEOUT if this token gets no answer; ERR_NO_QUORUM:
 * try again later; or another error of the cluster, such as ERR_DENIED or ERR_QUOTA. `place` is the
 * address that the result is about. If it is empty, the error is about DATA_DIR. */
int admission_ask(const char *data_dir, const struct invitation *invitation, uint16_t cluster_port,
                  const char *advertise, const char *machine, struct buf *place);

/* Why a cluster did not admit this machine. If it is full or too old, or if the machine's address
 * is taken, also what to do. */
const char *admission_reason(int error);

/* The public key that this machine will have when it joins. The first call makes it, later calls
 * return the same one. Returns 0 or an error. */
int admission_key(const char *data_dir, uint8_t ret_public[CLUSTER_KEY_SIZE]);

/* Does `host` listen at `port`? If so, *ret_ours is the local address of the connection, where
 * other nodes can reach us. Blocks for some seconds. Returns 0 or errno. @thread any */
int admission_reach(const char *host, uint16_t port, char ret_ours[CLUSTER_HOST_SIZE]);

/* The cluster of the data in this directory, as text. "": there is none. */
void admission_owner(const char *data_dir, char ret_cluster[UUID_TEXT_SIZE]);
/* Has this data directory of raftd no node yet? */
bool admission_is_new(const char *data_dir);

#endif
