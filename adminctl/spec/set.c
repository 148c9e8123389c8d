/* set: see the header. `set` reads the stored version, and sends an Ensure with the next one. If
 * another program has used the next version in the meantime, `set` starts again, so that changes
 * made at the same time all succeed. Before each Ensure it asks what would change: a `set` that
 * changes nothing, or only locked fields, must not raise the version. */
#include "adminctl/spec/set.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/base/err.h"
#include "common/base/str.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/scan.h"

#include "adminctl/base/request.h"
#include "adminctl/spec/configure.h"
#include "adminctl/spec/ensure.h"
#include "adminctl/base/options.h"
#include "common/show/fields.h"

enum { CHANGE_TRIES = 20 };

/* An Ensure with "replicas: 1" also accepts a stream that has three. But `set` asks for a change,
 * so it must refuse. Returns 0 or an exit code. */
static int replicas_check(const Railgun__StreamSpec *wanted, const Railgun__StreamSpec *stored,
                          const char *what)
{
    if (wanted == NULL || stored == NULL || !wanted->has_replicas || wanted->replicas != 1 ||
        stored->replicas <= 1) {
        return 0;
    }
    return ctl_refuse(ERR_IMMUTABLE,
                      "cannot %s: it has %u replicas, and their number cannot be lowered to 1",
                      what, (unsigned) stored->replicas);
}

/* The stream of partition 0 has a label with the number of a Kafka topic's partitions. */
static void note_partitions(const char *name, const Railgun__StreamSpec *stored)
{
    struct span labels = span_of(stored != NULL && stored->labels != NULL ? stored->labels : "");
    uint64_t count = 0;
    while (labels.size != 0) {
        struct span value = str_take(&labels, '\n');
        if (span_is(str_take(&value, '='), "kafka.partitions") && str_to_u64(value, &count) == 0 &&
            count > 1) {
            ctl_note("'%s' is only partition 0 of a Kafka topic with %" PRIu64 " partitions. To "
                     "change all of them, use a Kafka client or the dashboard",
                     name, count);
        }
    }
}

/* Read the stored version, and check the replicas. Returns 0 or an exit code. */
static int version_read(struct ctl *ctl, const Railgun__Ensure *request, const char *group,
                        const char *what, uint64_t *ret_version)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, answer);
    int result = ask_describe(ctl, request->name, group, what, &answer);
    if (result == 0) {
        *ret_version = group != NULL ? answer->group->version : answer->stream->version;
        result = group != NULL ? 0 : replicas_check(request->stream, answer->stream->spec, what);
        if (result == 0 && group == NULL && !request->has_version) { /* only in the first try */
            note_partitions(request->name, answer->stream->spec);
        }
    }
    return result;
}

/* Print the result. */
static int set_show(struct ctl *ctl, const struct ensure_object *object,
                    const Railgun__EnsureOk *answer)
{
    int result = ensure_show(ctl, object, answer, false);
    if (result == 0 && ensure_count_locked(answer) != 0) {
        result = ctl_refuse(ERR_LOCKED, "a locked field stays as it is: unlock it to change it");
    }
    return result;
}

/* Send the request in this mode. Returns 0 and the answer, or an error. ERR_VERSION_CONFLICT:
 * another program has already used the request's version. */
static int set_try(struct ctl *ctl, Railgun__Ensure *request, Railgun__Ensure__Mode mode,
                   Railgun__EnsureOk **ret_answer, Railgun__Error **ret_refusal)
{
    Railgun__EnsureOk *answer = NULL;
    request->mode = mode;
    int error = ASK_QUIETLY(ctl, request, &answer, ret_refusal);
    if (error == 0 && answer->result == RAILGUN__ENSURE_OK__RESULT__STALE_VERSION) {
        SCAN_FREE(&answer);
        return ERR_VERSION_CONFLICT;
    }
    *ret_answer = answer;
    return error;
}

/* First ask what would change. Then send the change, unless it would change nothing. */
static int set_once(struct ctl *ctl, Railgun__Ensure *request, Railgun__EnsureOk **ret_answer,
                    Railgun__Error **ret_refusal)
{
    Railgun__EnsureOk *answer = NULL;
    int error = set_try(ctl, request, RAILGUN__ENSURE__MODE__MODE_CHECK, &answer, ret_refusal);
    if (error == 0 && ensure_count_locked(answer) == answer->n_diff) {
        answer->result = RAILGUN__ENSURE_OK__RESULT__UNCHANGED;
    } else if (error == 0) {
        SCAN_FREE(&answer);
        error =
            set_try(ctl, request, RAILGUN__ENSURE__MODE__MODE_UPDATE_ONLY, &answer, ret_refusal);
    }
    *ret_answer = answer;
    return error;
}

/* The request is complete except for version and mode: set them, send it, and print the result. */
static int set_ask(struct ctl *ctl, Railgun__Ensure *request, const char *group, const char *what)
{
    int result = 0;
    const struct ensure_object object = {group != NULL ? "group" : "stream",
                                         group != NULL ? request->name : NULL,
                                         group != NULL ? group : request->name};
    for (unsigned tries = 1; result == 0; tries++) {
        uint64_t version = 0;
        LOCAL_MESSAGE(Railgun__EnsureOk, answer);
        LOCAL_MESSAGE(Railgun__Error, refusal);
        result = version_read(ctl, request, group, what, &version);
        if (result != 0) {
            break;
        }
        request->has_version = true;
        request->version = version + 1;
        int error = set_once(ctl, request, &answer, &refusal);
        if (error == ERR_VERSION_CONFLICT && tries < CHANGE_TRIES) {
            SCAN_FREE(&answer);
            continue;
        }
        result = error != 0 ? ensure_explain(ctl, &object, error, refusal, what, false)
                            : set_show(ctl, &object, answer);
        break;
    }
    return result;
}

/* Fill in the fields from the arguments. Returns 0 or an exit code. */
static int set_fill(ProtobufCMessage *spec, const struct options_result *args, int first,
                    bool is_group, const char *const *values)
{
    LOCAL_BUF(problem);
    int error = configure_put(is_group, values, spec, &problem);
    for (int i = first; error == 0 && i < args->count; i++) {
        error = setting_assign(spec, args->arguments[i], &problem);
    }
    return error != 0 ? ctl_usage("set: %s", buf_text(&problem)) : 0;
}

static int set_run(struct ctl *ctl, int argc, char **argv, bool is_group)
{
    bool allow_data_loss = false;
    const char *values[CONFIGURE_FIELDS_MAX] = {NULL};
    struct option_spec specs[CONFIGURE_FIELDS_MAX + 1] = {{"allow-data-loss", 0, OPTION_FLAG,
                                                           &allow_data_loss, NULL,
                                                           "allow changes that remove data"}};
    size_t spec_count = 1 + configure_options(is_group, specs + 1, values);
    const struct command_help help = {
        is_group ? "adminctl group set STREAM GROUP PATH=VALUE... [options]"
                 : "adminctl stream set NAME PATH=VALUE... [options]",
        is_group ? "Change fields of the configuration, such as ack_wait_ms=30s or "
                   "dlq.max_failed=5.\nExit code 4 if a field cannot be changed or is locked."
                 : "Change fields of the configuration, such as max_age_ms=24h or "
                   "dedup.window=5m.\nExit code 4 if a field cannot be changed or is locked."};
    struct options_result args;
    int result = 0;
    int first = is_group ? 2 : 1;
    char what[320];

    if (!options_read(&help, specs, spec_count, argc, argv, first, OPTIONS_ARGUMENTS_MAX, &args)) {
        return args.exit_code;
    }
    bool is_given = args.count > first;
    for (size_t i = 0; i < CONFIGURE_FIELDS_MAX; i++) {
        is_given = is_given || values[i] != NULL;
    }
    if (!is_given) {
        return ctl_usage("set: name a field, for example max_age=7d or --max-age 7d");
    }
    ProtobufCMessage *spec = setting_new(is_group ? &railgun__group_spec__descriptor
                                                  : &railgun__stream_spec__descriptor);
    Railgun__Ensure request = {
        MESSAGE(ensure),
        .name = borrowed(args.arguments[0]),
        WITH(kind, is_group ? RAILGUN__KIND__KIND_GROUP : RAILGUN__KIND__KIND_STREAM),
        .has_mode = true,
        .has_allow_data_loss = allow_data_loss,
        .allow_data_loss = allow_data_loss,
    };
    if (is_group) {
        request.group = borrowed(args.arguments[1]);
        request.group_spec = (Railgun__GroupSpec *) spec;
    } else {
        request.stream = (Railgun__StreamSpec *) spec;
    }
    (void) snprintf(what, sizeof(what), "set %s '%.255s'", is_group ? "group" : "stream",
                    args.arguments[first - 1]);
    result = set_fill(spec, &args, first, is_group, values);
    if (result == 0) {
        result = set_ask(ctl, &request, is_group ? args.arguments[1] : NULL, what);
    }
    scan_free(&spec);
    return result;
}

int change_stream_set(struct ctl *ctl, int argc, char **argv)
{
    return set_run(ctl, argc, argv, false);
}

int change_group_set(struct ctl *ctl, int argc, char **argv)
{
    return set_run(ctl, argc, argv, true);
}

/* --- locks --- */

static int lock_show(struct ctl *ctl, const struct options_result *args, bool is_group,
                     const Railgun__LockOk *answer)
{
    struct output *out = report_object(ctl);
    output_text(out, "stream", span_of(args->arguments[0]));
    if (is_group) {
        output_text(out, "group", span_of(args->arguments[1]));
    }
    output_list(out, "locked");
    for (size_t i = 0; i < answer->n_locked; i++) {
        output_object(out, NULL);
        output_text(out, "path", span_of(answer->locked[i]));
        output_end(out);
    }
    output_end(out);
    return report_end(&out);
}

static int lock_run(struct ctl *ctl, int argc, char **argv, bool is_group, bool unlock)
{
    static const char *const usages[2][2] = {
        {"adminctl stream lock NAME [PATH...]", "adminctl stream unlock NAME [PATH...]"},
        {"adminctl group lock STREAM GROUP [PATH...]",
         "adminctl group unlock STREAM GROUP [PATH...]"}};
    static const char *const summaries[2] = {
        "Lock fields of the configuration: `ensure` does not change them, and reports them as "
        "locked.\nPATH is a field such as description; dedup or dlq means all fields in it. "
        "Without a PATH: show the locked fields.",
        "Unlock fields of the configuration, so that `ensure` can change them again.\nPATH is a "
        "field such as description; dedup or dlq means all fields in it. Without a PATH: show the "
        "locked fields."};
    const struct command_help help = {usages[is_group][unlock], summaries[unlock]};
    struct options_result args;
    int result = 0;
    int first = is_group ? 2 : 1;
    char what[320];
    struct buf texts[OPTIONS_ARGUMENTS_MAX] = {{0}};
    char *paths[OPTIONS_ARGUMENTS_MAX];
    LOCAL_MESSAGE(Railgun__LockOk, answer);

    if (!options_read(&help, NULL, 0, argc, argv, first, OPTIONS_ARGUMENTS_MAX, &args)) {
        return args.exit_code;
    }
    Railgun__Lock request = {MESSAGE(lock), .name = borrowed(args.arguments[0])};
    if (is_group) {
        request.group = borrowed(args.arguments[1]);
    }
    for (int i = first; i < args.count; i++) {
        struct buf *text = &texts[i - first];
        setting_path(is_group ? &railgun__group_spec__descriptor
                              : &railgun__stream_spec__descriptor,
                     args.arguments[i], text);
        paths[i - first] = borrowed(buf_text(text));
    }
    request.has_kind = true;
    request.kind = is_group ? RAILGUN__KIND__KIND_GROUP : RAILGUN__KIND__KIND_STREAM;
    request.n_paths = (size_t) (args.count - first);
    request.paths = paths;
    request.has_unlock = true;
    request.unlock = unlock;
    (void) snprintf(what, sizeof(what), "%s fields of %s '%.255s'", unlock ? "unlock" : "lock",
                    is_group ? "group" : "stream", args.arguments[first - 1]);
    result = ASK(ctl, &request, what, &answer);
    for (int i = 0; i < OPTIONS_ARGUMENTS_MAX; i++) {
        buf_release(&texts[i]);
    }
    if (result == 0) {
        result = lock_show(ctl, &args, is_group, answer);
    }
    return result;
}

int change_stream_lock(struct ctl *ctl, int argc, char **argv)
{
    return lock_run(ctl, argc, argv, false, false);
}

int change_stream_unlock(struct ctl *ctl, int argc, char **argv)
{
    return lock_run(ctl, argc, argv, false, true);
}

int change_group_lock(struct ctl *ctl, int argc, char **argv)
{
    return lock_run(ctl, argc, argv, true, false);
}

int change_group_unlock(struct ctl *ctl, int argc, char **argv)
{
    return lock_run(ctl, argc, argv, true, true);
}
