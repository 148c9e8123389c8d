/* to_wire: converts arguments of public functions to the protocol's form. */
#ifndef CLIENT_BASE_TO_WIRE_H
#define CLIENT_BASE_TO_WIRE_H

#include "common/base/span.h"
#include "common/wire/client.pb-c.h"

#include "client/railgun.h"

/* protobuf-c wants char *, but does not write to it. */
char *text_of(const char *text);
/* Convert a start point to the protocol's form. */
void start_fill(struct Railgun__Start *out, struct rg_start start);
/* Set `mode` and `order`, unless the mode is RG_MODE_DEFAULT. */
void mode_fill(Railgun__GroupSpec *out, enum rg_group_mode mode);
/* Check the filter of a group (may be empty), and that the server would not ignore it. */
int filter_check(struct rg_client *client, struct span filter);

#endif
