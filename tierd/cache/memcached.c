/* memcached: the few commands of Memcached that we need, in its text protocol. libmemcached is not
 * used: it cannot limit the time for a whole answer, and brings SASL and the C++ library along. */

#include <curl/curl.h>
#include <poll.h>

#include "common/base/invariant.h"
#include "tierd/cache/private.h"

enum { LINE_MAX_BYTES = 1000, KEYS_BYTES_MAX = 16 << 20, BUSY_PAUSE_MS = 100 };

static const char LINE_END[] = "\r\n";
static const char VALUE_END[] = "\r\nEND\r\n";

/* Read at least one whole line. *ret_line is without its end. */
static int read_line(struct link *link, struct buf *in, struct span *ret_line)
{
    const uint8_t *end = NULL;
    int error = 0;
    while (error == 0 && end == NULL) {
        error = in->size < LINE_MAX_BYTES ? link_receive(link, LINE_MAX_BYTES - in->size, in)
                                          : ERR_DENIED;
        end = error == 0 ? memmem(in->data, in->size, LINE_END, 2) : NULL;
    }
    *ret_line = span_make(in->data, end != NULL ? (size_t) (end - in->data) : 0);
    return error;
}

static int memcached_login(struct link *link, const struct cache_login *login, struct buf *problem)
{
    (void) link;
    (void) login;
    (void) problem;
    return 0;
}

static int memcached_put(struct link *link, const char *key, struct span value, struct buf *problem)
{
    LOCAL_BUF(text);
    struct span line;
    buf_printf(&text, "set %s 0 %d %zu\r\n", key, CACHE_TTL_S, value.size);
    buf_append(&text, value);
    buf_append_text(&text, LINE_END);
    int error = link_send(link, buf_span(&text));
    buf_reset(&text);
    error = error != 0 ? error : read_line(link, &text, &line);
    if (error == 0 && !span_is(line, "STORED")) {
        error = cache_refused(line, problem);
    }
    return error;
}

/* The line is VALUE <key> <flags> <bytes>. */
static int read_value(struct link *link, struct span line, struct buf *in, struct buf *out)
{
    size_t begin = line.size + 2;
    uint64_t size = 0;
    const uint8_t *last = memrchr(line.data, ' ', line.size);
    int error = 0;
    if (last == NULL ||
        str_to_u64(span_make(last + 1, line.size - (size_t) (last + 1 - line.data)), &size) != 0 ||
        size > CACHE_VALUE_MAX) {
        return ERR_DENIED;
    }
    size_t end = begin + size + strlen(VALUE_END);
    while (error == 0 && in->size < end) {
        error = link_receive(link, end - in->size, in);
    }
    if (error == 0 && memcmp(in->data + begin + size, VALUE_END, strlen(VALUE_END)) != 0) {
        error = ERR_DENIED;
    }
    if (error == 0) {
        buf_append(out, span_make(in->data + begin, size));
    }
    return error;
}

static int memcached_get(struct link *link, const char *key, struct buf *out, struct buf *problem)
{
    LOCAL_BUF(text);
    struct span line;
    buf_printf(&text, "get %s\r\n", key);
    int error = link_send(link, buf_span(&text));
    buf_reset(&text);
    error = error != 0 ? error : read_line(link, &text, &line);
    if (error == 0 && span_is(line, "END")) {
        error = ERR_NOT_FOUND;
    } else if (error == 0 && line.size > 6 && memcmp(line.data, "VALUE ", 6) == 0) {
        error = read_value(link, line, &text, out);
    } else if (error == 0) {
        error = cache_refused(line, problem);
    }
    return error;
}

/* --- dropping keys --- */

/* Send a command, and read the first line of its answer. */
static int ask(struct cache_lines *lines, struct span command, struct span *ret_line)
{
    int error = link_send(lines->link, command);
    return error != 0 ? error : cache_next_line(lines, ret_line);
}

/* Append the key as a line if it has the prefix. `encoded` is the key as a part of a URI. */
static void keep_key(struct span encoded, const char *prefix, struct buf *keys)
{
    int size = 0;
    if (encoded.size == 0) {
        return;
    }
    char *key = curl_easy_unescape(NULL, (const char *) encoded.data, (int) encoded.size, &size);
    INVARIANT(key != NULL); /* fails only without memory */
    if (span_begins_with(span_of(key), span_of(prefix)) && strcspn(key, " \r\n") == (size_t) size) {
        buf_printf(keys, "%s\n", key);
    }
    curl_free(key);
}

/* List the keys with the prefix, until they take KEYS_BYTES_MAX. The server walks its hash table:
 * a walk of its LRU lists would miss items that move meanwhile. */
static int list_keys(struct cache_lines *lines, const char *prefix, struct buf *keys,
                     struct buf *problem)
{
    const struct span command = span_of("lru_crawler metadump hash\r\n");
    struct span line;
    int error = ask(lines, command, &line);
    while (error == 0 && span_begins_with(line, span_of("BUSY"))) { /* one walk at a time */
        (void) poll(NULL, 0, BUSY_PAUSE_MS);
        error = ask(lines, command, &line);
    }
    for (; error == 0 && !span_is(line, "END"); error = cache_next_line(lines, &line)) {
        if (span_is(line, "OK")) { /* only some versions begin with this line */
            continue;
        }
        if (!span_begins_with(line, span_of("key="))) {
            return cache_refused(line, problem);
        }
        if (keys->size < KEYS_BYTES_MAX) {
            keep_key(span_after(str_take(&line, ' '), strlen("key=")), prefix, keys);
        }
    }
    return error;
}

static int delete_key(struct cache_lines *lines, struct span key, struct buf *problem)
{
    LOCAL_BUF(command);
    struct span line;
    buf_printf(&command, "delete %.*s\r\n", (int) key.size, (const char *) key.data);
    int error = ask(lines, buf_span(&command), &line);
    if (error == 0 && !span_is(line, "DELETED") && !span_is(line, "NOT_FOUND")) {
        error = cache_refused(line, problem);
    }
    return error;
}

static int memcached_drop(struct link *link, const char *prefix, struct buf *problem)
{
    struct cache_lines lines = {.link = link};
    LOCAL_BUF(keys);
    int error = 0;
    do {
        buf_reset(&keys);
        error = list_keys(&lines, prefix, &keys, problem);
        for (struct span rest = buf_span(&keys); error == 0 && rest.size != 0;) {
            error = delete_key(&lines, str_take(&rest, '\n'), problem);
        }
    } while (error == 0 && keys.size >= KEYS_BYTES_MAX);
    buf_release(&lines.in);
    return error;
}

const struct cache_kind cache_memcached = {
    .login = memcached_login, .put = memcached_put, .get = memcached_get, .drop = memcached_drop};
