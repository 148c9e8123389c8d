/* import: the command `amqp import`. Owns the requests. Must send none while a part of the file is
 * refused, and must never delete anything. */
#include "adminctl/amqp/import.h"

#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/mem.h"

#include "adminctl/base/access.h"
#include "adminctl/base/command.h"
#include "adminctl/base/context.h"
#include "adminctl/base/namespaces.h"
#include "adminctl/base/request.h"

static bool given_dry_run;
static struct option_texts given_skips;
static const struct option_spec import_specs[] = {
    {"dry-run", 0, OPTION_FLAG, &given_dry_run, NULL, "only show what would change"},
    {"skip", 0, OPTION_TEXTS, &given_skips, "KIND:NAME",
     "leave this out, such as queue:log or queue:log@VHOST; may be repeated"},
};

void import_note(struct import *self, struct part part, enum import_action action)
{
    static const char *const words[][2] = {
        {"unchanged", "unchanged"}, {"created", "create"}, {"updated", "update"}};
    output_object(self->out, NULL);
    report_text(self->out, "action", words[action][self->is_dry_run]);
    report_text(self->out, "kind", part.kind);
    report_text(self->out, "name", part.name);
    report_text(self->out, "vhost", part.vhost);
    output_end(self->out);
}

void import_add(struct import *self, const char *vhost, struct span request)
{
    ProtobufCMessage *message = protobuf_c_message_unpack(
        vhost != NULL ? &railgun__ensure_all__descriptor : &railgun__access__descriptor, NULL,
        request.size, request.data);
    INVARIANT(message != NULL); /* fails only without memory */
    MEM_GROW(self->requests, self->count, self->capacity, 16);
    self->requests[self->count++] = (struct import_request){message, vhost};
}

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

static int plan_vhosts(struct import *self, struct ctl *ctl)
{
    json_t *vhosts = self->file.by_vhost;
    int result = 0;
    for (void *at = json_object_iter(vhosts); result == 0 && at != NULL;
         at = json_object_iter_next(vhosts, at)) {
        const struct part part = {"vhost", json_object_iter_key(at), NULL};
        if (strcmp(part.name, self->file.home) == 0 && json_object_get(vhosts, "/") != NULL &&
            !definitions_skip(&self->file, (struct part){"vhost", "/", NULL})) {
            definitions_refuse(&self->file, part,
                               "a vhost would share its namespace with /: choose another one for / "
                               "with --namespace");
        } else if (!definitions_skip(&self->file, part)) {
            LOCAL_BUF(room);
            struct ctl inside;
            result = enter(self, ctl, part.name, &room, &inside);
            result = result == 0 ? import_plan_vhost(self, &inside, part.name) : result;
            namespaces_leave(ctl, &inside);
        }
    }
    return result;
}

static int plan(struct import *self, struct ctl *ctl)
{
    int result = plan_vhosts(self, ctl);
    result = result == 0 ? import_plan_users(self, ctl) : result;
    if (result == 0 && self->file.refusals != 0) {
        return ctl_refuse(ERR_DIFFERS,
                          "nothing was imported, because parts of the file are refused");
    }
    for (size_t i = 0; result == 0 && i < given_skips.count; i++) {
        if (!self->file.is_skip_used[i]) {
            result = ctl_usage("--skip %s: that would not be imported anyway; is it spelled right?",
                               given_skips.values[i]);
        }
    }
    for (size_t i = 0; result == 0 && i < self->count && self->requests[i].vhost != NULL; i++) {
        result = send_ensures(self, ctl, &self->requests[i], true);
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

/* Read the file and plan its requests. Send them unless this is a dry run. `home` gets the name of
 * the namespace for the default vhost. */
static int import_file(struct import *self, struct ctl *ctl, struct buf *home)
{
    LOCAL_MESSAGE(Railgun__AccessOk, who);
    int result = definitions_load(&self->file, ctl->namespace_ != NULL);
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
    struct import self = {.file = {.path = ctl->arguments[0], .skips = &given_skips},
                          .out = report_list(ctl),
                          .is_dry_run = given_dry_run};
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
    {.usage = "adminctl amqp VERB ...", .summary = "move in from RabbitMQ"},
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
