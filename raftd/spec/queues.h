/* spec_queues: the rules for queues, and for the settings by which gateways route messages. */
#ifndef RAFTD_SPEC_QUEUES_H
#define RAFTD_SPEC_QUEUES_H

#include "raftd/spec/ensure.h"

/* Is this the group with which the stream ends? */
bool spec_is_queues_group(const struct spec *stream, struct span group);
/* Why these settings do not go together; NULL: they do. */
const char *spec_queues_problem(const struct spec *self);
size_t spec_bindings_size(const struct spec *self);
/* Why the request's BindingChange is malformed; NULL: it is not, or there is none. */
const char *spec_binding_change_problem(const struct ensure_request *request);
/* Is the request only about routes? Such a change needs no new version, because versions belong to
 * the object's owner. */
bool spec_only_routes(const struct ensure_request *request, const struct spec *current);

#endif
