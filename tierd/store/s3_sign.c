/* s3_sign: see the header. */
#include "tierd/store/s3_sign.h"

#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/sha.h>
#include <stdio.h>
#include <time.h>

#include "common/base/hex.h"
#include "common/base/invariant.h"

void s3_hash(struct span content, char ret_hash[S3_HASH_SIZE])
{
    uint8_t hash[SHA256_DIGEST_LENGTH];
    (void) SHA256(content.data, content.size, hash); /* returns `hash` */
    hex_format(hash, SHA256_DIGEST_LENGTH, ret_hash);
}

void s3_md5(struct span content, char ret_md5[S3_MD5_SIZE])
{
    uint8_t sum[EVP_MAX_MD_SIZE];
    unsigned size = 0;
    ret_md5[0] = '\0';
    if (EVP_Digest(content.data, content.size, sum, &size, EVP_md5(), NULL) == 1) {
        (void) EVP_EncodeBlock((uint8_t *) ret_md5, sum, (int) size); /* returns its length */
    }
}

/* Replace the key by the hash of `text` with this key. */
static void derive(uint8_t key[SHA256_DIGEST_LENGTH], const char *text)
{
    uint8_t hash[SHA256_DIGEST_LENGTH];
    const uint8_t *made = HMAC(EVP_sha256(), key, SHA256_DIGEST_LENGTH, (const uint8_t *) text,
                               strlen(text), hash, NULL);
    INVARIANT(made != NULL);
    memcpy(key, hash, sizeof(hash));
}

static void make_signature(const struct credentials *credentials, const char *day,
                           const char *region, const char *text, char ret_signature[S3_HASH_SIZE])
{
    uint8_t key[SHA256_DIGEST_LENGTH];
    char secret[CREDENTIALS_KEY_SIZE + 4];
    (void) snprintf(secret, sizeof(secret), "AWS4%s", credentials->secret_key);
    const uint8_t *made = HMAC(EVP_sha256(), secret, (int) strlen(secret), (const uint8_t *) day,
                               strlen(day), key, NULL);
    INVARIANT(made != NULL);
    derive(key, region);
    derive(key, "s3");
    derive(key, "aws4_request");
    derive(key, text);
    hex_format(key, SHA256_DIGEST_LENGTH, ret_signature);
    explicit_bzero(secret, sizeof(secret));
}

void s3_sign(const struct s3_request *request, const struct credentials *credentials,
             const char *region, uint64_t now_s, struct buf *ret_headers)
{
    char date[32];
    char day[16];
    char hash[S3_HASH_SIZE];
    struct tm parts;
    LOCAL_BUF(text);
    time_t now = (time_t) now_s;
    const char *token = credentials->session_token;
    const char *token_name = token[0] != '\0' ? ";x-amz-security-token" : "";
    const char *md5_name = request->md5[0] != '\0' ? "content-md5;" : "";
    (void) gmtime_r(&now, &parts); /* fails only for years that do not fit into an int */
    (void) strftime(date, sizeof(date), "%Y%m%dT%H%M%SZ", &parts);
    (void) strftime(day, sizeof(day), "%Y%m%d", &parts);

    buf_printf(&text, "%s\n%s\n%s\n", request->method, request->path, request->query);
    if (request->md5[0] != '\0') {
        buf_printf(&text, "content-md5:%s\n", request->md5);
        buf_printf(ret_headers, "Content-MD5: %s\n", request->md5);
    }
    buf_printf(&text, "host:%s\nx-amz-content-sha256:%s\nx-amz-date:%s\n", request->host,
               request->hash, date);
    if (token[0] != '\0') {
        buf_printf(&text, "x-amz-security-token:%s\n", token);
    }
    buf_printf(&text, "\n%shost;x-amz-content-sha256;x-amz-date%s\n%s", md5_name, token_name,
               request->hash);
    s3_hash(buf_span(&text), hash);
    buf_reset(&text);
    buf_printf(&text, "AWS4-HMAC-SHA256\n%s\n%s/%s/s3/aws4_request\n%s", date, day, region, hash);
    make_signature(credentials, day, region, buf_text(&text), hash);

    buf_printf(ret_headers, "x-amz-date: %s\nx-amz-content-sha256: %s\n", date, request->hash);
    if (token[0] != '\0') {
        buf_printf(ret_headers, "x-amz-security-token: %s\n", token);
    }
    buf_printf(ret_headers,
               "Authorization: AWS4-HMAC-SHA256 Credential=%s/%s/%s/s3/aws4_request, "
               "SignedHeaders=%shost;x-amz-content-sha256;x-amz-date%s, Signature=%s\n",
               credentials->access_key, day, region, md5_name, token_name, hash);
}
