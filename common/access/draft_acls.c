/* draft_acls: decides changes of a user's ACLs (draft.h). They are a set: as in Kafka, it is no
 * error to add one twice, or to delete a missing one. Must never give a principal two holders. */
#include "common/access/draft.h"

#include "common/access/acls.h"
#include "common/access/principal.h"
#include "common/access/rules.h"
#include "common/base/err.h"
#include "common/base/hash.h"
#include "common/wire/message.h"

/* The form that is stored: only known fields, and no principal if that is the user's name. */
static Railgun__UserAcl *stored_form(struct draft *self, const Railgun__UserAcl *given)
{
    Railgun__UserAcl *acl = draft_memory(self, sizeof(*acl));
    *acl = *given;
    acl->base.n_unknown_fields = 0;
    if (strcmp(or_empty(acl->principal), self->user.name) == 0) {
        acl->principal = NULL;
    }
    return acl;
}

static struct span key_of(struct draft *self, const Railgun__UserAcl *acl)
{
    uint8_t *bytes = draft_memory(self, protobuf_c_message_get_packed_size(&acl->base) + 1);
    return span_make(bytes, protobuf_c_message_pack(&acl->base, bytes));
}

static int check_new(struct draft *self, const Railgun__UserAcl *acl)
{
    const char *problem = acl_problem(acl);
    const Railgun__User *holder = principal_holder(
        self->users, span_of(acl->principal != NULL ? acl->principal : self->user.name));
    if (problem != NULL) {
        return draft_refuse(self, ERR_BAD_REQUEST, problem);
    }
    return holder != NULL && strcmp(holder->name, self->user.name) != 0
               ? draft_refuse(self, ERR_DIFFERS, "another user has the ACLs of this principal")
               : 0;
}

int draft_add_acls(struct draft *self, const Railgun__Access *request)
{
    size_t before = self->user.n_acls;
    Railgun__UserAcl **acls = draft_array(self, before + request->n_acls);
    struct hash *seen = hash_new();
    size_t count = 0;
    size_t bytes = 0;
    int result = 0;
    for (size_t i = 0; result == 0 && i < before + request->n_acls; i++) {
        Railgun__UserAcl *acl =
            i < before ? self->user.acls[i] : stored_form(self, request->acls[i - before]);
        struct span key = key_of(self, acl);
        result = i < before ? 0 : check_new(self, acl);
        if (hash_put(seen, key, acl) == NULL) {
            acls[count++] = acl;
            bytes += key.size;
        }
    }
    hash_destroy(&seen);
    self->user.acls = acls;
    self->user.n_acls = count;
    return result == 0 && (count > USER_ACLS_MAX || bytes > USER_ACLS_BYTES_MAX)
               ? draft_refuse(self, ERR_QUOTA, USER_ACLS_LIMIT_TEXT)
               : result;
}

static void delete_acls(struct draft *self, const Railgun__Access *request)
{
    Railgun__UserAcl **acls = draft_array(self, self->user.n_acls);
    struct hash *unwanted = hash_new();
    size_t count = 0;
    for (size_t i = 0; i < request->n_acls; i++) {
        Railgun__UserAcl *acl = stored_form(self, request->acls[i]);
        (void) hash_put(unwanted, key_of(self, acl), acl); /* it may come twice */
    }
    for (size_t i = 0; i < self->user.n_acls; i++) {
        if (hash_get(unwanted, key_of(self, self->user.acls[i])) == NULL) {
            acls[count++] = self->user.acls[i];
        }
    }
    hash_destroy(&unwanted);
    self->user.acls = acls;
    self->user.n_acls = count;
}

/* An unknown name becomes a user without rights. */
static int choose_user(struct draft *self, const Railgun__Access *request)
{
    LOCAL_BUF(name);
    buf_append_text(&name, or_empty(request->user));
    self->detail = name.size == 0 ? principal_find_user(self->users, request, &name) : NULL;
    if (self->detail != NULL) {
        return ERR_BAD_REQUEST;
    }
    const Railgun__User *before = users_find(self->users, buf_span(&name));
    if (before == NULL && request->user != NULL) {
        return draft_refuse(self, ERR_NOT_FOUND, "there is no user of this name");
    }
    if (before == NULL) {
        char *copy = draft_memory(self, name.size + 1);
        span_copy(copy, buf_span(&name));
        return draft_name_user(self, copy, request->namespace_);
    }
    self->user = *before;
    return request->namespace_ == NULL || strcmp(before->namespace_, request->namespace_) == 0
               ? 0
               : draft_refuse(self, ERR_DENIED, "this name belongs to a user of another namespace");
}

int draft_for_kafka(struct draft *self, const Railgun__Access *request)
{
    const Railgun__User *user = &self->user;
    int result = choose_user(self, request);
    if (result != 0) {
        return result;
    }
    if (request->op == RAILGUN__ACCESS__OP__DELETE_ACLS) {
        delete_acls(self, request);
    } else if (request->op == RAILGUN__ACCESS__OP__SET_SCRAM) {
        result = draft_set_scram(self, request->binding);
    } else {
        result = draft_add_acls(self, request);
    }
    const char *problem = result == 0 ? rules_problem(user) : NULL;
    if (problem != NULL) {
        return draft_refuse(self, ERR_BAD_REQUEST, problem);
    }
    /* Kafka has no request to delete a user, so empty ones would fill the table. */
    self->is_deleted =
        user->n_roles + user->n_rules + user->n_tokens + user->n_bindings + user->n_acls == 0;
    return result;
}
