/* users: see the header. Owns each user and quota twice: encoded, and unpacked. */
#include "common/access/users.h"

#include "common/access/binding.h"
#include "common/access/cert_name.h"
#include "common/access/guest_rules.h"
#include "common/access/reserved.h"
#include "common/access/roles.h"
#include "common/access/token.h"
#include "common/base/crc32c.h"
#include "common/base/err.h"
#include "common/base/hash.h"
#include "common/base/mem.h"
#include "common/wire/catalog.view.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "common/wire/scan.h"

struct bound {
    const Railgun__User *user;
    const Railgun__UserBinding *binding;
};

struct held {
    const Railgun__User *user;
    uint8_t key[];
};

/* A user or a quota. */
struct entry {
    Railgun__User *user;
    Railgun__Quota *quota;
    struct span name; /* of the user, or of the quota's namespace */
    uint8_t *field;   /* encoded as a field of UserTable */
    size_t size;
    size_t index;
    struct rules *rules; /* NULL until they are needed */
    struct hash *guests; /* likewise; see guest_index_new */
    struct bound *bound; /* one for each binding */
};

struct entries {
    struct entry **items;
    size_t count;
    size_t capacity;
    struct hash *by_name;
};

struct users {
    struct entries users;
    struct entries quotas;
    struct hash *by_token;     /* the users, by the names of their tokens */
    struct hash *by_binding;   /* struct bound */
    struct hash *by_principal; /* struct held */
    size_t size;
    uint32_t checksum; /* the sum of those of all entries */
    uint64_t quota_serial;
    struct reserved *reserved;
    struct buf *bytes; /* the encoded table; empty until it is needed */
};

/* --- entries --- */

bool user_token_is_valid(const Railgun__UserToken *token)
{
    return token->token_id != NULL && strlen(token->token_id) == TOKEN_ID_SIZE && token->has_hash &&
           token->hash.len == TOKEN_HASH_SIZE;
}

bool user_token_is_over(const Railgun__UserToken *token, uint64_t now_us)
{
    return token->expires_us != 0 && now_us >= token->expires_us;
}

bool quota_has_limits(const Railgun__Quota *quota)
{
    return (quota->streams | quota->groups | quota->connections | quota->publish_rate |
            quota->bytes) != 0;
}

static bool user_is_valid(const Railgun__User *user)
{
    for (size_t i = 0; i < user->n_tokens; i++) {
        if (!user_token_is_valid(user->tokens[i])) {
            return false;
        }
    }
    for (size_t i = 0; i < user->n_bindings; i++) {
        if (user->bindings[i]->name == NULL) {
            return false;
        }
    }
    return user->name != NULL && user->namespace_ != NULL;
}

static void entry_free(struct entry *self)
{
    rules_destroy(&self->rules);
    guest_index_destroy(&self->guests);
    SCAN_FREE(&self->user);
    SCAN_FREE(&self->quota);
    mem_free(self->bound);
    mem_free(self->field);
    mem_free(self);
}

/* `number` is the field of UserTable. Returns NULL if the message is not valid. */
static struct entry *entry_new(uint32_t number, struct span message)
{
    struct entry *self = MEM_NEW(struct entry);
    LOCAL_BUF(field);
    int error = number == USER_TABLE__USERS ? SCAN_UNPACK(message, railgun__user, &self->user)
                                            : SCAN_UNPACK(message, railgun__quota, &self->quota);
    const char *name = NULL;
    if (error == 0 && self->user != NULL) {
        name = user_is_valid(self->user) ? self->user->name : NULL;
    } else if (error == 0) {
        name = self->quota->namespace_;
    }
    if (name == NULL) {
        entry_free(self);
        return NULL;
    }
    self->name = span_of(name);
    pb_append_bytes(&field, number, message);
    self->field = mem_copy(field.data, field.size);
    self->size = field.size;
    return self;
}

static const Railgun__UserToken *entry_token(const struct entry *self, struct span id)
{
    const Railgun__UserToken *found = NULL;
    for (size_t i = 0; self != NULL && i < self->user->n_tokens; i++) {
        found = span_is(id, self->user->tokens[i]->token_id) ? self->user->tokens[i] : found;
    }
    return found;
}

/* --- the table --- */

struct users *users_new(void)
{
    struct users *self = MEM_NEW(struct users);
    self->users.by_name = hash_new();
    self->quotas.by_name = hash_new();
    self->by_token = hash_new();
    self->by_binding = hash_new();
    self->by_principal = hash_new();
    self->bytes = MEM_NEW(struct buf);
    return self;
}

static void entries_release(struct entries *self)
{
    for (size_t i = 0; i < self->count; i++) {
        entry_free(self->items[i]);
    }
    mem_free(self->items);
    hash_destroy(&self->by_name);
}

void users_destroy(struct users **self)
{
    if (*self == NULL) {
        return;
    }
    entries_release(&(*self)->users);
    entries_release(&(*self)->quotas);
    hash_destroy(&(*self)->by_token);
    hash_destroy(&(*self)->by_binding);
    hash_destroy_all(&(*self)->by_principal);
    reserved_destroy(&(*self)->reserved);
    buf_release((*self)->bytes);
    mem_free((*self)->bytes);
    MEM_FREE(*self);
}

static struct entries *entries_of(struct users *self, const struct entry *entry)
{
    return entry->user != NULL ? &self->users : &self->quotas;
}

static void bindings_enter(struct users *self, struct entry *entry)
{
    size_t count = entry->user != NULL ? entry->user->n_bindings : 0;
    entry->bound = count != 0 ? MEM_NEW_ARRAY(count, struct bound) : NULL;
    for (size_t i = 0; i < count; i++) {
        struct span name = span_of(entry->user->bindings[i]->name);
        entry->bound[i] = (struct bound){entry->user, entry->user->bindings[i]};
        (void) hash_remove(self->by_binding, name); /* its key would belong to another user */
        (void) hash_put(self->by_binding, name, &entry->bound[i]); /* the key is free now */
    }
}

static void bindings_leave(struct users *self, const struct entry *entry)
{
    for (size_t i = 0; entry->user != NULL && i < entry->user->n_bindings; i++) {
        struct span name = span_of(entry->user->bindings[i]->name);
        if (hash_get(self->by_binding, name) == &entry->bound[i]) {
            (void) hash_remove(self->by_binding, name); /* returns what was found */
        }
    }
}

/* All spellings of a certificate's subject are one principal. */
static struct span principal_key(struct span principal, struct buf *room)
{
    return cert_name_normalize(principal, room) ? buf_span(room) : principal;
}

static void principals_note(struct users *self, const struct entry *entry, bool enters)
{
    const char *last = "";
    for (size_t i = 0; entry->user != NULL && i < entry->user->n_acls; i++) {
        const char *principal = entry->user->acls[i]->principal;
        if (principal == NULL || strcmp(principal, last) == 0) {
            continue;
        }
        last = principal;
        LOCAL_BUF(room);
        struct span key = principal_key(span_of(principal), &room);
        mem_free(hash_remove(self->by_principal, key));
        if (enters) {
            struct held *held = mem_new(sizeof(*held) + key.size);
            held->user = entry->user;
            span_copy(held->key, key);
            (void) hash_put(self->by_principal, span_make(held->key, key.size), held); /* new */
        }
    }
}

/* Make the entry known, without giving it a place in the order. The name of a token that has
 * expired may be used again: then the one that expires later counts. */
static void users_enter(struct users *self, struct entry *entry)
{
    (void) hash_put(entries_of(self, entry)->by_name, entry->name, entry); /* the name is free */
    for (size_t i = 0; entry->user != NULL && i < entry->user->n_tokens; i++) {
        const Railgun__UserToken *token = entry->user->tokens[i];
        struct span id = span_of(token->token_id);
        const Railgun__UserToken *other = entry_token(hash_get(self->by_token, id), id);
        if (other == NULL ||
            (other->expires_us != 0 && !user_token_is_over(token, other->expires_us))) {
            (void) hash_remove(self->by_token, id);     /* its key belongs to the other user */
            (void) hash_put(self->by_token, id, entry); /* the key is free now */
        }
    }
    bindings_enter(self, entry);
    principals_note(self, entry, true);
    if (entry->user != NULL) {
        reserved_add(&self->reserved, entry->user);
    }
    self->size += entry->size;
    self->checksum += crc32c_extend(0, span_make(entry->field, entry->size));
    buf_release(self->bytes);
}

/* The opposite of users_enter. Frees the entry. */
static void users_leave(struct users *self, struct entry *entry)
{
    (void) hash_remove(entries_of(self, entry)->by_name, entry->name); /* returns the entry */
    for (size_t i = 0; entry->user != NULL && i < entry->user->n_tokens; i++) {
        struct span id = span_of(entry->user->tokens[i]->token_id);
        if (hash_get(self->by_token, id) == entry) {
            (void) hash_remove(self->by_token, id); /* returns the entry */
        }
    }
    bindings_leave(self, entry);
    principals_note(self, entry, false);
    if (entry->user != NULL) {
        reserved_remove(&self->reserved, entry->user);
    }
    self->size -= entry->size;
    self->checksum -= crc32c_extend(0, span_make(entry->field, entry->size));
    buf_release(self->bytes);
    entry_free(entry);
}

static void users_remove(struct users *self, struct entries *entries, struct span name)
{
    struct entry *entry = hash_get(entries->by_name, name);
    if (entry == NULL) {
        return;
    }
    entries->count--;
    for (size_t i = entry->index; i < entries->count; i++) {
        entries->items[i] = entries->items[i + 1];
        entries->items[i]->index = i;
    }
    users_leave(self, entry);
}

/* A changed user keeps its place; a changed quota goes to the end. */
static int users_put(struct users *self, uint32_t number, struct span message)
{
    struct entry *entry = entry_new(number, message);
    if (entry == NULL) {
        return ERR_BAD_FORMAT;
    }
    struct entries *entries = entries_of(self, entry);
    if (entry->quota != NULL) {
        self->quota_serial++;
        users_remove(self, entries, entry->name);
        if (!quota_has_limits(entry->quota)) {
            entry_free(entry);
            return 0;
        }
    }
    struct entry *before = hash_get(entries->by_name, entry->name);
    entry->index = before != NULL ? before->index : entries->count++;
    if (before != NULL) {
        users_leave(self, before);
    }
    if (entries->count > entries->capacity) {
        entries->capacity = 2 * entries->count;
        entries->items = mem_resize(entries->items, entries->capacity, sizeof(struct entry *));
    }
    entries->items[entry->index] = entry;
    users_enter(self, entry);
    return 0;
}

int users_set(struct users *self, struct span bytes)
{
    struct users *fresh = users_new();
    struct user_table_view table;
    struct span item;
    int result = user_table_view_check(bytes, &table);
    while (result == 0 && view_next_bytes(&table.users, &item)) {
        result = users_put(fresh, USER_TABLE__USERS, item);
    }
    while (result == 0 && view_next_bytes(&table.quotas, &item)) {
        result = users_put(fresh, USER_TABLE__QUOTAS, item);
    }
    if (result == 0) {
        struct users before = *self;
        *self = *fresh;
        self->quota_serial = before.quota_serial + 1;
        *fresh = before;
    }
    users_destroy(&fresh);
    return result == 0 ? 0 : ERR_BAD_FORMAT;
}

int users_apply(struct users *self, struct span change)
{
    struct pb_field field;
    if (pb_next(&change, &field) != 1 || field.type != PB_BYTES || change.size != 0) {
        return ERR_BAD_FORMAT;
    }
    switch (field.number) {
    case USER_CHANGE__USER:
        return users_put(self, USER_TABLE__USERS, field.bytes);
    case USER_CHANGE__QUOTA:
        return users_put(self, USER_TABLE__QUOTAS, field.bytes);
    case USER_CHANGE__DELETED:
        users_remove(self, &self->users, field.bytes);
        return 0;
    default:
        return ERR_BAD_FORMAT;
    }
}

static void entries_encode(const struct entries *self, struct buf *out)
{
    for (size_t i = 0; i < self->count; i++) {
        buf_append(out, span_make(self->items[i]->field, self->items[i]->size));
    }
}

struct span users_bytes(const struct users *self)
{
    if (self->bytes->size == 0) {
        entries_encode(&self->users, self->bytes);
        entries_encode(&self->quotas, self->bytes);
    }
    return buf_span(self->bytes);
}

size_t users_size(const struct users *self)
{
    return self->size;
}

uint64_t users_checksum(const struct users *self)
{
    return UINT64_C(1) << 33 | self->checksum;
}

/* --- looking --- */

size_t users_count(const struct users *self)
{
    return self->users.count;
}

const Railgun__User *users_at(const struct users *self, size_t index)
{
    return self->users.items[index]->user;
}

const Railgun__User *users_find(const struct users *self, struct span name)
{
    const struct entry *entry = hash_get(self->users.by_name, name);
    return entry != NULL ? entry->user : NULL;
}

const Railgun__User *users_find_token(const struct users *self, struct span token_id,
                                      uint64_t now_us, const Railgun__UserToken **ret_token)
{
    const struct entry *entry = hash_get(self->by_token, token_id);
    const Railgun__UserToken *token = entry_token(entry, token_id);
    if (token == NULL || user_token_is_over(token, now_us)) {
        return NULL;
    }
    *ret_token = token;
    return entry->user;
}

const Railgun__User *users_find_binding(const struct users *self, struct span name,
                                        const Railgun__UserBinding **ret_binding)
{
    LOCAL_BUF(stored);
    const struct bound *bound = hash_get(self->by_binding, name);
    if (bound == NULL && binding_kind_of(name, NULL) == BINDING_CERT &&
        binding_normalize(name, &stored) == NULL) {
        bound = hash_get(self->by_binding, buf_span(&stored));
    }
    if (bound != NULL && ret_binding != NULL) {
        *ret_binding = bound->binding;
    }
    return bound != NULL ? bound->user : NULL;
}

const Railgun__User *users_find_identity(const struct users *self, const char *kind,
                                         struct span name, const Railgun__UserBinding **ret_binding)
{
    LOCAL_BUF(whole);
    buf_printf(&whole, "%s:", kind);
    buf_append(&whole, name);
    return users_find_binding(self, buf_span(&whole), ret_binding);
}

struct rules *users_rules(const struct users *self, const Railgun__User *user)
{
    struct entry *entry = hash_get(self->users.by_name, span_of(user->name));
    if (entry->rules == NULL) {
        entry->rules = rules_of_user(entry->user);
    }
    return entry->rules;
}

const struct hash *users_guest_index(const struct users *self, const Railgun__User *user)
{
    struct entry *entry = hash_get(self->users.by_name, span_of(user->name));
    if (entry->guests == NULL) {
        entry->guests = guest_index_new(entry->user);
    }
    return entry->guests;
}

const struct reserved *users_reserved(const struct users *self)
{
    return self->reserved;
}

const Railgun__User *users_find_principal(const struct users *self, struct span principal)
{
    LOCAL_BUF(room);
    const struct held *held = hash_get(self->by_principal, principal_key(principal, &room));
    return held != NULL ? held->user : NULL;
}

uint32_t user_verbs(const Railgun__User *user)
{
    uint32_t verbs = 0;
    for (size_t i = 0; i < user->n_roles; i++) {
        uint32_t more = 0;
        /* a role that this version does not know gives no rights */
        if (role_find(span_of(user->roles[i]), &more) == 0) {
            verbs |= more;
        }
    }
    return verbs;
}

size_t users_quota_count(const struct users *self)
{
    return self->quotas.count;
}

const Railgun__Quota *users_quota_at(const struct users *self, size_t index)
{
    return self->quotas.items[index]->quota;
}

const Railgun__Quota *users_quota(const struct users *self, struct span namespace_)
{
    const struct entry *entry =
        self->quotas.count != 0 ? hash_get(self->quotas.by_name, namespace_) : NULL;
    return entry != NULL ? entry->quota : NULL;
}

uint64_t users_quota_serial(const struct users *self)
{
    return self->quota_serial;
}
