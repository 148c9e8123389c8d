/* adminctl: main. Reads the options that all commands share, then finds the command and runs it. */
#include <signal.h>
#include <stdio.h>
#include <string.h>

#include "common/base/err.h"
#include "common/run/descriptors.h"

#include "adminctl/base/context.h"
#include "adminctl/base/ctl.h"
#include "adminctl/manual.h"
#include "adminctl/base/options.h"
#include "adminctl/records/guard.h"

static void print_help(const struct option_spec *specs, size_t spec_count)
{
    (void) printf("Usage: adminctl [OPTIONS] COMMAND ...\nEach command has --help.\n");
    verbs_print(NULL);
    (void) printf("\nOptions of all commands, allowed anywhere:\n");
    options_print(specs, spec_count);
    (void) printf("      --version, --help\n\n%s\n", manual_exit_codes);
}

/* Is `-o json` given? Also true if it comes after a wrong argument, so that the error is printed as
 * JSON. */
static bool wants_json(int argc, char **argv)
{
    for (int i = 1; i < argc && strcmp(argv[i], "--") != 0; i++) {
        bool is_apart = strcmp(argv[i], "-o") == 0 || strcmp(argv[i], "--output") == 0;
        if (strcmp(argv[i], "-ojson") == 0 || strcmp(argv[i], "--output=json") == 0 ||
            (is_apart && i + 1 < argc && strcmp(argv[i + 1], "json") == 0)) {
            return true;
        }
    }
    return false;
}

static int run(struct ctl *ctl, const struct option_spec *specs, size_t spec_count, int argc,
               char **argv)
{
    int result = CTL_OK;
    int at = options_take_common(argc, argv, &result);
    if (at < 0) {
        return result;
    }
    if (at == argc) {
        print_help(specs, spec_count);
        return CTL_USAGE;
    }
    if (strcmp(argv[at], "--help") == 0 || strcmp(argv[at], "-h") == 0 ||
        (strcmp(argv[at], "help") == 0 && at + 1 == argc)) {
        print_help(specs, spec_count);
        return CTL_OK;
    }
    if (strcmp(argv[at], "--version") == 0 || strcmp(argv[at], "version") == 0) {
        (void) printf("adminctl %s\n", RAILGUN_VERSION);
        return CTL_OK;
    }
    result = manual_run(ctl, argc - at, argv + at);
    rg_close(&ctl->client);
    return result;
}

int main(int argc, char **argv)
{
    struct ctl ctl = {.timeout_ms = 10000};
    const struct option_spec specs[] = {
        {"server", 's', OPTION_TEXT, &ctl.server, "HOST:PORT",
         "the node to connect to (default $RAILGUN_SERVER, else the context)"},
        {"context", 0, OPTION_TEXT, &context_option, "NAME",
         "the cluster (default $RAILGUN_CONTEXT, else see `context ls`)"},
        {"dir", 'd', OPTION_TEXT, &ctl.dir, "DIR", "the node that `adminctl up` runs in DIR"},
        {"output", 'o', OPTION_CHOICE, &ctl.format, "table|json",
         "output and errors for people (default) or for programs"},
        {"namespace", 'N', OPTION_TEXT, &ctl.namespace_, "NAME",
         "namespace of all names: streams, groups, topics (default \"default\")"},
        {"timeout", 0, OPTION_DURATION, &ctl.timeout_ms, "TIME",
         "how long to wait for a server's answer (default 10s)"},
    };
    if (argc == 1 && strcmp(argv[0], GUARD_NAME) == 0) {
        return guard_main();
    }
    descriptors_fill_standard();
    /* A write to a closed pipe must return an error, which is reported, and not end the program. */
    (void) signal(SIGPIPE, SIG_IGN);
    (void) signal(SIGXFSZ, SIG_IGN);
    ctl_errors_as(wants_json(argc, argv) ? OUTPUT_JSON : OUTPUT_TABLE);
    options_set_common(specs, OPTIONS_COUNT(specs));
    int result = run(&ctl, specs, OPTIONS_COUNT(specs), argc, argv);
    int lost = output_close();
    if (lost != 0) {
        int code = ctl_refuse(ERR_IO, "cannot write all of the output: %s", strerror(lost));
        return result == CTL_OK ? code : result;
    }
    return result;
}
