/* foreign: see the header. Must never make a new group of a name that is not valid. */
#include "adminctl/base/foreign.h"

#include "common/base/str.h"
#include "common/gateways/amqp_names.h"
#include "common/gateways/amqp_show.h"
#include "common/gateways/kafka_group.h"
#include "common/show/items.h"
#include "common/show/original.h"

#include "adminctl/base/held_errors.h"
#include "adminctl/base/partitions.h"
#include "adminctl/base/request.h"
#include "adminctl/base/things.h"

static bool is_for_person;
static const char *typed_group; /* a command names at most one */
static char stored_group[NAME_SIZE_MAX + 1];
static struct {
    const char *typed;
    char stored[NAME_SIZE_MAX + 1];
} amqp_names[OPTIONS_ARGUMENTS_MAX];
static size_t amqp_name_count;

static bool has_group(struct ctl *ctl, const char *topic, const char *group)
{
    LOCAL_MESSAGE(Railgun__ListOk, page);
    Railgun__List request = {MESSAGE(list),
                             WITH(kind, RAILGUN__KIND__KIND_GROUP),
                             .stream = borrowed(PARTITION_NAME(topic, 0)),
                             .prefix = borrowed(group),
                             WITH(limit, 1),
                             WITH(details, true),
                             WITH(sums, true)};
    return ctl_try_connect(ctl) && ASK_QUIETLY(ctl, &request, &page, NULL) == 0 &&
           page->n_items != 0 && strcmp(or_empty(page->items[0]->group), group) == 0;
}

static void translate(struct ctl *ctl, const char *topic, const char **group)
{
    LOCAL_BUF(stored);
    if (*group == NULL || **group == '\0' || name_check(span_of(*group)) == NULL) {
        return;
    }
    kafka_group_native(&stored, span_of(*group));
    if (topic == NULL || has_group(ctl, topic, buf_text(&stored))) {
        typed_group = *group;
        *group = str_format(stored_group, sizeof(stored_group), "%s", buf_text(&stored));
    }
}

static void translate_amqp(struct ctl *ctl, enum thing thing, const char **name)
{
    LOCAL_MESSAGE(Railgun__ListOk, page);
    LOCAL_BUF(stored);
    if ((thing != THING_STREAM && thing != THING_DELETED_STREAM && thing != THING_EXCHANGE) ||
        amqp_name_count == OPTIONS_COUNT(amqp_names) ||
        !amqp_show_parse_name(span_or_empty(*name), &stored)) {
        return;
    }
    Railgun__List request = {MESSAGE(list),
                             WITH(kind, thing == THING_EXCHANGE ? RAILGUN__KIND__KIND_EXCHANGE
                                                                : RAILGUN__KIND__KIND_STREAM),
                             .prefix = borrowed(buf_text(&stored))};
    /* A deleted queue may have ended early. Its name is then not found, rather than not valid. */
    bool is_meant = thing == THING_DELETED_STREAM;
    bool is_listed =
        !is_meant && ctl_try_connect(ctl) && ASK_QUIETLY(ctl, &request, &page, NULL) == 0;
    for (size_t i = 0; is_listed && i < page->n_items; i++) {
        is_meant |= strcmp(or_empty(page->items[i]->name), request.prefix) == 0;
    }
    if (is_meant) {
        amqp_names[amqp_name_count].typed = *name;
        *name = str_format(amqp_names[amqp_name_count++].stored, NAME_SIZE_MAX + 1, "%s",
                           request.prefix);
    }
}

/* Where patterns are allowed, a queue that is named like one needs quotes. */
static enum thing thing_at(const struct command *row, int index, const char *typed)
{
    if (!span_is(things_placeholder(row, index), "STREAMS") &&
        !span_begins_with(span_of(row->usage), span_of("adminctl stream freeze "))) {
        return things_of_argument(row, index);
    }
    return typed[0] == '"' || strpbrk(typed, "*#,") == NULL ? THING_STREAM : THING_NONE;
}

/* No namespace has a slash, but many vhosts do. */
static void translate_vhost(struct ctl *ctl)
{
    static struct buf stored;
    if (ctl->namespace_ != NULL && strchr(ctl->namespace_, '/') != NULL) {
        buf_reset(&stored);
        amqp_name_encode(&stored, span_of(ctl->namespace_));
        ctl->namespace_ = ctl->namespace_[1] != '\0' ? buf_text(&stored) : NAME_NAMESPACE;
    }
}

void foreign_translate(const struct command *row, struct ctl *ctl, struct options_result *args)
{
    struct option_spec specs[COMMAND_OPTIONS_MAX];
    size_t count = command_options(row, specs);
    translate_vhost(ctl);
    for (int i = 0; i < args->count; i++) {
        translate_amqp(ctl, thing_at(row, i, args->arguments[i]), &args->arguments[i]);
    }
    for (size_t i = 0; i < count; i++) {
        if (specs[i].type == OPTION_TEXT && strcmp(or_empty(specs[i].value_name), "STREAMS") != 0) {
            translate_amqp(ctl, things_of_option(row, &specs[i]), specs[i].target);
        }
    }
    const char *topic = args->arguments[0];
    is_for_person = ctl_is_for_person(ctl);
    if (things_of_argument(row, 1) == THING_GROUP) {
        translate(ctl, topic, &args->arguments[1]);
        return;
    }
    for (size_t i = 0; i < count; i++) {
        if (specs[i].type == OPTION_TEXT && things_of_option(row, &specs[i]) == THING_GROUP) {
            translate(ctl, topic, specs[i].target);
        }
    }
}

const char *foreign_typed(const char *argument)
{
    for (size_t i = 0; argument != NULL && i < amqp_name_count; i++) {
        if (strcmp(argument, amqp_names[i].stored) == 0) {
            return amqp_names[i].typed;
        }
    }
    return argument == stored_group ? typed_group : argument;
}

const char *foreign_stream_name(const Railgun__ListItem *item)
{
    static char room[4 * NAME_SIZE_MAX + 3]; /* each byte may be escaped */
    const char *name = or_empty(item->name);
    const struct amqp_shown shown = amqp_shown_of(name, item->spec);
    if (amqp_show_type(&shown).size != 0) {
        LOCAL_BUF(text);
        amqp_show_name(&text, &shown);
        return str_format(room, sizeof(room), "%s", buf_text(&text));
    }
    bool is_topic = item->topic != NULL && strcmp(PARTITION_NAME(item->topic, 0), name) == 0;
    return is_topic ? item->topic : name;
}

void foreign_show_item(struct output *out, const Railgun__ListItem *item)
{
    Railgun__ListItem shown = *item;
    if (is_for_person && !item->has_partition) {
        shown.name = borrowed(foreign_stream_name(item));
    }
    (item->group != NULL ? show_group_item : show_stream_item)(out, &shown);
    amqp_show_item(out, item);
}

void foreign_show_groups(struct output *out)
{
    if (is_for_person) {
        original_replace_groups(out);
    }
}
