/* amqp_users: RabbitMQ's users and permissions as requests about users and rules. What cannot be
 * translated goes to definitions_refuse. No I/O. */
#ifndef COMMON_ACCESS_AMQP_USERS_H
#define COMMON_ACCESS_AMQP_USERS_H

#include "common/access/password.h"
#include "common/access/users.h"
#include "common/gateways/amqp_definitions.h"

/* Plan the users that have permissions. If there are any, `fetch` gets file->ud, and must fill the
 * empty table with the cluster's users. Returns the result of `fetch`, or 0. */
int import_plan_users(struct definitions *file, int (*fetch)(void *ud, struct users *users));

/* --- one user. Lists of rules have a NUL after each rule. --- */

/* Fill the empty `out` with the name of the user that has, or would get, this name of RabbitMQ.
 * These two return NULL, or a reason for people. */
const char *amqp_user_put_name(const struct users *users, const char *login, struct buf *out);
/* Give request->bindings[0] the item's password, and set request->n_bindings to 0 or 1. */
const char *amqp_user_take_password(const json_t *item, struct password_room *room,
                                    Railgun__Access *request);
/* The name for the user's password; the user's own name if it has no password. */
const char *amqp_user_login(const Railgun__User *user);
/* Has the user a password and no role, like each user of RabbitMQ's tools? */
bool amqp_user_is_plain(const Railgun__User *user);
/* Would an import of its permissions give the user the rules that it has? */
bool amqp_user_is_importable(const Railgun__User *user);

/* Return RabbitMQ's tags for a set of `enum access_verb`. */
json_t *amqp_user_tags(uint32_t verbs);
/* Return the user as an item of RabbitMQ's definitions, with an empty password hash. */
json_t *amqp_user_item(const Railgun__User *user);

/* Append the user's own namespace, and the others that its rules open, each with a newline. */
void amqp_user_put_namespaces(const Railgun__User *user, struct buf *out);
/* Does a role or a rule allow anything with the namespace's queues or exchanges? */
bool amqp_user_has_rights(const Railgun__User *user, struct span namespace_);
/* Return these rights as `configure`, `write` and `read`, without regard to deny rules. */
json_t *amqp_user_permission(const Railgun__User *user, struct span namespace_);
/* The reverse: append all allow rules that the user has after a change. `permissions` has a checked
 * item with these three fields for each namespace that changes. It may be NULL. */
void amqp_user_put_rules(struct definitions *file, const Railgun__User *user, json_t *permissions,
                         struct buf *rules);

#endif
