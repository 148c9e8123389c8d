/* options: parses the arguments of a command by a table, which also makes its --help, its shell
 * completion and its part of the manual page.
 * Options may stand anywhere before "--": --name VALUE, --name=VALUE, -n VALUE, -nVALUE. Flags of
 * one letter may be joined. An option that takes one value is refused if it gets two,
 * unless the first stands before the command's name. */
#ifndef ADMINCTL_BASE_OPTIONS_H
#define ADMINCTL_BASE_OPTIONS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/span.h"

enum option_type {
    OPTION_FLAG,     /* bool */
    OPTION_TEXT,     /* const char * (borrowed from argv) */
    OPTION_NUMBER,   /* uint64_t: 5000, 10k, 1M; never UINT64_MAX, which can mean "not given" */
    OPTION_SIZE,     /* uint64_t, in bytes: 64k, 8M */
    OPTION_DURATION, /* uint64_t, in milliseconds: 250ms, 5s; see options_duration */
    OPTION_TEXTS,    /* struct option_texts: the option may be repeated */
    OPTION_CHOICE,   /* unsigned: index in the words of value_name, "table|json" */
};

enum { OPTION_TEXTS_MAX = 1024 };
struct option_texts {
    const char *values[OPTION_TEXTS_MAX]; /* borrowed from argv */
    size_t count;
};

struct option_spec {
    const char *name; /* for example "count" */
    char letter;      /* the short option, such as 'n', or 0 */
    enum option_type type;
    void *target;           /* holds the default, and keeps it if the option is not given */
    const char *value_name; /* for --help: "N"; NULL for flags; "[BOOL]": true if left out */
    const char *help;
};

struct command_help {
    const char *usage;   /* "adminctl pub STREAM [--file F]" */
    const char *summary; /* the help text: one or more lines */
};

enum { OPTIONS_ARGUMENTS_MAX = 64 };
struct options_result {
    /* words that are no options, or come after "--" */
    const char *arguments[OPTIONS_ARGUMENTS_MAX];
    int count;
    int exit_code; /* the exit code if there is no command to run */
};

/* Parse argv[1..]. Returns false after printing --help (exit code CTL_OK) or reporting wrong
 * arguments (CTL_USAGE). */
bool options_read(const struct command_help *help, const struct option_spec *specs,
                  size_t spec_count, int argc, char **argv, int arguments_min, int arguments_max,
                  struct options_result *ret_result);

/* Was the option with this long name given? */
bool options_has(struct span name);
/* Its last value; NULL if it has none. */
const char *options_value(struct span name);

/* Parse a duration. Only 0 may lack a unit: some people mean seconds, and others milliseconds.
 * Returns 0 or ERR_BAD_FORMAT. */
int options_duration(struct span text, uint64_t *ret_ms);

#define OPTIONS_COUNT(specs) (sizeof(specs) / sizeof((specs)[0]))

/* Print one line for each option, as in --help. */
void options_print(const struct option_spec *specs, size_t spec_count);

/* Set the options that all commands share. Borrowed for the rest of the process. */
void options_set_common(const struct option_spec *specs, size_t spec_count);
const struct option_spec *options_common(size_t *ret_count);
/* Print that no command has this option, and suggest a similar one. Returns CTL_USAGE. */
int options_refuse(const char *word);
/* Parse the common options from argv[1] on, up to the first other word. Returns its index (argc if
 * there is none), or -1 with *ret_exit set. */
int options_take_common(int argc, char **argv, int *ret_exit);

/* Find the option for `word`: "--name", "--name=VALUE", "-n" or "-nVALUE", among the given and the
 * common ones. Returns NULL if there is none. *ret_has_value: the word contains the value. */
const struct option_spec *options_find(const struct option_spec *specs, size_t spec_count,
                                       const char *word, bool *ret_has_value);

#endif
