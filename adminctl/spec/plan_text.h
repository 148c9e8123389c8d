/* plan_text: appends stored settings as the lines of a plan (planfile.h). It leaves out defaults,
 * secrets, and what only the server sets. No I/O. */
#ifndef ADMINCTL_SPEC_PLAN_TEXT_H
#define ADMINCTL_SPEC_PLAN_TEXT_H

#include "common/base/buf.h"
#include "common/wire/client.pb-c.h"

/* `usual_replicas`: what the cluster gives to new streams; 0: unknown. */
void plan_text_of_stream(struct buf *out, const Railgun__StreamSpec *spec, uint32_t usual_replicas);
void plan_text_of_group(struct buf *out, const Railgun__GroupSpec *spec);
void plan_text_of_exchange(struct buf *out, const Railgun__ExchangeSpec *spec);

#endif
