/* acl_requests: DescribeAcls, CreateAcls and DeleteAcls. Must return each ACL exactly as it was
 * given, and only those of the client's namespace. */
#include "frontd/kafka/admin/user_edits.h"
#include "frontd/stream/to_logd.h"

#include "common/access/acls.h"
#include "common/access/principal.h"
#include "common/base/search.h"
#include "common/wire/fields.h"
#include "common/wire/message.h"

#include "frontd/kafka/admin/private.h"

/* The users and ACLs that the filters of one request are tried on. */
enum { LOOKS_BEFORE_SORTING = 100000, LOOKS_MAX = 10000000 };
static const char USER[] = "User:";

/* An ACL or a filter in a request. In a filter, null texts and ACL_ANY match everything. */
struct given {
    int64_t type;
    struct span resource;
    int64_t pattern;
    struct span principal;
    struct span host;
    int64_t operation;
    int64_t permission;
};

static struct given given_read(struct kafka_in *in)
{
    struct given self = {.pattern = ACL_LITERAL};
    KAFKA_READ(in, GET(I8, &self.type), GET_BYTES(NULLABLE, &self.resource),
               GET(I8, &self.pattern, .since = 1), GET_BYTES(NULLABLE, &self.principal),
               GET_BYTES(NULLABLE, &self.host), GET(I8, &self.operation), GET(I8, &self.permission),
               SKIP(TAGS));
    return self;
}

/* The principal without "User:"; empty for other types. */
static struct span given_name(const struct given *self)
{
    return span_begins_with(self->principal, span_of(USER))
               ? span_after(self->principal, strlen(USER))
               : span_of("");
}

/* --- filters --- */

/* Borrows from the catalogue, so it is valid only during this turn. */
struct match {
    const Railgun__User *user;
    const Railgun__UserAcl *acl;
};

struct search {
    const struct kafka_call *call;
    struct match *matches; /* of the last filter */
    size_t count;
    size_t capacity;
    size_t looks;         /* of all filters */
    size_t bytes;         /* about the size of all their matches in a reply */
    struct match *sorted; /* all ACLs, by resource and principal; NULL until that pays */
    size_t sorted_count;
};

static const char *principal_of(struct match self)
{
    return self.acl->principal != NULL ? self.acl->principal : self.user->name;
}

static bool number_matches(int64_t wanted, uint32_t number)
{
    return wanted == ACL_ANY || wanted == number;
}

/* ACL_MATCH asks for all ACLs that apply to the name. */
static bool resource_matches(const struct given *filter, const Railgun__UserAcl *acl)
{
    struct span name = span_or_empty(acl->resource);
    bool is_same = filter->resource.data == NULL || span_equal(filter->resource, name);
    if (filter->pattern != ACL_MATCH) {
        return is_same && number_matches(filter->pattern, acl->pattern_type);
    }
    return is_same || (acl->pattern_type == ACL_PREFIXED ? span_begins_with(filter->resource, name)
                                                         : span_is(name, "*"));
}

static bool filter_matches(const struct given *filter, struct match it)
{
    return number_matches(filter->type, it.acl->resource_type) &&
           number_matches(filter->operation, it.acl->operation) &&
           number_matches(filter->permission, it.acl->permission) &&
           resource_matches(filter, it.acl) &&
           (filter->host.data == NULL || span_is(filter->host, "*")) &&
           (filter->principal.data == NULL || span_is(given_name(filter), principal_of(it)));
}

static void search_acl(struct search *self, const struct given *filter, struct match it)
{
    enum { FIXED_BYTES = 24 };
    self->looks++;
    if (filter_matches(filter, it)) {
        MEM_GROW(self->matches, self->count, self->capacity, 16);
        self->matches[self->count++] = it;
        self->bytes += FIXED_BYTES + strlen(or_empty(it.acl->resource)) + strlen(principal_of(it));
    }
}

static void search_users(struct search *self, const struct given *filter)
{
    const struct users *users = catalog_users(self->call->frontd->catalog);
    bool is_for_one = filter->principal.data != NULL;
    for (size_t i = 0; i < (is_for_one ? 1 : users_count(users)); i++) {
        const Railgun__User *user =
            is_for_one ? principal_holder(users, given_name(filter)) : users_at(users, i);
        bool is_here = user != NULL && span_is(self->call->session->namespace_, user->namespace_);
        self->looks++;
        for (size_t k = 0; is_here && k < user->n_acls; k++) {
            search_acl(self, filter, (struct match){user, user->acls[k]});
        }
    }
}

/* An empty principal equals all. */
static int compare_names(struct match it, struct span resource, struct span principal)
{
    int order = span_compare(span_or_empty(it.acl->resource), resource);
    return order != 0 || principal.size == 0 ? order
                                             : span_compare(span_of(principal_of(it)), principal);
}

static int compare_matches(const void *a, const void *b)
{
    const struct match *other = b;
    return compare_names(*(const struct match *) a, span_or_empty(other->acl->resource),
                         span_of(principal_of(*other)));
}

/* Deployment tools send one filter for each ACL. */
static void search_sorted(struct search *self, const struct given *filter)
{
    static const struct given any = {
        .type = ACL_ANY, .pattern = ACL_ANY, .operation = ACL_ANY, .permission = ACL_ANY};
    struct span name = given_name(filter);
    size_t at = 0;
    if (self->sorted == NULL) {
        struct search all = {.call = self->call, .matches = MEM_NEW(struct match), .capacity = 1};
        search_users(&all, &any);
        sort_items(all.matches, all.count, sizeof(struct match), compare_matches);
        self->sorted = all.matches;
        self->sorted_count = all.count;
    }
    SEARCH_SORTED(at, self->sorted_count,
                  compare_names(self->sorted[at], filter->resource, name) < 0);
    while (at < self->sorted_count &&
           compare_names(self->sorted[at], filter->resource, name) == 0) {
        search_acl(self, filter, self->sorted[at++]);
    }
}

static void search_release(struct search *self)
{
    mem_free(self->matches);
    mem_free(self->sorted);
}

static bool is_known(int64_t number, int64_t last)
{
    return number >= ACL_ANY && number <= last;
}

static bool search_has_room(const struct search *self)
{
    return self->looks <= LOOKS_MAX && self->bytes <= KAFKA_REPLY_BYTES;
}

/* After an error, there are no matches. */
static struct edit_outcome search_run(struct search *self, const struct given *filter)
{
    self->count = 0;
    if (!is_known(filter->type, ACL_USER) || !is_known(filter->pattern, ACL_PREFIXED) ||
        !is_known(filter->operation, ACL_TWO_PHASE_COMMIT) ||
        !is_known(filter->permission, ACL_ALLOW)) {
        return edit_failure(KAFKA_INVALID_REQUEST,
                            "the filter has an unknown type, operation or permission");
    }
    bool is_exact = filter->resource.data != NULL && filter->pattern != ACL_MATCH;
    if (search_has_room(self)) {
        (is_exact && self->looks > LOOKS_BEFORE_SORTING ? search_sorted : search_users)(self,
                                                                                        filter);
    }
    if (!search_has_room(self)) {
        self->count = 0;
        return edit_failure(KAFKA_INVALID_REQUEST,
                            "too many ACLs for one request: use fewer or narrower filters");
    }
    return (struct edit_outcome){0};
}

static void resource_write(struct kafka_out *out, const Railgun__UserAcl *acl)
{
    KAFKA_WRITE(out, PUT(I8, acl->resource_type), PUT_BYTES(STRING, span_or_empty(acl->resource)),
                PUT(I8, acl->pattern_type, .since = 1));
}

static void entry_write(struct kafka_out *out, struct match it)
{
    LOCAL_BUF(principal);
    buf_printf(&principal, "%s%s", USER, principal_of(it));
    KAFKA_WRITE(out, PUT_BYTES(STRING, buf_span(&principal)), PUT_BYTES(STRING, span_of("*")),
                PUT(I8, it.acl->operation), PUT(I8, it.acl->permission), PUT_TAGS());
}

/* --- DescribeAcls --- */

static int compare_resources(const void *a, const void *b)
{
    const Railgun__UserAcl *one = ((const struct match *) a)->acl;
    const Railgun__UserAcl *other = ((const struct match *) b)->acl;
    if (one->resource_type != other->resource_type) {
        return one->resource_type < other->resource_type ? -1 : 1;
    }
    if (one->pattern_type != other->pattern_type) {
        return one->pattern_type < other->pattern_type ? -1 : 1;
    }
    return strcmp(or_empty(one->resource), or_empty(other->resource));
}

/* Where no ACLs are used, local clients and users whose rules were saved below level 5 get the
 * answer of a Kafka without an authorizer. */
static struct edit_outcome describe_refusal(const struct kafka_call *call)
{
    const struct users *users = catalog_users(call->frontd->catalog);
    const struct identity *who = &call->session->who;
    const Railgun__User *own = users_find(users, span_or_empty(who->user));
    bool is_earlier = own != NULL && !own->current_rules && own->n_roles + own->n_rules != 0;
    bool is_open = (who->user == NULL || is_earlier) && kafka_has_rights(call) &&
                   (who->verbs & ACCESS_ROOT) == 0;
    for (size_t i = 0; is_open && i < users_count(users); i++) {
        const Railgun__User *user = users_at(users, i);
        is_open = user->n_acls == 0 || !span_is(call->session->namespace_, user->namespace_);
    }
    return is_open ? edit_failure(KAFKA_SECURITY_DISABLED,
                                  "there are no ACLs: to add some, log in with the role root")
                   : user_edits_refusal(call);
}

static void describe(struct kafka_call *call)
{
    const struct given filter = given_read(&call->in);
    struct search found = {.call = call};
    struct edit_outcome outcome = describe_refusal(call);
    outcome = outcome.error != 0 ? outcome : search_run(&found, &filter);
    sort_items(found.matches, found.count, sizeof(struct match), compare_resources);
    KAFKA_WRITE(&call->out, PUT(I32, 0), PUT_OUTCOME(outcome));
    size_t list = kafka_begin_array(&call->out);
    int64_t resources = 0;
    for (size_t at = 0; at < found.count; resources++) {
        size_t end = at + 1;
        while (end < found.count &&
               compare_resources(&found.matches[at], &found.matches[end]) == 0) {
            end++;
        }
        resource_write(&call->out, found.matches[at].acl);
        KAFKA_WRITE(&call->out, PUT(ARRAY, (int64_t) (end - at)));
        for (; at < end; at++) {
            entry_write(&call->out, found.matches[at]);
        }
        KAFKA_WRITE(&call->out, PUT_TAGS());
    }
    kafka_end_array(&call->out, list, resources);
    search_release(&found);
    kafka_reply(call);
}

void admin_describe_acls(struct kafka_call *call)
{
    kafka_refresh_catalog(call, describe);
}

/* --- CreateAcls --- */

struct creation {
    struct edit_outcome refusal;
    struct user_edit *edit; /* NULL if it was refused */
};

static struct creation create_one(struct kafka_call *call, const struct given *given)
{
    Railgun__UserAcl acl = {MESSAGE(user_acl),
                            WITH(resource_type, (uint32_t) given->type),
                            WITH(pattern_type, (uint32_t) given->pattern),
                            WITH(operation, (uint32_t) given->operation),
                            WITH(permission, (uint32_t) given->permission),
                            .resource = user_edits_text(call, given->resource),
                            .principal = user_edits_text(call, given_name(given))};
    const char *problem = acl_problem(&acl);
    if (given_name(given).size == 0) {
        problem = "the principal must be User:NAME";
    } else if (span_is(given_name(given), "ANONYMOUS")) {
        problem = "ACLs do not apply to clients without a login: set listen.local";
    } else if (!span_is(given->host, "*")) {
        problem = "ACLs for single hosts are not supported: the host must be *";
    }
    if (problem != NULL) {
        return (struct creation){.refusal = edit_failure(KAFKA_INVALID_REQUEST, problem)};
    }
    struct user_edit *edit = user_edits_of(call, given_name(given));
    scan_pack_field(&edit->fields, ACCESS__ACLS, &acl.base);
    if (edit->count > USER_ACLS_MAX || edit->fields.size > USER_ACLS_BYTES_MAX) {
        edit->outcome = edit_failure(KAFKA_POLICY_VIOLATION, USER_ACLS_LIMIT_TEXT);
    }
    return (struct creation){.edit = edit};
}

static void create_reply(struct kafka_call *call)
{
    const struct user_edits *edits = call->state;
    const struct creation *all = edits->items;
    KAFKA_WRITE(&call->out, PUT(I32, 0), PUT(ARRAY, edits->item_count));
    for (int64_t i = 0; i < edits->item_count; i++) {
        struct edit_outcome outcome = all[i].edit != NULL ? all[i].edit->outcome : all[i].refusal;
        KAFKA_WRITE(&call->out, PUT_OUTCOME(outcome), PUT_TAGS());
    }
    kafka_reply(call);
}

void admin_create_acls(struct kafka_call *call)
{
    struct user_edits *edits = user_edits_new(call, RAILGUN__ACCESS__OP__ADD_ACLS);
    const struct creation refused = {.refusal = user_edits_refusal(call)};
    KAFKA_READ(&call->in, GET(ARRAY, &edits->item_count));
    struct creation *all = edits->items = KAFKA_NEW(call, edits->item_count, struct creation);
    for (int64_t i = 0; i < edits->item_count && !call->in.is_bad; i++) {
        const struct given given = given_read(&call->in);
        all[i] = refused.refusal.error != 0 ? refused : create_one(call, &given);
    }
    user_edits_send(call, create_reply);
}

/* --- DeleteAcls --- */

struct removed {
    struct user_edit *edit;
    struct span encoded; /* as in the reply */
};

/* What one filter does. */
struct deletion {
    struct edit_outcome outcome;
    struct removed **acls;
    int64_t count;
};

/* `seen` has the results so far by the address of their ACL, because filters may overlap. */
static struct removed *remove_once(struct kafka_call *call, struct hash64 *seen, struct match it)
{
    struct removed *self = hash64_get(seen, (uintptr_t) it.acl);
    if (self != NULL) {
        return self;
    }
    struct kafka_out out = {.version = call->out.version, .is_flexible = call->out.is_flexible};
    resource_write(&out, it.acl);
    entry_write(&out, it);
    self = KAFKA_NEW(call, 1, struct removed);
    self->encoded = kafka_keep(call, buf_span(&out.bytes));
    buf_release(&out.bytes);
    self->edit = user_edits_of(call, span_of(it.user->name));
    if (self->edit->count == 1) {
        VIEW_WRITE(&self->edit->fields, access, .user = self->edit->name);
    }
    scan_pack_field(&self->edit->fields, ACCESS__ACLS, &it.acl->base);
    (void) hash64_put(seen, (uintptr_t) it.acl, self); /* the key is new */
    return self;
}

/* A failure is also that of the filter: Terraform looks only there. */
static void delete_reply(struct kafka_call *call)
{
    const struct user_edits *edits = call->state;
    struct deletion *all = edits->items;
    KAFKA_WRITE(&call->out, PUT(I32, 0), PUT(ARRAY, edits->item_count));
    for (int64_t i = 0; i < edits->item_count; i++) {
        struct deletion *each = &all[i];
        for (int64_t k = 0; k < each->count && each->outcome.error == 0; k++) {
            each->outcome = each->acls[k]->edit->outcome;
        }
        KAFKA_WRITE(&call->out, PUT_OUTCOME(each->outcome), PUT(ARRAY, each->count));
        for (int64_t k = 0; k < each->count; k++) {
            KAFKA_WRITE(&call->out, PUT(I16, each->acls[k]->edit->outcome.error), PUT(NULLABLE, 0));
            buf_append(&call->out.bytes, each->acls[k]->encoded);
        }
        KAFKA_WRITE(&call->out, PUT_TAGS());
    }
    kafka_reply(call);
}

/* A filter that names neither a resource nor DENY clears a user's ACLs, to take rights away. With
 * its denies gone, a user with roles or rules would gain rights instead. */
static bool lifts_unnamed_denial(const struct search *found, const struct given *filter)
{
    for (size_t i = 0;
         filter->permission == ACL_ANY && filter->resource.data == NULL && i < found->count; i++) {
        const struct match *it = &found->matches[i];
        if (it->acl->permission == ACL_DENY && it->user->n_roles + it->user->n_rules != 0) {
            return true;
        }
    }
    return false;
}

static void delete_matches(struct kafka_call *call)
{
    struct user_edits *edits = user_edits_new(call, RAILGUN__ACCESS__OP__DELETE_ACLS);
    struct edit_outcome refusal = user_edits_refusal(call);
    struct search found = {.call = call};
    struct hash64 *seen = hash64_new();
    if (refusal.error == 0 && !call->is_catalog_confirmed) { /* an ACL might be missed, and stay */
        refusal = edit_failure(KAFKA_REQUEST_TIMED_OUT, "the catalogue has no leader");
    }
    KAFKA_READ(&call->in, GET(ARRAY, &edits->item_count));
    struct deletion *all = edits->items = KAFKA_NEW(call, edits->item_count, struct deletion);
    for (int64_t i = 0; i < edits->item_count && !call->in.is_bad; i++) {
        const struct given filter = given_read(&call->in);
        all[i].outcome = refusal.error != 0 ? refusal : search_run(&found, &filter);
        if (lifts_unnamed_denial(&found, &filter)) {
            found.count = 0;
            all[i].outcome = edit_failure(KAFKA_POLICY_VIOLATION,
                                          "the filter would lift a deny of a user with roles or "
                                          "rules: name the resource, or the permission");
        }
        if (all[i].outcome.error == 0 && found.count == 0 &&
            !to_logd_reaches_all(
                call->frontd->logd)) { /* it may repeat a deletion that timed out */
            all[i].outcome = edit_failure(KAFKA_REQUEST_TIMED_OUT,
                                          "no ACL matches, but a node that does not answer may "
                                          "still have deleted ones");
        }
        all[i].count = (int64_t) found.count;
        all[i].acls = KAFKA_NEW(call, all[i].count, struct removed *);
        for (size_t k = 0; k < found.count; k++) {
            all[i].acls[k] = remove_once(call, seen, found.matches[k]);
        }
    }
    hash64_destroy(&seen);
    search_release(&found);
    user_edits_send(call, delete_reply);
}

void admin_delete_acls(struct kafka_call *call)
{
    kafka_confirm_catalog(call, delete_matches);
}
