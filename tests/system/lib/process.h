/* process: programs that a test runs, and their output. Children die with the test process
 * (PR_SET_PDEATHSIG), so start them on its main thread. Errors of this code itself fail the
 * test. */
#ifndef TESTS_SYSTEM_LIB_PROCESS_H
#define TESTS_SYSTEM_LIB_PROCESS_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "common/base/buf.h"
#include "tests/lib/test.h"

/* --- deadlines: every wait has one; slow builds get more time --- */

uint64_t now_ms(void); /* monotonic */
uint64_t now_ns(void);
/* Returns the monotonic time `seconds` from now. With sanitizers, it is later. */
uint64_t deadline_in(double seconds);
/* Wait a moment before checking a condition again. Returns false when the deadline has passed. */
bool deadline_turn(uint64_t deadline_ms);

/* Wait until `fact` is true, at most `seconds`. Returns whether it is true. */
#define WAIT_FOR(fact, seconds)                                                                    \
    ({                                                                                             \
        uint64_t wait_until_ms = deadline_in(seconds);                                             \
        bool wait_holds = (fact);                                                                  \
        while (!wait_holds && deadline_turn(wait_until_ms)) {                                      \
            wait_holds = (fact);                                                                   \
        }                                                                                          \
        test_in_time(wait_holds || (fact));                                                        \
    })

/* --- processes --- */

/* Wait for a child to end. Returns true with *ret_status as from waitpid, or false if it still
 * runs. */
bool child_wait(pid_t pid, uint64_t deadline_ms, int *ret_status);
/* "exit 3" or "signal 9", for messages. */
const char *child_status_text(int status, char out[32]);
/* The path of a program under test, such as build/debug/bin/frontd, written to `out` (4,096
 * bytes). */
const char *program_path(const char *name, char *out);

struct process {
    pid_t pid; /* 0: ended */
    int exit;  /* exit code, or 128 + signal */
    int out_fd;
    int err_fd;
    struct buf out; /* the output: complete after the end, partial after process_look */
    struct buf err;
};

/* Start `words` (ends with NULL; the first is the path) with `input` on its standard input (may be
 * NULL). Releases `self` first, so `self` may be zeroed or have an earlier result. */
void process_start(struct process *self, const char *const *words, const char *input);
/* Start a program and wait for its end. The test fails if it takes longer than `seconds`. Returns
 * the exit code. */
int process_run(struct process *self, double seconds, const char *const *words, const char *input);
/* Wait for the end. Returns true if the program has ended; then `exit`, `out` and `err` are set. */
bool process_wait(struct process *self, double seconds);
/* Read the output so far. */
void process_look(struct process *self);
/* Kill the program if it still runs, and free everything. Accepts zeroed memory. */
void process_release(struct process *self);
/* Does the output contain this text? */
bool process_said(struct process *self, const char *text);
bool process_complained(struct process *self, const char *text);
/* The daemons' deadlines do not grow with sanitizers. There, a command that has missed one counts
 * as a timeout of the test (test_in_time). */
bool process_exited_with(struct process *self, int code);

/* --- reading JSON, as far as tests need it --- */

/* Returns the number that follows "name" and a colon, or UINT64_MAX if there is none. If `after` is
 * not NULL, the text before the first occurrence of `after` is skipped. */
uint64_t json_number(const char *text, const char *after, const char *name);
/* Does "name":"value" occur? Spaces after the colon are allowed. */
bool json_has_text(const char *text, const char *name, const char *value);

#endif
