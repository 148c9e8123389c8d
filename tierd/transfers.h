/* transfers: a few threads that transfer objects, each with its own connection to the store. The
 * loop hands them jobs and gets the results. A thread may hang, such as in a network file system
 * whose server is gone: its job then fails after a while, and the others go on. @thread the loop's
 * own */
#ifndef TIERD_TRANSFERS_H
#define TIERD_TRANSFERS_H

#include "common/base/list.h"
#include "common/base/payload.h"
#include "common/run/credentials.h"
#include "common/run/loop.h"
#include "common/run/owner.h"
#include "tierd/cache/cache.h"
#include "tierd/store/store.h"

enum {
    TRANSFERS_THREADS = 4,
    TRANSFERS_MS_MAX = 100000,     /* how long a job may take, from transfers_add on */
    TRANSFERS_CHECK_MS_MAX = 7000, /* the same for a JOB_CHECK */
};

struct transfers;
struct job;
typedef void job_done_fn(void *ud, struct job *job);

enum cache_use { CACHE_UNUSED, CACHE_HIT, CACHE_MISS, CACHE_TESTED };
enum job_kind { JOB_PUT, JOB_GET, JOB_LIST, JOB_DELETE, JOB_CHECK, JOB_UNCACHE };

struct job {
    struct list node;
    enum job_kind kind;
    char name[STORE_NAME_SIZE];  /* of a list or a JOB_UNCACHE: the prefix */
    char after[STORE_NAME_SIZE]; /* only for a list */
    size_t limit;
    enum store_cleaning cleans; /* the same */
    uint64_t position;
    uint64_t size;
    struct slice content; /* of a JOB_PUT: released with the job */
    /* of a JOB_CHECK: the store and the cache to test; without both, it tests those in use */
    char *address;   /* NULL: none */
    bool only_reads; /* the test stores nothing */
    struct credentials credentials;
    struct cache_settings cache;
    bool tries_cache;  /* of a JOB_LIST: also test the cache */
    bool avoids_cache; /* of a JOB_GET */
    uint64_t ticket;   /* for the caller */
    /* set by transfers_add: */
    uint64_t added_ms;
    uint64_t due_ms;
    uint64_t version;

    bool is_outdated;  /* the address of the store has changed since it was added */
    int error;         /* one of store.h */
    char problem[512]; /* for the operator */
    struct buf out;    /* of a JOB_GET: the bytes; of a list: fields of a TierListOk */
    uint64_t object_size;
    enum cache_use cache_use;
    char cache_problem[256]; /* "": it works, or was not used */
};

/* `done` gets each job once, and the job is freed when it returns. Returns NULL if the system
 * refuses a descriptor. When the owner ends, jobs that are not finished are dropped. */
struct transfers *transfers_new(struct owner *owner, struct loop *loop, job_done_fn *done,
                                void *ud);

/* Use this store for the jobs that begin from now on. "": there is none, and jobs fail. Without
 * credentials, each thread finds them itself. `cache` may be NULL. */
void transfers_set_store(struct transfers *self, const char *address,
                         const struct credentials *credentials, const struct cache_settings *cache);

struct job *job_new(enum job_kind kind);
void job_free(struct job **self);
/* Takes the job. */
void transfers_add(struct transfers *self, struct job *job);
/* The number of jobs that are not finished. */
size_t transfers_count(const struct transfers *self);

#endif
