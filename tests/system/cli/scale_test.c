/* Several frontds and routerds in one node: `adminctl up --frontd N --routerd M`, changing the
 * numbers while the node runs, and daemons that die or never start. */
#include "tests/system/lib/ctl.h"
#include "tests/system/lib/home.h"
#include "tests/system/lib/raw.h"

#include <dirent.h>
#include <inttypes.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "client/railgun.h"
#include "common/bus/dir.h"

enum { LONG = 60 };

#define CTL(home, said, ...)                                                                       \
    ctl_with((said), NULL, WORDS("--dir", (home)->dir, "-o", "json"), WORDS(__VA_ARGS__))

/* Returns the number in DIR/run/<part>, or 0 if the file is missing. */
static long read_run(const struct home *home, const char *part)
{
    char path[400];
    long number = 0;
    (void) snprintf(path, sizeof(path), "%s/run/%s", home->dir, part);
    FILE *file = fopen(path, "re");
    if (file != NULL) {
        if (fscanf(file, "%ld", &number) != 1) {
            number = 0;
        }
        (void) fclose(file);
    }
    return number;
}

static bool is_live(const struct home *home, const char *name)
{
    struct bus_dir dir CLOSED_BY(bus_dir_close);
    char path[300];
    (void) snprintf(path, sizeof(path), "%s/run", home->dir);
    ck_assert_int_eq(bus_dir_open(&dir, path), 0);
    bool live = bus_dir_is_locked(&dir, name, false);
    return live;
}

static pid_t pid_of(const struct home *home, const char *name)
{
    char part[64];
    (void) snprintf(part, sizeof(part), "%s.lock", name);
    return is_live(home, name) ? (pid_t) read_run(home, part) : 0;
}

/* Check that exactly these daemons run. */
static void check_runs(const struct home *home, unsigned frontds, unsigned routerds)
{
    for (unsigned i = 0; i < 4; i++) {
        char name[32];
        (void) snprintf(name, sizeof(name), "frontd-%u", i);
        ck_assert_msg(is_live(home, name) == (i < frontds), "%s", name);
        (void) snprintf(name, sizeof(name), "routerd-%u", i);
        ck_assert_msg(is_live(home, name) == (i < routerds), "%s", name);
    }
}

static bool state_says(const struct home *home, const char *text)
{
    char path[300];
    char content[4096] = "";
    (void) snprintf(path, sizeof(path), "%s/state", home->dir);
    FILE *file = fopen(path, "re");
    size_t size = file != NULL ? fread(content, 1, sizeof(content) - 1, file) : 0;
    if (file != NULL) {
        (void) fclose(file);
    }
    content[size] = 0;
    return strstr(content, text) != NULL;
}

/* --- which frontd has accepted a connection --- */

/* Returns the inode of the server's end of our connection, or 0. */
static unsigned long inode_of(uint16_t server_port, uint16_t client_port)
{
    char line[512];
    unsigned long found = 0;
    FILE *file = fopen("/proc/net/tcp", "re");
    ck_assert_ptr_nonnull(file);
    while (fgets(line, sizeof(line), file) != NULL) {
        unsigned local = 0;
        unsigned remote = 0;
        unsigned long inode = 0;
        if (sscanf(line, " %*d: %*8x:%x %*8x:%x %*x %*s %*s %*s %*d %*d %lu", &local, &remote,
                   &inode) == 3 &&
            local == server_port && remote == client_port) {
            found = inode;
        }
    }
    (void) fclose(file);
    return found;
}

static bool process_has(pid_t pid, unsigned long inode)
{
    char path[64];
    char wanted[64];
    bool has = false;
    (void) snprintf(path, sizeof(path), "/proc/%d/fd", (int) pid);
    (void) snprintf(wanted, sizeof(wanted), "socket:[%lu]", inode);
    DIR *fds = opendir(path);
    struct dirent *entry;
    while (fds != NULL && (entry = readdir(fds)) != NULL) {
        char target[64];
        ssize_t size = readlinkat(dirfd(fds), entry->d_name, target, sizeof(target) - 1);
        if (size > 0) {
            target[size] = 0;
            has = has || strcmp(target, wanted) == 0;
        }
    }
    if (fds != NULL) {
        (void) closedir(fds);
    }
    return has;
}

/* The user of the clients, if they are encrypted. */
static const struct credential *credential_of(const struct home *home)
{
    static struct credential credential; /* each test is a process with one node */
    struct process said CLOSED_BY(process_release) = {0};
    if (credential_is_wanted() && credential.pin[0] == '\0') {
        (void) CTL(home, &said, "user", "add", "tests", "--role", CREDENTIAL_ROLES);
        credential_take(&credential, &said);
    }
    return &credential;
}

/* Make connections until one is accepted by this frontd: the kernel chooses a frontd for each. */
static struct raw *open_at(const struct home *home, const char *name)
{
    uint16_t port = (uint16_t) read_run(home, "frontd-0.port");
    pid_t pid = pid_of(home, name);
    ck_assert_int_gt(pid, 1);
    for (unsigned i = 0; i < 500; i++) {
        struct raw *raw = raw_open_port(port, credential_of(home));
        ck_assert_ptr_nonnull(raw);
        if (process_has(pid, inode_of(port, raw_local_port(raw)))) {
            return raw;
        }
        raw_close(&raw);
    }
    ck_abort_msg("%s takes no connection", name);
    return NULL;
}

/* --- tests --- */

TEST_WITHIN(a_node_starts_with_several_frontds_and_routerds_and_scales_while_it_runs, 120)
{
    struct home home CLOSED_BY(home_close);
    struct process said CLOSED_BY(process_release) = {0};
    home_open(&home);
    ck_assert_int_eq(CTL(&home, &said, "up", "-p", "0", "-D", "--frontd", "2", "--routerd", "2"),
                     OK);
    ck_assert_uint_eq(json_number(buf_text(&said.out), NULL, "frontd"), 2);
    check_runs(&home, 2, 2);
    long port = read_run(&home, "frontd-0.port");
    ck_assert_int_eq(read_run(&home, "frontd-1.port"), port);
    pid_t kept = pid_of(&home, "frontd-1");

    ck_assert_msg(CTL(&home, &said, "up", "--frontd", "3", "--routerd", "1") == OK, "%s",
                  buf_text(&said.err));
    ck_assert(json_has_text(buf_text(&said.out), "node", "scaled"));
    check_runs(&home, 3, 1);
    ck_assert_int_eq(read_run(&home, "frontd-2.port"), port);
    ck_assert_int_eq(pid_of(&home, "frontd-1"), kept); /* no other daemon was touched */
    ck_assert(state_says(&home, "settled = true"));

    ck_assert_int_eq(CTL(&home, &said, "up"), CONFLICT); /* a node is running already */
    ck_assert_int_eq(CTL(&home, &said, "up", "-p", "0", "--frontd", "2"), CONFLICT);
    ck_assert_int_eq(CTL(&home, &said, "up", "--frontd", "0"), USAGE);
    ck_assert_int_eq(CTL(&home, &said, "up", "--routerd", "17"), USAGE);
    check_runs(&home, 3, 1);

    ck_assert_int_eq(CTL(&home, &said, "down"), OK);
    check_runs(&home, 0, 0);
    /* the number of daemons was stored */
    ck_assert_int_eq(CTL(&home, &said, "up", "-p", "0", "-D"), OK);
    check_runs(&home, 3, 1);
    ck_assert_int_eq(CTL(&home, &said, "up", "--frontd", "1"), OK);
    check_runs(&home, 1, 1);
    ck_assert_int_eq(CTL(&home, &said, "down"), OK);
}

TEST_WITHIN(a_killed_frontd_comes_back_on_the_port_of_all, 120)
{
    struct home home CLOSED_BY(home_close);
    struct process said CLOSED_BY(process_release) = {0};
    home_open(&home);
    ck_assert_int_eq(CTL(&home, &said, "up", "-p", "0", "-D", "--frontd", "2"), OK);
    long port = read_run(&home, "frontd-0.port");
    static const char *const names[] = {"frontd-0", "frontd-1"};
    for (unsigned round = 0; round < 4; round++) {
        const char *name = names[round % 2];
        pid_t other = pid_of(&home, names[(round + 1) % 2]);
        pid_t old = pid_of(&home, name);
        ck_assert_int_eq(kill(old, SIGKILL), 0);
        ck_assert(WAIT_FOR(pid_of(&home, name) != old && pid_of(&home, name) != 0, LONG));
        ck_assert(WAIT_FOR(state_says(&home, "settled = true"), LONG));
        ck_assert_int_eq(read_run(&home, "frontd-0.port"), port);
        ck_assert_int_eq(read_run(&home, "frontd-1.port"), port);
        ck_assert_int_eq(pid_of(&home, names[(round + 1) % 2]), other);
        struct raw *raw = open_at(&home, name);
        raw_close(&raw);
    }
    ck_assert_int_eq(CTL(&home, &said, "down"), OK);
}

static void start_frontd(const struct home *home, struct process *frontd, const char *instance,
                         long port)
{
    char program[4096];
    char run_dir[300];
    char listen[32];
    (void) snprintf(run_dir, sizeof(run_dir), "run_dir=%s/run", home->dir);
    (void) snprintf(listen, sizeof(listen), "listen.port=%ld", port);
    process_start(frontd,
                  (const char *const[]){program_path("bin/frontd", program), "--instance", instance,
                                        "--set", run_dir, "--set", listen, NULL},
                  NULL);
}

TEST_WITHIN(services_may_start_all_frontds_at_the_same_time, 120)
{
    struct home home CLOSED_BY(home_close);
    struct process first CLOSED_BY(process_release) = {0};
    struct process second CLOSED_BY(process_release) = {0};
    char path[400];
    home_open(&home);
    start_frontd(&home, &first, "0", 0);
    ck_assert(WAIT_FOR(read_run(&home, "frontd-0.port") != 0, LONG));
    long port = read_run(&home, "frontd-0.port");
    /* Remove the file, as if the first frontd listened already but had not written it yet. */
    (void) snprintf(path, sizeof(path), "%s/run/frontd-0.port", home.dir);
    ck_assert_int_eq(unlink(path), 0);
    start_frontd(&home, &second, "1", port);
    ck_assert_msg(
        WAIT_FOR(read_run(&home, "frontd-1.port") == port || process_wait(&second, 0), LONG),
        "it neither listens nor ends");
    ck_assert_msg(read_run(&home, "frontd-1.port") == port, "%s", buf_text(&second.err));
}

TEST_WITHIN(a_stream_is_the_same_through_every_frontd, 120)
{
    enum { FRONTDS = 3, EACH = 20 };
    struct home home CLOSED_BY(home_close);
    struct process said CLOSED_BY(process_release) = {0};
    struct raw *raws[FRONTDS];
    int code = 0;
    home_open(&home);
    ck_assert_int_eq(CTL(&home, &said, "up", "-p", "0", "-D", "--frontd", "3"), OK);
    for (unsigned i = 0; i < FRONTDS; i++) {
        char name[32];
        (void) snprintf(name, sizeof(name), "frontd-%u", i);
        raws[i] = open_at(&home, name);
    }
    raw_ensure(raws[0], "orders", "workers", 0);
    for (uint64_t n = 0; n < FRONTDS * EACH; n++) {
        char payload[32];
        (void) snprintf(payload, sizeof(payload), "message %" PRIu64, n);
        /* The first publish through another frontd may come before that frontd knows the stream. */
        uint64_t offset = 0;
        ck_assert(WAIT_FOR((offset = raw_publish(raws[n % FRONTDS], "orders", payload, &code)) != 0,
                           LONG));
        ck_assert_uint_eq(offset, n + 1);
    }
    for (unsigned i = 0; i < FRONTDS; i++) {
        struct raw_page page = {0};
        raw_read(raws[i], "orders", 1, &page);
        ck_assert_int_eq(page.code, 0);
        ck_assert_uint_eq(page.count, FRONTDS * EACH);
        buf_release(&page.batch);
    }
    /* Members of a group may be connected to any frontd. */
    for (unsigned i = 0; i < FRONTDS; i++) {
        struct raw_delivery delivery;
        raw_consume(raws[i], 1, "orders", "workers", 10);
        ck_assert(raw_deliver(raws[i], 1, LONG, &delivery));
        ck_assert_int_eq(
            raw_ack(raws[i], 1, delivery.base, delivery.base + delivery.count - 1, true), 0);
    }
    /* Clients of a stopped frontd get a GoAway and reconnect to another one. */
    struct process scaling CLOSED_BY(process_release) = {0};
    ck_assert_int_eq(CTL(&home, &scaling, "up", "--frontd", "1"), OK);
    struct raw_frame frame;
    enum raw_got got = RAW_FRAME;
    bool is_told = false;
    while ((got = raw_receive(raws[2], LONG, &frame)) == RAW_FRAME) {
        is_told = is_told || frame.field == RAW_GO_AWAY;
    }
    ck_assert(is_told && got == RAW_CLOSED);
    raw_close(&raws[2]);
    raws[2] = open_at(&home, "frontd-0");
    ck_assert_uint_eq(raw_publish(raws[2], "orders", "last", &code), FRONTDS * EACH + 1);
    for (unsigned i = 0; i < FRONTDS; i++) {
        raw_close(&raws[i]);
    }
    ck_assert_int_eq(CTL(&home, &said, "down"), OK);
}

TEST_WITHIN(one_that_never_comes_up_is_told_of_and_disturbs_nobody, 120)
{
    struct home home CLOSED_BY(home_close);
    struct process said CLOSED_BY(process_release) = {0};
    char path[300];
    home_open(&home);
    ck_assert_int_eq(CTL(&home, &said, "up", "-p", "0", "-D"), OK);
    pid_t first = pid_of(&home, "frontd-0");
    (void) snprintf(path, sizeof(path), "%s/run/frontd-1.lock", home.dir);
    ck_assert_int_eq(mkdir(path, 0700), 0); /* frontd-1 cannot create its lock file */
    ck_assert_int_eq(CTL(&home, &said, "up", "--frontd", "3"), FAILED);
    ck_assert_msg(process_complained(&said, "frontd-1 does not start"), "%s", buf_text(&said.err));
    ck_assert_int_eq(pid_of(&home, "frontd-0"), first);
    ck_assert(WAIT_FOR(is_live(&home, "frontd-2"), LONG));
    struct raw *raw = open_at(&home, "frontd-2");
    raw_close(&raw);
    ck_assert_int_eq(rmdir(path), 0);
    /* adminctl up starts frontd-1 again */
    ck_assert(WAIT_FOR(state_says(&home, "settled = true"), LONG));
    check_runs(&home, 3, 1);

    ck_assert_int_eq(CTL(&home, &said, "down"), OK);
    (void) unlink(path);
    ck_assert_int_eq(mkdir(path, 0700), 0);
    /* `up` also reports the error when it starts the whole node */
    ck_assert_int_eq(CTL(&home, &said, "up", "-p", "0", "-D"), FAILED);
    ck_assert(process_complained(&said, "the node runs without it"));
    ck_assert(is_live(&home, "frontd-0"));
    /* start the node without the failing frontd */
    ck_assert_int_eq(CTL(&home, &said, "up", "--frontd", "1"), OK);
    check_runs(&home, 1, 1);
    ck_assert_int_eq(CTL(&home, &said, "down"), OK);
}

/* --- clients that connect all the time --- */

struct visitors {
    uint16_t port;
    const struct credential *credential;
    atomic_bool is_over;
    atomic_uint greeted;
    atomic_uint turned_away;
};

static void *visit_by_hand(void *ud)
{
    struct visitors *self = ud;
    while (!atomic_load(&self->is_over)) {
        struct raw *raw = raw_open_port(self->port, self->credential);
        atomic_fetch_add(raw != NULL ? &self->greeted : &self->turned_away, 1);
        raw_close(&raw);
    }
    return NULL;
}

static void *visit_by_library(void *ud)
{
    struct visitors *self = ud;
    char plain[32];
    char address[CREDENTIAL_ADDRESS_SIZE];
    (void) snprintf(plain, sizeof(plain), "127.0.0.1:%u", self->port);
    credential_address(self->credential, plain, address);
    while (!atomic_load(&self->is_over)) {
        struct rg_client *client = NULL;
        uint64_t offset = 0;
        bool is_served = rg_connect(address, NULL, &client) == RG_OK &&
                         rg_publish(client, "orders", "hello", 5, &offset) == RG_OK;
        atomic_fetch_add(is_served ? &self->greeted : &self->turned_away, 1);
        rg_close(&client);
    }
    return NULL;
}

TEST_WITHIN(clients_that_connect_while_a_frontd_is_removed_are_all_served, 120)
{
    enum { ROUNDS = 5, VISITORS = 24 };
    struct home home CLOSED_BY(home_close);
    struct process said CLOSED_BY(process_release) = {0};
    struct visitors visitors = {0};
    pthread_t threads[VISITORS];
    home_open(&home);
    ck_assert_int_eq(CTL(&home, &said, "up", "-p", "0", "-D", "--frontd", "2"), OK);
    ck_assert_int_eq(CTL(&home, &said, "stream", "ensure", "orders"), OK);
    visitors.port = (uint16_t) read_run(&home, "frontd-0.port");
    visitors.credential = credential_of(&home);
    for (unsigned i = 0; i < VISITORS; i++) {
        ck_assert_int_eq(
            pthread_create(&threads[i], NULL, i == 0 ? visit_by_library : visit_by_hand, &visitors),
            0);
    }
    for (unsigned round = 0; round < ROUNDS; round++) {
        unsigned greeted = atomic_load(&visitors.greeted);
        ck_assert(WAIT_FOR(atomic_load(&visitors.greeted) > greeted + 100, LONG));
        ck_assert_int_eq(CTL(&home, &said, "up", "--frontd", "1"), OK);
        ck_assert_int_eq(CTL(&home, &said, "up", "--frontd", "2"), OK);
    }
    atomic_store(&visitors.is_over, true);
    for (unsigned i = 0; i < VISITORS; i++) {
        ck_assert_int_eq(pthread_join(threads[i], NULL), 0);
    }
    ck_assert_uint_eq(atomic_load(&visitors.turned_away), 0);
    ck_assert_int_eq(CTL(&home, &said, "down"), OK);
}

/* Run `adminctl up --detach` with a limit of open files. */
static int up_with_files(const struct home *home, struct process *said, const char *limit,
                         const char *frontds)
{
    char program[4096];
    const char *words[] = {
        "/bin/sh",
        "-c",
        "ulimit -n $1 && exec \"$0\" --dir \"$2\" up -p 0 -D --frontd $3",
        program_path("bin/adminctl", program),
        limit,
        home->dir,
        frontds,
        NULL,
    };
    return process_run(said, LONG, words, NULL);
}

TEST_WITHIN(a_node_with_too_few_open_files_says_so_or_works, 120)
{
    struct home home CLOSED_BY(home_close);
    struct process said CLOSED_BY(process_release) = {0};
    home_open(&home);
    ck_assert_int_eq(up_with_files(&home, &said, "24", "1"), FAILED);
    ck_assert(process_complained(&said, "the limit of open files is too low: 24"));
    ck_assert_int_eq(up_with_files(&home, &said, "70", "8"), FAILED);
    ck_assert(process_complained(&said, "the limit of open files is too low: 70"));
    ck_assert_int_eq(up_with_files(&home, &said, "70", "1"), OK);
    ck_assert_int_eq(CTL(&home, &said, "stream", "ensure", "orders"), OK);
    ck_assert_int_eq(CTL(&home, &said, "down"), OK);
}

TEST_WITHIN(the_instance_of_the_gateway_may_be_given_as_a_word, 120)
{
    struct home home CLOSED_BY(home_close);
    struct process gateway CLOSED_BY(process_release) = {0};
    home_open(&home);
    start_frontd(&home, &gateway, "gateway", 0);
    ck_assert(WAIT_FOR(read_run(&home, "frontd-15.port") != 0, LONG));
}
