/* discovery: see the header. Whoever can change an answer can log in as anybody. So plain HTTP must
 * never leave this machine, and redirects are not followed. */
#include "frontd/login/discovery.h"

#include <curl/curl.h>
#include <errno.h>
#include <fcntl.h>
#include <jansson.h>
#include <unistd.h>

#include "common/base/curl_trust.h"
#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/str.h"
#include "common/base/text.h"
#include "common/run/address.h"
#include "common/store/fs.h"

enum { ANSWER_MS_MAX = 10000, HTTP_OK = 200, SHOWN_SIZE = 200 };

/* --- addresses --- */

/* All false for an invalid URL. */
struct place {
    bool is_https;
    bool is_loopback;
};

static bool is_loopback(const char *host)
{
    union address address;
    socklen_t size = 0;
    char text[ADDRESS_TEXT_SIZE];
    struct span rest = span_of(host + (host[0] == '['));
    return str_copy(text, sizeof(text), str_take(&rest, ']')) == 0 &&
           address_parse(text, 0, &address, &size) == 0 && address_is_loopback(&address);
}

static struct place place_of(const char *text)
{
    struct place place = {0};
    char *scheme = NULL;
    char *host = NULL;
    CURLU *url = curl_url();
    if (curl_url_set(url, CURLUPART_URL, text, CURLU_DISALLOW_USER) == CURLUE_OK &&
        curl_url_get(url, CURLUPART_SCHEME, &scheme, 0) == CURLUE_OK &&
        curl_url_get(url, CURLUPART_HOST, &host, 0) == CURLUE_OK) {
        place.is_https = strcmp(scheme, "https") == 0;
        place.is_loopback = (place.is_https || strcmp(scheme, "http") == 0) && is_loopback(host);
    }
    curl_free(scheme);
    curl_free(host);
    curl_url_cleanup(url);
    return place;
}

static bool is_safe(const char *url)
{
    struct place place = place_of(url);
    return place.is_https || place.is_loopback;
}

const char *discovery_file(const struct oidc_settings *settings)
{
    static const char *const schemes[] = {"file://", "file:", ""};
    size_t i = 0;
    while (!span_begins_with(span_of(settings->keys), span_of(schemes[i]))) {
        i++;
    }
    const char *path = settings->keys + strlen(schemes[i]);
    return path[0] == '/' ? path : NULL;
}

int discovery_check(const struct oidc_settings *settings, struct buf *problem)
{
    bool has_issuer = settings->issuer[0] != '\0';
    bool has_keys = settings->keys[0] != '\0'; /* then the issuer is only a name */
    bool has_audience = settings->audience[strspn(settings->audience, ", ")] != '\0';
    bool has_client = settings->client_id[0] != '\0'; /* then browsers go to the issuer */
    if (!has_issuer && !has_keys && !has_audience && !has_client) {
        return 0;
    }
    bool is_url = is_safe(settings->issuer) && strpbrk(settings->issuer, "?#") == NULL;
    if (!has_issuer || (!is_url && (!has_keys || has_client))) {
        buf_append_text(problem, "oidc.issuer: must be like https://login.example/path, without a "
                                 "user or a query; http:// is only for loopback addresses");
    } else if (has_keys && discovery_file(settings) == NULL && !is_safe(settings->keys)) {
        buf_append_text(problem, "oidc.keys: must be an absolute path, or an https:// URL without "
                                 "a user; http:// is only for loopback addresses");
    } else if (!has_audience) {
        buf_append_text(problem, "oidc.audience: is missing; it keeps out the tokens that the "
                                 "issuer has made for other services");
    } else if (settings->keep_ms <= settings->refresh_ms) {
        buf_append_text(problem, "oidc.keep: must be longer than oidc.refresh");
    } else {
        return 0;
    }
    return ERR_BAD_CONFIG;
}

bool discovery_read(const char *issuer, struct span document, struct buf *url, struct buf *problem)
{
    json_auto_t *json =
        json_loadb((const char *) document.data, document.size, JSON_DECODE_INT_AS_REAL, NULL);
    const char *name = json_string_value(json_object_get(json, "issuer"));
    const char *keys = json_string_value(json_object_get(json, "jwks_uri"));
    struct place place = place_of(or_empty(keys));
    if (name == NULL || keys == NULL) {
        buf_append_text(problem, "the discovery document is no JSON with issuer and jwks_uri");
    } else if (strcmp(name, issuer) != 0) {
        buf_printf(problem, "the issuer calls itself %s: oidc.issuer must be exactly the same",
                   STR_ESCAPE(SHOWN_SIZE, span_of(name)));
    } else if (!place.is_https && !(place.is_loopback && place_of(issuer).is_loopback)) {
        buf_printf(problem, "jwks_uri is no address with HTTPS: %s",
                   STR_ESCAPE(SHOWN_SIZE, span_of(keys)));
    } else {
        buf_append_text(url, keys);
        return true;
    }
    return false;
}

/* --- HTTP --- */

struct transfer {
    const struct oidc_settings *settings;
    const atomic_bool *is_stopping;
    struct buf *problem;
};

static size_t on_content(char *data, size_t size, size_t count, void *ud)
{
    struct buf *out = ud;
    (void) size; /* always 1 */
    if (count > DISCOVERY_BYTES_MAX - out->size) {
        return 0;
    }
    buf_append(out, span_make(data, count));
    return count;
}

static int on_progress(void *ud, curl_off_t expected, curl_off_t received, curl_off_t to_send,
                       curl_off_t sent)
{
    const struct transfer *self = ud;
    (void) expected;
    (void) received;
    (void) to_send;
    (void) sent;
    return atomic_load(self->is_stopping);
}

/* The options are constants, or strings that libcurl copies: setting them cannot fail. */
#define SET(option, value) (void) curl_easy_setopt(curl, (option), (value))

static void prepare(struct transfer *self, CURL *curl, const char *url)
{
    struct place place = place_of(url);
    SET(CURLOPT_URL, url);
    SET(CURLOPT_USERAGENT, "railgun/" RAILGUN_VERSION); /* some firewalls want one */
    SET(CURLOPT_SSLVERSION, (long) CURL_SSLVERSION_TLSv1_2);
    SET(CURLOPT_NOSIGNAL, 1L);
    SET(CURLOPT_QUICK_EXIT, 1L); /* do not wait for a name server at the end */
    SET(CURLOPT_TIMEOUT_MS, (long) ANSWER_MS_MAX);
    SET(CURLOPT_XFERINFOFUNCTION, on_progress);
    SET(CURLOPT_XFERINFODATA, self);
    SET(CURLOPT_NOPROGRESS, 0L);
    curl_trust_system(curl);
    if (self->settings->ca_file[0] != '\0') {
        SET(CURLOPT_CAINFO, self->settings->ca_file);
        SET(CURLOPT_CAPATH, NULL);
    }
    if (place.is_https && self->settings->proxy[0] != '\0') {
        SET(CURLOPT_PROXY, self->settings->proxy);
        SET(CURLOPT_NOPROXY, "");
    } else if (place.is_loopback) {
        SET(CURLOPT_PROXY, "");
    }
}

/* libcurl's longer texts are not used: they may quote the password of the proxy. */
static void explain(CURL *curl, CURLcode code, struct buf *out)
{
    long tunnel = 0;
    (void) curl_easy_getinfo(curl, CURLINFO_HTTP_CONNECTCODE, &tunnel); /* or it stays 0 */
    if (tunnel != 0 && tunnel != HTTP_OK) {
        buf_printf(out, "the proxy answers with HTTP status %ld", tunnel);
    } else if (code == CURLE_WRITE_ERROR) {
        buf_append_text(out, "the answer is larger than 1 MiB");
    } else if (code == CURLE_PEER_FAILED_VERIFICATION) {
        buf_append_text(out,
                        "its certificate has expired, has another name, or needs oidc.ca_file");
    } else if (code == CURLE_SSL_CACERT_BADFILE) {
        buf_append_text(out, "oidc.ca_file names no readable PEM file");
    } else {
        buf_append_text(out, curl_easy_strerror(code));
    }
}

static bool get(struct transfer *self, const char *url, struct buf *out)
{
    long status = 0;
    CURL *curl = curl_easy_init();
    INVARIANT(curl != NULL);
    prepare(self, curl, url);
    SET(CURLOPT_WRITEFUNCTION, on_content);
    SET(CURLOPT_WRITEDATA, out);
    CURLcode code = curl_easy_perform(curl);
    (void) curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &status); /* or it stays 0 */
    const char *shown = STR_ESCAPE(SHOWN_SIZE, span_of(url));
    if (code != CURLE_OK) {
        buf_printf(self->problem, "%s: ", shown);
        explain(curl, code, self->problem);
    } else if (status != HTTP_OK) {
        buf_printf(self->problem, "%s: HTTP status %ld", shown, status);
    }
    curl_easy_cleanup(curl);
    return code == CURLE_OK && status == HTTP_OK;
}

/* --- the key set --- */

/* Follows symbolic links, and never waits for the writer of a pipe. */
static bool load(const char *path, struct buf *out, struct buf *problem)
{
    LOCAL_BUF(file);
    uint8_t *room = buf_reserve(&file, DISCOVERY_BYTES_MAX + 1);
    LOCAL_FD(fd, open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK));
    ssize_t size = fd >= 0 ? read(fd, room, DISCOVERY_BYTES_MAX + 1) : -1;
    if (size < 0 || size > DISCOVERY_BYTES_MAX) {
        const char *cause = size < 0 ? strerror(errno) : "it is larger than 1 MiB";
        buf_printf(problem, "oidc.keys: cannot read %s: %s", STR_ESCAPE(SHOWN_SIZE, span_of(path)),
                   cause);
        return false;
    }
    unsigned bad_line = text_decode(span_make(room, (size_t) size), out);
    if (bad_line != 0) {
        buf_printf(problem, "oidc.keys: %s, line %u: " TEXT_NOT_UTF8,
                   STR_ESCAPE(SHOWN_SIZE, span_of(path)), bad_line);
    }
    return bad_line == 0;
}

bool discovery_fetch(const struct oidc_settings *settings, const atomic_bool *is_stopping,
                     struct buf *key_set, struct buf *problem)
{
    struct transfer transfer = {settings, is_stopping, problem};
    if (settings->keys[0] != '\0') {
        const char *path = discovery_file(settings);
        return path != NULL ? load(path, key_set, problem)
                            : get(&transfer, settings->keys, key_set);
    }
    LOCAL_BUF(document_url);
    LOCAL_BUF(document);
    LOCAL_BUF(keys_url);
    buf_printf(&document_url, "%s%s.well-known/openid-configuration", settings->issuer,
               str_ends_with(settings->issuer, "/") ? "" : "/");
    return get(&transfer, buf_text(&document_url), &document) &&
           discovery_read(settings->issuer, buf_span(&document), &keys_url, problem) &&
           get(&transfer, buf_text(&keys_url), key_set);
}
