/* envelope: see the header. Owns the file of the key. Both sides read it for each envelope, so its
 * loss or damage does no harm. */
#include "common/daemon/envelope.h"

#include <openssl/evp.h>
#include <string.h>

#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/rand.h"
#include "common/base/str.h"
#include "common/daemon/mounts.h"
#include "common/run/log.h"
#include "common/store/fs.h"

enum { KEY_BYTES = 32 };
static const char KEY_FILE[] = "envelope-key";

struct seal {
    uint8_t nonce[12];
    uint8_t tag[16];
};

static int key_load(const char *folder, struct buf *key)
{
    int error = fs_load(folder, KEY_FILE, KEY_BYTES, key);
    return error == 0 && key->size != KEY_BYTES ? ERR_CORRUPT : error;
}

static int key_make(const char *folder, struct buf *key)
{
    buf_reset(key);
    entropy_fill(buf_reserve(key, KEY_BYTES), KEY_BYTES);
    buf_advance(key, KEY_BYTES);
    return fs_save(folder, KEY_FILE, buf_span(key));
}

/* Encrypt and set the tag, or decrypt and check it. */
static bool convert(bool encrypts, const struct buf *key, struct seal *seal, struct span text,
                    struct buf *out)
{
    EVP_CIPHER_CTX *cipher = EVP_CIPHER_CTX_new();
    uint8_t *room = buf_reserve(out, text.size + 1);
    int size = 0;
    bool is_done =
        cipher != NULL &&
        EVP_CipherInit_ex(cipher, EVP_aes_256_gcm(), NULL, key->data, seal->nonce, encrypts) == 1 &&
        (text.size == 0 ||
         EVP_CipherUpdate(cipher, room, &size, text.data, (int) text.size) == 1) &&
        (encrypts ||
         EVP_CIPHER_CTX_ctrl(cipher, EVP_CTRL_GCM_SET_TAG, sizeof(seal->tag), seal->tag) == 1) &&
        EVP_CipherFinal_ex(cipher, room + size, &size) == 1 &&
        (!encrypts ||
         EVP_CIPHER_CTX_ctrl(cipher, EVP_CTRL_GCM_GET_TAG, sizeof(seal->tag), seal->tag) == 1);
    EVP_CIPHER_CTX_free(cipher);
    buf_advance(out, is_done ? text.size : 0);
    return is_done;
}

int envelope_seal(const char *folder, struct span secret, struct buf *out)
{
    LOCAL_SECRET(key);
    LOCAL_BUF(encrypted);
    struct seal seal = {0};
    char path[PATH_MAX];
    int load_error = key_load(folder, &key);
    int error = load_error == 0 ? 0 : key_make(folder, &key);
    if (error != 0) {
        return load_error == ERR_NOT_FOUND ? error : load_error;
    }
    entropy_fill(seal.nonce, sizeof(seal.nonce));
    bool is_encrypted = convert(true, &key, &seal, secret, &encrypted);
    INVARIANT(is_encrypted);
    mounts_resolve(str_format(path, sizeof(path), "%s", folder));
    buf_append_byte(out, '\0');
    buf_append(out, span_make(path, strlen(path) + 1));
    buf_append(out, span_make(&seal, sizeof(seal)));
    buf_append(out, buf_span(&encrypted));
    return 0;
}

int envelope_open(struct span message, struct buf *out)
{
    LOCAL_SECRET(key);
    struct seal seal;
    char folder[PATH_MAX];
    if (message.size == 0 || message.data[0] != '\0') {
        buf_append(out, message);
        return 0;
    }
    struct span rest = span_after(message, 1);
    if (str_copy(folder, sizeof(folder), str_take(&rest, '\0')) != 0 || rest.size < sizeof(seal)) {
        return ERR_BAD_FORMAT;
    }
    memcpy(&seal, rest.data, sizeof(seal));
    int error = key_load(folder, &key);
    if (error != 0) {
        return error;
    }
    return convert(false, &key, &seal, span_after(rest, sizeof(seal)), out) ? 0 : ERR_CORRUPT;
}

bool envelope_take(struct span message, struct buf *out)
{
    int error = envelope_open(message, out);
    if (error != 0) {
        log_error("a secret from raftd cannot be opened",
                  "error=%s remedy=\"let this daemon read raftd's data_dir, at the same path\"",
                  err_name(error));
    }
    return error == 0;
}
