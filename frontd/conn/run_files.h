/* run_files: the files in the run directory that tell other programs where a listener is. */
#ifndef FRONTD_CONN_RUN_FILES_H
#define FRONTD_CONN_RUN_FILES_H

#include "common/run/address.h"

#include "frontd/base/frontd.h"

struct run_files {
    const struct frontd *frontd;
    char prefix[24]; /* of the names' endings: "nats."; "" for native clients */
};

/* Does another frontd of this node listen at this port? */
bool run_files_share_port(const struct run_files *self, uint64_t port);
/* Write the address for clients on this host, or the port. Programs wait for the port before they
 * connect. Both return 0 or an error. */
int run_files_write_address(const struct run_files *self, const union address *address);
int run_files_write_port(const struct run_files *self, unsigned port);
void run_files_remove(const struct run_files *self);

#endif
