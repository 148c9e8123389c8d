/* credentials: the keys for an object store, where the tools of AWS look for them: first in the
 * variables AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_SESSION_TOKEN, then in the profile
 * AWS_PROFILE ("default") of ~/.aws/credentials, then of ~/.aws/config (see aws_file.h). */
#ifndef COMMON_RUN_CREDENTIALS_H
#define COMMON_RUN_CREDENTIALS_H

#include <stdbool.h>

#include "common/base/buf.h"
#include "common/run/aws_file.h"

enum { CREDENTIALS_KEY_SIZE = 256, CREDENTIALS_TOKEN_SIZE = 8192 };

struct credentials {
    char access_key[CREDENTIALS_KEY_SIZE]; /* "": there are none */
    char secret_key[CREDENTIALS_KEY_SIZE];
    char session_token[CREDENTIALS_TOKEN_SIZE]; /* "": not needed */
};

/* Returns 0; ERR_NOT_FOUND if there are none; or ERR_BAD_FORMAT or an error of the file system.
 * After an error, `problem` says what is wrong and what to do. */
int credentials_find(struct credentials *ret_credentials, struct buf *problem);
/* Read the keys of the profile in one file. Returns 0; ERR_NOT_FOUND if it has none; or
 * ERR_BAD_FORMAT with the reason in `problem`. */
int credentials_read(struct aws_file *file, struct credentials *ret_credentials,
                     struct buf *problem);

bool credentials_equal(const struct credentials *a, const struct credentials *b);
/* Erase the keys. */
void credentials_clear(struct credentials *self);

#endif
