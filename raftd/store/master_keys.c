/* master_keys: see the header. Owns nothing. Must never drop a key that a stream may need. */
#include "raftd/store/master_keys.h"

#include "common/chunk/key.h"

static struct span newest(const Railgun__StoreSettings *settings)
{
    return span_make(settings->master_key.data, settings->master_key.len);
}

static struct span older(const Railgun__StoreSettings *settings)
{
    return span_make(settings->old_keys.data, settings->old_keys.len);
}

bool master_keys_has(const Railgun__StoreSettings *settings, struct span key)
{
    struct span old = older(settings);
    bool has = span_equal(newest(settings), key);
    for (size_t at = 0; !has && at < old.size; at += MASTER_KEY_BYTES) {
        has = span_equal(span_make(old.data + at, MASTER_KEY_BYTES), key);
    }
    return has;
}

void master_keys_join(const Railgun__StoreSettings *theirs, const Railgun__StoreSettings *mine,
                      bool is_done, struct buf *out)
{
    struct span old = older(mine);
    old.size = is_done ? 0 : old.size;
    buf_append(out, older(theirs));
    if (!master_keys_has(theirs, newest(mine))) {
        buf_append(out, newest(mine));
    }
    for (size_t at = 0; at < old.size; at += MASTER_KEY_BYTES) {
        struct span key = span_make(old.data + at, MASTER_KEY_BYTES);
        if (!master_keys_has(theirs, key)) {
            buf_append(out, key);
        }
    }
}

struct master_key_sign master_key_sign(const Railgun__StoreSettings *settings)
{
    struct master_key_sign sign = {0};
    if (settings != NULL && settings->master_key.len == MASTER_KEY_BYTES) {
        sign.made_us = settings->has_key_made_us ? settings->key_made_us : settings->changed_us;
        chunk_master_name(settings->master_key.data, sign.name);
    }
    return sign;
}

bool master_key_contradicts(const struct master_key_sign *a, const struct master_key_sign *b)
{
    return a->made_us == b->made_us && memcmp(a->name, b->name, sizeof(a->name)) != 0;
}
