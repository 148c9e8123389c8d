#include "tests/system/lib/cluster.h"

#include <fcntl.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

#include "common/base/str.h"
#include "common/bus/dir.h"
#include "common/bus/presence.h"

#include "tests/lib/ports.h"
#include "tests/lib/test.h"
#include "tests/system/lib/links.h"

enum {
    LONG = 60,
    COMMAND = 90, /* `up` itself waits for 60 s until the node is ready */
};

void cluster_open(struct cluster *self, int count)
{
    *self = (struct cluster){.count = count};
    ck_assert_int_le(count, CLUSTER_SIZE_MAX);
    for (int i = 0; i < count; i++) {
        home_open(&self->homes[i]);
        (void) snprintf(self->ports[i], sizeof(self->ports[i]), "%u", ports_take());
    }
}

void cluster_add_kafka(struct cluster *self)
{
    for (int i = 0; i < self->count; i++) {
        self->kafka_ports[i] = ports_take();
    }
}

static const char *adminctl_of(const struct cluster *self, int index, char out[4096])
{
    if (self->programs[index] == NULL) {
        return program_path("bin/adminctl", out);
    }
    (void) snprintf(out, 4096, "%s/adminctl", self->programs[index]);
    return out;
}

static int run_ctl(const struct cluster *self, int index, const char *const *words,
                   struct process *ret)
{
    char program[4096];
    const char *all[25] = {adminctl_of(self, index, program), "--dir", self->homes[index].dir, "-o",
                           "json"};
    char kafka[32];
    size_t count = 5;
    for (size_t i = 0; words[i] != NULL; i++) {
        ck_assert_uint_lt(i, 18);
        all[count++] = words[i];
    }
    if (self->kafka_ports[index] != 0 && words[0] != NULL && strcmp(words[0], "up") == 0) {
        (void) snprintf(kafka, sizeof(kafka), "--kafka-port=%u", self->kafka_ports[index]);
        all[count] = kafka;
    }
    int former = network_enter(self->networks[index]);
    int code = process_run(ret, COMMAND, all, NULL);
    network_leave(former);
    return code;
}

int cluster_ctl(struct cluster *self, int index, const char *const *words)
{
    return run_ctl(self, index, words, &self->said);
}

/* Add the user of the clients, once for all nodes. */
static void log_in(struct cluster *self, int index)
{
    const char *const words[] = {"user", "add", "tests", "--role", CREDENTIAL_ROLES, NULL};
    struct process said CLOSED_BY(process_release) = {0};
    if (credential_is_wanted() && self->credential.pin[0] == '\0') {
        (void) run_ctl(self, index, words, &said);
        credential_take(&self->credential, &said);
    }
}

int cluster_up(struct cluster *self, int index, const char *token)
{
    const char *port = self->ports[index];
    /* in a network of its own, the node keeps its port when it is started again */
    const char *client_port = self->networks[index] != 0 ? "7470" : "0";
    int code = token != NULL ? CLUSTER_CTL(self, index, "up", "--port", client_port,
                                           "--cluster-port", port, "--detach", "--join", token)
                             : CLUSTER_CTL(self, index, "up", "--port", client_port,
                                           "--cluster-port", port, "--detach");
    if (code == 0) {
        char plain[32];
        log_in(self, index);
        cluster_plain_address(self, index, plain);
        credential_address(&self->credential, plain, self->addresses[index]);
    }
    return code;
}

void cluster_begin(struct cluster *self, int index, const char *token)
{
    const char *port = self->ports[index];
    if (token != NULL) {
        (void) CLUSTER_CTL(self, index, "up", "--port", "0", "--cluster-port", port, "--detach",
                           "--timeout", "1s", "--join", token);
    } else {
        (void) CLUSTER_CTL(self, index, "up", "--port", "0", "--cluster-port", port, "--detach",
                           "--timeout", "1s");
    }
}

void cluster_down(struct cluster *self, int index)
{
    ck_assert_int_eq(CLUSTER_CTL(self, index, "down"), 0);
}

/* Read the number in DIR/run/<daemon><suffix>. Returns 0 if there is none. */
static int run_number(const struct cluster *self, int index, const char *daemon, const char *suffix)
{
    char path[512];
    int number = 0;
    (void) snprintf(path, sizeof(path), "%s/run/%s%s", self->homes[index].dir, daemon, suffix);
    FILE *file = fopen(path, "re");
    if (file != NULL) {
        if (fscanf(file, "%d", &number) != 1) {
            number = 0;
        }
        (void) fclose(file);
    }
    return number;
}

uint16_t cluster_client_port(const struct cluster *self, int index)
{
    return (uint16_t) run_number(self, index, "frontd-0", ".port");
}

void cluster_plain_address(const struct cluster *self, int index, char out[32])
{
    (void) snprintf(out, 32, "127.0.0.1:%u", cluster_client_port(self, index));
}

struct node *cluster_node(const struct cluster *self, int index)
{
    return node_at_port(cluster_client_port(self, index), self->networks[index], &self->credential);
}

pid_t cluster_pid(const struct cluster *self, int index, const char *daemon)
{
    int pid = run_number(self, index, daemon, ".lock");
    ck_assert_int_gt(pid, 1);
    return pid;
}

void cluster_kill(struct cluster *self, int index, const char *daemon)
{
    pid_t pid = cluster_pid(self, index, daemon);
    ck_assert_int_eq(kill(pid, SIGKILL), 0);
    ck_assert(WAIT_FOR(run_number(self, index, daemon, ".lock") != pid, LONG));
    ck_assert(WAIT_FOR(cluster_ctl(self, index, (const char *const[]){"status", NULL}) == 0, LONG));
}

void cluster_signal(struct cluster *self, int index, int signal_number)
{
    static const char *const daemons[] = {"logd-0", "raftd-0", "frontd-0", "routerd-0"};
    /* the pid of `up`, which restarts the daemons */
    int pid = run_number(self, index, "..", "/lock");
    ck_assert_int_gt(pid, 1);
    ck_assert_int_eq(kill(pid, signal_number), 0);
    for (size_t i = 0; i < sizeof(daemons) / sizeof(daemons[0]); i++) {
        /* fails if the daemon has ended already */
        (void) kill(cluster_pid(self, index, daemons[i]), signal_number);
    }
}

static bool is_unlocked(const struct cluster *self, int index, const char *daemon)
{
    char path[512];
    (void) snprintf(path, sizeof(path), "%s/data/%s/lock", self->homes[index].dir, daemon);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    bool is_free = fd < 0 || flock(fd, LOCK_SH | LOCK_NB) == 0;
    if (fd >= 0) {
        (void) close(fd);
    }
    return is_free;
}

void cluster_crash(struct cluster *self, int index)
{
    static const char *const others[] = {"tierd-0", "pushd-0", PRESENCE_GATEWAY_NAME};
    struct bus_dir dir;
    cluster_signal(self, index, SIGKILL);
    ck_assert_int_eq(bus_dir_open(&dir, STR_FORMAT(512, "%s/run", self->homes[index].dir)), 0);
    for (size_t i = 0; i < sizeof(others) / sizeof(others[0]); i++) {
        pid_t pid = (pid_t) bus_dir_pid(&dir, others[i]);
        if (pid != 0) {
            (void) kill(pid, SIGKILL); /* fails if the daemon has just ended */
        }
    }
    bus_dir_close(&dir);
    /* A killed process keeps its files for a moment. */
    (void) WAIT_FOR(is_unlocked(self, index, "raftd") && is_unlocked(self, index, "logd"), 10);
}

void cluster_close(struct cluster *self)
{
    for (int i = 0; i < self->count; i++) {
        (void) CLUSTER_CTL(self, i, "down"); /* the node may already be stopped */
        home_close(&self->homes[i]);
    }
    process_release(&self->said);
}

void cluster_token(struct cluster *self, int index, char ret_token[CLUSTER_TOKEN_SIZE])
{
    ck_assert_int_eq(CLUSTER_CTL(self, index, "cluster", "token"), 0);
    ck_assert_int_eq(sscanf(buf_text(&self->said.out), "{\"token\": \"%2047[^\"]\"}", ret_token),
                     1);
}

void cluster_start(struct cluster *self)
{
    char token[CLUSTER_TOKEN_SIZE];
    ck_assert_int_eq(cluster_up(self, 0, NULL), 0);
    cluster_token(self, 0, token);
    for (int i = 1; i < self->count; i++) {
        ck_assert_msg(cluster_up(self, i, token) == 0, "node %d: %s", i + 1,
                      buf_text(&self->said.err));
    }
}

void cluster_hang(struct cluster *self, int index, const char *daemon)
{
    ck_assert_int_eq(kill(cluster_pid(self, index, daemon), SIGSTOP), 0);
}

void cluster_resume(struct cluster *self, int index, const char *daemon)
{
    ck_assert_int_eq(kill(cluster_pid(self, index, daemon), SIGCONT), 0);
}

void cluster_wait_ok(struct cluster *self, int index)
{
    ck_assert_msg(WAIT_FOR(CLUSTER_CTL(self, index, "cluster", "status") == 0, LONG),
                  "node %d does not say ok: %.1500s%.500s", index + 1, buf_text(&self->said.out),
                  buf_text(&self->said.err));
}

int cluster_shell(struct cluster *self, int index, const char *format, ...)
{
    struct buf line CLOSED_BY(buf_release) = {0};
    char commands[4096];
    char program[4096];
    va_list arguments;
    va_start(arguments, format);
    int length = vsnprintf(commands, sizeof(commands), format, arguments);
    va_end(arguments);
    ck_assert_uint_lt((size_t) length, sizeof(commands));
    buf_printf(&line, "D=%s; A=\"%s --dir $D\"; %s", self->homes[index].dir,
               adminctl_of(self, index, program), commands);
    int former = network_enter(self->networks[index]);
    int code = process_run(&self->said, COMMAND,
                           (const char *const[]){"/bin/bash", "-c", buf_text(&line), NULL}, NULL);
    network_leave(former);
    return code;
}

/* In `commands`, $P is the folder, and $C is its copy. */
static void change_disk(struct cluster *self, int index, const char *part, const char *commands)
{
    int code = cluster_shell(self, index, "P=$D/%s; C=$D/copy-of-${P##*/}; %s", part, commands);
    ck_assert_msg(code == 0, "%s: %s", commands, buf_text(&self->said.err));
}

void cluster_copy_disk(struct cluster *self, int index, const char *part)
{
    change_disk(self, index, part, "rm -rf $C && cp -a --sparse=always $P $C");
}

void cluster_wipe_disk(struct cluster *self, int index, const char *part)
{
    /* the folder itself may be a mount point */
    change_disk(self, index, part, "find $P -mindepth 1 -delete");
}

void cluster_restore_disk(struct cluster *self, int index, const char *part)
{
    cluster_wipe_disk(self, index, part);
    change_disk(self, index, part, "cp -a $C/. $P");
}

bool cluster_said(struct cluster *self, const char *text)
{
    return strstr(buf_text(&self->said.out), text) != NULL ||
           strstr(buf_text(&self->said.err), text) != NULL;
}

bool cluster_page_has(struct cluster *self, int index, const char *daemon, const char *path,
                      const char *text)
{
    return cluster_shell(self, index,
                         "exec 3<>/dev/tcp/$(tr : / <$D/run/%s.http) && "
                         "printf 'GET %s HTTP/1.0\\r\\nHost: localhost\\r\\n\\r\\n' >&3 && cat <&3",
                         daemon, path) == 0 &&
           cluster_said(self, text);
}

void cluster_open_started(struct cluster *self, int count)
{
    cluster_open(self, count);
    cluster_start(self);
}

void cluster_open_healthy(struct cluster *self, int count)
{
    cluster_open_started(self, count);
    cluster_wait_ok(self, 0);
}

unsigned cluster_count_logged(const struct cluster *self, int index, const char *daemon,
                              const char *text)
{
    char path[300];
    char line[1000];
    unsigned count = 0;
    (void) snprintf(path, sizeof(path), "%s/log/%s.log", self->homes[index].dir, daemon);
    FILE *file = fopen(path, "re");
    ck_assert_ptr_nonnull(file);
    while (fgets(line, sizeof(line), file) != NULL) {
        count += strstr(line, text) != NULL;
    }
    (void) fclose(file); /* only read */
    return count;
}

uint64_t cluster_count_packed(struct cluster *self, int index)
{
    (void) cluster_shell(self, index,
                         "curl -s --noproxy '*' $(cat $D/run/logd-0.http)/metrics | "
                         "sed -n 's/^railgun_packed_batches_total //p'");
    return strtoull(buf_text(&self->said.out), NULL, 10);
}
