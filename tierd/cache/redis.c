/* redis: commands for Redis and servers like it. hiredis writes and reads the protocol. */

#include <hiredis/hiredis.h>

#include "common/base/invariant.h"
#include "tierd/cache/private.h"

enum { ARGUMENTS_MAX = 6, REPLY_MAX = CACHE_VALUE_MAX + 1000, KEYS_BYTES_MAX = 16 << 20 };

static int send_command(struct link *link, const struct span *arguments, int count)
{
    const char *texts[ARGUMENTS_MAX];
    size_t sizes[ARGUMENTS_MAX];
    char *command = NULL;
    for (int i = 0; i < count; i++) {
        texts[i] = (const char *) arguments[i].data;
        sizes[i] = arguments[i].size;
    }
    long long size = redisFormatCommandArgv(&command, count, texts, sizes);
    INVARIANT(size > 0); /* fails only without memory */
    int error = link_send(link, span_make(command, (size_t) size));
    explicit_bzero(command, (size_t) size); /* it may have the password */
    redisFreeCommand(command);
    return error;
}

/* Read one reply. A list is refused, because hiredis would reserve memory for as many values as
 * the server announces. */
static int read_reply(struct link *link, redisReply **ret_reply, struct buf *problem)
{
    redisReader *reader = redisReaderCreate();
    LOCAL_BUF(in);
    size_t received = 0;
    void *reply = NULL;
    int error = 0;
    INVARIANT(reader != NULL);
    while (error == 0 && reply == NULL) {
        buf_reset(&in);
        error = link_receive(link, REPLY_MAX - received, &in);
        bool is_list = error == 0 && received == 0 && strchr("*%~>|", in.data[0]) != NULL;
        received += in.size;
        if (error == 0 && (is_list || received == REPLY_MAX ||
                           redisReaderFeed(reader, (const char *) in.data, in.size) != REDIS_OK ||
                           redisReaderGetReply(reader, &reply) != REDIS_OK)) {
            buf_append_text(problem, "its answer makes no sense: is it Redis?");
            error = ERR_DENIED;
        }
    }
    redisReaderFree(reader);
    *ret_reply = reply;
    return error;
}

/* Send a command. Its answer is a value, which is appended to `out`, or OK. */
static int call(struct link *link, const struct span *arguments, int count, struct buf *out,
                struct buf *problem)
{
    redisReply *reply = NULL;
    int error = send_command(link, arguments, count);
    error = error != 0 ? error : read_reply(link, &reply, problem);
    if (error != 0) {
        return error;
    }
    struct span text = span_make(reply->str, (size_t) reply->len);
    if (reply->type == REDIS_REPLY_NIL && out != NULL) {
        error = ERR_NOT_FOUND;
    } else if (reply->type == REDIS_REPLY_STRING && out != NULL) {
        buf_append(out, text);
    } else if (reply->type != REDIS_REPLY_STATUS || out != NULL) {
        error = cache_refused(reply->type == REDIS_REPLY_ERROR ? text : span_of("?"), problem);
    }
    freeReplyObject(reply);
    return error;
}

static int redis_login(struct link *link, const struct cache_login *login, struct buf *problem)
{
    const struct span with_user[] = {span_of("AUTH"), span_of(login->user),
                                     span_of(login->password)};
    const struct span without_user[] = {span_of("AUTH"), span_of(login->password)};
    const struct span database[] = {span_of("SELECT"), span_of(login->database)};
    int error = 0;
    if (login->user[0] != '\0') {
        error = call(link, with_user, 3, NULL, problem);
    } else if (login->password[0] != '\0') {
        error = call(link, without_user, 2, NULL, problem);
    }
    if (error == 0 && login->database[0] != '\0') {
        error = call(link, database, 2, NULL, problem);
    }
    return error;
}

static int redis_put(struct link *link, const char *key, struct span value, struct buf *problem)
{
    const char *seconds = STR_FORMAT(16, "%d", CACHE_TTL_S);
    const struct span command[] = {span_of("SET"), span_of(key), value, span_of("EX"),
                                   span_of(seconds)};
    return call(link, command, 5, NULL, problem);
}

static int redis_get(struct link *link, const char *key, struct buf *out, struct buf *problem)
{
    const struct span command[] = {span_of("GET"), span_of(key)};
    return call(link, command, 2, out, problem);
}

/* --- dropping keys; the answers are read without hiredis: see read_reply --- */

/* Read a line that consists of this type's character and a number. */
static int read_number(struct cache_lines *lines, char type, uint64_t *ret_number,
                       struct buf *problem)
{
    struct span line;
    int error = cache_next_line(lines, &line);
    if (error != 0) {
        return error;
    }
    bool is_right = line.size > 1 && line.data[0] == (uint8_t) type &&
                    str_to_u64(span_after(line, 1), ret_number) == 0;
    return is_right ? 0 : cache_refused(line, problem);
}

/* Append a string of one line. */
static int read_string(struct cache_lines *lines, struct buf *out, struct buf *problem)
{
    struct span line;
    uint64_t size = 0;
    int error = 0;
    if ((error = read_number(lines, '$', &size, problem)) != 0 ||
        (error = cache_next_line(lines, &line)) != 0) {
        return error;
    }
    buf_append(out, line);
    return line.size == size && out->size <= KEYS_BYTES_MAX ? 0 : ERR_DENIED;
}

/* Take one step of a SCAN. Replaces the cursor, and appends a line for each key. */
static int scan(struct cache_lines *lines, const char *prefix, struct buf *cursor, struct buf *keys,
                struct buf *problem)
{
    LOCAL_BUF(pattern);
    buf_printf(&pattern, "%s*", prefix);
    const struct span command[] = {span_of("SCAN"),    buf_span(cursor), span_of("MATCH"),
                                   buf_span(&pattern), span_of("COUNT"), span_of("1000")};
    uint64_t count = 0;
    int error = send_command(lines->link, command, 6);
    buf_reset(cursor);
    if (error != 0 || (error = read_number(lines, '*', &count, problem)) != 0 ||
        (error = read_string(lines, cursor, problem)) != 0) {
        return error;
    }
    error = read_number(lines, '*', &count, problem);
    for (uint64_t i = 0; error == 0 && i < count; i++) {
        error = read_string(lines, keys, problem);
        buf_append_byte(keys, '\n');
    }
    return error;
}

static int unlink_key(struct cache_lines *lines, struct span key, struct buf *problem)
{
    const struct span command[] = {span_of("UNLINK"), key};
    uint64_t count = 0;
    int error = send_command(lines->link, command, 2);
    return error != 0 ? error : read_number(lines, ':', &count, problem);
}

static int redis_drop(struct link *link, const char *prefix, struct buf *problem)
{
    struct cache_lines lines = {.link = link};
    LOCAL_BUF(cursor);
    LOCAL_BUF(keys);
    int error = 0;
    buf_append_text(&cursor, "0");
    do {
        buf_reset(&keys);
        error = scan(&lines, prefix, &cursor, &keys, problem);
        for (struct span rest = buf_span(&keys); error == 0 && rest.size != 0;) {
            error = unlink_key(&lines, str_take(&rest, '\n'), problem);
        }
    } while (error == 0 && !span_is(buf_span(&cursor), "0"));
    buf_release(&lines.in);
    return error;
}

const struct cache_kind cache_redis = {
    .login = redis_login, .put = redis_put, .get = redis_get, .drop = redis_drop};
