/* authors: see the header. Must never let a group discard records because a user was deleted. */
#include "frontd/kafka/groups/authors.h"

#include "common/access/users.h"
#include "common/wire/client.view.h"

#include "frontd/kafka/core/needs.h"
#include "frontd/kafka/groups/group_settings.h"
#include "frontd/kafka/groups/share_type.h"
#include "frontd/session/named_rules.h"

#define AUTHOR     KAFKA_GROUP_PREFIX "author"
#define SENDER     KAFKA_GROUP_PREFIX "dead_topic_author"
#define DEAD_TOPIC KAFKA_GROUP_PREFIX SHARE_DEAD_TOPIC

/* An empty value removes the line. */
static void set_line(struct buf *lines, const char *name, struct span value)
{
    label_replace(lines, span_of(name), value.size != 0 ? &value : NULL);
}

/* NULL: no user of this name can work in the namespace. */
static const Railgun__User *user_of(const struct kafka_call *call, struct span name)
{
    const Railgun__User *user = users_find(catalog_users(call->frontd->catalog), name);
    bool is_here = user != NULL && ((user_verbs(user) & ACCESS_OPERATE) != 0 ||
                                    span_is(call->session->namespace_, user->namespace_));
    return is_here ? user : NULL;
}

static bool is_deleted(const struct kafka_call *call, struct span name)
{
    return name.size != 0 && user_of(call, name) == NULL;
}

static bool has_right(const struct kafka_call *call, struct span name,
                      const struct rules_wish *wish)
{
    const Railgun__User *user = name.size != 0 ? user_of(call, name) : NULL;
    if (user == NULL) {
        return name.size == 0;
    }
    const struct catalog *catalog = call->frontd->catalog;
    const struct named_rules rules = {.rules = users_rules(catalog_users(catalog), user),
                                      .catalog = catalog,
                                      .namespace_ = call->session->namespace_};
    return named_rules_allow(rules, user_verbs(user), wish, NULL);
}

/* The client's user; empty if no rule keeps it from any stream. */
static struct span name_to_note(const struct kafka_call *call, enum kafka_need need,
                                struct span native)
{
    const struct identity *who = &call->session->who;
    bool has_all = who->rules == NULL || kafka_may_in(call, need, span_of("#"), native);
    return span_or_empty(has_all ? NULL : who->user);
}

void authors_note(const struct kafka_call *call, struct span native, struct buf *lines)
{
    struct span old = group_settings_of(call, native);
    struct span sender = label_of(old, SENDER);
    struct span topic = label_of(buf_span(lines), DEAD_TOPIC);
    if (topic.size == 0) {
        sender = span_of("");
    } else if (!span_equal(topic, label_of(old, DEAD_TOPIC)) || is_deleted(call, sender)) {
        sender = name_to_note(call, NEED_CONSUME_ALL, native);
    }
    set_line(lines, SENDER, sender);
    set_line(lines, AUTHOR, name_to_note(call, NEED_CONFIGURE_GROUP, native));
}

void authors_keep(const struct kafka_call *call, struct span native, struct buf *lines)
{
    struct span old = group_settings_of(call, native);
    set_line(lines, SENDER, label_of(old, SENDER));
    set_line(lines, AUTHOR, label_of(old, AUTHOR));
}

const char *authors_settings_in(const struct kafka_call *call, const struct catalog_stream *stream,
                                struct span native, struct buf *lines)
{
    const struct rules_wish manage = {
        .verb = ACCESS_MANAGE, .kind = RULES_STREAM, .name = stream->name, .group = native};
    const struct rules_wish consume = {
        .verb = ACCESS_CONSUME, .kind = RULES_STREAM, .name = stream->name, .group = native};
    const struct catalog_group *group = catalog_find_group(call->frontd->catalog, stream, native);
    struct span given = group_settings_of(call, native);
    struct span sender = label_of(given, SENDER);
    if (!share_is_native(group) && is_deleted(call, sender)) {
        return "the user who chose the group's dead-letter topic is deleted: set the topic again";
    }
    if (group != NULL && !has_right(call, label_of(given, AUTHOR), &manage)) {
        return NULL;
    }
    for (struct span name, value; label_next(&given, &name, &value);) {
        if (!span_is(name, AUTHOR) && !span_is(name, SENDER)) {
            label_append(lines, "", name, value);
        }
    }
    if (!has_right(call, sender, &consume)) {
        struct span present = group != NULL ? group_spec_view(group->spec).gateway : span_of("");
        set_line(lines, DEAD_TOPIC, label_of(present, DEAD_TOPIC));
    }
    return NULL;
}
