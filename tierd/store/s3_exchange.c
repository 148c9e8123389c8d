/* s3_exchange: see the header. Follows no redirects, because each request must be signed for its
 * host. */
#include "tierd/store/s3_exchange.h"

#include <curl/curl.h>
#include <netinet/in.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

#include "common/base/curl_trust.h"
#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/base/str.h"
#include "common/run/aws_file.h"

enum {
    CONNECT_MS_MAX = 10000,
    SILENCE_S_MAX = 30, /* a transfer that stands still for so long is given up */
    ERROR_SIZE_MAX = 64 << 10,
    OK_MIN = 200,
    OK_MAX = 299,
    HTTP_FORBIDDEN = 403,
    HTTP_PROXY_LOGIN = 407,
    HTTP_NOT_IMPLEMENTED = 501,
};

struct s3_exchange {
    CURL *curl;
    char problem[CURL_ERROR_SIZE];
    const struct s3_call *call; /* while it runs */
    struct s3_answer *answer;
    size_t received;
    bool is_long;
};

bool s3_address_is_forbidden(const struct sockaddr *address)
{
    static const uint8_t aws[] = {0xfd, 0x00, 0x0e, 0xc2}; /* fd00:ec2::254 */
    if (address->sa_family == AF_INET) {
        const struct sockaddr_in *in = (const struct sockaddr_in *) (const void *) address;
        return ntohl(in->sin_addr.s_addr) >> 16 == 0xa9fe;
    }
    if (address->sa_family == AF_INET6) {
        const struct in6_addr *in6 =
            &((const struct sockaddr_in6 *) (const void *) address)->sin6_addr;
        bool is_mapped =
            IN6_IS_ADDR_V4MAPPED(in6) && in6->s6_addr[12] == 0xa9 && in6->s6_addr[13] == 0xfe;
        return is_mapped || IN6_IS_ADDR_LINKLOCAL(in6) ||
               memcmp(in6->s6_addr, aws, sizeof(aws)) == 0;
    }
    return false;
}

static curl_socket_t on_open(void *ud, curlsocktype purpose, struct curl_sockaddr *address)
{
    (void) ud;
    (void) purpose;
    if (s3_address_is_forbidden(&address->addr)) {
        return CURL_SOCKET_BAD;
    }
    return socket(address->family, address->socktype | SOCK_CLOEXEC, address->protocol);
}

static unsigned status_of(const struct s3_exchange *self)
{
    long status = 0;
    (void) curl_easy_getinfo(self->curl, CURLINFO_RESPONSE_CODE, &status); /* cannot fail */
    return (unsigned) status;
}

static bool is_ok(unsigned status)
{
    return status >= OK_MIN && status <= OK_MAX;
}

static size_t on_content(char *data, size_t one, size_t size, void *ud)
{
    struct s3_exchange *self = ud;
    struct buf *out = self->call->out;
    (void) one;
    if (!is_ok(status_of(self))) {
        struct buf *error = &self->answer->error;
        size_t room = ERROR_SIZE_MAX - error->size;
        buf_append(error, span_make(data, size < room ? size : room));
        return size;
    }
    if (size > self->call->out_max - self->received) {
        self->is_long = true;
        return 0;
    }
    curl_off_t expected = 0;
    if (self->received == 0 &&
        curl_easy_getinfo(self->curl, CURLINFO_CONTENT_LENGTH_DOWNLOAD_T, &expected) == CURLE_OK) {
        bool is_known = expected > 0 && (uint64_t) expected <= self->call->out_max;
        if (buf_try_reserve(out, is_known ? (size_t) expected : 1) == NULL) {
            return 0;
        }
    }
    uint8_t *at = buf_try_reserve(out, size);
    if (at == NULL) {
        return 0;
    }
    memcpy(at, data, size);
    buf_advance(out, size);
    self->received += size;
    return size;
}

static int on_progress(void *ud, curl_off_t down_all, curl_off_t down, curl_off_t up_all,
                       curl_off_t up)
{
    const struct s3_exchange *self = ud;
    (void) down_all;
    (void) down;
    (void) up_all;
    (void) up;
    return self->call->is_stopping != NULL && atomic_load(self->call->is_stopping);
}

/* libcurl chooses the proxy by the environment. Before version 8.7, only its trace says whether it
 * has used one: Uses proxy env variable http_proxy == 'http://USER:PASSWORD@HOST:PORT' */
static int on_trace(CURL *curl, curl_infotype type, char *data, size_t size, void *ud)
{
    static const char start[] = "Uses proxy env variable ";
    struct s3_exchange *self = ud;
    (void) curl;
    if (type != CURLINFO_TEXT || size < sizeof(start) ||
        memcmp(data, start, sizeof(start) - 1) != 0 || self->call == NULL) {
        return 0;
    }
    struct span rest = span_make(data + sizeof(start) - 1, size - (sizeof(start) - 1));
    char name[16];
    if (str_copy(name, sizeof(name), str_take(&rest, ' ')) != 0 ||
        strcasecmp(name, "no_proxy") == 0) {
        return 0;
    }
    const char *url = getenv(name);
    if (url == NULL) {
        return 0;
    }
    const char *user_end = strrchr(url, '@'); /* never show the password */
    (void) snprintf(self->answer->proxy, sizeof(self->answer->proxy), "%s (%s)",
                    STR_ESCAPE(80, span_of(user_end != NULL ? user_end + 1 : url)), name);
    return 0;
}

static void begin_curl(void)
{
    INVARIANT(curl_global_init(CURL_GLOBAL_DEFAULT) == CURLE_OK);
}

/* The options are constants, or strings that libcurl copies: setting them cannot fail. */
#define SET(option, value) (void) curl_easy_setopt(curl, (option), (value))

void *s3_curl_new(void)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    (void) pthread_once(&once, begin_curl); /* fails only for an invalid argument */
    CURL *curl = curl_easy_init();
    INVARIANT(curl != NULL);
    return curl;
}

void s3_curl_prepare(void *curl)
{
    SET(CURLOPT_SSLVERSION, (long) CURL_SSLVERSION_TLSv1_2);
    SET(CURLOPT_NOSIGNAL, 1L);
    SET(CURLOPT_QUICK_EXIT, 1L); /* do not wait for a name server at the end */
    SET(CURLOPT_OPENSOCKETFUNCTION, on_open);
    curl_trust_system(curl);
}

struct s3_exchange *s3_exchange_new(void)
{
    struct s3_exchange *self = MEM_NEW(struct s3_exchange);
    self->curl = s3_curl_new();
    return self;
}

void s3_exchange_destroy(struct s3_exchange **self)
{
    if (*self != NULL) {
        curl_easy_cleanup((*self)->curl);
        MEM_FREE(*self);
    }
}

/* --- one exchange --- */

static struct curl_slist *make_headers(struct span headers)
{
    /* libcurl would send these by itself, but they are not needed */
    struct curl_slist *list = curl_slist_append(NULL, "Expect:");
    list = curl_slist_append(list, "Content-Type:");
    while (headers.size != 0) {
        const uint8_t *end = memchr(headers.data, '\n', headers.size);
        INVARIANT(end != NULL);
        size_t size = (size_t) (end - headers.data);
        char *line = mem_text(headers.data, size);
        list = curl_slist_append(list, line);
        explicit_bzero(line, size);
        mem_free(line);
        headers = span_make(end + 1, headers.size - size - 1);
    }
    INVARIANT(list != NULL);
    return list;
}

static void prepare(struct s3_exchange *self, struct curl_slist *headers)
{
    CURL *curl = self->curl;
    const struct s3_call *call = self->call;
    curl_easy_reset(curl); /* connections stay open */
    s3_curl_prepare(curl);
    SET(CURLOPT_URL, call->url);
    SET(CURLOPT_PROTOCOLS_STR, "http,https");
    /* Uploads with HTTP/2 hang or fail with several versions of libcurl. It has no advantage for
     * one request at a time. */
    SET(CURLOPT_HTTP_VERSION, (long) CURL_HTTP_VERSION_1_1);
    SET(CURLOPT_HTTPHEADER, headers);
    SET(CURLOPT_ERRORBUFFER, self->problem);
    SET(CURLOPT_CONNECTTIMEOUT_MS, (long) CONNECT_MS_MAX);
    /* 0 would mean no limit */
    SET(CURLOPT_TIMEOUT_MS, (long) (call->time_ms < INT32_MAX ? call->time_ms + 1 : INT32_MAX));
    SET(CURLOPT_LOW_SPEED_LIMIT, 1L);
    SET(CURLOPT_LOW_SPEED_TIME, (long) SILENCE_S_MAX);
    SET(CURLOPT_WRITEFUNCTION, on_content);
    SET(CURLOPT_WRITEDATA, self);
    SET(CURLOPT_XFERINFOFUNCTION, on_progress);
    SET(CURLOPT_XFERINFODATA, self);
    SET(CURLOPT_NOPROGRESS, 0L);
    SET(CURLOPT_DEBUGFUNCTION, on_trace);
    SET(CURLOPT_DEBUGDATA, self);
    SET(CURLOPT_VERBOSE, 1L);
    LOCAL_BUF(ca_file);
    bool takes_bundle = call->has_role && call->ca_file[0] == '\0';
    buf_append(&ca_file, takes_bundle ? aws_variable("AWS_CA_BUNDLE") : span_of(call->ca_file));
    if (ca_file.size != 0) {
        SET(CURLOPT_CAINFO, buf_text(&ca_file));
    }
    if (call->is_local) {
        SET(CURLOPT_PROXY, "");
        SET(CURLOPT_OPENSOCKETFUNCTION, NULL);
    }
    if (strcmp(call->method, "PUT") == 0 || strcmp(call->method, "POST") == 0) {
        SET(CURLOPT_POSTFIELDSIZE_LARGE, (curl_off_t) call->content.size);
        SET(CURLOPT_POSTFIELDS, call->content.size != 0 ? (const char *) call->content.data : "");
    }
    SET(CURLOPT_CUSTOMREQUEST, call->method);
}

/* Copy a header of the answer; "" if there is none. */
static void take_header(const struct s3_exchange *self, const char *name, char *out,
                        size_t capacity)
{
    struct curl_header *header = NULL;
    out[0] = '\0';
    if (curl_easy_header(self->curl, name, 0, CURLH_HEADER, -1, &header) == CURLHE_OK) {
        (void) str_copy(out, capacity, span_of(header->value)); /* if it is too long, it is empty */
    }
}

static void read_headers(struct s3_exchange *self)
{
    char value[256];
    struct s3_answer *answer = self->answer;
    curl_off_t length = 0;
    take_header(self, "x-amz-bucket-region", answer->region, sizeof(answer->region));
    take_header(self, "location", answer->location, sizeof(answer->location));
    take_header(self, "date", value, sizeof(value));
    time_t time_s = value[0] != '\0' ? curl_getdate(value, NULL) : 0;
    answer->time_s = time_s > 0 ? (uint64_t) time_s : 0;
    take_header(self, "content-range", value, sizeof(value)); /* bytes 0-99/1234 */
    const char *total = strchr(value, '/');
    if (total != NULL) {
        (void) str_to_u64(span_of(total + 1), &answer->object_size); /* may be an asterisk */
    } else if (is_ok(answer->status) &&
               curl_easy_getinfo(self->curl, CURLINFO_CONTENT_LENGTH_DOWNLOAD_T, &length) ==
                   CURLE_OK &&
               length > 0) {
        answer->object_size = (uint64_t) length;
    }
}

static enum s3_failure failure_of(const struct s3_exchange *self, CURLcode code)
{
    switch ((int) code) {
    case CURLE_OK:
        return S3_ANSWERED;
    case CURLE_WRITE_ERROR:
        return self->is_long ? S3_LONG : S3_TRY_AGAIN;
    case CURLE_PEER_FAILED_VERIFICATION:
    case CURLE_SSL_CACERT_BADFILE:
        return S3_UNTRUSTED;
    case CURLE_URL_MALFORMAT:
    case CURLE_UNSUPPORTED_PROTOCOL:
    case CURLE_ABORTED_BY_CALLBACK:
        return S3_GIVE_UP;
    default:
        return S3_TRY_AGAIN;
    }
}

static const char *reason_of(const struct s3_exchange *self, CURLcode code)
{
    switch ((int) code) {
    case CURLE_COULDNT_CONNECT:
        return "cannot connect";
    case CURLE_COULDNT_RESOLVE_HOST:
        return "the host name has no address";
    case CURLE_COULDNT_RESOLVE_PROXY:
        return "the host name of the proxy has no address";
    case CURLE_SSL_CACERT_BADFILE:
        return "ca_file or AWS_CA_BUNDLE cannot be read, or is no PEM file in ASCII or UTF-8 "
               "(UTF-16 does not work)";
    case CURLE_OPERATION_TIMEDOUT:
        return "no answer in time";
    case CURLE_GOT_NOTHING:
    case CURLE_RECV_ERROR:
    case CURLE_SEND_ERROR:
        return "the connection was lost";
    default:
        return self->problem[0] != '\0' ? self->problem : curl_easy_strerror(code);
    }
}

/* libcurl reports a tunnel that the proxy refuses like a connection that has failed. */
static void explain_tunnel(struct s3_exchange *self)
{
    struct s3_answer *answer = self->answer;
    long status = 0;
    (void) curl_easy_getinfo(self->curl, CURLINFO_HTTP_CONNECTCODE, &status); /* cannot fail */
    if (status <= OK_MAX) {
        return;
    }
    bool is_final =
        status == HTTP_FORBIDDEN || status == HTTP_PROXY_LOGIN || status == HTTP_NOT_IMPLEMENTED;
    const char *remedy = status == HTTP_PROXY_LOGIN
                             ? ": write its user and password into the variable, as in "
                               "http://USER:PASSWORD@HOST:PORT"
                             : ": let it allow the store, or add the store's host to no_proxy in "
                               "the environment of tierd";
    answer->failure = is_final ? S3_GIVE_UP : answer->failure;
    (void) snprintf(answer->reason, sizeof(answer->reason),
                    "the proxy refuses the connection with HTTP status %ld%s", status,
                    is_final ? remedy : "");
}

void s3_exchange_run(struct s3_exchange *self, const struct s3_call *call, struct s3_answer *answer)
{
    struct curl_slist *headers = make_headers(call->headers);
    buf_reset(&answer->error);
    *answer = (struct s3_answer){.error = answer->error};
    self->call = call;
    self->answer = answer;
    self->received = 0;
    self->is_long = false;
    self->problem[0] = '\0';
    prepare(self, headers);
    CURLcode code = curl_easy_perform(self->curl);
    answer->failure = failure_of(self, code);
    answer->status = status_of(self);
    if (answer->failure == S3_ANSWERED) {
        read_headers(self);
    } else {
        (void) snprintf(answer->reason, sizeof(answer->reason), "%s", reason_of(self, code));
        explain_tunnel(self);
    }
    (void) curl_easy_setopt(self->curl, CURLOPT_HTTPHEADER, NULL); /* cannot fail */
    curl_slist_free_all(headers);
    self->call = NULL;
}
