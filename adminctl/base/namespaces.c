/* namespaces: see the header. Has one further connection at a time. Must never leave out a stream
 * in silence. */
#include "adminctl/base/namespaces.h"

#include <stdio.h>

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/name.h"
#include "common/base/str.h"
#include "common/show/words.h"
#include "common/wire/mirror.h"

#include "adminctl/base/command.h"
#include "adminctl/base/request.h"

enum { FAILURES_MAX = 5 }; /* in a row; each may have taken the whole timeout */

int namespaces_walk(struct ctl *ctl, const Railgun__List *request, const char *what,
                    namespaces_item_fn *visit, void *ud)
{
    char after[NAME_PATH_SIZE_MAX + 1] = "";
    Railgun__List page = *request;
    int result = 0;
    page.has_kind = true;
    page.after = after;
    for (bool more = true; result == 0 && more;) {
        LOCAL_MESSAGE(Railgun__ListOk, answer);
        result = ASK(ctl, &page, what, &answer);
        more = result == 0 && answer->more && answer->n_items > 0;
        for (size_t i = 0; result == 0 && i < answer->n_items; i++) {
            const Railgun__ListItem *item = answer->items[i];
            if (item->name != NULL) {
                bool is_group = item->group != NULL && item->group[0] != '\0';
                (void) snprintf(after, sizeof(after), "%s%s%s", item->name, is_group ? "/" : "",
                                is_group ? item->group : "");
                result = visit(ud, item);
            }
        }
    }
    return result;
}

static int append_item(void *ud, const Railgun__ListItem *item)
{
    LOCAL_BUF(packed);
    scan_pack(&packed, &item->base);
    pb_append_bytes(ud, LIST_OK__ITEMS, buf_span(&packed));
    return 0;
}

int namespaces_fetch(struct ctl *ctl, const Railgun__List *request, const char *what,
                     struct buf *out)
{
    return namespaces_walk(ctl, request, what, append_item, out);
}

const char *namespaces_what(const struct ctl *ctl, const char *verb, const char *stream,
                            char out[NAMESPACES_WHAT_SIZE])
{
    if (ctl->namespace_ == NULL || strcmp(ctl->namespace_, NAME_NAMESPACE) == 0) {
        (void) snprintf(out, NAMESPACES_WHAT_SIZE, "%.32s stream '%.255s'", verb, stream);
    } else {
        (void) snprintf(out, NAMESPACES_WHAT_SIZE, "%.32s stream '%.255s' in namespace '%.255s'",
                        verb, stream, ctl->namespace_);
    }
    return out;
}

/* --- the list --- */

static int add_namespace(void *ud, const Railgun__ListItem *item)
{
    struct namespaces *self = ud;
    MEM_GROW(self->items, self->count, self->capacity, 1);
    self->items[self->count++] =
        (struct namespace_item){mem_strdup(item->name), item->streams, item->hides_streams != 0};
    self->is_only_own = !item->has_users;
    return 0;
}

int namespaces_list(struct ctl *ctl, const char *what, struct namespaces *ret_all)
{
    Railgun__List request = {
        MESSAGE(list), .kind = RAILGUN__KIND__KIND_NAMESPACE,
        WITH(limit, 10000), /* the node counts everything again for each page */
    };
    return namespaces_walk(ctl, &request, what, add_namespace, ret_all);
}

void namespaces_release(struct namespaces *self)
{
    for (size_t i = 0; i < self->count; i++) {
        mem_free(self->items[i].name);
    }
    mem_free(self->items);
    *self = (struct namespaces){0};
}

static void put_total(struct output *out, const char *name, uint64_t parts, uint64_t summed)
{
    const char *both =
        STR_FORMAT(96, "%s (%s if each partition counts)", COUNT_TEXT(summed), COUNT_TEXT(parts));
    output_number_as(out, name, parts, summed < parts ? both : COUNT_TEXT(summed));
}

void namespaces_put_totals(struct ctl *ctl, struct output *out, const Railgun__NodeInfo *node)
{
    LOCAL_MESSAGE(Railgun__ListOk, page);
    Railgun__List request = {MESSAGE(list), WITH(kind, RAILGUN__KIND__KIND_NAMESPACE),
                             WITH(details, true), WITH(sums, true)};
    uint64_t streams = 0;
    uint64_t groups = 0;
    bool sees_all = ctl_is_for_person(ctl) && node->streams > 1 &&
                    ASK_QUIETLY(ctl, &request, &page, NULL) == 0 && !page->more;
    for (size_t i = 0; sees_all && i < page->n_items; i++) {
        sees_all = page->items[i]->has_users && !page->items[i]->hides_streams;
        streams += page->items[i]->streams;
        groups += page->items[i]->groups;
    }
    if (sees_all) {
        put_total(out, "streams", node->streams, streams);
        put_total(out, "groups", node->groups, groups);
    } else {
        report_columns(out, &node->base, "streams groups");
    }
}

/* --- all streams --- */

int namespaces_enter(struct ctl *ctl, const char *namespace_, struct ctl *ret_inside)
{
    int result = ctl_connect(ctl);
    *ret_inside = *ctl;
    if (result != 0 || namespace_ == NULL ||
        (ctl->namespace_ != NULL && strcmp(ctl->namespace_, namespace_) == 0)) {
        return result;
    }
    ret_inside->namespace_ = namespace_;
    ret_inside->client = NULL;
    return ctl_open(ret_inside, &ret_inside->client);
}

void namespaces_leave(const struct ctl *ctl, struct ctl *inside)
{
    if (inside->client != ctl->client) {
        rg_close(&inside->client);
    }
}

struct visiting {
    namespaces_stream_fn *visit;
    void *ud;
    struct ctl inside;
    bool is_at_mirrors; /* the node lists them only for their prefix */
    unsigned failures;  /* in a row */
    int exit_code;      /* of the first failure */
};

static void note_result(struct visiting *self, int result)
{
    self->exit_code = self->exit_code != 0 ? self->exit_code : result;
    self->failures = result != 0 && result != CTL_NOT_FOUND ? self->failures + 1 : 0;
}

static int visit_stream(void *ud, const Railgun__ListItem *item)
{
    struct visiting *self = ud;
    if (self->is_at_mirrors || mirror_name(span_of(item->name)).size == 0) {
        note_result(self, self->visit(self->ud, &self->inside, item->name));
    }
    return self->failures < FAILURES_MAX ? 0 : self->exit_code;
}

static void visit_namespace(struct visiting *self, struct ctl *ctl, const char *namespace_)
{
    Railgun__List request = {MESSAGE(list), .kind = RAILGUN__KIND__KIND_STREAM};
    int result = namespaces_enter(ctl, namespace_, &self->inside);
    for (int round = 0; result == 0 && round < 2; round++) {
        self->is_at_mirrors = round == 1;
        request.prefix = borrowed(self->is_at_mirrors ? MIRROR_PREFIX : NULL);
        result = namespaces_walk(&self->inside, &request, "list streams", visit_stream, self);
    }
    if (result != 0) {
        note_result(self, result);
        ctl_note("streams of namespace '%s' are left out",
                 namespace_ != NULL ? namespace_ : NAME_NAMESPACE);
    }
    namespaces_leave(ctl, &self->inside);
}

/* Visit the namespaces that are wanted, and name those that are left out. */
static void visit_listed(struct visiting *self, struct ctl *ctl, const struct namespaces *all)
{
    LOCAL_BUF(unwanted);
    LOCAL_BUF(given_up);
    for (size_t i = 0; i < all->count; i++) {
        const struct namespace_item *item = &all->items[i];
        bool is_wanted = ctl->namespace_ == NULL || strcmp(ctl->namespace_, item->name) == 0;
        if (item->streams != 0 && is_wanted && self->failures < FAILURES_MAX) {
            visit_namespace(self, ctl, item->name);
        } else if (item->streams != 0) {
            words_add(is_wanted ? &given_up : &unwanted, item->name);
        }
        if (is_wanted && item->hides_streams) {
            int code = ctl_refuse(ERR_DENIED,
                                  "the rules of this user hide streams of namespace '%s': they "
                                  "are left out. Use an operator without rules",
                                  item->name);
            self->exit_code = self->exit_code != 0 ? self->exit_code : code;
        }
    }
    if (given_up.size != 0) {
        ctl_note("these namespaces are left out, because too much has failed: %s",
                 buf_text(&given_up));
    }
    if (unwanted.size != 0) {
        ctl_note("these namespaces are left out, because --namespace is given: %s",
                 buf_text(&unwanted));
    }
}

int namespaces_each_stream(struct ctl *ctl, namespaces_stream_fn *visit, void *ud)
{
    struct visiting self = {.visit = visit, .ud = ud};
    struct namespaces all = {0};
    int result = namespaces_list(ctl, "list the namespaces", &all);
    if (result == 0 && all.is_only_own && ctl->namespace_ == NULL) {
        result = ctl_fail(ctl, ERR_DENIED, "this needs the role operator",
                          "cannot use the streams of all namespaces");
    } else if (result == 0) {
        visit_listed(&self, ctl, &all);
    }
    namespaces_release(&all);
    return self.exit_code != 0 ? self.exit_code : result;
}

/* --- the command --- */

static void put_namespace(struct output *out, const Railgun__ListItem *item)
{
    report_columns(out, &item->base, "namespace=name streams groups exchanges");
    if (item->has_users) {
        output_number(out, "users", item->users);
    } else {
        output_unknown(out, "users");
        ctl_note("only your own namespace is shown: others need the role operator");
    }
}

static int namespace_ls(struct ctl *ctl)
{
    Railgun__List request = {MESSAGE(list), .kind = RAILGUN__KIND__KIND_NAMESPACE,
                             UNLESS_0(details, ctl_is_for_person(ctl)),
                             UNLESS_0(sums, ctl_is_for_person(ctl))};
    return ask_list(ctl, &request, "list the namespaces", put_namespace);
}

const struct command namespaces_commands[] = {
    {.usage = "adminctl namespace VERB ...", .summary = "list the namespaces"},
    {.usage = "adminctl namespace ls",
     .summary = "list the namespaces",
     .help = "List the namespaces that have streams, exchanges, users or a quota. Without the role "
             "operator, you see only your own. At a terminal, a Kafka topic counts once. For "
             "scripts and quotas, each partition is a stream, with groups of its own.",
     .run = namespace_ls},
    {0},
};
