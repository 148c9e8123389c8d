/* spec_gateway: the gateways' state (common/gateways/gateway_state.h) in a decision. */
#ifndef RAFTD_SPEC_GATEWAY_H
#define RAFTD_SPEC_GATEWAY_H

#include "raftd/spec/ensure.h"

/* Returns 0; or ERR_UNSUPPORTED with the reason in `problem`, if the request gives one of the
 * gateways' fields below level 5. Only an older frontd passes such a request on. */
int spec_gateway_check(uint32_t level, const struct spec *wanted, struct buf *problem);

/* Names a setting of JetStream in the labels that needs level 5; NULL: there is none. */
const char *spec_gateway_new_setting(const struct spec *wanted);

/* spec_mirror_decide, with the state in the form of the level. From level 5 on, old labels count as
 * fields, and the object's next change stores them so. */
void spec_gateway_decide(uint32_t level, const struct ensure_request *request,
                         const struct spec *stream, const struct spec *current, uint64_t version,
                         uint64_t locked, struct ensure_decision *ret_decision);

#endif
