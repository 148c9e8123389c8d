/* ctl: see the header. */
#include "tests/system/lib/ctl.h"

enum { LONG = 60, WORDS_MAX = 48 };

int ctl_with(struct process *said, const char *input, const char *const *options,
             const char *const *words)
{
    char program[4096];
    const char *all[WORDS_MAX] = {program_path("bin/adminctl", program)};
    for (size_t count = 1; *options != NULL || *words != NULL; count++) {
        ck_assert_uint_lt(count, WORDS_MAX - 1);
        all[count] = *options != NULL ? *options++ : *words++;
    }
    return process_run(said, LONG, all, input);
}

int ctl_run(struct process *said, const char *input, const char *const *words)
{
    return ctl_with(said, input, WORDS(NULL), words);
}

void node_expect(const struct node *node, const char *script, int code)
{
    struct process said CLOSED_BY(process_release) = {0};
    int result = node_shell(node, &said, script);
    ck_assert_msg(process_exited_with(&said, code), "exit code %d: %s\n%s%s", result, script,
                  buf_text(&said.out), buf_text(&said.err));
}
