/* Nodes in folders that are copied, moved and edited, as people do. */
#include "tests/system/lib/ctl.h"
#include "tests/system/lib/home.h"
#include "tests/lib/files.h"

#include <fcntl.h>
#include <netinet/in.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

enum { LONG = 60 };

/* adminctl --dir DIR <words>, with two lines on standard input */
#define CTL(dir, said, ...)                                                                        \
    ctl_with((said), "one\ntwo\n", WORDS("--dir", (dir)), WORDS(__VA_ARGS__))

static void config_write(const char *dir, const char *daemon, const char *text)
{
    char path[400];
    (void) snprintf(path, sizeof(path), "%s/etc", dir);
    (void) mkdir(path, 0700); /* the folder may exist already */
    (void) snprintf(path, sizeof(path), "%s/etc/%s.conf", dir, daemon);
    test_write_text(path, text);
}

/* Write a configuration with absolute paths, as older versions did. */
static void config_write_absolute(const char *dir)
{
    static const char *const daemons[] = {"raftd", "logd", "routerd", "frontd"};
    char text[800];
    for (size_t i = 0; i < 4; i++) {
        (void) snprintf(text, sizeof(text), "run_dir = \"%s/run\";\ndata_dir = \"%s/data/%s\";\n",
                        dir, dir, daemons[i]);
        config_write(dir, daemons[i], text);
    }
}

static void check_copy(bool is_absolute)
{
    struct home home CLOSED_BY(home_close);
    struct home copy CLOSED_BY(home_close);
    struct process said CLOSED_BY(process_release) = {0};
    home_open(&home);
    home_open(&copy);
    if (is_absolute) {
        config_write_absolute(home.dir);
    }
    ck_assert_int_eq(CTL(home.dir, &said, "up", "-p", "0", "-D"), OK);
    ck_assert_int_eq(CTL(home.dir, &said, "stream", "ensure", "kept"), OK);
    ck_assert_int_eq(CTL(home.dir, &said, "pub", "kept"), OK);
    ck_assert_int_eq(CTL(home.dir, &said, "down"), OK);
    char from[300];
    (void) snprintf(from, sizeof(from), "%s/.", home.dir);
    const char *const words[] = {"/bin/cp", "-a", from, copy.dir, NULL};
    ck_assert_int_eq(process_run(&said, LONG, words, NULL), 0);

    ck_assert_int_eq(CTL(copy.dir, &said, "up", "-p", "0", "-D"), OK);
    ck_assert_int_eq(process_complained(&said, "written for another folder"), is_absolute);
    ck_assert_int_eq(CTL(copy.dir, &said, "pub", "kept"), OK);
    /* the original node can run at the same time as its copy */
    ck_assert_int_eq(CTL(home.dir, &said, "up", "-p", "0", "-D"), OK);
    ck_assert_int_eq(CTL(copy.dir, &said, "read", "kept"), OK);
    ck_assert_str_eq(buf_text(&said.out), "one\ntwo\none\ntwo\n");
    ck_assert_int_eq(CTL(home.dir, &said, "read", "kept"), OK);
    ck_assert_str_eq(buf_text(&said.out), "one\ntwo\n");
    ck_assert_int_eq(CTL(home.dir, &said, "down"), OK);
    ck_assert_int_eq(CTL(copy.dir, &said, "down"), OK);
}

TEST_WITHIN(a_copied_node_works_on_its_own_data, 120)
{
    check_copy(false);
}

TEST_WITHIN(a_copied_node_with_absolute_paths_works_on_its_own_data, 120)
{
    check_copy(true);
}

TEST_WITHIN(data_outside_of_a_copied_node_are_not_touched, 120)
{
    struct home home CLOSED_BY(home_close);
    struct process said CLOSED_BY(process_release) = {0};
    home_open(&home);
    config_write_absolute(home.dir);
    config_write(home.dir, "logd",
                 "run_dir = \"/nowhere/node/run\"; data_dir = \"/nowhere/disk/logd\";");
    ck_assert_int_eq(CTL(home.dir, &said, "up", "-p", "0", "-D"), USAGE);
    ck_assert(process_complained(&said, "etc/logd.conf"));
    ck_assert(process_complained(&said, "/nowhere/disk/logd"));
}

TEST_WITHIN(a_node_is_found_at_the_address_of_its_configuration, 120)
{
    static const struct {
        const char *configured;
        const char *shown;
    } addresses[] = {{"127.0.0.2", "127.0.0.2:"}, {"localhost", "127.0.0.1:"}};
    char text[100];
    struct home home CLOSED_BY(home_close);
    struct process said CLOSED_BY(process_release) = {0};
    home_open(&home);
    ck_assert_int_eq(CTL(home.dir, &said, "up", "-p", "0", "-D"), OK);
    ck_assert_int_eq(CTL(home.dir, &said, "down"), OK);
    for (size_t i = 0; i < 2; i++) {
        (void) snprintf(text, sizeof(text), "run_dir = \"$NODE_DIR/run\"; listen.address = \"%s\";",
                        addresses[i].configured);
        config_write(home.dir, "frontd", text);
        ck_assert_msg(CTL(home.dir, &said, "up", "-D") == OK, "%s", buf_text(&said.err));
        ck_assert(process_said(&said, addresses[i].shown));
        ck_assert_int_eq(CTL(home.dir, &said, "status"), OK);
        ck_assert(process_said(&said, addresses[i].shown));
        ck_assert_int_eq(CTL(home.dir, &said, "down"), OK);
    }
}

TEST_WITHIN(a_configuration_may_be_written_before_the_first_start, 120)
{
    char path[300];
    struct home home CLOSED_BY(home_close);
    struct process said CLOSED_BY(process_release) = {0};
    home_open(&home);
    config_write(home.dir, "raftd", "log_level = \"debug\";");
    ck_assert_msg(CTL(home.dir, &said, "up", "-p", "0", "-D") == OK, "%s", buf_text(&said.err));
    ck_assert_int_eq(CTL(home.dir, &said, "down"), OK);
    (void) snprintf(path, sizeof(path), "%s/data/raftd/journal", home.dir);
    ck_assert_int_eq(access(path, F_OK), 0);
}

/* A free port on the loopback interface. */
static unsigned port_free(void)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t size = sizeof(address);
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    ck_assert_int_eq(bind(fd, (const struct sockaddr *) &address, size), 0);
    ck_assert_int_eq(getsockname(fd, (struct sockaddr *) &address, &size), 0);
    (void) close(fd);
    return ntohs(address.sin_port);
}

TEST_WITHIN(a_node_comes_up_at_the_port_that_it_was_given_last, 120)
{
    char given[16];
    char address[32];
    char text[100];
    struct home home CLOSED_BY(home_close);
    struct process said CLOSED_BY(process_release) = {0};
    home_open(&home);
    (void) snprintf(given, sizeof(given), "%u", port_free());
    (void) snprintf(address, sizeof(address), "127.0.0.1:%s\n", given);
    ck_assert_msg(CTL(home.dir, &said, "up", "-D", "--port", given) == OK, "%s",
                  buf_text(&said.err));
    ck_assert_int_eq(CTL(home.dir, &said, "up", "--frontd", "2"), OK);
    ck_assert_int_eq(CTL(home.dir, &said, "down"), OK);
    ck_assert_msg(CTL(home.dir, &said, "up", "-D") == OK, "%s", buf_text(&said.err));
    ck_assert(process_said(&said, address));
    ck_assert_int_eq(CTL(home.dir, &said, "down"), OK);

    unsigned edited = port_free();
    (void) snprintf(text, sizeof(text), "run_dir = \"$NODE_DIR/run\"; listen.port = %u;", edited);
    (void) snprintf(address, sizeof(address), "127.0.0.1:%u\n", edited);
    config_write(home.dir, "frontd", text);
    ck_assert_msg(CTL(home.dir, &said, "up", "-D") == OK, "%s", buf_text(&said.err));
    ck_assert(process_said(&said, address));
    ck_assert_int_eq(CTL(home.dir, &said, "down"), OK);
}

TEST_WITHIN(data_may_lie_behind_a_symbolic_link, 120)
{
    char path[300];
    struct home home CLOSED_BY(home_close);
    struct process said CLOSED_BY(process_release) = {0};
    home_open(&home);
    (void) snprintf(path, sizeof(path), "%s/data", home.dir);
    ck_assert_int_eq(mkdir(path, 0700), 0);
    static const char *const daemons[] = {"logd", "raftd"};
    for (size_t i = 0; i < 2; i++) {
        (void) snprintf(path, sizeof(path), "%s/data/%s", home.dir, daemons[i]);
        ck_assert_int_eq(symlink(test_folder(), path), 0);
    }
    ck_assert_msg(CTL(home.dir, &said, "up", "-p", "0", "-D") == OK, "%s", buf_text(&said.err));
    ck_assert_int_eq(CTL(home.dir, &said, "stream", "ensure", "kept"), OK);
    ck_assert_int_eq(CTL(home.dir, &said, "pub", "kept"), OK);
    ck_assert_int_eq(CTL(home.dir, &said, "down"), OK);
    ck_assert_int_eq(CTL(home.dir, &said, "up", "-D"), OK);
    ck_assert_int_eq(CTL(home.dir, &said, "read", "kept"), OK);
    ck_assert_str_eq(buf_text(&said.out), "one\ntwo\n");
    ck_assert_int_eq(CTL(home.dir, &said, "down"), OK);
}

TEST_WITHIN(a_folder_that_cannot_be_used_is_refused_with_the_systems_own_words, 60)
{
    static const char *const daemons[] = {"bin/logd", "bin/raftd", "bin/frontd", "bin/routerd"};
    const char *folder = test_folder();
    char file[300];
    char run[400];
    char data[400];
    char program[4096];
    struct process said CLOSED_BY(process_release) = {0};
    (void) snprintf(file, sizeof(file), "%s/file", folder);
    ck_assert_int_eq(close(creat(file, 0600)), 0);
    for (size_t i = 0; i < 4; i++) {
        bool keeps_data = i < 2;
        (void) snprintf(run, sizeof(run), "run_dir=%s", keeps_data ? folder : file);
        (void) snprintf(data, sizeof(data), "data_dir=%s", file);
        const char *const words[] = {
            program_path(daemons[i], program), "--set", run, "--set", data, NULL};
        ck_assert_int_eq(process_run(&said, LONG, words, NULL), FAILED);
        ck_assert(process_complained(&said, "Not a directory"));
    }
    ck_assert_int_eq(CTL(file, &said, "up", "-D"), FAILED);
    ck_assert(process_complained(&said, "Not a directory"));
}

TEST_WITHIN(a_start_on_a_full_disk_leaves_no_empty_configuration, 120)
{
    static const char full[] = "trap '' XFSZ; ulimit -f 0; exec \"$0\" --dir \"$1\" up -p 0 -D";
    char program[4096];
    char path[300];
    struct home home CLOSED_BY(home_close);
    struct process said CLOSED_BY(process_release) = {0};
    home_open(&home);
    const char *const words[] = {"/bin/sh", "-c", full, program_path("bin/adminctl", program),
                                 home.dir,  NULL};
    ck_assert_int_ne(process_run(&said, LONG, words, NULL), OK);
    (void) snprintf(path, sizeof(path), "%s/etc/raftd.conf", home.dir);
    ck_assert_int_ne(access(path, F_OK), 0);
}

TEST(values_that_do_not_fit_together_are_found_in_the_file)
{
    static const struct {
        const char *text;
        const char *set;
        const char *problem;
    } cases[] = {
        {"run_dir = \"/run\";\nlisten.local = \"all:none\";", "listen.port=1",
         "frontd.conf:2: listen.local: must be"},
        {"listen.address = \"127.0.0.1\";", "listen.address=nowhere",
         "--set: listen.address: must be an IPv4 or IPv6 address"},
        {"run_dir = \"/run\";", "limits.record=32M", "frontd.conf: limits: must be"},
    };
    const char *folder = test_folder();
    char program[4096];
    char path[400];
    struct process said CLOSED_BY(process_release) = {0};
    (void) program_path("bin/frontd", program);
    (void) snprintf(path, sizeof(path), "%s/etc/frontd.conf", folder);
    for (size_t i = 0; i < 3; i++) {
        config_write(folder, "frontd", cases[i].text);
        const char *const words[] = {program, "--check-config", "--config", path,
                                     "--set", cases[i].set,     NULL};
        ck_assert_int_eq(process_run(&said, LONG, words, NULL), USAGE);
        ck_assert_msg(process_complained(&said, cases[i].problem), "%s", buf_text(&said.err));
    }
}

TEST(a_node_in_a_folder_without_permission_is_not_taken_for_stopped)
{
    static const char *const commands[] = {"status", "down", "up"};
    /* root could read any folder, so the commands run without root's privileges */
    static const char as_root[] = "exec setpriv --bounding-set=-all \"$0\" \"$@\"";
    const char *folder = test_folder();
    const char *script = geteuid() == 0 ? as_root : "exec \"$0\" \"$@\"";
    char program[4096];
    struct process said CLOSED_BY(process_release) = {0};
    (void) program_path("bin/adminctl", program);
    ck_assert_int_eq(chmod(folder, 0), 0);
    for (size_t i = 0; i < 3; i++) {
        const char *const words[] = {"/bin/sh", "-c",   script,      program,
                                     "--dir",   folder, commands[i], NULL};
        int code = process_run(&said, LONG, words, NULL);
        ck_assert_msg(code == DENIED, "%s: %d %s", commands[i], code, buf_text(&said.err));
        ck_assert(process_complained(&said, "Permission denied"));
    }
    ck_assert_int_eq(chmod(folder, 0700), 0);
}

/* As in a container that shares the folder with this machine: the pid in the file belongs to
 * another process. */
TEST(no_other_process_is_taken_for_the_node_of_another_container)
{
    struct home home CLOSED_BY(home_close);
    struct process said CLOSED_BY(process_release) = {0};
    struct process other = {0};
    char path[300];
    home_open(&home);
    (void) snprintf(path, sizeof(path), "%s/lock", home.dir);
    int lock = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    ck_assert_int_eq(flock(lock, LOCK_EX), 0);
    process_start(&other, (const char *const[]){"/bin/sleep", "60", NULL}, NULL);
    ck_assert_int_gt(dprintf(lock, "%d\n", (int) other.pid), 0);

    ck_assert_int_eq(CTL(home.dir, &said, "down"), CONFLICT);
    ck_assert(process_complained(&said, "another container"));
    ck_assert(!process_wait(&other, 0));

    process_release(&other);
    (void) close(lock);
}

TEST_WITHIN(a_node_runs_where_there_is_no_proc, 120)
{
#ifdef __SANITIZE_ADDRESS__
    return; /* the sanitizer itself needs /proc */
#endif
    static const char *const hide[] = {"/usr/bin/unshare",        "-rm", "/bin/sh", "-c",
                                       "mount -t tmpfs no /proc", NULL};
    struct home home;
    struct process said CLOSED_BY(process_release) = {0};
    char program[4096];
    if (process_run(&said, LONG, hide, NULL) != 0) {
        process_release(&said);
        return; /* this machine permits no namespaces */
    }
    home_open(&home);
    const char *const words[] = {"/usr/bin/unshare",
                                 "-rm",
                                 "/bin/sh",
                                 "-c",
                                 "mount -t tmpfs no /proc && exec \"$@\"",
                                 "sh",
                                 program_path("bin/adminctl", program),
                                 "--dir",
                                 home.dir,
                                 "up",
                                 "-p",
                                 "0",
                                 "-D",
                                 NULL};
    ck_assert_msg(process_run(&said, LONG, words, NULL) == OK, "%s", buf_text(&said.err));
    ck_assert_int_eq(CTL(home.dir, &said, "stream", "ensure", "kept"), OK);
    ck_assert_int_eq(CTL(home.dir, &said, "pub", "kept"), OK);
    ck_assert_int_eq(CTL(home.dir, &said, "down"), OK);
    home_close(&home);
}

TEST_WITHIN(a_node_in_the_background_keeps_no_lock_of_the_script_that_started_it, 120)
{
    static const char script[] = "exec 9> \"$1/script\"; flock 9; \"$2\" -d \"$1\" up -p 0 -D; "
                                 "exec 9>&-; flock -n \"$1/script\" true";
    struct home home CLOSED_BY(home_close);
    struct process said CLOSED_BY(process_release) = {0};
    char program[4096];
    home_open(&home);
    const char *const words[] = {
        "/bin/sh", "-ec", script, "sh", home.dir, program_path("bin/adminctl", program), NULL};
    ck_assert_msg(process_run(&said, LONG, words, NULL) == OK, "%s", buf_text(&said.err));
    ck_assert_int_eq(CTL(home.dir, &said, "down"), OK);
}

/* The command line that runs a program as the first process of a container, which uses the
 * machine's network. When unshare is killed, the program is asked to stop. */
#define CONTAINED(...)                                                                             \
    ((const char *const[]){"/usr/bin/unshare", "-rmpf", "--kill-child=TERM", "--mount-proc",       \
                           __VA_ARGS__, NULL})

static bool is_stopped(const struct home *home)
{
    char path[300];
    (void) snprintf(path, sizeof(path), "%s/lock", home->dir);
    int fd = open(path, O_RDWR | O_CLOEXEC);
    bool is_free = fd < 0 || flock(fd, LOCK_EX | LOCK_NB) == 0;
    (void) close(fd);
    return is_free;
}

TEST_WITHIN(containers_with_one_network_may_each_run_a_node, 120)
{
    struct home homes[2];
    struct process nodes[2] = {{0}};
    struct process said CLOSED_BY(process_release) = {0};
    char program[4096];
    (void) program_path("bin/adminctl", program);
    /* some machines permit no namespaces */
    size_t count = process_run(&said, LONG, CONTAINED("/bin/true"), NULL) == 0 ? 2 : 0;
    for (size_t i = 0; i < count; i++) {
        home_open(&homes[i]);
        process_start(&nodes[i], CONTAINED(program, "--dir", homes[i].dir, "up", "-p", "0"), NULL);
        ck_assert_msg(WAIT_FOR(CTL(homes[i].dir, &said, "stream", "ensure", "kept") == OK, LONG),
                      "%s", buf_text(&said.err));
    }
    for (size_t i = 0; i < count; i++) {
        process_release(&nodes[i]);
        ck_assert(WAIT_FOR(is_stopped(&homes[i]), LONG));
        home_close(&homes[i]);
    }
}

/* "$1" is the folder of the node. */
static void folder_shell(const struct home *home, const char *command)
{
    struct process said CLOSED_BY(process_release) = {0};
    const char *const words[] = {"/bin/sh", "-ec", command, "sh", home->dir, NULL};
    ck_assert_msg(process_run(&said, LONG, words, "") == OK, "%s", buf_text(&said.err));
}

/* Restore only raftd's data from an older copy. raftd must continue from that copy. */
TEST_WITHIN(a_catalogue_from_an_older_copy_deletes_and_mixes_nothing, 120)
{
    struct home home CLOSED_BY(home_close);
    struct process said CLOSED_BY(process_release) = {0};
    home_open(&home);
    ck_assert_int_eq(CTL(home.dir, &said, "up", "-p", "0", "-D"), OK);
    ck_assert_int_eq(CTL(home.dir, &said, "down"), OK);
    folder_shell(&home, "cp -a \"$1\"/data/raftd \"$1\"/older");
    ck_assert_int_eq(CTL(home.dir, &said, "up", "-D"), OK);
    ck_assert_int_eq(CTL(home.dir, &said, "stream", "ensure", "first"), OK);
    ck_assert_int_eq(CTL(home.dir, &said, "stream", "ensure", "second"), OK);
    ck_assert_int_eq(CTL(home.dir, &said, "pub", "second"), OK);
    ck_assert_int_eq(CTL(home.dir, &said, "down"), OK);
    folder_shell(&home, "cd \"$1\"/data; mv raftd ../newer; mv ../older raftd");
    ck_assert_int_eq(CTL(home.dir, &said, "up", "-D"), OK);
    ck_assert_int_eq(CTL(home.dir, &said, "stream", "ensure", "other"), OK);
    ck_assert_int_eq(CTL(home.dir, &said, "read", "other"), OK);
    ck_assert_str_eq(buf_text(&said.out), "");
    for (char text[] = "description=0"; text[12] < '5'; text[12]++) {
        ck_assert_int_eq(CTL(home.dir, &said, "stream", "set", "other", text), OK);
    }
    ck_assert_int_eq(CTL(home.dir, &said, "down"), OK);
    /* logd reads the whole journal once more */
    ck_assert_int_eq(CTL(home.dir, &said, "up", "-D"), OK);
    ck_assert_int_eq(CTL(home.dir, &said, "down"), OK);
    folder_shell(&home, "cd \"$1\"/data; rm -r raftd; mv ../newer raftd");
    ck_assert_int_eq(CTL(home.dir, &said, "up", "-D"), OK);
    ck_assert_int_eq(CTL(home.dir, &said, "read", "second"), OK);
    ck_assert_str_eq(buf_text(&said.out), "one\ntwo\n");
    ck_assert_int_eq(CTL(home.dir, &said, "down"), OK);
}

/* systemd-tmpfiles checks these locks before it removes old files in /tmp. */
TEST(cleaners_of_temporary_folders_see_that_a_node_runs)
{
    struct home home CLOSED_BY(home_close);
    struct process said CLOSED_BY(process_release) = {0};
    home_open(&home);
    ck_assert_int_eq(CTL(home.dir, &said, "up", "-p", "0", "-D"), OK);
    int folder = open(home.dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    ck_assert_int_lt(flock(folder, LOCK_EX | LOCK_NB), 0);
    ck_assert_int_eq(CTL(home.dir, &said, "down"), OK);
    ck_assert_int_eq(flock(folder, LOCK_EX | LOCK_NB), 0);
    (void) close(folder);
}
