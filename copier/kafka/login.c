/* login: makes clients with a mirror's secret, a file of Kafka's properties. Must never show a
 * value, except a path. */
#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "common/base/str.h"
#include "common/base/text.h"
#include "common/gateways/kafka_login.h"
#include "common/gateways/properties.h"
#include "common/run/conf_text.h"
#include "common/tls/system_trust.h"
#include "copier/kafka/private.h"

/* adminctl puts a store into the secret, unless it is too large. */
static int store_load(const char *path, size_t size_max, struct buf *out)
{
    int fd = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0) {
        return errno;
    }
    int error = conf_text_load(fd, size_max, out);
    (void) close(fd);
    return error;
}

/* librdkafka would name neither the file nor the cause. */
static bool check_path(const char *name, const char *value, struct buf *why)
{
    if (!str_ends_with(name, ".location") || *value == '\0' || strcmp(value, "probe") == 0 ||
        access(value, R_OK) == 0) {
        return true;
    }
    const char *cause = strerror(errno);
    bool is_pem = strstr(value, "-----") != NULL; /* perhaps a key, given by mistake */
    buf_printf(why, "cannot read %s (%s): %s", name, is_pem ? "it must be a path" : value, cause);
    return false;
}

static bool is_set(const rd_kafka_conf_t *conf, const char *name)
{
    size_t size = 0;
    return rd_kafka_conf_get(conf, name, NULL, &size) == RD_KAFKA_CONF_OK && size > 1;
}

/* The archive's librdkafka has an OpenSSL of its own, which ignores SSL_CERT_FILE. */
static void trust_system(rd_kafka_conf_t *conf)
{
    enum { AUTHORITIES_BYTES_MAX = 16 << 20 };
    const char *files[2];
    LOCAL_BUF(all);
    tls_system_files(files);
    if (files[0] == NULL || is_set(conf, "ssl.ca.location") || is_set(conf, "ssl.ca.pem")) {
        return;
    }
    for (size_t i = 0; i < 2; i++) {
        LOCAL_BUF(pem);
        if (files[i] != NULL && store_load(files[i], AUTHORITIES_BYTES_MAX, &pem) == 0) {
            buf_printf(&all, "%s\n", buf_text(&pem));
        }
    }
    if (strstr(buf_text(&all), "-----BEGIN CERTIFICATE-----") != NULL) {
        (void) rd_kafka_conf_set(conf, "ssl.ca.pem", buf_text(&all), NULL, 0); /* takes any text */
    }
}

rd_kafka_conf_t *login_conf(const char *secret, struct buf *why)
{
    LOCAL_SECRET(login);
    LOCAL_BUF(problem);
    buf_append_text(&login, "sasl.mechanism=PLAIN\n"); /* the default runs a command */
    if (!kafka_login_translate(text_skip_bom(span_of(secret)), store_load, &login, &problem)) {
        buf_printf(why, "the secret file, %s", buf_text(&problem));
        return NULL;
    }
    LOCAL_BUF(name);
    LOCAL_SECRET(value);
    rd_kafka_conf_t *conf = rd_kafka_conf_new();
    struct properties each = {.rest = buf_span(&login)};
    while (properties_next(&each, &name, &value)) {
        if (!check_path(buf_text(&name), buf_text(&value), why)) {
            rd_kafka_conf_destroy(conf);
            return NULL;
        }
        if (rd_kafka_conf_set(conf, buf_text(&name), buf_text(&value), NULL, 0) != 0) {
            buf_printf(why, "the secret file has a wrong value for %s", buf_text(&name));
            rd_kafka_conf_destroy(conf);
            return NULL;
        }
    }
    trust_system(conf);
    return conf;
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
