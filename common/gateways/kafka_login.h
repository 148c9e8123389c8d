/* kafka_login: finds the login in a file of properties for Kafka's clients, Java's or librdkafka's.
 * Must pass on only logins and certificates, because other properties can load code. Must never
 * show a password. */
#ifndef COMMON_GATEWAYS_KAFKA_LOGIN_H
#define COMMON_GATEWAYS_KAFKA_LOGIN_H

#include <stdbool.h>

#include "common/base/buf.h"

/* Append the bytes of a file. Returns 0 or an errno. */
typedef int kafka_login_load(const char *path, size_t size_max, struct buf *out);

/* Append the login as properties for librdkafka, which include the contents of Java's stores.
 * Otherwise return false, and append "line N: cause" to `why`. */
bool kafka_login_translate(struct span text, kafka_login_load *load, struct buf *out,
                           struct buf *why);

#endif
