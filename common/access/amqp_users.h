/* amqp_users: RabbitMQ's users and permissions as requests about users and rules. What cannot be
 * translated goes to definitions_refuse. No I/O. */
#ifndef COMMON_ACCESS_AMQP_USERS_H
#define COMMON_ACCESS_AMQP_USERS_H

#include "common/access/users.h"
#include "common/gateways/amqp_definitions.h"

/* Plan the users that have permissions. If there are any, `fetch` gets file->ud, and must fill the
 * empty table with the cluster's users. Returns the result of `fetch`, or 0. */
int import_plan_users(struct definitions *file, int (*fetch)(void *ud, struct users *users));

#endif
