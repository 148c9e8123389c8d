/* company: knows whether this process has several consumers. If so, any of them may cause a crash,
 * and their groups must not blame a suspect merely for being at work (logd/group/suspects.h). */
#ifndef CLIENT_CONSUME_COMPANY_H
#define CLIENT_CONSUME_COMPANY_H

#include <stdbool.h>

#include "common/base/list.h"

struct rg_consumer;

/* Part of struct rg_consumer. */
struct company {
    struct list of_process;
    /* Extend.among_others. It stays set, because the other consumer may just have failed and
     * closed. The client's lock guards it. */
    bool has_others;
};

/* Call both without a client's lock. */
void company_join(struct rg_consumer *self);
void company_leave(struct rg_consumer *self);

#endif
