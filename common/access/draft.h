/* draft: a user while users_decide works out its change. Only for the files of common/access. It
 * borrows from the table and the request, and must change neither. */
#ifndef COMMON_ACCESS_DRAFT_H
#define COMMON_ACCESS_DRAFT_H

#include "common/access/users.h"

struct draft {
    const struct users *users;
    uint32_t level;
    uint64_t now_us;
    Railgun__User user;
    bool is_deleted;
    const char *detail; /* why the change is refused; if the level is too low, the feature */
    void **blocks;
    size_t block_count;
    size_t block_capacity;
};

/* Zeroed memory that lives as long as the draft: bytes, or an array of pointers. */
void *draft_memory(struct draft *self, size_t size);
void *draft_array(struct draft *self, size_t count);
/* Set `detail`, and return the error. */
int draft_refuse(struct draft *self, int error, const char *detail);
/* Begin a new user, without rights. */
int draft_name_user(struct draft *self, char *name, char *namespace_);

/* In draft_bindings.c. Each returns 0 or the result of draft_refuse. `given` may be NULL. */
int draft_bind(struct draft *self, const Railgun__UserBinding *given);
int draft_unbind(struct draft *self, const Railgun__UserBinding *given);
int draft_delete_user(struct draft *self);
int draft_set_scram(struct draft *self, const Railgun__UserBinding *given);
/* Give a new user the bindings that were saved. */
int draft_restore_bindings(struct draft *self, const Railgun__Access *request);

/* In draft_acls.c. The first one decides ADD_ACLS, DELETE_ACLS and SET_SCRAM, and sets `user`. */
int draft_for_kafka(struct draft *self, const Railgun__Access *request);
int draft_add_acls(struct draft *self, const Railgun__Access *request);

#endif
