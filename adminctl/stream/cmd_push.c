/* push: creates, lists and controls pushes. A push is a group, so the commands of groups and dead
 * letters work for it, too. Must never show a secret that the server has not stored. */
#include <inttypes.h>

#include "common/base/err.h"
#include "common/base/hint.h"
#include "common/show/changed.h"
#include "common/show/info.h"
#include "common/show/items.h"
#include "common/wire/push_secret.h"
#include "common/wire/scan.h"

#include "adminctl/base/command.h"
#include "adminctl/base/context.h"
#include "adminctl/base/listing.h"
#include "adminctl/base/node_conf.h"
#include "adminctl/base/partitions.h"
#include "adminctl/base/position.h"
#include "adminctl/base/request.h"
#include "adminctl/spec/configure.h"
#include "adminctl/spec/ensure.h"
#include "adminctl/stream/summary.h"

enum { FORMAT_NOT_GIVEN = 99 };

#define SECRET_FILE_OPTION(target)                                                                 \
    {                                                                                              \
        "secret-file", 0, OPTION_TEXT, (target), "FILE",                                           \
            "take the secret from FILE (-: standard input) instead of making "                     \
            "one: " PUSH_SECRET_FORM                                                               \
    }

#define HEADERS_FILE_OPTION(target)                                                                \
    {                                                                                              \
        "headers-file", 0, OPTION_TEXT, (target), "FILE",                                          \
            "send the secret headers in FILE (-: standard input) with each request: lines such "   \
            "as "                                                                                  \
            "`Authorization: Bearer TOKEN`"                                                        \
    }

/* Describe a group that must be a push. Returns 0 or an exit code. */
static int describe(struct ctl *ctl, Railgun__DescribeOk **ret_answer)
{
    int result = ask_describe(ctl, ctl->arguments[0], ctl->arguments[1], ctl->what, ret_answer);
    if (result == 0 &&
        ((*ret_answer)->group->spec == NULL || (*ret_answer)->group->spec->push == NULL)) {
        SCAN_FREE(ret_answer);
        return ctl_refuse(ERR_NOT_FOUND, "cannot %s: this group is no push", ctl->what);
    }
    return result;
}

static bool has_shown_secret;

/* `secret` may be NULL. */
static int show_result(const struct ctl *ctl, const char *result, const char *secret)
{
    struct output *out = report_object(ctl);
    output_text(out, "stream", span_of(ctl->arguments[0]));
    output_text(out, "push", span_of(ctl->arguments[1]));
    output_text(out, "result", span_of(result));
    if (strcmp(result, "deleted") == 0) {
        context_report(out, ctl);
    }
    if (secret != NULL) {
        output_text(out, "secret", span_of(secret));
    }
    has_shown_secret |= secret != NULL;
    return report_end(&out);
}

/* --- ensure, and secrets --- */

/* Read a secret from a file, or make one if `path` is NULL. Returns 0 or an exit code. */
static int secret_get(const char *path, struct buf *out)
{
    LOCAL_SECRET(key);
    if (path == NULL) {
        push_secret_make(out);
        return 0;
    }
    int result = node_conf_secret("--secret-file", path, out);
    if (result == 0 && push_secret_read(buf_span(out), &key) != 0) {
        result = ctl_usage("--secret-file: the file must have " PUSH_SECRET_FORM);
    }
    return result;
}

/* Returns 0 or an exit code. */
static int headers_get(const char *path, struct buf *out)
{
    int result = node_conf_secret("--headers-file", path, out);
    const char *reason = push_headers_problem(buf_span(out));
    return result == 0 && reason != NULL ? ctl_usage("--headers-file: %s", reason) : result;
}

/* `version` UINT64_MAX: not given. */
static Railgun__Ensure request_of(const struct ctl *ctl, Railgun__GroupSpec *spec, uint64_t version)
{
    return (Railgun__Ensure){
        MESSAGE(ensure),
        WITH(kind, RAILGUN__KIND__KIND_GROUP),
        .name = borrowed(ctl->arguments[0]),
        .group = borrowed(ctl->arguments[1]),
        .has_version = version != UINT64_MAX,
        .version = version,
        .group_spec = spec,
    };
}

/* The server compares secrets. So "unchanged" means that this very one is stored: the library has
 * sent the request again. */
static bool has_stored(const Railgun__EnsureOk *answer)
{
    return answer->result == RAILGUN__ENSURE_OK__RESULT__CREATED ||
           ((answer->result == RAILGUN__ENSURE_OK__RESULT__UNCHANGED ||
             answer->result == RAILGUN__ENSURE_OK__RESULT__UPDATED) &&
            ensure_count_locked(answer) == 0);
}

/* A secret that was made here is only for a new push: one that exists keeps its own. */
static int ensure_send(struct ctl *ctl, Railgun__Ensure *request, const char *secret,
                       bool is_made_here)
{
    const struct ensure_object object = {"push", ctl->arguments[0], ctl->arguments[1], 0};
    Railgun__PushSpec *spec = request->group_spec->push;
    LOCAL_MESSAGE(Railgun__EnsureOk, answer);
    LOCAL_MESSAGE(Railgun__Error, refusal);
    int result = 0;
    spec->secret = borrowed(secret);
    request->has_mode = is_made_here;
    request->mode = RAILGUN__ENSURE__MODE__MODE_CREATE_ONLY;
    int error = is_made_here ? ASK_QUIETLY(ctl, request, &answer, &refusal) : 0;
    if (error != 0) {
        result = ensure_explain(ctl, &object, error, refusal, ctl->what, true);
    } else if (is_made_here && has_stored(answer)) {
        result = show_result(ctl, "created", secret);
    } else {
        spec->secret = is_made_here ? NULL : spec->secret;
        request->has_mode = false;
        request->mode = RAILGUN__ENSURE__MODE__MODE_UPDATE;
        result = ensure_ask(ctl, &object, request);
    }
    spec->secret = NULL; /* it was borrowed */
    return result;
}

/* The command that has made a push also gives its copy the secrets. A change needs a higher
 * version, although the copy then keeps that of its source. */
static void raise_version_of_copy(struct ctl *ctl, Railgun__Ensure *request)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, stored);
    Railgun__Describe ask = {MESSAGE(describe), WITH(kind, RAILGUN__KIND__KIND_GROUP),
                             .name = request->name, .group = request->group};
    if (ASK_QUIETLY(ctl, &ask, &stored, NULL) == 0 && stored->group != NULL &&
        stored->group->spec != NULL && stored->group->spec->copied) {
        request->has_version = true;
        request->version = stored->group->version + 1;
    }
}

static const char *given_url;
static unsigned given_format = FORMAT_NOT_GIVEN;
static const char *given_from;
static const char *given_secret_file;
static const char *given_headers_file;
static uint64_t given_version = UINT64_MAX;
static const struct option_spec push_ensure_specs[] = {
    {"url", 'u', OPTION_TEXT, &given_url, "URL", "where the records are posted"},
    {"format", 0, OPTION_CHOICE, &given_format, "batch|single",
     "batch (default): records as JSON, with their offsets; single: one payload at a time"},
    {"from", 0, OPTION_TEXT, &given_from, "WHERE",
     "where a new push starts (default: first): " POSITION_HELP},
    SECRET_FILE_OPTION(&given_secret_file),
    HEADERS_FILE_OPTION(&given_headers_file),
    ENSURE_VERSION_OPTION(&given_version),
};

static const char *new_secret;
static const char *new_headers; /* NULL: not given */

/* All partitions get the same secrets, because they have one receiver. */
static int run_with_secrets(struct ctl *ctl, int (*run)(struct ctl *ctl))
{
    LOCAL_SECRET(secret);
    LOCAL_SECRET(headers);
    int result = secret_get(given_secret_file, &secret);
    if (result == 0 && given_headers_file != NULL) {
        result = headers_get(given_headers_file, &headers);
        new_headers = buf_text(&headers);
    }
    new_secret = buf_text(&secret);
    result = result == 0 ? partitions_each(ctl, run) : result;
    new_secret = new_headers = NULL;
    if (has_shown_secret) {
        ctl_note("give the secret to the receiver: it is not shown again");
    }
    return result;
}

static int ensure_one(struct ctl *ctl)
{
    LOCAL_SECRET(problem);
    ProtobufCMessage *spec = setting_new(&railgun__group_spec__descriptor);
    Railgun__Ensure request = request_of(ctl, (Railgun__GroupSpec *) spec, given_version);
    int error = setting_put(spec, "push.url", given_url, &problem);
    error = error != 0 ? error : configure_put(true, spec, &problem);
    int result = error != 0 ? ctl_refuse(ERR_USAGE, "%s", buf_text(&problem))
                            : configure_start(given_from, request.group_spec);
    if (result == 0 && new_headers != NULL &&
        setting_put(spec, "push.headers", new_headers, &problem) != 0) {
        result = ctl_usage("--headers-file: not valid");
    }
    result = result != 0 ? result : ctl_connect(ctl);
    if (result == 0 && (given_secret_file != NULL || given_headers_file != NULL)) {
        raise_version_of_copy(ctl, &request);
    }
    if (result == 0) {
        request.group_spec->push->has_format = given_format != FORMAT_NOT_GIVEN;
        request.group_spec->push->format = (Railgun__PushSpec__Format) given_format;
        result = ensure_send(ctl, &request, new_secret, given_secret_file == NULL);
    }
    scan_free(&spec);
    return result;
}

/* A secret that is made here must not go to only some partitions: they have one receiver. */
static int check_one_secret(struct ctl *ctl)
{
    LOCAL_MESSAGE(Railgun__ListOk, page);
    const Railgun__ListItem *push = NULL;
    if (!ctl->partitions->is_whole || given_secret_file != NULL) {
        return 0;
    }
    int result = summary_find(ctl, ctl->arguments[1], true, &page, &push);
    if (result != 0 || push == NULL || push->uncommitted == 0) {
        return result;
    }
    return ctl_refuse(ERR_DIFFERS,
                      "cannot %s: only some partitions have it, and the others would get another "
                      "secret. Give its secret with --secret-file, or choose one --partition",
                      ctl->what);
}

static int push_ensure(struct ctl *ctl)
{
    int result =
        given_url != NULL ? check_one_secret(ctl) : ctl_usage("push ensure: --url is needed");
    return result != 0 ? result : run_with_secrets(ctl, ensure_one);
}

/* Give the push the secrets of `change`. Returns 0 or an exit code. */
static int change_secrets(struct ctl *ctl, Railgun__PushSpec change)
{
    const struct ensure_object object = {"push", ctl->arguments[0], ctl->arguments[1], 0};
    LOCAL_MESSAGE(Railgun__DescribeOk, stored);
    LOCAL_MESSAGE(Railgun__EnsureOk, answer);
    LOCAL_MESSAGE(Railgun__Error, refusal);
    int result = describe(ctl, &stored);
    if (result != 0) {
        return result;
    }
    change.url = stored->group->spec->push->url;
    Railgun__GroupSpec spec = {MESSAGE(group_spec), .push = &change};
    Railgun__Ensure request = request_of(ctl, &spec, stored->group->version + 1);
    request.has_mode = true;
    request.mode = RAILGUN__ENSURE__MODE__MODE_UPDATE_ONLY;
    int error = ASK_QUIETLY(ctl, &request, &answer, &refusal);
    if (error != 0) {
        result = ensure_explain(ctl, &object, error, refusal, ctl->what, false);
    } else if (!has_stored(answer)) {
        result =
            ctl_refuse(ERR_DIFFERS, "cannot %s: it is locked, or has just been changed", ctl->what);
    }
    return result;
}

static const struct option_spec push_rotate_specs[] = {
    SECRET_FILE_OPTION(&given_secret_file),
    HEADERS_FILE_OPTION(&given_headers_file),
};

static int rotate_one(struct ctl *ctl)
{
    Railgun__PushSpec change = {MESSAGE(push_spec), .secret = borrowed(new_secret),
                                .headers = borrowed(new_headers)};
    int result = change_secrets(ctl, change);
    return result != 0 ? result
                       : show_result(ctl, "rotated", given_secret_file == NULL ? new_secret : NULL);
}

static int push_rotate(struct ctl *ctl)
{
    return run_with_secrets(ctl, rotate_one);
}

/* --- commands without options --- */

static int push_retire(struct ctl *ctl)
{
    char none[] = "";
    Railgun__PushSpec change = {MESSAGE(push_spec), .old_secret = none};
    int result = change_secrets(ctl, change);
    return result != 0 ? result : show_result(ctl, "retired", NULL);
}

static void put_item(struct output *out, const Railgun__ListItem *item)
{
    report_columns(out, &item->base, "stream=name push=group");
    report_text(out, "state", item->push_state);
    report_number_if(out, "lag", item->has_lag, item->lag);
    report_columns(out, &item->base, "url=push_url last_error=push_error");
    show_group_backlog(out, item);
    show_group_stall(out, item);
}

static int push_ls(struct ctl *ctl)
{
    Railgun__List request = {
        MESSAGE(list),       .kind = RAILGUN__KIND__KIND_GROUP,
        .counts = true,      WITH(pushes, true),
        WITH(details, true), .stream = borrowed(ctl->arguments[0]),
    };
    listing_set_form(ctl,
                     "stream partition push state stalled:? lag:n oldest oldest=lag_ms dead:n url "
                     "last_error:?");
    return ask_list(ctl, &request, "list pushes", put_item);
}

static void remedy_append(struct buf *out, const Railgun__GroupInfo *info)
{
    static const char *const remedies[][3] = {
        {"failing", "mend what the last error says; to try again at once", "resume"},
        {"paused", "if the receiver has paused it, mend what the last error says; then", "resume"},
        {"denied", "let its maker read the stream; or check its URL, and become its maker",
         "rotate"},
        {"no_secret", "check its URL, and give its secret headers again if it had any; then",
         "rotate"},
    };
    if (info->spec->copied) {
        buf_append_text(out, info->push_secrets != 0 ? "promote its stream"
                                                     : "before its stream is promoted, give it a "
                                                       "secret and headers: adminctl push rotate");
        return;
    }
    if (span_is(span_or_empty(info->push_state), "unserved")) {
        buf_append_text(out, "start pushd on a node; if it runs, read its log");
    }
    for (size_t i = 0; i < sizeof(remedies) / sizeof(remedies[0]); i++) {
        if (span_is(span_or_empty(info->push_state), remedies[i][0])) {
            buf_printf(out, "%s: %s", remedies[i][1],
                       HINT("adminctl push %-s %s %s", remedies[i][2], or_empty(info->stream),
                            or_empty(info->name)));
        }
    }
}

static void put_info(struct output *out, const Railgun__GroupInfo *info)
{
    const Railgun__PushSpec *spec = info->spec->push;
    bool is_single = spec->format == RAILGUN__PUSH_SPEC__FORMAT__FORMAT_SINGLE;
    LOCAL_BUF(remedy);
    remedy_append(&remedy, info);
    report_columns(out, &info->base,
                   "stream push=name state=push_state paused_by=pause_reason last_error=push_error "
                   "last_error_time=push_error_us:time_if_set next_try=next_due_us:time_if_set");
    output_text(out, "remedy", buf_span(&remedy));
    if (info->push_lost != 0) {
        buf_reset(&remedy);
        buf_printf(&remedy,
                   "%" PRIu64 " records were removed before the receiver had taken them. To accept "
                   "that: %s",
                   info->push_lost,
                   HINT("adminctl push resume %s %s --accept-loss", info->stream, info->name));
        output_text(out, "lost", buf_span(&remedy));
    }
    output_text(out, "url", span_or_empty(spec->url));
    output_text(out, "headers", span_or_empty(info->push_headers));
    output_text(out, "format", span_of(is_single ? "single" : "batch"));
    report_columns(out, &info->base, "floor lag dead epoch");
    output_text(out, "owner", span_or_empty(info->n_members != 0 ? info->owner : NULL));
    output_text(out, "maker", span_or_empty(spec->maker));
    report_columns(out, &info->base, "secrets=push_secrets version");
    if (info->spec->rate != 0) {
        LOCAL_BUF(rate);
        setting_of_rate(info->spec, &rate);
        output_text(out, "rate", buf_span(&rate));
    }
}

static int push_info(struct ctl *ctl)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, answer);
    int result = describe(ctl, &answer);
    if (result != 0) {
        return result;
    }
    struct output *out = report_object(ctl);
    put_info(out, answer->group);
    listing_set_form(ctl, "stream push state paused_by:? last_error:? last_error_time:? next_try:? "
                          "remedy:? lost url format rate lag:n dead:n partitions=by_partition");
    return report_end(&out);
}

/* `is_to_run`: refuse a push that needs more than `push resume`. */
static int check_push(struct ctl *ctl, bool is_to_run)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, answer);
    int result = describe(ctl, &answer);
    const char *state = result == 0 && is_to_run ? answer->group->push_state : NULL;
    if (span_is(span_or_empty(state), "denied") || span_is(span_or_empty(state), "no_secret")) {
        result = ctl_refuse(span_is(span_or_empty(state), "denied") ? ERR_DENIED : ERR_BAD_CONFIG,
                            "cannot %s: it posts nothing while its state is %s. For the remedy, "
                            "see adminctl push info",
                            ctl->what, state);
    }
    return result;
}

static int accept_loss(struct ctl *ctl)
{
    Railgun__GroupControl request = {
        MESSAGE(group_control),
        .stream = borrowed(ctl->arguments[0]),
        .group = borrowed(ctl->arguments[1]),
        WITH(accept_loss, true),
        WITH(op, RAILGUN__GROUP_CONTROL__OP__RESUME),
    };
    int result = ASK(ctl, &request, ctl->what, NULL);
    return result != 0 ? result : show_result(ctl, "resumed", NULL);
}

static bool given_accepts_loss;
static const struct option_spec resume_specs[] = {
    {"accept-loss", 0, OPTION_FLAG, &given_accepts_loss, NULL,
     "stop reporting the records that were removed before the receiver had taken them"},
};

static int pause_or_resume(struct ctl *ctl)
{
    bool is_pause = strcmp(ctl->verb, "pause") == 0;
    int result = check_push(ctl, !is_pause && !given_accepts_loss);
    if (result != 0 || given_accepts_loss) {
        return result != 0 ? result : accept_loss(ctl);
    }
    struct rg_group_info info = {0};
    int error = is_pause
                    ? rg_group_pause(ctl->client, CURRENT_ADDRESS(ctl), ctl->arguments[1], NULL)
                    : rg_group_info(ctl->client, CURRENT_ADDRESS(ctl), ctl->arguments[1], &info);
    if (error == 0 && info.delayed != 0) { /* not otherwise: an open request would be repeated */
        error =
            rg_group_release(ctl->client, CURRENT_ADDRESS(ctl), ctl->arguments[1], 0, 0, 0, NULL);
    }
    if (error == 0 && !is_pause) {
        error = rg_group_resume(ctl->client, CURRENT_ADDRESS(ctl), ctl->arguments[1], NULL);
    }
    rg_group_info_free(&info);
    return error != 0 ? CTL_FAIL_CALL(ctl, error, "cannot %s", ctl->what)
                      : show_result(ctl, is_pause ? "paused" : "resumed", NULL);
}

static int push_delete(struct ctl *ctl)
{
    int result = check_push(ctl, false);
    result = result != 0 ? result : ask_delete(ctl, ctl->arguments[0], ctl->arguments[1]);
    return result != 0 ? result : show_result(ctl, "deleted", NULL);
}

const struct command push_commands[] = {
    {.usage = "adminctl push VERB ...", .summary = "post the records of a stream to a URL"},
    {.usage = "adminctl push ensure STREAM PUSH --url URL [options]",
     .summary = "create a push, or check its configuration",
     .help =
         "Create a push, or check its configuration. A push is an exclusive group whose records "
         "are posted to a URL. The secret with which its requests are signed is shown once.\nExit "
         "code 4 if it exists with another configuration; the differences are shown.",
     OPTIONS(push_ensure_specs),
     .more_options = configure_group_options,
     PARTITIONS(.runs_once = true, .positions = "from"),
     .what = "ensure push '$2' of stream '$1'",
     .run = push_ensure},
    {.usage = "adminctl push ls [STREAM]",
     .summary = "list pushes with their state and lag",
     .help = "List the pushes of a stream, or of the namespace, with state, lag and last error. "
             "States: running, failing, paused, unserved (no pushd has joined), denied (its maker "
             "may not read the stream), no_secret.",
     PARTITIONS(0),
     .more_options = listing_both_options,
     .run = push_ls},
    {.usage = "adminctl push info STREAM PUSH",
     .summary = "show state, last error and position",
     .help = "Show the state, last error and position of a push. `group info` shows more.",
     PARTITIONS(.sums = "lag dead", .may_lack = true),
     .what = "describe push '$2' of stream '$1'",
     .more_options = listing_all_option,
     .run = push_info},
    {.usage = "adminctl push pause STREAM PUSH",
     .summary = "stop posting",
     .help = "Post nothing until `push resume`. A request that is on its way is finished.",
     PARTITIONS(.may_lack = true),
     .what = "pause push '$2' of stream '$1'",
     .run = pause_or_resume},
    {.usage = "adminctl push resume STREAM PUSH [--accept-loss]",
     .summary = "post again, at once",
     .help = "Go on after a pause. A push that waits after a failure tries again at once.",
     OPTIONS(resume_specs),
     PARTITIONS(.may_lack = true),
     .what = "resume push '$2' of stream '$1'",
     .run = pause_or_resume},
    {.usage = "adminctl push rotate STREAM PUSH [--secret-file FILE] [--headers-file FILE]",
     .summary = "make a new secret; the previous one stays valid",
     .help = "Give a push a new secret, and become its maker. Requests are also signed with the "
             "previous secret, until `push retire`. A restored push has no secret: this starts it. "
             "On a mirror's copy, it prepares the push for the promotion.",
     OPTIONS(push_rotate_specs),
     PARTITIONS(.runs_once = true, .question = "Change the secret of push '$2' in",
                .may_lack = true),
     .what = "change the secret of push '$2' of stream '$1'",
     .run = push_rotate},
    {.usage = "adminctl push retire STREAM PUSH",
     .summary = "end the previous secret",
     .help = "Stop signing with the secret that `push rotate` has replaced.",
     PARTITIONS(.question = "End the old secret of push '$2' in", .may_lack = true),
     .what = "retire the old secret of push '$2' of stream '$1'",
     .run = push_retire},
    {.usage = "adminctl push delete STREAM PUSH --yes PUSH",
     .summary = "delete a push and its position",
     .help = "Delete a push; the records stay.",
     .confirm = "repeat the name of the push to confirm: its position and secret will be lost",
     PARTITIONS(.question = "Delete push '$2' in", .may_lack = true),
     .what = "delete push '$2' of stream '$1'",
     .run = push_delete},
    {0},
};
