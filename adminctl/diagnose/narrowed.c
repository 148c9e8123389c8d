/* narrowed: see the header. Must send only requests that earlier releases know. */
#include "adminctl/diagnose/narrowed.h"

#include <stdlib.h>
#include <unistd.h>

#include "common/access/reserved.h"
#include "common/access/rules_upgrade.h"
#include "common/access/users.h"
#include "common/base/err.h"
#include "common/base/str.h"
#include "common/gateways/jet_config.h"

#include "adminctl/base/access.h"
#include "adminctl/base/request.h"

/* Append a line for each stream that is named like the dead letters of a queue. */
static bool list_dead(struct ctl *ctl, char *namespace_, struct buf *out)
{
    LOCAL_BUF(after);
    for (bool has_more = true; has_more;) {
        LOCAL_MESSAGE(Railgun__ListOk, page);
        Railgun__List list = {MESSAGE(list), WITH(kind, RAILGUN__KIND__KIND_STREAM),
                              .namespace_ = namespace_, .after = borrowed(buf_text(&after))};
        if (ASK_QUIETLY(ctl, &list, &page, NULL) != 0) {
            return false;
        }
        for (size_t i = 0; i < page->n_items; i++) {
            buf_set(&after, span_or_empty(page->items[i]->name));
            if (str_ends_with(buf_text(&after), DEAD_SUFFIX)) {
                buf_printf(out, "%s\n", buf_text(&after));
            }
        }
        has_more = page->more && page->n_items != 0;
    }
    return true;
}

static void check_streams(const Railgun__User *user, const struct rules *rules, struct span dead,
                          struct buf *lines)
{
    const char *rule = rules_newly_deny_partitions(rules);
    if (rule != NULL) {
        buf_printf(lines, "user %s: from version 0.4.0 on, '%s' covers all partitions\n",
                   user->name, rule);
    }
    for (rule = NULL; rule == NULL && dead.size != 0;) {
        struct span name = str_take(&dead, '\n');
        struct span queue = span_make(name.data, name.size - strlen(DEAD_SUFFIX));
        rule = rules_newly_deny_dead(rules, queue, name);
        if (rule != NULL) {
            buf_printf(lines,
                       "user %s: from version 0.4.0 on, '%s' covers %.*s, if JetStream keeps dead "
                       "letters there. If version 0.2.0 made that stream, deny it by name\n",
                       user->name, rule, (int) name.size, name.data);
        }
    }
}

static bool loses_inbox(const Railgun__User *user, const struct rules *rules, struct span inbox,
                        enum access_verb verb)
{
    const struct rules_wish wish = {.verb = verb, .kind = RULES_TOPIC, .name = inbox};
    return !rules_allow(rules, user_verbs(user), &wish, NULL) &&
           rules_denial(rules, &wish) == NULL &&
           !reserved_has(rules_reserved(rules), span_or_empty(user->namespace_), RULES_TOPIC,
                         inbox);
}

/* Each line of `inboxes` is "INBOX OWNER". */
static void check_inboxes(const Railgun__User *user, const struct rules *rules, struct span inboxes,
                          struct buf *lines)
{
    while (inboxes.size != 0) {
        struct span owner = str_take(&inboxes, '\n');
        struct span inbox = str_take(&owner, ' ');
        bool loses_sub = loses_inbox(user, rules, inbox, ACCESS_SUB);
        if (loses_sub || loses_inbox(user, rules, inbox, ACCESS_PUB)) {
            buf_printf(
                lines,
                "user %s: from version 0.4.0 on, it %s %.*s, which a rule of %.*s reserves\n",
                user->name, loses_sub ? "cannot subscribe to" : "can send only replies to",
                (int) inbox.size, inbox.data, (int) owner.size, owner.data);
            return;
        }
    }
}

static bool check_namespace(struct ctl *ctl, Railgun__User *const *users, size_t count,
                            struct buf *lines)
{
    LOCAL_BUF(inboxes);
    LOCAL_BUF(dead);
    bool is_listed = false;
    bool is_complete = true;
    for (size_t i = 0; i < count; i++) {
        for (size_t k = 0; k < users[i]->n_rules; k++) {
            struct span inbox = rule_closed_inbox(span_of(users[i]->rules[k]));
            if (inbox.size != 0) {
                buf_printf(&inboxes, "%.*s %s\n", (int) inbox.size, inbox.data, users[i]->name);
            }
        }
    }
    for (size_t i = 0; i < count; i++) {
        struct rules *rules = rules_of_user(users[i]);
        if (rules_have_deny(rules, RULES_STREAM)) {
            is_complete = is_listed ? is_complete : list_dead(ctl, users[i]->namespace_, &dead);
            is_listed = true;
            check_streams(users[i], rules, buf_span(&dead), lines);
        }
        check_inboxes(users[i], rules, buf_span(&inboxes), lines);
        rules_destroy(&rules);
    }
    return is_complete;
}

static int compare_namespaces(const void *a, const void *b)
{
    return strcmp(or_empty((*(Railgun__User *const *) a)->namespace_),
                  or_empty((*(Railgun__User *const *) b)->namespace_));
}

/* Without a right to the socket, access_connect_root would print an error. */
static bool connect_root(struct ctl *ctl)
{
    LOCAL_MESSAGE(Railgun__AccessOk, who);
    Railgun__Access request = {MESSAGE(access), WITH(op, RAILGUN__ACCESS__OP__WHOAMI)};
    return ASK_QUIETLY(ctl, &request, &who, NULL) == 0 &&
           (who->local_socket == NULL || access(who->local_socket, R_OK | W_OK) != 0 ||
            access_connect_root(ctl, NULL) == 0);
}

bool narrowed_find(struct ctl *ctl, struct buf *lines)
{
    LOCAL_MESSAGE(Railgun__AccessOk, answer);
    Railgun__Access request = {MESSAGE(access), WITH(op, RAILGUN__ACCESS__OP__USERS)};
    if (!connect_root(ctl) || access_fetch(ctl, &request, NULL, &answer) != 0) {
        return false;
    }
    Railgun__User **users = answer->users;
    bool is_complete = true;
    if (answer->n_users != 0) {
        qsort(users, answer->n_users, sizeof(Railgun__User *), compare_namespaces);
    }
    for (size_t begin = 0, end = 0; begin < answer->n_users; begin = end) {
        while (end < answer->n_users && compare_namespaces(&users[begin], &users[end]) == 0) {
            end++;
        }
        is_complete &= check_namespace(ctl, users + begin, end - begin, lines);
    }
    return is_complete;
}

bool narrowed_is_ahead(struct ctl *ctl)
{
    Railgun__Access request = {MESSAGE(access), WITH(op, RAILGUN__ACCESS__OP__CAN),
                               .verb = borrowed("pub"), .resource = borrowed("txn:any")};
    return ASK_QUIETLY(ctl, &request, NULL, NULL) == ERR_BAD_REQUEST;
}
