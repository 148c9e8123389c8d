/* block: derives the key of a chunk, and encrypts, decrypts and decompresses blocks. Owns a context
 * of zstd for each thread. Must never return bytes whose tag is wrong. */

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <pthread.h>
#include <zstd.h>

#include "common/base/bytes.h"
#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/chunk/private.h"

#define KEY_USE "railgun chunk 1"

enum { NONCE_BYTES = 12 };

void chunk_derive_key(const uint8_t *stream_key, const uint8_t *salt, uint8_t *ret_key)
{
    uint8_t text[sizeof(KEY_USE) - 1 + SALT_BYTES];
    unsigned size = 0;
    memcpy(text, KEY_USE, sizeof(KEY_USE) - 1);
    memcpy(text + sizeof(KEY_USE) - 1, salt, SALT_BYTES);
    INVARIANT(HMAC(EVP_sha256(), stream_key, CHUNK_KEY_BYTES, text, sizeof(text), ret_key, &size) !=
              NULL);
    INVARIANT(size == CHUNK_KEY_BYTES);
}

/* With every step but the last, which makes or checks the tag. */
static bool run(EVP_CIPHER_CTX *context, bool encrypts, const uint8_t *key, uint32_t number,
                struct span readable, struct span data, uint8_t *out)
{
    uint8_t nonce[NONCE_BYTES] = {0};
    int size = 0;
    bytes_put_u32(nonce, number);
    return EVP_CipherInit_ex(context, EVP_aes_256_gcm(), NULL, key, nonce, encrypts) == 1 &&
           EVP_CipherUpdate(context, NULL, &size, readable.data, (int) readable.size) == 1 &&
           EVP_CipherUpdate(context, out, &size, data.data, (int) data.size) == 1;
}

int chunk_encrypt(const uint8_t *key, uint32_t number, struct span readable, uint8_t *data,
                  size_t size, uint8_t *ret_tag)
{
    EVP_CIPHER_CTX *context = EVP_CIPHER_CTX_new();
    uint8_t rest[EVP_MAX_BLOCK_LENGTH]; /* stays empty in this mode */
    int rest_size = 0;
    bool is_done = context != NULL &&
                   run(context, true, key, number, readable, span_make(data, size), data) &&
                   EVP_CipherFinal_ex(context, rest, &rest_size) == 1 &&
                   EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_GCM_GET_TAG, TAG_BYTES, ret_tag) == 1;
    EVP_CIPHER_CTX_free(context);
    return is_done ? 0 : ERR_NO_MEMORY;
}

int chunk_decrypt(const uint8_t *key, uint32_t number, struct span readable, struct span data,
                  const uint8_t *tag, uint8_t *out)
{
    EVP_CIPHER_CTX *context = EVP_CIPHER_CTX_new();
    uint8_t expected[TAG_BYTES]; /* the function below wants bytes that may be changed */
    uint8_t rest[EVP_MAX_BLOCK_LENGTH];
    int rest_size = 0;
    memcpy(expected, tag, TAG_BYTES);
    if (context == NULL || !run(context, false, key, number, readable, data, out) ||
        EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_GCM_SET_TAG, TAG_BYTES, expected) != 1) {
        EVP_CIPHER_CTX_free(context);
        return ERR_NO_MEMORY;
    }
    bool is_right = EVP_CipherFinal_ex(context, rest, &rest_size) == 1;
    EVP_CIPHER_CTX_free(context);
    return is_right ? 0 : ERR_CORRUPT;
}

static pthread_key_t context_key;

static void free_context(void *context)
{
    (void) ZSTD_freeDCtx(context);
}

static void make_context_key(void)
{
    INVARIANT(pthread_key_create(&context_key, free_context) == 0);
}

/* A new context asks the processor for its features, which is slow in a virtual machine. Returns NULL
 * if there is no memory. */
static ZSTD_DCtx *context_of_thread(void)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    (void) pthread_once(&once, make_context_key); /* cannot fail */
    ZSTD_DCtx *context = pthread_getspecific(context_key);
    if (context == NULL) {
        context = ZSTD_createDCtx();
        if (pthread_setspecific(context_key, context) != 0) {
            free_context(context);
            return NULL;
        }
    }
    return context;
}

/* Compressed bytes are smaller than the content; others are stored as they are. */
static int decompress(struct span stored, uint32_t raw_bytes, struct buf *content)
{
    if (stored.size != 0 && stored.data == content->data) {
        INVARIANT(stored.size == raw_bytes && content->size == raw_bytes);
        return 0;
    }
    buf_reset(content);
    uint8_t *out = buf_try_reserve(content, raw_bytes);
    ZSTD_DCtx *context = context_of_thread();
    if (out == NULL || context == NULL) {
        return ERR_NO_MEMORY;
    }
    if (stored.size == raw_bytes) {
        memcpy(out, stored.data, raw_bytes);
    } else if (ZSTD_decompressDCtx(context, out, raw_bytes, stored.data, stored.size) !=
               raw_bytes) {
        return ERR_CORRUPT;
    }
    buf_advance(content, raw_bytes);
    return 0;
}

int chunk_decode(const uint8_t *key, uint32_t number, struct span stored, uint32_t raw_bytes,
                 struct buf *content)
{
    if (key == NULL) {
        return decompress(stored, raw_bytes, content);
    }
    if (stored.size <= TAG_BYTES) {
        return ERR_CORRUPT;
    }
    struct span encrypted = span_make(stored.data, stored.size - TAG_BYTES);
    uint8_t *plain = mem_try_new(encrypted.size);
    if (plain == NULL) {
        return ERR_NO_MEMORY;
    }
    int error = chunk_decrypt(key, number, span_make(NULL, 0), encrypted,
                              stored.data + encrypted.size, plain);
    if (error == 0) {
        error = decompress(span_make(plain, encrypted.size), raw_bytes, content);
    }
    mem_free(plain);
    return error;
}
