/* cache: see the header. Large parts are kept in pieces. A value consists of the code, the size of
 * the object and the bytes. */
#include "tierd/cache/cache.h"

#include <inttypes.h>
#include <stdio.h>

#include <curl/curl.h>
#include <openssl/crypto.h>
#include <openssl/hmac.h>

#include "common/base/bytes.h"
#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/base/rand.h"
#include "tierd/cache/private.h"

enum {
    KEY_TEXT_MAX = 250, /* the longest key of Memcached */
    LINE_BYTES_MAX = 16 << 10,
    CODE_BYTES = 32,
    HEAD_BYTES = CODE_BYTES + 8,
    PIECE_BYTES = CACHE_VALUE_MAX - HEAD_BYTES,
};

#define KEY_START "railgun:"

struct cache {
    const struct cache_kind *kind;
    struct cache_login login;
    char url[300]; /* for link_open */
    char ca_file[1024];
    uint8_t key[CACHE_KEY_BYTES];
    struct link *link; /* NULL: not connected */
    struct buf problem;
    struct buf value;
};

int cache_refused(struct span text, struct buf *problem)
{
    buf_printf(problem, "it refuses: %s", STR_ESCAPE(200, text));
    return ERR_DENIED;
}

int cache_next_line(struct cache_lines *self, struct span *ret_line)
{
    for (;;) {
        struct span rest = span_after(buf_span(&self->in), self->at);
        size_t size = span_find(rest, '\n');
        if (size < rest.size) {
            self->at += size + 1;
            *ret_line = span_make(rest.data, size - (size != 0 && rest.data[size - 1] == '\r'));
            return 0;
        }
        if (rest.size >= LINE_BYTES_MAX) {
            return ERR_DENIED;
        }
        if (rest.size != 0) {
            memmove(self->in.data, rest.data, rest.size);
        }
        self->in.size = rest.size;
        self->at = 0;
        int error = link_receive(self->link, LINE_BYTES_MAX, &self->in);
        if (error != 0) {
            return error;
        }
    }
}

/* --- the address --- */

struct scheme {
    const char *name;
    const struct cache_kind *kind;
    const char *url; /* http is without TLS, https with it */
    const char *port;
};

static const struct scheme *find_scheme(const char *name)
{
    static const struct scheme schemes[] = {
        {"redis", &cache_redis, "http", "6379"},
        {"rediss", &cache_redis, "https", "6379"},
        {"memcached", &cache_memcached, "http", "11211"},
    };
    for (size_t i = 0; i < sizeof(schemes) / sizeof(schemes[0]); i++) {
        if (strcmp(schemes[i].name, name) == 0) {
            return &schemes[i];
        }
    }
    return NULL;
}

/* Copy a part of the address; "" if there is none. Returns false if it is too long. */
static bool take(CURLU *url, CURLUPart part, unsigned flags, char *out, size_t capacity)
{
    char *text = NULL;
    out[0] = '\0';
    if (curl_url_get(url, part, &text, flags) != CURLUE_OK) {
        return true;
    }
    int error = str_copy(out, capacity, span_of(text));
    curl_free(text);
    return error == 0;
}

/* Returns NULL, or what is wrong. */
static const char *read_address(struct cache *self, CURLU *url)
{
    char scheme_name[16] = "";
    char host[256] = "";
    char port[8] = "";
    char path[sizeof(self->login.database) + 1] = "";
    char query[sizeof(self->ca_file)] = "";
    char password[4] = "";
    static const char ca_file[] = "ca_file=";
    bool fits =
        take(url, CURLUPART_SCHEME, 0, scheme_name, sizeof(scheme_name)) &&
        take(url, CURLUPART_HOST, 0, host, sizeof(host)) &&
        take(url, CURLUPART_PORT, 0, port, sizeof(port)) &&
        take(url, CURLUPART_PATH, 0, path, sizeof(path)) &&
        take(url, CURLUPART_QUERY, CURLU_URLDECODE, query, sizeof(query)) &&
        take(url, CURLUPART_USER, CURLU_URLDECODE, self->login.user, sizeof(self->login.user));
    const struct scheme *scheme = fits ? find_scheme(scheme_name) : NULL;
    const char *database = path + (path[0] == '/');
    if (!take(url, CURLUPART_PASSWORD, 0, password, sizeof(password)) || password[0] != '\0') {
        return "others can see a password in a command line: set REDISCLI_AUTH instead";
    }
    if (scheme == NULL || host[0] == '\0' || database[strspn(database, "0123456789")] != '\0') {
        return "write redis://[USER@]HOST[:PORT][/DATABASE], the same with rediss:// for TLS, or "
               "memcached://HOST[:PORT]";
    }
    if (scheme->kind == &cache_memcached && (database[0] != '\0' || self->login.user[0] != '\0')) {
        return "Memcached has no users and databases: write memcached://HOST[:PORT]";
    }
    if (query[0] != '\0' &&
        (strcmp(scheme->url, "https") != 0 || strncmp(query, ca_file, strlen(ca_file)) != 0)) {
        return "the only option is ca_file=PATH, for rediss://";
    }
    self->kind = scheme->kind;
    (void) snprintf(self->url, sizeof(self->url), "%s://%s:%s", scheme->url, host,
                    port[0] != '\0' ? port : scheme->port);
    (void) snprintf(self->login.database, sizeof(self->login.database), "%s", database);
    (void) snprintf(self->ca_file, sizeof(self->ca_file), "%s",
                    query[0] != '\0' ? query + strlen(ca_file) : "");
    return NULL;
}

int cache_open(const struct cache_settings *settings, struct buf *problem, struct cache **ret_cache)
{
    struct cache *self = MEM_NEW(struct cache);
    CURLU *url = curl_url();
    INVARIANT(url != NULL);
    /* a wrong address has no parts */
    (void) curl_url_set(url, CURLUPART_URL, settings->address, CURLU_NON_SUPPORT_SCHEME);
    const char *wrong = read_address(self, url);
    curl_url_cleanup(url);
    if (wrong != NULL) {
        buf_printf(problem, "the address of the cache is not valid: %s", wrong);
        cache_close(&self);
        return ERR_BAD_CONFIG;
    }
    memcpy(self->login.password, settings->password, sizeof(self->login.password));
    memcpy(self->key, settings->key, sizeof(self->key));
    *ret_cache = self;
    return 0;
}

void cache_close(struct cache **self)
{
    if (*self != NULL) {
        link_close(&(*self)->link);
        buf_release(&(*self)->problem);
        buf_release(&(*self)->value);
        OPENSSL_cleanse(*self, sizeof(**self));
        MEM_FREE(*self);
    }
}

const char *cache_problem(struct cache *self)
{
    return buf_text(&self->problem);
}

/* --- one value --- */

enum action { ACTION_PUT, ACTION_GET, ACTION_DROP };

/* Put self->value, get it, or drop the keys that begin with `key`. */
static int act(struct cache *self, const char *key, enum action action)
{
    if (action == ACTION_DROP) {
        return self->kind->drop(self->link, key, &self->problem);
    }
    return action == ACTION_PUT
               ? self->kind->put(self->link, key, buf_span(&self->value), &self->problem)
               : self->kind->get(self->link, key, &self->value, &self->problem);
}

static int try_call(struct cache *self, const char *key, enum action action, uint64_t deadline_ms)
{
    int error = 0;
    buf_reset(&self->problem);
    if (self->link == NULL) {
        const struct link_options options = {
            .url = self->url, .ca_file = self->ca_file, .deadline_ms = deadline_ms};
        error = link_open(&options, &self->problem, &self->link);
        error = error == 0 ? self->kind->login(self->link, &self->login, &self->problem) : error;
    }
    if (error == 0) {
        link_set_deadline(self->link, deadline_ms);
        error = act(self, key, action);
    }
    if (error != 0 && error != ERR_NOT_FOUND) {
        link_close(&self->link);
    }
    return error;
}

static int call(struct cache *self, const char *key, enum action action, uint64_t deadline_ms)
{
    bool was_open = self->link != NULL;
    int error = try_call(self, key, action, deadline_ms);
    if (error == ERR_CLOSED && was_open) { /* servers close connections that nobody uses */
        error = try_call(self, key, action, deadline_ms);
    }
    if (error == 0 || error == ERR_NOT_FOUND) {
        return error;
    }
    if (self->problem.size == 0) {
        buf_append_text(&self->problem, error == ERR_TIMEOUT  ? "it does not answer in time"
                                        : error == ERR_CLOSED ? "it has closed the connection"
                                                              : "its answer makes no sense");
    }
    return ERR_TIER_UNAVAILABLE;
}

/* The code for the bytes that follow it in the value. It depends on the value's key, and only this
 * cluster can make it. */
static void make_code(const struct cache *self, const char *key, uint8_t out[CODE_BYTES])
{
    uint8_t own[CODE_BYTES];
    struct span rest = span_make(self->value.data + CODE_BYTES, self->value.size - CODE_BYTES);
    INVARIANT(HMAC(EVP_sha256(), self->key, sizeof(self->key), (const uint8_t *) key, strlen(key),
                   own, NULL) != NULL);
    INVARIANT(HMAC(EVP_sha256(), own, sizeof(own), rest.data, rest.size, out, NULL) != NULL);
    OPENSSL_cleanse(own, sizeof(own));
}

static bool make_key(const char *name, uint64_t position, uint64_t size, char out[KEY_TEXT_MAX + 1])
{
    int length =
        snprintf(out, KEY_TEXT_MAX + 1, KEY_START "%s:%" PRIu64 ":%" PRIu64, name, position, size);
    return length <= KEY_TEXT_MAX;
}

/* --- parts of objects --- */

/* A piece that is shorter than `wanted` is the end of the object. */
static uint64_t wanted_bytes(uint64_t size, uint64_t done)
{
    return size - done < PIECE_BYTES ? size - done : PIECE_BYTES;
}

int cache_put(struct cache *self, const struct cache_part *part, struct span content,
              uint64_t object_size)
{
    char key[KEY_TEXT_MAX + 1];
    uint8_t head[HEAD_BYTES] = {0};
    uint64_t deadline_ms = link_deadline_ms();
    int error = 0;
    bytes_put_u64(head + CODE_BYTES, object_size);
    for (uint64_t done = 0; error == 0 && done < part->size && done <= content.size;
         done += PIECE_BYTES) {
        uint64_t wanted = wanted_bytes(part->size, done);
        size_t rest = content.size - done;
        if (!make_key(part->name, part->position + done, wanted, key)) {
            return 0;
        }
        buf_set(&self->value, span_make(head, sizeof(head)));
        buf_append(&self->value, span_make(content.data + done, rest < wanted ? rest : wanted));
        make_code(self, key, self->value.data);
        error = call(self, key, ACTION_PUT, deadline_ms);
    }
    return error;
}

/* Get self->value, and check it. */
static int get_piece(struct cache *self, const char *key, uint64_t wanted, uint64_t deadline_ms)
{
    uint8_t code[CODE_BYTES];
    buf_reset(&self->value);
    int error = call(self, key, ACTION_GET, deadline_ms);
    if (error != 0) {
        return error;
    }
    bool is_right = self->value.size >= HEAD_BYTES && self->value.size <= HEAD_BYTES + wanted;
    if (is_right) {
        make_code(self, key, code);
        is_right = CRYPTO_memcmp(code, self->value.data, sizeof(code)) == 0;
    }
    if (!is_right) {
        buf_append_text(&self->problem, "it did not return what was stored");
    }
    return is_right ? 0 : ERR_CORRUPT;
}

int cache_get(struct cache *self, const struct cache_part *part, struct buf *out,
              uint64_t *ret_object_size)
{
    char key[KEY_TEXT_MAX + 1];
    uint64_t deadline_ms = link_deadline_ms();
    size_t before = out->size;
    bool is_end = false;
    int error = 0;
    for (uint64_t done = 0; error == 0 && !is_end && done < part->size; done += PIECE_BYTES) {
        uint64_t wanted = wanted_bytes(part->size, done);
        error = make_key(part->name, part->position + done, wanted, key)
                    ? get_piece(self, key, wanted, deadline_ms)
                    : ERR_NOT_FOUND;
        if (error == 0) {
            size_t size = self->value.size - HEAD_BYTES;
            *ret_object_size = bytes_get_u64(self->value.data + CODE_BYTES);
            buf_append(out, span_make(self->value.data + HEAD_BYTES, size));
            is_end = size < wanted;
        }
    }
    out->size = error != 0 ? before : out->size;
    return error;
}

int cache_drop(struct cache *self, const char *prefix, uint64_t deadline_ms)
{
    char start[KEY_TEXT_MAX + 1];
    if (snprintf(start, sizeof(start), KEY_START "%s", prefix) > KEY_TEXT_MAX) {
        return 0; /* parts with such long names are never put */
    }
    return call(self, start, ACTION_DROP, deadline_ms);
}

int cache_check(struct cache *self)
{
    char name[32];
    LOCAL_BUF(out);
    uint64_t size = 0;
    (void) snprintf(name, sizeof(name), "check/%016" PRIx64, entropy_u64());
    const struct cache_part part = {.name = name, .size = 4};
    int error = cache_put(self, &part, span_of("test"), 4);
    error = error == 0 ? cache_get(self, &part, &out, &size) : error;
    if (error == ERR_NOT_FOUND) {
        buf_append_text(&self->problem, "it does not have what was just stored");
    }
    return error != 0 ? ERR_TIER_UNAVAILABLE : 0;
}
