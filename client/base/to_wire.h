/* to_wire: converts arguments of public functions to the protocol's form. */
#ifndef CLIENT_BASE_TO_WIRE_H
#define CLIENT_BASE_TO_WIRE_H

#include "common/wire/client.pb-c.h"
#include "common/wire/message.h"
#include "common/wire/view.h"

#include "client/railgun.h"

/* The type of this field of Frame; NULL: it is no message. */
const ProtobufCMessageDescriptor *body_type_of(uint32_t field);
/* NULL stands for the empty text. */
static inline struct span span_of_text(const char *text)
{
    return text != NULL ? span_of(text) : (struct span){0};
}
/* Convert a start point to the protocol's form. */
Railgun__Start start_of(struct rg_start start);
/* Set `mode` and `order`, unless the mode is RG_MODE_DEFAULT. */
void mode_fill(Railgun__GroupSpec *out, enum rg_group_mode mode);
/* Check the key filter of a group, which may be empty. Returns 0 or ERR_BAD_CONFIG. */
int filter_check(struct span filter);

#endif
