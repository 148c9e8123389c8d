/* s3_sign: signs requests for S3 (AWS Signature Version 4). */
#ifndef TIERD_STORE_S3_SIGN_H
#define TIERD_STORE_S3_SIGN_H

#include "common/run/credentials.h"

enum { S3_HASH_SIZE = 65 /* SHA-256 in hexadecimal digits, with a NUL */, S3_MD5_SIZE = 25 };

void s3_hash(struct span content, char ret_hash[S3_HASH_SIZE]);
/* The MD5 sum in Base64; "" if the system forbids it. */
void s3_md5(struct span content, char ret_md5[S3_MD5_SIZE]);

struct s3_request {
    const char *method;
    const char *host;
    const char *path;  /* URL-encoded */
    const char *query; /* URL-encoded and sorted by name; each name is followed by a = */
    const char *hash;  /* of the content */
    const char *md5;   /* "", or the content's MD5 sum in Base64 */
};

/* Append the headers that the request needs besides Host, each ending with \n: x-amz-date,
 * x-amz-content-sha256, x-amz-security-token if there is a session token, Content-MD5 if there is
 * such a sum, and Authorization. */
void s3_sign(const struct s3_request *request, const struct credentials *credentials,
             const char *region, uint64_t now_s, struct buf *ret_headers);

#endif
