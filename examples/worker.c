/* worker: runs several jobs at once, each with a time limit. After SIGTERM or Ctrl-C, it finishes
 * the jobs that it has begun.
 *
 *     worker [ADDRESS] [STREAM] [GROUP] [CONCURRENCY] [SECONDS]
 *
 * C cannot cancel a thread safely, so each job gets a process. Then a job that hangs or crashes
 * fails alone. A group with strict order needs the concurrency 1. */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE
#endif
#include <railgun.h>

#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

enum { LOOK_MS = 10, PLACES_MAX = 1000 };

/* Returns NULL if the job is done, or else why it has failed, in UTF-8. It cannot use the worker's
 * client or files, and must leave SIGALRM alone. */
typedef const char *handler_fn(const struct rg_record *job);

/* Put your work here. This job takes as many milliseconds as its payload says. */
static const char *handle(const struct rg_record *job)
{
    char text[10];
    char *end = NULL;
    snprintf(text, sizeof(text), "%.*s", (int) job->payload.size, (const char *) job->payload.data);
    long ms = strtol(text, &end, 10);
    if (end == text || ms < 0) {
        return "the payload is no number";
    }
    poll(NULL, 0, (int) ms);
    printf("waited for %ld ms\n", ms);
    return NULL;
}

struct place {
    pid_t pid; /* 0: the place is free */
    uint64_t offset;
    char reason[256]; /* written by the job's process */
};

static volatile sig_atomic_t is_stopping;

static void stop(int number)
{
    (void) number;
    is_stopping = 1;
}

static void begin(struct rg_consumer *consumer, struct place *place, const struct rg_record *job,
                  handler_fn *handler, unsigned seconds)
{
    *place = (struct place){.offset = job->offset};
    rg_job_begin(consumer);
    fflush(NULL);
    pid_t worker = getpid();
    pid_t pid = fork();
    if (pid == 0) {
        /* The job ends with the worker, because its message then goes to another one. */
        if (prctl(PR_SET_PDEATHSIG, SIGKILL) < 0 || getppid() != worker) {
            _exit(1);
        }
        setsid();
        closefrom(STDERR_FILENO + 1);
        signal(SIGTERM, SIG_IGN); /* systemd sends it to all processes */
        alarm(seconds);
        const char *reason = handler(job);
        snprintf(place->reason, sizeof(place->reason), "%s", reason != NULL ? reason : "");
        _exit(fflush(NULL) != 0 || reason != NULL);
    } else if (pid > 0) {
        place->pid = pid;
    } else {
        perror("worker: fork");
        rg_nack(consumer, job->offset, job->offset, 1000, false); /* the job is not to blame */
        rg_job_end(consumer);
    }
}

/* Kill the job's process and its children, and free the place. */
static void end(struct rg_consumer *consumer, struct place *place)
{
    if (place->pid != 0) {
        kill(place->pid, SIGKILL);
        kill(-place->pid, SIGKILL);
        waitpid(place->pid, NULL, 0);
        place->pid = 0;
        rg_job_end(consumer);
    }
}

static void settle_if_ended(struct rg_consumer *consumer, struct place *place)
{
    struct rg_nack nack = {.delay_ms = RG_BACKOFF, .reason = place->reason};
    siginfo_t how = {0};
    if (place->pid == 0 ||
        waitid(P_PID, (id_t) place->pid, &how, WEXITED | WNOHANG | WNOWAIT) < 0 ||
        how.si_pid == 0) {
        return;
    }
    end(consumer, place);
    if (how.si_code != CLD_EXITED) {
        nack.reason =
            how.si_status == SIGALRM ? "the handler took too long" : strsignal(how.si_status);
    }
    if (how.si_status == 0) {
        rg_ack(consumer, place->offset, place->offset);
    } else if (rg_nack_with(consumer, place->offset, place->offset, &nack) != RG_OK) {
        rg_nack(consumer, place->offset, place->offset, RG_BACKOFF, true); /* it was no UTF-8 */
    }
}

/* Returns RG_OK after a drain. `seconds` 0: no time limit. */
static int run(struct rg_consumer *consumer, handler_fn *handler, size_t concurrency,
               unsigned seconds)
{
    size_t size = concurrency * sizeof(struct place);
    struct place *places =
        mmap(NULL, size, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (places == MAP_FAILED) {
        return RG_ERR_NO_MEMORY;
    }
    signal(SIGTERM, stop);
    signal(SIGINT, stop);
    int result = RG_OK;
    while (result == RG_OK || result == RG_ERR_AGAIN) {
        struct place *vacant = NULL;
        struct rg_record job;
        for (size_t i = 0; i < concurrency; i++) {
            settle_if_ended(consumer, &places[i]);
            vacant = places[i].pid == 0 ? &places[i] : vacant;
        }
        if (is_stopping) { /* no job comes any more, and RG_ERR_CLOSED when all are settled */
            rg_consumer_drain(consumer, 0);
            result = rg_consumer_next(consumer, LOOK_MS, &job);
        } else if (vacant == NULL) {
            poll(NULL, 0, LOOK_MS);
        } else if ((result = rg_consumer_next(consumer, LOOK_MS, &job)) == RG_OK) {
            for (size_t i = 0; i < concurrency; i++) {
                if (places[i].offset == job.offset) { /* it may come again after a long outage */
                    end(consumer, &places[i]);
                }
            }
            begin(consumer, vacant, &job, handler, seconds);
        }
    }
    for (size_t i = 0; i < concurrency; i++) {
        end(consumer, &places[i]);
    }
    munmap(places, size);
    return is_stopping && result == RG_ERR_CLOSED ? RG_OK : result;
}

int main(int argc, char **argv)
{
    const char *address = argc > 1 ? argv[1] : "127.0.0.1:7470";
    const char *stream = argc > 2 ? argv[2] : "jobs";
    const char *group = argc > 3 ? argv[3] : "workers";
    size_t concurrency = argc > 4 ? strtoul(argv[4], NULL, 10) : 4;
    unsigned seconds = argc > 5 ? (unsigned) strtoul(argv[5], NULL, 10) : 60;
    struct rg_client *client = NULL;
    struct rg_consumer *consumer = NULL;
    if (concurrency == 0 || concurrency > PLACES_MAX) {
        fprintf(stderr, "worker: the concurrency is between 1 and %d\n", PLACES_MAX);
        return 2;
    }

    int result = rg_connect(address, NULL, &client);
    if (result == RG_OK) {
        result = rg_consume(client, stream, group, NULL, &consumer);
    }
    if (result == RG_OK) {
        result = run(consumer, handle, concurrency, seconds);
    }
    if (result != RG_OK) {
        fprintf(stderr, "worker: %s: %s\n", rg_error_name(result), rg_last_error(client));
    }
    rg_consumer_close(&consumer);
    rg_close(&client);
    return result == RG_OK ? 0 : 1;
}
