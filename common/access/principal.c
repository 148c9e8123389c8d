/* principal: see the header. Owns nothing. Must never guess between two users. */
#include "common/access/principal.h"

#include <openssl/sha.h>

#include "common/access/binding.h"
#include "common/base/hex.h"
#include "common/base/name.h"

const Railgun__User *principal_holder(const struct users *users, struct span principal)
{
    const Railgun__User *user = users_find(users, principal);
    for (size_t i = 0; user != NULL && i < user->n_acls; i++) {
        if (user->acls[i]->principal == NULL) {
            return user;
        }
    }
    return users_find_principal(users, principal);
}

/* "CN=shop,O=Corp" becomes "CN-shop-O-Corp-" and a hash. Each replica of the catalogue works this
 * out, so it must never change. */
static void put_new_name(struct span principal, struct buf *out)
{
    enum { KEPT_BYTES = 48, HASH_BYTES = 8 };
    uint8_t hash[SHA256_DIGEST_LENGTH];
    size_t start = out->size;
    if (name_check(principal) == NULL) {
        buf_append(out, principal);
        return;
    }
    for (size_t i = 0; i < principal.size && i < KEPT_BYTES; i++) {
        uint8_t byte = principal.data[i];
        bool is_kept = name_byte_is_allowed(byte) && byte != '_' && byte != '-';
        if (is_kept || out->size != start) {
            buf_append_byte(out, is_kept ? byte : '-');
        }
    }
    buf_append_text(out, out->size != start ? "-" : "");
    (void) SHA256(principal.data, principal.size, hash); /* returns `hash` */
    hex_append(out, span_make(hash, HASH_BYTES));
}

static struct span principal_in(const Railgun__Access *request)
{
    struct span name = span_of("");
    if (request->op == RAILGUN__ACCESS__OP__ADD_ACLS && request->n_acls != 0) {
        name = span_or_empty(request->acls[0]->principal);
    } else if (request->op == RAILGUN__ACCESS__OP__SET_SCRAM && request->binding != NULL) {
        (void) binding_kind_of(span_or_empty(request->binding->name), &name); /* checked later */
    }
    return name;
}

const char *principal_find_user(const struct users *users, const Railgun__Access *request,
                                struct buf *out)
{
    struct span principal = principal_in(request);
    const Railgun__UserBinding *binding = NULL;
    const Railgun__User *known[] = {
        users_find_identity(users, "password", principal, &binding),
        users_find_identity(users, "cert", principal, &binding),
        users_find_identity(users, "oidc", principal, &binding),
        users_find(users, principal),
    };
    const Railgun__User *found = request->op == RAILGUN__ACCESS__OP__SET_SCRAM && known[0] != NULL
                                     ? known[0]
                                     : principal_holder(users, principal);
    const Railgun__User *elsewhere = NULL;
    bool is_settled = found != NULL;
    for (size_t i = 0; !is_settled && i < sizeof(known) / sizeof(known[0]); i++) {
        if (known[i] == NULL) {
            continue;
        }
        if (strcmp(known[i]->namespace_, or_empty(request->namespace_)) != 0) {
            elsewhere = known[i];
        } else if (found != NULL && found != known[i]) {
            return "this name stands for two users: unbind it from one of them";
        } else {
            found = known[i];
        }
    }
    found = found != NULL ? found : elsewhere;
    if (found != NULL) {
        buf_append_text(out, found->name);
    } else {
        put_new_name(principal, out);
    }
    return principal.size != 0 ? NULL : "the request names no user";
}

bool principal_is_taken(const struct users *users, const Railgun__User *user, struct span binding)
{
    struct span name = span_of("");
    enum binding_kind kind = binding_kind_of(binding, &name);
    bool is_principal = kind != BINDING_NKEY && kind != BINDING_CLAIM;
    const Railgun__User *holder = is_principal ? principal_holder(users, name) : NULL;
    return holder != NULL && strcmp(holder->name, user->name) != 0 &&
           strcmp(holder->namespace_, user->namespace_) == 0;
}
