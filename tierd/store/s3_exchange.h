/* s3_exchange: one HTTP request and its answer, with libcurl. Connections are used again. */
#ifndef TIERD_STORE_S3_EXCHANGE_H
#define TIERD_STORE_S3_EXCHANGE_H

#include <stdatomic.h>
#include <sys/socket.h>

#include "common/base/buf.h"

struct s3_exchange;

struct s3_call {
    const char *method;
    const char *url;
    bool is_local;       /* the agent with the keys of a role: no proxy, and it may be link-local */
    struct span headers; /* lines that end with \n */
    struct span content; /* sent if the method is PUT or POST; must live until the call returns */
    const char *ca_file; /* "": those of the system */
    bool has_role;       /* then AWS_CA_BUNDLE is the default of ca_file */
    uint64_t time_ms;    /* give up after this time */
    const atomic_bool *is_stopping; /* give up when it becomes true; may be NULL */
    struct buf *out;                /* gets the content of a successful answer */
    size_t out_max;
};

/* What went wrong before there was an answer. */
enum s3_failure {
    S3_ANSWERED,
    S3_TRY_AGAIN, /* the connection failed or was too slow */
    S3_UNTRUSTED, /* the certificate of the store is not valid */
    S3_GIVE_UP,   /* trying again will not help */
    S3_LONG,      /* more than `out_max` bytes */
};

struct s3_answer {
    enum s3_failure failure;
    char reason[256];   /* of the failure */
    unsigned status;    /* 0: none */
    struct buf error;   /* the content of an answer that is not successful: at most 64 KiB */
    uint64_t time_s;    /* the clock of the store; 0: not known */
    char region[64];    /* the region of the bucket, if the store names it */
    char location[256]; /* of a redirect */
    char proxy[128];    /* "HOST:PORT (VARIABLE)" if the request went through one */
    uint64_t object_size;
};

struct s3_exchange *s3_exchange_new(void);
void s3_exchange_destroy(struct s3_exchange **self); /* accepts NULL */

/* *answer is empty or from an earlier call. */
void s3_exchange_run(struct s3_exchange *self, const struct s3_call *call,
                     struct s3_answer *answer);

/* Is this a link-local address? Clouds serve the machine's secrets there, so no store or cache
 * may have it. */
bool s3_address_is_forbidden(const struct sockaddr *address);

/* For other connections with libcurl: a new handle, and the options that all of them need, such as
 * the refusal of these addresses. */
void *s3_curl_new(void);
void s3_curl_prepare(void *curl);

#endif
