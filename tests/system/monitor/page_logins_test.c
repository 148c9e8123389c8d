/* The dashboard in a browser: logins with an issuer, changes of rights, and a node's death. */
/* @rooms frontd/http/dashboard frontd/login */
#include "tests/lib/test.h"
#include "tests/system/lib/process.h"

#include <stdio.h>

TEST_WITHIN(people_log_in_to_the_dashboard_in_a_browser, 750)
{
    char build[4096];
    struct process said CLOSED_BY(process_release) = {0};
    const char *const words[] = {
        "/usr/bin/env",           "python3", "-B", "tests/system/monitor/page_logins.py",
        program_path(".", build), NULL};
    int code = process_run(&said, 700, words, NULL);
    (void) fprintf(stderr, "%s%s", buf_text(&said.out), buf_text(&said.err));
    ck_assert(test_in_time(!process_complained(&said, "\nTimeoutError: ")));
    ck_assert_int_eq(code, 0);
}
