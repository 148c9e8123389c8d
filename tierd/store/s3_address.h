/* s3_address: the address of a store in S3, as the operator types it:
 *
 *     s3://BUCKET/PREFIX?endpoint=URL&region=NAME&addressing=virtual|path&ca_file=PATH
 *
 * Without an endpoint, it is a bucket of AWS. */
#ifndef TIERD_STORE_S3_ADDRESS_H
#define TIERD_STORE_S3_ADDRESS_H

#include "common/base/buf.h"

/* Where the bucket's name is in a request. Usually it is in the host for AWS, else in the path. */
enum s3_addressing { S3_AS_USUAL, S3_IN_HOST, S3_IN_PATH };

struct s3_address {
    char bucket[64];
    char prefix[513]; /* "" or ends with `/` */
    char region[64];  /* "": not known, us-east-1 is tried first */
    char scheme[8];   /* "https://" without the slashes: "https" or "http" */
    char host[256];   /* with the port, if there is one; "": AWS */
    char ca_file[1024];
    enum s3_addressing addressing;
};

/* Returns 0, or ERR_BAD_CONFIG. Then `problem` says what is wrong and how to write it. */
int s3_address_parse(const char *text, struct s3_address *ret_address, struct buf *problem);

/* Where to send requests. */
void s3_address_host(const struct s3_address *self, const char *region, struct buf *out);
/* The path for this object, or with "" for the bucket. */
void s3_address_path(const struct s3_address *self, const char *name, struct buf *out);

/* Append text so that it can be a part of a URL. `/` stays as it is if `keep_slashes`. */
void s3_url_encode(struct buf *out, struct span text, bool keep_slashes);
/* Returns 0 or ERR_BAD_FORMAT. */
int s3_url_decode(struct buf *out, struct span text);

/* The domain of the services of AWS in a region. */
const char *s3_aws_domain(const char *region);

#endif
