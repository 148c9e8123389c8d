/* jwt: see the header. cjose checks signatures, and jansson reads JSON. Must never use a key or an
 * address that a token brings along (jwk, jku, x5c, x5u). */
#include "frontd/login/jwt.h"

#include <cjose/cjose.h>
#include <jansson.h>
#include <openssl/err.h>

#include "common/base/base64.h"
#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/str.h"

#include "frontd/login/jwt_part.h"

enum {
    RSA_BITS_MIN = 2048, /* RFC 7518, 3.3 */
    RSA_BITS_MAX = 8192,
    GUESSES_MAX = 8,           /* keys that are tried although the token does not name them */
    SKEW_S = 30,               /* by which clocks may differ */
    LIFE_S_MAX = 3650 * 86400, /* Kafka's Java client counts a lifetime in nanoseconds */
};

static const struct algorithm {
    const char *name;
    const char *curve; /* NULL: it uses RSA */
    cjose_jwk_ec_curve curve_id;
    size_t curve_bytes;
} ALGORITHMS[] = {
    {.name = "RS256"},
    {.name = "RS384"},
    {.name = "RS512"},
    {.name = "PS256"},
    {.name = "PS384"},
    {.name = "PS512"},
    {"ES256", "P-256", CJOSE_JWK_EC_P_256, 32},
    {"ES384", "P-384", CJOSE_JWK_EC_P_384, 48},
    {"ES512", "P-521", CJOSE_JWK_EC_P_521, 66},
};
enum { ALGORITHM_COUNT = sizeof(ALGORITHMS) / sizeof(ALGORITHMS[0]) };

struct key {
    char *id; /* "": none */
    bool serves[ALGORITHM_COUNT];
    size_t signature_bytes;
    cjose_jwk_t *jwk;
};

struct jwt_keys {
    size_t count;
    struct key items[JWT_KEYS_MAX];
};

/* --- JSON --- */

static bool is_text(const json_t *value, struct span text)
{
    return json_is_string(value) && span_is(text, json_string_value(value));
}

/* Is the value this text, or a list with it? */
static bool has_text(const json_t *value, struct span text)
{
    for (size_t i = 0; i < json_array_size(value); i++) {
        if (is_text(json_array_get(value, i), text)) {
            return true;
        }
    }
    return is_text(value, text);
}

/* --- keys --- */

/* Some issuers pad their numbers, with '=' or with a leading zero. */
static void read_number(const json_t *key, const char *name, struct buf *out)
{
    struct span text = jwt_text(key, name);
    (void) base64_decode(str_take(&text, '='), out); /* returns `out` */
}

static cjose_jwk_t *import_rsa(const json_t *key)
{
    LOCAL_BUF(n);
    LOCAL_BUF(e);
    read_number(key, "n", &n);
    read_number(key, "e", &e);
    const cjose_jwk_rsa_keyspec spec = {.n = n.data, .nlen = n.size, .e = e.data, .elen = e.size};
    cjose_jwk_t *jwk = cjose_jwk_create_RSA_spec(&spec, NULL);
    size_t bits = jwk != NULL ? cjose_jwk_get_keysize(jwk, NULL) : 0;
    if (bits < RSA_BITS_MIN || bits > RSA_BITS_MAX) {
        (void) cjose_jwk_release(jwk); /* it accepts NULL */
        return NULL;
    }
    return jwk;
}

static cjose_jwk_t *import_point(const json_t *key, cjose_jwk_ec_curve curve)
{
    LOCAL_BUF(x);
    LOCAL_BUF(y);
    read_number(key, "x", &x);
    read_number(key, "y", &y);
    const cjose_jwk_ec_keyspec spec = {
        .crv = curve, .x = x.data, .xlen = x.size, .y = y.data, .ylen = y.size};
    return cjose_jwk_create_EC_spec(&spec, NULL);
}

/* A key need not say what it is for. */
static bool permits(const json_t *key, const char *name, const char *purpose)
{
    const json_t *value = json_object_get(key, name);
    return value == NULL || json_is_null(value) || has_text(value, span_of(purpose));
}

static bool is_key_for(const json_t *key, const struct algorithm *algorithm)
{
    return span_is(jwt_text(key, "kty"), algorithm->curve != NULL ? "EC" : "RSA") &&
           (algorithm->curve == NULL || span_is(jwt_text(key, "crv"), algorithm->curve)) &&
           permits(key, "alg", algorithm->name) && permits(key, "use", "sig") &&
           permits(key, "key_ops", "verify");
}

static void add_key(struct jwt_keys *self, const json_t *json)
{
    struct key key = {0};
    const struct algorithm *served = NULL;
    for (size_t i = 0; i < ALGORITHM_COUNT; i++) {
        key.serves[i] = is_key_for(json, &ALGORITHMS[i]);
        served = key.serves[i] ? &ALGORITHMS[i] : served;
    }
    if (served == NULL) {
        return;
    }
    key.jwk = served->curve != NULL ? import_point(json, served->curve_id) : import_rsa(json);
    if (key.jwk != NULL) {
        struct span id = jwt_text(json, "kid");
        key.id = mem_text(id.data, id.size);
        key.signature_bytes = served->curve != NULL ? 2 * served->curve_bytes
                                                    : cjose_jwk_get_keysize(key.jwk, NULL) / 8;
        self->items[self->count++] = key;
    }
}

struct jwt_keys *jwt_keys_new(struct span json)
{
    json_auto_t *set = json_loadb((const char *) json.data, json.size,
                                  JSON_REJECT_DUPLICATES | JSON_DECODE_INT_AS_REAL, NULL);
    const json_t *keys = json_object_get(set, "keys");
    if (!json_is_array(keys) || json_array_size(keys) > JWT_KEYS_MAX) {
        return NULL;
    }
    struct jwt_keys *self = MEM_NEW(struct jwt_keys);
    for (size_t i = 0; i < json_array_size(keys); i++) {
        add_key(self, json_array_get(keys, i));
    }
    ERR_clear_error();
    return self;
}

void jwt_keys_destroy(struct jwt_keys **self)
{
    for (size_t i = 0; i < jwt_keys_count(*self); i++) {
        mem_free((*self)->items[i].id);
        (void) cjose_jwk_release((*self)->items[i].jwk); /* it tells whether others have it */
    }
    MEM_FREE(*self);
}

size_t jwt_keys_count(const struct jwt_keys *self)
{
    return self != NULL ? self->count : 0;
}

/* --- tokens --- */

static json_t *take_part(struct span *rest)
{
    return jwt_part_read(str_take(rest, '.'), JSON_DECODE_INT_AS_REAL);
}

/* An issuer signs other things with the same keys, such as logout+jwt (RFC 8725, 3.11). */
static bool is_other_type(struct span type)
{
    return span_find(type, '+') < type.size && !str_is_any_case(type, "at+jwt") &&
           !str_is_any_case(type, "application/at+jwt");
}

/* Returns NULL if it is not accepted. */
static const struct algorithm *algorithm_of(const json_t *header)
{
    for (size_t i = 0; i < ALGORITHM_COUNT; i++) {
        if (span_is(jwt_text(header, "alg"), ALGORITHMS[i].name)) {
            return &ALGORITHMS[i];
        }
    }
    return NULL;
}

static bool encodes(struct span base64, size_t bytes)
{
    return base64.size == (4 * bytes + 2) / 3;
}

static const char *form_problem(const json_t *header, const json_t *claims, struct span signature)
{
    const struct algorithm *algorithm = algorithm_of(header);
    bool has_curve = algorithm != NULL && algorithm->curve != NULL;
    if (!json_is_object(header) || !json_is_object(claims) || !jwt_part_is_valid(signature) ||
        (has_curve && !encodes(signature, 2 * algorithm->curve_bytes))) {
        return "the token is no signed JWT";
    }
    if (algorithm == NULL) {
        return "the token's algorithm is not RS, PS or ES with 256, 384 or 512";
    }
    if (json_object_get(header, "crit") != NULL) {
        return "the token needs an extension (crit)";
    }
    return is_other_type(jwt_text(header, "typ")) ? "the token is no access token (typ)" : NULL;
}

static bool has_audience(const json_t *claims, const char *audiences)
{
    for (struct span rest = span_of(audiences); rest.size != 0;) {
        struct span audience = str_trim(str_take(&rest, ','));
        if (audience.size != 0 && has_text(json_object_get(claims, "aud"), audience)) {
            return true;
        }
    }
    return false;
}

static const char *claims_problem(const struct jwt_question *question, const json_t *claims,
                                  uint64_t *ret_expires_us)
{
    const struct oidc_settings *settings = question->settings;
    const json_t *begin = json_object_get(claims, "nbf");
    double end_s = json_number_value(json_object_get(claims, "exp")); /* 0 if it is no number */
    double now_s = (double) question->now_us / 1e6;
    if (!span_is(jwt_text(claims, "iss"), settings->issuer)) {
        return "the token's iss is not oidc.issuer";
    }
    if (!has_audience(claims, settings->audience)) {
        return "the token's aud is not in oidc.audience";
    }
    if (end_s <= 0 || end_s + SKEW_S <= now_s) {
        return "the token has expired, or has no exp";
    }
    if (begin != NULL && (!json_is_number(begin) || json_number_value(begin) > now_s + SKEW_S)) {
        return "the token is not valid yet (nbf)";
    }
    if (json_object_get(claims, "cnf") != NULL) {
        return "the token is bound to a key or certificate (cnf), which cannot be checked";
    }
    if (jwt_text(claims, settings->subject_claim).size == 0) {
        return "the token has no subject (oidc.subject_claim)";
    }
    *ret_expires_us = (uint64_t) ((end_s < now_s + LIFE_S_MAX ? end_s : now_s + LIFE_S_MAX) * 1e6);
    return NULL;
}

/* Where the token or a key has no ID, only the signature shows whether they belong together.
 * cjose must get only signatures of the key's size: it does not check that in every version. */
static int verify(const struct jwt_question *question, const json_t *header, struct span signature)
{
    ptrdiff_t algorithm = algorithm_of(header) - ALGORITHMS;
    struct span id = jwt_text(header, "kid");
    cjose_jws_t *jws =
        cjose_jws_import((const char *) question->token.data, question->token.size, NULL);
    size_t guesses = 0;
    int result = jws != NULL ? ERR_NOT_FOUND : ERR_AUTH_FAILED;
    for (size_t i = 0; jws != NULL && result != 0 && i < jwt_keys_count(question->keys); i++) {
        const struct key *key = &question->keys->items[i];
        bool is_named = id.size != 0 && span_is(id, key->id);
        bool may_fit = id.size == 0 || key->id[0] == '\0';
        if (key->serves[algorithm] && encodes(signature, key->signature_bytes) &&
            (is_named || (may_fit && guesses++ < GUESSES_MAX)) &&
            cjose_jws_verify(jws, key->jwk, NULL)) {
            result = 0;
        } else if (is_named) {
            result = ERR_DIFFERS;
        }
    }
    cjose_jws_release(jws);
    ERR_clear_error(); /* or TLS would take these errors for its own */
    return result;
}

int jwt_check(const struct jwt_question *question, struct jwt_answer *answer)
{
    struct span rest = question->token;
    json_auto_t *header = take_part(&rest);
    json_auto_t *claims = take_part(&rest);
    answer->problem = form_problem(header, claims, rest);
    if (answer->problem != NULL) {
        return ERR_AUTH_FAILED;
    }
    int result = verify(question, header, rest);
    if (result == 0) {
        buf_append(&answer->subject, jwt_text(claims, question->settings->subject_claim));
    }
    answer->problem = claims_problem(question, claims, &answer->expires_us);
    if (answer->problem != NULL) {
        return ERR_AUTH_FAILED;
    }
    if (result != 0) {
        answer->problem = result == ERR_NOT_FOUND ? "the issuer has no usable key for the token"
                                                  : "the token's signature is wrong";
    } else if (answer->expires_us <= question->now_us) {
        answer->problem = "the token has just expired";
        result = ERR_AUTH_EXPIRED;
    }
    return result;
}

json_t *jwt_claims(struct span token)
{
    (void) str_take(&token, '.'); /* the header */
    return take_part(&token);
}
