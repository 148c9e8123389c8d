/* manual: the help command, and the manual page, which is made from the texts of --help. */
#include "adminctl/manual.h"

#include <stdio.h>
#include <strings.h>

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/text.h"
#include "common/show/suggest.h"
#include "common/wire/message.h"

const char manual_exit_codes[] = "Exit codes: 0 ok, 1 failed, 2 usage, 3 not found, 4 conflict, "
                                 "5 unavailable, 6 denied";

/* The full command for a verb that was typed alone, or NULL. */
static const char *command_of_verb(const char *verb)
{
    static const char *const found[][2] = {
        {"sub", "es sub"},           {"ls", "stream ls"},          {"ensure", "stream ensure"},
        {"info", "stream info"},     {"set", "stream set"},        {"delete", "stream delete"},
        {"purge", "stream purge"},   {"pause", "group pause"},     {"resume", "group resume"},
        {"seek", "group seek"},      {"pending", "group pending"}, {"verify", "stream verify"},
        {"repair", "stream repair"},
    };
    for (size_t i = 0; i < sizeof(found) / sizeof(found[0]); i++) {
        if (strcmp(found[i][0], verb) == 0) {
            return found[i][1];
        }
    }
    return NULL;
}

static int refuse(const char *typed)
{
    const char *synonym = suggest_synonym(typed);
    const char *verb = command_of_verb(synonym != NULL ? synonym : typed);
    if (strcmp(typed, "restart") == 0) {
        return ctl_usage("unknown command 'restart': use `adminctl down`, then `adminctl up`; with "
                         "the package, `systemctl restart railgun.target`. In a cluster, begin "
                         "with `adminctl node drain NODE`");
    }
    if (text_is_among(span_of(typed), "kv bucket buckets table tables")) {
        return ctl_usage(
            "unknown command '%s': tables and buckets are streams, in `adminctl stream "
            "ls`; for their keys, use get, put, del and keys",
            typed);
    }
    struct suggest suggest;
    suggest_start(&suggest, span_of(typed));
    struct verb commands[VERBS_MAX];
    for (size_t i = 0, count = verbs_list(NULL, commands); i < count; i++) {
        suggest_try(&suggest, commands[i].name);
    }
    if (synonym != NULL && verbs_find(NULL, synonym) != NULL) {
        suggest.best = synonym;
    } else if (verb != NULL) {
        suggest.best = verb;
    } else if (strcmp(typed, "apply") == 0) {
        suggest.best = "stream ensure -f";
    } else if (strcasecmp(typed, "-v") == 0) {
        suggest.best = "--version";
    } else if (typed[0] == '-') {
        return options_refuse(typed);
    }
    return suggest.best != NULL
               ? ctl_usage("unknown command '%s': did you mean '%s'?", typed, suggest.best)
               : ctl_usage("unknown command '%s'", typed);
}

/* Run `adminctl NOUN VERB` with these further words. */
static int run_as(struct ctl *ctl, const char *noun, const char *verb, int count, char **words)
{
    char **all = MEM_NEW_ARRAY((size_t) count + 3, char *);
    all[0] = borrowed(noun);
    all[1] = borrowed(verb);
    memcpy(all + 2, words, (size_t) count * sizeof(*words));
    int result = verbs_run(verbs_find(NULL, noun), ctl, count + 2, all);
    mem_free(all);
    return result;
}

int manual_run(struct ctl *ctl, int argc, char **argv)
{
    const struct command *command = verbs_find(NULL, argv[0]);
    if (command != NULL) {
        return verbs_run(command, ctl, argc, argv);
    }
    if (strcmp(argv[0], "health") == 0) {
        return run_as(ctl, "cluster", "status", argc - 1, argv + 1);
    }
    if (!text_is_among(span_of(argv[0]), "acl acls")) {
        return refuse(argv[0]);
    }
    if (argc > 1 && argv[1][0] != '-' && !verbs_means(argv[1], "ls")) {
        return ctl_usage("unknown command '%s %s': `adminctl acl ls` lists the ACLs from Kafka's "
                         "tools. To change rights, use `adminctl user set NAME --rule RULE`",
                         argv[0], argv[1]);
    }
    int used = argc > 1 && argv[1][0] != '-' ? 2 : 1;
    return run_as(ctl, "user", "acls", argc - used, argv + used);
}

/* --- the manual page, in roff --- */

/* Append text with everything escaped that roff would interpret. */
static void append_text(struct buf *out, const char *text)
{
    bool at_start = true;
    for (; *text != 0; text++) {
        if (at_start && (*text == '.' || *text == '\'')) {
            buf_append_text(out, "\\&");
        }
        if (*text == '\\') {
            buf_append_text(out, "\\e");
        } else if (*text == '-') {
            buf_append_text(out, "\\-");
        } else if (*text == '\n') {
            buf_append_text(out, "\n.br\n");
        } else {
            buf_append_byte(out, (uint8_t) *text);
        }
        at_start = *text == '\n';
    }
    buf_append_byte(out, '\n');
}

static void append_options(struct buf *out, const struct option_spec *specs, size_t spec_count)
{
    for (size_t i = 0; i < spec_count; i++) {
        char left[96];
        size_t used = 0;
        if (specs[i].letter != 0) {
            used = (size_t) snprintf(left, sizeof(left), "-%c, ", specs[i].letter);
        }
        (void) snprintf(left + used, sizeof(left) - used, "--%s %s", specs[i].name,
                        or_empty(specs[i].value_name));
        buf_append_text(out, ".TP\n");
        append_text(out, left);
        append_text(out, specs[i].help);
    }
}

static void append_command(struct buf *out, const struct command *command)
{
    struct verb verbs[VERBS_MAX];
    struct option_spec specs[COMMAND_OPTIONS_MAX];
    for (size_t i = 0, count = verbs_list(command, verbs); i < count; i++) {
        buf_append_text(out, ".SS ");
        append_text(out, verbs[i].row->usage);
        append_text(out, verbs[i].row->help);
        append_options(out, specs, command_options(verbs[i].row, specs));
    }
}

static int print_page(void)
{
    size_t common_count = 0;
    const struct option_spec *common_specs = options_common(&common_count);
    LOCAL_BUF(page);
    buf_append_text(
        &page, ".TH ADMINCTL 1 \"\" \"Railgun " RAILGUN_VERSION
               "\" \"Railgun\"\n.SH NAME\nadminctl \\- operate Railgun: nodes, streams, consumer "
               "groups, topics\n.SH SYNOPSIS\n.B adminctl\n[OPTIONS] COMMAND ...\n.SH OPTIONS OF "
               "ALL COMMANDS\nThey can be given anywhere before \\-\\-.\n");
    append_options(&page, common_specs, common_count);
    buf_append_text(&page, ".SH COMMANDS\n");
    struct verb commands[VERBS_MAX];
    for (size_t i = 0, count = verbs_list(NULL, commands); i < count; i++) {
        append_command(&page, commands[i].row);
    }
    buf_append_text(&page, ".SH EXIT STATUS\n");
    append_text(&page, manual_exit_codes);
    buf_append_text(&page, ".SH ENVIRONMENT\n.TP\nRAILGUN_SERVER\nThe node to connect to if "
                           "no option names one.\n.TP\nRAILGUN_CONTEXT\nThe context to use if "
                           "RAILGUN_SERVER is not set either.\n");
    return output_write(buf_span(&page)) == ERR_IO ? CTL_FAILED : CTL_OK;
}

/* --- the list of commands, in Markdown --- */

static void append_row(struct buf *out, const struct command *row)
{
    const char *optional = strstr(row->usage, " [-");
    optional = optional != NULL ? optional : strstr(row->usage, " [options]");
    if (optional != NULL && strstr(optional, " | ls") != NULL) {
        optional = NULL; /* other forms follow */
    }
    buf_append_text(out, "| `");
    for (const char *at = row->usage + strlen("adminctl "); *at != '\0' && at != optional; at++) {
        buf_printf(out, "%s%c", *at == '|' ? "\\" : "", *at);
    }
    buf_printf(out, "` | %s |\n", row->summary);
}

static int print_list(void)
{
    struct verb commands[VERBS_MAX];
    struct verb verbs[VERBS_MAX];
    LOCAL_BUF(page);
    buf_append_text(&page, "# Commands\n\n<!-- `make fields` writes this page. -->\n\n"
                           "These are all commands of [adminctl](adminctl.md). "
                           "Add `--help` to one to see its options.\n");
    for (size_t i = 0, count = verbs_list(NULL, commands); i < count; i++) {
        if (commands[i].heading != NULL) {
            buf_printf(&page, "\n## %s\n\n| command | purpose |\n| --- | --- |\n",
                       commands[i].heading);
        }
        for (size_t j = 0, rows = verbs_list(commands[i].row, verbs); j < rows; j++) {
            append_row(&page, verbs[j].row);
        }
    }
    return output_write(buf_span(&page)) == ERR_IO ? CTL_FAILED : CTL_OK;
}

static bool given_man;
static bool given_markdown;
static const struct option_spec help_specs[] = {
    {"man", 0, OPTION_FLAG, &given_man, NULL, "print the manual page for man(1)"},
    {"markdown", 0, OPTION_FLAG, &given_markdown, NULL, "print a list of all commands"},
};

static int cmd_help(struct ctl *ctl)
{
    char words[3][32] = {"", "", "--help"};
    char *all[] = {words[0], words[1], words[2], NULL};

    if (given_man || given_markdown) {
        return given_man ? print_page() : print_list();
    }
    if (ctl->argument_count == 0) {
        return ctl_usage("help: give a command; adminctl --help lists them");
    }
    for (int i = 0; i < ctl->argument_count; i++) {
        (void) snprintf(words[i], sizeof(words[i]), "%s", ctl->arguments[i]);
    }
    if (ctl->argument_count == 1) {
        all[1] = words[2];
        all[2] = NULL;
    }
    return manual_run(ctl, ctl->argument_count + 1, all);
}

const struct command manual_commands[] = {
    {.usage = "adminctl help [COMMAND [VERB]] [--man]",
     .summary = "show the help of a command, or the manual page",
     .help = "Show the help of a command: the same as its --help.",
     OPTIONS(help_specs),
     .run = cmd_help},
    {0},
};
