/* The configuration files in etc are those that the daemons print and accept. */
#include "tests/lib/test.h"

#include <stdio.h>
#include <stdlib.h>

#include "tests/system/lib/raftd_process.h"

TEST(the_configuration_in_etc_is_what_a_daemon_prints_and_reads)
{
    static const char *const daemons[] = {"raftd", "logd", "routerd", "frontd"};
    char program[1100];
    char command[2600];
    for (unsigned i = 0; i < sizeof(daemons) / sizeof(daemons[0]); i++) {
        raftd_process_program(daemons[i], program, sizeof(program));
        (void) snprintf(command, sizeof(command),
                        "'%s' --print-config | cmp - etc/%s.conf && "
                        "'%s' --check-config --config etc/%s.conf > /dev/null",
                        program, daemons[i], program, daemons[i]);
        ck_assert_msg(system(command) == 0, "etc/%s.conf", daemons[i]);
    }
}
