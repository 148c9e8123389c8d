/* login: makes clients with a mirror's secret, a file of Kafka's properties. Must accept only
 * logins and certificates, because other properties can load code. Must never show a value. */
#include "common/base/str.h"
#include "common/base/text.h"
#include "copier/kafka/private.h"

static const char ACCEPTED[] =
    "security.protocol sasl.mechanism sasl.mechanisms sasl.username sasl.password ssl.ca.pem "
    "ssl.ca.location ssl.certificate.pem ssl.certificate.location ssl.key.pem ssl.key.location "
    "ssl.key.password ssl.endpoint.identification.algorithm";

/* As in Java, a backslash protects the next character, and \n is the end of a line. */
static bool set(rd_kafka_conf_t *conf, struct span name, struct span value)
{
    LOCAL_BUF(key);
    LOCAL_BUF(text);
    buf_append(&key, name);
    for (size_t i = 0; i < value.size; i++) {
        bool is_escaped = value.data[i] == '\\' && i + 1 < value.size;
        i += is_escaped;
        buf_append_byte(&text, is_escaped && value.data[i] == 'n' ? '\n' : value.data[i]);
    }
    return rd_kafka_conf_set(conf, buf_text(&key), buf_text(&text), NULL, 0) == RD_KAFKA_CONF_OK;
}

/* Java's files have the login in one value: ... username="name" password="word"; */
static bool set_from_jaas(rd_kafka_conf_t *conf, const char *name, const char *jaas)
{
    const char *found = strstr(jaas, name + strlen("sasl."));
    const char *quote = found != NULL ? strpbrk(found, "\"'") : NULL;
    struct span rest = span_of(quote != NULL ? quote + 1 : "");
    return quote != NULL && set(conf, span_of(name), str_take(&rest, *quote));
}

/* Returns NULL, or what is wrong. */
static const char *apply(rd_kafka_conf_t *conf, const char *line)
{
    struct span value = span_of(line);
    struct span name = text_trim(str_take(&value, '='));
    value = text_trim(value);
    if (span_is(name, "sasl.jaas.config")) {
        return set_from_jaas(conf, "sasl.username", line) &&
                       set_from_jaas(conf, "sasl.password", line)
                   ? NULL
                   : "sasl.jaas.config needs a username and a password in quotes";
    }
    if (!text_is_among(name, ACCEPTED)) {
        return "only security.protocol, the login (sasl.*) and certificates in PEM (ssl.ca.*, "
               "ssl.certificate.*, ssl.key.*) can be given, as NAME=VALUE";
    }
    if (span_begins_with(name, span_of("sasl.mechanism")) &&
        !text_is_among(value, "PLAIN SCRAM-SHA-256 SCRAM-SHA-512")) {
        return "the mechanism must be PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512";
    }
    return set(conf, name, value) ? NULL : "librdkafka does not accept this value";
}

rd_kafka_conf_t *login_conf(const char *secret, struct buf *why)
{
    rd_kafka_conf_t *conf = rd_kafka_conf_new();
    struct span rest = span_of(strncmp(secret, "\xEF\xBB\xBF", 3) == 0 ? secret + 3 : secret);
    const char *problem = apply(conf, "sasl.mechanism=PLAIN"); /* the default runs a command */
    unsigned number = 0;
    LOCAL_BUF(line);
    for (; problem == NULL && rest.size != 0; number++) {
        buf_append(&line, text_trim(str_take(&rest, '\n')));
        const char *text = buf_text(&line);
        if (str_ends_with(text, "\\") && !str_ends_with(text, "\\\\") && rest.size != 0) {
            line.size--; /* the next line continues it */
        } else {
            problem = line.size == 0 || *text == '#' || *text == '!' ? NULL : apply(conf, text);
            buf_reset(&line);
        }
    }
    if (problem != NULL) {
        buf_printf(why, "the secret file, line %u: %s", number, problem);
        rd_kafka_conf_destroy(conf);
    }
    return problem == NULL ? conf : NULL;
}

bool login_client(rd_kafka_conf_t *conf, const char *settings, rd_kafka_t **client, struct buf *why)
{
    char name[TEXT_SIZE];
    char value[TEXT_SIZE];
    char cause[TEXT_SIZE];
    for (int size = 0; sscanf(settings, " %99[^=]=%99s%n", name, value, &size) == 2;
         settings += size) {
        (void) rd_kafka_conf_set(conf, name, value, NULL, 0); /* some need a newer librdkafka */
    }
    if (*client == NULL) {
        rd_kafka_conf_t *own = rd_kafka_conf_dup(conf);
        *client = rd_kafka_new(RD_KAFKA_CONSUMER, own, cause, sizeof(cause));
        if (*client == NULL) {
            rd_kafka_conf_destroy(own);
            buf_append_text(why, cause);
        }
    }
    return *client != NULL;
}
