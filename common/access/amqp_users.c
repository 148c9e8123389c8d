/* amqp_users: see the header. Must never let a user reach a queue that it could not reach in
 * RabbitMQ. An import must never change a user that exists. */
#include "common/access/amqp_users.h"

#include "common/access/amqp_permission.h"
#include "common/access/password.h"
#include "common/access/principal.h"
#include "common/access/rules.h"
#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/str.h"
#include "common/base/text.h"
#include "common/gateways/amqp_declared.h"
#include "common/gateways/amqp_names.h"
#include "common/wire/message.h"
#include "common/wire/mode.h"
#include "common/wire/scan.h"

enum { CONFIGURE, WRITE, READ, PERMISSIONS };
static const char *const FIELDS[PERMISSIONS] = {"configure", "write", "read"};

/* A user's permissions in one vhost. */
struct grant {
    struct definitions *file;
    const char *user;
    const char *vhost;
    const json_t *item; /* NULL once the user is planned */
    struct buf rules;   /* each with a NUL */
};

/* --- rules --- */

/* Can the user bind a queue to an exchange, and then publish there? */
static bool has_own_exchange(const struct grant *self, const struct permission *may)
{
    ITEM_EACH (item, json_object_get(self->file->by_vhost, self->vhost), "exchanges") {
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
        if (!text_is_among(span_of(item_text(item, FIELDS[i])), ".* ^.* .*$ ^.*$")) {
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

/* Add the rules for a further vhost to those of the user, each with the namespace in front. */
static void add_guest_rules(struct grant *self, const struct grant *further)
{
    LOCAL_BUF(namespace_);
    (void) definitions_namespace(self->file, further->vhost, &namespace_); /* returns its text */
    for (struct span rest = buf_span(&further->rules); rest.size != 0;) {
        struct span target = str_take(&rest, '\0');
        struct span effect = str_take(&target, ' ');
        struct span verb = str_take(&target, ' ');
        buf_printf(&self->rules, "%.*s %.*s %s/%.*s%c", (int) effect.size, effect.data,
                   (int) verb.size, verb.data, buf_text(&namespace_), (int) target.size,
                   target.data, '\0');
    }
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
        *grant = (struct grant){file, part.name, vhost, item, {0}};
        put_allows(grant);
        (void) hash_put(grants, span_of(part.name), grant); /* it is new */
    }
    ITEM_EACH (item, json_object_get(file->by_vhost, vhost), "topic_permissions") {
        struct grant *grant = hash_get(grants, span_of(item_text(item, "user")));
        if (grant != NULL) {
            put_topic_denials(grant, item);
        }
    }
    HASH_EACH (struct grant, grant, grants) {
        struct grant *first = hash_get(by_user, span_of(grant->user));
        if (first == NULL) {
            (void) hash_put(by_user, span_of(grant->user), grant); /* it is new */
            continue;
        }
        add_guest_rules(first, grant);
        buf_release(&grant->rules);
        mem_free(grant);
    }
    hash_destroy(&grants);
}

/* --- users --- */

/* Returns NULL, or a reason for people. */
static const char *take_password(const json_t *item, struct password_room *room,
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

static bool is_as_wanted(const struct users *users, const Railgun__User *user,
                         const Railgun__Access *request)
{
    const Railgun__UserBinding *binding;
    bool is_same = strcmp(user->namespace_, request->namespace_) == 0 &&
                   user->n_roles + user->n_acls == 0 && user->n_rules == request->n_rules;
    for (size_t i = 0; is_same && i < user->n_rules; i++) {
        is_same = strcmp(user->rules[i], request->rules[i]) == 0;
    }
    return is_same &&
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
    buf_printf(&login, "password:%s", grant->user);
    Railgun__UserBinding binding = {MESSAGE(user_binding), .name = borrowed(buf_text(&login))};
    /* It gets the name that Kafka's tools would give to a user with this login. */
    const Railgun__Access naming = {MESSAGE(access), WITH(op, RAILGUN__ACCESS__OP__SET_SCRAM),
                                    .binding = &binding};
    const char *problem = principal_find_user(users, &naming, &name);
    Railgun__Access request = {
        MESSAGE(access),
        WITH(op, RAILGUN__ACCESS__OP__ADD_USER),
        .user = borrowed(buf_text(&name)),
        .namespace_ = borrowed(definitions_namespace(file, grant->vhost, &namespace_)),
        .rules = rules,
        .bindings = &(Railgun__UserBinding *){&binding},
        WITH(earlier_rules, false), /* so it may have no rights at all */
    };
    for (struct span rest = buf_span(&grant->rules);
         rest.size != 0 && request.n_rules <= RULES_MAX;) {
        rules[request.n_rules++] = borrowed((const char *) str_take(&rest, '\0').data);
    }
    problem = problem != NULL ? problem : take_password(item, &room, &request);
    problem = problem != NULL ? problem : plan_request(file, users, grant->vhost, &request);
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
        } else if (grant != NULL) {
            plan_user(file, users, item, grant);
            grant->item = NULL;
        } else if (!definitions_skip(file, part)) {
            const char *why =
                is_left_out(file, part.name) ? "local programs need no login" : "it has no vhost";
            definitions_remark(file, STR_FORMAT(400, "user '%s' is left out: %s",
                                                STR_ESCAPE(300, span_of(part.name)), why));
        }
    }
    HASH_EACH (struct grant, grant, grants) {
        if (result == 0 && grant->item != NULL) {
            definitions_refuse(file, (struct part){"user", grant->user, NULL},
                               "user '%s' has permissions, but is not in \"users\"", grant->user);
        }
        buf_release(&grant->rules);
    }
    hash_destroy_all(&grants);
    users_destroy(&users);
    return result;
}
