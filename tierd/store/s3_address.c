/* s3_address: see the header. */
#include "tierd/store/s3_address.h"

#include <ctype.h>
#include <glib.h>
#include <stdio.h>

#include "common/base/err.h"
#include "common/base/str.h"
#include "tierd/store/store.h"

static const char USAGE[] = "write s3://BUCKET/PREFIX?endpoint=URL&region=NAME or dir:/PATH";

/* --- URL encoding --- */

void s3_url_encode(struct buf *out, struct span text, bool keep_slashes)
{
    if (text.size != 0) {
        g_autofree char *escaped =
            g_uri_escape_bytes(text.data, text.size, keep_slashes ? "/" : NULL);
        buf_append_text(out, escaped);
        explicit_bzero(escaped, strlen(escaped)); /* it may be a token */
    }
}

int s3_url_decode(struct buf *out, struct span text)
{
    g_autofree char *copy = g_strndup(text.size != 0 ? (const char *) text.data : "", text.size);
    g_autoptr(GBytes) plain = g_uri_unescape_bytes(g_strdelimit(copy, "+", ' '), -1, NULL, NULL);
    if (plain == NULL) {
        return ERR_BAD_FORMAT;
    }
    buf_append(out, span_make(g_bytes_get_data(plain, NULL), g_bytes_get_size(plain)));
    return 0;
}

/* --- the address --- */

static int refuse(struct buf *problem, const char *what, struct span text, const char *remedy)
{
    buf_printf(problem, "%s \"%s\": %s", what, STR_ESCAPE(100, text), remedy);
    return ERR_BAD_CONFIG;
}

static bool consists_of(struct span text, const char *others)
{
    for (size_t i = 0; i < text.size; i++) {
        if (text.data[i] >= 0x80 || text.data[i] == 0 ||
            (!isalnum(text.data[i]) && strchr(others, text.data[i]) == NULL)) {
            return false;
        }
    }
    return true;
}

static int take_endpoint(struct s3_address *self, struct span value, struct buf *problem)
{
    static const char remedy[] = "write http://HOST:PORT or https://HOST:PORT";
    struct span rest = value;
    struct span scheme = str_take(&rest, ':');
    bool is_url = (span_is(scheme, "http") || span_is(scheme, "https")) && rest.size > 2 &&
                  memcmp(rest.data, "//", 2) == 0;
    if (!is_url) {
        return refuse(problem, "invalid endpoint", value, remedy);
    }
    rest = span_after(rest, 2);
    if (rest.size != 0 && rest.data[rest.size - 1] == '/') {
        rest.size--;
    }
    if (rest.size == 0 || !consists_of(rest, ".-_:[]") ||
        str_copy(self->host, sizeof(self->host), rest) != 0) {
        return refuse(problem, "invalid endpoint", value, remedy);
    }
    /* HTTP clients do not send the usual port, so it must not be signed either. */
    char *port = strrchr(self->host, ':');
    if (port != NULL && strcmp(port, span_is(scheme, "https") ? ":443" : ":80") == 0) {
        *port = '\0';
    }
    return str_copy(self->scheme, sizeof(self->scheme), scheme);
}

static int take_option(struct s3_address *self, struct span name, struct span value,
                       struct buf *problem)
{
    if (span_is(name, "endpoint")) {
        return take_endpoint(self, value, problem);
    }
    if (span_is(name, "region")) {
        return consists_of(value, "-_") && str_copy(self->region, sizeof(self->region), value) == 0
                   ? 0
                   : refuse(problem, "invalid region", value, "write it as in eu-central-1");
    }
    if (span_is(name, "ca_file")) {
        return value.size != 0 && value.data[0] == '/' &&
                       str_copy(self->ca_file, sizeof(self->ca_file), value) == 0
                   ? 0
                   : refuse(problem, "invalid ca_file", value, "write the whole path");
    }
    if (span_is(name, "addressing")) {
        self->addressing = span_is(value, "path") ? S3_IN_PATH : S3_IN_HOST;
        return span_is(value, "path") || span_is(value, "virtual")
                   ? 0
                   : refuse(problem, "invalid addressing", value,
                            "write virtual for BUCKET.HOST, or path for HOST/BUCKET");
    }
    return refuse(problem, "unknown option", name,
                  "the options are endpoint, region, addressing and ca_file");
}

static int take_options(struct s3_address *self, struct span rest, struct buf *problem)
{
    LOCAL_BUF(value);
    int error = 0;
    while (rest.size != 0 && error == 0) {
        struct span text = str_take(&rest, '&');
        struct span name = str_take(&text, '=');
        buf_reset(&value);
        error = s3_url_decode(&value, text) != 0
                    ? refuse(problem, "invalid option", name, "write % as %25")
                    : take_option(self, name, buf_span(&value), problem);
    }
    return error;
}

static int take_place(struct s3_address *self, struct span place, struct buf *problem)
{
    char prefix[sizeof(self->prefix) - 1];
    struct span rest = place;
    struct span bucket = str_take(&rest, '/');
    while (rest.size != 0 && rest.data[rest.size - 1] == '/') {
        rest.size--;
    }
    if (bucket.size < 3 || !consists_of(bucket, ".-_") ||
        str_copy(self->bucket, sizeof(self->bucket), bucket) != 0) {
        return refuse(problem, "invalid bucket", bucket,
                      "its name has 3 to 63 letters, digits, . or -, as in s3://BUCKET/PREFIX");
    }
    if (rest.size == 0) {
        return 0;
    }
    if (str_copy(prefix, sizeof(prefix), rest) != 0 || !store_name_is_valid(prefix)) {
        return refuse(problem, "invalid prefix", rest,
                      "use letters, digits and . _ - with / in between");
    }
    (void) snprintf(self->prefix, sizeof(self->prefix), "%s/", prefix);
    return 0;
}

/* Can the bucket be put before the host? */
static int check_virtual(const struct s3_address *self, struct buf *problem)
{
    const char *host = self->host;
    if (host[0] == '[' || (host[0] != '\0' && host[strspn(host, "0123456789.:")] == '\0')) {
        return refuse(problem, "invalid endpoint", span_of(host),
                      "addressing=virtual needs a host name, not an IP address");
    }
    return self->bucket[strspn(self->bucket, "abcdefghijklmnopqrstuvwxyz0123456789-.")] == '\0'
               ? 0
               : refuse(problem, "invalid bucket", span_of(self->bucket),
                        "with addressing=virtual, its name cannot have capitals or _");
}

int s3_address_parse(const char *text, struct s3_address *ret_address, struct buf *problem)
{
    static const char scheme[] = "s3://";
    if (strncmp(text, scheme, sizeof(scheme) - 1) != 0) {
        return refuse(problem, "invalid address", span_of(text), USAGE);
    }
    *ret_address = (struct s3_address){.scheme = "https"};
    struct span rest = span_of(text + sizeof(scheme) - 1);
    struct span place = str_take(&rest, '?');
    int error = take_place(ret_address, place, problem);
    error = error == 0 ? take_options(ret_address, rest, problem) : error;
    return error == 0 && ret_address->addressing == S3_IN_HOST ? check_virtual(ret_address, problem)
                                                               : error;
}

/* --- where requests go --- */

/* A certificate of AWS is not valid for a host name with a bucket that contains a dot. Names of old
 * buckets may not be valid in host names. */
static bool is_in_host(const struct s3_address *self)
{
    static const char allowed[] = "abcdefghijklmnopqrstuvwxyz0123456789-";
    if (self->addressing != S3_AS_USUAL) {
        return self->addressing == S3_IN_HOST;
    }
    return self->host[0] == '\0' && self->bucket[strspn(self->bucket, allowed)] == '\0';
}

const char *s3_aws_domain(const char *region)
{
    if (strncmp(region, "eusc-", strlen("eusc-")) == 0) {
        return "amazonaws.eu";
    }
    return strncmp(region, "cn-", strlen("cn-")) == 0 ? "amazonaws.com.cn" : "amazonaws.com";
}

void s3_address_host(const struct s3_address *self, const char *region, struct buf *out)
{
    if (is_in_host(self)) {
        buf_printf(out, "%s.", self->bucket);
    }
    if (self->host[0] != '\0') {
        buf_append_text(out, self->host);
        return;
    }
    buf_printf(out, "s3.%s.%s", region, s3_aws_domain(region));
}

void s3_address_path(const struct s3_address *self, const char *name, struct buf *out)
{
    buf_append_byte(out, '/');
    if (!is_in_host(self)) {
        s3_url_encode(out, span_of(self->bucket), false);
        buf_append_text(out, name[0] != '\0' ? "/" : "");
    }
    if (name[0] != '\0') {
        s3_url_encode(out, span_of(self->prefix), true);
        s3_url_encode(out, span_of(name), true);
    }
}
