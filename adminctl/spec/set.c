/* set: change an existing configuration: set, lock and unlock fields. `set` reads the stored
 * version, and sends an Ensure with the next one. If another program has used the next version in
 * the meantime, `set` starts again, so that changes made at the same time all succeed. Before each
 * Ensure it asks what would change: a `set` that changes nothing, or only locked fields, must not
 * raise the version. */
#include <string.h>

#include "common/base/err.h"
#include "common/show/fields.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/scan.h"

#include "adminctl/base/command.h"
#include "adminctl/base/partitions.h"
#include "adminctl/base/request.h"
#include "adminctl/spec/configure.h"
#include "adminctl/spec/ensure.h"
#include "adminctl/spec/plan.h"
#include "adminctl/spec/preview.h"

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

/* Read the stored version, and check the replicas. Returns 0 or an exit code. */
static int version_read(struct ctl *ctl, const Railgun__Ensure *request, const char *group,
                        const char *what, uint64_t *ret_version)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, answer);
    Railgun__Describe describe = {MESSAGE(describe),         WITH(kind, request->kind),
                                  .name = request->name,     .group = borrowed(group),
                                  WITH(only_settings, true), UNLESS_0(scope, request->scope)};
    int result = ASK(ctl, &describe, what, &answer);
    if (result == 0) {
        *ret_version = group != NULL ? answer->group->version : answer->stream->version;
        result = group != NULL ? 0 : replicas_check(request->stream, answer->stream->spec, what);
    }
    return result;
}

/* Print the result. */
static int set_show(struct ctl *ctl, const struct ensure_object *object,
                    const Railgun__EnsureOk *answer)
{
    int result = ensure_show(ctl, object, answer, false);
    return result == 0 ? ensure_refuse_locked(answer) : result;
}

/* Send the request in this mode. Returns 0 and the answer, or an error. ERR_VERSION_CONFLICT:
 * another program has already used the request's version. */
static int set_try(struct ctl *ctl, Railgun__Ensure *request, Railgun__Ensure__Mode mode,
                   Railgun__EnsureOk **ret_answer, Railgun__Error **ret_refusal)
{
    request->mode = mode;
    int error = ASK_QUIETLY(ctl, request, ret_answer, ret_refusal);
    if (error == 0 && (*ret_answer)->result == RAILGUN__ENSURE_OK__RESULT__STALE_VERSION) {
        SCAN_FREE(ret_answer);
        return ERR_VERSION_CONFLICT;
    }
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
    const struct ensure_object object = {group != NULL ? "group" : "stream",
                                         group != NULL ? request->name : NULL,
                                         group != NULL ? group : request->name,
                                         ctl->partitions->is_whole ? ctl->partitions->count : 0};
    for (unsigned tries = 1;; tries++) {
        uint64_t version = 0;
        LOCAL_MESSAGE(Railgun__EnsureOk, answer);
        LOCAL_MESSAGE(Railgun__Error, refusal);
        int result = version_read(ctl, request, group, what, &version);
        if (result != 0) {
            return result;
        }
        request->has_version = true;
        request->version = version + 1;
        if (preview_given) {
            request->mode = RAILGUN__ENSURE__MODE__MODE_UPDATE_ONLY;
            return preview_show(ctl, &(Railgun__Preview){MESSAGE(preview), .ensure = request});
        }
        int error = set_once(ctl, request, &answer, &refusal);
        if (error == ERR_VERSION_CONFLICT && tries < CHANGE_TRIES) {
            continue;
        }
        return error != 0 ? ensure_explain(ctl, &object, error, refusal, what, false)
                          : set_show(ctl, &object, answer);
    }
}

/* Fill in the fields from the arguments. Returns 0 or an exit code. */
static int set_fill(ProtobufCMessage *spec, const struct ctl *ctl, int first, bool is_group)
{
    LOCAL_BUF(problem);
    int error = configure_put(is_group, spec, &problem);
    for (int i = first; error == 0 && i < ctl->argument_count; i++) {
        error = setting_assign(spec, ctl->arguments[i], &problem);
    }
    return error != 0 ? ctl_usage("set: %s", buf_text(&problem)) : 0;
}

static bool given_allow_data_loss;
static const struct option_spec set_specs[] = {
    {"allow-data-loss", 0, OPTION_FLAG, &given_allow_data_loss, NULL,
     "allow changes that remove data"},
    PREVIEW_OPTION,
};

static ProtobufCMessage *given_spec;

/* The server changes all chosen partitions, or none. */
static int set_all(struct ctl *ctl)
{
    bool is_group = strcmp(ctl->noun, "group") == 0;
    const struct planfile_object object = {
        .kind = is_group ? RAILGUN__KIND__KIND_GROUP : RAILGUN__KIND__KIND_STREAM,
        .name = borrowed(ctl->arguments[0]),
        .group = borrowed(is_group ? ctl->arguments[1] : NULL),
        .spec = given_spec,
    };
    Railgun__Ensure request = plan_request(&object, given_allow_data_loss);
    request.scope = preview_scope(ctl);
    request.has_scope = request.scope != 0;
    return set_ask(ctl, &request, object.group, ctl->what);
}

/* New partitions come in one step with the other changes. */
static int set_partitions(struct ctl *ctl)
{
    struct planfile_object object = {.kind = RAILGUN__KIND__KIND_STREAM,
                                     .name = borrowed(ctl->arguments[0]),
                                     .has_version = true,
                                     .spec = given_spec};
    int result = configure_partitions(&object);
    if (result != 0 || object.partitions == ctl->partitions->count) {
        ((Railgun__StreamSpec *) given_spec)->has_partitions = false;
        return result != 0 ? result : set_all(ctl);
    }
    const Railgun__Ensure request = plan_request(&object, given_allow_data_loss);
    result = version_read(ctl, &request, NULL, ctl->what, &object.version);
    object.version++;
    return result != 0     ? result
           : preview_given ? plan_one(ctl, &object, given_allow_data_loss)
                           : plan_ensure(ctl, &object, given_allow_data_loss);
}

static int set_run(struct ctl *ctl)
{
    bool is_group = strcmp(ctl->noun, "group") == 0;
    int first = is_group ? 2 : 1;

    if (ctl->argument_count == first && !configure_has_fields()) {
        return ctl_usage("set: name a field, for example max_age=7d or --max-age 7d");
    }
    given_spec = setting_new(is_group ? &railgun__group_spec__descriptor
                                      : &railgun__stream_spec__descriptor);
    int result = set_fill(given_spec, ctl, first, is_group);
    /* On one stream, partitions=N sets only that field: it mends a topic without its count. */
    bool counts_topic = !is_group && ctl->partitions->is_whole &&
                        ((Railgun__StreamSpec *) given_spec)->has_partitions;
    if (result == 0 && (counts_topic || options_has(span_of("partitions")))) {
        result = set_partitions(ctl);
    } else if (result == 0) {
        result = set_all(ctl);
    }
    scan_free(&given_spec);
    return result;
}

/* --- locks --- */

static int lock_show(struct ctl *ctl, bool is_group, const Railgun__LockOk *answer)
{
    struct output *out = report_object(ctl);
    output_text(out, "stream", span_of(ctl->arguments[0]));
    if (is_group) {
        output_text(out, "group", span_of(ctl->arguments[1]));
    }
    output_list(out, "locked");
    for (size_t i = 0; i < answer->n_locked; i++) {
        output_object(out, NULL);
        output_text(out, "path", span_of(answer->locked[i]));
        output_end(out);
    }
    return report_end(&out);
}

static const char lock_help[] =
    "Lock fields of the configuration: `ensure` does not change them, and reports them as "
    "locked.\nPATH is a field such as description; dedup or dlq means all fields in it. "
    "Without a PATH: show the locked fields.";
static const char unlock_help[] =
    "Unlock fields of the configuration, so that `ensure` can change them again.\nPATH is a "
    "field such as description; dedup or dlq means all fields in it. Without a PATH: show the "
    "locked fields.";

static int lock_run(struct ctl *ctl)
{
    bool is_group = strcmp(ctl->noun, "group") == 0;
    int first = is_group ? 2 : 1;
    struct buf texts[OPTIONS_ARGUMENTS_MAX] = {{0}};
    char *paths[OPTIONS_ARGUMENTS_MAX];
    LOCAL_MESSAGE(Railgun__LockOk, answer);

    for (int i = first; i < ctl->argument_count; i++) {
        struct buf *text = &texts[i - first];
        setting_path(is_group ? &railgun__group_spec__descriptor
                              : &railgun__stream_spec__descriptor,
                     ctl->arguments[i], text);
        paths[i - first] = borrowed(buf_text(text));
    }
    Railgun__Lock request = {
        MESSAGE(lock),
        WITH(kind, is_group ? RAILGUN__KIND__KIND_GROUP : RAILGUN__KIND__KIND_STREAM),
        .name = borrowed(ctl->arguments[0]),
        .group = borrowed(is_group ? ctl->arguments[1] : NULL),
        .n_paths = (size_t) (ctl->argument_count - first),
        .paths = paths,
        WITH(unlock, strcmp(ctl->verb, "unlock") == 0),
    };
    int result = ASK(ctl, &request, ctl->what, &answer);
    for (int i = 0; i < OPTIONS_ARGUMENTS_MAX; i++) {
        buf_release(&texts[i]);
    }
    return result != 0 ? result : lock_show(ctl, is_group, answer);
}

const struct command set_commands[] = {
    {.usage = "adminctl stream set NAME PATH=VALUE... [options]",
     .summary = "change fields of the configuration",
     .help = "Change fields of the configuration, such as max_age_ms=24h or dedup.window=5m.\nExit "
             "code 4 if a field cannot be changed or is locked.",
     .arguments = {1, OPTIONS_ARGUMENTS_MAX},
     OPTIONS(set_specs),
     .more_options = configure_stream_options,
     PARTITIONS(.runs_once = true, .question_of = configure_question),
     .what = "set stream '$1'",
     .run = set_run},
    {.usage = "adminctl stream lock NAME [PATH...]",
     .summary = "lock fields, so that `ensure` cannot change them",
     .help = lock_help,
     PARTITIONS(0),
     .what = "lock fields of stream '$1'",
     .run = lock_run},
    {.usage = "adminctl stream unlock NAME [PATH...]",
     .summary = "unlock fields",
     .help = unlock_help,
     PARTITIONS(0),
     .what = "unlock fields of stream '$1'",
     .run = lock_run},
    {.usage = "adminctl group set STREAM GROUP PATH=VALUE... [options]",
     .summary = "change fields of the configuration",
     .help = "Change fields of the configuration, such as ack_wait_ms=30s or "
             "dlq.max_failed=5.\nExit code 4 if a field cannot be changed or is locked.",
     .arguments = {2, OPTIONS_ARGUMENTS_MAX},
     OPTIONS(set_specs),
     .more_options = configure_group_options,
     PARTITIONS(.runs_once = true, .question_of = configure_question),
     .what = "set group '$2'",
     .run = set_run},
    {.usage = "adminctl group lock STREAM GROUP [PATH...]",
     .summary = "lock fields, so that `ensure` cannot change them",
     .help = lock_help,
     PARTITIONS(.may_lack = true),
     .what = "lock fields of group '$2'",
     .run = lock_run},
    {.usage = "adminctl group unlock STREAM GROUP [PATH...]",
     .summary = "unlock fields",
     .help = unlock_help,
     PARTITIONS(.may_lack = true),
     .what = "unlock fields of group '$2'",
     .run = lock_run},
    {0},
};
