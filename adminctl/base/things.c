/* things: see the header. Changes nothing, and prints nothing. */
#include "adminctl/base/things.h"

#include <ctype.h>

#include "common/access/roles.h"
#include "common/base/str.h"
#include "common/base/text.h"
#include "common/show/original.h"
#include "common/wire/mirror.h"

#include "adminctl/base/access.h"
#include "adminctl/base/context.h"
#include "adminctl/base/foreign.h"
#include "adminctl/base/health.h"
#include "adminctl/base/namespaces.h"
#include "adminctl/base/partitions.h"
#include "adminctl/base/request.h"
#include "adminctl/base/timers.h"

enum { KEY_WAIT_MS = 20 };

/* --- what a word names --- */

/* The first row that fits counts. */
static const struct meaning {
    const char *command; /* how the command begins */
    const char *words;   /* placeholders of arguments and options, and options */
    enum thing thing;
} meanings[] = {
    {"", "--as", THING_NONE},
    {"es ", "GROUP KEY", THING_NONE},
    {"reply ", "GROUP", THING_NONE},
    {"req ", "KEY", THING_NONE},
    {"", "--namespace NAMESPACE", THING_NAMESPACE},
    {"", "--context CONTEXT", THING_CONTEXT},
    {"", "--exchange", THING_EXCHANGE},
    {"", "--machine MACHINE", THING_MACHINE},
    {"", "--user USER", THING_USER},
    {"", "--role", THING_ROLE},
    {"", "NODE NODES N,N,N", THING_NODE},
    {"", "STREAM STREAMS", THING_STREAM},
    {"", "GROUP", THING_GROUP},
    {"", "PUSH", THING_PUSH},
    {"", "MIRROR", THING_MIRROR},
    {"", "KEY", THING_KEY},
    {"", "TIMER", THING_TIMER},
    {"pipe ", "SOURCE TARGET", THING_STREAM},
    {"stream undelete ", "NAME", THING_DELETED_STREAM},
    {"stream ", "NAME", THING_STREAM},
    {"es ", "NAME", THING_EXCHANGE},
    {"user ", "NAME", THING_USER},
    {"connection ", "ID", THING_CONNECTION},
};

static enum thing meaning_of(const struct command *row, const char *option, struct span placeholder)
{
    struct span command = span_of(row != NULL ? row->usage + strlen("adminctl ") : "");
    struct span word = str_take(&placeholder, '|');
    for (size_t i = 0; i < OPTIONS_COUNT(meanings); i++) {
        const struct meaning *each = &meanings[i];
        if (span_begins_with(command, span_of(each->command)) &&
            (text_is_among(word, each->words) ||
             (option != NULL && text_is_among(span_of(option), each->words)))) {
            return each->thing;
        }
    }
    return THING_NONE;
}

struct span things_placeholder(const struct command *row, int index)
{
    const char *at = row->usage;
    if (span_begins_with(span_of(at), span_of("adminctl user token "))) {
        at = "add|ls|revoke NAME"; /* its usage has three forms */
    }
    for (; *at != '\0' && *at != '-'; at += strspn(at, " [")) {
        size_t size = strcspn(at, " .]");
        bool is_argument = isupper((uint8_t) *at) || (size > 1 && memchr(at, '|', size) != NULL);
        if (is_argument && (index-- == 0 || strncmp(at + size, "...", 3) == 0)) {
            return span_make(at, size);
        }
        at += strcspn(at, " ");
    }
    return span_of("");
}

enum thing things_of_argument(const struct command *row, int index)
{
    struct span placeholder = things_placeholder(row, index);
    return placeholder.size != 0 ? meaning_of(row, NULL, placeholder) : THING_NONE;
}

enum thing things_of_option(const struct command *row, const struct option_spec *spec)
{
    return spec->value_name != NULL
               ? meaning_of(row, STR_FORMAT(64, "--%s", spec->name), span_of(spec->value_name))
               : THING_NONE;
}

/* --- which ones exist --- */

static int visit_item(void *ud, const Railgun__ListItem *item)
{
    const struct things_search *self = ud;
    const char *name =
        self->thing == THING_GROUP || self->thing == THING_PUSH ? item->group : item->name;
    if (self->thing == THING_MIRROR && span_begins_with(span_of(name), span_of(MIRROR_PREFIX))) {
        name += strlen(MIRROR_PREFIX);
    }
    LOCAL_BUF(original);
    if (self->is_for_typing && self->thing == THING_STREAM &&
        span_begins_with(span_of(foreign_stream_name(item)), span_of(self->prefix))) {
        name = foreign_stream_name(item);
    } else if (self->is_for_typing && self->thing == THING_GROUP &&
               original_of_group(span_or_empty(name), &original) &&
               span_begins_with(buf_span(&original), span_of(self->prefix))) {
        name = buf_text(&original);
    }
    self->visit(self->ud, or_empty(name), item->description);
    return ctl_now_ms() < self->until_ms ? 0 : CTL_UNAVAILABLE;
}

/* A stored name may begin otherwise than Kafka's. Partitions are listed after "TOPIC.". */
static bool list_for_typing(struct ctl *ctl, struct things_search *self, Railgun__List request)
{
    const char *first = PARTITION_NAME(or_empty(request.stream), 0);
    char *dots = strstr(request.prefix, "..");
    request.has_details = request.details = request.has_sums = request.sums = true;
    if (self->thing == THING_GROUP) {
        request.stream = request.stream != NULL ? borrowed(first) : NULL;
        request.prefix = NULL;
    } else if (dots != NULL) {
        *dots = '\0';
    }
    bool is_whole = namespaces_walk(ctl, &request, NULL, visit_item, self) == 0;
    if (is_whole && self->thing == THING_STREAM && self->prefix[0] != '\0' &&
        self->prefix[0] != '_') {
        request.prefix = borrowed("_b64-"); /* AMQP's queues */
        is_whole = namespaces_walk(ctl, &request, NULL, visit_item, self) == 0;
    }
    return is_whole;
}

static bool list_catalog(struct ctl *ctl, struct things_search *self, Railgun__Kind kind)
{
    LOCAL_MESSAGE(Railgun__ListOk, answer);
    Railgun__List request = {
        MESSAGE(list),
        WITH(kind, kind),
        WITH(deleted, self->thing == THING_DELETED_STREAM),
        WITH(pushes, self->thing == THING_PUSH),
        .stream = kind == RAILGUN__KIND__KIND_GROUP ? borrowed(self->stream) : NULL,
        .namespace_ = borrowed(self->namespace_),
        .prefix =
            STR_FORMAT(300, "%s%s", self->thing == THING_MIRROR ? MIRROR_PREFIX : "", self->prefix),
    };
    if (self->is_for_typing && (self->thing == THING_STREAM || self->thing == THING_GROUP)) {
        return list_for_typing(ctl, self, request);
    }
    if (!request.deleted) {
        return namespaces_walk(ctl, &request, NULL, visit_item, self) == 0;
    }
    if (ASK(ctl, &request, NULL, &answer) != 0) { /* this list has only one page */
        return false;
    }
    for (size_t i = 0; i < answer->n_items; i++) {
        self->visit(self->ud, or_empty(answer->items[i]->name), NULL);
    }
    return !answer->more;
}

static bool list_users(struct ctl *ctl, const struct things_search *self)
{
    LOCAL_MESSAGE(Railgun__AccessOk, answer);
    Railgun__Access request = {MESSAGE(access), WITH(op, RAILGUN__ACCESS__OP__USERS)};
    if (access_connect_root(ctl, NULL) != 0 || access_fetch(ctl, &request, NULL, &answer) != 0) {
        return false;
    }
    for (size_t i = 0; i < answer->n_users; i++) {
        self->visit(self->ud, or_empty(answer->users[i]->name), NULL);
    }
    return true;
}

static bool list_nodes(struct ctl *ctl, const struct things_search *self)
{
    LOCAL_MESSAGE(Railgun__ClusterOk, answer);
    if (health_ask_once(ctl, NULL, &answer) != 0) {
        return false;
    }
    for (size_t i = 0; i < answer->n_nodes; i++) {
        const Railgun__ClusterNodeInfo *node = answer->nodes[i];
        if (self->thing == THING_NODE) {
            self->visit(self->ud, STR_FORMAT(16, "%u", (unsigned) node->node), node->host);
        } else if (node->machine != NULL) {
            self->visit(self->ud, node->machine, NULL);
        }
    }
    return true;
}

static bool list_connections(struct ctl *ctl, const struct things_search *self)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, answer);
    Railgun__Describe request = {MESSAGE(describe), WITH(kind, RAILGUN__KIND__KIND_CONNECTIONS)};
    size_t count = ASK(ctl, &request, NULL, &answer) == 0 ? answer->n_frontds : 0;
    for (size_t i = 0; i < count; i++) {
        for (size_t j = 0; j < answer->frontds[i]->n_connections; j++) {
            const Railgun__ConnectionInfo *each = answer->frontds[i]->connections[j];
            self->visit(self->ud, or_empty(each->id), each->address);
        }
    }
    return false; /* a frontd lists only some hundred */
}

/* Only of a table: for another stream, the node would have to index all its records. */
static bool list_keys(struct ctl *ctl, const struct things_search *self)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, answer);
    const struct rg_read_options options = {.last_per_key = true};
    struct rg_reader *reader = NULL;
    if (self->stream == NULL || ask_describe(ctl, self->stream, NULL, NULL, &answer) != 0 ||
        answer->stream->spec == NULL || !answer->stream->spec->table ||
        rg_reader_open_with(ctl->client, self->stream, (struct rg_start){0}, &options, &reader) <
            0) {
        return false;
    }
    int error = 0;
    while ((error == 0 || error == RG_ERR_AGAIN) && !rg_reader_caught_up(reader) &&
           ctl_now_ms() < self->until_ms) {
        struct rg_record record;
        LOCAL_BUF(key);
        error = rg_reader_next(reader, KEY_WAIT_MS, &record);
        if (error == 0 && !rg_record_is_null(&record)) {
            buf_set(&key, span_make(record.key.data, record.key.size));
        }
        if (key.size != 0 && strlen(buf_text(&key)) == key.size) {
            self->visit(self->ud, buf_text(&key), NULL);
        }
    }
    bool is_whole = rg_reader_caught_up(reader);
    rg_reader_close(&reader);
    return is_whole;
}

static bool visit_timer(void *ud, const Railgun__TimerInfo *info)
{
    const struct things_search *self = ud;
    LOCAL_BUF(name);
    buf_set(&name, bytes_of(info->name));
    if (strlen(buf_text(&name)) == name.size) {
        self->visit(self->ud, buf_text(&name), NULL);
    }
    return ctl_now_ms() < self->until_ms;
}

static void list_roles(const struct things_search *self)
{
    for (const char *at = ROLES_TEXT; *at != '\0'; at += strspn(at, ", ")) {
        size_t size = strcspn(at, ", ");
        uint32_t verbs = 0;
        if (role_find(span_make(at, size), &verbs) == 0) {
            self->visit(self->ud, STR_FORMAT(32, "%.*s", (int) size, at), NULL);
        }
        at += size;
    }
}

static void visit_context(void *ud, const char *name)
{
    const struct things_search *self = ud;
    self->visit(self->ud, name, NULL);
}

bool things_list(struct ctl *ctl, const struct things_search *search)
{
    struct things_search self = *search;
    switch (self.thing) {
    case THING_STREAM:
    case THING_DELETED_STREAM:
    case THING_MIRROR:
        return list_catalog(ctl, &self, RAILGUN__KIND__KIND_STREAM);
    case THING_GROUP:
    case THING_PUSH:
        return list_catalog(ctl, &self, RAILGUN__KIND__KIND_GROUP);
    case THING_EXCHANGE:
        return list_catalog(ctl, &self, RAILGUN__KIND__KIND_EXCHANGE);
    case THING_NAMESPACE:
        return list_catalog(ctl, &self, RAILGUN__KIND__KIND_NAMESPACE);
    case THING_USER:
        return list_users(ctl, &self);
    case THING_NODE:
    case THING_MACHINE:
        return list_nodes(ctl, &self);
    case THING_CONNECTION:
        return list_connections(ctl, &self);
    case THING_KEY:
        return list_keys(ctl, &self);
    case THING_TIMER:
        return self.stream != NULL &&
               timers_walk(ctl, self.stream, NULL, visit_timer, &self) == 0 &&
               ctl_now_ms() < self.until_ms;
    case THING_ROLE:
        list_roles(&self);
        return true;
    case THING_CONTEXT:
        context_each(visit_context, &self);
        return true;
    case THING_NONE:
    default:
        return false;
    }
}
