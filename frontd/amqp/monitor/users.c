/* users: users and their permissions. The tag `administrator` is the role root. Must never show a
 * password's hash, and never grant more than the expressions of a permission allow. */
#include "frontd/amqp/monitor/private.h"

#include <stdlib.h>

#include "common/access/amqp_permission.h"
#include "common/access/amqp_users.h"
#include "common/base/search.h"
#include "common/base/str.h"
#include "common/base/text.h"
#include "common/wire/fields.h"
#include "common/wire/message.h"
#include "common/wire/pb.h"
#include "common/wire/scan.h"

#define ADMINISTRATOR "administrator"
#define OPERATORS     ADMINISTRATOR " monitoring policymaker"
#define GUEST         "guest"

enum { LOOKS_MAX = 100, CHECK_US_MAX = 50000 };

static const struct users *users_of(const struct manage_call *call)
{
    return catalog_users(manage_catalog(call));
}

/* These two return NULL if there is no such user. */
static const Railgun__User *user_of_login(const struct manage_call *call, const char *login)
{
    LOCAL_BUF(name);
    (void) amqp_user_put_name(users_of(call), login, &name); /* else the name stays empty */
    return users_find(users_of(call), buf_span(&name));
}

static const Railgun__User *user_in_path(const struct manage_call *call)
{
    return user_of_login(call, or_empty(web_param(call->web, "USER")));
}

static bool is_operator(const Railgun__User *user)
{
    return (user_verbs(user) & ACCESS_OPERATE) != 0;
}

/* --- reading --- */

struct span users_login_of(const struct manage_call *call, struct span user)
{
    const Railgun__User *found = users_find(users_of(call), user);
    return found != NULL ? span_of(amqp_user_login(found)) : user.size != 0 ? user : span_of(GUEST);
}

const char *users_name_in_path(const struct manage_call *call)
{
    const Railgun__User *user = user_in_path(call);
    return user != NULL ? user->name : "";
}

void whoami_get(struct manage_call *call)
{
    const struct identity *who = &manage_session(call)->who;
    struct span name = call->login.size != 0 ? buf_span(&call->login)
                                             : users_login_of(call, span_or_empty(who->user));
    manage_respond(
        call, 200,
        json_pack("{so so}", "name", value_of_text(name), "tags", amqp_user_tags(who->verbs)));
}

/* Put the names of the wanted users into the cursor's lines. */
static void choose_users(struct manage_call *call)
{
    const struct users *users = users_of(call);
    if (web_param(call->web, "USER") != NULL) {
        const Railgun__User *user = user_in_path(call);
        if (user == NULL) {
            manage_refuse_missing(call);
        } else {
            buf_printf(&call->cursor.lines, "%s\n", user->name);
        }
        return;
    }
    const char **names = MEM_NEW_ARRAY(users_count(users) + 1, const char *);
    for (size_t i = 0; i < users_count(users); i++) {
        names[i] = users_at(users, i)->name;
    }
    qsort(names, users_count(users), sizeof(names[0]), compare_text_pointers);
    for (size_t i = 0; i < users_count(users); i++) {
        buf_printf(&call->cursor.lines, "%s\n", names[i]);
    }
    mem_free(names);
}

/* Like a source, which visits some more users. */
static bool visit_users(struct manage_call *call,
                        void (*visit)(struct manage_call *call, const Railgun__User *user))
{
    struct manage_cursor *cursor = &call->cursor;
    if (cursor->stage++ == 0) {
        choose_users(call);
    }
    struct span rest = span_after(buf_span(&cursor->lines), cursor->at);
    for (size_t looks = 0; looks < LOOKS_MAX && rest.size != 0; looks++) {
        const Railgun__User *user = users_find(users_of(call), str_take(&rest, '\n'));
        if (user != NULL && (!call->is_export || amqp_user_is_importable(user))) {
            visit(call, user);
        }
    }
    cursor->at = cursor->lines.size - rest.size;
    return rest.size == 0;
}

static void add_user(struct manage_call *call, const Railgun__User *user)
{
    if (listing_wants(call, span_of(amqp_user_login(user)))) {
        json_t *item = amqp_user_item(user);
        value_set(item, "limits", json_object());
        listing_add(call, item);
    }
}

bool users_source(struct manage_call *call)
{
    return visit_users(call, add_user);
}

static void add_user_without_rights(struct manage_call *call, const Railgun__User *user)
{
    if (user->n_roles + user->n_rules + user->n_acls == 0) {
        add_user(call, user);
    }
}

bool users_without_rights_source(struct manage_call *call)
{
    return visit_users(call, add_user_without_rights);
}

static void add_permissions(struct manage_call *call, const Railgun__User *user)
{
    LOCAL_BUF(namespaces);
    struct span login = span_of(amqp_user_login(user));
    bool has_vhost = web_param(call->web, "VHOST") != NULL;
    if (has_vhost) {
        buf_append(&namespaces, manage_session(call)->namespace_);
    } else if (is_operator(user)) {
        vhosts_put_all(call, &namespaces);
    } else {
        amqp_user_put_namespaces(user, &namespaces);
    }
    for (struct span rest = buf_span(&namespaces); rest.size != 0;) {
        LOCAL_BUF(vhost);
        struct span namespace_ = str_take(&rest, '\n');
        /* An import needs the permission in a user's own vhost, even if that allows nothing. */
        if ((!amqp_user_has_rights(user, namespace_) && !call->is_export) ||
            !listing_wants(call, login)) {
            continue;
        }
        json_t *item = amqp_user_permission(user, namespace_);
        vhosts_put_name(call, namespace_, &vhost);
        value_set(item, "user", value_of_text(login));
        value_set(item, "vhost", value_of_text(buf_span(has_vhost ? &call->vhost : &vhost)));
        listing_add(call, item);
    }
}

bool permissions_source(struct manage_call *call)
{
    return visit_users(call, add_permissions);
}

/* --- requests --- */

static void plan_access(struct manage_call *call, const Railgun__Access *request)
{
    LOCAL_SECRET(body);
    scan_pack(&body, &request->base);
    change_add(call, BODY(ACCESS), buf_span(&body));
}

/* Roles and rules, each with a NUL. The user's deny rules stay in any case. */
struct rights_texts {
    struct buf roles;
    struct buf rules;
};

/* Plan to give the user these rights, and release them. */
static void plan_rights(struct manage_call *call, const Railgun__User *user,
                        struct rights_texts *rights)
{
    LOCAL_BUF(body);
    VIEW_WRITE(&body, access, .op = RAILGUN__ACCESS__OP__SET_ROLES, .user = span_of(user->name),
               WITH(earlier_rules, false)); /* so it may have no rights at all */
    for (struct span rest = buf_span(&rights->roles); rest.size != 0;) {
        pb_append_bytes(&body, ACCESS__ROLES, str_take(&rest, '\0'));
    }
    for (struct span rest = buf_span(&rights->rules); rest.size != 0;) {
        pb_append_bytes(&body, ACCESS__RULES, str_take(&rest, '\0'));
    }
    change_add(call, BODY(ACCESS), buf_span(&body));
    buf_release(&rights->roles);
    buf_release(&rights->rules);
}

static void put_roles(struct buf *out, const Railgun__User *user, const char *except)
{
    for (size_t i = 0; i < user->n_roles; i++) {
        if (!text_is_among(span_of(user->roles[i]), except)) {
            buf_printf(out, "%s%c", user->roles[i], '\0');
        }
    }
}

/* --- users --- */

/* Tags are a list, or a text with commas. */
static bool has_any_tag(const json_t *body, const char *wanted)
{
    bool has_tag = false;
    ITEM_EACH (tag, body, "tags") {
        has_tag |= text_is_among(span_or_empty(json_string_value(tag)), wanted);
    }
    for (struct span rest = span_of(item_text(body, "tags")); rest.size != 0;) {
        has_tag |= text_is_among(str_trim(str_take(&rest, ',')), wanted);
    }
    return has_tag;
}

/* For a user's clients, "/" is its own namespace. If that is not the caller's, they would use the
 * wrong vhost with a right for the caller's "/". Returns true if the call was refused for that. */
static bool refuse_if_foreign(struct manage_call *call, const Railgun__User *user)
{
    if (span_is(buf_span(&call->home), user->namespace_)) {
        return false;
    }
    manage_refuse(call, 400,
                  "for the clients of user '%s', the vhost '/' is the namespace '%s': delete the "
                  "user, and create it again with this API",
                  amqp_user_login(user), user->namespace_);
    return true;
}

static bool changes_role(const json_t *item, const Railgun__User *user)
{
    const json_t *tags = json_object_get(item, "tags");
    bool stays = has_any_tag(item, ADMINISTRATOR) == ((user_verbs(user) & ACCESS_ROOT) != 0) &&
                 (has_any_tag(item, OPERATORS) || !is_operator(user));
    return tags != NULL && !json_is_null(tags) && !stays;
}

static void plan_tags(struct manage_call *call, const json_t *item, const Railgun__User *user)
{
    struct rights_texts rights = {0};
    if (!changes_role(item, user) ||
        (has_any_tag(item, ADMINISTRATOR) && refuse_if_foreign(call, user))) {
        return;
    }
    put_roles(&rights.roles, user, has_any_tag(item, OPERATORS) ? "root" : "root operator");
    if (has_any_tag(item, ADMINISTRATOR)) {
        /* it needs no allow rule, and may have none for another namespace */
        buf_printf(&rights.roles, "root%c", '\0');
    } else {
        amqp_user_put_rules(NULL, user, NULL, &rights.rules);
    }
    plan_rights(call, user, &rights);
}

/* A new verifier would end the user's connections, and scripts set the same password each time. */
static bool is_same_password(const json_t *body, const Railgun__UserBinding *stored,
                             const Railgun__UserBinding *wanted)
{
    if (wanted->has_salted) {
        return span_equal(bytes_of(wanted->salted), bytes_of(stored->salted));
    }
    return item_text(body, "password_hash")[0] == '\0' && password_cost(stored) <= CHECK_US_MAX &&
           password_check(stored, span_of(item_text(body, "password"))).size != 0;
}

/* `request` is an ADD_USER. It has the new password, if there is one. */
static void plan_password(struct manage_call *call, const json_t *item, const Railgun__User *user,
                          const Railgun__Access *request)
{
    const Railgun__UserBinding *stored = NULL;
    Railgun__UserBinding *wanted = request->bindings[0];
    bool has_one = users_find_binding(users_of(call), span_of(wanted->name), &stored) == user;
    if (request->n_bindings != 0 && !(has_one && is_same_password(item, stored, wanted))) {
        plan_access(call, &(Railgun__Access){MESSAGE(access), WITH(op, RAILGUN__ACCESS__OP__BIND),
                                             .user = user->name, .binding = wanted});
    } else if (request->n_bindings == 0 && has_one &&
               json_is_string(json_object_get(item, "password_hash"))) {
        /* The caller may only have sent back what it was shown. */
        manage_refuse(call, 400,
                      "an empty password_hash: leave it out to keep the password, or remove the "
                      "password with `adminctl user unbind`");
    }
}

/* Plan to create or change a user. Returns the status of success. */
static unsigned plan_item(struct manage_call *call, const struct definitions *file,
                          const char *given, const json_t *item)
{
    LOCAL_BUF(name);
    LOCAL_BUF(login);
    struct password_room room = {0};
    const char *problem = amqp_user_put_name(users_of(call), given, &name);
    if (json_object_size(json_object_get(item, "limits")) != 0) {
        problem = "a limit for one user" AMQP_UNSUPPORTED;
    }
    if (problem != NULL) {
        manage_refuse(call, 400, "user '%s': %s", given, problem);
        return 204;
    }
    const Railgun__User *user = users_find(users_of(call), buf_span(&name));
    buf_printf(&login, "password:%s", given);
    Railgun__UserBinding binding = {MESSAGE(user_binding), .name = borrowed(buf_text(&login))};
    Railgun__Access request = {MESSAGE(access),
                               WITH(op, RAILGUN__ACCESS__OP__ADD_USER),
                               .user = borrowed(buf_text(&name)),
                               .namespace_ = borrowed(file->home),
                               .n_roles = has_any_tag(item, ADMINISTRATOR),
                               .roles = &(char *){borrowed("root")},
                               .bindings = &(Railgun__UserBinding *){&binding},
                               WITH(earlier_rules, false)};
    problem = amqp_user_take_password(item, &room, &request);
    if (problem != NULL) {
        manage_refuse(call, 400, "user '%s': %s", given, problem);
    } else if (user == NULL) {
        plan_access(call, &request);
    } else {
        plan_tags(call, item, user);
        plan_password(call, item, user, &request); /* last: it may end the caller's session */
    }
    explicit_bzero(&room, sizeof(room));
    return user == NULL ? 201 : 204;
}

static unsigned plan_user(struct manage_call *call, struct definitions *file)
{
    return plan_item(call, file, or_empty(web_param(call->web, "USER")), call->body);
}

void user_put(struct manage_call *call)
{
    if (manage_check_fields(call, call->body, "", "password password_hash")) {
        change_begin(call, plan_user);
    }
}

static unsigned plan_user_removal(struct manage_call *call, struct definitions *file)
{
    const Railgun__User *user = user_in_path(call);
    (void) file;
    if (user == NULL) {
        manage_refuse_missing(call);
    } else {
        plan_access(call,
                    &(Railgun__Access){MESSAGE(access), WITH(op, RAILGUN__ACCESS__OP__DELETE_USER),
                                       .user = user->name});
    }
    return 204;
}

void user_delete(struct manage_call *call)
{
    change_begin(call, plan_user_removal);
}

/* --- permissions --- */

static void require_all(struct manage_call *call, const json_t *permission)
{
    if (!permission_allows_all(item_text(permission, "configure")) ||
        !permission_allows_all(item_text(permission, "write")) ||
        !permission_allows_all(item_text(permission, "read"))) {
        manage_refuse(call, 400,
                      "an administrator, an operator and the local guest may do everything in each "
                      "vhost: a narrower permission" AMQP_UNSUPPORTED);
    }
}

/* Plan to replace the user's rights in some vhosts. `permissions` has an item for each of their
 * namespaces. Roles hold in the user's own vhost. */
static void plan_rules(struct manage_call *call, struct definitions *file,
                       const Railgun__User *user, json_t *permissions)
{
    struct rights_texts rights = {0};
    if (json_object_get(permissions, user->namespace_) == NULL) {
        put_roles(&rights.roles, user, NULL);
    }
    amqp_user_put_rules(file, user, permissions, &rights.rules);
    plan_rights(call, user, &rights);
}

/* Like plan_rules, but refuses if the user would keep more rights. Kafka's ACLs grant rights in all
 * protocols, so a permission cannot replace them. */
static void plan_permissions(struct manage_call *call, struct definitions *file,
                             const Railgun__User *user, json_t *permissions)
{
    if (is_operator(user)) {
        for (void *at = json_object_iter(permissions); at != NULL;
             at = json_object_iter_next(permissions, at)) {
            require_all(call, json_object_iter_value(at));
        }
    } else if (user->n_acls != 0 && json_object_get(permissions, user->namespace_) != NULL) {
        manage_refuse(call, 400, "user '%s' has Kafka ACLs in its vhost: delete them first",
                      amqp_user_login(user));
    } else if (json_object_size(json_object_get(permissions, file->home)) == 0 ||
               amqp_user_has_rights(user, span_of(file->home)) ||
               !refuse_if_foreign(call, user)) { /* an empty item only takes rights away */
        plan_rules(call, file, user, permissions);
    }
}

/* Return permissions with only this item, for the session's vhost. NULL allows nothing. */
static json_t *in_this_vhost(const struct manage_call *call, json_t *item)
{
    struct span namespace_ = manage_session(call)->namespace_;
    return json_pack("{s%o}", (const char *) namespace_.data, namespace_.size,
                     item != NULL ? json_incref(item) : json_object());
}

/* Scripts give guest all rights in each vhost that they make. It has them, and is no user here. */
static unsigned plan_permission(struct manage_call *call, struct definitions *file)
{
    const Railgun__User *user = user_in_path(call);
    struct span namespace_ = manage_session(call)->namespace_;
    bool is_guest = user == NULL && span_is(manage_param(call, "USER"), GUEST);
    if (!is_guest && !manage_require(call, ACCESS_ROOT)) {
        return 204;
    }
    if (is_guest) {
        require_all(call, call->body);
        return 204;
    }
    if (user == NULL) {
        manage_refuse(call, 400, "vhost_or_user_not_found");
        return 204;
    }
    json_auto_t *permissions = in_this_vhost(call, call->body);
    plan_permissions(call, file, user, permissions);
    return amqp_user_has_rights(user, namespace_) ? 204 : 201;
}

void permission_put(struct manage_call *call)
{
    if (manage_check_fields(call, call->body, "configure write read", "")) {
        change_begin(call, plan_permission);
    }
}

static unsigned plan_permission_removal(struct manage_call *call, struct definitions *file)
{
    const Railgun__User *user = user_in_path(call);
    struct span namespace_ = manage_session(call)->namespace_;
    bool has_acls = user != NULL && user->n_acls != 0 && span_is(namespace_, user->namespace_);
    if (user == NULL || !(has_acls || amqp_user_has_rights(user, namespace_))) {
        manage_refuse_missing(call);
    } else {
        json_auto_t *nothing = in_this_vhost(call, NULL);
        plan_permissions(call, file, user, nothing);
    }
    return 204;
}

void permission_delete(struct manage_call *call)
{
    change_begin(call, plan_permission_removal);
}

void permissions_plan_removal(struct manage_call *call, struct definitions *file)
{
    json_auto_t *nothing = in_this_vhost(call, NULL);
    const struct users *users = users_of(call);
    for (size_t i = 0; i < users_count(users); i++) {
        const Railgun__User *user = users_at(users, i);
        if (amqp_user_is_plain(user) &&
            amqp_user_has_rights(user, manage_session(call)->namespace_)) {
            plan_rules(call, file, user, nothing);
        }
    }
}

/* --- users in definitions --- */

void users_plan_imported(struct manage_call *call, struct definitions *file, const json_t *item,
                         json_t *permissions)
{
    const char *login = item_text(item, "name");
    const Railgun__User *user = user_of_login(call, login);
    if (!manage_require(call, ACCESS_ROOT)) {
        return;
    }
    if (user != NULL && is_operator(user) && changes_role(item, user)) {
        manage_refuse(call, 400, "user '%s' has another role here: change its tags with a PUT",
                      login);
        return;
    }
    if (user != NULL && permissions != NULL) {
        plan_permissions(call, file, user, permissions);
    }
    json_auto_t *kept = json_deep_copy(item);
    (void) json_object_del(kept, "tags");              /* it may have none */
    if (item_text(item, "password_hash")[0] == '\0') { /* as in an export: the password stays */
        (void) json_object_del(kept, "password_hash");
    }
    (void) plan_item(call, file, login, kept); /* the status is that of the whole import */
}

void users_put_caller_last(struct manage_call *call)
{
    json_t *items = json_object_get(call->body, "users");
    struct span caller = users_login_of(call, span_or_empty(manage_session(call)->who.user));
    for (size_t i = 0; i < json_array_size(items); i++) {
        if (span_is(caller, item_text(json_array_get(items, i), "name"))) {
            (void) json_array_append(items, json_array_get(items, i)); /* needs only memory */
            (void) json_array_remove(items, i);
            return;
        }
    }
}
