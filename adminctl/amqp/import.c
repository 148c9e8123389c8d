/* import: the command `amqp import`. Owns the requests. Must send none while a part of the file is
 * refused, and must never delete anything. */
#include "common/access/amqp_users.h"
#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/gateways/amqp_import.h"
#include "common/gateways/amqp_names.h"
#include "common/show/words.h"

#include "adminctl/base/access.h"
#include "adminctl/base/command.h"
#include "adminctl/base/context.h"
#include "adminctl/base/namespaces.h"
#include "adminctl/base/node_conf.h"
#include "adminctl/base/request.h"
#include "adminctl/spec/stored.h"

enum { FILE_BYTES_MAX = 256 << 20 };

/* All requests are made and checked before the first is sent. Functions return 0, or an exit code
 * after printing the error. */
struct import {
    struct definitions file;
    struct ctl *ctl;
    struct output *out; /* a row for each thing */
    bool is_skip_used[OPTION_TEXTS_MAX];
    struct import_request {
        ProtobufCMessage *message; /* an EnsureAll or an Access */
        const char *vhost;         /* of an EnsureAll */
        bool can_be_tried;
    } * requests;
    size_t count;
    size_t capacity;
};

static bool given_dry_run;
static struct option_texts given_skips;
static const struct option_spec import_specs[] = {
    {"dry-run", 0, OPTION_FLAG, &given_dry_run, NULL, "only show what would change"},
    {"skip", 0, OPTION_TEXTS, &given_skips, "KIND:NAME",
     "leave this out, such as queue:log or queue:log@VHOST; may be repeated"},
};

/* --- what the plan reports --- */

/* Append KIND:NAME@VHOST, as --skip takes it. Returns its size without the vhost. */
static size_t put_part(struct buf *out, struct part part)
{
    buf_printf(out, "%s:%s", part.kind, part.name);
    size_t size = out->size;
    if (part.vhost != NULL) {
        buf_printf(out, "@%s", part.vhost);
    }
    return size;
}

static bool skips(void *ud, struct part part)
{
    struct import *self = ud;
    LOCAL_BUF(whole);
    size_t size = put_part(&whole, part);
    bool is_skipped = false;
    for (size_t i = 0; i < given_skips.count; i++) {
        const char *given = given_skips.values[i];
        if (span_is(buf_span(&whole), given) || span_is(span_make(whole.data, size), given)) {
            is_skipped = self->is_skip_used[i] = true;
        }
    }
    return is_skipped;
}

static void refuse(void *ud, struct part part, const char *reason)
{
    const struct import *self = ud;
    LOCAL_BUF(name);
    LOCAL_BUF(line);
    LOCAL_BUF(shown);
    (void) put_part(&name, part); /* with the vhost */
    buf_printf(&line, "%s. To go on without it: --skip '", reason);
    for (size_t i = 0; i < name.size; i++) {
        buf_append(&line, name.data[i] == '\'' ? span_of("'\\''") : span_make(name.data + i, 1));
    }
    words_escape(&shown, buf_span(&line), "");
    ctl_note("%s: %s'", self->file.title, buf_text(&shown));
}

static void remark(void *ud, const char *text)
{
    (void) ud;
    ctl_note("%s", text);
}

static void note(void *ud, struct part part, enum import_action action)
{
    const struct import *self = ud;
    static const char *const words[][2] = {
        {"unchanged", "unchanged"}, {"created", "create"}, {"updated", "update"}};
    output_object(self->out, NULL);
    report_text(self->out, "action", words[action][given_dry_run]);
    report_text(self->out, "kind", part.kind);
    report_text(self->out, "name", part.name);
    report_text(self->out, "vhost", part.vhost);
    output_end(self->out);
}

static void add(void *ud, const char *vhost, struct span request)
{
    struct import *self = ud;
    ProtobufCMessage *message = protobuf_c_message_unpack(
        vhost != NULL ? &railgun__ensure_all__descriptor : &railgun__access__descriptor, NULL,
        request.size, request.data);
    INVARIANT(message != NULL); /* fails only without memory */
    MEM_GROW(self->requests, self->count, self->capacity, 16);
    self->requests[self->count++] =
        (struct import_request){message, vhost, vhost != NULL && import_can_be_tried(request)};
}

/* --- what the cluster has: see struct import_store. `ud` is connected in the namespace. --- */

static int find_exchange(struct ctl *ctl, const char *name, struct buf *spec, uint64_t *version)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, answer);
    LOCAL_MESSAGE(Railgun__Error, refusal);
    Railgun__Describe request = {MESSAGE(describe), WITH(kind, RAILGUN__KIND__KIND_EXCHANGE),
                                 .name = borrowed(name)};
    int error = ASK_QUIETLY(ctl, &request, &answer, &refusal);
    if (error == 0 && answer->exchange != NULL && answer->exchange->spec != NULL) {
        *version = answer->exchange->version;
        scan_pack(spec, &answer->exchange->spec->base);
    }
    return error == ERR_NOT_FOUND ? 0 : ask_explain(ctl, error, refusal, "describe an exchange");
}

static int find(void *ud, uint32_t kind, const char *name, struct buf *spec, uint64_t *version)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, answer);
    if (kind == RAILGUN__KIND__KIND_EXCHANGE) {
        return find_exchange(ud, name, spec, version);
    }
    bool is_group = kind == RAILGUN__KIND__KIND_GROUP;
    int result = stored_find(ud, name, is_group ? AMQP_GROUP : NULL, &answer);
    if (answer != NULL) {
        *version = is_group ? answer->group->version : answer->stream->version;
        scan_pack(spec, is_group ? &answer->group->spec->base : &answer->stream->spec->base);
    }
    return result;
}

static int add_name(void *ud, const Railgun__ListItem *item)
{
    if (or_empty(item->name)[0] != '\0') { /* the default exchange has none */
        buf_printf(ud, "%s\n", item->name);
    }
    return 0;
}

static int list(void *ud, uint32_t kind, struct buf *names)
{
    Railgun__List request = {MESSAGE(list), WITH(kind, (Railgun__Kind) kind)};
    return namespaces_walk(
        ud, &request, kind == RAILGUN__KIND__KIND_STREAM ? "list the queues" : "list the exchanges",
        add_name, names);
}

static int fetch_users(void *ud, struct users *users)
{
    struct ctl *ctl = ((struct import *) ud)->ctl;
    LOCAL_MESSAGE(Railgun__AccessOk, known);
    const Railgun__Access request = {MESSAGE(access), WITH(op, RAILGUN__ACCESS__OP__USERS)};
    int result = access_connect_root(ctl, NULL);
    result = result == 0 ? access_fetch(ctl, &request, "list the users", &known) : result;
    for (size_t i = 0; result == 0 && i < known->n_users; i++) {
        LOCAL_BUF(change);
        Railgun__User user = *known->users[i];
        user.n_tokens = 0; /* they are not valid without their hashes */
        scan_pack_field(&change, USER_CHANGE__USER, &user.base);
        result = ask_explain(ctl, users_apply(users, buf_span(&change)), NULL, "read the users");
    }
    return result;
}

/* --- the command --- */

/* Call namespaces_leave in any case. */
static int enter(const struct import *self, struct ctl *ctl, const char *vhost, struct buf *room,
                 struct ctl *ret_inside)
{
    const char *namespace_ = definitions_namespace(&self->file, vhost, room);
    return namespaces_enter(ctl, strcmp(namespace_, self->file.home) != 0 ? namespace_ : NULL,
                            ret_inside);
}

static int send_ensures(const struct import *self, struct ctl *ctl,
                        const struct import_request *request, bool only_tries)
{
    LOCAL_BUF(room);
    LOCAL_MESSAGE(Railgun__EnsureAllOk, answer);
    Railgun__EnsureAll *all = (Railgun__EnsureAll *) request->message;
    struct ctl inside;
    all->has_dry_run = all->dry_run = only_tries;
    int result = enter(self, ctl, request->vhost, &room, &inside);
    result = result == 0 ? ASK(&inside, all, ctl->what, &answer) : result;
    for (size_t i = 0; result == 0 && i < answer->n_outcomes && i < all->n_ensures; i++) {
        const Railgun__Error *refusal = answer->outcomes[i]->refusal;
        int error = refusal != NULL ? -(int) (refusal->code & INT32_MAX) : 0;
        if (error != 0) {
            result = ctl_fail_with(
                error, refusal->detail,
                error == ERR_VERSION_CONFLICT ? "a client has just changed it: repeat the command"
                                              : NULL,
                "cannot import '%s' into the namespace %s", all->ensures[i]->name, buf_text(&room));
        }
    }
    namespaces_leave(ctl, &inside);
    return result;
}

static int plan_vhost(struct import *self, struct ctl *inside, const char *name)
{
    LOCAL_MESSAGE(Railgun__EnsureAllOk, now);
    /* This is answered once the node has the revision. */
    const Railgun__EnsureAll nothing = {MESSAGE(ensure_all), WITH(dry_run, false)};
    int result = ASK(inside, &nothing, inside->what, &now);
    if (result != 0) {
        return result;
    }
    const struct import_store store = {find, list, inside, now->revision};
    struct import_vhost *vhost = import_vhost_new(&self->file, name, store, NULL);
    while (result == 0 && !import_vhost_is_planned(vhost)) {
        result = import_vhost_step(vhost);
    }
    import_vhost_destroy(&vhost);
    return result;
}

static int plan_vhosts(struct import *self, struct ctl *ctl)
{
    json_t *vhosts = self->file.by_vhost;
    int result = 0;
    for (void *at = json_object_iter(vhosts); result == 0 && at != NULL;
         at = json_object_iter_next(vhosts, at)) {
        const char *name = json_object_iter_key(at);
        if (definitions_take_vhost(&self->file, name)) {
            LOCAL_BUF(room);
            struct ctl inside;
            result = enter(self, ctl, name, &room, &inside);
            result = result == 0 ? plan_vhost(self, &inside, name) : result;
            namespaces_leave(ctl, &inside);
        }
    }
    return result;
}

static int plan(struct import *self, struct ctl *ctl)
{
    int result = plan_vhosts(self, ctl);
    result = result == 0 ? import_plan_users(&self->file, fetch_users) : result;
    if (result == 0 && self->file.refusals != 0) {
        return ctl_refuse(ERR_DIFFERS,
                          "nothing was imported, because parts of the file are refused");
    }
    for (size_t i = 0; result == 0 && i < given_skips.count; i++) {
        if (!self->is_skip_used[i]) {
            result = ctl_usage("--skip %s: that would not be imported anyway; is it spelled right?",
                               given_skips.values[i]);
        }
    }
    for (size_t i = 0; result == 0 && i < self->count && self->requests[i].vhost != NULL; i++) {
        result =
            self->requests[i].can_be_tried ? send_ensures(self, ctl, &self->requests[i], true) : 0;
    }
    return result;
}

/* Users come last, so that no program logs in before its queues exist. */
static int apply(const struct import *self, struct ctl *ctl)
{
    for (size_t i = 0; i < self->count; i++) {
        const struct import_request *request = &self->requests[i];
        int result =
            request->vhost != NULL
                ? send_ensures(self, ctl, request, false)
                : access_change(ctl, (const Railgun__Access *) request->message, "import a user");
        if (result != 0 && i != 0) {
            ctl_note("only a part of the file was imported: repeat the command for the rest");
            return result == CTL_CONFLICT ? CTL_FAILED : result; /* that would mean "no change" */
        }
        if (result != 0) {
            return result;
        }
    }
    return 0;
}

static int load(struct definitions *file, const struct ctl *ctl)
{
    LOCAL_SECRET(text);
    LOCAL_BUF(problem);
    int result = node_conf_load_text(file->title, file->title, FILE_BYTES_MAX, &text);
    if (result != 0) {
        return result;
    }
    return definitions_parse(file, buf_span(&text), &problem) &&
                   definitions_sort(file, ctl->namespace_ != NULL ? "/" : NULL, &problem)
               ? 0
               : ctl_refuse(ERR_USAGE, "%s", buf_text(&problem));
}

/* Read the file and plan its requests. Send them unless this is a dry run. `home` gets the name of
 * the namespace for the default vhost. */
static int import_file(struct import *self, struct ctl *ctl, struct buf *home)
{
    LOCAL_MESSAGE(Railgun__AccessOk, who);
    int result = load(&self->file, ctl);
    if (result != 0) {
        return result;
    }
    result = access_whoami(ctl, &who);
    if (result != 0) {
        return result;
    }
    const char *given = context_namespace(ctl);
    buf_append_text(home, given != NULL ? given : or_empty(who->user->namespace_));
    self->file.home = buf_text(home);
    result = plan(self, ctl);
    return result != 0 || given_dry_run ? result : apply(self, ctl);
}

static int amqp_import(struct ctl *ctl)
{
    LOCAL_BUF(home);
    static const struct definitions_events events = {
        .add = add, .refuse = refuse, .skips = skips, .note = note, .remark = remark};
    struct import self = {.file = {.title = ctl->arguments[0], .events = &events, .ud = &self},
                          .ctl = ctl,
                          .out = report_list(ctl)};
    int result = import_file(&self, ctl, &home);
    if (result == 0) {
        result = report_end(&self.out);
    } else {
        output_discard(&self.out);
    }
    for (size_t i = 0; i < self.count; i++) {
        scan_free(&self.requests[i].message);
    }
    mem_free(self.requests);
    definitions_release(&self.file);
    return result;
}

const struct command amqp_commands[] = {
    {.usage = "adminctl amqp VERB ...", .summary = "import and export RabbitMQ's definitions"},
    {.usage = "adminctl amqp import FILE [--dry-run] [--skip KIND:NAME]",
     .summary = "create RabbitMQ's queues, exchanges and users",
     .help = "Create the queues, exchanges, bindings, policies and users of a file from "
             "`rabbitmqctl export_definitions`. Nothing changes until all that cannot be "
             "translated is skipped. The command can be repeated, and deletes nothing.",
     OPTIONS(import_specs),
     .what = "import '$1'",
     .run = amqp_import},
    {0},
};
