/* foreign: see the header. Must never make a new group of a name that is not valid. */
#include "adminctl/base/foreign.h"

#include "common/base/str.h"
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

void foreign_translate(const struct command *row, struct ctl *ctl, struct options_result *args)
{
    struct option_spec specs[COMMAND_OPTIONS_MAX];
    const char *topic = args->arguments[0];
    is_for_person = ctl_is_for_person(ctl);
    if (things_of_argument(row, 1) == THING_GROUP) {
        translate(ctl, topic, &args->arguments[1]);
        return;
    }
    for (size_t i = 0, count = command_options(row, specs); i < count; i++) {
        if (specs[i].type == OPTION_TEXT && things_of_option(row, &specs[i]) == THING_GROUP) {
            translate(ctl, topic, specs[i].target);
        }
    }
}

const char *foreign_typed(const char *argument)
{
    return argument == stored_group ? typed_group : argument;
}

const char *foreign_stream_name(const Railgun__ListItem *item)
{
    const char *name = or_empty(item->name);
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
}

void foreign_show_groups(struct output *out)
{
    if (is_for_person) {
        original_replace_groups(out);
    }
}
