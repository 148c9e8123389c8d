/* not_found: see the header. Asks with the user's own rights, so it shows only names that the user
 * may list. Has its own connection, because that of the command may be in use. */
#include "adminctl/base/not_found.h"

#include <ctype.h>
#include <stdatomic.h>

#include "common/base/hint.h"
#include "common/base/minmax.h"
#include "common/base/name.h"
#include "common/base/str.h"
#include "common/base/text.h"
#include "common/show/suggest.h"

#include "adminctl/base/access.h"
#include "adminctl/base/context.h"
#include "adminctl/base/things.h"

enum { SEARCH_MS = 3000, SEARCHES_MAX = 10, NAMESPACES_MAX = 100, NODES_TEXT_MAX = 60 };

static const struct kind {
    const char *noun;
    const char *list;
} kinds[] = {
    [THING_STREAM] = {"stream", "stream ls"},
    [THING_DELETED_STREAM] = {"deleted stream", "stream ls --deleted"},
    [THING_GROUP] = {"group", "group ls"},
    [THING_PUSH] = {"push", "push ls"},
    [THING_EXCHANGE] = {"exchange", "es ls"},
    [THING_MIRROR] = {"mirror", "mirror ls"},
    [THING_USER] = {"user", "user ls"},
    [THING_NODE] = {"node", "node ls"},
    [THING_MACHINE] = {"machine", "node ls"},
};

static const struct ctl *running;
static const struct command *running_row;

void not_found_watch(const struct ctl *ctl, const struct command *row)
{
    running = ctl;
    running_row = row;
}

/* --- looking for one name --- */

struct look {
    struct ctl *ctl;
    struct things_search search;
    const char *name;
    bool exists;
    struct suggest near;
    unsigned namespaces;               /* that were searched */
    char elsewhere[NAME_SIZE_MAX + 1]; /* another namespace that has it */
};

static void compare(void *ud, const char *name, const char *about)
{
    struct look *self = ud;
    (void) about;
    self->exists = self->exists || strcmp(name, self->name) == 0;
    suggest_try_copy(&self->near, name);
}

/* Compare the names with this prefix. Returns whether the name is surely not among them. */
static bool lacks(struct look *self, const char *prefix)
{
    self->search.prefix = prefix;
    self->search.visit = compare;
    self->search.ud = self;
    self->exists = false;
    suggest_start(&self->near, span_of(self->name));
    return things_list(self->ctl, &self->search) && !self->exists;
}

static void look_in(void *ud, const char *namespace_, const char *about)
{
    struct look *self = ud;
    struct look there = {.ctl = self->ctl, .search = self->search, .name = self->name};
    (void) about;
    there.search.namespace_ = namespace_;
    if (self->elsewhere[0] == '\0' && self->namespaces++ < NAMESPACES_MAX &&
        !lacks(&there, there.name) && there.exists) {
        (void) str_copy(self->elsewhere, sizeof(self->elsewhere), span_of(namespace_)); /* fits */
    }
}

/* --- the sentence --- */

static bool put_near_namespace(struct ctl *ctl, const char *name, struct buf *out)
{
    struct look look = {.ctl = ctl,
                        .search = {THING_NAMESPACE, .until_ms = ctl_now_ms() + SEARCH_MS},
                        .name = name};
    if (!lacks(&look, name) || !lacks(&look, "") || look.near.best == NULL) {
        return false;
    }
    buf_printf(out, "; did you mean namespace '%s'?", look.near.best);
    return true;
}

static void put_namespace(struct look *self, struct buf *out)
{
    LOCAL_MESSAGE(Railgun__AccessOk, who);
    if (access_whoami(self->ctl, &who) != 0) {
        return;
    }
    const char *own = or_empty(who->user->namespace_);
    const char *context = context_name(self->ctl);
    buf_printf(out, " in namespace %s", own);
    if (context != NULL && strcmp(context, CONTEXT_DEFAULT) != 0) {
        buf_printf(out, " (context %s)", context);
    }
    if (!put_near_namespace(self->ctl, own, out) && self->search.stream == NULL) {
        const struct things_search all = {THING_NAMESPACE, "", .until_ms = self->search.until_ms,
                                          .visit = look_in, .ud = self};
        (void) things_list(self->ctl, &all); /* it is only a hint */
    }
    if (self->elsewhere[0] != '\0') {
        buf_printf(out, "; namespace %s has one (-N %s)", self->elsewhere, self->elsewhere);
    }
}

static void put_node(void *ud, const char *name, const char *about)
{
    struct buf *out = ud;
    (void) about;
    buf_printf(out, "%s%s", out->size != 0 ? ", " : "", name);
}

/* No number is more similar than another, so name them all. */
static void put_nodes(struct look *self, struct buf *out)
{
    LOCAL_BUF(nodes);
    const struct things_search all = {THING_NODE, "", .visit = put_node, .ud = &nodes};
    buf_printf(out, "there is no node %s", self->name);
    if (things_list(self->ctl, &all) && nodes.size != 0 && nodes.size <= NODES_TEXT_MAX) {
        buf_printf(out, "; the nodes are: %s", buf_text(&nodes));
    }
}

static void put_missing(struct look *self, struct buf *out)
{
    if (self->search.thing == THING_NODE) {
        put_nodes(self, out);
        return;
    }
    if (self->near.best == NULL || self->near.distance > 1) {
        (void) lacks(self, ""); /* a part of a long list is good enough */
    }
    buf_printf(out, "no %s '%s'", kinds[self->search.thing].noun, self->name);
    if (self->search.stream != NULL) {
        buf_printf(out, " of stream '%s'", self->search.stream);
    }
    if (self->search.thing < THING_USER) {
        put_namespace(self, out);
    }
    if (self->near.best != NULL) {
        buf_printf(out, "; did you mean '%s'?", self->near.best);
    }
}

/* --- the names on the command line --- */

static bool is_missing(struct look *self, const char *name)
{
    self->name = name;
    if (self->search.thing == THING_NODE && !isdigit((uint8_t) or_empty(name)[0])) {
        self->search.thing = THING_MACHINE; /* `node drain --machine` takes both */
    }
    return name != NULL && name_check(span_of(name)) == NULL && lacks(self, name);
}

/* Look at all names of one kind. */
static bool find_missing(struct look *self, const char *failure)
{
    struct option_spec specs[COMMAND_OPTIONS_MAX];
    enum thing thing = self->search.thing;
    bool creates_last = text_is_among(span_or_empty(running->verb), "ensure add");
    /* such a command fails for each of its arguments separately */
    bool has_many = things_of_argument(running_row, OPTIONS_ARGUMENTS_MAX) == thing;
    for (int i = 0; i < running->argument_count - creates_last; i++) {
        const char *name = running->arguments[i];
        if (things_of_argument(running_row, i) == thing &&
            (!has_many || strstr(failure, STR_FORMAT(300, "'%s'", name)) != NULL) &&
            is_missing(self, name)) {
            return true;
        }
    }
    for (size_t i = 0, count = command_options(running_row, specs); i < count; i++) {
        if (specs[i].type == OPTION_TEXT && things_of_option(running_row, &specs[i]) == thing &&
            is_missing(self, *(const char **) specs[i].target)) {
            return true;
        }
    }
    return false;
}

void not_found_explain(const char *failure, struct buf *detail, struct buf *remedy)
{
    static atomic_uint searches; /* a command may fail thousands of times */
    if (running == NULL || running->client == NULL || running->arguments == NULL ||
        searches++ >= SEARCHES_MAX) {
        return;
    }
    struct ctl own = {.server = running->server,
                      .dir = running->dir,
                      .namespace_ = running->namespace_,
                      .timeout_ms = min_u64(running->timeout_ms, SEARCH_MS),
                      .is_quiet = true};
    struct look look = {.ctl = &own, .search.until_ms = ctl_now_ms() + SEARCH_MS};
    for (enum thing thing = THING_STREAM; thing < OPTIONS_COUNT(kinds); thing++) {
        bool is_of_stream = thing == THING_GROUP || thing == THING_PUSH;
        look.search.thing = thing;
        look.search.stream = is_of_stream ? running->arguments[0] : NULL;
        if (find_missing(&look, failure)) {
            put_missing(&look, detail);
            buf_printf(
                remedy, "check the name: `%s`",
                look.search.stream != NULL
                    ? HINT("adminctl %-s %s", kinds[look.search.thing].list, look.search.stream)
                    : HINT("adminctl %-s", kinds[look.search.thing].list));
            if (thing == THING_STREAM && look.name == running->arguments[0] &&
                span_is(span_or_empty(running->verb), "import")) {
                buf_printf(remedy, ", or create the stream: `%s`",
                           HINT("adminctl %-s stream ensure %s",
                                HINT_NAMESPACE(running->namespace_), look.name));
            }
            break;
        }
    }
    if (remedy->size == 0 && things_of_argument(running_row, 1) == THING_TIMER) {
        buf_printf(remedy, "see which timers wait: `%s`",
                   HINT("adminctl timer ls %s", running->arguments[0]));
    }
    rg_close(&own.client);
}

void not_found_note_namespace(void)
{
    struct ctl quiet = *running;
    const char *name = quiet.client != NULL ? context_namespace(&quiet) : NULL;
    LOCAL_BUF(hint);
    quiet.is_quiet = true;
    if (name != NULL && put_near_namespace(&quiet, name, &hint)) {
        ctl_note("there is nothing in namespace '%s'%s", name, buf_text(&hint));
    }
}
