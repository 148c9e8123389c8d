/* keys: see the header. Owns nothing. Must never leave a key in memory that is not encrypted. */
#include "logd/ship/keys.h"

#include <openssl/crypto.h>

#include "common/base/rand.h"
#include "logd/stream/body.h"

int keys_open(const struct store *store, const struct stream *stream,
              uint8_t ret_key[CHUNK_KEY_BYTES])
{
    return chunk_key_unwrap(store_master_keys(store), &stream->shipped.key_id,
                            span_make(stream->shipped.key, CHUNK_WRAPPED_BYTES), ret_key);
}

bool keys_has(const struct store *store, const struct stream *stream)
{
    uint8_t key[CHUNK_KEY_BYTES];
    bool has = !uuid_is_nil(&stream->shipped.key_id) &&
               (stream->shipped.count != 0 || keys_open(store, stream, key) == 0);
    OPENSSL_cleanse(key, sizeof(key));
    return has;
}

int keys_make(const struct store *store, const struct stream *stream, struct uuid *ret_id,
              uint8_t ret_wrapped[CHUNK_WRAPPED_BYTES])
{
    uint8_t key[CHUNK_KEY_BYTES];
    const struct uuid *id = &stream->shipped.key_id;
    *ret_id = uuid_is_nil(id) ? uuid_random() : *id; /* replicas ignore a key with another id */
    entropy_fill(key, sizeof(key));
    int error = chunk_key_wrap(store_master_keys(store).data, ret_id, key, ret_wrapped);
    OPENSSL_cleanse(key, sizeof(key));
    return error;
}

int keys_wrap_again(const struct store *store, const struct stream *stream,
                    uint8_t ret_wrapped[CHUNK_WRAPPED_BYTES])
{
    uint8_t key[CHUNK_KEY_BYTES];
    int error = keys_open(store, stream, key);
    if (error == 0) {
        error = chunk_key_wrap(store_master_keys(store).data, &stream->shipped.key_id, key,
                               ret_wrapped);
    }
    OPENSSL_cleanse(key, sizeof(key));
    return error;
}
