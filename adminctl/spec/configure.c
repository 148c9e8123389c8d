/* configure: stream ensure and group ensure. Frequent fields have options; --set PATH=VALUE sets
 * any field. Checks only the form of values: the server knows their limits. */
#include "adminctl/spec/configure.h"

#include <stdio.h>
#include <string.h>

#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/scan.h"

#include "adminctl/base/request.h"
#include "adminctl/spec/ensure.h"
#include "adminctl/base/options.h"
#include "adminctl/spec/plan.h"
#include "common/show/fields.h"

/* An option that sets one field. */
struct configure_field {
    const char *option;
    const char *path;
    const char *value_name;
    const char *help;
};

static const struct configure_field stream_fields[] = {SPEC_STREAM_OPTIONS};
static const struct configure_field group_fields[] = {SPEC_GROUP_OPTIONS};

enum { CONFIGURE_OWN_OPTIONS = 6, MODE_NOT_GIVEN = 99 };

static const struct configure_field *fields_of(bool is_group, size_t *ret_count)
{
    *ret_count = is_group ? OPTIONS_COUNT(group_fields) : OPTIONS_COUNT(stream_fields);
    return is_group ? group_fields : stream_fields;
}

size_t configure_options(bool is_group, struct option_spec *specs, const char **values)
{
    size_t count = 0;
    const struct configure_field *fields = fields_of(is_group, &count);
    for (size_t i = 0; i < count; i++) {
        specs[i] = (struct option_spec){
            fields[i].option, 0, OPTION_TEXT, &values[i], fields[i].value_name, fields[i].help};
    }
    return count;
}

int configure_put(bool is_group, const char *const *values, ProtobufCMessage *spec,
                  struct buf *problem)
{
    size_t count = 0;
    int error = 0;
    const struct configure_field *fields = fields_of(is_group, &count);
    for (size_t i = 0; error == 0 && i < count; i++) {
        if (values[i] != NULL) {
            error = setting_put(spec, fields[i].path, values[i], problem);
        }
    }
    return error;
}

/* The parsed command line. */
struct configure {
    uint64_t version;
    unsigned mode;    /* one of Railgun__Ensure__Mode; MODE_NOT_GIVEN: like MODE_UPDATE */
    const char *from; /* groups only */
    bool allow_data_loss;
    const char *file; /* streams only */
    bool dry_run;
    struct option_texts sets;
    const char *values[CONFIGURE_FIELDS_MAX]; /* one per row of the field table; NULL: not given */
    struct options_result args;
};

/* Parse the command line. Returns the same as options_read. */
static bool configure_read(struct configure *self, const struct command_help *help, int argc,
                           char **argv, bool is_group)
{
    struct option_spec specs[CONFIGURE_FIELDS_MAX + CONFIGURE_OWN_OPTIONS] = {
        {"version", 'V', OPTION_NUMBER, &self->version, "N",
         "version of this configuration; changes need a higher one (default: the stored one, at "
         "first 1)"},
        ENSURE_MODE_OPTION(&self->mode),
        {"allow-data-loss", 0, OPTION_FLAG, &self->allow_data_loss, NULL,
         "allow changes that remove data"},
        {"set", 's', OPTION_TEXTS, &self->sets, "PATH=VALUE",
         is_group ? "set a field by its path: ack_wait_ms=30s; may be given several times"
                  : "set a field by its path: max_age_ms=24h; may be given several times"},
    };
    size_t own = 4;
    if (is_group) {
        specs[own++] = (struct option_spec){
            "from",      0,       OPTION_TEXT,
            &self->from, "WHERE", "where a new group starts (default: first): " CTL_START_FORMS};
    } else {
        specs[own++] = (struct option_spec){
            "file",      'f',    OPTION_TEXT,
            &self->file, "FILE", "create streams from FILE (see above); -: standard input"};
        specs[own++] =
            (struct option_spec){"dry-run",      0,    OPTION_FLAG,
                                 &self->dry_run, NULL, "change nothing; show what would happen"};
    }
    self->version = UINT64_MAX; /* not given */
    self->mode = MODE_NOT_GIVEN;
    own += configure_options(is_group, specs + own, self->values);
    return options_read(help, specs, own, argc, argv, is_group ? 2 : 0, is_group ? 2 : 1,
                        &self->args);
}

/* Fill in the fields. Returns 0 or an exit code. */
static int configure_fill(const struct configure *self, bool is_group, ProtobufCMessage *spec)
{
    LOCAL_BUF(problem);
    int error = configure_put(is_group, self->values, spec, &problem);
    for (size_t i = 0; error == 0 && i < self->sets.count; i++) {
        error = setting_assign(spec, self->sets.values[i], &problem);
    }
    return error != 0 ? ctl_refuse(ERR_USAGE, "%s", buf_text(&problem)) : 0;
}

/* Fill in mode, version and so on. */
static void configure_request(const struct configure *self, Railgun__Ensure *request)
{
    request->name = borrowed(self->args.arguments[0]);
    request->has_kind = true;
    request->has_version = self->version != UINT64_MAX;
    request->version = request->has_version ? self->version : 1;
    request->has_mode = true;
    request->mode = self->mode != MODE_NOT_GIVEN ? (Railgun__Ensure__Mode) self->mode
                                                 : RAILGUN__ENSURE__MODE__MODE_UPDATE;
    request->has_allow_data_loss = self->allow_data_loss;
    request->allow_data_loss = self->allow_data_loss;
}

/* Is any option given that describes a single stream? */
static bool configure_is_given(const struct configure *self)
{
    bool is_given =
        self->mode != MODE_NOT_GIVEN || self->version != UINT64_MAX || self->sets.count > 0;
    for (size_t i = 0; i < CONFIGURE_FIELDS_MAX; i++) {
        is_given = is_given || self->values[i] != NULL;
    }
    return is_given;
}

/* Show what would change. Returns 0 or an exit code. */
static int configure_plan(struct ctl *ctl, const struct configure *self,
                          const Railgun__Ensure *request)
{
    if (self->mode != MODE_NOT_GIVEN) {
        return ctl_usage("stream ensure: use --dry-run or --mode, not both");
    }
    const struct planfile_object object = {.kind = request->kind,
                                           .name = request->name,
                                           .has_version = request->has_version,
                                           .version = request->version,
                                           .spec = &request->stream->base};
    return plan_one(ctl, &object, self->allow_data_loss);
}

int configure_stream_ensure(struct ctl *ctl, int argc, char **argv)
{
    const struct command_help help = {
        "adminctl stream ensure NAME [options]",
        "Create a stream, or check its configuration. Only the given options are compared. It is "
        "safe to repeat.\nExit code 4 if the stream exists with another configuration; the "
        "differences are shown.\n\nadminctl stream ensure -f FILE [--dry-run] "
        "[--allow-data-loss]\nCreate streams with their groups, and exchanges, from a file (see "
        "etc/streams.conf). If any part is refused, nothing is changed, and the exit code is 4."};
    struct configure self = {0};
    Railgun__Ensure request = RAILGUN__ENSURE__INIT;

    if (!configure_read(&self, &help, argc, argv, false)) {
        return self.args.exit_code;
    }
    if ((self.file != NULL) == (self.args.count == 1)) {
        return ctl_usage("stream ensure: give a NAME or --file");
    }
    if (self.file != NULL && configure_is_given(&self)) {
        return ctl_usage(
            "stream ensure: --file cannot be combined with options that configure a stream");
    }
    if (self.file != NULL) {
        return plan_run(ctl, self.file, self.dry_run, self.allow_data_loss);
    }
    ProtobufCMessage *spec = setting_new(&railgun__stream_spec__descriptor);
    int result = configure_fill(&self, false, spec);
    if (result == 0) {
        configure_request(&self, &request);
        request.kind = RAILGUN__KIND__KIND_STREAM;
        request.stream = (Railgun__StreamSpec *) spec;
        const struct ensure_object object = {"stream", NULL, self.args.arguments[0]};
        result = self.dry_run ? configure_plan(ctl, &self, &request)
                              : ensure_ask(ctl, &object, &request);
    }
    scan_free(&spec);
    return result;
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

int configure_group_ensure(struct ctl *ctl, int argc, char **argv)
{
    const struct command_help help = {
        "adminctl group ensure STREAM GROUP [options]",
        "Create a group, or check its configuration. Only the given options are compared. It is "
        "safe to repeat.\nExit code 4 if the group exists with another configuration; the "
        "differences are shown."};
    struct configure self = {0};
    Railgun__Ensure request = RAILGUN__ENSURE__INIT;

    if (!configure_read(&self, &help, argc, argv, true)) {
        return self.args.exit_code;
    }
    ProtobufCMessage *spec = setting_new(&railgun__group_spec__descriptor);
    int result = configure_fill(&self, true, spec);
    if (result == 0) {
        result = configure_start(self.from, (Railgun__GroupSpec *) spec);
    }
    if (result == 0) {
        configure_request(&self, &request);
        request.kind = RAILGUN__KIND__KIND_GROUP;
        request.group = borrowed(self.args.arguments[1]);
        request.group_spec = (Railgun__GroupSpec *) spec;
        const struct ensure_object object = {"group", self.args.arguments[0],
                                             self.args.arguments[1]};
        result = ensure_ask(ctl, &object, &request);
    }
    scan_free(&spec);
    return result;
}
