/* verbs: finds commands, and the verbs of a noun ("adminctl stream ls"), among all rows. */
#ifndef ADMINCTL_BASE_VERBS_H
#define ADMINCTL_BASE_VERBS_H

#include "adminctl/base/command.h"

enum { VERBS_MAX = 64 };
struct verb {
    char name[32];
    const struct command *row;
    const char *heading; /* of the section of --help that begins with it; else NULL */
};

/* List the verbs of a noun, or with NULL the first words of all commands, in the order of --help.
 * A command without verbs gives itself. Returns their number. */
size_t verbs_list(const struct command *noun, struct verb verbs[VERBS_MAX]);
/* Print them with their summaries. */
void verbs_print(const struct command *noun);
/* Is `typed` this name, or what other programs call it? */
bool verbs_means(const char *typed, const char *name);
/* Returns NULL if none has this name or alias. */
const struct command *verbs_find(const struct command *noun, const char *name);
/* Run the command that argv[0] names, or its verb; options that all commands share may come before
 * the verb. Returns the exit code. Without a verb, or with an unknown one, lists the verbs. */
int verbs_run(const struct command *command, struct ctl *ctl, int argc, char **argv);

#endif
