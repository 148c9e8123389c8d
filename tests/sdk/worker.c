/* worker: the C worker of worker_storm.py, which explains the jobs.
 *
 *     worker SERVER GROUP */
#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "client/railgun.h"

enum { WORK_MS = 1000, POLL_MS = 100 };

static volatile sig_atomic_t is_stopping;

static void stop(int number)
{
    (void) number;
    is_stopping = 1;
}

static bool job_is(const struct rg_record *job, const char *kind)
{
    return job->payload.size == strlen(kind) &&
           memcmp(job->payload.data, kind, job->payload.size) == 0;
}

static void work(const struct rg_record *job)
{
    if (job_is(job, "crash")) {
        raise(SIGKILL);
    }
    if (job_is(job, "throw")) {
        _exit(1);
    }
    if (job_is(job, "hang") || job_is(job, "block")) {
        dprintf(STDOUT_FILENO, "hangs\n");
        for (;;) {
            pause();
        }
    }
    (void) poll(NULL, 0, 2);
    dprintf(STDOUT_FILENO, "%" PRIu64 "\n", job->offset);
}

int main(int argc, char **argv)
{
    struct rg_client *client = NULL;
    struct rg_consumer *consumer = NULL;
    struct rg_record job;
    signal(SIGTERM, stop);
    int result = argc == 3 ? rg_connect(argv[1], NULL, &client) : RG_ERR_USAGE;
    if (result == RG_OK) {
        result = rg_consume(client, "jobs", argv[2], NULL, &consumer);
    }
    if (result == RG_OK) {
        result = rg_consumer_limit_work(consumer, WORK_MS);
    }
    while (result == RG_OK || result == RG_ERR_AGAIN) {
        if (is_stopping) {
            is_stopping = 0;
            (void) rg_consumer_drain(consumer, 0); /* the next call has the result */
        }
        result = rg_consumer_next(consumer, POLL_MS, &job);
        if (result == RG_OK) {
            work(&job);
            (void) rg_ack(consumer, job.offset, job.offset); /* if not, it comes again */
        }
    }
    rg_consumer_close(&consumer);
    rg_close(&client);
    return result != RG_ERR_CLOSED;
}
