/* amqp_import: plans the requests that give one vhost the queues, exchanges, bindings and policies
 * of its definitions. What cannot be translated is no error: it goes to definitions_refuse. An
 * EnsureAll fails with VERSION_CONFLICT if a client has changed its object since it was read. */
#ifndef COMMON_GATEWAYS_AMQP_IMPORT_H
#define COMMON_GATEWAYS_AMQP_IMPORT_H

#include "common/gateways/amqp_definitions.h"
#include "common/gateways/amqp_policy.h"

/* What the vhost's namespace has now. `kind` is a Kind of client.proto, and all names are native
 * ones. The functions return 0, or any other number, which ends the plan. */
struct import_store {
    /* Append the spec of a stream, of an exchange, or of a queue's group, and set its version. Do
     * neither if it does not exist. */
    int (*find)(void *ud, uint32_t kind, const char *name, struct buf *spec, uint64_t *version);
    /* Append the names of all streams or exchanges, each with a newline. */
    int (*list)(void *ud, uint32_t kind, struct buf *names);
    void *ud;
    uint64_t revision; /* of the catalogue, from before anything was read */
};

/* `name` is a member of file->by_vhost. `removed_policy` names a policy to delete, or is NULL.
 * All arguments are borrowed. */
struct import_vhost *import_vhost_new(struct definitions *file, const char *name,
                                      struct import_store store,
                                      const struct amqp_policy *removed_policy);
/* Plan the policies, or one more queue or exchange. Returns 0, or a result of the store. */
int import_vhost_step(struct import_vhost *self);
bool import_vhost_is_planned(const struct import_vhost *self);
void import_vhost_destroy(struct import_vhost **self); /* accepts NULL */

/* Can a dry run check this planned EnsureAll? Not if it only adds further bindings to an object,
 * which an earlier request may have to create. */
bool import_can_be_tried(struct span ensure_all);

#endif
