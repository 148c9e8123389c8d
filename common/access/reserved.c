/* reserved: see the header. Owns one copy of each pattern, however many rules name it. */
#include "common/access/reserved.h"

#include "common/access/acls.h"
#include "common/access/rule.h"
#include "common/base/hash.h"
#include "common/base/mem.h"
#include "common/base/topic.h"

struct claim {
    struct pattern pattern; /* its text is in `name` */
    size_t count;           /* of the rules that make it */
    uint64_t key;           /* in the index */
    uint8_t name[];         /* the pattern's text, syntax and is_prefix */
};

/* The IDs, or the inboxes, of one namespace. Never empty. */
struct claims {
    struct hash *by_name;
    struct pattern_index *index;
    uint8_t namespace_[];
};

enum sort { IDS, INBOXES, SORT_COUNT };

struct reserved {
    struct hash *by_namespace[SORT_COUNT];
};

static void claims_release(struct claims *self)
{
    pattern_index_destroy(&self->index);
    hash_destroy_all(&self->by_name);
}

static void claims_count(struct claims *self, const struct pattern *pattern, bool adds)
{
    LOCAL_BUF(name);
    buf_append(&name, pattern->text);
    buf_append_byte(&name, (uint8_t) pattern->syntax);
    buf_append_byte(&name, pattern->is_prefix);
    struct claim *claim = hash_get(self->by_name, buf_span(&name));
    if (claim == NULL) {
        claim = mem_new(sizeof(*claim) + name.size);
        span_copy(claim->name, buf_span(&name));
        claim->pattern = *pattern;
        claim->pattern.text.data = claim->name;
        claim->key = pattern_index_add(self->index, &claim->pattern);
        (void) hash_put(self->by_name, span_make(claim->name, name.size), claim); /* it is new */
    }
    claim->count = adds ? claim->count + 1 : claim->count - 1;
    if (claim->count == 0) {
        pattern_index_remove(self->index, claim->key, &claim->pattern);
        mem_free(hash_remove(self->by_name, buf_span(&name)));
    }
}

static void count_pattern(struct reserved **self, struct span namespace_, enum sort sort,
                          const struct pattern *pattern, bool adds)
{
    if (*self == NULL) {
        *self = MEM_NEW(struct reserved);
        **self = (struct reserved){{hash_new(), hash_new()}};
    }
    struct hash *table = (*self)->by_namespace[sort];
    struct claims *claims = hash_get(table, namespace_);
    if (claims == NULL) {
        claims = mem_new(sizeof(*claims) + namespace_.size);
        claims->by_name = hash_new();
        claims->index = pattern_index_new();
        span_copy(claims->namespace_, namespace_);
        (void) hash_put(table, span_make(claims->namespace_, namespace_.size), claims); /* new */
    }
    claims_count(claims, pattern, adds);
    if (hash_count(claims->by_name) == 0) {
        claims_release(claims);
        mem_free(hash_remove(table, namespace_));
    }
}

static void count_user(struct reserved **self, const Railgun__User *user, bool adds)
{
    struct span namespace_ = span_or_empty(user->namespace_);
    for (size_t i = 0; i < user->n_rules; i++) {
        struct rule rule;
        struct pattern pattern;
        if (rule_read(span_of(user->rules[i]), &rule) == NULL && rule_reserves(&rule, &pattern)) {
            count_pattern(self, namespace_, rule.kind == RULES_TXN ? IDS : INBOXES, &pattern, adds);
        }
    }
    for (size_t i = 0; i < user->n_acls; i++) {
        const Railgun__UserAcl *acl = user->acls[i];
        if (acl_reserves(acl)) {
            const struct pattern ids = {span_of(acl->resource), PATTERN_TEXT,
                                        acl->pattern_type == ACL_PREFIXED};
            count_pattern(self, namespace_, IDS, &ids, adds);
        }
    }
}

void reserved_add(struct reserved **self, const Railgun__User *user)
{
    count_user(self, user, true);
}

void reserved_remove(struct reserved **self, const Railgun__User *user)
{
    count_user(self, user, false);
}

void reserved_destroy(struct reserved **self)
{
    for (size_t sort = 0; *self != NULL && sort < SORT_COUNT; sort++) {
        HASH_EACH (struct claims, claims, (*self)->by_namespace[sort]) {
            claims_release(claims);
        }
        hash_destroy_all(&(*self)->by_namespace[sort]);
    }
    MEM_FREE(*self);
}

static void note_found(void *ud, const struct pattern *pattern)
{
    (void) pattern;
    *(bool *) ud = true;
}

bool reserved_has(const struct reserved *self, struct span namespace_, enum rules_kind kind,
                  struct span name)
{
    enum sort sort = kind == RULES_TXN ? IDS : INBOXES;
    const struct claims *claims =
        self != NULL ? hash_get(self->by_namespace[sort], namespace_) : NULL;
    struct span key;
    bool is_found = false;
    if (claims != NULL) {
        pattern_index_find(claims->index, sort == IDS ? name : topic_split_inbox(name, &key),
                           note_found, &is_found);
    }
    return is_found;
}

bool reserved_has_inboxes(const struct reserved *self, struct span namespace_)
{
    return self != NULL && hash_get(self->by_namespace[INBOXES], namespace_) != NULL;
}

bool reserved_is_long_inbox(struct span matcher)
{
    enum { ID_SIZE_MIN = 22 }; /* what NATS libraries generate */
    return matcher.size >= strlen(TOPIC_INBOX) + ID_SIZE_MIN && topic_is_inbox(matcher);
}
