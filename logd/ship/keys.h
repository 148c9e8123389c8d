/* keys: the key of a stream, which encrypts its objects. The stream's log has it, encrypted with a
 * master key ("wrapped"). */
#ifndef LOGD_SHIP_KEYS_H
#define LOGD_SHIP_KEYS_H

#include "common/chunk/key.h"
#include "logd/ship/store.h"

/* Get the stream's key; the caller erases it after use. Returns 0, or ERR_CORRUPT: no master key
 * opens it. */
int keys_open(const struct store *store, const struct stream *stream,
              uint8_t ret_key[CHUNK_KEY_BYTES]);

/* Does the stream have a key that can be used? A key that no master key opens is replaced if
 * nothing was uploaded with it: a leader that did not know the new master key yet may have proposed
 * it. */
bool keys_has(const struct store *store, const struct stream *stream);

/* Make a new key for the stream, or encrypt its key with the newest master key. Both change
 * nothing, and return 0 or an error of common/chunk/key.h. */
int keys_make(const struct store *store, const struct stream *stream, struct uuid *ret_id,
              uint8_t ret_wrapped[CHUNK_WRAPPED_BYTES]);
int keys_wrap_again(const struct store *store, const struct stream *stream,
                    uint8_t ret_wrapped[CHUNK_WRAPPED_BYTES]);

#endif
