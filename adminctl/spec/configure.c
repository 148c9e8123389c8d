/* configure: stream ensure and group ensure. Frequent fields have options; --set PATH=VALUE sets
 * any field. Checks only the form of values: the server knows their limits. */
#include "adminctl/spec/configure.h"

#include "common/base/err.h"
#include "common/wire/table_spec.h"

#include "adminctl/base/command.h"
#include "adminctl/spec/ensure.h"
#include "adminctl/spec/plan.h"

static const struct configure_field stream_fields[] = {SPEC_STREAM_OPTIONS};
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
static const struct option_spec group_specs[] = {
    ENSURE_VERSION_OPTION(&given_version),
    ENSURE_MODE_OPTION(&given_mode),
    {"allow-data-loss", 0, OPTION_FLAG, &given_allow_data_loss, NULL,
     "allow changes that remove data"},
    {"set", 's', OPTION_TEXTS, &given_sets, "PATH=VALUE",
     "set a field by its path: ack_wait_ms=30s; may be given several times"},
    {"from", 0, OPTION_TEXT, &given_from, "WHERE",
     "where a new group starts (default: first): " CTL_START_FORMS},
};

/* Fill in the fields. Returns 0 or an exit code. */
static int configure_fill(bool is_group, ProtobufCMessage *spec)
{
    LOCAL_BUF(problem);
    int error = configure_put(is_group, spec, &problem);
    for (size_t i = 0; error == 0 && i < given_sets.count; i++) {
        error = setting_assign(spec, given_sets.values[i], &problem);
    }
    return error != 0 ? ctl_refuse(ERR_USAGE, "%s", buf_text(&problem)) : 0;
}

/* Is any option given that describes a single stream? */
static bool configure_is_given(void)
{
    return given_mode != MODE_NOT_GIVEN || given_version != UINT64_MAX || given_sets.count > 0 ||
           configure_has_fields();
}

/* Show what would change. Returns 0 or an exit code. */
static int configure_plan(struct ctl *ctl, const Railgun__Ensure *request)
{
    if (given_mode != MODE_NOT_GIVEN) {
        return ctl_usage("stream ensure: use --dry-run or --mode, not both");
    }
    const struct planfile_object object = {.kind = request->kind,
                                           .name = request->name,
                                           .has_version = request->has_version,
                                           .version = request->version,
                                           .spec = &request->stream->base};
    return plan_one(ctl, &object, given_allow_data_loss);
}

/* Ensure the stream, or with a second argument the group. */
static int ensure_one(struct ctl *ctl)
{
    const char *stream = ctl->arguments[0];
    const char *group = ctl->arguments[1];
    bool is_group = group != NULL;
    const struct ensure_object object = {ctl->noun, is_group ? stream : NULL,
                                         is_group ? group : stream};
    ProtobufCMessage *spec = setting_new(is_group ? &railgun__group_spec__descriptor
                                                  : &railgun__stream_spec__descriptor);
    Railgun__Ensure request = {
        MESSAGE(ensure),
        WITH(kind, is_group ? RAILGUN__KIND__KIND_GROUP : RAILGUN__KIND__KIND_STREAM),
        .name = borrowed(stream),
        .group = borrowed(group),
        .has_version = given_version != UINT64_MAX,
        .version = given_version != UINT64_MAX ? given_version : 1,
        WITH(mode, given_mode != MODE_NOT_GIVEN ? (Railgun__Ensure__Mode) given_mode
                                                : RAILGUN__ENSURE__MODE__MODE_UPDATE),
        .has_allow_data_loss = given_allow_data_loss,
        .allow_data_loss = given_allow_data_loss,
        .stream = is_group ? NULL : (Railgun__StreamSpec *) spec,
        .group_spec = is_group ? (Railgun__GroupSpec *) spec : NULL,
    };
    int result = configure_fill(is_group, spec);
    if (!is_group) {
        table_spec_complete(request.stream);
    }
    result = result == 0 && is_group ? configure_start(given_from, request.group_spec) : result;
    if (result == 0) {
        result = given_dry_run ? configure_plan(ctl, &request) : ensure_ask(ctl, &object, &request);
    }
    scan_free(&spec);
    return result;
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
    if (ctl_start_parse_group(from, &start) < 0) {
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
         "etc/streams.conf). If any part is refused, nothing is changed, and the exit code is 4.",
     .arguments = {0, 1},
     OPTIONS(stream_specs),
     .more_options = configure_stream_options,
     .run = stream_ensure},
    {.usage = "adminctl group ensure STREAM GROUP [options]",
     .summary = "create a group, or check its configuration",
     .help = "Create a group, or check its configuration. Only the given options are compared. It "
             "is safe to repeat.\nExit code 4 if the group exists with another configuration; the "
             "differences are shown.",
     OPTIONS(group_specs),
     .more_options = configure_group_options,
     .run = ensure_one},
    {0},
};
