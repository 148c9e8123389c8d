/* jet_check: refuses invalid configurations as nats-server does. No I/O.
 *
 * nats-server also refuses settings that only have no effect, or that it cannot update. Earlier
 * releases have accepted those, so they stay valid. */
#ifndef COMMON_GATEWAYS_JET_CHECK_H
#define COMMON_GATEWAYS_JET_CHECK_H

#include "common/gateways/jet_message.h"

/* Names are as shown. */
struct jet_check {
    struct span name;
    struct span json; /* the configuration */
    /* Only for a consumer: */
    struct span limits; /* the consumer_limits of its stream */
    struct span old;    /* its GroupSpec; empty: it is new */
    bool is_update;
    bool is_pedantic;
    /* The result: */
    enum jet_refusal refusal;
    struct buf *hint;
};
/* Also reads the normal form into `config`. */
void jet_check_stream(struct jet_check *self, struct jet_object *config);
/* Also appends the configuration with the defaults of `limits` to the empty buffer `out`. */
void jet_check_group(struct jet_check *self, struct buf *out);

#endif
