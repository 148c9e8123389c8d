/* worker: the C workers of worker_storm.py, which explains the jobs and the environment.
 *
 *     worker example|loop */
#include <arpa/inet.h>
#include <inttypes.h>

int example_main(int argc, char **argv);
#define main example_main
#include "examples/worker.c"
#undef main

static unsigned number_of(const char *variable)
{
    return (unsigned) strtoul(getenv(variable), NULL, 10);
}

static const char *work(const struct rg_record *job)
{
    const struct sockaddr_in address = {.sin_family = AF_INET,
                                        .sin_port = htons((uint16_t) number_of("PORT")),
                                        .sin_addr = {htonl(INADDR_LOOPBACK)}};
    char answer[16] = "";
    int storm = socket(AF_INET, SOCK_STREAM, 0);
    if (connect(storm, (const struct sockaddr *) &address, sizeof(address)) == 0) {
        dprintf(storm, "%u %" PRIu64 "\n", number_of("WORKER"), job->offset);
        recv(storm, answer, sizeof(answer) - 1, 0);
    }
    close(storm);
    return strcmp(answer, "done\n") == 0 ? NULL : "a bad job";
}

static int loop(struct rg_consumer *consumer)
{
    struct rg_record job;
    signal(SIGTERM, stop);
    int result = rg_consumer_limit_work(consumer, number_of("LIMIT") * 1000);
    while (result == RG_OK || result == RG_ERR_AGAIN) {
        if (is_stopping) {
            (void) rg_consumer_drain(consumer, 0); /* the next call has the result */
        }
        result = rg_consumer_next(consumer, 100, &job);
        if (result == RG_OK) {
            if (work(&job) != NULL) {
                _exit(1);
            }
            (void) rg_ack(consumer, job.offset, job.offset); /* if not, it comes again */
        }
    }
    return result == RG_ERR_CLOSED ? RG_OK : result;
}

int main(int argc, char **argv)
{
    struct rg_client *client = NULL;
    struct rg_consumer *consumer = NULL;
    int result = argc == 2 ? rg_connect(getenv("RAILGUN_SERVER"), NULL, &client) : RG_ERR_USAGE;
    if (result == RG_OK) {
        result = rg_consume(client, getenv("STREAM"), "workers", NULL, &consumer);
    }
    if (result == RG_OK) {
        result = strcmp(argv[1], "loop") == 0
                     ? loop(consumer)
                     : run(consumer, work, number_of("PLACES"), number_of("LIMIT"));
    }
    rg_consumer_close(&consumer);
    rg_close(&client);
    return result != RG_OK;
}
