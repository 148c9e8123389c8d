/* binding: see the header. Owns nothing. */
#include "common/access/binding.h"

#include "common/access/cert_name.h"
#include "common/access/nkey.h"
#include "common/access/token.h"
#include "common/base/json.h"

enum binding_kind binding_kind_of(struct span binding, struct span *ret_name)
{
    static const char *const starts[] = {[BINDING_PASSWORD] = "password:",
                                         [BINDING_CERT] = "cert:",
                                         [BINDING_OIDC] = "oidc:",
                                         [BINDING_NKEY] = "nkey:",
                                         [BINDING_CLAIM] = "claim:"};
    for (enum binding_kind kind = BINDING_PASSWORD; kind <= BINDING_CLAIM; kind++) {
        if (span_begins_with(binding, span_of(starts[kind]))) {
            if (ret_name != NULL) {
                *ret_name = span_after(binding, strlen(starts[kind]));
            }
            return kind;
        }
    }
    return BINDING_NONE;
}

static bool is_printable(struct span text)
{
    for (size_t i = 0; i < text.size; i++) {
        bool is_high_control = i > 0 && text.data[i - 1] == 0xc2 && text.data[i] < 0xa0;
        if (text.data[i] < ' ' || text.data[i] == 0x7f || is_high_control) {
            return false;
        }
    }
    return utf8_is_valid(text);
}

const char *binding_normalize(struct span binding, struct buf *out)
{
    struct span name = {0};
    struct span id;
    size_t start = out->size;
    enum binding_kind kind = binding_kind_of(binding, &name);
    if (name.size == 0) {
        return "an identity is password:NAME, cert:NAME, oidc:SUBJECT, claim:NAME=VALUE or "
               "nkey:KEY";
    }
    size_t equals_at = span_find(name, '=');
    if (kind == BINDING_CLAIM && (equals_at == 0 || equals_at + 1 >= name.size)) {
        return "claim: give the name of a claim and one value, such as claim:groups=ops";
    }
    if (token_id(name, &id) == 0) {
        return "a token cannot be the name of an identity";
    }
    if (kind == BINDING_NKEY && nkey_kind(name) == 0) {
        return "nkey: give the public key of a user (U...) or of an account (A...), never a seed";
    }
    buf_append(out, kind == BINDING_CERT ? span_of("cert:") : binding);
    if (kind == BINDING_CERT && !cert_name_normalize(name, out)) {
        return "cert: give a whole subject such as CN=shop,O=Corp, or dns:, uri: or email: and a "
               "name, without subject= or User: in front";
    }
    struct span stored = span_after(buf_span(out), start);
    return stored.size <= BINDING_NAME_MAX && is_printable(stored) && is_printable(binding)
               ? NULL
               : "an identity is printable UTF-8 text of at most 1,024 bytes";
}
