/* link: a connection to a server, with or without TLS. No call takes longer than allowed. */
#ifndef TIERD_CACHE_LINK_H
#define TIERD_CACHE_LINK_H

#include "common/base/buf.h"

enum { LINK_MS_MAX = 250 };

struct link;

/* When calls that begin now have to end, in the time of the monotonic clock. */
uint64_t link_deadline_ms(void);

struct link_options {
    const char *url;     /* http://HOST:PORT, or https:// for TLS; no HTTP is spoken */
    const char *ca_file; /* "": the authorities of the system */
    uint64_t deadline_ms;
};

/* Returns 0, or ERR_TIER_UNAVAILABLE; then `problem` says why. */
int link_open(const struct link_options *options, struct buf *problem, struct link **ret_link);
void link_close(struct link **self); /* accepts NULL */

/* The next calls give up at this time. They return 0, or ERR_TIMEOUT or ERR_CLOSED; close the link
 * then. */
void link_set_deadline(struct link *self, uint64_t monotonic_ms);
int link_send(struct link *self, struct span bytes);
/* Append what has arrived: at least one byte, at most `size`. */
int link_receive(struct link *self, size_t size, struct buf *out);

#endif
