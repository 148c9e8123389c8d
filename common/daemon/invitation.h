/* invitation: the text of a join token. It says where a cluster can be joined, and contains the key
 * to expect there and the secret to send. */
#ifndef COMMON_DAEMON_INVITATION_H
#define COMMON_DAEMON_INVITATION_H

#include "common/wire/cluster.h"

enum { INVITATION_HOSTS_MAX = 4, INVITATION_TEXT_MAX = 2048 };

struct invitation {
    struct uuid cluster;
    uint8_t public_key[CLUSTER_KEY_SIZE];
    uint8_t secret[CLUSTER_KEY_SIZE];
    char hosts[INVITATION_HOSTS_MAX][CLUSTER_HOST_SIZE];
    uint16_t ports[INVITATION_HOSTS_MAX]; /* the joining port of each host */
    size_t host_count;
    bool is_open; /* the node that made it listens for clients on all addresses */
};

void invitation_write(const struct invitation *self, struct buf *out);
/* Read a token. Spaces, line breaks and quotes are ignored, because copied text may contain them.
 * Returns 0 or ERR_BAD_FORMAT. */
int invitation_read(struct span text, struct invitation *ret_invitation);

#endif
