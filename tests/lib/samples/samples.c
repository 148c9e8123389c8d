/* Tests for runner_test.py. Each goes wrong in its own way, most of them only at the first attempt.
 * Each attempt adds its seed to the file that ATTEMPTS names. */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "tests/lib/test.h"

static bool is_repeated;

void test_begin(void)
{
    const char *path = getenv("ATTEMPTS");
    ck_assert(path != NULL);
    is_repeated = access(path, F_OK) == 0;
    FILE *file = fopen(path, "ae");
    ck_assert(file != NULL);
    (void) fprintf(file, "%llu\n", (unsigned long long) test_seed());
    (void) fclose(file);
}

static void log_once(const char *line)
{
    char path[256];
    (void) snprintf(path, sizeof(path), "%s/logd.log", test_folder());
    FILE *file = fopen(path, "we");
    ck_assert(file != NULL);
    (void) fputs(is_repeated ? "" : line, file);
    (void) fclose(file);
}

TEST(has_a_killed_daemon)
{
    log_once("level=warn event=\"daemon ended\" daemon=logd signal=9 ran_ms=5\n");
}

TEST(waits_in_vain)
{
    ck_assert(test_in_time(is_repeated));
}

TEST_WITHIN(hangs, 1)
{
    if (!is_repeated) {
        (void) pause();
    }
}

TEST(always_waits_in_vain)
{
    ck_assert(test_in_time(false));
}

TEST(asserts)
{
    ck_assert_msg(is_repeated, "Test timeout expired");
}

TEST(asserts_after_an_expected_silence)
{
    (void) test_in_time(false);
    ck_assert(is_repeated);
}

TEST(dies)
{
    if (!is_repeated) {
        (void) raise(SIGKILL);
    }
}

TEST(has_a_report_in_a_log)
{
    log_once("==7==ERROR: AddressSanitizer: heap-use-after-free\n");
}

TEST(waits_for_a_crashed_daemon)
{
    log_once("level=fatal event=\"crashed\"\n");
    ck_assert(test_in_time(is_repeated));
}
