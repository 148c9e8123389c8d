/* import: the requests that bring RabbitMQ's definitions here. All are made and checked before the
 * first is sent. Functions return 0, or an exit code after printing the error. What they cannot
 * translate is no error: it goes to definitions_refuse. */
#ifndef ADMINCTL_AMQP_IMPORT_H
#define ADMINCTL_AMQP_IMPORT_H

#include "adminctl/amqp/definitions.h"
#include "adminctl/base/ctl.h"

struct import {
    struct definitions file;
    struct output *out; /* a row for each thing */
    bool is_dry_run;
    struct import_request {
        ProtobufCMessage *message; /* an EnsureAll or an Access */
        const char *vhost;         /* of an EnsureAll */
    } * requests;
    size_t count;
    size_t capacity;
};

enum import_action { IMPORT_KEEP, IMPORT_CREATE, IMPORT_UPDATE };
void import_note(struct import *self, struct part part, enum import_action action);
/* Add a packed EnsureAll for a vhost, or a packed Access if that is NULL. */
void import_add(struct import *self, const char *vhost, struct span request);

/* `inside` is connected in the vhost's namespace. */
int import_plan_vhost(struct import *self, struct ctl *inside, const char *name);
int import_plan_users(struct import *self, struct ctl *ctl);

#endif
