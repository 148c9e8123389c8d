/* jet_seal: a sealed JetStream stream takes no records and loses none, through any protocol. */
#ifndef COMMON_GATEWAYS_JET_SEAL_H
#define COMMON_GATEWAYS_JET_SEAL_H

#include "common/gateways/jet_config.h"

#define JET_STREAM_IS_SEALED "the stream is sealed"

/* `spec` is a StreamSpec. Most have no JetStream configuration to parse. */
static inline bool jet_is_sealed(struct span spec)
{
    return gateway_setting(GATEWAY_STREAM, spec, JET_SETTING_CONFIG).size != 0 &&
           jet_traits_of(spec).is_sealed;
}

#endif
