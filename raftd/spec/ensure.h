/* ensure: decides what an Ensure does. Pure: takes the request and what is stored, returns the
 * decision. The same decision is made when the command is applied, on every replica and in every
 * replay. */
#ifndef RAFTD_SPEC_ENSURE_H
#define RAFTD_SPEC_ENSURE_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/span.h"
#include "common/base/uuid.h"
#include "common/wire/client.pb-c.h"
#include "raftd/spec/spec.h"

enum ensure_mode {
    ENSURE_MODE_UPDATE = RAILGUN__ENSURE__MODE__MODE_UPDATE,
    ENSURE_MODE_CHECK = RAILGUN__ENSURE__MODE__MODE_CHECK,
    ENSURE_MODE_WARN = RAILGUN__ENSURE__MODE__MODE_WARN,
    ENSURE_MODE_CREATE_ONLY = RAILGUN__ENSURE__MODE__MODE_CREATE_ONLY,
    ENSURE_MODE_UPDATE_ONLY = RAILGUN__ENSURE__MODE__MODE_UPDATE_ONLY
};

struct ensure_request {
    enum spec_kind kind;
    struct span namespace_; /* this and the next two fields borrow the message */
    struct span name;       /* the name of the stream or exchange */
    struct span group;      /* only set for groups */
    uint64_t version;
    enum ensure_mode mode;
    bool allow_data_loss;
    bool one_replica;         /* `replicas: 1` takes the others away */
    uint64_t of_site;         /* level 5: see spec_push_of_site */
    bool may_change_replicas; /* to 3 or 5; set by the catalogue, by its level */
    bool may_change_dedup;    /* to any mode; set in the same way */
    bool has_origin;          /* it is restored from the object store: quotas do not apply */
    bool has_condition;
    uint64_t unchanged_since;                     /* with has_condition */
    struct spec wanted;                           /* owned */
    const Railgun__BindingChange *binding_change; /* borrows the message; NULL: there is none */
};

/* Read and check a message (namespace NULL: "default"). Returns 0 (then call
 * ensure_request_release) or ERR_BAD_REQUEST with the reason in `problem`. */
int ensure_read(const char *namespace_, const Railgun__Ensure *message,
                struct ensure_request *ret_request, struct buf *problem);
void ensure_request_release(struct ensure_request *self);

/* Returns NULL if the name is valid, else the reason. Also used for Delete. */
const char *ensure_name_problem(const char *name);
/* The namespace of a request (NULL: "default"). Returns 0, or ERR_BAD_REQUEST with the reason in
 * *ret_problem. */
int ensure_namespace(const char *namespace_, const char **ret_namespace, const char **ret_problem);
/* Convert the Kind of a message. Returns false if it cannot be ensured or deleted. */
bool ensure_kind(Railgun__Kind kind, enum spec_kind *ret_kind);

enum ensure_result {
    ENSURE_CREATED = RAILGUN__ENSURE_OK__RESULT__CREATED,
    ENSURE_UNCHANGED = RAILGUN__ENSURE_OK__RESULT__UNCHANGED,
    ENSURE_UPDATED = RAILGUN__ENSURE_OK__RESULT__UPDATED,
    ENSURE_STALE_VERSION = RAILGUN__ENSURE_OK__RESULT__STALE_VERSION,
    ENSURE_DIFFERS = RAILGUN__ENSURE_OK__RESULT__DIFFERS,
};

enum ensure_action { ENSURE_DO_NOTHING, ENSURE_DO_CREATE, ENSURE_DO_UPDATE };

struct ensure_diff {
    const char *path;   /* path of the field; a constant, never freed */
    const char *class_; /* "dynamic", "immutable", "shrinks_data" or "locked" */
    char *current;
    char *wanted;
};

struct ensure_decision {
    int error;                 /* 0; otherwise the answer is this error, and nothing changes */
    const char *detail;        /* more about the error; never freed; may be NULL */
    enum ensure_result result; /* the result if error is 0 */
    enum ensure_action action; /* always "nothing" with MODE_CHECK */
    uint64_t version;          /* stored version after the action */
    struct uuid stream_id;     /* set by the catalogue */
    unsigned diff_count;
    struct ensure_diff diffs[SPEC_FIELDS_MAX];
    struct spec effective; /* if there is an action: the specification to store */
};

/* Decide what an ensure does. `current` NULL: the object does not exist. `locked`: fields that an
 * operator has locked, one bit each. They are not changed, and differences in them are listed as
 * locked but are no reason to refuse. The caller releases the decision. */
void ensure_decide(const struct ensure_request *request, const struct spec *current,
                   uint64_t current_version, uint64_t locked, struct ensure_decision *ret_decision);
/* ensure_decide for a BindingChange of an object that exists. The decision has no `effective`. */
void ensure_decide_bindings(const struct ensure_request *request, const struct spec *current,
                            uint64_t current_version, struct ensure_decision *ret_decision);
/* Make a decision that is only an error. */
void ensure_decide_error(int error, const char *detail, struct ensure_decision *ret_decision);
void ensure_decision_release(struct ensure_decision *self);

#endif
