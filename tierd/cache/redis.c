/* redis: commands for Redis and servers like it. hiredis writes and reads the protocol. */

#include <hiredis/hiredis.h>

#include "common/base/invariant.h"
#include "tierd/cache/private.h"

enum { ARGUMENTS_MAX = 5, REPLY_MAX = CACHE_VALUE_MAX + 1000 };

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

/* Read one reply. No command that we send has a list of values as its answer, which hiredis would
 * reserve memory for. */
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

const struct cache_kind cache_redis = {.login = redis_login, .put = redis_put, .get = redis_get};
