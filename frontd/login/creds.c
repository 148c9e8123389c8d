/* creds: see the header. cjose does not know NATS's kind of signature. */
#include "frontd/login/creds.h"

#include "common/access/binding.h"
#include "common/base/minmax.h"
#include "common/base/str.h"

#include "frontd/login/jwt_part.h"

#define US_PER_SECOND UINT64_C(1000000)

static bool is_empty(const json_t *value)
{
    return value == NULL || json_is_null(value) || json_is_false(value) ||
           (json_is_array(value) && json_array_size(value) == 0) ||
           (json_is_object(value) && json_object_size(value) == 0) ||
           (json_is_string(value) && json_string_length(value) == 0);
}

static bool read_key(struct span text, char kind, char ret_key[NKEY_SIZE + 1])
{
    return nkey_kind(text) == kind && str_copy(ret_key, NKEY_SIZE + 1, text) == 0;
}

static bool read_time(const json_t *value, uint64_t *ret_us)
{
    json_int_t seconds = json_integer_value(value);
    *ret_us = min_u64((uint64_t) seconds, INT64_MAX / US_PER_SECOND) * US_PER_SECOND;
    return is_empty(value) || (json_is_integer(value) && seconds >= 0);
}

/* --- restrictions --- */

static bool lists_text(const json_t *array, const char *text)
{
    for (size_t i = 0; i < json_array_size(array); i++) {
        if (str_is_any_case(span_or_empty(json_string_value(json_array_get(array, i))), text)) {
            return true;
        }
    }
    return false;
}

/* Does this login keep to a member of `nats`? */
static bool keeps_to(const char *name, const json_t *value, const struct creds_use *use)
{
    static const char *const KNOWN[] = {
        "pub",  "sub",  "resp",    "bearer_token",   "issuer_account",
        "tags", "type", "version", "times_location",
    };
    json_int_t limit = json_integer_value(value);
    for (size_t i = 0; i < sizeof(KNOWN) / sizeof(KNOWN[0]); i++) {
        if (strcmp(name, KNOWN[i]) == 0) {
            return true;
        }
    }
    if (strcmp(name, "allowed_connection_types") == 0) {
        return is_empty(value) || lists_text(value, use->is_websocket ? "WEBSOCKET" : "STANDARD");
    }
    if (strcmp(name, "payload") == 0 && limit > 0) {
        return true; /* it becomes the limit of the connection */
    }
    return limit == -1 || (is_empty(value) && !json_is_object(value));
}

/* Since version 2, an absent limit is 0. But a file of a scoped signing key has none at all. */
static bool is_scoped(const json_t *nats)
{
    return json_object_get(nats, "subs") == NULL && json_object_get(nats, "payload") == NULL &&
           json_object_get(nats, "data") == NULL && jwt_text(nats, "issuer_account").size != 0;
}

/* Returns the name of a restriction that this login would break, or NULL. */
static const char *find_broken(json_t *nats, bool are_limits_optional, const struct creds_use *use)
{
    for (void *at = json_object_iter(nats); at != NULL; at = json_object_iter_next(nats, at)) {
        if (!keeps_to(json_object_iter_key(at), json_object_iter_value(at), use)) {
            return json_object_iter_key(at);
        }
    }
    bool has_subs = json_object_get(nats, "subs") != NULL;
    if (are_limits_optional || (has_subs && json_object_get(nats, "payload") != NULL)) {
        return NULL;
    }
    return has_subs ? "payload" : "subs";
}

/* --- permissions --- */

/* Append rules to `texts`, each with a NUL. */
static bool add_rules(const json_t *permission, const char *effect, const char *verb,
                      struct buf *texts)
{
    const json_t *subjects = json_object_get(permission, effect);
    for (size_t i = 0; i < json_array_size(subjects); i++) {
        size_t start = texts->size;
        buf_printf(texts, "%s %s subject:%s", effect, verb,
                   or_empty(json_string_value(json_array_get(subjects, i))));
        if (rule_problem(span_after(buf_span(texts), start)) != NULL) {
            return false;
        }
        buf_append_byte(texts, 0);
    }
    return is_empty(subjects) || json_is_array(subjects);
}

/* `is_open`: without a list of allowed subjects, all are allowed. */
static bool add_permission(const json_t *nats, const char *verb, bool is_open, struct buf *texts)
{
    json_t *permission = json_object_get(nats, verb);
    json_t *allowed = NULL;
    json_t *denied = NULL;
    if (!is_empty(permission) &&
        json_unpack(permission, "{s?o s?o !}", "allow", &allowed, "deny", &denied) != 0) {
        return false;
    }
    if (is_open && is_empty(allowed)) {
        buf_printf(texts, "allow %s subject:>", verb);
        buf_append_byte(texts, 0);
    }
    return add_rules(permission, "allow", verb, texts) &&
           add_rules(permission, "deny", verb, texts);
}

/* In the file, 0 is the default, and a negative number is no limit. */
static bool read_responses(json_t *resp, struct creds_responses *ret_responses)
{
    enum { NS_PER_MS = 1000000 };
    json_int_t count = 0;
    json_int_t ns = 0;
    if (resp == NULL || json_is_null(resp)) {
        return true;
    }
    if (json_unpack(resp, "{s?I s?I !}", "max", &count, "ttl", &ns) != 0) {
        return false;
    }
    ret_responses->count = count != 0 ? (uint64_t) count : CREDS_RESPONSES_COUNT;
    ret_responses->ms = ns != 0 ? (uint64_t) ns / NS_PER_MS : CREDS_RESPONSES_MS;
    return true;
}

static bool read_rules(const json_t *nats, bool responds, struct rules **ret_rules)
{
    char *starts[RULES_MAX] = {0};
    size_t count = 0;
    LOCAL_BUF(texts);
    if (!responds && is_empty(json_object_get(nats, "pub")) &&
        is_empty(json_object_get(nats, "sub"))) {
        return true;
    }
    if (!add_permission(nats, "pub", !responds, &texts) ||
        !add_permission(nats, "sub", true, &texts)) {
        return false;
    }
    for (size_t at = 0; at < texts.size; count++) {
        if (count == RULES_MAX) {
            return false;
        }
        starts[count] = (char *) texts.data + at;
        at += strlen(starts[count]) + 1;
    }
    *ret_rules = rules_new(starts, count);
    return true;
}

/* --- the whole JWT --- */

static bool refuse(struct buf *why, const char *text)
{
    buf_append_text(why, text);
    return false;
}

/* Take the limits of a file, or of the scope of its signing key. */
static bool take_limits(struct creds *self, json_t *limits, bool are_optional,
                        const struct creds_use *use, struct buf *why)
{
    char name[64];
    const char *broken = find_broken(limits, are_optional, use);
    if (broken != NULL) {
        buf_printf(why, "the file's restriction %s is not met, or cannot be enforced",
                   str_escape(span_of(broken), name, sizeof(name)));
        return false;
    }
    json_int_t payload_max = json_integer_value(json_object_get(limits, "payload"));
    self->payload_max = payload_max > 0 ? (uint64_t) payload_max : UINT64_MAX;
    self->is_bearer = json_is_true(json_object_get(limits, "bearer_token"));
    return true;
}

static bool read_claims(const json_t *claims, bool is_version_1, const struct creds_use *use,
                        struct creds *self, struct buf *why)
{
    json_t *nats = json_object_get(claims, "nats");
    uint64_t begins_us = 0;
    if (!read_key(jwt_text(claims, "iss"), 'A', self->issuer) ||
        !read_key(jwt_text(claims, "sub"), 'U', self->key) || !json_is_object(nats) ||
        !span_is(jwt_text(is_version_1 ? claims : nats, "type"), "user") ||
        (!is_version_1 && json_integer_value(json_object_get(nats, "version")) != 2) ||
        !read_time(json_object_get(claims, "exp"), &self->expires_us) ||
        !read_time(json_object_get(claims, "nbf"), &begins_us)) {
        return refuse(why, "the JWT is not that of a NATS user");
    }
    if (use->now_us < begins_us) {
        return refuse(why, "the file is not valid yet");
    }
    self->is_scoped = !is_version_1 && is_scoped(nats);
    return take_limits(self, nats, is_version_1 || self->is_scoped, use, why);
}

bool creds_read(struct span jwt, const struct creds_use *use, struct creds *ret_creds,
                struct buf *why)
{
    struct span rest = jwt;
    struct span first = str_take(&rest, '.');
    struct span second = str_take(&rest, '.');
    json_auto_t *header = jwt_part_read(first, 0);
    json_auto_t *claims = jwt_part_read(second, 0);
    bool is_version_1 = str_is_any_case(jwt_text(header, "alg"), "ed25519");
    *ret_creds = (struct creds){.claims = second, .signature = rest};
    bool is_good = is_version_1 || str_is_any_case(jwt_text(header, "alg"), "ed25519-nkey")
                       ? read_claims(claims, is_version_1, use, ret_creds, why)
                       : refuse(why, "the JWT is not signed with an NKey");
    if (is_good) {
        ret_creds->signed_part =
            is_version_1 ? second : span_make(jwt.data, first.size + 1 + second.size);
    }
    return is_good;
}

/* --- the account --- */

static json_t *account_read(struct span jwt)
{
    (void) str_take(&jwt, '.'); /* the header */
    return jwt_part_read(str_take(&jwt, '.'), 0);
}

/* The account's entry for a key that may sign files: a text, or a scope. NULL: there is none. */
static json_t *find_signer(const json_t *account, struct span key)
{
    const json_t *keys = json_object_get(json_object_get(account, "nats"), "signing_keys");
    for (size_t i = 0; i < json_array_size(keys); i++) {
        json_t *each = json_array_get(keys, i);
        if (span_equal(key, json_is_object(each) ? jwt_text(each, "key")
                                                 : span_or_empty(json_string_value(each)))) {
            return each;
        }
    }
    return span_equal(jwt_text(account, "sub"), key) ? json_object_get(account, "sub") : NULL;
}

static bool has_permissions(const json_t *nats)
{
    return !is_empty(json_object_get(nats, "pub")) || !is_empty(json_object_get(nats, "sub")) ||
           json_is_object(json_object_get(nats, "resp"));
}

static bool has_placeholder(const json_t *scope)
{
    LOCAL_BUF(text);
    size_t size = json_dumpb(scope, NULL, 0, JSON_COMPACT);
    char *room = (char *) buf_reserve(&text, size + 1);
    return memmem(room, json_dumpb(scope, room, size, JSON_COMPACT), "{{", 2) != NULL;
}

static const char *limits_problem(const json_t *limits)
{
    static const char *const NAMES[] = {"conn", "subs", "data"};
    for (size_t i = 0; i < sizeof(NAMES) / sizeof(NAMES[0]); i++) {
        const json_t *limit = json_object_get(limits, NAMES[i]);
        if (limit != NULL && json_integer_value(limit) != -1) {
            return "account: its limits conn, subs and data cannot be enforced. Remove them from "
                   "the JWT, and use `adminctl quota set`";
        }
    }
    return NULL;
}

const char *creds_account_problem(struct span account, struct span binding)
{
    json_auto_t *claims = account.size <= BINDING_ACCOUNT_MAX ? account_read(account) : NULL;
    const json_t *nats = json_object_get(claims, "nats");
    struct span key = {0};
    if (!span_is(jwt_text(nats, "type"), "account")) {
        return "account: this is not the JWT of a NATS account, of version 2";
    }
    const json_t *signer =
        binding_kind_of(binding, &key) == BINDING_NKEY ? find_signer(claims, key) : NULL;
    if (signer == NULL) {
        return "account: the key is neither that of the account, nor one of its signing keys";
    }
    if (has_placeholder(json_object_get(signer, "template"))) {
        return "account: the key's scope has a placeholder such as {{name()}}. Bind the key of "
               "each file to its own user";
    }
    if (!is_empty(json_object_get(json_object_get(nats, "authorization"), "auth_users"))) {
        return "account: it has an auth callout, which Railgun does not ask";
    }
    return limits_problem(json_object_get(nats, "limits"));
}

/* A revocation ends the files that were issued up to its time. */
static bool is_revoked(const json_t *revocations, const char *key, const json_t *file)
{
    const json_t *time = json_object_get(revocations, key);
    return time != NULL &&
           json_integer_value(json_object_get(file, "iat")) <= json_integer_value(time);
}

bool creds_apply_account(struct creds *self, struct span account, const struct creds_use *use,
                         struct buf *why)
{
    json_auto_t *claims = account_read(account);
    json_auto_t *file = jwt_part_read(self->claims, 0);
    const json_t *nats = json_object_get(claims, "nats");
    const json_t *limits = json_object_get(nats, "limits");
    const json_t *revocations = json_object_get(nats, "revocations");
    const json_t *signer = find_signer(claims, span_of(self->issuer));
    uint64_t begins_us = 0;
    uint64_t expires_us = 0;
    self->account = account;
    if (signer == NULL || !read_time(json_object_get(claims, "nbf"), &begins_us) ||
        !read_time(json_object_get(claims, "exp"), &expires_us) || use->now_us < begins_us) {
        return refuse(why, "the account's JWT is not valid");
    }
    if (is_revoked(revocations, self->key, file) || is_revoked(revocations, "*", file)) {
        return refuse(why, "the account has revoked the file");
    }
    if (json_is_object(signer) != self->is_scoped ||
        (self->is_scoped && has_permissions(json_object_get(file, "nats")))) {
        return refuse(why, "either a file or the scope of its signing key must have the limits");
    }
    if (self->is_scoped &&
        !take_limits(self, json_object_get(signer, "template"), true, use, why)) {
        return false;
    }
    if (self->is_bearer && json_is_true(json_object_get(limits, "disallow_bearer"))) {
        return refuse(why, "the account allows no bearer tokens");
    }
    json_int_t payload_max = json_integer_value(json_object_get(limits, "payload"));
    if (payload_max > 0) {
        self->payload_max = min_u64(self->payload_max, (uint64_t) payload_max);
    }
    if (expires_us != 0 && (self->expires_us == 0 || expires_us < self->expires_us)) {
        self->expires_us = expires_us;
    }
    return true;
}

bool creds_read_permissions(const struct creds *self, struct rules **ret_rules,
                            struct creds_responses *ret_responses)
{
    json_auto_t *claims = jwt_part_read(self->claims, 0);
    json_auto_t *account = account_read(self->account);
    const json_t *given = json_object_get(claims, "nats");
    if (account != NULL && self->is_scoped) {
        given = json_object_get(find_signer(account, span_of(self->issuer)), "template");
    }
    if (account != NULL && !has_permissions(given)) {
        given = json_object_get(json_object_get(account, "nats"), "default_permissions");
    }
    *ret_rules = NULL;
    *ret_responses = (struct creds_responses){0};
    return claims != NULL && read_responses(json_object_get(given, "resp"), ret_responses) &&
           read_rules(given, ret_responses->count != 0, ret_rules);
}
