/* spec_gateway: the gateways' state (common/gateways/gateway_state.h) in a decision. */
#ifndef RAFTD_SPEC_GATEWAY_H
#define RAFTD_SPEC_GATEWAY_H

#include "raftd/spec/ensure.h"

/* Decide like spec_mirror_decide, but count the gateways' labels of old levels as fields. The
 * object's next change then stores them as fields. `level` is that of the catalogue. */
void spec_gateway_decide(uint32_t level, const struct ensure_request *request,
                         const struct spec *stream, const struct spec *current, uint64_t version,
                         uint64_t locked, struct ensure_decision *ret_decision);

#endif
