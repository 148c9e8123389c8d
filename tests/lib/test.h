/* test: TEST(name) defines a test and registers it; a test cannot be forgotten. Names are
 * sentences. A test program is all files of one folder of tests/unit; it runs each test in a
 * process of its own (CK_FORK=no to debug). */
#ifndef TESTS_LIB_TEST_H
#define TESTS_LIB_TEST_H

#include <check.h>
#include <stdbool.h>
#include <stdint.h>

#include "tests/lib/manual_clock.h"

struct test_entry {
    const TTest *test;
    double timeout_s; /* 0: the default of 30 s, more under sanitizers and valgrind */
};

#define TEST_WITHIN(test_name, seconds)                                                            \
    static void test_name(int _i CK_ATTRIBUTE_UNUSED);                                             \
    static const TTest test_name##_ttest = {#test_name, test_name, __FILE__, __LINE__};            \
    static const struct test_entry test_name##_entry                                               \
        __attribute__((used, section("railgun_tests"))) = {&test_name##_ttest, seconds};           \
    static void test_name(int _i CK_ATTRIBUTE_UNUSED)

#define TEST(test_name) TEST_WITHIN(test_name, 0)

/* Define a test that gets a `struct KIND *KIND`. KIND_begin fills it, and KIND_end closes it. */
#define TEST_WITH(kind, test_name)                                                                 \
    static void test_name##_with(struct kind *kind);                                               \
    TEST(test_name)                                                                                \
    {                                                                                              \
        struct kind kind CLOSED_BY(kind##_end);                                                    \
        kind##_begin(&kind);                                                                       \
        test_name##_with(&kind);                                                                   \
    }                                                                                              \
    static void test_name##_with(struct kind *kind)

/* A folder may define these functions: test_begin runs before each test, test_end after each that
 * passed. */
void test_begin(void) __attribute__((weak));
void test_end(void) __attribute__((weak));

/* The test library Check sends a message to the parent process for each assertion that holds. So it
 * can say where a test crashed. In loops with many thousand rounds, these messages take most of the
 * time. So only the first hundred for each place are sent. */
#define _mark_point(file, line) /* NOLINT(bugprone-reserved-identifier,cert-dcl*) */               \
    __extension__({                                                                                \
        static _Thread_local unsigned assertions_told;                                             \
        if (assertions_told < 100) {                                                               \
            assertions_told++;                                                                     \
            (_mark_point)(file, line);                                                             \
        }                                                                                          \
    })

/* A helper that waits passes its result through this function: false means that its deadline has
 * passed. If that happens within the condition of a ck_assert or ck_assert_msg that then fails, the
 * failure is a timeout. The runner repeats no other failure. Returns its argument. */
bool test_in_time(bool is_in_time);

extern _Thread_local bool test_is_late;
void test_note_failure(void);
#undef ck_assert_msg
#define ck_assert_msg(fact, ...)                                                                   \
    (test_is_late = false, (fact))                                                                 \
        ? _mark_point(__FILE__, __LINE__)                                                          \
        : (test_note_failure(),                                                                    \
           _ck_assert_failed(__FILE__, __LINE__, "Assertion '" #fact "' failed", ##__VA_ARGS__))

/* Returns the seed for all random choices of a test: SEED from the environment, or else 1. */
uint64_t test_seed(void);

/* Call `close` for a variable at the end of its block, for the newest variable first:
 * `struct buf bytes CLOSED_BY(buf_release) = {0};`. `close` gets the address of the variable. */
#define CLOSED_BY(close) __attribute__((cleanup(close)))

/* Returns a unique path for a file or folder of this test, below the system's temporary folder. It
 * is removed with its content when the test ends. The harness owns the string. To keep the folders,
 * name an existing one in RAILGUN_TEST_KEEP. The test fails if a file *.log in it reports a crash. */
const char *test_folder(void);

/* Do not count leaks in this test. Some libraries leak memory after a failure: Berkeley DB when it
 * meets damage, and ZeroMQ when it ends in the middle of a message. */
void test_allow_leaks(void);

/* Say that this machine lacks what the test needs. The test then returns, and counts as skipped. */
void test_skip(const char *why);

/* Returns the factor for timeouts: above 1 if a sanitizer or valgrind slows everything down. */
double test_slowness(void);

#endif
