/* user_edits: passes Kafka's changes of ACLs and passwords on as Access frames. So they need the
 * same right as adminctl's changes, are logged in the same way, and are in effect when answered. */
#ifndef FRONTD_KAFKA_ADMIN_USER_EDITS_H
#define FRONTD_KAFKA_ADMIN_USER_EDITS_H

#include "common/base/hash.h"
#include "common/wire/client.pb-c.h"

#include "frontd/kafka/core/call.h"

struct edit_outcome {
    enum kafka_error error;
    struct span message;
};
static inline struct edit_outcome edit_failure(enum kafka_error error, const char *message)
{
    return (struct edit_outcome){error, span_of(message)};
}
#define PUT_OUTCOME(outcome) PUT(I16, (outcome).error), PUT_BYTES(NULLABLE, (outcome).message)

/* One change of one user, which is made wholly or not at all. */
struct user_edit {
    struct user_edit *next;
    struct span name;
    struct buf fields;           /* of an Access, without `op` and `namespace` */
    size_t count;                /* how often user_edits_of has returned it */
    struct edit_outcome outcome; /* an edit that has an error is not sent */
};

struct user_edits {
    Railgun__Access__Op op;
    struct hash *by_name;
    struct user_edit *first;
    struct user_edit *last;
    struct user_edit *unsent;
    bool has_timed_out;
    kafka_step_fn *done;
    void *items; /* for the handler */
    int64_t item_count;
};

/* Why the client cannot see or change users now. A lack of rights is written to the audit log. */
struct edit_outcome user_edits_refusal(const struct kafka_call *call);
/* A copy with a NUL, freed with the call. It is empty if the bytes are not valid text. */
char *user_edits_text(struct kafka_call *call, struct span bytes);

/* The result becomes call->state, and is freed with the call. */
struct user_edits *user_edits_new(struct kafka_call *call, Railgun__Access__Op op);
/* Find or add the edit with this name. */
struct user_edit *user_edits_of(struct kafka_call *call, struct span name);
/* Call `done` when each edit has its outcome. Nothing is sent for a malformed request. */
void user_edits_send(struct kafka_call *call, kafka_step_fn *done);

/* The handlers in acl_requests.c and scram_users.c. */
kafka_step_fn admin_describe_acls, admin_create_acls, admin_delete_acls;
kafka_step_fn admin_describe_scram_users, admin_alter_scram_users;

#endif
