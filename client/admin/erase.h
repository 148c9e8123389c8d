/* erase: the two halves of rg_stream_erase, for a program that must not block for long, such as the
 * Python library. Not part of the public API. Errors are noted for rg_last_error. */
#ifndef CLIENT_ADMIN_ERASE_H
#define CLIENT_ADMIN_ERASE_H

#include "client/railgun.h"

struct erase_outcome {
    uint64_t removed; /* also set after an error */
    uint64_t number;
};
/* Remove the records, and begin the erasure. `hurries`: the caller will wait. */
int erase_send(struct rg_client *client, const char *stream, const struct rg_remove *what,
               bool hurries, struct erase_outcome *ret_outcome);
/* Returns 0 if the erasure is done, RG_ERR_AGAIN if it runs, RG_ERR_TIMEOUT if it is overdue. */
int erase_check(struct rg_client *client, const char *stream, uint64_t number);

#endif
