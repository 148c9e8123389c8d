/* envelope: carries a secret from raftd to a daemon of its node. A program on the bus can claim any
 * name, or take the place of a socket. So the secret is encrypted with a key in raftd's folder, and
 * opening it needs access to that folder. An envelope does not identify its sender.
 *
 * Format: a NUL, with which no protobuf message begins; the folder, with a NUL; a nonce of 12
 * bytes; the tag; and the secret in AES-256-GCM. */
#ifndef COMMON_DAEMON_ENVELOPE_H
#define COMMON_DAEMON_ENVELOPE_H

#include "common/base/buf.h"

/* Append an envelope. Makes the key if the folder has no usable one. Returns 0; ERR_STORAGE_FULL:
 * there is no key yet, and no room for it; or another error of the file. */
int envelope_seal(const char *folder, struct span secret, struct buf *out);

/* Append the content, or the message itself if it is no envelope. Returns 0, ERR_BAD_FORMAT,
 * ERR_CORRUPT, or why the key cannot be read. */
int envelope_open(struct span message, struct buf *out);
/* The same, but it logs the error and returns false. */
bool envelope_take(struct span message, struct buf *out);

#endif
