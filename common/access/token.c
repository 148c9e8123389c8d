/* token: see the header. */
#include "common/access/token.h"

#include <openssl/crypto.h>
#include <openssl/sha.h>

#include "common/base/err.h"
#include "common/base/rand.h"

static const char prefix[] = "rgt1.";
enum { PREFIX_SIZE = sizeof(prefix) - 1 };

/* The characters of a token. They need no escaping in a URL, a shell or a file. The first 32 are
 * letters. */
static const char alphabet[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

void token_make(char ret_token[TOKEN_SIZE + 1])
{
    uint8_t random[TOKEN_SIZE - PREFIX_SIZE];
    entropy_fill(random, sizeof(random));
    memcpy(ret_token, prefix, PREFIX_SIZE);
    for (size_t i = 0; i < sizeof(random); i++) {
        /* The name of a token must not begin with '-', or it would look like an option. */
        ret_token[PREFIX_SIZE + i] = alphabet[random[i] & (i == 0 ? 31 : 63)];
    }
    ret_token[TOKEN_SIZE] = '\0';
    explicit_bzero(random, sizeof(random));
}

int token_id(struct span token, struct span *ret_id)
{
    if (token.size != TOKEN_SIZE || memcmp(token.data, prefix, PREFIX_SIZE) != 0) {
        return ERR_BAD_FORMAT;
    }
    for (size_t i = PREFIX_SIZE; i < TOKEN_SIZE; i++) {
        if (memchr(alphabet, token.data[i], sizeof(alphabet) - 1) == NULL) {
            return ERR_BAD_FORMAT;
        }
    }
    *ret_id = span_make(token.data + PREFIX_SIZE, TOKEN_ID_SIZE);
    return 0;
}

void token_hash(struct span token, uint8_t ret_hash[TOKEN_HASH_SIZE])
{
    (void) SHA256(token.data, token.size, ret_hash); /* returns ret_hash */
}

bool token_hash_equal(const uint8_t a[TOKEN_HASH_SIZE], const uint8_t b[TOKEN_HASH_SIZE])
{
    return CRYPTO_memcmp(a, b, TOKEN_HASH_SIZE) == 0;
}
