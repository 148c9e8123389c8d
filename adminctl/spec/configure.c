/* configure: stream ensure and group ensure. Frequent fields have options; --set PATH=VALUE sets
 * any field. Checks only the form of values: the server knows their limits. */
#include "adminctl/spec/configure.h"

#include "common/base/err.h"
#include "common/base/str.h"
#include "common/wire/table_spec.h"

#include "adminctl/base/partitions.h"
#include "adminctl/base/position.h"
#include "adminctl/spec/ensure.h"
#include "adminctl/spec/plan.h"

static const struct configure_field stream_fields[] = {
    {"partitions", "partitions", "N", "make it a Kafka topic with so many; they can only grow"},
    SPEC_STREAM_OPTIONS};
static const struct configure_field group_fields[] = {SPEC_GROUP_OPTIONS};

enum { MODE_NOT_GIVEN = 99 };
_Static_assert(CONFIGURE_FIELDS_MAX + 16 <= COMMAND_OPTIONS_MAX, "room for all options");

static const struct configure_field *fields_of(bool is_group, size_t *ret_count)
{
    *ret_count = is_group ? OPTIONS_COUNT(group_fields) : OPTIONS_COUNT(stream_fields);
    return is_group ? group_fields : stream_fields;
}

/* The values of the options that set one field each; NULL: not given. */
static const char *given_values[CONFIGURE_FIELDS_MAX];

static size_t configure_options(bool is_group, struct option_spec *specs)
{
    size_t count = 0;
    const struct configure_field *fields = fields_of(is_group, &count);
    for (size_t i = 0; i < count; i++) {
        specs[i] = (struct option_spec){fields[i].option,     0,
                                        OPTION_TEXT,          &given_values[i],
                                        fields[i].value_name, fields[i].help};
    }
    return count;
}

size_t configure_stream_options(struct option_spec *specs)
{
    return configure_options(false, specs);
}

size_t configure_group_options(struct option_spec *specs)
{
    return configure_options(true, specs);
}

bool configure_has_fields(void)
{
    bool is_given = false;
    for (size_t i = 0; i < CONFIGURE_FIELDS_MAX; i++) {
        is_given = is_given || given_values[i] != NULL;
    }
    return is_given;
}

int configure_put(bool is_group, ProtobufCMessage *spec, struct buf *problem)
{
    size_t count = 0;
    int error = 0;
    const struct configure_field *fields = fields_of(is_group, &count);
    for (size_t i = 0; error == 0 && i < count; i++) {
        if (given_values[i] != NULL) {
            error = setting_put(spec, fields[i].path, given_values[i], problem);
        }
    }
    return error;
}

int configure_partitions(struct planfile_object *object)
{
    const Railgun__StreamSpec *spec = (const Railgun__StreamSpec *) object->spec;
    if (spec->has_partitions && options_has(span_of("partition"))) {
        return ctl_usage("use --partitions or --partition, not both");
    }
    if (spec->partitions == 0 && options_has(span_of("partitions"))) {
        return ctl_usage("--partitions is a number from 1");
    }
    const char *problem = planfile_take_partitions(object);
    return problem != NULL ? ctl_usage("%s", problem) : 0;
}

const char *configure_question(const struct ctl *ctl)
{
    (void) ctl;
    return options_has(span_of("allow-data-loss")) && !options_has(span_of("dry-run"))
               ? "This may remove data. Change"
               : NULL;
}

static uint64_t given_version = UINT64_MAX;
static unsigned given_mode = MODE_NOT_GIVEN; /* a Railgun__Ensure__Mode; not given: MODE_UPDATE */
static bool given_allow_data_loss;
static struct option_texts given_sets;

static const char *given_file;
static bool given_dry_run;
static const struct option_spec stream_specs[] = {
    ENSURE_VERSION_OPTION(&given_version),
    ENSURE_MODE_OPTION(&given_mode),
    {"allow-data-loss", 0, OPTION_FLAG, &given_allow_data_loss, NULL,
     "allow changes that remove data"},
    {"set", 's', OPTION_TEXTS, &given_sets, "PATH=VALUE",
     "set a field by its path: max_age_ms=24h; may be given several times"},
    {"file", 'f', OPTION_TEXT, &given_file, "FILE",
     "create streams from FILE (see above); -: standard input"},
    {"dry-run", 0, OPTION_FLAG, &given_dry_run, NULL, "change nothing; show what would happen"},
};

static const char *given_from;
static struct option_texts given_group_modes;
#define GROUP_MODE_WORDS ENSURE_MODE_WORDS "|shared|exclusive|keyed"
static const struct option_spec group_specs[] = {
    ENSURE_VERSION_OPTION(&given_version),
    {"mode", 'm', OPTION_TEXTS, &given_group_modes, GROUP_MODE_WORDS,
     ENSURE_MODE_HELP "; the others: as --group-mode"},
    {"allow-data-loss", 0, OPTION_FLAG, &given_allow_data_loss, NULL,
     "allow changes that remove data"},
    {"set", 's', OPTION_TEXTS, &given_sets, "PATH=VALUE",
     "set a field by its path: ack_wait_ms=30s; may be given several times"},
    {"from", 0, OPTION_TEXT, &given_from, "WHERE",
     "where a new group starts (default: first): " POSITION_HELP},
};

/* As in `consume`, --mode may be the mode of the group. Returns 0 or an exit code. */
static int take_group_mode(const char *word, Railgun__GroupSpec *spec)
{
    enum { ENSURE_MODES = RAILGUN__ENSURE__MODE__MODE_CREATE_ONLY + 1 };
    struct span rest = span_of(GROUP_MODE_WORDS);
    unsigned index = 0;
    for (; !span_is(str_take(&rest, '|'), word); index++) {
        if (rest.size == 0) {
            return ctl_usage("--mode: '%s' is not " GROUP_MODE_WORDS, word);
        }
    }
    if (index < ENSURE_MODES) {
        given_mode = index;
        return 0;
    }
    if (spec->has_mode && spec->mode != index - ENSURE_MODES) {
        return ctl_usage("--mode %s: a group has only one mode", word);
    }
    spec->has_mode = true;
    spec->mode = (Railgun__GroupSpec__Mode) (index - ENSURE_MODES);
    return 0;
}

/* Fill in the fields. Returns 0 or an exit code. */
static int configure_fill(bool is_group, ProtobufCMessage *spec)
{
    LOCAL_BUF(problem);
    int error = configure_put(is_group, spec, &problem);
    for (size_t i = 0; error == 0 && i < given_sets.count; i++) {
        error = setting_assign(spec, given_sets.values[i], &problem);
    }
    int result = error != 0 ? ctl_refuse(ERR_USAGE, "%s", buf_text(&problem)) : 0;
    if (!is_group) {
        table_spec_complete((Railgun__StreamSpec *) spec);
        return result;
    }
    for (size_t i = 0; result == 0 && i < given_group_modes.count; i++) {
        result = take_group_mode(given_group_modes.values[i], (Railgun__GroupSpec *) spec);
    }
    return result == 0 ? configure_start(given_from, (Railgun__GroupSpec *) spec) : result;
}

/* Is any option given that describes a single stream? */
static bool configure_is_given(void)
{
    return given_mode != MODE_NOT_GIVEN || given_version != UINT64_MAX || given_sets.count > 0 ||
           configure_has_fields();
}

static int ensure_alone(struct ctl *ctl, const struct planfile_object *object)
{
    bool is_group = object->group != NULL;
    const struct ensure_object shown = {ctl->noun, is_group ? object->name : NULL,
                                        is_group ? object->group : object->name, 0};
    const Railgun__Ensure request = plan_request(object, given_allow_data_loss);
    return ensure_ask(ctl, &shown, &request);
}

/* Ensure the stream, or with a second argument the group. */
static int ensure_one(struct ctl *ctl)
{
    bool is_group = ctl->arguments[1] != NULL;
    LOCAL_MESSAGE(ProtobufCMessage, spec);
    spec = setting_new(is_group ? &railgun__group_spec__descriptor
                                : &railgun__stream_spec__descriptor);
    int result = configure_fill(is_group, spec);
    struct planfile_object object = {
        .kind = is_group ? RAILGUN__KIND__KIND_GROUP : RAILGUN__KIND__KIND_STREAM,
        .name = borrowed(ctl->arguments[0]),
        .group = borrowed(ctl->arguments[1]),
        .has_version = given_version != UINT64_MAX,
        .version = given_version != UINT64_MAX ? given_version : 1,
        .spec = spec,
        .mode = given_mode != MODE_NOT_GIVEN ? (Railgun__Ensure__Mode) given_mode
                                             : RAILGUN__ENSURE__MODE__MODE_UPDATE,
        .partitions = ctl->partitions->is_whole ? ctl->partitions->count : 0,
    };
    result = result == 0 && !is_group ? configure_partitions(&object) : result;
    if (result != 0) {
        return result;
    }
    if (ctl->partitions->current != 0 && !ctl->partitions->exists) {
        return ctl_refuse(ERR_NOT_FOUND, "there is no topic '%s'. To create one: --partitions N",
                          ctl->partitions->topic);
    }
    if (object.partitions != 0 && ctl->partitions->count > 1 && !ctl->partitions->is_whole &&
        configure_question(ctl) != NULL) {
        return partitions_refuse_loss(ctl->partitions);
    }
    if (given_dry_run) {
        return given_mode != MODE_NOT_GIVEN
                   ? ctl_usage("stream ensure: use --dry-run or --mode, not both")
                   : plan_one(ctl, &object, given_allow_data_loss);
    }
    return object.partitions != 0 ? plan_ensure(ctl, &object, given_allow_data_loss)
                                  : ensure_alone(ctl, &object);
}

static int stream_ensure(struct ctl *ctl)
{
    if ((given_file != NULL) == (ctl->argument_count == 1)) {
        return ctl_usage("stream ensure: give a NAME or --file");
    }
    if (given_file != NULL && configure_is_given()) {
        return ctl_usage(
            "stream ensure: --file cannot be combined with options that configure a stream");
    }
    if (given_file != NULL) {
        return plan_run(ctl, given_file, given_dry_run, given_allow_data_loss);
    }
    return ensure_one(ctl);
}

int configure_start(const char *from, Railgun__GroupSpec *spec)
{
    struct rg_start start = {0};
    if (from == NULL) {
        return 0;
    }
    if (ctl_start_parse(from, &start) < 0) {
        return ctl_usage("ensure: --from is " CTL_START_FORMS ", not '%s'", from);
    }
    if (spec->start == NULL) {
        spec->start = (Railgun__Start *) setting_new(&railgun__start__descriptor);
    }
    spec->start->has_at = true;
    spec->start->at = (Railgun__Start__At) start.at; /* both enums have the same numbers */
    spec->start->has_offset = start.at == RG_START_OFFSET || start.at == RG_START_LAST_N;
    spec->start->offset = start.value;
    spec->start->has_ts_us = start.at == RG_START_TIME;
    spec->start->ts_us = start.value;
    return 0;
}

const struct command configure_commands[] = {
    {.usage = "adminctl stream ensure NAME [options]",
     .summary = "create a stream, or check its configuration",
     .help =
         "Create a stream, or check its configuration. Only the given options are compared. It is "
         "safe to repeat.\nExit code 4 if the stream exists with another configuration; the "
         "differences are shown.\nWith --table, the defaults are --per-key 1 and --tombstone-age "
         "1d."
         "\n\nadminctl stream ensure -f FILE [--dry-run] "
         "[--allow-data-loss]\nCreate streams with their groups, and exchanges, from a file (see "
         "etc/streams.conf). If any part is refused, nothing is changed, and the exit code is 4. "
         "`stream plan` exports such a file.",
     .arguments = {0, 1},
     OPTIONS(stream_specs),
     .more_options = configure_stream_options,
     PARTITIONS(.runs_once = true, .question_of = configure_question),
     .run = stream_ensure},
    {.usage = "adminctl group ensure STREAM GROUP [options]",
     .summary = "create a group, or check its configuration",
     .help = "Create a group, or check its configuration. Only the given options are compared. It "
             "is safe to repeat.\nExit code 4 if the group exists with another configuration; the "
             "differences are shown.",
     OPTIONS(group_specs),
     .more_options = configure_group_options,
     PARTITIONS(.runs_once = true, .positions = "from", .question_of = configure_question),
     .run = ensure_one},
    {0},
};
