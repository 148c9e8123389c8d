/* exchange_show: see the header. Asks nobody. */
#include "common/gateways/exchange_show.h"

#include "common/base/json.h"
#include "common/gateways/amqp_names.h"
#include "common/gateways/amqp_show.h"

static struct amqp_shown shown_of(const Railgun__ExchangeInfo *info)
{
    struct amqp_shown shown = {.native = info->name};
    if (info->spec != NULL) {
        shown.gateway = info->spec->gateway;
        shown.bindings = info->spec->bindings;
    }
    return shown;
}

static void put_counters(struct output *out, const Railgun__ExchangeInfo *info)
{
    output_number(out, "frontds", info->frontds);
    output_number(out, "routerds", info->routerds);
    output_number(out, "subscriptions", info->subscriptions);
    output_number(out, "matchers", info->matchers);
    output_number(out, "live_topics", info->live_topics);
    output_number(out, "published", info->published);
    output_number(out, "unmatched", info->unmatched);
    output_number(out, "refused", info->refused);
    output_number(out, "matched", info->matched);
    output_number(out, "delivered", info->delivered);
    output_number(out, "dropped", info->dropped);
    output_number(out, "queued", info->queued);
    output_number(out, "requests", info->requests);
}

bool exchange_show(struct output *out, const Railgun__ExchangeInfo *info, bool is_short)
{
    LOCAL_BUF(name);
    const struct amqp_shown shown = shown_of(info);
    amqp_show_name(&name, &shown);
    output_text(out, "name", is_short ? buf_span(&name) : span_or_empty(info->name));
    output_number(out, "version", info->version);
    output_text(out, "description",
                span_or_empty(info->spec != NULL ? info->spec->description : NULL));
    output_text(out, "created", span_of(info->created_us != 0 ? TIME_TEXT(info->created_us) : ""));
    if (info->silent_nodes != 0) {
        output_number(out, "silent_nodes", info->silent_nodes);
    }
    amqp_show_traffic(out, info);
    put_counters(out, info);
    output_list(out, "groups");
    for (size_t i = 0; i < info->n_groups; i++) {
        output_object(out, NULL);
        output_text(out, "name", span_or_empty(info->groups[i]->name));
        output_number(out, "members", info->groups[i]->members);
        output_flag(out, "sticky_by_key", info->groups[i]->sticky_by_key);
        output_end(out);
    }
    output_end(out);
    (is_short ? amqp_show_fields : amqp_show)(out, &shown);
    return amqp_show_type(&shown).size != 0;
}

static struct span put_source(struct buf *out, const Railgun__ExchangeInfo *info)
{
    amqp_name_decode(out, span_or_empty(info->name), span_or_empty(shown_of(info).gateway));
    return buf_span(out);
}

const char *exchange_show_bound_to(const Railgun__ExchangeInfo *info, struct buf *room)
{
    struct span source = put_source(room, info);
    return utf8_is_valid(source) && strlen(buf_text(room)) == source.size ? buf_text(room) : NULL;
}

size_t exchange_show_destination(struct output *out, const Railgun__ExchangeInfo *info,
                                 const Railgun__ListItem *item, bool is_exchange)
{
    LOCAL_BUF(source);
    const struct amqp_shown destination = amqp_shown_of(item->name, item->spec);
    return amqp_show_bindings_from(out, &destination, is_exchange, put_source(&source, info));
}
