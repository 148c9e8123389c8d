/* creds_fuzz: any bytes as the JWT of a NATS user, and as its claims. None is signed by its key. */
#include <cjose/cjose.h>

#include "common/base/invariant.h"

#include "frontd/login/creds.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void try_jwt(struct span jwt)
{
    struct creds creds;
    LOCAL_BUF(why);
    if (creds_read(jwt, &(struct creds_use){0}, &creds, &why)) {
        INVARIANT(nkey_kind(span_of(creds.issuer)) == 'A' && nkey_kind(span_of(creds.key)) == 'U');
        INVARIANT(!nkey_has_signed(span_of(creds.key), creds.signed_part, creds.signature));
        struct rules *rules = NULL;
        bool is_read = creds_read_permissions(&creds, &rules, &(struct creds_responses){0});
        INVARIANT(is_read || rules == NULL);
        rules_destroy(&rules);
    } else {
        INVARIANT(why.size != 0);
    }
}

static void append_part(struct buf *jwt, struct span part)
{
    char *text = NULL;
    size_t size = 0;
    if (part.size != 0 && cjose_base64url_encode(part.data, part.size, &text, &size, NULL)) {
        buf_append(jwt, span_make(text, size));
        cjose_get_dealloc()(text);
    }
    buf_append_byte(jwt, '.');
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    LOCAL_BUF(jwt);
    try_jwt(span_make(data, size));
    append_part(&jwt, span_of("{\"alg\":\"ed25519-nkey\"}"));
    append_part(&jwt, span_make(data, size));
    try_jwt(buf_span(&jwt));
    return 0;
}
