/* Secrets must not be where others may look: core files, logs, arguments of processes. */
#include "tests/system/lib/ctl.h"

#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

enum { LONG = 60 };

/* Core files are only looked for if the kernel puts them into the folder of the process. */
static bool has_core_files(void)
{
    bool is_found = false;
#if !defined(__SANITIZE_ADDRESS__) && !defined(__SANITIZE_THREAD__) /* these write no core files */
    char pattern[16] = "";
    FILE *file = fopen("/proc/sys/kernel/core_pattern", "re");
    struct rlimit limit;
    is_found = file != NULL && fgets(pattern, sizeof(pattern), file) != NULL &&
               strncmp(pattern, "core", 4) == 0 && getrlimit(RLIMIT_CORE, &limit) == 0;
    limit.rlim_cur = limit.rlim_max;
    is_found = is_found && limit.rlim_cur != 0 && setrlimit(RLIMIT_CORE, &limit) == 0;
    if (file != NULL) {
        (void) fclose(file);
    }
#endif
    if (!is_found) {
        (void) printf("core files are not checked: this machine writes none into the folder\n");
    }
    return is_found;
}

/* Crash a daemon. Its core file must have its stack, but neither the token nor a key. */
static void check_core(struct node *node, enum node_daemon daemon)
{
    int status = 0;
    node_signal(node, daemon, SIGSEGV);
    ck_assert(node_wait_end(node, daemon, LONG, &status));
    ck_assert(WIFSIGNALED(status) && WTERMSIG(status) == SIGSEGV && WCOREDUMP(status));
    node_expect(node, "cd $D/cores; grep -qaF -e --instance core*", OK);
    node_expect(node, "cd $D/cores; [ \"$(grep -caF -f ../secrets core*)\" = 0 ]", OK);
    ck_assert(node_logged(node, daemon, "level=fatal event=\"crashed\" stack="));
    ck_assert(node_logged(node, daemon, " libc.so.6+0x"));
    node_expect(node, "rm $D/cores/core*; sed -i /crashed/d $D/log/*.log", OK);
}

TEST_WITHIN(secrets_are_in_no_core_file_log_or_argument, 120)
{
    char path[4096];
    struct node *node CLOSED_BY(node_down) = node_new();
    bool is_written = has_core_files();
    node_expect(node, "mkdir $D/cores", OK);
    ck_assert_int_eq(chdir(node_path(node, "cores", path)), 0);
    node_start_all(node);
    node_ensure(node, "orders");
    node_expect(
        node, "$A user add shop --role write > $D/string; cut -c 24-60 $D/string > $D/secrets", OK);
    node_expect(node,
                "for i in 1 2 3; do RAILGUN_SERVER=file:$D/string ${A%% *} pub orders x; done", OK);
    node_expect(node, "[ -z \"$(grep -rlaF -f $D/secrets $D/log $D/run $D/data)\" ]", OK);
    node_expect(node, "[ -z \"$(grep -laF -f $D/secrets /proc/[0-9]*/cmdline)\" ]", OK);
    if (is_written) {
        check_core(node, NODE_FRONTD);
    }
}
