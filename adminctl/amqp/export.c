/* export: the command `amqp export`. It writes the same definitions as the management API. Must
 * never succeed with a file that lacks something because of the user's rights. */
#include <errno.h>
#include <string.h>

#include "common/access/amqp_users.h"
#include "common/base/err.h"
#include "common/base/str.h"
#include "common/gateways/amqp_definitions.h"
#include "common/gateways/amqp_exchange.h"
#include "common/gateways/amqp_export.h"
#include "common/gateways/amqp_json.h"

#include "adminctl/amqp/topology.h"
#include "adminctl/base/access.h"
#include "adminctl/base/command.h"
#include "adminctl/base/context.h"
#include "adminctl/base/namespaces.h"
#include "adminctl/base/new_file.h"
#include "adminctl/base/request.h"

struct export
{
    json_t *root;
    bool is_of_one_vhost;
    struct buf home;  /* the user's own namespace */
    struct buf vhost; /* the current one */
};

static bool given_no_users;
static const struct option_spec export_specs[] = {
    {"no-users", 0, OPTION_FLAG, &given_no_users, NULL,
     "leave out users and permissions, which need the role root"},
};

static void add(const struct export *self, const char *section, json_t *item)
{
    if (self->is_of_one_vhost) {
        (void) json_object_del(item, "vhost"); /* so that any vhost can import the item */
    }
    value_append(json_object_get(self->root, section), item);
}

static void add_object(void *ud, const struct amqp_shown *object, bool is_exchange)
{
    const struct export *self = ud;
    LOCAL_BUF(room);
    LOCAL_BUF(binding_room);
    struct span native = span_of(object->native);
    struct span vhost = buf_span(&self->vhost);
    struct amqp_declared declared =
        amqp_declared_read(native, span_or_empty(object->gateway), &room);
    if (declared.owner.size != 0) { /* an exclusive queue ends with its connection */
        return;
    }
    if (object->is_queue) {
        json_t *item = amqp_export_queue(vhost, &declared);
        if (self->is_of_one_vhost) {
            (void) json_object_del(item, "type"); /* RabbitMQ exports it only for a whole cluster */
        }
        add(self, "queues", item);
    } else if (is_exchange && declared.type.size != 0 &&
               !amqp_exchange_implied(native, &(struct amqp_declared){0})) {
        add(self, "exchanges", amqp_export_exchange(vhost, &declared));
    }
    json_auto_t *destination = amqp_export_destination(vhost, declared.name, is_exchange);
    struct span lines = span_or_empty(object->bindings);
    for (struct amqp_binding binding; amqp_binding_next(&lines, &binding_room, &binding);) {
        add(self, "bindings", amqp_export_binding(destination, &binding));
    }
}

static int add_vhost(struct export *self, struct ctl *inside, const char *namespace_)
{
    LOCAL_BUF(settings);
    LOCAL_BUF(room);
    int result = topology_settings(inside, &settings);
    if (result != 0) {
        return result;
    }
    buf_reset(&self->vhost);
    amqp_export_vhost_name(&self->vhost, span_of(namespace_), buf_span(&self->home));
    struct span rest = buf_span(&settings);
    if (!self->is_of_one_vhost) {
        add(self, "vhosts", amqp_export_vhost(buf_span(&self->vhost), rest));
    }
    for (struct amqp_policy policy; amqp_policy_next(&rest, &room, &policy);) {
        add(self, policy.is_operators ? "parameters" : "policies",
            amqp_export_policy(buf_span(&self->vhost), &policy, true));
    }
    return topology_walk(inside, NULL, NULL, add_object, self);
}

/* The namespaces that have a stream or an exchange, each with a newline. */
struct vhosts {
    const struct export *export;
    struct buf others; /* besides the user's own */
};

static int note_namespace(void *ud, const Railgun__ListItem *item)
{
    struct vhosts *self = ud;
    bool is_home = span_is(buf_span(&self->export->home), item->name);
    if (!item->has_users) {
        return ctl_refuse(ERR_DENIED, "an export needs the role operator");
    }
    if (!is_home && self->export->is_of_one_vhost) {
        return 0;
    }
    if (item->hides_streams) {
        return ctl_refuse(ERR_DENIED, "your rules hide streams of the namespace '%s'", item->name);
    }
    if (!is_home && item->streams + item->exchanges != 0) {
        buf_printf(&self->others, "%s\n", item->name);
    }
    return 0;
}

static int add_vhosts(struct export *self, struct ctl *ctl)
{
    LOCAL_BUF(name);
    struct vhosts vhosts = {.export = self};
    const Railgun__List request = {MESSAGE(list), .kind = RAILGUN__KIND__KIND_NAMESPACE,
                                   WITH(limit, 10000)};
    int result = namespaces_walk(ctl, &request, "list the vhosts", note_namespace, &vhosts);
    if (result == 0) {
        result = add_vhost(self, ctl, buf_text(&self->home));
    }
    for (struct span rest = buf_span(&vhosts.others); result == 0 && rest.size != 0;) {
        struct ctl inside;
        buf_set(&name, str_take(&rest, '\n'));
        result = namespaces_enter(ctl, buf_text(&name), &inside);
        if (result == 0) {
            result = add_vhost(self, &inside, buf_text(&name));
        }
        namespaces_leave(ctl, &inside);
    }
    buf_release(&vhosts.others);
    return result;
}

/* RabbitMQ refuses permissions for a vhost that the file lacks, even if that vhost is empty. */
static void ensure_vhost(const struct export *self, struct span vhost)
{
    const json_t *vhosts = json_object_get(self->root, "vhosts");
    for (size_t i = 0; i < json_array_size(vhosts); i++) {
        if (span_is(vhost, item_text(json_array_get(vhosts, i), "name"))) {
            return;
        }
    }
    add(self, "vhosts", amqp_export_vhost(vhost, span_of("")));
}

static void add_user(const struct export *self, const Railgun__User *user)
{
    LOCAL_BUF(namespaces);
    add(self, "users", amqp_user_item(user));
    amqp_user_put_namespaces(user, &namespaces);
    for (struct span rest = buf_span(&namespaces); rest.size != 0;) {
        LOCAL_BUF(vhost);
        struct span namespace_ = str_take(&rest, '\n');
        json_t *item = amqp_user_permission(user, namespace_);
        amqp_export_vhost_name(&vhost, namespace_, buf_span(&self->home));
        value_set(item, "user", value_of_text(span_of(amqp_user_login(user))));
        value_set(item, "vhost", value_of_text(buf_span(&vhost)));
        add(self, "permissions", item);
        ensure_vhost(self, buf_span(&vhost));
    }
}

static int add_users(const struct export *self, struct ctl *ctl)
{
    LOCAL_MESSAGE(Railgun__AccessOk, known);
    const Railgun__Access request = {MESSAGE(access), WITH(op, RAILGUN__ACCESS__OP__USERS)};
    int result = access_connect_root(ctl, NULL);
    if (result == 0) {
        result = access_fetch(ctl, &request, "list the users", &known);
    }
    if (result != 0) {
        ctl_note("to export all but the users, add --no-users");
        return result;
    }
    for (size_t i = 0; i < known->n_users; i++) {
        if (amqp_user_is_importable(known->users[i])) {
            add_user(self, known->users[i]);
        } else {
            ctl_note("the user '%s' is left out, because RabbitMQ's permissions cannot express it",
                     known->users[i]->name);
        }
    }
    if (json_array_size(json_object_get(self->root, "users")) != 0) {
        ctl_note("the users have no passwords in the export: set them again after an import");
    }
    return 0;
}

static int collect(struct export *self, struct ctl *ctl)
{
    LOCAL_MESSAGE(Railgun__AccessOk, who);
    int result = access_whoami(ctl, &who);
    if (result != 0) {
        return result;
    }
    for (size_t i = 0; i < who->user->n_rules; i++) { /* no list says that it hides exchanges */
        const char *rule = who->user->rules[i];
        if (span_begins_with(span_of(rule), span_of("deny ")) &&
            strstr(rule, "exchange:") != NULL) {
            return ctl_refuse(ERR_DENIED, "your rule '%s' may hide exchanges", rule);
        }
    }
    const char *given = context_namespace(ctl);
    buf_append_text(&self->home, given != NULL ? given : or_empty(who->user->namespace_));
    result = add_vhosts(self, ctl);
    if (result != 0 || self->is_of_one_vhost || given_no_users) {
        return result;
    }
    return add_users(self, ctl);
}

static int write_file(const char *path, struct span text)
{
    struct new_file file;
    if (path == NULL || strcmp(path, "-") == 0) {
        return output_write(text) == ERR_IO ? CTL_FAILED : CTL_OK;
    }
    int result = new_file_open(&file, path) == 0 && output_write_to(file.fd, text) == 0
                     ? new_file_end(&file)
                     : ctl_refuse(ERR_IO, "cannot write '%s': %s", path, strerror(errno));
    new_file_release(&file);
    return result;
}

static int amqp_export(struct ctl *ctl)
{
    LOCAL_BUF(text);
    struct export self = {.root = json_loads("{" AMQP_EXPORT_HEAD "}", 0, NULL),
                          .is_of_one_vhost = ctl->namespace_ != NULL};
    const char *sections = self.is_of_one_vhost ? "" : "users permissions vhosts ";
    buf_printf(&text, "global_parameters %spolicies parameters queues exchanges bindings",
               sections);
    for (struct span rest = buf_span(&text); rest.size != 0;) {
        struct span name = str_take(&rest, ' ');
        value_set(self.root, STR_FORMAT(32, "%.*s", (int) name.size, name.data), json_array());
    }
    int result = collect(&self, ctl);
    buf_reset(&text);
    value_write(&text, self.root);
    buf_append_byte(&text, '\n');
    buf_release(&self.home);
    buf_release(&self.vhost);
    if (result != 0) {
        return result;
    }
    return write_file(ctl->arguments[0], buf_span(&text));
}

const struct command amqp_export_commands[] = {
    {.usage = "adminctl amqp export [FILE] [--no-users]",
     .summary = "write queues, exchanges and users as RabbitMQ's definitions",
     .help = "Write the queues, exchanges, bindings, policies and users of all vhosts to a new "
             "file, or to standard output. `amqp import` and RabbitMQ read this JSON. With "
             "--namespace, write only that vhost, without users.\nThe file has no messages and no "
             "passwords, so it is no backup.",
     OPTIONS(export_specs),
     .run = amqp_export},
    {0},
};
