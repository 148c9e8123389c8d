/* topology: see the header. No list of streams has both a queue's declaration and its bindings, so
 * it joins two lists. */
#include "adminctl/amqp/topology.h"

#include "common/base/json.h"
#include "common/gateways/amqp_json.h"
#include "common/gateways/amqp_names.h"
#include "common/gateways/amqp_queue.h"

#include "adminctl/base/namespaces.h"
#include "adminctl/base/request.h"
#include "adminctl/spec/stored.h"

struct walk {
    topology_visit_fn *visit;
    void *ud;
    json_t *gateways; /* the field `gateway` of each queue, by its native name */
};

static int note_queue(void *ud, const Railgun__ListItem *item)
{
    const struct walk *self = ud;
    if (item->spec != NULL && item->spec->queue) {
        value_set(self->gateways, item->name, json_string_nocheck(or_empty(item->spec->gateway)));
    }
    return 0;
}

static int visit_stream(void *ud, const Railgun__ListItem *item)
{
    const struct walk *self = ud;
    struct amqp_shown stream = amqp_shown_of(item->name, item->spec);
    stream.gateway = json_string_value(json_object_get(self->gateways, item->name));
    /* A queue without a declaration was created between the two lists. */
    if (stream.is_queue ? stream.gateway != NULL : or_empty(stream.bindings)[0] != '\0') {
        self->visit(self->ud, &stream, false);
    }
    return 0;
}

static int visit_exchange(void *ud, const Railgun__ListItem *item)
{
    const struct walk *self = ud;
    if (item->spec != NULL) {
        const struct amqp_shown exchange = amqp_shown_of(item->name, item->spec);
        self->visit(self->ud, &exchange, true);
    }
    return 0;
}

int topology_walk(struct ctl *ctl, const char *prefix, const char *source, topology_visit_fn *visit,
                  void *ud)
{
    json_auto_t *gateways = json_object();
    struct walk self = {visit, ud, gateways};
    source = utf8_is_valid(span_or_empty(source)) ? source : NULL; /* List holds only text */
    Railgun__List request = {MESSAGE(list), .kind = RAILGUN__KIND__KIND_STREAM,
                             .prefix = borrowed(prefix), WITH(details, true),
                             .bound_to = borrowed(source)};
    int result = namespaces_walk(ctl, &request, "list the queues", note_queue, &self);
    if (result != 0) {
        return result;
    }
    const Railgun__List routes = {MESSAGE(list), .kind = RAILGUN__KIND__KIND_STREAM,
                                  .prefix = borrowed(prefix), WITH(routes, true),
                                  .bound_to = borrowed(source)};
    result = namespaces_walk(ctl, &routes, "list the bindings", visit_stream, &self);
    if (result != 0) {
        return result;
    }
    request.kind = RAILGUN__KIND__KIND_EXCHANGE;
    request.bound_to = NULL;
    return namespaces_walk(ctl, &request, "list the exchanges", visit_exchange, &self);
}

int topology_settings(struct ctl *ctl, struct buf *out)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, relay);
    int result = ctl_connect(ctl);
    if (result != 0) {
        return result;
    }
    result = stored_find(ctl, AMQP_RELAY_STREAM, NULL, &relay);
    struct span gateway = span_or_empty(relay != NULL ? relay->stream->spec->gateway : NULL);
    if (amqp_relay_is_marked(gateway)) {
        buf_append(out, gateway);
    }
    return result;
}
