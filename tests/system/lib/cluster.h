/* cluster: several nodes on this machine, each started by `adminctl up` in its own folder, with
 * free ports on the loopback interface. All end with the test. */
#ifndef TESTS_SYSTEM_LIB_CLUSTER_H
#define TESTS_SYSTEM_LIB_CLUSTER_H

#include "tests/system/lib/credential.h"
#include "tests/system/lib/home.h"
#include "tests/system/lib/node.h"
#include "tests/system/lib/process.h"

enum { CLUSTER_SIZE_MAX = 7, CLUSTER_TOKEN_SIZE = 2048 };

struct cluster {
    struct home homes[CLUSTER_SIZE_MAX];
    char ports[CLUSTER_SIZE_MAX][8];        /* cluster ports */
    uint16_t kafka_ports[CLUSTER_SIZE_MAX]; /* 0: no gateway */
    struct credential credential;
    /* what clients connect to, valid since the last start */
    char addresses[CLUSTER_SIZE_MAX][CREDENTIAL_ADDRESS_SIZE];
    int networks[CLUSTER_SIZE_MAX]; /* set by links_open; 0: the node uses the test's network */
    /* the folder with the programs that a node runs; NULL: those of this build */
    const char *programs[CLUSTER_SIZE_MAX];
    int count;
    struct process said; /* the output of the last command */
};

/* Make folders for `count` nodes. Starts nothing. */
void cluster_open(struct cluster *self, int count);
/* Let the nodes serve Kafka's clients. Call it before they start. */
void cluster_add_kafka(struct cluster *self);
/* Stop the nodes that run. */
void cluster_close(struct cluster *self);

/* Run `adminctl --dir DIR -o json <words>` for the node with this index. Returns the exit code. */
#define CLUSTER_CTL(self, index, ...)                                                              \
    cluster_ctl((self), (index), (const char *const[]){__VA_ARGS__, NULL})
int cluster_ctl(struct cluster *self, int index, const char *const *words);

/* Start a node; `token` NULL: without --join. Returns the exit code. */
int cluster_up(struct cluster *self, int index, const char *token);
/* Start a node that cannot become ready now, and do not wait for it. */
void cluster_begin(struct cluster *self, int index, const char *token);
void cluster_down(struct cluster *self, int index);
/* The port for clients. */
uint16_t cluster_client_port(const struct cluster *self, int index);
/* Write the address for clients without encryption, such as "127.0.0.1:23456". */
void cluster_plain_address(const struct cluster *self, int index, char out[32]);
/* The running node, for clients. End it with node_destroy. */
struct node *cluster_node(const struct cluster *self, int index);
/* The process of a daemon ("logd-0"). */
pid_t cluster_pid(const struct cluster *self, int index, const char *daemon);
/* Kill a daemon with kill -9. It starts again by itself. Returns when it is ready. */
void cluster_kill(struct cluster *self, int index, const char *daemon);
/* Send a signal to a node's supervisor, logd, raftd, routerd and first frontd. */
void cluster_signal(struct cluster *self, int index, int signal_number);
/* kill -9 all processes of a node, as if its machine had stopped. */
void cluster_crash(struct cluster *self, int index);
/* A join token of this node. */
void cluster_token(struct cluster *self, int index, char ret_token[CLUSTER_TOKEN_SIZE]);
/* Start the first node, and let all others join it. */
void cluster_start(struct cluster *self);

/* Stop one daemon ("raftd-0") with SIGSTOP. Its connections stay open. */
void cluster_hang(struct cluster *self, int index, const char *daemon);
void cluster_resume(struct cluster *self, int index, const char *daemon);
/* Wait until `cluster status` on this node says `ok`. The test fails if it does not. */
void cluster_wait_ok(struct cluster *self, int index);
/* Run shell commands in the network of a node. $D is its folder, and $A is adminctl for it. Returns
 * the exit code; the output is in `said`. */
__attribute__((format(printf, 3, 4))) int cluster_shell(struct cluster *self, int index,
                                                        const char *format, ...);

/* --- the disk of a node that does not run. `part` is "data", "data/logd" or "data/raftd" --- */

/* Make a copy, which replaces the previous copy of this part. */
void cluster_copy_disk(struct cluster *self, int index, const char *part);
/* Remove everything in the folder. */
void cluster_wipe_disk(struct cluster *self, int index, const char *part);
/* Replace the contents of the folder by the copy. */
void cluster_restore_disk(struct cluster *self, int index, const char *part);

/* Has the last command written this text, as output or as an error? */
bool cluster_said(struct cluster *self, const char *text);

/* Does the answer of a daemon's HTTP server have this text? The answer is in `said`. */
bool cluster_page_has(struct cluster *self, int index, const char *daemon, const char *path,
                      const char *text);

/* cluster_open and cluster_start. The second function also waits until the first node says `ok`. */
void cluster_open_started(struct cluster *self, int count);
void cluster_open_healthy(struct cluster *self, int count);

/* How many lines in the log of a daemon ("logd") have this text. */
unsigned cluster_count_logged(const struct cluster *self, int index, const char *daemon,
                              const char *text);
/* How many packed batches a logd has stored since its start. */
uint64_t cluster_count_packed(struct cluster *self, int index);

#endif
