/* mirror: the commands and their options. Declares and deletes mirrors. */
#include <inttypes.h>

#include "common/base/err.h"
#include "common/base/hint.h"
#include "common/wire/mirror_problem.h"

#include "adminctl/base/command.h"
#include "adminctl/base/listing.h"
#include "adminctl/base/namespaces.h"
#include "adminctl/spec/ensure.h"
#include "adminctl/stream/mirror_secret.h"
#include "adminctl/stream/mirror_survey.h"
#include "adminctl/stream/mirror_verbs.h"

static Railgun__MirrorSpec given = RAILGUN__MIRROR_SPEC__INIT;
static const char *given_secret_file;
static uint64_t given_timeout_ms = SURVEY_USUAL_TIMEOUT;
static struct option_texts given_excludes;
static bool given_accepts_loss;
static bool given_dry_run;
#define TIMEOUT_OPTION                                                                             \
    {                                                                                              \
        "timeout", 0, OPTION_DURATION, &given_timeout_ms, "TIME", "how long to wait (default 1m)"  \
    }

/* --- ensure --- */

static bool check_report(struct survey *self, struct buf *why)
{
    struct list_item_view item = list_item_view(buf_span(&self->mirror));
    struct copy_info_view report = copy_info_view(item.copy);
    bool has_come = survey_is_fresh(self, &item, report.state_us);
    buf_append(why, has_come ? report.problem : span_of(NO_REPORT));
    return !has_come || ctl_now_ms() < self->retried_ms;
}

static const struct option_spec ensure_specs[] = {
    {"from", 0, OPTION_TEXT, &given.from, "URL",
     "the source: railgun://, kafka://, nats:// or tls:// (NATS), and its hosts"},
    {"streams", 0, OPTION_TEXT, &given.streams, "MATCHERS",
     "the streams to copy, such as 'orders.#,audit' (at first: all)"},
    {"exclude", 0, OPTION_TEXTS, &given_excludes, "MATCHERS",
     "leave out these streams; may be repeated ('': none)"},
    {"secret-file", 0, OPTION_TEXT, &given_secret_file, "FILE",
     "log in at the source with the secret in FILE (-: standard input)"},
    {"max-lag", 0, OPTION_DURATION, &given.max_lag_ms, "TIME",
     "with more lag, the cluster is degraded (at first: 1m)"},
    {"dry-run", 0, OPTION_FLAG, &given_dry_run, NULL,
     "only show what would be copied, changed or left behind"},
    TIMEOUT_OPTION,
};

/* A secret is never shown, but the server says whether it differs from this one. */
static bool has_lost_secret(struct ctl *ctl)
{
    LOCAL_MESSAGE(Railgun__EnsureOk, answer);
    Railgun__MirrorSpec mirror = {MESSAGE(mirror_spec), .from = given.from,
                                  .secret = borrowed(MIRROR_SECRET_LOST)};
    Railgun__Ensure request = {MESSAGE(ensure),
                               WITH(kind, RAILGUN__KIND__KIND_STREAM),
                               .name = mirror_stream(ctl),
                               .stream =
                                   &(Railgun__StreamSpec){MESSAGE(stream_spec), .mirror = &mirror},
                               WITH(version, INT32_MAX),
                               WITH(mode, RAILGUN__ENSURE__MODE__MODE_CHECK)};
    bool is_lost = ASK_QUIETLY(ctl, &request, &answer, NULL) == 0 && answer->stream_id.len != 0;
    for (size_t i = 0; is_lost && i < answer->n_diff; i++) {
        is_lost = strcmp(or_empty(answer->diff[i]->path), "mirror.secret") != 0;
    }
    return is_lost;
}

static int start_mirror(struct ctl *ctl, Railgun__Ensure request)
{
    LOCAL_SURVEY(survey);
    LOCAL_MESSAGE(Railgun__EnsureOk, stored);
    LOCAL_MESSAGE(Railgun__EnsureOk, answer);
    survey.timeout_ms = given_timeout_ms;
    int result = ASK(ctl, &request, ctl->what, &stored);
    if (result == 0 && stored->n_diff != 0) {
        request.mode = RAILGUN__ENSURE__MODE__MODE_UPDATE_ONLY;
        request.has_version = true;
        request.version = stored->version + 1;
        result = ASK(ctl, &request, ctl->what, &answer);
    } else if (result == 0 && stored->result != RAILGUN__ENSURE_OK__RESULT__CREATED) {
        survey.retried_ms = ctl_now_ms() + COPIER_RETRY_MS;
    }
    const char *remedy =
        "The mirror is stored, and keeps trying. To correct it, run this command again.";
    result = result != 0 ? result : survey_wait(ctl, &survey, check_report, remedy);
    mirror_remarks_print(buf_span(&survey.remarks)); /* those of new copies change at once */
    if (result != 0) {
        return result;
    }
    if (survey.copies.size == 0) {
        ctl_note("no copies yet. If you expect some, check --streams and the login's rights");
    } else { /* such a stream may come later */
        (void) survey_warn_unmatched(&survey, span_or_empty(given.streams));
    }
    return ensure_show(ctl, &(struct ensure_object){"mirror", NULL, survey.name, 0},
                       answer != NULL ? answer : stored, false);
}

static int mirror_ensure(struct ctl *ctl)
{
    if (given.from == NULL) {
        return ctl_usage("mirror ensure: --from is needed, also for a change");
    }
    LOCAL_SECRET(secret);
    int result =
        given_secret_file != NULL ? mirror_secret_read(given.from, given_secret_file, &secret) : 0;
    if (result != 0) {
        return result;
    }
    given.secret = given_secret_file != NULL ? borrowed(buf_text(&secret)) : NULL;
    LOCAL_BUF(exclude);
    for (size_t i = 0; i < given_excludes.count; i++) {
        buf_printf(&exclude, "%s%s", i != 0 ? "," : "", given_excludes.values[i]);
        given.exclude = borrowed(buf_text(&exclude));
    }
    if (strchr(or_empty(given.streams), '>') != NULL || strchr(buf_text(&exclude), '>') != NULL) {
        return ctl_usage("'>' matches no stream's name: use '#'");
    }
    given.has_max_lag_ms = given.max_lag_ms != 0;
    Railgun__StreamSpec spec = {MESSAGE(stream_spec), .mirror = &given, WITH(delete_grace_ms, 0)};
    Railgun__Ensure request = {MESSAGE(ensure), WITH(kind, RAILGUN__KIND__KIND_STREAM),
                               .name = mirror_stream(ctl), .stream = &spec,
                               WITH(mode, RAILGUN__ENSURE__MODE__MODE_CREATE_ONLY)};
    if (given.secret == NULL && !given_dry_run && has_lost_secret(ctl)) {
        given.secret = borrowed("");
    }
    return given_dry_run ? mirror_dry_run(ctl, &request) : start_mirror(ctl, request);
}

/* --- promote, skip and delete --- */

static const struct option_spec promote_specs[] = {
    {"accept-loss", 0, OPTION_FLAG, &given_accepts_loss, NULL, "give up what was not copied"},
    TIMEOUT_OPTION,
};

static int promote(struct ctl *ctl)
{
    return mirror_promote(ctl, given_accepts_loss, given_timeout_ms);
}

static int mirror_skip(struct ctl *ctl)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, answer);
    int result = ask_describe(ctl, ctl->arguments[1], NULL, ctl->what, &answer);
    if (result != 0) {
        return result;
    }
    const Railgun__StreamInfo *info = answer->stream;
    if (strcmp(or_empty(info->spec->copy_of), ctl->arguments[0]) != 0 || info->copy == NULL ||
        or_empty(info->copy->problem)[0] == '\0') {
        return ctl_refuse(ERR_DIFFERS, "cannot %s: it is no stopped copy of this mirror",
                          ctl->what);
    }
    ctl_note("the copy has stopped at offset %" PRIu64 ": %s", info->next_offset,
             info->copy->problem);
    Railgun__Copy request = {MESSAGE(copy), .stream = info->name, WITH(stream_id, info->stream_id),
                             WITH(skip, info->next_offset)};
    result = given_accepts_loss
                 ? ASK(ctl, &request, ctl->what, NULL)
                 : ctl_refuse(ERR_DIFFERS,
                              "nothing was changed. To lose this record, add --accept-loss");
    return result != 0 ? result : report_result(ctl, "stream", info->name, "skipped");
}

struct tally {
    const char *mirror;
    size_t copies;
};

static int count_copy(void *ud, const Railgun__ListItem *item)
{
    struct tally *self = ud;
    self->copies += strcmp(or_empty(item->copy_of), self->mirror) == 0 &&
                    mirror_name(span_of(item->name)).size == 0;
    return 0;
}

static int mirror_delete(struct ctl *ctl)
{
    Railgun__Delete request = {MESSAGE(delete), WITH(kind, RAILGUN__KIND__KIND_STREAM),
                               .name = mirror_stream(ctl)};
    int result = ASK(ctl, &request, ctl->what, NULL);
    Railgun__List list = {MESSAGE(list), .kind = RAILGUN__KIND__KIND_STREAM};
    struct tally tally = {.mirror = ctl->arguments[0]};
    if (result == 0 && namespaces_walk(ctl, &list, "list the copies", count_copy, &tally) == 0 &&
        tally.copies != 0) {
        ctl_note("copies that stay read-only: %zu. The cluster is degraded until you delete them, "
                 "create the mirror again, or run `%s`",
                 tally.copies, HINT("adminctl mirror promote %s --accept-loss", tally.mirror));
    }
    return result != 0 ? result : report_result(ctl, "mirror", ctl->arguments[0], "deleted");
}

const struct command mirror_commands[] = {
    {.usage = "adminctl mirror VERB ...",
     .summary = "copy streams from another site, Kafka or NATS"},
    {.usage = "adminctl mirror ensure MIRROR --from URL [options]",
     .summary = "create or change a mirror",
     .help = "Create or change a mirror, and wait until it has reached its source. It keeps a "
             "read-only copy of each stream that matches. A change needs --from again. Other "
             "options that are left out stay as they are.",
     OPTIONS(ensure_specs),
     .what = "start mirror '$1'",
     .connect = ctl_connect,
     .run = mirror_ensure},
    {.usage = "adminctl mirror ls",
     .summary = "list mirrors with their state and lag",
     .help = "List the mirrors of the namespace, each with the lag of its slowest copy.",
     .what = "list mirrors",
     .more_options = listing_namespaces_option,
     .run = mirror_ls},
    {.usage = "adminctl mirror info MIRROR",
     .summary = "show each copy with its state and lag",
     .help = "Show a mirror, its copies, and what they lack. The lag is the time since a copy was "
             "last complete.",
     .what = "describe mirror '$1'",
     .more_options = listing_all_option,
     .run = mirror_info},
    {.usage = "adminctl mirror promote MIRROR [STREAMS] [--accept-loss] [--timeout TIME]",
     .summary = "turn copies into normal streams",
     .help =
         "Wait until the copies equal their frozen sources, then open them for writing. STREAMS "
         "are matchers, such as 'orders.#' (default: all). The command can be repeated.",
     OPTIONS(promote_specs),
     .what = "promote the copies of mirror '$1'",
     .run = promote},
    {.usage = "adminctl mirror verify MIRROR",
     .summary = "compare all records with the source",
     .help = "Read all records of the source again, and compare them with the copies. Copying goes "
             "on meanwhile. The command also fails if a stream of the source has no copy.",
     .what = "verify mirror '$1'",
     .run = mirror_verify},
    {.usage = "adminctl mirror skip MIRROR STREAM [--accept-loss]",
     .summary = "leave out the record that stops a copy",
     .help =
         "Leave out the next record of a stopped copy, because it is beyond this site's limits.",
     .options = promote_specs,
     .option_count = 1,
     .what = "skip a record of stream '$2'",
     .run = mirror_skip},
    {.usage = "adminctl mirror delete MIRROR --yes MIRROR",
     .summary = "stop copying; the streams stay",
     .help = "Delete a mirror. Its copies stay read-only until they are promoted or deleted.",
     .confirm = "repeat the name of the mirror to confirm: its secret will be lost",
     .what = "delete mirror '$1'",
     .run = mirror_delete},
    {0},
};
