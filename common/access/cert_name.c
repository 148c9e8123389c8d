/* cert_name: see the header. Owns nothing. Must never give two different names the same spelling.
 * The spelling is stored and each replica works it out, so it must not depend on a locale. */
#include "common/access/cert_name.h"

#include <openssl/asn1.h>
#include <openssl/err.h>
#include <stdlib.h>

#include "common/base/hex.h"
#include "common/base/json.h"
#include "common/base/str.h"

enum { NAME_BYTES_MAX = 8192, SIBLINGS_MAX = 16 };

/* Our word for each type, then its number, then the words of other tools. */
static const char *const TYPES[] = {
    "CN 2.5.4.3 commonName",
    "SURNAME 2.5.4.4 SN",
    "SERIALNUMBER 2.5.4.5",
    "C 2.5.4.6 countryName",
    "L 2.5.4.7 localityName",
    "ST 2.5.4.8 S stateOrProvinceName",
    "STREET 2.5.4.9 streetAddress",
    "O 2.5.4.10 organizationName",
    "OU 2.5.4.11 organizationalUnitName",
    "TITLE 2.5.4.12 T",
    "DESCRIPTION 2.5.4.13",
    "BUSINESSCATEGORY 2.5.4.15",
    "POSTALCODE 2.5.4.17",
    "NAME 2.5.4.41",
    "GIVENNAME 2.5.4.42 GN G",
    "INITIALS 2.5.4.43",
    "GENERATION 2.5.4.44 generationQualifier",
    "X500UNIQUEIDENTIFIER 2.5.4.45",
    "DNQUALIFIER 2.5.4.46 DNQ",
    "PSEUDONYM 2.5.4.65",
    "ROLE 2.5.4.72",
    "ORGANIZATIONIDENTIFIER 2.5.4.97",
    "UID 0.9.2342.19200300.100.1.1 userId",
    "DC 0.9.2342.19200300.100.1.25 domainComponent",
    "EMAILADDRESS 1.2.840.113549.1.9.1 EMAIL E",
    "UNSTRUCTUREDNAME 1.2.840.113549.1.9.2",
    "JURISDICTIONL 1.3.6.1.4.1.311.60.2.1.1",
    "JURISDICTIONST 1.3.6.1.4.1.311.60.2.1.2",
    "JURISDICTIONC 1.3.6.1.4.1.311.60.2.1.3",
};

static bool is_one_of(uint8_t byte, const char *set)
{
    return byte != 0 && strchr(set, byte) != NULL;
}

/* Cut off the first byte if it is in the set. */
static bool take_one(struct span *rest, const char *set)
{
    bool is_there = rest->size != 0 && is_one_of(rest->data[0], set);
    if (is_there) {
        *rest = span_after(*rest, 1);
    }
    return is_there;
}

static void skip_all(struct span *rest, const char *set)
{
    while (rest->size != 0 && is_one_of(rest->data[0], set)) {
        *rest = span_after(*rest, 1);
    }
}

static bool take_word(struct span *rest, const char *word)
{
    size_t size = strlen(word);
    bool is_there = rest->size > size && str_is_any_case(span_make(rest->data, size), word);
    if (is_there) {
        *rest = span_after(*rest, size);
    }
    return is_there;
}

static bool take_hex_byte(struct span *rest, struct buf *out)
{
    int high = rest->size >= 2 ? hex_value(rest->data[0]) : -1;
    int low = high >= 0 ? hex_value(rest->data[1]) : -1;
    if (low < 0) {
        return false;
    }
    buf_append_byte(out, (uint8_t) (high * 16 + low));
    *rest = span_after(*rest, 2);
    return true;
}

/* --- one attribute --- */

static bool put_type(struct span type, struct buf *out)
{
    char given[128];
    (void) take_word(&type, "OID."); /* optional */
    if (type.size == 0 || str_copy(given, sizeof(given), type) != 0 || strlen(given) != type.size) {
        return false;
    }
    for (size_t i = 0; i < sizeof(TYPES) / sizeof(TYPES[0]); i++) {
        for (struct span words = span_of(TYPES[i]); words.size != 0;) {
            if (str_is_any_case(str_take(&words, ' '), given)) {
                buf_append(out, span_make(TYPES[i], strcspn(TYPES[i], " ")));
                return true;
            }
        }
    }
    buf_append(out, type);
    return strspn(given, "0123456789.") == type.size;
}

static void put_text(struct span text, struct buf *out)
{
    for (size_t i = 0; i < text.size; i++) {
        uint8_t byte = text.data[i];
        if (byte < ' ' || byte == 0x7f) {
            buf_printf(out, "\\%02X", byte);
            continue;
        }
        if (is_one_of(byte, ",+\"\\<>;") || (i == 0 && is_one_of(byte, "# ")) ||
            (i + 1 == text.size && byte == ' ')) {
            buf_append_byte(out, '\\');
        }
        buf_append_byte(out, byte);
    }
}

/* Append the text of a DER string in UTF-8. Returns false for all other values. */
static bool der_text(struct span der, struct buf *out)
{
    enum { ASCII_TYPES = B_ASN1_NUMERICSTRING | B_ASN1_PRINTABLESTRING | B_ASN1_IA5STRING };
    const uint8_t *at = der.data;
    const uint8_t *end = span_after(der, der.size).data;
    ASN1_STRING *string = d2i_ASN1_PRINTABLE(NULL, &at, (long) der.size);
    uint8_t *utf8 = NULL;
    if (string != NULL && (ASN1_tag2bit(string->type) & ASCII_TYPES) != 0) {
        string->type = V_ASN1_UTF8STRING; /* some authorities put UTF-8 there */
    }
    int size = string != NULL && at == end ? ASN1_STRING_to_UTF8(&utf8, string) : -1;
    buf_append(out, span_make(utf8, size > 0 ? (size_t) size : 0));
    OPENSSL_free(utf8);
    ASN1_STRING_free(string);
    ERR_clear_error(); /* or the next TLS call would report this error */
    return size >= 0 && utf8_is_valid(buf_span(out));
}

/* Java prints most types so: "1.2.840.113549.1.9.1=#1603614062". */
static bool take_encoded(struct span *rest, struct buf *out)
{
    LOCAL_BUF(der);
    LOCAL_BUF(text);
    for (bool has_more = true; has_more;) {
        has_more = take_hex_byte(rest, &der);
    }
    if (der_text(buf_span(&der), &text)) {
        put_text(buf_span(&text), out);
    } else {
        buf_append_byte(out, '#');
        hex_append(out, buf_span(&der));
    }
    return der.size != 0;
}

static bool take_text(struct span *rest, struct buf *out)
{
    LOCAL_BUF(text);
    size_t kept = 0; /* without the bare spaces at the end */
    bool is_quoted = take_one(rest, "\"");
    while (rest->size != 0 && !is_one_of(rest->data[0], is_quoted ? "\"" : ",;+")) {
        bool is_escaped = take_one(rest, "\\");
        if (!is_escaped || !take_hex_byte(rest, &text)) {
            if (is_escaped && (rest->size == 0 || !is_one_of(rest->data[0], ",=+<>#;\\\" "))) {
                return false;
            }
            buf_append_byte(&text, rest->data[0]);
            *rest = span_after(*rest, 1);
        }
        kept = is_quoted || is_escaped || text.data[text.size - 1] != ' ' ? text.size : kept;
    }
    put_text(span_make(text.data, kept), out);
    return !is_quoted || take_one(rest, "\"");
}

static bool take_attribute(struct span *rest, struct buf *out)
{
    if (span_find(*rest, '=') == rest->size || !put_type(str_trim(str_take(rest, '=')), out)) {
        return false;
    }
    buf_append_byte(out, '=');
    skip_all(rest, " ");
    bool is_valid = take_one(rest, "#") ? take_encoded(rest, out) : take_text(rest, out);
    skip_all(rest, " ");
    return is_valid;
}

/* --- names --- */

static int compare_bufs(const void *a, const void *b)
{
    return span_compare(buf_span(a), buf_span(b));
}

/* Attributes that are joined by + have no order. */
static bool take_part(struct span *rest, struct buf *out)
{
    struct buf siblings[SIBLINGS_MAX] = {0};
    size_t count = 0;
    bool is_valid = true;
    do {
        is_valid = count < SIBLINGS_MAX && take_attribute(rest, &siblings[count++]);
    } while (is_valid && take_one(rest, "+"));
    qsort(siblings, count, sizeof(siblings[0]), compare_bufs);
    for (size_t i = 0; i < count; i++) {
        buf_append_text(out, i != 0 ? "+" : "");
        buf_append(out, buf_span(&siblings[i]));
        buf_release(&siblings[i]);
    }
    return is_valid;
}

/* Only the host, which begins at `host_at`, is put into lower case (RFC 5280, section 7). */
static bool put_alternative(const char *kind, struct span name, size_t host_at, struct buf *out)
{
    buf_append_text(out, kind);
    for (size_t i = 0; i < name.size; i++) {
        uint8_t byte = name.data[i];
        buf_append_byte(out, i >= host_at && byte >= 'A' && byte <= 'Z' ? byte | 0x20 : byte);
    }
    return span_find(name, ' ') == name.size;
}

bool cert_name_normalize(struct span name, struct buf *out)
{
    if (name.size > NAME_BYTES_MAX) {
        return false;
    }
    if (take_word(&name, "dns:")) {
        return put_alternative("dns:", name, 0, out);
    }
    if (take_word(&name, "uri:")) {
        return put_alternative("uri:", name, name.size, out);
    }
    if (take_word(&name, "email:")) {
        const uint8_t *at = memrchr(name.data, '@', name.size);
        return at != NULL && put_alternative("email:", name, (size_t) (at - name.data), out);
    }
    while (take_part(&name, out)) {
        if (!take_one(&name, ",;")) {
            return name.size == 0;
        }
        buf_append_byte(out, ',');
    }
    return false;
}
