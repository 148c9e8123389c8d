/* amqp_export: see the header. amqp_import.c must accept all that it makes. */
#include "common/gateways/amqp_export.h"

#include "common/base/name.h"
#include "common/gateways/amqp_json.h"
#include "common/gateways/amqp_names.h"
#include "common/gateways/amqp_queue.h"

/* "/" always leads to a user's own namespace, but other users would misunderstand that name for any
 * namespace but the default one. */
void amqp_export_vhost_name(struct buf *out, struct span namespace_, struct span home)
{
    if (span_is(namespace_, NAME_NAMESPACE) && span_equal(namespace_, home)) {
        buf_append_text(out, "/");
    } else {
        amqp_name_decode(out, namespace_, span_of(""));
    }
}

json_t *amqp_export_vhost(struct span vhost, struct span settings)
{
    const char *type = amqp_default_type_is_quorum(settings) ? "quorum" : "classic";
    return json_pack("{so ss s{ss s[] ss}}", "name", value_of_text(vhost), "default_queue_type",
                     type, "metadata", "description", "", "tags", "default_queue_type", type);
}

json_t *amqp_export_policy(struct span vhost, const struct amqp_policy *policy,
                           bool is_for_definitions)
{
    json_t *item =
        json_pack("{so so so sI}", "pattern", value_of_text(policy->pattern), "apply-to",
                  value_of_text(policy->apply_to), "definition", value_of_table(policy->definition),
                  "priority", (json_int_t) policy->priority);
    if (policy->is_operators && is_for_definitions) {
        item = json_pack("{ss so}", "component", "operator_policy", "value", item);
    }
    value_set(item, "vhost", value_of_text(vhost));
    value_set(item, "name", value_of_text(policy->name));
    return item;
}

json_t *amqp_export_queue(struct span vhost, const struct amqp_declared *queue)
{
    const char *type = amqp_queue_is_quorum(queue) ? "quorum" : "classic";
    json_t *arguments = value_of_table(queue->arguments);
    value_set(arguments, "x-queue-type", json_string(type));
    return json_pack("{so so ss sb sb so}", "name", value_of_text(queue->name), "vhost",
                     value_of_text(vhost), "type", type, "durable", queue->is_durable,
                     "auto_delete", queue->is_auto_delete, "arguments", arguments);
}

json_t *amqp_export_exchange(struct span vhost, const struct amqp_declared *exchange)
{
    return json_pack("{so so so sb sb sb so}", "name", value_of_text(exchange->name), "vhost",
                     value_of_text(vhost), "type", value_of_text(exchange->type), "durable",
                     exchange->is_durable, "auto_delete", exchange->is_auto_delete, "internal",
                     exchange->is_internal, "arguments", value_of_table(exchange->arguments));
}

json_t *amqp_export_destination(struct span vhost, struct span name, bool is_exchange)
{
    return json_pack("{so so ss}", "vhost", value_of_text(vhost), "destination",
                     value_of_text(name), "destination_type", is_exchange ? "exchange" : "queue");
}

json_t *amqp_export_binding(json_t *destination, const struct amqp_binding *binding)
{
    json_t *item = json_copy(destination);
    value_set(item, "source", value_of_text(binding->source));
    value_set(item, "routing_key", value_of_text(binding->key));
    value_set(item, "arguments", value_of_table(binding->arguments));
    return item;
}
