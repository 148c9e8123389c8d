/* binding, policy: the lists of AMQP's bindings and policies. */
#include "common/gateways/amqp_binding.h"
#include "common/gateways/amqp_names.h"
#include "common/gateways/amqp_policy.h"
#include "common/gateways/amqp_text.h"

#include "adminctl/amqp/topology.h"
#include "adminctl/base/command.h"
#include "adminctl/base/listing.h"

struct rows {
    const struct ctl *ctl;
    struct output *out;
};

static int print_rows(struct ctl *ctl, int (*add)(struct ctl *ctl, void *ud))
{
    struct rows rows = {ctl, report_list(ctl)};
    int result = listing_each_namespace(ctl, add, &rows);
    if (result != 0) {
        output_discard(&rows.out);
        return result;
    }
    return report_end(&rows.out);
}

/* Add a table of AMQP in the syntax of amqp_text.h. */
static void put_table(struct output *out, const char *name, struct span table)
{
    LOCAL_BUF(text);
    amqp_text_put_table(&text, table);
    output_text(out, name, buf_span(&text));
}

/* --- bindings --- */

static const char *given_source;
static const char *given_destination;
static const struct option_spec binding_ls_specs[] = {
    {"source", 0, OPTION_TEXT, &given_source, "NAME", "only the bindings from this exchange"},
    {"destination", 0, OPTION_TEXT, &given_destination, "NAME",
     "only the bindings to this queue, stream or exchange"},
};

static void add_bindings_of(void *ud, const struct amqp_shown *object, bool is_exchange)
{
    const struct rows *self = ud;
    LOCAL_BUF(name);
    LOCAL_BUF(room);
    struct span lines = span_or_empty(object->bindings);
    amqp_show_name(&name, object);
    if (given_destination != NULL && !span_is(buf_span(&name), given_destination) &&
        strcmp(object->native, given_destination) != 0) {
        return;
    }
    const char *kind = object->is_queue ? "queue" : "stream";
    for (struct amqp_binding binding; amqp_binding_next(&lines, &room, &binding);) {
        if (given_source == NULL || span_is(binding.source, given_source)) {
            output_object(self->out, NULL);
            output_text(self->out, "source", binding.source);
            output_text(self->out, "destination", buf_span(&name));
            output_text(self->out, "kind", span_of(is_exchange ? "exchange" : kind));
            output_text(self->out, "key", binding.key);
            put_table(self->out, "arguments", binding.arguments);
            listing_end_row(self->ctl, self->out);
        }
    }
}

/* The destination may be given by its AMQP name or by its native name. So only the beginning that
 * both would share can narrow the lists. */
static int add_bindings(struct ctl *ctl, void *ud)
{
    LOCAL_BUF(prefix);
    struct span given = span_or_empty(given_destination);
    if (given.size != 0) {
        amqp_name_encode(&prefix, given);
    }
    while (!span_begins_with(given, buf_span(&prefix))) {
        prefix.size--;
    }
    return topology_walk(ctl, buf_text(&prefix), given_source, add_bindings_of, ud);
}

static int binding_ls(struct ctl *ctl)
{
    listing_set_form(ctl, "source destination kind key arguments:?");
    return print_rows(ctl, add_bindings);
}

/* --- policies --- */

static int add_policies(struct ctl *ctl, void *ud)
{
    const struct rows *self = ud;
    LOCAL_BUF(settings);
    LOCAL_BUF(room);
    int result = topology_settings(ctl, &settings);
    struct span rest = buf_span(&settings);
    for (struct amqp_policy policy; amqp_policy_next(&rest, &room, &policy);) {
        output_object(self->out, NULL);
        output_text(self->out, "name", policy.name);
        output_text(self->out, "kind", span_of(policy.is_operators ? "operator" : "user"));
        output_text(self->out, "pattern", policy.pattern);
        output_text(self->out, "apply_to", policy.apply_to);
        output_real(self->out, "priority", (double) policy.priority, 0);
        put_table(self->out, "definition", policy.definition);
        listing_end_row(ctl, self->out);
    }
    return result;
}

static int policy_ls(struct ctl *ctl)
{
    return print_rows(ctl, add_policies);
}

const struct command binding_commands[] = {
    {.usage = "adminctl binding VERB ...", .summary = "list the bindings of AMQP's exchanges"},
    {.usage = "adminctl binding ls [--source NAME] [--destination NAME]",
     .summary = "list bindings",
     .help = "List the bindings from AMQP's exchanges to queues, streams and other exchanges. The "
             "default exchange is not listed: it routes to each queue by the queue's name.",
     OPTIONS(binding_ls_specs),
     .more_options = listing_namespaces_option,
     .run = binding_ls},
    {.usage = "adminctl policy VERB ...", .summary = "list the policies for AMQP's queues"},
    {.usage = "adminctl policy ls",
     .summary = "list policies",
     .help = "List RabbitMQ's policies and operator policies. To change them, use `amqp import` or "
             "RabbitMQ's management API.",
     .more_options = listing_namespaces_option,
     .run = policy_ls},
    {0},
};
