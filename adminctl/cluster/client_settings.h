/* client_settings: the settings with which a Kafka, NATS or AMQP client logs in, ready to paste.
 * A token is shown only once, so all that can fail is done before the token is made. */
#ifndef ADMINCTL_CLUSTER_CLIENT_SETTINGS_H
#define ADMINCTL_CLUSTER_CLIENT_SETTINGS_H

#include <limits.h>

#include "adminctl/base/ctl.h"

#define CLIENT_SETTINGS_KINDS "kafka, kafka-java, nats or amqp"
#define CLIENT_SETTINGS_CA    "railgun-ca.pem"

struct client_settings {
    const struct client_kind *kind;
    char addresses[1200]; /* host:port of some gateways, with commas */
    char ca_file[PATH_MAX];
};

/* Find the gateways for this kind of client, and save the cluster's CA certificates. `ca_file` may
 * be NULL. Returns 0, or an exit code after printing the error. */
int client_settings_prepare(struct ctl *ctl, const char *kind, const char *ca_file,
                            struct client_settings *ret_settings);

/* Print the settings as lines NAME=VALUE, or as a JSON object. Returns the exit code. */
int client_settings_print(const struct ctl *ctl, const struct client_settings *self,
                          const char *user, const char *token);

#endif
