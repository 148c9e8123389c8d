/* options: parses the arguments of a command by a table, which also makes its --help. Prints only
 * help and usage errors. */
#include "adminctl/base/options.h"

#include <stdio.h>
#include <string.h>

#include "common/base/err.h"
#include "common/base/span.h"
#include "common/base/str.h"
#include "common/base/text.h"
#include "common/show/suggest.h"

#include "adminctl/base/ctl.h"

static const struct option_spec *common_specs;
static size_t common_count;

void options_set_common(const struct option_spec *specs, size_t spec_count)
{
    common_specs = specs;
    common_count = spec_count;
}

const struct option_spec *options_common(size_t *ret_count)
{
    *ret_count = common_count;
    return common_specs;
}

static void print_help(const struct command_help *help, const struct option_spec *specs,
                       size_t spec_count)
{
    (void) printf("Usage: %s\n\n%s\n", help->usage, help->summary);
    if (spec_count > 0) {
        (void) printf("\nOptions:\n");
    }
    options_print(specs, spec_count);
    (void) printf("\nOptions of all commands (--server, --output json, ...): adminctl --help\n");
}

void options_print(const struct option_spec *specs, size_t spec_count)
{
    for (size_t i = 0; i < spec_count; i++) {
        char letter[8] = "    ";
        if (specs[i].letter != 0) {
            (void) snprintf(letter, sizeof(letter), "-%c, ", specs[i].letter);
        }
        const char *left =
            STR_FORMAT(64, "%s--%s %s", letter, specs[i].name, or_empty(specs[i].value_name));
        (void) printf("  %-30s %s\n", left, specs[i].help);
    }
}

/* --- finding an option --- */

static const struct option_spec *find_name(const struct option_spec *specs, size_t spec_count,
                                           const char *name, size_t length)
{
    for (size_t i = 0; i < spec_count; i++) {
        if (strlen(specs[i].name) == length && strncmp(specs[i].name, name, length) == 0) {
            return &specs[i];
        }
    }
    return specs != common_specs ? find_name(common_specs, common_count, name, length) : NULL;
}

static const struct option_spec *find_letter(const struct option_spec *specs, size_t spec_count,
                                             char letter)
{
    for (size_t i = 0; i < spec_count; i++) {
        if (specs[i].letter == letter) {
            return &specs[i];
        }
    }
    return specs != common_specs ? find_letter(common_specs, common_count, letter) : NULL;
}

const struct option_spec *options_find(const struct option_spec *specs, size_t spec_count,
                                       const char *word, bool *ret_has_value)
{
    size_t length = strcspn(word, "=");
    bool is_long = strncmp(word, "--", 2) == 0;
    *ret_has_value = is_long ? word[length] == '=' : word[0] != 0 && word[1] != 0 && word[2] != 0;
    return is_long                          ? find_name(specs, spec_count, word + 2, length - 2)
           : word[0] == '-' && word[1] != 0 ? find_letter(specs, spec_count, word[1])
                                            : NULL;
}

/* --- reading its value --- */

/* Numbers may end with k, M or G, which stand for powers of 1000. */
static int take_number(const char *value, uint64_t *target)
{
    static const char units[] = "kMG";
    size_t size = strlen(value);
    const char *unit = size > 1 ? strchr(units, value[size - 1]) : NULL;
    uint64_t number = 0;
    if (str_to_u64(span_make(value, unit != NULL ? size - 1 : size), &number) < 0) {
        return ERR_USAGE;
    }
    for (const char *at = units; unit != NULL && at <= unit; at++) {
        if (number > UINT64_MAX / 1000) {
            return ERR_USAGE;
        }
        number *= 1000;
    }
    if (number == UINT64_MAX) { /* this value means "not given" */
        return ERR_USAGE;
    }
    *target = number;
    return 0;
}

static int take_choice(const char *words, const char *value, unsigned *target)
{
    struct span rest = span_of(words);
    for (unsigned index = 0; rest.size != 0; index++) {
        if (span_is(str_take(&rest, '|'), value)) {
            *target = index;
            return 0;
        }
    }
    return ERR_USAGE;
}

int options_duration(struct span text, uint64_t *ret_ms)
{
    uint64_t number = 0;
    return str_to_u64(text, &number) == 0 && number != 0 ? ERR_BAD_FORMAT
                                                         : str_to_duration_ms(text, ret_ms);
}

/* The options that were given. No command has as many. */
static struct seen_option {
    const char *name;
    const char *value;
    bool is_default; /* it stands before the command, as in an alias of the shell */
} seen_options[256];

static struct seen_option *find_seen(struct span name)
{
    struct seen_option *seen = seen_options;
    while (seen->name != NULL && !span_is(name, seen->name)) {
        seen++;
    }
    return seen;
}

bool options_has(struct span name)
{
    return find_seen(name)->name != NULL;
}

const char *options_value(struct span name)
{
    return find_seen(name)->value;
}

/* Store the value. Returns 0 or an error. */
static int assign(const struct option_spec *spec, const char *value)
{
    *find_seen(span_of(spec->name)) = (struct seen_option){spec->name, value, false};
    switch (spec->type) {
    case OPTION_FLAG:
        *(bool *) spec->target = true;
        return 0;
    case OPTION_TEXT:
        *(const char **) spec->target = value;
        return 0;
    case OPTION_NUMBER:
        return take_number(value, spec->target);
    case OPTION_SIZE:
        return str_to_size(span_of(value), spec->target);
    case OPTION_DURATION:
        return options_duration(span_of(value), spec->target);
    case OPTION_CHOICE:
        return take_choice(spec->value_name, value, spec->target);
    case OPTION_TEXTS: {
        struct option_texts *texts = spec->target;
        if (texts->count == OPTION_TEXTS_MAX) {
            return ERR_TOO_LARGE;
        }
        texts->values[texts->count++] = value;
        return 0;
    }
    default:
        return ERR_USAGE;
    }
}

static const char *type_text(const struct option_spec *spec)
{
    return spec->type == OPTION_DURATION ? "a duration with a unit (250ms, 5s, 1h)"
           : spec->type == OPTION_SIZE   ? "a size (4096, 64k, 1.5G, 10Gi)"
           : spec->type == OPTION_TEXTS  ? "allowed: the option was given too often"
           : spec->type == OPTION_CHOICE ? spec->value_name
                                         : "a number (5000, 10k)";
}

/* --- an option that is given again --- */

/* Returns 0, or CTL_USAGE if one of two values would be lost. */
static int check_repeated(const struct option_spec *spec, const char *value)
{
    const struct seen_option *earlier = find_seen(span_of(spec->name));
    if (earlier->value == NULL || earlier->is_default || spec->type == OPTION_TEXTS ||
        strcmp(earlier->value, value) == 0) {
        return 0;
    }
    bool is_list =
        strcmp(spec->value_name, "MATCHERS") == 0 || strstr(spec->value_name, "[,") != NULL;
    return ctl_usage("--%s is given more than once%s", spec->name,
                     strcmp(spec->name, "subjects") == 0 ? ". For several values, write 'a b'"
                     : is_list                           ? ". For several values, write a,b"
                                                         : ", but takes only one value");
}

/* --- parsing all words --- */

/* An option, and what nats, rpk and kubectl call it. By its spelling, another may be nearer. */
static const char *const foreign_options[][2] = {
    {"max-records", "--max-msgs"},
    {"per-key", "--max-msgs-per-subject --history"},
    {"record-max", "--max-msg-size"},
    {"dedup-window", "--dupe-window"},
    {"dlq-max-failed", "--max-deliver"},
    {"max-in-flight", "--max-pending --max-ack-pending"},
    {"ack-wait", "--wait"},
    {"after", "--delay --schedule-after"},
    {"timers", "--allow-schedules"},
    {"from", "--deliver --since --offset --from-beginning"},
    {"partitions", "-p"},
    {"replicas", "-r --replication-factor"},
    {"yes", "-f --force"},
};

/* Returns our name for the option, if the command has it; else NULL. */
static const char *translate(const struct option_spec *specs, size_t spec_count, struct span word)
{
    for (size_t i = 0; i < OPTIONS_COUNT(foreign_options); i++) {
        for (size_t k = 0; k < spec_count && text_is_among(word, foreign_options[i][1]); k++) {
            if (strcmp(specs[k].name, foreign_options[i][0]) == 0) {
                return specs[k].name;
            }
        }
    }
    return text_is_among(word, "--json -j") ? "output json" : NULL;
}

static int refuse_unknown(const struct option_spec *specs, size_t spec_count, const char *word)
{
    int length = (int) strcspn(word, "=");
    struct suggest suggest;
    suggest_start(&suggest,
                  word[1] == '-' ? span_make(word + 2, (size_t) length - 2) : (struct span){0});
    for (size_t i = 0; i < spec_count; i++) {
        suggest_try(&suggest, specs[i].name);
    }
    for (size_t i = 0; i < common_count; i++) {
        suggest_try(&suggest, common_specs[i].name);
    }
    suggest_try(&suggest, "help");
    if (specs == common_specs) {
        suggest_try(&suggest, "version");
    }
    if (strcmp(word, "-n") == 0) { /* as in kubectl */
        return ctl_usage("unknown option -n: did you mean -N, the namespace?");
    }
    const char *ours = translate(specs, spec_count, span_make(word, (size_t) length));
    suggest.best = ours != NULL ? ours : suggest.best;
    if (suggest.best != NULL) {
        return ctl_usage("unknown option %.*s: did you mean --%s?", length, word, suggest.best);
    }
    return ctl_usage("unknown option %.*s%s", length, word,
                     specs == common_specs ? "" : "; to pass it as an argument, put -- before it");
}

int options_refuse(const char *word)
{
    return refuse_unknown(common_specs, common_count, word);
}

/* Store the value of an option. `value` NULL: use the next word. Returns 0 or CTL_USAGE. */
static int take_value(const struct option_spec *spec, const char *value, int argc, char **argv,
                      int *at)
{
    bool flag = false;
    if (value == NULL && strcmp(spec->value_name, "[BOOL]") == 0 &&
        (*at + 1 >= argc || str_to_bool(span_of(argv[*at + 1]), &flag) != 0)) {
        value = "true";
    }
    if (value == NULL && *at + 1 >= argc) {
        return ctl_usage("--%s needs a value (%s)", spec->name, spec->value_name);
    }
    value = value != NULL ? value : argv[++*at];
    if (check_repeated(spec, value) != 0) {
        return CTL_USAGE;
    }
    if (assign(spec, value) < 0) {
        return ctl_usage("--%s: '%s' is not %s", spec->name, value, type_text(spec));
    }
    return 0;
}

/* Some commands have -s for --set. Before an address, it is the option of all commands. */
static const struct option_spec *meant_by(const struct option_spec *spec, const char *value)
{
    const struct option_spec *common = find_letter(common_specs, common_count, spec->letter);
    return common != NULL && strcmp(spec->value_name, "PATH=VALUE") == 0 &&
                   value[strcspn(value, "=:")] == ':'
               ? common
               : spec;
}

/* Parse "-n5", "-n 5", or several flags in one word. */
static int take_letters(const struct option_spec *specs, size_t spec_count, int argc, char **argv,
                        int *at)
{
    const char *word = argv[*at];
    for (const char *letter = word + 1; *letter != 0; letter++) {
        const struct option_spec *spec = find_letter(specs, spec_count, *letter);
        if (spec == NULL) {
            return refuse_unknown(specs, spec_count, word);
        }
        if (spec->type != OPTION_FLAG) {
            spec = meant_by(spec, letter[1] != 0   ? letter + 1
                                  : *at + 1 < argc ? argv[*at + 1]
                                                   : "=");
            return take_value(spec, letter[1] != 0 ? letter + 1 : NULL, argc, argv, at);
        }
        (void) assign(spec, NULL); /* cannot fail for a flag */
    }
    return 0;
}

/* Parse the option at argv[*at]; if its value is the next word, *at moves there. Returns 0 or
 * CTL_USAGE. */
static int take_option(const struct option_spec *specs, size_t spec_count, int argc, char **argv,
                       int *at)
{
    const char *word = argv[*at];
    if (word[1] != '-') {
        return take_letters(specs, spec_count, argc, argv, at);
    }
    size_t length = strcspn(word, "=");
    const char *value = word[length] == '=' ? word + length + 1 : NULL;
    const struct option_spec *spec = find_name(specs, spec_count, word + 2, length - 2);
    if (spec == NULL) {
        return refuse_unknown(specs, spec_count, word);
    }
    if (spec->type != OPTION_FLAG) {
        return take_value(spec, value, argc, argv, at);
    }
    return value != NULL ? ctl_usage("--%s takes no value", spec->name) : assign(spec, NULL);
}

/* Is this word, which begins with '-', a negative number and no option? */
static bool is_number(const struct option_spec *specs, size_t spec_count, const char *word)
{
    size_t length = strspn(word + 1, "0123456789.");
    return length > 1 || (length == 1 && find_letter(specs, spec_count, word[1]) == NULL);
}

/* Later options may replace those that were given so far. */
static void allow_overrides(void)
{
    for (struct seen_option *seen = seen_options; seen->name != NULL; seen++) {
        seen->is_default = true;
    }
}

int options_take_common(int argc, char **argv, int *ret_exit)
{
    bool has_value = false;
    int at = 1;
    while (at < argc && options_find(common_specs, common_count, argv[at], &has_value) != NULL) {
        *ret_exit = take_option(common_specs, common_count, argc, argv, &at);
        if (*ret_exit != 0) {
            return -1;
        }
        allow_overrides();
        at++;
    }
    return at;
}

bool options_read(const struct command_help *help, const struct option_spec *specs,
                  size_t spec_count, int argc, char **argv, int arguments_min, int arguments_max,
                  struct options_result *ret_result)
{
    struct options_result *self = ret_result;
    *self = (struct options_result){.exit_code = CTL_OK};
    allow_overrides();
    bool is_behind = false; /* after "--" all words are arguments */
    for (int i = 1; i < argc; i++) {
        if (!is_behind && strcmp(argv[i], "--") == 0) {
            is_behind = true;
        } else if (!is_behind && (strcmp(argv[i], "--help") == 0 || strcmp(argv[i], "-h") == 0)) {
            print_help(help, specs, spec_count);
            return false;
        } else if (!is_behind && argv[i][0] == '-' && argv[i][1] != 0 &&
                   !is_number(specs, spec_count, argv[i])) {
            self->exit_code = take_option(specs, spec_count, argc, argv, &i);
        } else if (self->count == OPTIONS_ARGUMENTS_MAX) {
            self->exit_code = ctl_usage("a command takes at most %d arguments: give '%s' and the "
                                        "later ones to a second command",
                                        OPTIONS_ARGUMENTS_MAX, argv[i]);
        } else if (self->count == arguments_max) {
            self->exit_code =
                ctl_usage("unexpected argument '%s' (usage: %s)", argv[i], help->usage);
        } else {
            self->arguments[self->count++] = argv[i];
        }
        if (self->exit_code != CTL_OK) {
            return false;
        }
    }
    if (self->count < arguments_min) {
        self->exit_code = ctl_usage("an argument is missing (usage: %s)", help->usage);
        if (self->count == 1 && strstr(help->usage, " STREAM GROUP") != NULL) {
            ctl_note("`adminctl group ls` lists each group with its stream or Kafka topic. In the "
                     "dashboard, a Kafka group's page has the link \"All topics of this group\"");
        }
        return false;
    }
    return true;
}
