/* cache: a Redis or Memcached server that several nodes share. It keeps parts of objects for a day,
 * so that only one of the nodes asks the store for them. It is not trusted: each value has a code
 * that only this cluster can make, so what the server returns is either right or not used.
 *
 * A cache belongs to one thread. Only cache_drop takes longer than LINK_MS_MAX. */
#ifndef TIERD_CACHE_CACHE_H
#define TIERD_CACHE_CACHE_H

#include "common/base/buf.h"

enum { CACHE_KEY_BYTES = 32 };

struct cache_settings {
    /* redis://[USER@]HOST[:PORT][/DATABASE], the same with rediss:// for TLS and ?ca_file=PATH, or
     * memcached://HOST[:PORT]; "": there is no cache */
    char address[1024];
    char password[256]; /* of Redis; "": none */
    uint8_t key[CACHE_KEY_BYTES];
};

struct cache;

/* Returns 0, or ERR_BAD_CONFIG if the address is wrong; then `problem` says why. Does not connect
 * yet. */
int cache_open(const struct cache_settings *settings, struct buf *problem,
               struct cache **ret_cache);
void cache_close(struct cache **self); /* accepts NULL */

struct cache_part {
    const char *name; /* of the object */
    uint64_t position;
    uint64_t size; /* as requested; there are fewer bytes at the end of the object */
};

/* Both return 0, or ERR_TIER_UNAVAILABLE: the cache does not work, and cache_problem says why. */
int cache_put(struct cache *self, const struct cache_part *part, struct span content,
              uint64_t object_size);
/* Append a part that was put with the same position and size. Also returns ERR_NOT_FOUND, or
 * ERR_CORRUPT: what was there is wrong, so put it again. After an error `out` is unchanged. */
int cache_get(struct cache *self, const struct cache_part *part, struct buf *out,
              uint64_t *ret_object_size);
/* Drop the parts of all objects whose names begin with `prefix`, which has no characters but those
 * of names. This goes through all keys of the server, and gives up at the deadline, in the time of
 * the monotonic clock. Returns 0 or ERR_TIER_UNAVAILABLE. */
int cache_drop(struct cache *self, const char *prefix, uint64_t deadline_ms);
/* Put something and get it. */
int cache_check(struct cache *self);
const char *cache_problem(struct cache *self);

#endif
