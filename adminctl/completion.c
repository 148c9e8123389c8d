/* completion: the scripts for bash and zsh, and the candidates that they ask for. The scripts know
 * no commands: they ask this program, which has the tables and asks the node for names. If the
 * node does not answer quickly, no names are offered. */
#include <string.h>

#include "common/base/buf.h"
#include "common/base/err.h"
#include "common/base/str.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/scan.h"

#include "adminctl/base/command.h"
#include "adminctl/base/request.h"
#include "adminctl/base/verbs.h"

enum { NAMES_TIMEOUT_MS = 300 };

static const char bash_script[] =
    "# bash completion of adminctl. Try it: source <(adminctl completion bash)\n"
    "_adminctl() {\n"
    "    local line=${COMP_LINE:0:COMP_POINT} words word\n"
    "    read -ra words <<< \"$line\"\n"
    "    [[ $line == *[[:space:]] ]] && words+=(\"\")\n"
    "    COMPREPLY=()\n"
    "    while IFS=$'\\t' read -r word _; do\n"
    "        COMPREPLY+=(\"$word\")\n"
    "    done < <(\"${1/#\\~/$HOME}\" completion words -- \"${words[@]:1}\" 2> /dev/null)\n"
    "}\n"
    "complete -o bashdefault -o default -F _adminctl adminctl\n";

static const char zsh_script[] =
    "#compdef adminctl\n"
    "# zsh completion of adminctl: a file _adminctl in a folder of fpath, or: source <(adminctl "
    "completion zsh)\n"
    "_adminctl() {\n"
    "    local -a found\n"
    "    local line\n"
    "    for line in \"${(@f)$(${(Q)words[1]} completion words -- \"${(@)words[2,CURRENT]}\" 2> "
    "/dev/null)}\"; do\n"
    "        [[ -n $line ]] && found+=(\"${line/$'\\t'/:}\")\n"
    "    done\n"
    "    if (( $#found )); then _describe adminctl found; else _files; fi\n"
    "}\n"
    "if [[ ${funcstack[1]} == _adminctl ]]; then _adminctl \"$@\"; else compdef _adminctl "
    "adminctl; fi\n";

struct completing {
    struct ctl *ctl;
    const char *command;
    const char *verb; /* NULL: the command has no verbs, or the verb is being typed */
    int argc;
    char **argv;       /* the words after command and verb; the last one is being typed */
    const char *typed; /* the last word, which is argv[argc - 1] */
    const struct option_spec *common;
    size_t common_count;
    struct buf out;
};

/* If the candidate begins with the typed text, print it with the first sentence or line of `about`
 * (may be NULL). */
static void offer(struct completing *self, const char *prefix, const char *word, const char *about)
{
    LOCAL_BUF(all);
    buf_printf(&all, "%s%s", prefix, word);
    if (strncmp(buf_text(&all), self->typed, strlen(self->typed)) == 0) {
        buf_append(&self->out, buf_span(&all));
        if (about != NULL) {
            buf_printf(&self->out, "\t%.*s", (int) strcspn(about, "\n"), about);
        }
        buf_append_byte(&self->out, '\n');
    }
}

/* --- names from the node --- */

static void offer_names(struct completing *self, Railgun__Kind kind, const char *stream)
{
    LOCAL_MESSAGE(Railgun__ListOk, answer);
    Railgun__List request = {MESSAGE(list), WITH(kind, kind), .stream = borrowed(stream),
                             .prefix = borrowed(self->typed)};
    self->ctl->timeout_ms = NAMES_TIMEOUT_MS;
    if (ASK(self->ctl, &request, NULL, &answer) != 0) {
        return;
    }
    for (size_t i = 0; i < answer->n_items; i++) {
        const Railgun__ListItem *item = answer->items[i];
        const char *name = kind == RAILGUN__KIND__KIND_GROUP ? item->group : item->name;
        if (name != NULL && name[0] != 0) {
            offer(self, "", name, item->description);
        }
    }
}

/* Offer values that fit the placeholder in the help ("STREAM", "GROUP"). `first` is the command's
 * first argument, or NULL. */
static void offer_values(struct completing *self, const char *value_name, const char *first)
{
    size_t length = strcspn(value_name, " .]");
    if (memchr(value_name, '|', length) != NULL && strncmp(value_name, "CODE", 4) != 0) {
        for (const char *at = value_name; at < value_name + length;) {
            size_t size = strcspn(at, "| .]");
            offer(self, "", STR_FORMAT(32, "%.*s", (int) size, at), NULL);
            at += size + 1;
        }
    } else if (strncmp(value_name, "COMMAND", length) == 0) {
        struct verb commands[VERBS_MAX];
        for (size_t i = 0, count = verbs_list(NULL, commands); i < count; i++) {
            offer(self, "", commands[i].name, commands[i].row->summary);
        }
    } else if ((strncmp(value_name, "GROUP", length) == 0 ||
                strncmp(value_name, "PUSH", length) == 0) &&
               strcmp(self->command, "es") != 0 && strcmp(self->command, "reply") != 0) {
        offer_names(self, RAILGUN__KIND__KIND_GROUP, first);
    } else if (strncmp(value_name, "STREAM", length) == 0 ||
               (strncmp(value_name, "NAME", length) == 0 && strcmp(self->command, "stream") == 0)) {
        offer_names(self, RAILGUN__KIND__KIND_STREAM, NULL);
    } else if (strncmp(value_name, "NAME", length) == 0 && strcmp(self->command, "es") == 0) {
        offer_names(self, RAILGUN__KIND__KIND_EXCHANGE, NULL);
    }
}

/* --- what is being typed --- */

/* The placeholder of the argument with this index in the usage line, or NULL. Example: "adminctl
 * stream purge NAME [--keep N] --yes NAME" has one argument, the first NAME. The second one is the
 * value of --yes. */
static const char *argument_name(const char *usage, int index)
{
    const char *at = usage;
    while (*at != 0) {
        at += strspn(at, " [");
        size_t length = strcspn(at, " ");
        if (at[0] == '-') { /* skip an option and its value; "[--flag]" has no value */
            bool has_value = at[length] != 0 && at[length - 1] != ']';
            at += length;
            length = has_value ? strspn(at, " ") + strcspn(at + strspn(at, " "), " ") : 0;
        } else if ((at[0] >= 'A' && at[0] <= 'Z') || (length > 1 && memchr(at, '|', length))) {
            if (index-- == 0) {
                return at;
            }
        }
        at += length;
    }
    return NULL;
}

static void offer_options(struct completing *self, const struct option_spec *specs, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        offer(self, "--", specs[i].name, specs[i].help);
    }
}

/* If `word` is an option whose value must follow as the next word, return the option, otherwise
 * NULL. */
static const struct option_spec *option_without_value(const struct option_spec *specs,
                                                      size_t spec_count, const char *word)
{
    bool has_value = false;
    const struct option_spec *spec = options_find(specs, spec_count, word, &has_value);
    return spec != NULL && spec->type != OPTION_FLAG && !has_value ? spec : NULL;
}

static void complete_command(struct completing *self, const char *name, const struct command *row)
{
    struct option_spec specs[COMMAND_OPTIONS_MAX];
    size_t spec_count = command_options(row, specs);
    bool is_verb = strcmp(name, self->command) != 0;
    if (is_verb && (self->verb == NULL || strcmp(self->verb, name) != 0)) {
        if (self->verb == NULL) {
            offer(self, "", name, row->help);
        }
        return;
    }
    const char *first = NULL;
    /* begin at -1 if the first word is the verb, which is not an argument */
    int arguments = is_verb ? -1 : 0;
    const struct option_spec *open = NULL;
    for (int i = 0; i + 1 < self->argc; i++) {
        open = option_without_value(specs, spec_count, self->argv[i]);
        if (open != NULL) {
            i++; /* skip the value of the option */
        } else if (self->argv[i][0] != '-' && arguments++ == 0) {
            first = self->argv[i];
        }
        open = i + 1 < self->argc ? NULL : open;
    }
    if (open != NULL) {
        offer_values(self, open->value_name, first);
    } else if (self->typed[0] == '-') {
        offer_options(self, specs, spec_count);
        offer_options(self, self->common, self->common_count);
    } else {
        const char *argument = argument_name(row->usage + strlen("adminctl "), arguments);
        if (argument != NULL) {
            offer_values(self, argument, first);
        }
    }
}

/* Print the candidates for the last word. argv[0] is ignored. */
static void complete(struct completing *self, int argc, char **argv)
{
    int ignored = 0;
    int last = argc - 1;
    self->typed = argv[last];
    self->common = options_common(&self->common_count);
    for (int i = last - 1; i > 0; i--) { /* the options that select the node may be anywhere */
        (void) options_take_common(last - i + 1, argv + i - 1, &ignored);
    }
    int at = options_take_common(last, argv, &ignored);
    if (at < 0) {
        const struct option_spec *open =
            option_without_value(self->common, self->common_count, argv[last - 1]);
        offer_values(self, open != NULL ? open->value_name : "", NULL);
        return;
    }
    if (at == last) {
        offer_values(self, "COMMAND", NULL);
        offer_options(self, self->common, self->common_count);
        return;
    }
    const struct command *command = verbs_find(NULL, argv[at]);
    if (command == NULL) {
        return;
    }
    self->command = argv[at];
    int skipped = options_take_common(last - at, argv + at, &ignored);
    self->verb = skipped > 0 && at + skipped < last ? argv[at + skipped] : NULL;
    self->argc = last - at;
    self->argv = argv + at + 1;
    struct verb verbs[VERBS_MAX];
    for (size_t i = 0, count = verbs_list(command, verbs); i < count; i++) {
        complete_command(self, verbs[i].name, verbs[i].row);
    }
}

static int cmd_completion(struct ctl *ctl)
{
    const char *what = ctl->arguments[0];
    if (strcmp(what, "words") == 0 &&
        ctl->argument_count > 1) { /* the completion scripts call this */
        struct completing self = {.ctl = ctl, .command = ""};
        complete(&self, ctl->argument_count, (char **) (uintptr_t) ctl->arguments); /* only read */
        (void) output_write(buf_span(&self.out)); /* main reports a failed write */
        buf_release(&self.out);
        return CTL_OK;
    }
    if (ctl->argument_count > 1 || (strcmp(what, "bash") != 0 && strcmp(what, "zsh") != 0)) {
        return ctl_usage("completion is for bash or zsh, not '%s'", what);
    }
    return output_write(span_of(strcmp(what, "bash") == 0 ? bash_script : zsh_script)) == ERR_IO
               ? CTL_FAILED
               : CTL_OK;
}

const struct command completion_commands[] = {
    {.usage = "adminctl completion bash|zsh",
     .summary = "print the completion script for bash or zsh",
     .help = "Print a script that completes commands, options, and names of streams and "
             "groups.\nTo use it in the current shell: source <(adminctl completion bash)",
     .arguments = {1, OPTIONS_ARGUMENTS_MAX},
     .run = cmd_completion},
    {0},
};
