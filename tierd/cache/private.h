/* private: how to speak with each kind of server. Only for this folder. */
#ifndef TIERD_CACHE_PRIVATE_H
#define TIERD_CACHE_PRIVATE_H

#include "common/base/err.h"
#include "common/base/str.h"
#include "tierd/cache/link.h"

enum {
    CACHE_VALUE_MAX = 1000 << 10, /* Memcached takes less than 1 MiB for a key and its value */
    CACHE_TTL_S = 24 * 60 * 60,
};

struct cache_login {
    char user[256]; /* "": the default one */
    char password[256];
    char database[8]; /* "": the first one */
};

/* The functions return 0, an error of link.h, or ERR_DENIED: the server refuses, or what it says
 * makes no sense; then `problem` says more. */
struct cache_kind {
    int (*login)(struct link *link, const struct cache_login *login, struct buf *problem);
    int (*put)(struct link *link, const char *key, struct span value, struct buf *problem);
    /* Append the value to `out`, or return ERR_NOT_FOUND. */
    int (*get)(struct link *link, const char *key, struct buf *out, struct buf *problem);
    /* Delete all keys that begin with `prefix`. */
    int (*drop)(struct link *link, const char *prefix, struct buf *problem);
};

extern const struct cache_kind cache_redis;
extern const struct cache_kind cache_memcached;

/* Reads a long answer line by line. The caller releases `in`. */
struct cache_lines {
    struct link *link;
    struct buf in;
    size_t at; /* where the next line begins */
};
/* *ret_line is without its "\n" or "\r\n", and valid until the next call. */
int cache_next_line(struct cache_lines *self, struct span *ret_line);

/* Write what the server has said. Returns ERR_DENIED. */
int cache_refused(struct span text, struct buf *problem);

#endif
