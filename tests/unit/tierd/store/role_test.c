/* The keys of a role. Requests go only to s3_server.py, on the loopback interface. */
#include "tierd/store/role.h"

#include <pthread.h>
#include <stdlib.h>

#include "common/base/err.h"
#include "common/base/str.h"
#include "common/store/fs.h"
#include "tests/lib/test.h"
#include "tests/unit/tierd/store/service.h"

enum { MINUTE_MS = 60000, THREADS = 8 };

static const char *folder; /* of the token */

static void set(const char *name, const char *value)
{
    ck_assert_int_eq(setenv(name, value, 1), 0);
}

static void write_token(const char *token)
{
    ck_assert_int_eq(fs_save(folder, "token", span_of(token)), 0);
}

static void name_role(struct service *service, bool is_sts)
{
    folder = test_folder();
    const char *file = STR_FORMAT(400, "%s/token", folder);
    write_token("good+1\n");
    credentials_clear(&service->credentials);
    ck_assert_int_eq(clearenv(), 0);
    if (is_sts) {
        set("AWS_ENDPOINT_URL_STS", STR_FORMAT(100, "%s/sts", service->endpoint));
        set("AWS_ROLE_ARN", "arn:aws:iam::1:role/a+b");
        set("AWS_WEB_IDENTITY_TOKEN_FILE", file);
    } else {
        set("AWS_CONTAINER_CREDENTIALS_FULL_URI", STR_FORMAT(100, "%s/agent", service->endpoint));
        set("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", file);
    }
}

/* `text` is a part of the session token, or of the problem. */
static void expect_at(uint64_t minute, int error, const char *text)
{
    struct credentials keys = {0};
    LOCAL_BUF(problem);
    const struct role_call call = {.now_ms = 1 + minute * MINUTE_MS, .time_ms = 20000};
    int result = role_get(&call, &problem, &keys);
    const char *found = result == 0 ? keys.session_token : buf_text(&problem);
    ck_assert_msg(result == error && strstr(found, text) != NULL, "minute %u: %d, %s",
                  (unsigned) minute, result, found);
}

static void live_through_an_outage(struct service *service)
{
    service_fail(service, "clock", 0); /* the keys last an hour, whatever the clocks say */
    expect_at(0, 0, "1/good+1");
    write_token("good+2");
    expect_at(29, 0, "1/good+1");
    expect_at(31, 0, "2/good+2");
    service_fail(service, "keyless", 1000);
    expect_at(62, 0, "2/good+2");
    expect_at(90, 0, "2/good+2");
    expect_at(92, ERR_TIER_UNAVAILABLE, "HTTP status 503");
    service_fail(service, "none", 0);
    expect_at(92, ERR_TIER_UNAVAILABLE, "HTTP status 503"); /* not asked again at once */
    expect_at(93, 0, "3/good+2");
    write_token("");
    expect_at(130, 0, "3/good+2");
    expect_at(160, ERR_BAD_CONFIG, "_TOKEN_FILE): the file is empty");
}

TEST_WITH(service, keys_from_sts_are_renewed_in_time_and_outlast_an_outage)
{
    name_role(service, true);
    live_through_an_outage(service);
}

TEST_WITH(service, keys_from_an_agent_are_renewed_in_time_and_outlast_an_outage)
{
    name_role(service, false);
    live_through_an_outage(service);
}

TEST_WITH(service, the_token_for_an_agent_passes_no_proxy)
{
    name_role(service, false);
    set("http_proxy", service->endpoint); /* as a proxy, it gives no keys */
    expect_at(0, 0, "1/good+1");
}

static void *put(void *store)
{
    return store_put(store, "a", span_of("x")) == 0 ? store : NULL;
}

TEST_WITH(service, threads_wait_for_one_set_of_keys_and_replace_it_if_the_store_says_so)
{
    pthread_t threads[THREADS];
    struct store *stores[THREADS];
    name_role(service, true);
    service_fail(service, "keyless", 1);
    for (unsigned round = 1; round <= 2; round++) {
        for (size_t i = 0; i < THREADS; i++) {
            stores[i] = service_open(service, "bucket");
            ck_assert_int_eq(pthread_create(&threads[i], NULL, put, stores[i]), 0);
        }
        for (size_t i = 0; i < THREADS; i++) {
            void *result = NULL;
            ck_assert_int_eq(pthread_join(threads[i], &result), 0);
            ck_assert_msg(result != NULL, "%s", store_problem(stores[i]));
            store_close(&stores[i]);
        }
        expect_at(0, 0, STR_FORMAT(16, "%u/good", round));
        service_fail(service, "expired", 0);
    }
}

TEST_WITH(service, a_refused_token_is_explained_but_not_shown)
{
    name_role(service, true);
    write_token("private");
    struct store *store CLOSED_BY(store_close) = service_open(service, "bucket");
    ck_assert_int_eq(store_delete(store, "a"), ERR_TIER_UNAVAILABLE);
    ck_assert_ptr_nonnull(strstr(store_problem(store), "400, InvalidIdentityToken"));
    ck_assert_ptr_null(strstr(store_problem(store), "private"));
}

TEST_WITH(service, only_the_third_refusal_in_a_row_is_final)
{
    name_role(service, true);
    for (uint64_t minute = 0; minute <= 100; minute += 100) {
        write_token("wrong");
        expect_at(minute, ERR_TIER_UNAVAILABLE, "InvalidIdentityToken");
        expect_at(minute + 1, ERR_TIER_UNAVAILABLE, "InvalidIdentityToken");
        expect_at(minute + 2, ERR_BAD_CONFIG, "InvalidIdentityToken");
        write_token("good");
        expect_at(minute + 3, 0, "good");
    }
}

TEST(the_authority_in_the_environment_holds_for_sts_and_for_the_store)
{
    struct service service;
    const char *file = STR_FORMAT(400, "%s/ca.pem", test_folder());
    set("AWS_CA_BUNDLE", file);
    service_begin(&service);
    service_fail(&service, "tls", 0);
    const char *secure = STR_FORMAT(100, "https%s", service.endpoint + strlen("http"));
    ck_assert_int_eq(str_copy(service.endpoint, sizeof(service.endpoint), span_of(secure)), 0);
    name_role(&service, true);
    set("AWS_CA_BUNDLE", file);
    struct store *store CLOSED_BY(store_close) = service_open(&service, "bucket");
    ck_assert_msg(put(store) != NULL, "%s", store_problem(store));
    service_end(&service);
}

TEST_WITH(service, permanent_keys_come_before_a_role)
{
    name_role(service, true);
    write_token("wrong");
    set("AWS_ACCESS_KEY_ID", "AK");
    set("AWS_SECRET_ACCESS_KEY", "SK");
    struct store *store CLOSED_BY(store_close) = service_open(service, "bucket");
    ck_assert_ptr_nonnull(put(store));
}
