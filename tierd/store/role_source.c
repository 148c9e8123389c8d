/* role_source: see the header. Must never put a token or a key into a problem. */
#include "tierd/store/role_source.h"

#include <arpa/inet.h>
#include <curl/curl.h>
#include <errno.h>
#include <fcntl.h>
#include <glib.h>
#include <jansson.h>

#include "common/base/err.h"
#include "common/base/str.h"
#include "common/base/text.h"
#include "common/run/conf_text.h"
#include "common/store/fs.h"
#include "tierd/store/s3_address.h"
#include "tierd/store/xml.h"

enum { TOKEN_SIZE_MAX = 64 << 10, DATE_SIZE = 48 };

#define ECS_AGENT "169.254.170.2"

static const char WEB_TOKEN_FILE[] = "AWS_WEB_IDENTITY_TOKEN_FILE";
static const char AGENT_PATH[] = "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI";
static const char AGENT_URL[] = "AWS_CONTAINER_CREDENTIALS_FULL_URI";
static const char AGENT_TOKEN_FILE[] = "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE";

enum role_kind role_source_kind(role_variable_fn *variable)
{
    if (variable(WEB_TOKEN_FILE).size != 0) {
        return ROLE_STS;
    }
    return variable(AGENT_PATH).size != 0 || variable(AGENT_URL).size != 0 ? ROLE_AGENT : ROLE_NONE;
}

static bool fits_in_header(struct span text)
{
    for (size_t i = 0; i < text.size; i++) {
        if (text.data[i] < ' ' || text.data[i] > '~') {
            return false;
        }
    }
    return true;
}

/* --- requests --- */

static struct span either(struct span first, struct span second)
{
    return first.size != 0 ? first : second;
}

static int read_token(struct buf *token, role_variable_fn *variable, const char *name,
                      struct buf *problem)
{
    LOCAL_BUF(path);
    buf_append(&path, variable(name));
    LOCAL_FD(fd, open(buf_text(&path), O_RDONLY | O_CLOEXEC | O_NONBLOCK));
    LOCAL_SECRET(file);
    LOCAL_SECRET(text);
    int cause = fd < 0 ? errno : conf_text_load(fd, TOKEN_SIZE_MAX, &file);
    unsigned bad_line = cause == 0 ? text_decode(buf_span(&file), &text) : 0;
    if (bad_line != 0) {
        buf_printf(problem, "%s (%s), line %u: " TEXT_NOT_UTF8, buf_text(&path), name, bad_line);
        return ERR_BAD_CONFIG;
    }
    buf_append(token, text_trim(buf_span(&text)));
    if (cause != 0 || token->size == 0) {
        buf_printf(problem, "%s (%s): %s", buf_text(&path), name,
                   cause != 0 ? strerror(cause) : "the file is empty");
        return ERR_BAD_CONFIG;
    }
    return 0;
}

static void put_sts_url(struct buf *out, role_variable_fn *variable)
{
    struct span given = either(variable("AWS_ENDPOINT_URL_STS"), variable("AWS_ENDPOINT_URL"));
    if (given.size != 0 &&
        !str_is_any_case(variable("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS"), "true")) {
        buf_append(out, given);
        return;
    }
    LOCAL_BUF(region);
    s3_url_encode(&region, either(variable("AWS_REGION"), variable("AWS_DEFAULT_REGION")), false);
    const char *name = buf_text(&region);
    buf_printf(out, "https://sts.%s%s%s", name, region.size != 0 ? "." : "", s3_aws_domain(name));
}

static int init_for_sts(struct role_request *self, role_variable_fn *variable, struct buf *problem)
{
    struct span role = variable("AWS_ROLE_ARN");
    if (role.size == 0) {
        buf_printf(problem, "%s is set, but AWS_ROLE_ARN is missing", WEB_TOKEN_FILE);
        return ERR_BAD_CONFIG;
    }
    if (read_token(&self->token, variable, WEB_TOKEN_FILE, problem) != 0) {
        return ERR_BAD_CONFIG;
    }
    put_sts_url(&self->url, variable);
    struct buf *form = &self->content;
    buf_append_text(form, "Action=AssumeRoleWithWebIdentity&Version=2011-06-15&RoleArn=");
    s3_url_encode(form, role, false);
    buf_append_text(form, "&RoleSessionName=");
    s3_url_encode(form, either(variable("AWS_ROLE_SESSION_NAME"), span_of("railgun")), false);
    buf_append_text(form, "&WebIdentityToken=");
    s3_url_encode(form, buf_span(&self->token), false);
    buf_append_text(&self->headers, "Content-Type: application/x-www-form-urlencoded\n");
    return 0;
}

/* Is the host this machine, or one of the fixed addresses of its agents? */
static bool is_local_url(const char *text)
{
    static const char *const hosts[] = {"localhost", "[::1]", ECS_AGENT, "169.254.170.23",
                                        "[fd00:ec2::23]"};
    CURLU *url = curl_url();
    char *host = NULL;
    bool is_local = false;
    if (curl_url_set(url, CURLUPART_URL, text, 0) == CURLUE_OK &&
        curl_url_get(url, CURLUPART_HOST, &host, 0) == CURLUE_OK) {
        struct in_addr address;
        is_local = inet_pton(AF_INET, host, &address) == 1 &&
                   ntohl(address.s_addr) >> IN_CLASSA_NSHIFT == IN_LOOPBACKNET;
        for (size_t i = 0; i < sizeof(hosts) / sizeof(hosts[0]); i++) {
            is_local = is_local || str_is_any_case(span_of(host), hosts[i]);
        }
    }
    curl_free(host);
    curl_url_cleanup(url);
    return is_local;
}

static int init_for_agent(struct role_request *self, role_variable_fn *variable,
                          struct buf *problem)
{
    bool is_path = variable(AGENT_PATH).size != 0;
    const char *name = is_path ? AGENT_PATH : AGENT_URL;
    buf_append_text(&self->url, is_path ? "http://" ECS_AGENT : "");
    buf_append(&self->url, variable(name));
    self->is_local = is_local_url(buf_text(&self->url));
    if (!self->is_local && strncmp(buf_text(&self->url), "https://", strlen("https://")) != 0) {
        buf_printf(problem, "%s must use https, or name this machine or the agent of EKS or ECS",
                   name);
        return ERR_BAD_CONFIG;
    }
    if (variable(AGENT_TOKEN_FILE).size == 0) {
        buf_append(&self->token, variable("AWS_CONTAINER_AUTHORIZATION_TOKEN"));
    } else if (read_token(&self->token, variable, AGENT_TOKEN_FILE, problem) != 0) {
        return ERR_BAD_CONFIG;
    }
    if (!fits_in_header(buf_span(&self->token))) {
        buf_append_text(problem, "the container's authorization token must be one line of ASCII");
        return ERR_BAD_CONFIG;
    }
    buf_append_text(&self->headers, "Accept: application/json\n");
    if (self->token.size != 0) {
        buf_printf(&self->headers, "Authorization: %s\n", buf_text(&self->token));
    }
    return 0;
}

int role_request_init(struct role_request *self, role_variable_fn *variable, struct buf *problem)
{
    self->kind = role_source_kind(variable);
    return self->kind == ROLE_STS ? init_for_sts(self, variable, problem)
                                  : init_for_agent(self, variable, problem);
}

void role_request_release(struct role_request *self)
{
    buf_release(&self->url);
    buf_erase(&self->token);
    buf_erase(&self->headers);
    buf_erase(&self->content);
}

/* --- answers --- */

/* Such as 2026-01-31T12:00:00Z, also with a fraction of a second, or with another zone. */
static int read_date(const char *text, uint64_t *ret_s)
{
    g_autoptr(GDateTime) date = g_date_time_new_from_iso8601(text, NULL);
    int64_t seconds = date != NULL ? g_date_time_to_unix(date) : 0;
    if (seconds <= 0) {
        return ERR_BAD_FORMAT;
    }
    *ret_s = (uint64_t) seconds;
    return 0;
}

int role_keys_read(enum role_kind kind, struct span answer, struct role_keys *keys)
{
    char date[DATE_SIZE] = "";
    struct credentials *found = &keys->credentials;
    const struct {
        const char *name;
        char *out;
        size_t capacity;
    } fields[] = {
        {"AccessKeyId", found->access_key, sizeof(found->access_key)},
        {"SecretAccessKey", found->secret_key, sizeof(found->secret_key)},
        {kind == ROLE_STS ? "SessionToken" : "Token", found->session_token,
         sizeof(found->session_token)},
        {"Expiration", date, sizeof(date)},
    };
    json_t *json =
        kind == ROLE_AGENT ? json_loadb((const char *) answer.data, answer.size, 0, NULL) : NULL;
    bool is_valid = true;
    for (size_t i = 0; is_valid && i < sizeof(fields) / sizeof(fields[0]); i++) {
        LOCAL_SECRET(text);
        if (kind == ROLE_STS) {
            (void) xml_find(answer, fields[i].name, &text); /* checked below */
        } else {
            buf_append(&text,
                       span_or_empty(json_string_value(json_object_get(json, fields[i].name))));
        }
        struct span value = text_trim(buf_span(&text));
        is_valid = value.size != 0 && fits_in_header(value) &&
                   str_copy(fields[i].out, fields[i].capacity, value) == 0;
    }
    json_decref(json);
    return is_valid ? read_date(date, &keys->expiry_s) : ERR_BAD_FORMAT;
}
