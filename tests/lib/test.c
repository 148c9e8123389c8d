/* test: the main function of every test program. Zero tests, or an unknown filter, is a failure. */
#include "tests/lib/test.h"

#include "common/base/mem.h"
#include "tests/lib/crashes.h"

#include <ftw.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

extern const struct test_entry __start_railgun_tests[];
extern const struct test_entry __stop_railgun_tests[];

enum { TEST_SECONDS_DEFAULT = 30, TEST_FOLDERS_MAX = 64 };

static char test_root[64];

/* What the processes of the running test have found. They share this memory with their parent. */
static struct findings {
    bool has_timed_out;
    bool has_failed;  /* an assertion that is no timeout */
    bool has_crashed; /* a daemon */
} * findings;

_Thread_local bool test_is_late;

bool test_in_time(bool is_in_time)
{
    test_is_late = !is_in_time;
    return is_in_time;
}

void test_note_failure(void)
{
    *(test_is_late ? &findings->has_timed_out : &findings->has_failed) = true;
}

uint64_t test_seed(void)
{
    const char *given = getenv("SEED");
    return given != NULL && given[0] != '\0' ? strtoull(given, NULL, 10) : 1;
}

/* The sanitizer calls this function at the start. An allocation that is too large must return NULL
 * instead of ending the process. */
const char *__asan_default_options(void);
const char *__asan_default_options(void)
{
    return "allocator_may_return_null=1";
}

static int remove_one(const char *path, const struct stat *info, int type, struct FTW *walk)
{
    const char *suffix = strrchr(path, '.');
    (void) walk;
    if (type == FTW_F && S_ISREG(info->st_mode) && suffix != NULL && strcmp(suffix, ".log") == 0 &&
        crashes_print(path)) {
        findings->has_crashed = true;
    }
    (void) remove(path); /* it may be a mounted disk */
    return 0;
}

static int leaks_are_allowed;

void test_allow_leaks(void)
{
    leaks_are_allowed = 1;
}

/* The leak sanitizer calls this function at the end of each process, and so of each test. */
int __lsan_is_turned_off(void);
int __lsan_is_turned_off(void)
{
    return leaks_are_allowed;
}

double test_slowness(void)
{
#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
    return 4;
#else
    return getenv("RAILGUN_TEST_SLOW") != NULL ? 10 : 1;
#endif
}

/* The folders of this test's process. It removes them itself, because only it sees the disks that
 * it has mounted. The parent removes the folders of a test that has failed. */
static char test_folders[TEST_FOLDERS_MAX][128];
static int test_folder_count;
static pid_t test_pid;

static void remove_folders(void)
{
    /* child processes must not remove the folders */
    for (int i = 0; i < test_folder_count && getpid() == test_pid; i++) {
        (void) nftw(test_folders[i], remove_one, 16, FTW_DEPTH | FTW_PHYS);
    }
}

const char *test_folder(void)
{
    static char path[128];
    const char *keep = getenv("RAILGUN_TEST_KEEP");
    (void) snprintf(path, sizeof(path), "%s/XXXXXX", keep != NULL ? keep : test_root);
    ck_assert_ptr_nonnull(mkdtemp(path));
    if (keep != NULL) {
        return path;
    }
    if (test_pid != getpid()) {
        test_pid = getpid();
        test_folder_count = 0;
        (void) atexit(remove_folders);
    }
    if (test_folder_count < TEST_FOLDERS_MAX) {
        (void) snprintf(test_folders[test_folder_count++], sizeof(path), "%s", path);
    }
    return path;
}

static const char *running_test = "";

void test_skip(const char *why)
{
    (void) printf("skipped %s: %s\n", running_test, why);
    (void) fflush(stdout);
}

static double now_seconds(void)
{
    struct timespec now;
    (void) clock_gettime(CLOCK_MONOTONIC, &now);
    return (double) now.tv_sec + (double) now.tv_nsec / 1e9;
}

static double seconds_of(const struct test_entry *entry)
{
    return entry->timeout_s > 0 ? entry->timeout_s : TEST_SECONDS_DEFAULT;
}

/* Runs one test in a process of its own, and prints the result. Returns whether it passed. */
static bool run_one(const struct test_entry *entry)
{
    const char *name = running_test = entry->test->name;
    const char *parent = getenv("TEST_DIR");
    (void) snprintf(test_root, sizeof(test_root), "%s/rgt-XXXXXX",
                    parent != NULL ? parent : "/tmp");
    if (mkdtemp(test_root) == NULL) {
        perror("mkdtemp");
        return false;
    }
    (void) setenv("XDG_STATE_HOME", test_root, 1); /* for the notes of `adminctl up` */
    *findings = (struct findings){0};
    TCase *tcase = tcase_create(name);
    /* Allow twice the given time, because a busy machine may be several times slower than ours. The
     * timeout only has to stop tests that hang. */
    tcase_set_timeout(tcase, 2 * seconds_of(entry) * test_slowness());
    tcase_add_checked_fixture(tcase, test_begin, test_end);
    tcase_add_test(tcase, entry->test);
    Suite *suite = suite_create(name);
    suite_add_tcase(suite, tcase);
    SRunner *runner = srunner_create(suite);
    double start = now_seconds();
    (void) fflush(stdout);
    srunner_run(runner, name, name, CK_SILENT);
    bool has_passed = srunner_ntests_run(runner) == 1 && srunner_ntests_failed(runner) == 0;
    bool is_timeout = false;
    TestResult **failures = srunner_failures(runner);
    for (int i = 0; i < srunner_ntests_failed(runner); i++) {
        (void) printf("%s:%d:%c:%s: %s\n", tr_lfile(failures[i]), tr_lno(failures[i]),
                      tr_rtype(failures[i]) == CK_FAILURE ? 'F' : 'E', name, tr_msg(failures[i]));
        is_timeout = tr_rtype(failures[i]) == CK_FAILURE
                         ? findings->has_timed_out
                         : strcmp(tr_msg(failures[i]), "Test timeout expired") == 0;
    }
    mem_free(failures);
    srunner_free(runner);
    (void) nftw(test_root, remove_one, 16, FTW_DEPTH | FTW_PHYS);
    if (findings->has_crashed) {
        (void) printf("%s:%d:E:%s: a daemon has crashed\n", entry->test->file, entry->test->line,
                      name);
    }
    has_passed = has_passed && !findings->has_crashed;
    is_timeout = is_timeout && !findings->has_crashed && !findings->has_failed;
    (void) printf("%s %s %.2f s%s\n", has_passed ? "ok" : "FAILED", name, now_seconds() - start,
                  is_timeout ? " (timeout)" : "");
    return has_passed;
}

/* An argument chooses the tests whose names contain it; "=NAME" chooses exactly one. */
static bool is_chosen(const char *name, int argc, char **argv)
{
    for (int i = 1; i < argc; i++) {
        if (argv[i][0] == '=' ? strcmp(name, argv[i] + 1) == 0 : strstr(name, argv[i]) != NULL) {
            return true;
        }
    }
    return argc == 1;
}

int main(int argc, char **argv)
{
    const struct test_entry *entry = __start_railgun_tests;
    if (argc == 2 && strcmp(argv[1], "--list") == 0) {
        for (; entry < __stop_railgun_tests; entry++) {
            (void) printf("%s %s %.0f\n", entry->test->name, entry->test->file, seconds_of(entry));
        }
        return 0;
    }
    findings =
        mmap(NULL, sizeof(*findings), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (findings == MAP_FAILED) {
        perror("mmap");
        return 1;
    }
    int count = 0, passed = 0;
    for (; entry < __stop_railgun_tests; entry++) {
        if (is_chosen(entry->test->name, argc, argv)) {
            count++;
            passed += run_one(entry);
        }
    }
    if (count == 0) {
        (void) fprintf(stderr, "%s: no test matches '%s'\n", argv[0], argc > 1 ? argv[1] : "");
        return 1;
    }
    (void) printf("%d passed, %d failed\n", passed, count - passed);
    return passed == count ? 0 : 1;
}
