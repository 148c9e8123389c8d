/* verbs: finds the verb of a command and runs it. Owns nothing. */
#include "adminctl/base/verbs.h"

#include <stdio.h>
#include <string.h>

#include "common/base/buf.h"

#include "adminctl/base/options.h"
#include "common/show/suggest.h"

static void print_help(const char *name, const struct verb *verbs, size_t count)
{
    (void) printf("Usage: adminctl %s VERB ...\n\n", name);
    for (size_t i = 0; i < count; i++) {
        (void) printf("  %-10s %s\n", verbs[i].name, verbs[i].summary);
    }
    (void) printf("\nHelp of a verb: adminctl %s %s --help\n", name, verbs[0].name);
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

int verbs_run(const char *name, const struct verb *verbs, size_t count, struct ctl *ctl, int argc,
              char **argv)
{
    int exit_code = CTL_OK;
    for (size_t i = 0; options_is_visited() && i < count; i++) {
        char verb[32];
        char *words[] = {verb, NULL};
        (void) snprintf(verb, sizeof(verb), "%s", verbs[i].name);
        (void) verbs[i].run(ctl, 1, words); /* calls the visitor */
    }
    if (options_is_visited()) {
        return CTL_OK;
    }
    int at = options_take_common(argc, argv, &exit_code);
    if (at < 0) {
        return exit_code;
    }
    const char *typed = at < argc ? argv[at] : NULL;
    if (typed != NULL && (strcmp(typed, "--help") == 0 || strcmp(typed, "-h") == 0)) {
        print_help(name, verbs, count);
        return CTL_OK;
    }
    for (size_t i = 0; typed != NULL && i < count; i++) {
        if (strcmp(typed, verbs[i].name) == 0) {
            ctl_set_command(name, typed);
            return verbs[i].run(ctl, argc - at, argv + at);
        }
    }
    return refuse_verb(name, verbs, count, typed);
}
