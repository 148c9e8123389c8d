/* s3: keeps objects in a bucket. Decides what an answer means: repeats a request that may succeed,
 * uses the region that the store names, corrects the clock, and says what is wrong. */
#include <inttypes.h>
#include <stdio.h>
#include <time.h>

#include "common/base/backoff.h"
#include "common/base/clock.h"
#include "common/base/rand.h"
#include "common/base/str.h"
#include "common/run/aws_address.h"
#include "tierd/store/private.h"
#include "tierd/store/role.h"
#include "tierd/store/s3_address.h"
#include "tierd/store/s3_exchange.h"
#include "tierd/store/s3_list.h"
#include "tierd/store/s3_sign.h"
#include "tierd/store/xml.h"

enum {
    PAUSE_MS_MIN = 200,
    PAUSE_MS_MAX = 10000,
    PAUSE_STEP_MS = 50,
    CORRECTIONS_MAX = 4, /* of region, clock and credentials, for one request */
    SKEW_S_MAX = 240,    /* stores refuse requests when clocks differ by more than 15 minutes */
    HTTP_OK_END = 300,
    HTTP_REDIRECT_END = 400,
    HTTP_NOT_FOUND = 404,
    HTTP_TIMEOUT = 408,
    HTTP_CONFLICT = 409,
    HTTP_RANGE = 416,
    HTTP_TOO_MANY = 429,
    HTTP_SERVER = 500,
    HTTP_NOT_IMPLEMENTED = 501,
    HTTP_FULL = 507,
};

struct s3 {
    struct store base;
    struct s3_address address;
    struct s3_exchange *exchange;
    struct s3_answer answer;
    char region[64];
    struct credentials credentials;
    bool finds_credentials; /* they come from the environment or a file of this process */
    bool has_role;          /* none were found there: see role.h */
    int64_t skew_s;         /* the clock of the store minus ours */
};

struct request {
    const char *method;
    const char *name;  /* "": the bucket */
    const char *query; /* URL-encoded and sorted; NULL: none */
    const char *range; /* a header line; NULL: none */
    const char *md5;   /* as in s3_sign.h; NULL: none */
    struct span content;
    struct buf *out;
    size_t out_max;
};

static struct s3 *s3_of(struct store *base)
{
    return (struct s3 *) (void *) base;
}

/* --- messages for the operator --- */

struct words {
    const char *code; /* as S3 names the error */
    const char *text;
};

static const char NEEDS_VIRTUAL[] = "add addressing=virtual to the address";

static const struct words known[] = {
    {"NoSuchBucket", "there is no such bucket: create it, or correct the address"},
    {"InvalidAccessKeyId", "the store does not know the access key: give valid credentials"},
    {"SignatureDoesNotMatch", "the secret key is wrong: give valid credentials"},
    {"AccessDenied",
     "access is denied: the credentials need the right to get, put, delete and list "
     "objects in this bucket"},
    {"AllAccessDisabled", "access is disabled: ask the owner of the bucket"},
    {"AccountProblem", "the account has a problem: ask the provider of the store"},
    {"ExpiredToken", "the credentials have expired: give new ones"},
    {"InvalidToken", "the session token is wrong: give valid credentials"},
    {"RequestTimeTooSkewed", "the clocks of this machine and of the store differ: correct them"},
    {"InvalidObjectState",
     "the object was moved to an archive, where it cannot be read: restore it, and let no rule of "
     "the bucket archive objects"},
    {"QuotaExceeded", "the quota of the bucket is used up: raise it"},
    {"XMinioStorageFull", "the store is full: free space there"},
    {"SecondLevelDomainForbidden", NEEDS_VIRTUAL},
    {"PathStyleDomainForbidden", NEEDS_VIRTUAL},
    {"VirtualHostDomainRequired", NEEDS_VIRTUAL},
    {"SlowDown", "the store is overloaded"},
};

static void tell(struct s3 *self, const char *text)
{
    LOCAL_BUF(host);
    s3_address_host(&self->address, self->region, &host);
    buf_reset(&self->base.problem);
    buf_printf(&self->base.problem, "%s://%s%s%s, bucket %s: %s", self->address.scheme,
               buf_text(&host), self->answer.proxy[0] != '\0' ? " through the proxy " : "",
               self->answer.proxy, self->address.bucket, text);
}

/* Is the answer an error of S3 with this code? */
static bool has_code(const struct s3 *self, const char *code)
{
    LOCAL_BUF(found);
    struct span xml = buf_span(&self->answer.error);
    return span_is(xml_find(xml, "Code", &found), code);
}

/* The store's own words come first, because the end of a long text is cut off on its way. */
static void tell_answer(struct s3 *self)
{
    LOCAL_BUF(text);
    const struct s3_answer *answer = &self->answer;
    LOCAL_BUF(found);
    struct span code = xml_find(buf_span(&answer->error), "Code", &found);
    size_t i = 0;
    while (i < sizeof(known) / sizeof(known[0]) && !span_is(code, known[i].code)) {
        i++;
    }
    buf_printf(&text, "HTTP status %u", answer->status);
    xml_append_error(&text, buf_span(&answer->error), span_of(""));
    if (i < sizeof(known) / sizeof(known[0])) {
        buf_printf(&text, ": %s", known[i].text);
    } else if (answer->status < HTTP_REDIRECT_END && answer->location[0] != '\0') {
        buf_printf(&text, ": the store has another address: try %s",
                   STR_ESCAPE(300, span_of(answer->location)));
    } else if (code.size == 0) {
        buf_append_text(&text, answer->proxy[0] != '\0'
                                   ? ": this may be the answer of the proxy"
                                   : ": is this the address of an S3 service?");
    }
    tell(self, buf_text(&text));
}

static void tell_failure(struct s3 *self)
{
    const char *remedy = "";
    if (self->answer.failure == S3_TRY_AGAIN && self->answer.proxy[0] != '\0') {
        remedy = ": does the proxy run and reach the store? To go without it, add the store's host "
                 "to no_proxy in the environment of tierd";
    } else if (self->answer.failure == S3_TRY_AGAIN) {
        remedy = ": is the endpoint right, and does the store run?";
    } else if (self->answer.failure == S3_UNTRUSTED) {
        remedy = ": name the certificate of its authority with ca_file=PATH";
    }
    tell(self, STR_FORMAT(512, "%s%s", self->answer.reason, remedy));
}

/* --- one request, repeated until it succeeds or is given up --- */

static uint64_t store_now_s(const struct s3 *self)
{
    uint64_t now_s = timesource_real_us(timesource_system()) / 1000000;
    return (uint64_t) ((int64_t) now_s + self->skew_s);
}

static void send_request(struct s3 *self, const struct request *request)
{
    LOCAL_BUF(host);
    LOCAL_BUF(path);
    LOCAL_BUF(url);
    LOCAL_SECRET(headers);
    char hash[S3_HASH_SIZE];
    s3_address_host(&self->address, self->region, &host);
    s3_address_path(&self->address, request->name, &path);
    buf_printf(&url, "%s://%s%s%s%s", self->address.scheme, buf_text(&host), buf_text(&path),
               request->query != NULL ? "?" : "", or_empty(request->query));
    s3_hash(request->content, hash);
    const struct s3_request signing = {.method = request->method,
                                       .host = buf_text(&host),
                                       .path = buf_text(&path),
                                       .query = or_empty(request->query),
                                       .hash = hash,
                                       .md5 = or_empty(request->md5)};
    s3_sign(&signing, &self->credentials, self->region, store_now_s(self), &headers);
    buf_append_text(&headers, or_empty(request->range));
    const struct s3_call call = {
        .method = request->method,
        .url = buf_text(&url),
        .headers = buf_span(&headers),
        .content = request->content,
        .ca_file = self->address.ca_file,
        .has_role = self->has_role,
        .time_ms = store_time_left_ms(&self->base),
        .is_stopping = self->base.is_stopping,
        .out = request->out,
        .out_max = request->out_max,
    };
    s3_exchange_run(self->exchange, &call, &self->answer);
}

/* Does the store name another region for the bucket? Then use that one. */
static bool correct_region(struct s3 *self)
{
    char region[sizeof(self->region)];
    const struct s3_answer *answer = &self->answer;
    LOCAL_BUF(found);
    struct span named = answer->region[0] != '\0'
                            ? span_of(answer->region)
                            : xml_find(buf_span(&answer->error), "Region", &found);
    if (named.size == 0 || span_is(named, self->region) ||
        str_copy(region, sizeof(region), named) != 0 ||
        strspn(region, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_") !=
            named.size) {
        return false;
    }
    memcpy(self->region, region, sizeof(region));
    return true;
}

static bool correct_clock(struct s3 *self)
{
    uint64_t now_s = store_now_s(self);
    uint64_t theirs_s = self->answer.time_s;
    uint64_t apart_s = theirs_s > now_s ? theirs_s - now_s : now_s - theirs_s;
    if (theirs_s == 0 || apart_s <= SKEW_S_MAX) {
        return false;
    }
    self->skew_s += (int64_t) theirs_s - (int64_t) now_s;
    return true;
}

static int get_role(const struct s3 *self, struct buf *problem, struct credentials *ret_credentials)
{
    const struct role_call call = {.now_ms = timesource_boot_us(timesource_system()) / 1000,
                                   .time_ms = store_time_left_ms(&self->base),
                                   .is_stopping = self->base.is_stopping};
    return role_get(&call, problem, ret_credentials);
}

/* Credentials in files may have been renewed, and those of a role revoked. */
static bool correct_credentials(struct s3 *self)
{
    struct credentials found = {0};
    LOCAL_BUF(problem);
    int error = ERR_NOT_FOUND;
    if (self->has_role) {
        role_doubt(&self->credentials, false);
        error = get_role(self, &problem, &found);
    } else if (self->finds_credentials) {
        error = credentials_find(&found, &problem);
    }
    bool is_new = error == 0 && !credentials_equal(&found, &self->credentials);
    if (is_new) {
        self->credentials = found;
    }
    credentials_clear(&found);
    return is_new;
}

/* Did the store have a temporary problem? S3 also says so with some codes below 500. */
static bool is_passing(const struct s3 *self)
{
    unsigned status = self->answer.status;
    return status == HTTP_TIMEOUT || status == HTTP_CONFLICT || status == HTTP_TOO_MANY ||
           has_code(self, "RequestTimeout") ||
           (status >= HTTP_SERVER && status != HTTP_NOT_IMPLEMENTED && status != HTTP_FULL);
}

enum next { FINISHED, REPEAT_NOW, REPEAT_LATER, REFUSED };

/* What to do after an answer. */
static enum next judge(struct s3 *self)
{
    unsigned status = self->answer.status;
    if (self->answer.failure != S3_ANSWERED) {
        tell_failure(self);
        return self->answer.failure == S3_TRY_AGAIN ? REPEAT_LATER : REFUSED;
    }
    if (status < HTTP_OK_END || status == HTTP_RANGE) {
        return FINISHED;
    }
    bool has_role_expired = self->has_role && has_code(self, "ExpiredToken");
    if (has_role_expired) {
        role_doubt(&self->credentials, true);
    }
    if (has_role_expired || is_passing(self)) {
        tell_answer(self);
        return REPEAT_LATER;
    }
    if (status < HTTP_SERVER && status != HTTP_NOT_FOUND &&
        (correct_region(self) || correct_clock(self) || correct_credentials(self))) {
        return REPEAT_NOW;
    }
    tell_answer(self);
    return REFUSED;
}

static enum next try_once(struct s3 *self, const struct request *request)
{
    LOCAL_BUF(problem);
    int error = self->has_role ? get_role(self, &problem, &self->credentials) : 0;
    if (error != 0) {
        /* An earlier answer, such as NoSuchKey, must not count for this request. */
        self->answer = (struct s3_answer){.failure = S3_GIVE_UP, .error = self->answer.error};
        buf_set(&self->base.problem, buf_span(&problem));
        return error == ERR_TIER_UNAVAILABLE ? REPEAT_LATER : REFUSED;
    }
    send_request(self, request);
    return judge(self);
}

/* Wait a random time, so that many clients do not come back together. Returns false if there is no
 * time for another try. */
static bool rest(struct s3 *self, unsigned tries)
{
    uint64_t longest_ms = backoff_after(tries, PAUSE_MS_MIN, PAUSE_MS_MAX);
    uint64_t pause_ms = longest_ms / 2 + entropy_u64() % (longest_ms / 2);
    if (pause_ms >= store_time_left_ms(&self->base)) {
        return false;
    }
    for (uint64_t waited_ms = 0; waited_ms < pause_ms && store_has_time(&self->base);
         waited_ms += PAUSE_STEP_MS) {
        const struct timespec step = {.tv_nsec = PAUSE_STEP_MS * 1000000L};
        (void) nanosleep(&step, NULL); /* a signal may end it early */
    }
    return store_has_time(&self->base);
}

/* Returns 0 if the store answered with success, or with status 416; ERR_NOT_FOUND; ERR_TOO_LARGE;
 * or ERR_TIER_UNAVAILABLE. */
static int ask(struct s3 *self, const struct request *request)
{
    unsigned tries = 0;
    unsigned corrections = 0;
    size_t before = request->out->size;
    for (;;) {
        enum next next = try_once(self, request);
        if (next == FINISHED) {
            buf_reset(&self->base.problem);
            return 0;
        }
        request->out->size = before;
        if (next == REPEAT_NOW && corrections++ < CORRECTIONS_MAX && store_has_time(&self->base)) {
            continue;
        }
        if (next == REPEAT_LATER && rest(self, tries++)) {
            continue;
        }
        if (next == REPEAT_NOW) {
            tell_answer(self);
        }
        break;
    }
    if (self->answer.failure == S3_LONG) {
        return ERR_TOO_LARGE;
    }
    return self->answer.failure == S3_ANSWERED && has_code(self, "NoSuchKey")
               ? ERR_NOT_FOUND
               : ERR_TIER_UNAVAILABLE;
}

/* --- objects --- */

static int s3_put(struct store *base, const char *name, struct span content)
{
    LOCAL_BUF(nothing);
    char md5[S3_MD5_SIZE]; /* a bucket that locks objects requires it */
    s3_md5(content, md5);
    const struct request request = {.method = "PUT",
                                    .name = name,
                                    .md5 = md5,
                                    .content = content,
                                    .out = &nothing,
                                    .out_max = 1 << 16};
    return ask(s3_of(base), &request) == 0 ? 0 : ERR_TIER_UNAVAILABLE;
}

static int s3_get(struct store *base, const char *name, uint64_t position, uint64_t size,
                  struct buf *out, uint64_t *ret_object_size)
{
    struct s3 *self = s3_of(base);
    char range[96] = "";
    if (size != 0) {
        (void) snprintf(range, sizeof(range), "Range: bytes=%" PRIu64 "-%" PRIu64 "\n", position,
                        position + size - 1);
    } else if (position != 0) {
        (void) snprintf(range, sizeof(range), "Range: bytes=%" PRIu64 "-\n", position);
    }
    const struct request request = {.method = "GET",
                                    .name = name,
                                    .range = range,
                                    .out = out,
                                    .out_max = size != 0 ? size : STORE_OBJECT_MAX};
    int error = ask(self, &request);
    if (range[0] != '\0' && self->answer.status == 200 && (error == 0 || error == ERR_TOO_LARGE)) {
        tell(self, "the store cannot send a part of an object: use another store");
        return ERR_TIER_UNAVAILABLE;
    }
    if (error == 0 && self->answer.status == HTTP_RANGE && self->answer.object_size == 0) {
        LOCAL_BUF(found);
        struct span all = xml_find(buf_span(&self->answer.error), "ActualObjectSize", &found);
        (void) str_to_u64(all, &self->answer.object_size); /* else it stays 0 */
    }
    *ret_object_size = self->answer.object_size;
    return error;
}

static int s3_remove(struct store *base, const char *name)
{
    LOCAL_BUF(nothing);
    const struct request request = {
        .method = "DELETE", .name = name, .out = &nothing, .out_max = 1 << 16};
    int error = ask(s3_of(base), &request);
    return error == ERR_NOT_FOUND ? 0 : error;
}

/* The next page of the list, with at most so many keys. */
static int list_page(struct s3 *self, const struct store_query *query, size_t keys_max,
                     struct s3_page *page)
{
    LOCAL_BUF(text);
    LOCAL_BUF(document);
    if (page->token.size != 0) {
        buf_append_text(&text, "continuation-token=");
        s3_url_encode(&text, buf_span(&page->token), false);
        buf_append_byte(&text, '&');
    }
    buf_printf(&text, "encoding-type=url&list-type=2&max-keys=%zu&prefix=", keys_max);
    s3_url_encode(&text, span_of(self->address.prefix), false);
    s3_url_encode(&text, span_of(query->prefix), false);
    if (page->last.size != 0) {
        buf_append_text(&text, "&start-after=");
        s3_url_encode(&text, buf_span(&page->last), false);
    }
    const struct request request = {.method = "GET",
                                    .name = "",
                                    .query = buf_text(&text),
                                    .out = &document,
                                    .out_max = 16 << 20};
    int error = ask(self, &request);
    if (error == 0 && s3_list_read(buf_span(&document), self->address.prefix, query, page) != 0) {
        tell(self, "the store sends no valid list of objects: is this the address of an S3 "
                   "service? Its lists must be well-formed XML, be sorted by name, and obey "
                   "start-after");
        return ERR_TIER_UNAVAILABLE;
    }
    return error == 0 ? 0 : ERR_TIER_UNAVAILABLE;
}

static int s3_list(struct store *base, const struct store_query *query, bool *ret_more)
{
    struct s3 *self = s3_of(base);
    struct s3_page page = {0};
    size_t keys_max = query->limit;
    int error = 0;
    if (query->after[0] != '\0') {
        buf_printf(&page.last, "%s%s", self->address.prefix, query->after);
    }
    /* A page may be empty, or have only objects that are not ours. */
    do {
        error =
            store_has_time(base) ? list_page(self, query, keys_max, &page) : ERR_TIER_UNAVAILABLE;
        keys_max = STORE_LIST_MAX;
    } while (error == 0 && page.visited == 0 && page.is_cut);
    *ret_more = page.is_cut || page.is_full;
    s3_page_release(&page);
    return error;
}

/* --- life --- */

/* The environment of tierd completes the address. Its files do so only if it has to find the
 * credentials there. */
static int take_address(struct s3 *self, const char *address, struct buf *problem)
{
    LOCAL_BUF(complete);
    LOCAL_BUF(sources);
    int error = s3_address_parse(address, &self->address, problem);
    if (error == 0) {
        bool reads_files = self->finds_credentials && aws_variable("AWS_ACCESS_KEY_ID").size == 0;
        error = aws_address_complete(address, reads_files, &complete, &sources, problem) == 0
                    ? s3_address_parse(buf_text(&complete), &self->address, problem)
                    : ERR_BAD_CONFIG;
    }
    if (error != 0 && sources.size != 0) {
        buf_printf(problem, " (tierd has taken %s)", buf_text(&sources));
    }
    return error;
}

static int take_credentials(struct s3 *self, struct buf *problem)
{
    LOCAL_BUF(reason);
    int error = credentials_find(&self->credentials, &reason);
    self->has_role = error == ERR_NOT_FOUND && role_is_named();
    if (error == 0 || self->has_role) {
        return 0;
    }
    buf_append(problem, buf_span(&reason));
    return ERR_BAD_CONFIG;
}

int store_open_s3(const struct store_options *options, struct buf *problem,
                  struct store **ret_store)
{
    struct s3 *self = MEM_NEW(struct s3);
    if (options->credentials != NULL) {
        self->credentials = *options->credentials;
    }
    self->finds_credentials = self->credentials.access_key[0] == '\0';
    int error = take_address(self, options->address, problem);
    if (error == 0 && self->finds_credentials) {
        error = take_credentials(self, problem);
    }
    if (error != 0) {
        credentials_clear(&self->credentials);
        mem_free(self);
        return error;
    }
    const char *region = self->address.region[0] != '\0' ? self->address.region : "us-east-1";
    (void) snprintf(self->region, sizeof(self->region), "%s", region);
    self->exchange = s3_exchange_new();
    *ret_store = &self->base;
    return 0;
}

static void s3_close(struct store *base)
{
    struct s3 *self = s3_of(base);
    s3_exchange_destroy(&self->exchange);
    buf_release(&self->answer.error);
    credentials_clear(&self->credentials);
    mem_free(self);
}

const struct store_kind store_s3 = {s3_close, s3_put, s3_get, s3_remove, s3_list};
