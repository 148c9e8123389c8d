/* kafka_login: see the header. */
#include "common/gateways/kafka_login.h"

#include "common/base/pem.h"
#include "common/base/str.h"
#include "common/base/text.h"
#include "common/gateways/java_store.h"
#include "common/gateways/properties.h"

#define SPACES " \t\r\n"

enum { STORE_BYTES_MAX = 4 << 20 };

static const char PASSED_ON[] =
    "security.protocol sasl.mechanism sasl.mechanisms sasl.username sasl.password ssl.ca.pem "
    "ssl.ca.location ssl.certificate.pem ssl.certificate.location ssl.key.pem ssl.key.location "
    "ssl.key.password ssl.crl.location ssl.endpoint.identification.algorithm "
    "enable.ssl.certificate.verification";

/* The stores are read at the end. The others only tune a client. */
static const char SKIPPED[] =
    "ssl.truststore.location ssl.truststore.password ssl.truststore.type ssl.keystore.location "
    "ssl.keystore.password ssl.keystore.type ssl.protocol ssl.enabled.protocols ssl.provider "
    "ssl.cipher.suites ssl.keymanager.algorithm ssl.trustmanager.algorithm ssl.client.auth "
    "ssl.secure.random.implementation security.providers security.inter.broker.protocol "
    "sasl.enabled.mechanisms sasl.mechanism.inter.broker.protocol";

/* Any other name about the login may be a typing error, which could turn TLS off. */
static bool is_skipped(struct span name)
{
    struct span rest = name;
    return text_is_among(name, SKIPPED) ||
           !text_is_among(str_take(&rest, '.'), "security sasl ssl plugin") ||
           text_is_among(str_take(&rest, '.'), "kerberos login oauthbearer");
}

/* --- Module required username="name" password="word"; --- */

/* Read a word, or a text in quotes. Returns what follows it; NULL: a quote is missing. A backslash
 * protects only a backslash or a quote, so that stored passwords keep their other backslashes. */
static const char *jaas_word(const char *text, struct buf *word)
{
    buf_erase(word);
    text += strspn(text, SPACES);
    if (*text != '"' && *text != '\'') {
        buf_append(word, span_make(text, strcspn(text, SPACES "=;")));
        return text + word->size + strspn(text + word->size, SPACES);
    }
    for (char quote = *text++; *text != quote; text++) {
        text += text[0] == '\\' && strchr("\\\"'", text[1]) != NULL;
        if (*text == '\0') {
            return NULL;
        }
        buf_append_byte(word, (uint8_t) *text);
    }
    return text + 1 + strspn(text + 1, SPACES);
}

static const char *jaas_translate(const char *text, struct buf *out)
{
    LOCAL_SECRET(name);
    LOCAL_SECRET(value);
    unsigned found = 0;
    while (text != NULL && *text != '\0' && *text != ';') {
        text = jaas_word(text, &name);
        if (text == NULL || *text != '=') {
            continue;
        }
        text = jaas_word(text + 1, &value);
        if (text_is_among(buf_span(&name), "username password")) {
            properties_add(out, STR_FORMAT(16, "sasl.%s", buf_text(&name)), buf_span(&value));
            found++;
        } else if (span_is(buf_span(&name), "tokenauth") && span_is(buf_span(&value), "true")) {
            return "delegation tokens are not supported: use a user's password";
        }
    }
    return text != NULL && found == 2
               ? NULL
               : "sasl.jaas.config needs a username and a password in quotes";
}

/* --- one property --- */

static bool is_protocol(struct span word)
{
    return str_is_any_case(word, "plaintext") || str_is_any_case(word, "sasl_plaintext") ||
           str_is_any_case(word, "ssl") || str_is_any_case(word, "sasl_ssl");
}

/* librdkafka's name for one of Java's properties with PEM text, or NULL. */
static const char *pem_name(struct span name)
{
    if (span_is(name, "ssl.truststore.certificates")) {
        return "ssl.ca.pem";
    }
    if (span_is(name, "ssl.keystore.certificate.chain")) {
        return "ssl.certificate.pem";
    }
    return span_is(name, "ssl.keystore.key") ? "ssl.key.pem" : NULL;
}

/* Returns NULL, or what is wrong. */
static const char *property_translate(const char *key, const char *value, struct buf *out)
{
    struct span name = span_of(key);
    if (span_is(name, "ssl.endpoint.identification.algorithm") &&
        (*value == '\0' || strcmp(value, "\"\"") == 0)) {
        value = "none";
    }
    if (text_is_among(name, "sasl.mechanism sasl.mechanisms") &&
        !text_is_among(span_of(value), "PLAIN SCRAM-SHA-256 SCRAM-SHA-512")) {
        return "the mechanism must be PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512";
    }
    if (span_is(name, "security.protocol") && !is_protocol(span_of(value))) {
        return "the protocol must be PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL";
    }
    if (!text_is_among(name, PASSED_ON) && (*value == '\0' || is_skipped(name))) {
        return NULL;
    }
    if (strstr(value, "${file:") != NULL || strstr(value, "${env:") != NULL) {
        return "${...} is not replaced here: write the value itself";
    }
    if (text_is_among(name, PASSED_ON)) {
        properties_add(out, key, span_of(value));
    } else if (span_is(name, "sasl.jaas.config")) {
        return jaas_translate(value, out);
    } else if (pem_name(name) != NULL) {
        LOCAL_SECRET(pem);
        pem_mend(span_of(value), &pem, &pem);
        properties_add(out, pem_name(name), buf_span(&pem));
        return pem.size != 0 ? NULL : "the value must be PEM text";
    } else {
        return "only security.protocol, a user and password (sasl.*), and certificates (ssl.*) "
               "can be given: check the name, or remove the line";
    }
    return NULL;
}

/* --- stores --- */

/* Find the last value of a property. Returns its line. */
static unsigned find(struct span text, const char *wanted, struct buf *found)
{
    LOCAL_BUF(name);
    LOCAL_SECRET(value);
    unsigned line = 0;
    for (struct properties each = {.rest = text}; properties_next(&each, &name, &value);) {
        if (span_is(buf_span(&name), wanted)) {
            buf_set(found, buf_span(&value));
            line = each.line;
        }
    }
    return line;
}

/* `kind` is "truststore" or "keystore". */
static bool store_translate(struct span text, const char *kind, kafka_login_load *load,
                            struct buf *out, struct buf *why)
{
    LOCAL_BUF(path);
    unsigned line = find(text, STR_FORMAT(32, "ssl.%s.location", kind), &path);
    if (path.size == 0) {
        return true;
    }
    LOCAL_SECRET(password);
    LOCAL_SECRET(key_password);
    LOCAL_SECRET(bytes);
    LOCAL_SECRET(key);
    LOCAL_BUF(certificates);
    (void) find(text, STR_FORMAT(32, "ssl.%s.password", kind), &password);
    (void) find(text, "ssl.key.password", &key_password);
    bool has_key = strcmp(kind, "keystore") == 0;
    int error = load(buf_text(&path), STORE_BYTES_MAX, &bytes);
    struct java_store store = {buf_span(&bytes), buf_text(&password), buf_text(&key_password)};
    const char *problem = error != 0
                              ? strerror(error)
                              : java_store_read(&store, &certificates, has_key ? &key : NULL);
    if (problem != NULL) {
        buf_printf(why, "line %u: cannot read the %s %s: %s", line, kind,
                   STR_ESCAPE(200, buf_span(&path)), problem);
        return false;
    }
    properties_add(out, has_key ? "ssl.certificate.pem" : "ssl.ca.pem", buf_span(&certificates));
    if (has_key) {
        properties_add(out, "ssl.key.pem", buf_span(&key));
    }
    return true;
}

/* --- the file --- */

bool kafka_login_translate(struct span text, kafka_login_load *load, struct buf *out,
                           struct buf *why)
{
    LOCAL_BUF(name);
    LOCAL_SECRET(value);
    for (struct properties each = {.rest = text}; properties_next(&each, &name, &value);) {
        bool is_property = each.has_separator || text_is_among(buf_span(&name), PASSED_ON);
        const char *problem = is_property
                                  ? property_translate(buf_text(&name), buf_text(&value), out)
                                  : "write each property as NAME=VALUE";
        if (problem != NULL) {
            buf_printf(why, "line %u: %s", each.line, problem);
            return false;
        }
    }
    return store_translate(text, "truststore", load, out, why) &&
           store_translate(text, "keystore", load, out, why);
}
