/* verbs: finds the verb of a command and runs it. Owns nothing. */
#include "adminctl/base/verbs.h"

#include <stdio.h>

#include "common/base/invariant.h"
#include "common/base/str.h"
#include "common/show/suggest.h"

/* These commands are listed first. A new one need not be added. */
static const char first_commands[] =
    "up down status top doctor debug cluster node store restore cert user namespace quota login "
    "auth stream pub read get put del keys consume pipe group push dlq dedup events es "
    "req reply bench explain fsck inspect help completion";

/* Word 1 of a usage is the command, and word 2 may be a verb. */
static struct span word_of(const struct command *row, int index)
{
    struct span rest = span_of(row->usage);
    while (index-- > 0) {
        (void) str_take(&rest, ' '); /* skipped */
    }
    return str_take(&rest, ' ');
}

/* Find the verb with this name, or add it. */
static struct verb *place_of(struct verb *verbs, size_t *count, struct span name)
{
    for (size_t i = 0; i < *count; i++) {
        if (span_is(name, verbs[i].name)) {
            return &verbs[i];
        }
    }
    INVARIANT(*count < VERBS_MAX);
    struct verb *verb = &verbs[(*count)++];
    (void) str_copy(verb->name, sizeof(verb->name), name); /* it fits */
    verb->row = NULL;
    return verb;
}

size_t verbs_list(const struct command *noun, struct verb verbs[VERBS_MAX])
{
    size_t count = 0;
    for (struct span rest = span_or_empty(noun != NULL ? noun->order : first_commands);
         rest.size != 0;) {
        (void) place_of(verbs, &count, str_take(&rest, ' ')); /* its row follows */
    }
    for (const struct command *const *table = command_tables; *table != NULL; table++) {
        for (const struct command *row = *table; row->usage != NULL; row++) {
            if (noun == NULL) { /* the row of a noun stands for those of its verbs */
                struct verb *verb = place_of(verbs, &count, word_of(row, 1));
                verb->row = verb->row == NULL || row->help == NULL ? row : verb->row;
            } else if (row->help != NULL && span_equal(word_of(row, 1), word_of(noun, 1))) {
                place_of(verbs, &count, word_of(row, row == noun ? 1 : 2))->row = row;
            }
        }
    }
    return count;
}

void verbs_print(const struct command *noun)
{
    struct verb verbs[VERBS_MAX];
    for (size_t i = 0, count = verbs_list(noun, verbs); i < count; i++) {
        INVARIANT(verbs[i].row != NULL); /* an order names only what exists */
        (void) printf("  %-10s %s\n", verbs[i].name, verbs[i].row->summary);
    }
}

const struct command *verbs_find(const struct command *noun, const char *name)
{
    struct verb verbs[VERBS_MAX];
    for (size_t i = 0, count = verbs_list(noun, verbs); i < count; i++) {
        if (strcmp(verbs[i].name, name) == 0) {
            return verbs[i].row;
        }
    }
    return NULL;
}

/* Returns the command to suggest after the unknown command `adminctl NAME TYPED`, or NULL. */
static const char *find_elsewhere(const char *name, const char *typed)
{
    static const char *const places[][3] = {
        {"cluster", "join", "up --join TOKEN"},    {"node", "join", "up --join TOKEN"},
        {"cluster", "add", "up --join TOKEN"},     {"node", "add", "up --join TOKEN"},
        {"cluster", "leave", "node remove NODE"},  {"node", "leave", "node remove NODE"},
        {"cluster", "remove", "node remove NODE"},
    };
    for (size_t i = 0; typed != NULL && i < sizeof(places) / sizeof(places[0]); i++) {
        if (strcmp(places[i][0], name) == 0 && strcmp(places[i][1], typed) == 0) {
            return places[i][2];
        }
    }
    return NULL;
}

static int refuse_verb(const char *name, const struct verb *verbs, size_t count, const char *typed)
{
    LOCAL_BUF(names);
    struct suggest suggest;
    const char *synonym = typed != NULL ? suggest_synonym(typed) : NULL;
    const char *elsewhere = find_elsewhere(name, typed);
    int result = CTL_USAGE;
    suggest_start(&suggest, span_or_empty(typed));
    for (size_t i = 0; i < count; i++) {
        buf_printf(&names, "%s%s", i > 0 ? ", " : "", verbs[i].name);
        suggest_try(&suggest, verbs[i].name);
        if (synonym != NULL && strcmp(synonym, verbs[i].name) == 0) {
            suggest = (struct suggest){.best = verbs[i].name};
        }
    }
    if (typed == NULL) {
        result = ctl_usage("%s: a verb is missing; choose one of: %s", name, buf_text(&names));
    } else if (elsewhere != NULL) {
        result = ctl_usage("unknown command '%s %s': use adminctl %s", name, typed, elsewhere);
    } else if (suggest.best != NULL) {
        result = ctl_usage("unknown command '%s %s': did you mean '%s %s'?", name, typed, name,
                           suggest.best);
    } else {
        result =
            ctl_usage("unknown command '%s %s'; choose one of: %s", name, typed, buf_text(&names));
    }
    return result;
}

int verbs_run(const struct command *command, struct ctl *ctl, int argc, char **argv)
{
    const char *name = ctl->noun = argv[0];
    if (command->help != NULL) {
        return command_run(command, ctl, argc, argv);
    }
    struct verb verbs[VERBS_MAX];
    size_t count = verbs_list(command, verbs);
    int exit_code = CTL_OK;
    int at = options_take_common(argc, argv, &exit_code);
    if (at < 0) {
        return exit_code;
    }
    const char *typed = at < argc ? argv[at] : NULL;
    if (typed != NULL && (strcmp(typed, "--help") == 0 || strcmp(typed, "-h") == 0)) {
        (void) printf("Usage: %s\n\n", command->usage);
        verbs_print(command);
        (void) printf("\nHelp of a verb: adminctl %s %s --help\n", name, verbs[0].name);
        return CTL_OK;
    }
    for (size_t i = 0; typed != NULL && i < count; i++) {
        if (strcmp(typed, verbs[i].name) == 0) {
            ctl_set_command(name, typed);
            ctl->verb = typed;
            return command_run(verbs[i].row, ctl, argc - at, argv + at);
        }
    }
    return refuse_verb(name, verbs, count, typed);
}
