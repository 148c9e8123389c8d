/* stream_head: see the header. Owns nothing. */
#include "common/chunk/stream_head.h"

#include <inttypes.h>
#include <stdio.h>

#include <openssl/crypto.h>

#include "common/base/err.h"
#include "common/base/rand.h"
#include "common/chunk/key.h"
#include "common/chunk/private.h"
#include "common/wire/fields.h"
#include "common/wire/log.view.h"
#include "common/wire/pb.h"

void stream_head_name(const struct uuid *stream, uint64_t now_us,
                      char ret_name[CHUNK_OBJECT_NAME_BYTES])
{
    chunk_object_folder(stream, ret_name);
    ret_name[0] = 'h';
    size_t at = strlen(ret_name);
    (void) snprintf(ret_name + at, CHUNK_OBJECT_NAME_BYTES - at,
                    "%016" PRIx64 "-%016" PRIx64 ".rgh", now_us, entropy_u64());
}

void stream_head_copy_name(const struct uuid *cluster, unsigned number,
                           char ret_name[CHUNK_OBJECT_NAME_BYTES])
{
    (void) snprintf(ret_name, CHUNK_OBJECT_NAME_BYTES, "catalogue/%s%s", UUID_TEXT(cluster),
                    number != 0 ? ".2" : "");
}

int stream_head_write(struct span masters, const struct uuid *key_id, struct span wrapped,
                      struct span state, struct buf *out)
{
    uint8_t key[CHUNK_KEY_BYTES];
    uint8_t once[CHUNK_KEY_BYTES]; /* for this object alone */
    uint8_t salt[SALT_BYTES];
    uint8_t tag[TAG_BYTES];
    int error = chunk_key_unwrap(masters, key_id, wrapped, key);
    if (error != 0) {
        return error;
    }
    entropy_fill(salt, sizeof(salt));
    chunk_derive_key(key, salt, once);
    VIEW_WRITE(out, stream_head, WITH(key_id, uuid_span(key_id)), WITH(wrapped, wrapped),
               WITH(salt, span_make(salt, sizeof(salt))));
    size_t begin = pb_begin(out, STREAM_HEAD__STATE);
    size_t at = out->size;
    buf_append(out, state);
    error = chunk_encrypt(once, 0, span_make(NULL, 0), out->data + at, state.size, tag);
    pb_end(out, begin);
    pb_append_bytes(out, STREAM_HEAD__TAG, span_make(tag, sizeof(tag)));
    OPENSSL_cleanse(key, sizeof(key));
    OPENSSL_cleanse(once, sizeof(once));
    return error;
}

/* Was the key wrapped with one of these master keys? If they do not open it, it is damaged. */
static bool names_master(struct span masters, struct span wrapped)
{
    uint8_t name[CHUNK_MASTER_NAME_BYTES];
    bool is_named = false;
    for (size_t at = 0; !is_named && at < masters.size; at += CHUNK_KEY_BYTES) {
        chunk_master_name(masters.data + at, name);
        is_named = memcmp(wrapped.data, name, sizeof(name)) == 0;
    }
    return is_named;
}

int stream_head_read(struct span masters, struct span object, struct buf *out)
{
    struct uuid key_id;
    uint8_t key[CHUNK_KEY_BYTES];
    uint8_t once[CHUNK_KEY_BYTES];
    struct stream_head_view head;
    int error = stream_head_view_read(object, &head);
    head.state = head.has_new_state ? head.new_state : head.state; /* formats 4 to 6 */
    if (error != 0 || uuid_from_bytes(head.key_id, &key_id) != 0 ||
        head.wrapped.size != CHUNK_WRAPPED_BYTES || head.salt.size != SALT_BYTES ||
        head.tag.size != TAG_BYTES || head.state.size == 0) {
        return ERR_BAD_FORMAT;
    }
    uint8_t *to = buf_try_reserve(out, head.state.size);
    error = to == NULL ? ERR_NO_MEMORY : chunk_key_unwrap(masters, &key_id, head.wrapped, key);
    if (error != 0) {
        return error == ERR_CORRUPT && !names_master(masters, head.wrapped) ? ERR_DENIED : error;
    }
    chunk_derive_key(key, head.salt.data, once);
    error = chunk_decrypt(once, 0, span_make(NULL, 0), head.state, head.tag.data, to);
    OPENSSL_cleanse(key, sizeof(key));
    OPENSSL_cleanse(once, sizeof(once));
    if (error == 0) {
        buf_advance(out, head.state.size);
    }
    return error;
}

bool stream_head_opens(struct span masters, struct span object)
{
    struct uuid key_id;
    uint8_t key[CHUNK_KEY_BYTES];
    bool opens = uuid_from_bytes(stream_head_view(object).key_id, &key_id) == 0 &&
                 chunk_key_unwrap(masters, &key_id, stream_head_view(object).wrapped, key) == 0;
    OPENSSL_cleanse(key, sizeof(key));
    return opens;
}
