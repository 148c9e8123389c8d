/* nkey: see the header. OpenSSL checks the signatures. */
#include "common/access/nkey.h"

#include <openssl/err.h>
#include <openssl/evp.h>

#include "common/base/base64.h"

enum {
    KEY_SIZE = 32,
    DECODED_SIZE = 1 + KEY_SIZE + 2,
    SIGNATURE_SIZE = 64,
};

/* CRC-16/XMODEM, which finds typing errors. */
static uint16_t checksum(struct span bytes)
{
    uint16_t sum = 0;
    for (size_t i = 0; i < bytes.size; i++) {
        sum ^= (uint16_t) (bytes.data[i] << 8);
        for (unsigned bit = 0; bit < 8; bit++) {
            sum = (uint16_t) ((sum << 1) ^ ((sum & 0x8000) != 0 ? 0x1021 : 0));
        }
    }
    return sum;
}

static bool decode(struct span key, uint8_t ret_bytes[DECODED_SIZE])
{
    struct span digits = span_of("ABCDEFGHIJKLMNOPQRSTUVWXYZ234567");
    uint32_t bits = 0;
    if (key.size != NKEY_SIZE || (key.data[0] != 'U' && key.data[0] != 'A')) {
        return false;
    }
    for (size_t i = 0; i < NKEY_SIZE; i++) {
        size_t digit = span_find(digits, (char) key.data[i]);
        size_t bit_count = 5 * (i + 1);
        if (digit == digits.size) {
            return false;
        }
        bits = (bits & 0xff) << 5 | (uint32_t) digit;
        if (bit_count % 8 < 5) {
            ret_bytes[bit_count / 8 - 1] = (uint8_t) (bits >> (bit_count % 8));
        }
    }
    const uint8_t *sum = ret_bytes + 1 + KEY_SIZE;
    return (ret_bytes[0] & 7) == 0 &&
           checksum(span_make(ret_bytes, 1 + KEY_SIZE)) == (sum[0] | sum[1] << 8);
}

char nkey_kind(struct span key)
{
    uint8_t bytes[DECODED_SIZE] = {0};
    return (char) (decode(key, bytes) ? key.data[0] : 0);
}

bool nkey_has_signed(struct span key, struct span message, struct span signature)
{
    uint8_t bytes[DECODED_SIZE] = {0};
    LOCAL_BUF(decoded);
    if (!decode(key, bytes) || base64_decode(signature, &decoded).size != SIGNATURE_SIZE) {
        return false;
    }
    EVP_PKEY *public_key = EVP_PKEY_new_raw_public_key(EVP_PKEY_ED25519, NULL, bytes + 1, KEY_SIZE);
    EVP_MD_CTX *context = EVP_MD_CTX_new();
    bool has_signed =
        public_key != NULL && context != NULL &&
        EVP_DigestVerifyInit(context, NULL, NULL, NULL, public_key) == 1 &&
        EVP_DigestVerify(context, decoded.data, decoded.size, message.data, message.size) == 1;
    EVP_MD_CTX_free(context);
    EVP_PKEY_free(public_key);
    ERR_clear_error(); /* or a TLS connection would take the error for its own */
    return has_signed;
}
