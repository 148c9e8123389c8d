/* cache: parts of objects are returned as they were stored. A server that fails, or returns wrong
 * data, costs only time. */
#include "tierd/cache/cache.h"

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/base/str.h"
#include "tests/lib/test.h"
#include "tests/unit/tierd/cache/server.h"
#include "tierd/cache/link.h"
#include "tierd/transfers.h"

enum { PATIENT_MS = 20000, LARGE = 2500000, PAST_THE_END = 100 };

static const char *const schemes[] = {"redis", "memcached"};

/* Tests that expect an answer give the server more time. */
static bool is_patient = true;

uint64_t link_deadline_ms(void)
{
    return timesource_monotonic_ms(timesource_system()) + (is_patient ? PATIENT_MS : LINK_MS_MAX);
}

static struct cache *open_cache(const struct cache_settings *settings)
{
    struct cache *cache = NULL;
    struct buf problem CLOSED_BY(buf_release) = {0};
    ck_assert_msg(cache_open(settings, &problem, &cache) == 0, "%s", buf_text(&problem));
    return cache;
}

static struct cache *open_kind(const struct server *server, const char *scheme)
{
    struct cache_settings settings;
    server_settings(server, scheme, &settings);
    return open_cache(&settings);
}

static void put(struct cache *cache, const struct cache_part *part, struct span content)
{
    int error = cache_put(cache, part, content, 9000000);
    ck_assert_msg(error == 0, "%s", cache_problem(cache));
}

static void expect(struct cache *cache, const struct cache_part *part, struct span content)
{
    struct buf out CLOSED_BY(buf_release) = {0};
    uint64_t object_size = 0;
    int error = cache_get(cache, part, &out, &object_size);
    ck_assert_msg(error == 0, "%d %s", error, cache_problem(cache));
    ck_assert(span_equal(buf_span(&out), content));
    ck_assert_uint_eq(object_size, 9000000);
}

static int get_error(struct cache *cache, const struct cache_part *part)
{
    struct buf out CLOSED_BY(buf_release) = {0};
    uint64_t object_size = 0;
    int error = cache_get(cache, part, &out, &object_size);
    ck_assert_uint_eq(out.size, 0);
    return error;
}

static int drop(struct cache *cache, const char *prefix)
{
    return cache_drop(cache, prefix, link_deadline_ms());
}

static void check_drop(struct cache *cache)
{
    enum { PARTS = 300 };
    const struct cache_part kept = {"s/10/a", 0, 3};
    put(cache, &kept, span_of("abc"));
    for (uint64_t i = 0; i < PARTS; i++) {
        put(cache, &(struct cache_part){"s/1/an-object-with-a-long-name", i, 3}, span_of("abc"));
    }
    ck_assert_msg(drop(cache, "s/1/") == 0, "%s", cache_problem(cache));
    for (uint64_t i = 0; i < PARTS; i++) {
        const struct cache_part part = {"s/1/an-object-with-a-long-name", i, 3};
        ck_assert_int_eq(get_error(cache, &part), ERR_NOT_FOUND);
    }
    ck_assert_msg(drop(cache, "s/1/") == 0, "%s", cache_problem(cache));
    expect(cache, &kept, span_of("abc"));
}

static void check_promises(struct cache *cache, const char *name)
{
    struct buf content CLOSED_BY(buf_release) = {0};
    const struct cache_part whole = {name, 5, LARGE};
    const struct cache_part end = {name, 5, LARGE + PAST_THE_END};
    const struct cache_part other = {name, 6, LARGE};
    for (uint32_t i = 0; i < LARGE / sizeof(i); i++) {
        buf_append(&content, span_make(&i, sizeof(i)));
    }
    ck_assert_int_eq(get_error(cache, &whole), ERR_NOT_FOUND);
    put(cache, &whole, buf_span(&content));
    put(cache, &end, buf_span(&content));
    expect(cache, &whole, buf_span(&content));
    expect(cache, &end, buf_span(&content));
    ck_assert_int_eq(get_error(cache, &other), ERR_NOT_FOUND);
    ck_assert_int_eq(cache_check(cache), 0);
    check_drop(cache);
}

TEST_WITH(server, parts_come_back)
{
    for (size_t i = 0; i < 2; i++) {
        struct cache *cache CLOSED_BY(cache_close) = open_kind(server, schemes[i]);
        check_promises(cache, schemes[i]);
    }
}

/* `make caches` names the servers to test. */
TEST(real_caches_behave_in_the_same_way)
{
    const char *addresses = getenv("RAILGUN_TEST_CACHES");
    struct span rest = span_of(addresses != NULL ? addresses : "");
    while (rest.size != 0) {
        struct cache_settings settings = {.password = "secret"};
        ck_assert_int_eq(str_copy(settings.address, sizeof(settings.address), str_take(&rest, ' ')),
                         0);
        struct cache *cache CLOSED_BY(cache_close) = open_cache(&settings);
        check_promises(cache, settings.address);
    }
}

TEST_WITHIN(a_server_that_fails_or_lies_is_noticed_and_used_again, 120)
{
    struct server server CLOSED_BY(server_end);
    static const char *const kinds[] = {"hang",  "drip",  "cut", "wrong", "other",
                                        "large", "array", "map", "noise", "full"};
    server_begin(&server);
    for (size_t i = 0; i < 2; i++) {
        struct cache *cache CLOSED_BY(cache_close) = open_kind(&server, schemes[i]);
        const struct cache_part part = {schemes[i], 0, 1000};
        const struct cache_part last = {"last", 0, 1000};
        struct buf content CLOSED_BY(buf_release) = {0};
        memset(buf_reserve(&content, 1000), 'x', 1000);
        buf_advance(&content, 1000);
        put(cache, &part, buf_span(&content));
        put(cache, &last, buf_span(&content));
        for (size_t j = 0; j < sizeof(kinds) / sizeof(kinds[0]); j++) {
            server_fail(&server, kinds[j]);
            is_patient = strcmp(kinds[j], "hang") != 0 && strcmp(kinds[j], "drip") != 0;
            int error = strcmp(kinds[j], "full") == 0 ? cache_put(cache, &part, span_of("a"), 1)
                                                      : get_error(cache, &part);
            ck_assert_msg(error == ERR_TIER_UNAVAILABLE || error == ERR_CORRUPT, "%s %s: %d",
                          schemes[i], kinds[j], error);
            ck_assert_str_ne(cache_problem(cache), "");
            ck_assert(i != 0 || strcmp(kinds[j], "map") != 0 ||
                      strstr(cache_problem(cache), "makes no sense") != NULL);
            is_patient = true;
            server_fail(&server, "no");
            expect(cache, &part, buf_span(&content));
        }
    }
}

TEST_WITH(server, a_drop_fails_unless_the_server_lists_all_keys)
{
    static const char *const kinds[] = {"secret", "cut", "large", "array", "map", "noise"};
    for (size_t i = 0; i < 2; i++) {
        struct cache *cache CLOSED_BY(cache_close) = open_kind(server, schemes[i]);
        const struct cache_part part = {"s/1/a", 0, 3};
        for (size_t j = 0; j < sizeof(kinds) / sizeof(kinds[0]); j++) {
            put(cache, &part, span_of("abc"));
            server_fail(server, kinds[j]);
            is_patient = strcmp(kinds[j], "array") != 0; /* the list never ends */
            ck_assert_msg(drop(cache, "s/1/") == ERR_TIER_UNAVAILABLE, "%s %s", schemes[i],
                          kinds[j]);
            ck_assert_str_ne(cache_problem(cache), "");
            is_patient = true;
            server_fail(server, "no");
        }
        server_fail(server, "busy");
        ck_assert_int_eq(drop(cache, "s/1/"), 0);
        ck_assert_int_eq(get_error(cache, &part), ERR_NOT_FOUND);
    }
}

TEST_WITH(server, another_cluster_cannot_forge_a_part)
{
    struct cache_settings settings;
    const struct cache_part part = {"a", 0, 3};
    server_settings(server, "redis", &settings);
    struct cache *ours CLOSED_BY(cache_close) = open_cache(&settings);
    settings.key[0] ^= 1;
    struct cache *theirs CLOSED_BY(cache_close) = open_cache(&settings);
    put(theirs, &part, span_of("abc"));
    ck_assert_int_eq(get_error(ours, &part), ERR_CORRUPT);
}

TEST_WITH(server, redis_needs_the_right_password)
{
    struct cache_settings settings;
    server_settings(server, "redis", &settings);
    (void) snprintf(settings.password, sizeof(settings.password), "guess");
    struct cache *cache CLOSED_BY(cache_close) = open_cache(&settings);
    ck_assert_int_eq(cache_check(cache), ERR_TIER_UNAVAILABLE);
    ck_assert_ptr_nonnull(strstr(cache_problem(cache), "WRONGPASS"));
    ck_assert_ptr_null(strstr(cache_problem(cache), "guess"));
}

TEST(wrong_addresses_are_refused_with_the_reason)
{
    static const struct {
        const char *address;
        const char *reason; /* NULL: it is right */
    } cases[] = {
        {"redis://h", NULL},
        {"redis://user@[::1]:7000/12", NULL},
        {"rediss://h?ca_file=/etc/ca.pem", NULL},
        {"memcached://h:1", NULL},
        {"redis://:secret@h", "REDISCLI_AUTH"},
        {"redis://u:secret@h", "REDISCLI_AUTH"},
        {"redis://", "write redis://"},
        {"redis://h/a", "write redis://"},
        {"redis://h/123456789", "write redis://"},
        {"http://h", "write redis://"},
        {"h", "write redis://"},
        {"", "write redis://"},
        {"memcached://h/1", "Memcached has no"},
        {"memcached://user@h", "Memcached has no"},
        {"redis://h?ca_file=/a", "ca_file"},
        {"rediss://h?a=b", "ca_file"},
    };
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        struct cache_settings settings = {0};
        struct cache *cache CLOSED_BY(cache_close) = NULL;
        struct buf problem CLOSED_BY(buf_release) = {0};
        (void) snprintf(settings.address, sizeof(settings.address), "%s", cases[i].address);
        int error = cache_open(&settings, &problem, &cache);
        ck_assert_msg(error == (cases[i].reason != NULL ? ERR_BAD_CONFIG : 0), "%s: %s",
                      cases[i].address, buf_text(&problem));
        ck_assert_msg(error == 0 || strstr(buf_text(&problem), cases[i].reason) != NULL, "%s: %s",
                      cases[i].address, buf_text(&problem));
        ck_assert_ptr_null(strstr(buf_text(&problem), "secret"));
    }
}

/* --- with a store --- */

struct node {
    struct loop *loop;
    struct owner *owner;
    struct transfers *transfers;
    enum cache_use use;
    char problem[256];
    struct buf content;
    bool is_done;
};

static void on_done(void *ud, struct job *job)
{
    struct node *node = ud;
    ck_assert_msg(job->error == 0, "%s", job->problem);
    node->use = job->cache_use;
    (void) snprintf(node->problem, sizeof(node->problem), "%s", job->cache_problem);
    buf_reset(&node->content);
    buf_append(&node->content, buf_span(&job->out));
    node->is_done = true;
}

static void node_begin(struct node *node)
{
    *node = (struct node){.loop = loop_new()};
    node->owner = owner_new(node->loop);
    node->transfers = transfers_new(node->owner, node->loop, on_done, node);
    ck_assert_ptr_nonnull(node->transfers);
}

static void node_end(struct node *node)
{
    owner_destroy(&node->owner);
    loop_destroy(&node->loop);
    buf_release(&node->content);
}

static void run(struct node *node, enum job_kind kind, uint64_t size, const char *content)
{
    struct job *job = job_new(kind);
    (void) snprintf(job->name, sizeof(job->name), "%s", kind == JOB_UNCACHE ? "s/" : "s/a");
    job->size = size;
    if (content != NULL) {
        struct payload *payload = payload_copy(span_of(content));
        job->content = slice_make(payload, payload_span(payload));
        payload_unref(&payload);
    }
    node->is_done = false;
    transfers_add(node->transfers, job);
    while (!node->is_done) {
        loop_turn(node->loop);
    }
}

TEST_WITH(server, the_store_is_asked_once_for_all_nodes)
{
    struct node first CLOSED_BY(node_end);
    struct node second CLOSED_BY(node_end);
    struct cache_settings settings;
    char address[600];
    server_settings(server, "redis", &settings);
    (void) snprintf(address, sizeof(address), "dir:%s", test_folder());
    node_begin(&first);
    node_begin(&second);
    transfers_set_store(first.transfers, address, NULL, &settings);
    transfers_set_store(second.transfers, address, NULL, &settings);
    run(&first, JOB_PUT, 0, "0123456789");
    run(&first, JOB_GET, 4, NULL);
    ck_assert_int_eq(first.use, CACHE_MISS);
    run(&second, JOB_GET, 4, NULL);
    ck_assert_int_eq(second.use, CACHE_HIT);
    ck_assert_str_eq(buf_text(&second.content), "0123");
    run(&second, JOB_GET, 0, NULL); /* a whole object comes from the store */
    ck_assert_int_eq(second.use, CACHE_UNUSED);
    ck_assert_str_eq(buf_text(&second.content), "0123456789");
    server_fail(server, "wrong");
    run(&second, JOB_GET, 4, NULL);
    ck_assert_str_eq(buf_text(&second.content), "0123");
    ck_assert_str_ne(second.problem, "");
}

TEST_WITH(server, slow_drops_leave_threads_for_other_jobs)
{
    struct node node CLOSED_BY(node_end);
    struct cache_settings settings;
    server_settings(server, "redis", &settings);
    node_begin(&node);
    transfers_set_store(node.transfers, STR_FORMAT(600, "dir:%s", test_folder()), NULL, &settings);
    run(&node, JOB_PUT, 0, "0123456789");
    run(&node, JOB_GET, 4, NULL);
    run(&node, JOB_UNCACHE, 0, NULL);
    run(&node, JOB_GET, 4, NULL);
    ck_assert_int_eq(node.use, CACHE_MISS);

    server_fail(server, "stuck");
    for (unsigned i = 0; i < TRANSFERS_THREADS; i++) {
        transfers_add(node.transfers, job_new(JOB_UNCACHE));
    }
    run(&node, JOB_GET, 4, NULL);
    ck_assert_int_eq(node.use, CACHE_HIT);
    ck_assert_uint_eq(transfers_count(node.transfers), TRANSFERS_THREADS);
    ck_assert_int_eq(kill(server->pid, SIGKILL), 0); /* ends the drops */
}
