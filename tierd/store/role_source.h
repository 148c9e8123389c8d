/* role_source: the services that give a pod temporary keys for its role, as the variables of AWS
 * name them. STS takes a web identity token; the agent of EKS Pod Identity or of ECS runs on the
 * machine. This part only builds requests and reads answers. */
#ifndef TIERD_STORE_ROLE_SOURCE_H
#define TIERD_STORE_ROLE_SOURCE_H

#include "common/run/credentials.h"

enum role_kind { ROLE_NONE, ROLE_STS, ROLE_AGENT };

struct role_request {
    enum role_kind kind;
    struct buf url;
    bool is_local; /* see s3_call */
    struct buf token;
    struct buf headers;
    struct buf content;
};

/* Like aws_variable. */
typedef struct span role_variable_fn(const char *name);

enum role_kind role_source_kind(role_variable_fn *variable);

/* Fill a zeroed request. Reads the token's file each time, because Kubernetes replaces it. Returns
 * 0, or ERR_BAD_CONFIG with the reason in `problem`. Release the request in any case. */
int role_request_init(struct role_request *self, role_variable_fn *variable, struct buf *problem);
void role_request_release(struct role_request *self);

struct role_keys {
    struct credentials credentials;
    uint64_t expiry_s; /* since 1970, by the service's clock */
};

/* Read a successful answer. Returns 0 or ERR_BAD_FORMAT; erase the keys in any case. */
int role_keys_read(enum role_kind kind, struct span answer, struct role_keys *keys);

#endif
