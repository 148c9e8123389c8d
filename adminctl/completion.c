/* completion: the scripts for bash and zsh, and the candidates that they ask for. The scripts know
 * no commands: they ask this program, which has the tables and asks the node for names. If the
 * node does not answer quickly, no names are offered. */
#include <ctype.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/err.h"
#include "common/base/str.h"

#include "adminctl/base/command.h"
#include "adminctl/base/things.h"
#include "adminctl/base/verbs.h"
#include "adminctl/spec/configure.h"

enum { NAMES_TIMEOUT_MS = 1000 };

static const char bash_script[] =
    "# bash completion of adminctl. Try it: source <(adminctl completion bash)\n"
    "_adminctl() {\n"
    "    local line=${COMP_LINE:0:COMP_POINT} words word typed kept\n"
    "    read -a words <<< \"$line.\" # the dot keeps an empty last word\n"
    "    typed=${words[-1]%.}\n"
    "    words[-1]=$typed\n"
    "    kept=${typed%\"${typed##*[:=]}\"} # bash replaces only what follows : or =\n"
    "    [[ $COMP_WORDBREAKS == *\"${kept: -1}\"* ]] || kept=\n"
    "    [[ ${2-} == @* ]] && kept=${typed%@*}\n"
    "    COMPREPLY=()\n"
    "    while IFS=$'\\t' read -r word _; do\n"
    "        [[ $word ]] || { compopt +o bashdefault +o default 2> /dev/null; continue; }\n"
    "        printf -v word %q \"${word#\"$kept\"}\"\n"
    "        COMPREPLY+=(\"${word//\\\\,/,}\")\n"
    "    done < <(\"${1/#\\~/$HOME}\" completion words -- \"${words[@]:1}\" 2> /dev/null ||\n"
    "        echo) # it fails if the word is no file name\n"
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
    "        [[ -n $line ]] && found+=(\"${${line//:/\\\\:}/$'\\t'/:}\")\n"
    "    done\n"
    "    if (( $#found )); then _describe adminctl found; else _files; fi\n"
    "}\n"
    "if [[ ${funcstack[1]} == _adminctl ]]; then\n"
    "    _adminctl \"$@\"\n"
    "else\n"
    "    (( $+functions[compdef] )) || { autoload -Uz compinit && compinit -i -D }\n"
    "    compdef _adminctl adminctl\n"
    "fi\n";

struct completing {
    struct ctl *ctl;
    const char *typed;  /* the part of the last word that is completed */
    struct span before; /* the rest of that word: "--role=read," */
    const char *first;  /* the command's first argument, or NULL */
    bool is_no_file;
    struct buf out;
};

static size_t printable_size(const char *text)
{
    size_t size = 0;
    while (!iscntrl((uint8_t) text[size])) {
        size++;
    }
    return size;
}

/* If the word begins with the typed text, print it with the first line of `about` (may be NULL). */
static void offer(void *ud, const char *word, const char *about)
{
    struct completing *self = ud;
    if (word[0] != '\0' && word[printable_size(word)] == '\0' &&
        span_begins_with(span_of(word), span_of(self->typed))) {
        buf_append(&self->out, self->before);
        buf_append_text(&self->out, word);
        if (about != NULL) {
            buf_printf(&self->out, "\t%.*s", (int) printable_size(about), about);
        }
        buf_append_byte(&self->out, '\n');
    }
}

/* Complete only what follows this character of the typed text. */
static void skip_past(struct completing *self, const char *character)
{
    self->before.size += (size_t) (character + 1 - self->typed);
    self->typed = character + 1;
}

static void offer_verbs(struct completing *self, const struct command *noun)
{
    struct verb verbs[VERBS_MAX];
    for (size_t i = 0, count = verbs_list(noun, verbs); i < count; i++) {
        offer(self, verbs[i].name, verbs[i].row->summary);
    }
}

static void offer_options(struct completing *self, const struct option_spec *specs, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        offer(self, STR_FORMAT(64, "--%s", specs[i].name), specs[i].help);
    }
}

static const struct configure_field stream_fields[] = {SPEC_STREAM_OPTIONS{0}};
static const struct configure_field group_fields[] = {SPEC_GROUP_OPTIONS{0}};

/* If the option is a setting whose values have names, offer these. */
static void offer_choices(struct completing *self, const struct configure_field *row,
                          const ProtobufCMessageDescriptor *type, const struct option_spec *spec)
{
    while (row->path != NULL &&
           (strcmp(row->value_name, or_empty(spec->value_name)) != 0 ||
            (strcmp(row->option, spec->name) != 0 && strcmp(row->path, spec->name) != 0))) {
        row++;
    }
    for (struct span rest = span_or_empty(row->path); rest.size != 0;) {
        const ProtobufCFieldDescriptor *field = field_named(type, str_take(&rest, '.'));
        const ProtobufCEnumDescriptor *names = field->descriptor;
        for (unsigned i = 0; field->type == PROTOBUF_C_TYPE_ENUM && i < names->n_values; i++) {
            char word[SETTING_WORD_MAX];
            offer(self, setting_enum_name(names, i, word), NULL);
        }
        type = field->descriptor;
    }
}

/* Offer the names of such things, or else the fixed words of the placeholder: "table|json". */
static void offer_values(struct completing *self, enum thing thing, struct span placeholder)
{
    const struct command *noun = verbs_find(NULL, or_empty(self->first));
    if (thing != THING_NONE) {
        const char *comma =
            thing != THING_KEY && thing != THING_TIMER ? strrchr(self->typed, ',') : NULL;
        if (comma != NULL) {
            skip_past(self, comma);
        }
        const struct things_search search = {thing,
                                             self->typed,
                                             self->first,
                                             .until_ms = ctl_now_ms() + NAMES_TIMEOUT_MS,
                                             .is_for_typing = true,
                                             .visit = offer,
                                             .ud = self};
        self->ctl->timeout_ms = NAMES_TIMEOUT_MS;
        self->ctl->is_quiet = true;
        (void) things_list(self->ctl, &search); /* some names are better than none */
    } else if (span_is(placeholder, "COMMAND")) {
        offer_verbs(self, NULL);
    } else if (span_is(placeholder, "VERB") && noun != NULL && noun->help == NULL) {
        offer_verbs(self, noun);
    } else if (span_is(placeholder, "WHERE")) {
        offer(self, "first", NULL);
        offer(self, "latest", NULL);
    } else {
        while (placeholder.size != 0) {
            char word[32];
            if (str_copy(word, sizeof(word), str_take(&placeholder, '|')) == 0 &&
                islower((uint8_t) word[0]) && strchr(word, '=') == NULL) {
                offer(self, word, NULL);
            }
        }
    }
}

/* --- what is being typed --- */

/* The words before the last one. */
struct line {
    const struct command *row; /* NULL, then a noun, then its verb */
    struct option_spec specs[COMMAND_OPTIONS_MAX];
    size_t spec_count;
    int arguments;
    bool has_machine;               /* with --machine, a NODE is named by its machine */
    const struct option_spec *open; /* the last word is its value */
};

/* Also applies the options that choose the node. Returns false if the command is unknown. */
static bool read_line(struct completing *self, int last, char **argv, struct line *line)
{
    for (int i = 1; i < last; i++) {
        bool has_value = false;
        int ignored = 0;
        const struct option_spec *spec =
            options_find(line->specs, line->spec_count, argv[i], &has_value);
        if (spec != NULL) {
            bool takes_next = spec->type != OPTION_FLAG && !has_value && spec->value_name[0] != '[';
            if (takes_next && i + 1 == last) {
                line->open = spec;
            } else if (spec == options_find(NULL, 0, argv[i], &has_value)) {
                (void) options_take_common(2 + takes_next, argv + i - 1, &ignored);
            }
            line->has_machine = line->has_machine || strcmp(spec->name, "machine") == 0;
            i += takes_next;
        } else if (line->row == NULL || line->row->help == NULL) {
            line->row = verbs_find(line->row, argv[i]);
            if (line->row == NULL) {
                return false;
            }
            line->spec_count = command_options(line->row, line->specs);
        } else if (argv[i][0] != '-' && line->arguments++ == 0) {
            self->first = argv[i];
        }
    }
    return true;
}

/* Print the candidates for the last word. argv[0] is ignored. */
static void complete(struct completing *self, int argc, char **argv)
{
    struct line line = {0};
    bool has_value = false;
    size_t common_count = 0;
    const struct option_spec *common = options_common(&common_count);
    self->typed = argv[argc - 1];
    self->before = span_make(self->typed, 0);
    if (!read_line(self, argc - 1, argv, &line)) {
        return;
    }
    const char *equals = strchr(self->typed, '=');
    if (line.open == NULL && self->typed[0] == '-' && equals != NULL) {
        line.open = options_find(line.specs, line.spec_count, self->typed, &has_value);
        if (line.open == NULL) {
            return;
        }
        skip_past(self, equals);
    }
    if (line.open != NULL) {
        self->is_no_file = line.open->type == OPTION_NUMBER || line.open->type == OPTION_DURATION ||
                           strcmp(or_empty(line.open->value_name), "COLUMN") == 0;
        if (strcmp(line.open->name, "priorities") == 0) {
            offer(self, "strict", NULL);
        }
        offer_choices(self, stream_fields, &railgun__stream_spec__descriptor, line.open);
        offer_choices(self, group_fields, &railgun__group_spec__descriptor, line.open);
        offer_values(self, things_of_option(line.row, line.open),
                     span_or_empty(line.open->value_name));
    } else if (self->typed[0] == '-') {
        offer_options(self, line.specs, line.spec_count);
        offer_options(self, common, common_count);
    } else if (line.row == NULL || line.row->help == NULL) {
        offer_verbs(self, line.row);
    } else {
        enum thing thing = things_of_argument(line.row, line.arguments);
        offer_values(self, thing == THING_NODE && line.has_machine ? THING_MACHINE : thing,
                     things_placeholder(line.row, line.arguments));
    }
}

static int cmd_completion(struct ctl *ctl)
{
    const char *what = ctl->arguments[0];
    if (strcmp(what, "words") == 0 &&
        ctl->argument_count > 1) { /* the completion scripts call this */
        struct completing self = {.ctl = ctl};
        complete(&self, ctl->argument_count, (char **) (uintptr_t) ctl->arguments); /* only read */
        (void) output_write(buf_span(&self.out)); /* main reports a failed write */
        bool has_nothing = self.is_no_file && self.out.size == 0;
        buf_release(&self.out);
        return has_nothing ? CTL_NOT_FOUND : CTL_OK;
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
     .help = "Print a script that completes commands, options, and names: of streams, groups, "
             "nodes, users, keys and more.\nTo use it in the current shell: source <(adminctl "
             "completion bash)",
     .arguments = {1, OPTIONS_ARGUMENTS_MAX},
     .run = cmd_completion},
    {0},
};
