/* amqp_vhost: the streams that must move to another site together, so that routing goes on. */
#ifndef COMMON_GATEWAYS_AMQP_VHOST_H
#define COMMON_GATEWAYS_AMQP_VHOST_H

#include "common/gateways/amqp_names.h"
#include "common/gateways/amqp_queue.h"
#include "common/wire/client.view.h"

/* A mirror's remark that begins with this concerns all these streams, and no others. */
#define AMQP_VHOST_LACKS "routing would be incomplete: "

/* Is this a lasting queue, a bound stream, or the relay's? The item is from a List with counts. */
static inline bool amqp_vhost_has(const struct list_item_view *item)
{
    struct stream_spec_view spec = stream_spec_view(item->spec);
    return !spec.transient &&
           (spec.queue || spec.bindings.size != 0 || amqp_is_relay(item->name, spec.gateway));
}

#endif
