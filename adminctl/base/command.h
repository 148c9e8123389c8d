/* command: each command is a row, from which come its parser, its --help, its completion and its
 * part of the manual page. Rows stand beside their code, in tables that the build collects:
 *
 *     const struct command NAME_commands[] = {..., {0}};
 *
 * The runner parses the options into the file's variables, checks --yes, and connects. Then it
 * calls `run`, or sends `request` and prints the answer. */
#ifndef ADMINCTL_BASE_COMMAND_H
#define ADMINCTL_BASE_COMMAND_H

#include "adminctl/base/ctl.h"
#include "adminctl/base/options.h"

/* For a list that continues at an offset of the stream in the first argument. */
struct command_page {
    const char *cursor; /* the field of the last item after which the next page begins */
    uint64_t after;
    uint64_t limit; /* of all pages */
};

struct command {
    /* "adminctl group ls [STREAM]": it gives the name, and the number of arguments. A noun with
 * verbs has a row without `help`: "adminctl group VERB ...". */
    const char *usage;
    const char *summary; /* for the list of commands */
    const char *help;
    const char *order; /* of a noun: these verbs are listed first */
    int arguments[2];  /* at least and at most, if `usage` does not say it before its options */

    const char *confirm; /* the help of --yes, which must then repeat the last argument */
    const struct option_spec *options;
    size_t option_count;
    size_t (*more_options)(struct option_spec *specs); /* returns how many it has added */
    const struct partitions_rule *partitions;          /* if it names a stream: partitions.h */
    /* Combinations in which an option would have no effect are refused. In `needs`, "lines:exec"
     * says that --lines needs --exec; in `excludes`, that they do not go together. Each side may
     * have alternatives with commas. "$2" is the second argument, and "json" is `-o json`. */
    const char *needs;
    const char *excludes;

    const char *what;                /* for "cannot <what>"; $1 is the first argument */
    int (*connect)(struct ctl *ctl); /* may be NULL: a request connects by itself */
    int (*run)(struct ctl *ctl);     /* returns the exit code */

    /* Instead of `run`: */
    const char *request; /* a field of Frame, then its fields: "dead_letters op=list stream=$1" */
    const char *part;    /* the message or list in the answer that is printed; NULL: the answer */
    const char *columns; /* see report_columns; NULL: `put` adds each object */
    void (*put)(struct output *out, const void *item, const void *answer);
    struct command_page *page;
};
#define OPTIONS(specs) .options = (specs), .option_count = OPTIONS_COUNT(specs)

/* All tables, then NULL. The build generates this list. */
extern const struct command *const command_tables[];

enum { COMMAND_OPTIONS_MAX = 128 };
/* Put all options of the command into `specs`, and return their number. */
size_t command_options(const struct command *self, struct option_spec specs[COMMAND_OPTIONS_MAX]);
/* Run the command with argv[1..]. Returns its exit code. */
int command_run(const struct command *self, struct ctl *ctl, int argc, char **argv);

#endif
