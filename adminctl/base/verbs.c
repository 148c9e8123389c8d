/* verbs: finds the verb of a command and runs it. Owns nothing. */
#include "adminctl/base/verbs.h"

#include <stdio.h>

#include "common/base/hint.h"
#include "common/base/invariant.h"
#include "common/base/str.h"
#include "common/base/text.h"
#include "common/show/suggest.h"

#include "adminctl/base/not_found.h"

/* The sections of --help. A command that is in none is listed at the end. */
static const char *const sections[][2] = {
    {"Streams and Kafka topics", "stream pub read timer dedup erasure events mirror"},
    {"Tables", "get put del keys"},
    {"Consumers", "consume group dlq pipe push"},
    {"AMQP's queues and exchanges", "queue binding policy amqp"},
    {"Ephemeral messages and requests", "es req reply"},
    {"Connecting", "context login auth"},
    {"Nodes and clusters", "up down cluster node store restore"},
    {"Users and limits", "user namespace quota cert"},
    {"Finding faults", "status top trace logs connection doctor debug explain fsck inspect"},
    {"Other commands", "bench help completion"},
};

/* A name, and what other programs call it. A real name comes before an alias. */
static const char *const noun_aliases[][2] = {
    {"stream", "streams str topic topics"},
    {"group", "groups consumer consumers"},
    {"context", "contexts ctx profile"},
    {"connection", "connections conn conns client clients"},
    {"namespace", "namespaces ns"},
    {"queue", "queues"},
    {"binding", "bindings"},
    {"policy", "policies"},
    {"node", "nodes server servers broker brokers"},
    {"user", "users"},
    {"quota", "quotas"},
    {"push", "pushes"},
    {"mirror", "mirrors"},
    {"timer", "timers schedule schedules"},
    {"es", "exchange exchanges"},
    {"logs", "log"},
    {"pub", "publish produce"},
    {"req", "request"},
    {NULL},
};
static const char *const verb_aliases[][2] = {
    {"ls", "list"},
    {"ensure", "create add new"},
    {"add", "create new save"},
    {"delete", "rm del remove"},
    {"remove", "rm del delete"},
    {"drop", "rm del delete remove"},
    {"revoke", "rm del delete remove"},
    {"cancel", "rm del delete remove"},
    {"close", "rm del delete kick kill"},
    {"info", "describe show status current"},
    {"show", "describe info"},
    {"status", "describe info show health"},
    {"set", "update edit alter"},
    {"use", "select switch"},
    {"pub", "publish"},
    {"sub", "subscribe"},
    {NULL},
};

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
    verb->heading = NULL;
    return verb;
}

static void place_all(struct verb *verbs, size_t *count, const char *names, const char *heading)
{
    for (struct span rest = span_or_empty(names); rest.size != 0; heading = NULL) {
        place_of(verbs, count, str_take(&rest, ' '))->heading = heading;
    }
}

size_t verbs_list(const struct command *noun, struct verb verbs[VERBS_MAX])
{
    size_t count = 0;
    for (size_t i = 0; noun == NULL && i < OPTIONS_COUNT(sections); i++) {
        place_all(verbs, &count, sections[i][1], sections[i][0]);
    }
    place_all(verbs, &count, noun != NULL ? noun->order : NULL, NULL);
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
        if (verbs[i].heading != NULL) {
            (void) printf("\n%s:\n", verbs[i].heading);
        }
        (void) printf("  %-10s %s\n", verbs[i].name, verbs[i].row->summary);
    }
}

static const struct command *find_exactly(const struct command *noun, const char *name)
{
    struct verb verbs[VERBS_MAX];
    for (size_t i = 0, count = verbs_list(noun, verbs); i < count; i++) {
        if (strcmp(verbs[i].name, name) == 0) {
            return verbs[i].row;
        }
    }
    return NULL;
}

bool verbs_means(const char *typed, const char *name)
{
    for (size_t i = 0; verb_aliases[i][0] != NULL; i++) {
        if (strcmp(verb_aliases[i][0], name) == 0 &&
            text_is_among(span_of(typed), verb_aliases[i][1])) {
            return true;
        }
    }
    return strcmp(typed, name) == 0;
}

const struct command *verbs_find(const struct command *noun, const char *name)
{
    const char *const(*aliases)[2] = noun != NULL ? verb_aliases : noun_aliases;
    const struct command *row = find_exactly(noun, name);
    for (size_t i = 0; row == NULL && aliases[i][0] != NULL; i++) {
        if (text_is_among(span_of(name), aliases[i][1])) {
            row = find_exactly(noun, aliases[i][0]);
        }
    }
    return row;
}

/* Returns the command to suggest after the unknown command `adminctl NAME TYPED`, or NULL. */
static const char *find_elsewhere(const char *name, const char *typed)
{
    static const char *const places[][3] = {
        {"cluster", "join", "up --join TOKEN"},
        {"node", "join", "up --join TOKEN"},
        {"cluster", "add", "up --join TOKEN"},
        {"node", "add", "up --join TOKEN"},
        {"cluster", "leave", "node remove NODE"},
        {"node", "leave", "node remove NODE"},
        {"cluster", "remove", "node remove NODE"},
        {"stream", "view", "read STREAM"},
        {"stream", "report", "stream ls"},
        {"stream", "apply", "stream ensure -f FILE"},
        {"group", "report", "group ls"},
        {"group", "lag", "group ls"},
        {"group", "reset", "group seek"},
        {"group", "next", "consume STREAM -g GROUP"},
        {"stream", "pub", "pub STREAM"},
        {"stream", "produce", "pub STREAM"},
        {"stream", "consume", "consume STREAM -g GROUP"},
        {"stream", "sub", "es sub MATCHER"},
        {"node", "info", "node ls"},
        {"node", "report", "node ls"},
        {"node", "status", "cluster status"},
        {"node", "check", "cluster status"},
        {"node", "start", "up"},
        {"node", "run", "up"},
        {"node", "stop", "down"},
        {"user", "info", "user ls"},
        {"namespace", "create", "-N NAME stream ensure STREAM"},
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
    suggest_start(&suggest, span_or_empty(typed));
    for (size_t i = 0; i < count; i++) {
        buf_printf(&names, "%s%s", i > 0 ? ", " : "", verbs[i].name);
        suggest_try(&suggest, verbs[i].name);
        if (synonym != NULL && strcmp(synonym, verbs[i].name) == 0) {
            suggest = (struct suggest){.best = verbs[i].name};
        }
    }
    if (typed == NULL) {
        return ctl_usage("%s: a verb is missing; choose one of: %s", name, buf_text(&names));
    }
    if (elsewhere != NULL) {
        return ctl_usage("unknown command '%s %s': use %s", name, typed,
                         HINT("adminctl %-s", elsewhere));
    }
    if (suggest.best != NULL) {
        return ctl_usage("unknown command '%s %s': did you mean '%s %s'?", name, typed, name,
                         suggest.best);
    }
    return ctl_usage("unknown command '%s %s'; choose one of: %s", name, typed, buf_text(&names));
}

/* A queue is a stream, so `adminctl queue purge` is `adminctl stream purge`. */
static bool is_verb_of_queue(const char *typed)
{
    return typed != NULL && (verbs_means(typed, "purge") || verbs_means(typed, "info") ||
                             verbs_means(typed, "delete"));
}

int verbs_run(const struct command *command, struct ctl *ctl, int argc, char **argv)
{
    static char name[32];
    static char verb[32];
    (void) str_copy(name, sizeof(name), word_of(command, 1)); /* it fits */
    ctl->noun = name;
    ctl_set_command(name, NULL);
    if (command->help != NULL) {
        not_found_watch(ctl, command);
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
    bool is_plural = str_ends_with(argv[0], "s") && strcmp(argv[0], name) != 0;
    if (is_plural && (typed == NULL || typed[0] == '-')) { /* "adminctl streams -A" */
        typed = "ls";
        at--;
    }
    const struct command *row = typed != NULL ? verbs_find(command, typed) : NULL;
    if (row == NULL && strcmp(name, "queue") == 0 && is_verb_of_queue(typed)) {
        (void) str_copy(name, sizeof(name), span_of("stream")); /* it fits */
        row = verbs_find(verbs_find(NULL, name), typed);
    }
    if (row == NULL) {
        return refuse_verb(name, verbs, count, typed);
    }
    (void) str_copy(verb, sizeof(verb), word_of(row, 2)); /* it fits */
    ctl->verb = verb;
    ctl_set_command(name, verb);
    not_found_watch(ctl, row);
    exit_code = command_run(row, ctl, argc - at, argv + at);
    if (exit_code == CTL_OK && strcmp(verb, "ls") == 0) {
        not_found_note_namespace();
    }
    return exit_code;
}
