/* amqp_users: see the header. Must never let a user reach a queue that it could not reach in
 * RabbitMQ. Must never change a user that exists: only the event `other_user` does that. */
#include "common/access/amqp_users.h"

#include "common/access/amqp_permission.h"
#include "common/access/principal.h"
#include "common/access/rule.h"
#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/str.h"
#include "common/base/text.h"
#include "common/gateways/amqp_declared.h"
#include "common/gateways/amqp_json.h"
#include "common/gateways/amqp_names.h"
#include "common/wire/message.h"
#include "common/wire/mode.h"
#include "common/wire/scan.h"

#define PASSWORD "password:"

enum { CONFIGURE, WRITE, READ, PERMISSIONS };
static const char *const FIELDS[PERMISSIONS] = {"configure", "write", "read"};

/* A user's permissions in one vhost. */
struct grant {
    struct definitions *file;
    const char *user;
    const char *vhost;
    const json_t *item;   /* NULL once the user is planned */
    struct buf rules;     /* each with a NUL */
    json_t *by_namespace; /* in the user's first grant: the items of all its grants */
};

/* --- rules --- */

/* Can the user bind a queue to an exchange, and then publish there? In the API, a permission gives
 * the same rules with or without a file, so the file's exchanges do not count. */
static bool has_own_exchange(const struct grant *self, const struct permission *may)
{
    const json_t *by_vhost = self->file->is_from_api ? NULL : self->file->by_vhost;
    ITEM_EACH (item, json_object_get(by_vhost, self->vhost), "exchanges") {
        struct span name = span_of(item_text(item, "name"));
        if (permission_has(&may[WRITE], name) && permission_has(&may[READ], name) &&
            !item_flag(item, "internal", false)) {
            return true;
        }
    }
    for (size_t i = 0; i < PERMISSIONS; i++) {
        for (struct span rest = buf_span(&may[i].names); rest.size != 0;) {
            struct span name = span_after(str_take(&rest, '\n'), 1);
            bool can_exist =
                span_begins_with(name, span_of("amq."))
                    ? text_is_among(name,
                                    "amq. amq.direct amq.fanout amq.topic amq.headers amq.match")
                    : permission_has(&may[CONFIGURE], name);
            if (can_exist && permission_has(&may[WRITE], name) &&
                permission_has(&may[READ], name)) {
                return true;
            }
        }
    }
    return false;
}

/* In RabbitMQ, `write` for a queue allows binding it, and for amq.default, publishing to every
 * queue. Here, `pub` for a queue allows both. */
static void put_writes_to_queues(struct grant *self, const struct permission *may)
{
    const struct part part = {FIELDS[WRITE], self->user, self->vhost};
    bool publishes = permission_has(&may[WRITE], span_of("amq.default"));
    bool binds = may[READ].names.size != 0 && may[WRITE].names.size != 0;
    if (publishes && !binds) {
        buf_printf(&self->rules, "allow pub stream:#%c", '\0');
    } else if (publishes || (binds && has_own_exchange(self, may))) {
        permission_put_rules(&may[WRITE], "allow pub stream:", "", &self->rules);
    } else if (binds && self->file->is_from_api) {
        definitions_remark(
            self->file, STR_FORMAT(400, "user '%s' may not bind queues: it could publish to them",
                                   STR_ESCAPE(300, span_of(self->user))));
    } else if (binds) {
        definitions_refuse(self->file, part,
                           "user '%s': the right to bind queues would also let it publish to them",
                           self->user);
    }
    if (publishes && binds && !permission_has(&may[WRITE], span_of(""))) {
        definitions_refuse(
            self->file, part,
            "user '%s': the right to publish to all queues would also let it bind them",
            self->user);
    }
}

static void put_allows(struct grant *self)
{
    struct permission may[PERMISSIONS];
    for (size_t i = 0; i < PERMISSIONS; i++) {
        const char *expression = item_text(self->item, FIELDS[i]);
        may[i] = permission_read(expression);
        if (may[i].is_narrower) {
            definitions_refuse(
                self->file, (struct part){FIELDS[i], self->user, self->vhost},
                "user '%s': a part of the permission '%.200s' is no name (^a$) or prefix (^a)",
                self->user, expression);
        }
    }
    permission_put_rules(&may[CONFIGURE], "allow ensure stream:", "", &self->rules);
    permission_put_rules(&may[CONFIGURE], "allow ensure exchange:", "", &self->rules);
    put_writes_to_queues(self, may);
    permission_put_rules(&may[WRITE], "allow pub exchange:", "", &self->rules);
    permission_put_rules(&may[READ], "allow consume stream:", "@" AMQP_GROUP, &self->rules);
    permission_put_rules(&may[READ], "allow consume exchange:", "", &self->rules);
    for (size_t i = 0; i < PERMISSIONS; i++) {
        buf_release(&may[i].names);
    }
}

/* Rules do not look at routing keys. So a limit on them closes the whole exchange. */
static void put_topic_denials(struct grant *self, const json_t *item)
{
    const char *exchange = item_text(item, "exchange");
    for (size_t i = WRITE; exchange[0] != '\0' && i <= READ; i++) {
        if (!permission_allows_all(item_text(item, FIELDS[i]))) {
            definitions_refuse(
                self->file, (struct part){FIELDS[i], self->user, self->vhost},
                "user '%s': a right for only some routing keys of '%s'" AMQP_UNSUPPORTED,
                self->user, exchange);
            buf_printf(&self->rules, "deny %s exchange:", i == WRITE ? "pub" : "consume");
            amqp_name_encode(&self->rules, span_of(exchange));
            buf_append_byte(&self->rules, '\0');
        }
    }
}

static bool is_left_out(struct definitions *file, const char *user)
{
    return definitions_skip(file, (struct part){"user", user, NULL}) || strcmp(user, "guest") == 0;
}

/* Append rules with a namespace in front of what each is about. */
static void put_guest_rules(struct buf *out, struct span namespace_, struct span rules)
{
    for (struct span rest = rules; rest.size != 0;) {
        struct span target = str_take(&rest, '\0');
        struct span effect = str_take(&target, ' ');
        struct span verb = str_take(&target, ' ');
        buf_printf(out, "%.*s %.*s %.*s/%.*s%c", (int) effect.size, effect.data, (int) verb.size,
                   verb.data, (int) namespace_.size, namespace_.data, (int) target.size,
                   target.data, '\0');
    }
}

/* Move the user to the vhost "/", because a user's clients reach its namespace by that name. */
static void move_home(struct grant *self, const char *namespace_)
{
    struct buf rules = self->rules;
    self->rules = (struct buf){0};
    self->vhost = "/";
    put_guest_rules(&self->rules, span_of(namespace_), buf_span(&rules));
    buf_release(&rules);
}

/* A user belongs to the namespace of the first vhost in which it has permissions. */
static void collect_grants(struct definitions *file, const char *vhost, struct hash *by_user)
{
    if (json_object_get(file->by_vhost, vhost) == NULL ||
        definitions_skip(file, (struct part){"vhost", vhost, NULL})) {
        return;
    }
    struct hash *grants = hash_new();
    ITEM_EACH (item, json_object_get(file->by_vhost, vhost), "permissions") {
        const struct part part = {"permission", item_text(item, "user"), vhost};
        struct grant *grant = hash_get(grants, span_of(part.name));
        if (definitions_skip(file, part) || is_left_out(file, part.name)) {
            continue;
        }
        if (grant != NULL) {
            definitions_refuse(file, part, "the permissions of user '%s' come twice", part.name);
            continue;
        }
        grant = MEM_NEW(struct grant);
        *grant = (struct grant){.file = file, .user = part.name, .vhost = vhost, .item = item};
        put_allows(grant);
        (void) hash_put(grants, span_of(part.name), grant); /* it is new */
    }
    ITEM_EACH (item, json_object_get(file->by_vhost, vhost), "topic_permissions") {
        struct grant *grant = hash_get(grants, span_of(item_text(item, "user")));
        struct grant alone = {.file = file, .user = item_text(item, "user"), .vhost = vhost};
        if (grant != NULL) {
            put_topic_denials(grant, item);
        } else if (file->events->other_user != NULL && !is_left_out(file, alone.user)) {
            put_topic_denials(&alone, item); /* the user may have permissions already */
            buf_release(&alone.rules);
        }
    }
    LOCAL_BUF(room);
    const char *namespace_ = definitions_namespace(file, vhost, &room);
    HASH_EACH (struct grant, grant, grants) {
        struct grant *first = hash_get(by_user, span_of(grant->user));
        json_t *item = json_deep_copy(grant->item);
        if (first == NULL) {
            grant->by_namespace = json_pack("{so}", namespace_, item);
            if (file->is_from_api && strcmp(namespace_, file->home) != 0) {
                move_home(grant, namespace_);
            }
            (void) hash_put(by_user, span_of(grant->user), grant); /* it is new */
            continue;
        }
        (void) json_object_set_new(first->by_namespace, namespace_, item); /* needs only memory */
        if (file->is_from_api && strcmp(namespace_, file->home) == 0) {
            buf_append(&first->rules, buf_span(&grant->rules));
        } else {
            put_guest_rules(&first->rules, span_of(namespace_), buf_span(&grant->rules));
        }
        buf_release(&grant->rules);
        mem_free(grant);
    }
    hash_destroy(&grants);
}

/* --- users --- */

/* Is the user known by this name only through a certificate or an issuer? */
static bool has_only_foreign_login(const struct users *users, const Railgun__User *user,
                                   struct span login)
{
    const Railgun__UserBinding *binding;
    return !span_is(login, user->name) &&
           users_find_identity(users, "password", login, &binding) != user &&
           (users_find_identity(users, "cert", login, &binding) == user ||
            users_find_identity(users, "oidc", login, &binding) == user);
}

/* It is the name that Kafka's tools would give to a user with this login. */
const char *amqp_user_put_name(const struct users *users, const char *login, struct buf *out)
{
    LOCAL_BUF(name);
    buf_printf(&name, PASSWORD "%s", login);
    Railgun__UserBinding binding = {MESSAGE(user_binding), .name = borrowed(buf_text(&name))};
    const Railgun__Access naming = {MESSAGE(access), WITH(op, RAILGUN__ACCESS__OP__SET_SCRAM),
                                    .binding = &binding};
    const char *problem = principal_find_user(users, &naming, out);
    const Railgun__User *user = users_find(users, buf_span(out));
    if (user != NULL && has_only_foreign_login(users, user, span_of(login))) {
        buf_reset(out);
        return "another user has this name in a certificate or at an issuer";
    }
    return problem;
}

const char *amqp_user_take_password(const json_t *item, struct password_room *room,
                                    Railgun__Access *request)
{
    struct span hash = span_of(item_text(item, "password_hash"));
    struct span plain = span_of(item_text(item, "password"));
    request->n_bindings = hash.size + plain.size != 0;
    if (hash.size != 0) {
        return password_import(hash, room, request->bindings[0]) == NULL
                   ? NULL
                   : "its password_hash is not made with SHA-256 or SHA-512";
    }
    return plain.size != 0 ? password_make(plain, room, request->bindings[0]) : NULL;
}

static bool are_among(char *const *rules, size_t count, char *const *others, size_t other_count)
{
    bool has_all = true;
    for (size_t i = 0; has_all && i < count; i++) {
        size_t at = 0;
        while (at < other_count && strcmp(rules[i], others[at]) != 0) {
            at++;
        }
        has_all = at < other_count;
    }
    return has_all;
}

/* Has the user exactly these rights, in any order? */
static bool has_only_rules(const Railgun__User *user, char *const *rules, size_t count)
{
    return user->n_roles + user->n_acls == 0 &&
           are_among(rules, count, user->rules, user->n_rules) &&
           are_among(user->rules, user->n_rules, rules, count);
}

/* Point to the rules of a list, and return their number. Stop at one more than a user may have. */
static size_t split_rules(struct span list, char *rules[RULES_MAX + 1])
{
    size_t count = 0;
    while (list.size != 0 && count <= RULES_MAX) {
        rules[count++] = borrowed((const char *) str_take(&list, '\0').data);
    }
    return count;
}

static bool is_as_wanted(const struct users *users, const Railgun__User *user,
                         const Railgun__Access *request)
{
    const Railgun__UserBinding *binding;
    return strcmp(user->namespace_, request->namespace_) == 0 &&
           has_only_rules(user, request->rules, request->n_rules) &&
           (request->n_bindings == 0 ||
            users_find_binding(users, span_of(request->bindings[0]->name), &binding) == user);
}

/* Decide as the server will, and change `users` so. Returns NULL, or a reason for people. */
static const char *plan_request(struct definitions *file, struct users *users, const char *vhost,
                                const Railgun__Access *request)
{
    LOCAL_SECRET(bytes);
    const char *problem = NULL;
    const Railgun__User *user = users_find(users, span_of(request->user));
    definitions_note(file, (struct part){"user", request->user, vhost},
                     user != NULL ? IMPORT_KEEP : IMPORT_CREATE);
    if (user != NULL) {
        return is_as_wanted(users, user, request) ? NULL
                                                  : "it exists here, with other rights or logins";
    }
    int error = users_decide(users, request, 0, CLUSTER_LEVEL_NEWEST, &bytes, &problem);
    error = error == 0 ? users_apply(users, buf_span(&bytes)) : error;
    if (error != 0) {
        return problem != NULL ? problem : err_text(error);
    }
    buf_reset(&bytes);
    scan_pack(&bytes, &request->base);
    file->events->add(file->ud, NULL, buf_span(&bytes));
    return NULL;
}

static void plan_user(struct definitions *file, struct users *users, const json_t *item,
                      const struct grant *grant)
{
    LOCAL_BUF(login);
    LOCAL_BUF(name);
    LOCAL_BUF(namespace_);
    struct password_room room = {0};
    char *rules[RULES_MAX + 1];
    buf_printf(&login, PASSWORD "%s", grant->user);
    Railgun__UserBinding binding = {MESSAGE(user_binding), .name = borrowed(buf_text(&login))};
    const char *problem = amqp_user_put_name(users, grant->user, &name);
    Railgun__Access request = {
        MESSAGE(access),
        WITH(op, RAILGUN__ACCESS__OP__ADD_USER),
        .user = borrowed(buf_text(&name)),
        .namespace_ = borrowed(definitions_namespace(file, grant->vhost, &namespace_)),
        .rules = rules,
        .bindings = &(Railgun__UserBinding *){&binding},
        WITH(earlier_rules, false), /* so it may have no rights at all */
    };
    request.n_rules = split_rules(buf_span(&grant->rules), rules);
    if (problem == NULL) {
        problem = amqp_user_take_password(item, &room, &request);
    }
    if (problem == NULL) {
        problem = plan_request(file, users, grant->vhost, &request);
    }
    if (request.n_bindings == 0) {
        definitions_remark(
            file,
            STR_FORMAT(400, "user '%s' has no password: give it a login with `adminctl user bind`",
                       request.user));
    }
    if (problem != NULL) {
        definitions_refuse(file, (struct part){"user", grant->user, NULL}, "user '%s': %s",
                           grant->user, problem);
    }
    if (json_object_size(json_object_get(item, "limits")) != 0) {
        definitions_refuse(file, (struct part){"limits", grant->user, NULL},
                           "user '%s': a limit for one user" AMQP_UNSUPPORTED, grant->user);
    }
    explicit_bzero(&room, sizeof(room));
}

static bool is_for_caller(struct definitions *file, const struct users *users, const char *login,
                          const struct grant *grant)
{
    LOCAL_BUF(name);
    if (file->events->other_user == NULL || is_left_out(file, login)) {
        return false;
    }
    return grant == NULL || (amqp_user_put_name(users, login, &name) == NULL &&
                             users_find(users, buf_span(&name)) != NULL);
}

int import_plan_users(struct definitions *file, int (*fetch)(void *ud, struct users *users))
{
    struct hash *grants = hash_new();
    struct users *users = users_new();
    collect_grants(file, "/", grants); /* first, because a client's `/` is its user's namespace */
    for (void *at = json_object_iter(file->by_vhost); at != NULL;
         at = json_object_iter_next(file->by_vhost, at)) {
        if (strcmp(json_object_iter_key(at), "/") != 0) {
            collect_grants(file, json_object_iter_key(at), grants);
        }
    }
    int result = hash_count(grants) != 0 ? fetch(file->ud, users) : 0;
    ITEM_EACH (item, result == 0 ? file->root : NULL, "users") {
        const struct part part = {"user", item_text(item, "name"), NULL};
        struct grant *grant = hash_get(grants, span_of(part.name));
        if (grant != NULL && grant->item == NULL) {
            definitions_refuse(file, part, "user '%s' comes twice", part.name);
        } else if (is_for_caller(file, users, part.name, grant)) {
            file->events->other_user(file->ud, item, grant != NULL ? grant->by_namespace : NULL);
        } else if (grant != NULL) {
            plan_user(file, users, item, grant);
        } else if (!definitions_skip(file, part)) {
            const char *why =
                is_left_out(file, part.name) ? "local programs need no login" : "it has no vhost";
            definitions_remark(file, STR_FORMAT(400, "user '%s' is left out: %s",
                                                STR_ESCAPE(300, span_of(part.name)), why));
        }
        if (grant != NULL) {
            grant->item = NULL;
        }
    }
    HASH_EACH (struct grant, grant, grants) {
        if (result == 0 && grant->item != NULL && is_for_caller(file, users, grant->user, grant)) {
            json_auto_t *item = json_pack("{ss}", "name", grant->user);
            file->events->other_user(file->ud, item, grant->by_namespace);
        } else if (result == 0 && grant->item != NULL) {
            definitions_refuse(file, (struct part){"user", grant->user, NULL},
                               "user '%s' has permissions, but is not in \"users\"", grant->user);
        }
        buf_release(&grant->rules);
        json_decref(grant->by_namespace);
    }
    hash_destroy_all(&grants);
    users_destroy(&users);
    return result;
}

/* --- the permissions of a user that exists --- */

/* NULL if the user has no password. */
static const char *password_name(const Railgun__User *user)
{
    for (size_t i = 0; i < user->n_bindings; i++) {
        if (span_begins_with(span_of(user->bindings[i]->name), span_of(PASSWORD))) {
            return user->bindings[i]->name + strlen(PASSWORD);
        }
    }
    return NULL;
}

const char *amqp_user_login(const Railgun__User *user)
{
    return password_name(user) != NULL ? password_name(user) : user->name;
}

bool amqp_user_is_plain(const Railgun__User *user)
{
    return user->n_roles == 0 && password_name(user) != NULL;
}

/* Read a rule, and give it its namespace. Returns false unless it allows something. */
static bool read_allow(const Railgun__User *user, size_t index, struct rule *ret_rule)
{
    if (rule_read(span_of(user->rules[index]), ret_rule) != NULL || ret_rule->is_deny) {
        return false;
    }
    if (ret_rule->namespace_.size == 0) {
        ret_rule->namespace_ = span_of(user->namespace_);
    }
    return true;
}

static bool is_of_vhost(const struct rule *rule, struct span namespace_)
{
    return (rule->kind == RULES_STREAM || rule->kind == RULES_EXCHANGE) &&
           span_equal(rule->namespace_, namespace_);
}

static uint32_t role_verbs(const Railgun__User *user, struct span namespace_)
{
    uint32_t verbs = user_verbs(user);
    return (verbs & ACCESS_OPERATE) != 0 || span_is(namespace_, user->namespace_) ? verbs : 0;
}

json_t *amqp_user_tags(uint32_t verbs)
{
    return (verbs & ACCESS_ROOT) != 0      ? json_pack("[s]", "administrator")
           : (verbs & ACCESS_OPERATE) != 0 ? json_pack("[ss]", "monitoring", "policymaker")
                                           : json_pack("[s]", "management");
}

json_t *amqp_user_item(const Railgun__User *user)
{
    return json_pack("{so ss ss so}", "name", value_of_text(span_of(amqp_user_login(user))),
                     "password_hash", "", "hashing_algorithm", "rabbit_password_hashing_sha256",
                     "tags", amqp_user_tags(user_verbs(user)));
}

void amqp_user_put_namespaces(const Railgun__User *user, struct buf *out)
{
    struct hash *seen = hash_new();
    buf_printf(out, "%s\n", user->namespace_);
    for (size_t i = 0; i < user->n_rules; i++) {
        struct rule rule;
        if (read_allow(user, i, &rule) && !span_is(rule.namespace_, user->namespace_) &&
            hash_put(seen, rule.namespace_, out) == NULL) {
            buf_append(out, rule.namespace_);
            buf_append_byte(out, '\n');
        }
    }
    hash_destroy(&seen);
}

bool amqp_user_has_rights(const Railgun__User *user, struct span namespace_)
{
    bool has_any = role_verbs(user, namespace_) != 0;
    for (size_t i = 0; !has_any && i < user->n_rules; i++) {
        struct rule rule;
        has_any = read_allow(user, i, &rule) && is_of_vhost(&rule, namespace_);
    }
    return has_any;
}

static void add_patterns(struct buf *expression, const Railgun__User *user, struct span namespace_,
                         enum access_verb verb, enum rules_kind kind)
{
    for (size_t i = 0; i < user->n_rules; i++) {
        struct rule rule;
        if (read_allow(user, i, &rule) && is_of_vhost(&rule, namespace_) && rule.kind == kind &&
            (rule.verbs & verb) != 0 &&
            (!rule.has_group || pattern_matches(&rule.group, span_of(AMQP_GROUP)))) {
            permission_add_pattern(
                expression, /* with the `*` that follows a prefix */
                span_make(rule.name.text.data, rule.name.text.size + rule.name.is_prefix));
        }
    }
}

json_t *amqp_user_permission(const Railgun__User *user, struct span namespace_)
{
    static const enum access_verb verbs[PERMISSIONS] = {ACCESS_ENSURE, ACCESS_PUB, ACCESS_CONSUME};
    json_t *item = json_object();
    for (size_t i = 0; i < PERMISSIONS; i++) {
        LOCAL_BUF(expression);
        buf_append_text(&expression, (role_verbs(user, namespace_) & verbs[i]) != 0 ? ".*" : "");
        add_patterns(&expression, user, namespace_, verbs[i], RULES_EXCHANGE);
        if (i != WRITE || expression.size == 0) { /* see put_writes_to_queues */
            add_patterns(&expression, user, namespace_, verbs[i], RULES_STREAM);
        }
        /* fails only without memory, or for a name that is not UTF-8 */
        (void) json_object_set_new(item, FIELDS[i], json_string(buf_text(&expression)));
    }
    return item;
}

/* Append the rules for a checked item with `configure`, `write` and `read`. */
static void put_rules(struct definitions *file, const Railgun__User *user, struct span namespace_,
                      const json_t *item, struct buf *rules)
{
    struct grant grant = {.file = file, .user = amqp_user_login(user), .vhost = "", .item = item};
    put_allows(&grant);
    if (span_is(namespace_, user->namespace_)) {
        buf_append(rules, buf_span(&grant.rules));
    } else {
        put_guest_rules(rules, namespace_, buf_span(&grant.rules));
    }
    buf_release(&grant.rules);
}

static bool is_replaced(const struct rule *rule, const json_t *permissions)
{
    LOCAL_BUF(namespace_);
    buf_set(&namespace_, rule->namespace_);
    return is_of_vhost(rule, rule->namespace_) &&
           json_object_get(permissions, buf_text(&namespace_)) != NULL;
}

void amqp_user_put_rules(struct definitions *file, const Railgun__User *user, json_t *permissions,
                         struct buf *rules)
{
    for (size_t i = 0; i < user->n_rules; i++) {
        struct rule rule;
        if (read_allow(user, i, &rule) && !is_replaced(&rule, permissions)) {
            buf_printf(rules, "%s%c", user->rules[i], '\0');
        }
    }
    const char *namespace_ = NULL;
    json_t *item = NULL;
    json_object_foreach(permissions, namespace_, item)
    {
        put_rules(file, user, span_of(namespace_), item, rules);
    }
}

static void ignore_refusal(void *ud, struct part part, const char *reason)
{
    (void) ud;
    (void) part;
    (void) reason;
}

bool amqp_user_is_importable(const Railgun__User *user)
{
    static const struct definitions_events events = {.refuse = ignore_refusal};
    struct definitions file = {.events = &events, .is_from_api = true};
    LOCAL_BUF(namespaces);
    LOCAL_BUF(list);
    char *rules[RULES_MAX + 1];
    amqp_user_put_namespaces(user, &namespaces);
    for (struct span rest = buf_span(&namespaces); rest.size != 0;) {
        struct span namespace_ = str_take(&rest, '\n');
        json_t *item = amqp_user_permission(user, namespace_);
        put_rules(&file, user, namespace_, item, &list);
        json_decref(item);
    }
    return amqp_user_is_plain(user) && file.refusals == 0 &&
           has_only_rules(user, rules, split_rules(buf_span(&list), rules));
}
