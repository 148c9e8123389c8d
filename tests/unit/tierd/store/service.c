/* service: see the header. The server ends with this process. */
#include "tests/unit/tierd/store/service.h"

#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "tests/lib/test.h"
#include "tierd/store/s3_exchange.h"

enum { CALL_MS_MAX = 20000 };

void service_begin(struct service *self)
{
    int output[2];
    char port[16] = "";
    *self = (struct service){.credentials = {.access_key = "AK", .secret_key = "SK"}};
    ck_assert_int_eq(pipe(output), 0);
    self->pid = fork();
    ck_assert_int_ge(self->pid, 0);
    if (self->pid == 0) {
        (void) prctl(PR_SET_PDEATHSIG, SIGKILL);
        (void) dup2(output[1], STDOUT_FILENO);
        (void) execl("/usr/bin/python3", "/usr/bin/python3", "tests/unit/tierd/store/s3_server.py",
                     NULL);
        _exit(1);
    }
    (void) close(output[1]);
    ck_assert_int_gt(read(output[0], port, sizeof(port) - 1), 0);
    (void) close(output[0]);
    (void) snprintf(self->endpoint, sizeof(self->endpoint), "http://127.0.0.1:%.*s",
                    (int) strcspn(port, "\n"), port);
}

void service_end(struct service *self)
{
    (void) kill(self->pid, SIGKILL);
    (void) waitpid(self->pid, NULL, 0);
}

struct store *service_open(const struct service *self, const char *bucket)
{
    char address[200];
    (void) snprintf(address, sizeof(address), "s3://%s/some/prefix?endpoint=%s", bucket,
                    self->endpoint);
    struct store *store = open_or_fail(address, &self->credentials);
    store_set_deadline(store, timesource_monotonic_ms(timesource_system()) + CALL_MS_MAX);
    return store;
}

void service_fail(const struct service *self, const char *kind, unsigned at)
{
    char url[200];
    struct buf out CLOSED_BY(buf_release) = {0};
    struct s3_answer answer = {0};
    struct s3_exchange *exchange CLOSED_BY(s3_exchange_destroy) = s3_exchange_new();
    (void) snprintf(url, sizeof(url), "%s/fail/%s/%u", self->endpoint, kind, at);
    const struct s3_call call = {.method = "PUT",
                                 .url = url,
                                 .ca_file = "",
                                 .time_ms = CALL_MS_MAX,
                                 .out = &out,
                                 .out_max = 1};
    s3_exchange_run(exchange, &call, &answer);
    ck_assert_uint_eq(answer.status, 200);
    buf_release(&answer.error);
}

struct store *open_or_fail(const char *address, const struct credentials *credentials)
{
    struct buf problem CLOSED_BY(buf_release) = {0};
    struct store *store = NULL;
    const struct store_options options = {.address = address, .credentials = credentials};
    ck_assert_msg(store_open(&options, &problem, &store) == 0, "%s", buf_text(&problem));
    return store;
}
