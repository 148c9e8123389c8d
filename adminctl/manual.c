/* manual: the table of commands, the help command, and the manual page, which is made from the
 * texts of --help. */
#include "adminctl/manual.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "common/base/buf.h"
#include "common/base/err.h"

#include "adminctl/base/ctl.h"
#include "adminctl/base/namespaces.h"
#include "common/show/suggest.h"

static const struct manual_command commands[] = {
    {"up", cmd_up, "start a node on this machine"},
    {"down", cmd_down, "stop a node"},
    {"status", cmd_status, "show the daemons of a node: state, pid, memory, counters"},
    {"top", cmd_top, "show the busiest streams and groups, live"},
    {"doctor", cmd_doctor, "show what is wrong on this machine, and what to do"},
    {"debug", cmd_debug, "collect status, configuration and logs for others who help"},
    {"cluster", cmd_cluster, "show the nodes of a cluster; invite others"},
    {"node", cmd_node, "list and remove nodes of a cluster"},
    {"store", cmd_store, "keep old records in an object store: its address, state and test"},
    {"restore", cmd_restore, "make all streams again from the object store"},
    {"cert", cmd_cert, "list and change the certificate authorities for TLS"},
    {"user", cmd_user, "add, list and delete users and their tokens"},
    {"namespace", cmd_namespace, "list the namespaces"},
    {"quota", cmd_quota, "limit what may be used in a namespace"},
    {"login", cmd_login, "keep a connection string for all later commands"},
    {"auth", cmd_auth, "show who you are, and what you may do"},
    {"stream", cmd_stream, "create, list, change and delete streams"},
    {"pub", cmd_pub, "publish a text, the lines of a file or of standard input"},
    {"read", cmd_read, "print the records of a stream in order, without a group"},
    {"get", cmd_get, "print the newest record of a key"},
    {"consume", cmd_consume, "consume messages as a member of a group"},
    {"pipe", cmd_pipe, "consume from one stream and publish to another, exactly once"},
    {"group", cmd_group, "create, list and control consumer groups"},
    {"push", cmd_push, "post the records of a stream to a URL"},
    {"dlq", cmd_dlq, "list, show, replay and drop the dead letters of a group"},
    {"dedup", cmd_dedup, "show and forget the message IDs that a stream remembers"},
    {"events", cmd_events, "print events of streams and groups"},
    {"es", cmd_es, "publish and subscribe to ephemeral messages; manage exchanges"},
    {"req", cmd_req, "send a request and print the replies"},
    {"reply", cmd_reply, "answer requests with a command, a text, or an echo"},
    {"bench", cmd_bench, "measure publishing, consuming, reading, ephemeral messages, requests"},
    {"explain", cmd_explain, "explain an error code and what to do"},
    {"fsck", cmd_fsck, "check the data of a stopped node"},
    {"inspect", cmd_inspect, "show a journal file of a data directory"},
    {"help", cmd_help, "show the help of a command, or the manual page"},
    {"completion", cmd_completion, "print the completion script for bash or zsh"},
};
enum { COMMAND_COUNT = sizeof(commands) / sizeof(commands[0]) };

static const struct option_spec *common_specs;
static size_t common_count;

const char manual_exit_codes[] = "Exit codes: 0 ok, 1 failed, 2 usage, 3 not found, 4 conflict, "
                                 "5 unavailable, 6 denied";

void manual_set_common(const struct option_spec *specs, size_t spec_count)
{
    common_specs = specs;
    common_count = spec_count;
}

const struct manual_command *manual_command_at(size_t index)
{
    return index < COMMAND_COUNT ? &commands[index] : NULL;
}

const struct manual_command *manual_command_find(const char *name)
{
    for (size_t i = 0; i < COMMAND_COUNT; i++) {
        if (strcmp(commands[i].name, name) == 0) {
            return &commands[i];
        }
    }
    return NULL;
}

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

int manual_refuse(const char *typed)
{
    const char *synonym = suggest_synonym(typed);
    const char *verb = command_of_verb(synonym != NULL ? synonym : typed);
    struct suggest suggest;
    suggest_start(&suggest, span_of(typed));
    const struct manual_command *command = NULL;
    for (size_t i = 0; (command = manual_command_at(i)) != NULL; i++) {
        suggest_try(&suggest, command->name);
    }
    if (synonym != NULL && manual_command_find(synonym) != NULL) {
        suggest.best = synonym;
    } else if (verb != NULL) {
        suggest.best = verb;
    } else if (strcmp(typed, "version") == 0 || strcasecmp(typed, "-v") == 0) {
        suggest.best = "--version";
    } else if (typed[0] == '-') {
        return options_refuse(typed);
    }
    return suggest.best != NULL
               ? ctl_usage("unknown command '%s': did you mean '%s'?", typed, suggest.best)
               : ctl_usage("unknown command '%s'", typed);
}

const struct option_spec *manual_common(size_t *ret_count)
{
    *ret_count = common_count;
    return common_specs;
}

void manual_visit(struct ctl *ctl, const struct manual_command *command, options_visit_fn *visit,
                  void *ud)
{
    char name[32];
    char *words[] = {name, NULL};
    (void) snprintf(name, sizeof(name), "%s", command->name);
    options_visit(visit, ud);
    (void) command->run(ctl, 1, words); /* only calls the visitor */
    options_visit(NULL, NULL);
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
            buf_append_text(out, "\n.br");
            buf_append_byte(out, '\n');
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
                        specs[i].value_name != NULL ? specs[i].value_name : "");
        buf_append_text(out, ".TP\n");
        append_text(out, left);
        append_text(out, specs[i].help);
    }
}

static void append_command(void *ud, const char *name, const struct command_help *help,
                           const struct option_spec *specs, size_t spec_count)
{
    struct buf *out = ud;
    (void) name;
    buf_append_text(out, ".SS ");
    append_text(out, help->usage);
    append_text(out, help->summary);
    append_options(out, specs, spec_count);
}

static int print_page(struct ctl *ctl)
{
    LOCAL_BUF(page);
    buf_append_text(
        &page, ".TH ADMINCTL 1 \"\" \"Railgun " RAILGUN_VERSION
               "\" \"Railgun\"\n.SH NAME\nadminctl \\- operate Railgun: nodes, streams, consumer "
               "groups, topics\n.SH SYNOPSIS\n.B adminctl\n[OPTIONS] COMMAND ...\n.SH OPTIONS OF "
               "ALL COMMANDS\nThey can be given anywhere before \\-\\-.\n");
    append_options(&page, common_specs, common_count);
    buf_append_text(&page, ".SH COMMANDS\n");
    for (size_t i = 0; i < COMMAND_COUNT; i++) {
        manual_visit(ctl, &commands[i], append_command, &page);
    }
    buf_append_text(&page, ".SH EXIT STATUS\n");
    append_text(&page, manual_exit_codes);
    buf_append_text(&page, ".SH ENVIRONMENT\n.TP\nRAILGUN_SERVER\nThe node to connect to if "
                           "neither \\-\\-server nor \\-\\-dir is given.\n");
    int result = output_write(buf_span(&page));
    return result == ERR_IO ? CTL_FAILED : CTL_OK;
}

int cmd_help(struct ctl *ctl, int argc, char **argv)
{
    bool man = false;
    const struct option_spec specs[] = {
        {"man", 0, OPTION_FLAG, &man, NULL, "print the manual page for man(1)"}};
    const struct command_help help = {"adminctl help [COMMAND [VERB]] [--man]",
                                      "Show the help of a command: the same as its --help."};
    struct options_result args;
    char words[3][32] = {"", "", "--help"};
    char *all[] = {words[0], words[1], words[2], NULL};

    if (!options_read(&help, specs, OPTIONS_COUNT(specs), argc, argv, 0, 2, &args)) {
        return args.exit_code;
    }
    if (man) {
        return print_page(ctl);
    }
    if (args.count == 0) {
        return ctl_usage("help: give a command; adminctl --help lists them");
    }
    for (int i = 0; i < args.count; i++) {
        (void) snprintf(words[i], sizeof(words[i]), "%s", args.arguments[i]);
    }
    if (args.count == 1) {
        all[1] = words[2];
        all[2] = NULL;
    }
    const struct manual_command *command = manual_command_find(words[0]);
    return command != NULL ? command->run(ctl, args.count + 1, all) : manual_refuse(words[0]);
}
