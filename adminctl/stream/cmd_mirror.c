/* mirror: declares and shows mirrors, and promotes their copies. Without --accept-loss, it must
 * never open a copy before all chosen ones are known to equal their frozen sources. */
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>

#include "common/base/err.h"
#include "common/base/hash.h"
#include "common/base/minmax.h"
#include "common/base/name.h"
#include "common/base/str.h"
#include "common/base/text.h"
#include "common/wire/client.view.h"
#include "common/wire/mirror.h"
#include "common/wire/settings.h"

#include "adminctl/backup/rebuild.h"
#include "adminctl/base/command.h"
#include "adminctl/base/namespaces.h"
#include "adminctl/stream/mirror_secret.h"
#include "adminctl/base/parallel.h"
#include "adminctl/spec/ensure.h"
#include "adminctl/stream/mirror_remarks.h"

enum { POLL_MS = 100, NOTE_MS = 5000, ASK_MS = 10000, COPIER_RETRY_MS = 6000, TIMEOUT_MS = 60000 };
#define NOT_GIVEN (UINT64_MAX - 1)

static Railgun__MirrorSpec given = RAILGUN__MIRROR_SPEC__INIT;
static const char *given_secret_file;
static uint64_t given_timeout_ms = NOT_GIVEN;
static struct option_texts given_excludes;
static bool given_accepts_loss;
static bool given_dry_run;
#define TIMEOUT_OPTION                                                                             \
    {                                                                                              \
        "timeout", 0, OPTION_DURATION, &given_timeout_ms, "TIME", "how long to wait (default 1m)"  \
    }

/* --- looking --- */

/* A mirror and its copies, as they were last listed. Zeroed is empty. */
struct survey {
    struct ctl *ctl;
    const char *name;
    struct key_filter *filter; /* chooses the copies */
    bool has_wildcards;
    struct buf mirror;    /* a ListItem; empty: the mirror does not exist */
    struct buf copies;    /* a ListOk, with the promoted ones */
    struct buf orphans;   /* the same for the copies that the command passes over */
    bool skips_orphans;   /* unless the filter has their very names */
    struct buf remarks;   /* of the mirror, on the chosen streams */
    struct buf warning;   /* of the mirror, when its copies were equal to their sources */
    uint64_t retried_ms;  /* until then, a copier may report a problem that is over */
    uint64_t asked_ms;    /* when the copiers were last asked for news */
    struct hash64 *began; /* see is_fresh */
    unsigned equal_looks; /* in a row, at which all copies were equal to their sources */
    bool is_well;         /* as put_mirror has found */
    bool copies_outcomes; /* nothing else lacks, and the copier is at work */
};

static void survey_release(struct survey *self)
{
    key_filter_destroy(&self->filter);
    buf_release(&self->mirror);
    buf_release(&self->copies);
    buf_release(&self->orphans);
    buf_release(&self->remarks);
    buf_release(&self->warning);
    hash64_destroy(&self->began);
}

#define LOCAL_SURVEY(name) struct survey name __attribute__((cleanup(survey_release))) = {0}

/* The name of the stream that stands for the command's mirror. */
static char *own_stream(const struct ctl *ctl)
{
    static char name[2 * NAME_SIZE_MAX]; /* a name that is cut is still too long */
    (void) snprintf(name, sizeof(name), MIRROR_PREFIX "%s", ctl->arguments[0]);
    return name;
}

static bool is_named(const struct survey *self, struct span stream)
{
    for (struct span rest = key_filter_text(self->filter); rest.size != 0;) {
        if (span_equal(text_trim(str_take(&rest, ',')), mirror_topic(stream))) {
            return true;
        }
    }
    return false;
}

static int take_item(void *ud, const Railgun__ListItem *item)
{
    struct survey *self = ud;
    const char *owner =
        item->copy_of == NULL && item->copy != NULL ? item->copy->mirror : item->copy_of;
    if (span_is(mirror_name(span_of(item->name)), self->name)) {
        scan_pack(&self->mirror, &item->base);
    } else if (owner != NULL && strcmp(owner, self->name) == 0 &&
               mirror_matches(self->filter, span_of(item->name))) {
        bool is_skipped = self->skips_orphans && item->copy_of != NULL && item->copy != NULL &&
                          item->copy->orphaned && !is_named(self, span_of(item->name));
        struct buf *list = is_skipped ? &self->orphans : &self->copies;
        size_t begin = pb_begin(list, LIST_OK__ITEMS);
        scan_pack(list, &item->base);
        pb_end(list, begin);
    }
    return 0;
}

static void look_at_remarks(struct survey *self)
{
    struct list_item_view item = list_item_view(buf_span(&self->mirror));
    LOCAL_BUF(all);
    mirror_remarks_of_mirror(self->ctl, &item, &all);
    buf_reset(&self->remarks);
    VIEW_EACH (remark, remark, remarks_view(buf_span(&all)).items) {
        if (remark.stream.size == 0 || mirror_matches(self->filter, remark.stream)) {
            pb_append_bytes(&self->remarks, REMARKS__ITEMS, remark.encoded);
        }
    }
}

/* The mirror comes first, so the copies include all that it has reported. Returns an exit code. */
static int look(struct ctl *ctl, struct survey *self)
{
    Railgun__List request = {MESSAGE(list), .kind = RAILGUN__KIND__KIND_STREAM, WITH(counts, true),
                             .prefix = own_stream(ctl)};
    self->ctl = ctl;
    self->name = ctl->arguments[0];
    buf_reset(&self->mirror);
    buf_reset(&self->copies);
    buf_reset(&self->orphans);
    int result = namespaces_walk(ctl, &request, ctl->what, take_item, self);
    request.prefix = NULL;
    look_at_remarks(self);
    result = result != 0 ? result : namespaces_walk(ctl, &request, ctl->what, take_item, self);
    return result == 0 && self->mirror.size == 0 && self->copies.size == 0
               ? ctl_refuse(ERR_NOT_FOUND, "cannot %s: no such mirror", ctl->what)
               : result;
}

/* Is this time later than the first look at the stream? Each leader has its own clock. */
static bool is_fresh(struct survey *self, const struct list_item_view *item, uint64_t time_us)
{
    uint64_t key = hash_bytes(item->stream_id, item->leader);
    self->began = self->began != NULL ? self->began : hash64_new();
    if (item->has_copy && hash64_get(self->began, key) == NULL) {
        uint64_t now_us = max_u64(copy_info_view(item->copy).now_us, time_us);
        (void) hash64_put(self->began, key, (void *) (uintptr_t) now_us); /* the key is new */
    }
    return time_us > (uintptr_t) hash64_get(self->began, key);
}

static void forget_first_look(struct survey *self, const struct list_item_view *item)
{
    if (self->began != NULL) {
        (void) hash64_remove(self->began, hash_bytes(item->stream_id, item->leader)); /* a number */
    }
}

/* Make the copiers look at the source anew. If that fails, the next look tries again. */
static void ask_for_news(struct survey *self)
{
    struct list_item_view item = list_item_view(buf_span(&self->mirror));
    Railgun__Copy request = {MESSAGE(copy), .stream = own_stream(self->ctl), WITH(asks, true)};
    bool takes_it = copy_info_view(item.copy).has_remarks_sum; /* 0.3.0 would see a report in it */
    int result = takes_it ? ASK_QUIETLY(self->ctl, &request, NULL, NULL) : ERR_AGAIN;
    if (result == 0 || result == ERR_DENIED) {
        self->asked_ms = ctl_now_ms();
        forget_first_look(self, &item);
    }
}

/* Show all remarks, see mirror_remarks_show. Returns an exit code. */
static int show_remarks(struct output *out, const struct survey *self, bool may_be_forced)
{
    LOCAL_BUF(all);
    struct span copies = buf_span(&self->copies);
    buf_append(&all, buf_span(&self->remarks));
    mirror_remarks_of_copies(self->ctl, buf_span(&self->orphans), &all);
    mirror_remarks_of_copies(self->ctl, copies, &all);
    int result = mirror_remarks_of_site(self->ctl, copies, may_be_forced, &all);
    mirror_remarks_show(out, buf_span(&all));
    return result;
}

/* Put into `why` what is still missing. Returns false if waiting cannot help. */
typedef bool check_fn(struct survey *self, struct buf *why);

/* Look until nothing is missing, or the time is over. Returns an exit code. */
static int wait_for(struct ctl *ctl, struct survey *self, check_fn *check, const char *remedy)
{
    uint64_t timeout_ms = given_timeout_ms != NOT_GIVEN ? given_timeout_ms : TIMEOUT_MS;
    uint64_t began_ms = ctl_now_ms();
    for (uint64_t noted_ms = began_ms;; (void) poll(NULL, 0, POLL_MS)) {
        LOCAL_BUF(why);
        int result = look(ctl, self);
        bool may_come = result == 0 && check(self, &why);
        if (why.size == 0) {
            return result;
        }
        if (given_timeout_ms == NOT_GIVEN && self->copies_outcomes) {
            began_ms = ctl_now_ms(); /* there may be millions */
        }
        if (!may_come || ctl_now_ms() - began_ms >= timeout_ms) {
            return ctl_refuse(may_come ? ERR_TIMEOUT : ERR_IO, "cannot %s: %s\n%s", ctl->what,
                              buf_text(&why), remedy);
        }
        if (self->asked_ms == 0 ||
            (self->equal_looks == 0 && ctl_now_ms() - self->asked_ms >= ASK_MS)) {
            ask_for_news(self);
        }
        if (ctl_now_ms() - noted_ms >= NOTE_MS) {
            noted_ms = ctl_now_ms();
            ctl_note("waiting: %s", buf_text(&why));
        }
    }
}

/* --- showing --- */

static uint64_t max_lag_ms = SPEC_STREAM_MIRROR_MAX_LAG_DEFAULT; /* of the mirror that is shown */

static const char *state_of(const struct copy_info_view *copy)
{
    if (copy->has_fork) {
        return copy->source_end > copy->fork ? "split" : "promoted";
    }
    if (copy->problem.size != 0) {
        return copy->diverged ? "diverged" : "stopped";
    }
    return copy->now_us == 0           ? "unknown"
           : copy->orphaned            ? "orphaned"
           : copy->lag_ms > max_lag_ms ? "behind"
           : copy->frozen != 0         ? "frozen"
                                       : "copying";
}

static struct span problem_of(const struct copy_info_view *copy)
{
    if (!copy->has_fork || copy->source_end <= copy->fork) {
        return copy->has_fork ? span_of("") : copy->problem;
    }
    return copy->warning.size != 0 ? copy->warning
                                   : span_of("the source has records that were not copied");
}

static void put_state(struct output *out, const struct copy_info_view *copy)
{
    char human[32];
    output_text(out, "state", span_of(state_of(copy)));
    if (copy->now_us == 0 || copy->has_fork) {
        output_unknown(out, "lag_ms");
    } else {
        output_number_as(out, "lag_ms", copy->lag_ms, output_duration(copy->lag_ms, human));
    }
    output_text(out, "problem", problem_of(copy));
}

/* Fill the open list. `end` names the first offset that was not copied. */
static void put_copies(struct output *out, const struct survey *self, const char *end)
{
    VIEW_EACH (list_item, item, list_ok_view(buf_span(&self->copies)).items) {
        struct copy_info_view copy = copy_info_view(item.copy);
        output_object(out, NULL);
        output_text(out, "stream", item.name);
        report_number_if(out, end, item.has_copy, copy.has_fork ? copy.fork : item.next_offset);
        report_number_if(out, "source_end", copy.source_end != 0, copy.source_end);
        report_time(out, "last_complete", copy.complete_us);
        put_state(out, &copy);
        output_end(out);
    }
}

/* Print the table of a promotion. A stream without a copy is lost as a whole. */
static int show_copies(const struct survey *self, const char *end)
{
    struct output *out = report_list(self->ctl);
    put_copies(out, self, end);
    VIEW_EACH (remark, remark, remarks_view(buf_span(&self->remarks)).items) {
        if (REMARK_IS(remark, MISSING) && remark.stream.size != 0) {
            output_object(out, NULL);
            output_text(out, "stream", remark.stream);
            output_number(out, end, 1);
            output_unknown(out, "source_end");
            output_unknown(out, "last_complete");
            output_text(out, "state", span_of("missing"));
            output_unknown(out, "lag_ms");
            output_text(out, "problem", remark.text);
            output_end(out);
        }
    }
    return report_end(&out);
}

/* A mirror is as far behind as its slowest copy, and has the problems of its copies. */
static int put_mirror(struct ctl *ctl, struct output *out, struct survey *self, bool is_detailed)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, answer);
    int result = look(ctl, self);
    struct copy_info_view all = copy_info_view(list_item_view(buf_span(&self->mirror)).copy);
    bool is_known = result == 0 && all.now_us != 0 &&
                    ask_describe(ctl, own_stream(ctl), NULL, NULL, &answer) == 0 &&
                    answer->stream->spec->mirror != NULL;
    VIEW_EACH (list_item, item, list_ok_view(buf_span(&self->copies)).items) {
        struct copy_info_view copy = copy_info_view(item.copy);
        all.now_us = item.has_copy ? all.now_us : 0;
        all.lag_ms = max_u64(all.lag_ms, copy.lag_ms);
        all.problem = all.problem.size != 0 ? all.problem : problem_of(&copy);
    }
    max_lag_ms = is_known ? answer->stream->spec->mirror->max_lag_ms : max_lag_ms;
    output_text(out, "mirror", span_of(self->name));
    report_columns(out, is_known ? &answer->stream->spec->mirror->base : &given.base,
                   "from streams max_lag_ms:duration");
    put_state(out, &all);
    self->is_well = all.problem.size == 0 && all.lag_ms <= max_lag_ms;
    if (is_detailed) {
        report_columns(out, is_known ? &answer->stream->spec->mirror->base : &given.base,
                       "exclude");
        report_time(out, "last_listed", all.agreed_us);
    }
    return result;
}

static int mirror_info(struct ctl *ctl)
{
    LOCAL_SURVEY(survey);
    struct output *out = report_object(ctl);
    int result = put_mirror(ctl, out, &survey, true);
    output_list(out, "copies");
    put_copies(out, &survey, "end");
    output_end(out);
    result = result != 0 ? result : show_remarks(out, &survey, !survey.is_well);
    if (result != 0) {
        output_discard(&out);
        return result;
    }
    return report_end(&out);
}

static const struct ctl *listing; /* for put_listed */

static void put_listed(struct output *out, const Railgun__ListItem *item)
{
    LOCAL_SURVEY(survey);
    const char *name = item->name + strlen(MIRROR_PREFIX);
    struct ctl one = *listing;
    one.arguments = &name;
    (void) put_mirror(&one, out, &survey,
                      false); /* the error is printed, and the row says "unknown" */
}

static int mirror_ls(struct ctl *ctl)
{
    Railgun__List request = {MESSAGE(list), .kind = RAILGUN__KIND__KIND_STREAM,
                             .prefix = borrowed(MIRROR_PREFIX)};
    listing = ctl;
    return ask_list(ctl, &request, ctl->what, put_listed);
}

/* --- ensure --- */

#define NO_REPORT "no copier has reported on the source; pushd must run on every node"

static bool check_report(struct survey *self, struct buf *why)
{
    struct list_item_view item = list_item_view(buf_span(&self->mirror));
    struct copy_info_view report = copy_info_view(item.copy);
    bool has_come = is_fresh(self, &item, report.state_us);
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

static int start_mirror(struct ctl *ctl, Railgun__Ensure request)
{
    LOCAL_SURVEY(survey);
    LOCAL_MESSAGE(Railgun__EnsureOk, stored);
    LOCAL_MESSAGE(Railgun__EnsureOk, answer);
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
    result = result != 0 ? result : wait_for(ctl, &survey, check_report, remedy);
    (void) show_remarks(NULL, &survey, false); /* `mirror info` has them, too */
    if (result != 0) {
        return result;
    }
    if (survey.copies.size == 0) {
        ctl_note("no copies yet. If you expect some, check --streams and the login's rights");
    }
    ensure_without_version(stored);
    return ensure_show(ctl, &(struct ensure_object){"mirror", NULL, survey.name},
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
    given.has_max_lag_ms = given.max_lag_ms != 0;
    Railgun__StreamSpec spec = {MESSAGE(stream_spec), .mirror = &given, WITH(delete_grace_ms, 0)};
    Railgun__Ensure request = {MESSAGE(ensure), WITH(kind, RAILGUN__KIND__KIND_STREAM),
                               .name = own_stream(ctl), .stream = &spec,
                               WITH(mode, RAILGUN__ENSURE__MODE__MODE_CREATE_ONLY)};
    Railgun__Copy probe = {MESSAGE(copy)}; /* an older server would create an ordinary stream */
    if (ASK_QUIETLY(ctl, &probe, NULL, NULL) == ERR_UNKNOWN_FRAME) {
        return ctl_refuse(ERR_UNSUPPORTED, "this server knows no mirrors: upgrade it");
    }
    Railgun__EnsureAll newer = {MESSAGE(ensure_all), WITH(dry_run, true)};
    if ((exclude.size != 0 || given_dry_run) &&
        ASK_QUIETLY(ctl, &newer, NULL, NULL) == ERR_UNKNOWN_FRAME) {
        return ctl_refuse(ERR_UNSUPPORTED, "--exclude and --dry-run need a newer server");
    }
    return given_dry_run ? mirror_dry_run(ctl, &request) : start_mirror(ctl, request);
}

/* --- promote --- */

static void blame(struct buf *why, struct span stream, struct span reason)
{
    buf_reset(why);
    buf_printf(why, "stream '%.*s': ", (int) stream.size, stream.data);
    buf_append(why, reason);
}

/* Returns false if no chosen stream of the source lacks its copy. */
static bool blame_missing(const struct survey *self, struct buf *why)
{
    VIEW_EACH (remark, remark, remarks_view(buf_span(&self->remarks)).items) {
        if (REMARK_IS(remark, MISSING)) {
            buf_set(why, remark.text);
            if (remark.stream.size != 0) {
                blame(why, remark.stream, remark.text);
                buf_append_text(
                    why, ". It has no copy. To go without it, use `mirror ensure --exclude`");
            }
            return true;
        }
    }
    return false;
}

/* Once `why` has nothing against the copies, the source must be listed again: it may have streams
 * without a copy, and outcomes follow the last record. */
static void check_listed(struct survey *self, struct buf *why)
{
    struct list_item_view item = list_item_view(buf_span(&self->mirror));
    struct copy_info_view report = copy_info_view(item.copy);
    if (why->size != 0) {
        self->equal_looks = 0;
        forget_first_look(self, &item);
    } else {
        self->equal_looks++; /* the first one has listed the mirror before the copies */
    }
    bool has_come = self->equal_looks >= 2 && is_fresh(self, &item, report.state_us);
    bool is_listed = has_come && (is_fresh(self, &item, report.complete_us) ||
                                  is_fresh(self, &item, report.agreed_us));
    bool is_silent = report.now_us > report.state_us + UINT64_C(1000) * COPIER_RETRY_MS;
    bool is_of_stream = span_begins_with(report.problem, span_of("stream '"));
    /* Release 0.3.0 does not say which streams are missing. */
    is_listed |= has_come && is_of_stream && report.agreed_us == 0 && !self->has_wildcards;
    if (report.problem.size != 0 && !is_listed && (!is_of_stream || report.agreed_us == 0)) {
        buf_set(why, report.problem);
    } else if (!blame_missing(self, why) && (why->size == 0 ? !is_listed : is_silent)) {
        bool is_held = report.state_us >
                       max_u64(report.complete_us, report.agreed_us) + UINT64_C(1000) * NOTE_MS;
        buf_set(why, span_of(is_silent             ? NO_REPORT
                             : has_come && is_held ? MIRROR_LACKS_OUTCOMES
                                                   : "the source must be listed once more"));
    }
    buf_set(&self->warning, report.warning);
    self->copies_outcomes = has_come && !is_silent && span_is(buf_span(why), MIRROR_LACKS_OUTCOMES);
}

static bool check_equal(struct survey *self, struct buf *why)
{
    VIEW_EACH (list_item, item, list_ok_view(buf_span(&self->copies)).items) {
        struct copy_info_view copy = copy_info_view(item.copy);
        bool is_equal = is_fresh(self, &item, copy.state_us) && copy.frozen != 0;
        if (item.copy_of.size == 0 || copy.orphaned || (is_equal && copy.problem.size == 0)) {
            continue;
        }
        const char *reason = !item.has_copy ? "it has no leader"
                             : item.next_offset < copy.source_end
                                 ? "it lacks records: the source is busy, or in a transaction"
                                 : "its source is not known to be frozen. Run `adminctl stream "
                                   "freeze` there, or stop all clients of Kafka or NATS";
        blame(why, item.name, copy.problem.size != 0 ? copy.problem : span_of(reason));
        if (copy.diverged) {
            return false;
        }
    }
    check_listed(self, why);
    return true;
}

static bool check_open(struct survey *self, struct buf *why)
{
    VIEW_EACH (list_item, item, list_ok_view(buf_span(&self->copies)).items) {
        /* A frozen one was promoted earlier, and has not become a copy again. */
        if (item.frozen != 0 || item.copy_of.size != 0) {
            blame(why, item.name,
                  span_of(item.frozen != 0 ? "it is frozen: see `adminctl stream freeze --undo`"
                                           : "it had no leader, or is new"));
            return false;
        }
        if (!copy_info_view(item.copy).has_fork) {
            blame(why, item.name, span_of("it is not open yet"));
        }
    }
    return true;
}

static int promote_copy(struct ctl *ctl, const struct list_item_view *item, void *ud)
{
    (void) ud;
    LOCAL_BUF(name);
    buf_append(&name, item->name);
    Railgun__StreamSpec spec = {
        MESSAGE(stream_spec), .copy_of = borrowed(""),
        WITH(epochs_above, rebuild_epochs_above(copy_info_view(item->copy).epochs_above)),
        WITH(restored_end, item->next_offset)};
    Railgun__Ensure request = {MESSAGE(ensure), WITH(kind, RAILGUN__KIND__KIND_STREAM),
                               .name = borrowed(buf_text(&name)), .stream = &spec,
                               WITH(mode, RAILGUN__ENSURE__MODE__MODE_UPDATE_ONLY)};
    /* Without a leader, its end and its epochs are not known. */
    return item->copy_of.size != 0 && item->has_copy ? ASK(ctl, &request, ctl->what, NULL) : 0;
}

static void warn_of_savepoints(struct ctl *ctl, struct span warning)
{
    if (warning.size != 0) {
        ctl_note("warning: %.*s", (int) warning.size, warning.data);
    }
    LOCAL_MESSAGE(Railgun__DescribeOk, answer);
    if (ask_describe(ctl, own_stream(ctl), NULL, NULL, &answer) == 0 &&
        answer->stream->spec->mirror != NULL &&
        span_begins_with(span_of(or_empty(answer->stream->spec->mirror->from)),
                         span_of("kafka://"))) {
        ctl_note(
            "the outcomes of Kafka's transactions are not copied. Resume an exactly-once Flink "
            "job with a new uid for its sink and with --allowNonRestoredState. That is safe "
            "only if the job was stopped with a savepoint before this promotion");
    }
}

static const struct option_spec promote_specs[] = {
    {"accept-loss", 0, OPTION_FLAG, &given_accepts_loss, NULL, "give up what was not copied"},
    TIMEOUT_OPTION,
};

static int mirror_promote(struct ctl *ctl)
{
    const char *matchers = ctl->arguments[1] != NULL ? ctl->arguments[1] : "#";
    const char *problem = matchers[0] != '\0' ? key_filter_check(span_of(matchers)) : "is empty";
    if (problem != NULL) {
        return ctl_usage("STREAMS: %s", problem);
    }
    LOCAL_SURVEY(survey);
    survey.filter = key_filter_new(span_of(matchers));
    survey.has_wildcards = strpbrk(matchers, "#*") != NULL;
    survey.skips_orphans = !given_accepts_loss;
    const char *remedy =
        "Nothing was changed. Remove the cause and try again, or name only the other streams.\n"
        "To cancel the switch, run `adminctl stream freeze STREAMS --undo` at a Railgun source,\n"
        "for the streams that are not promoted. If the source is lost for good, add --accept-loss.";
    int result =
        given_accepts_loss ? look(ctl, &survey) : wait_for(ctl, &survey, check_equal, remedy);
    bool shows_loss = survey.copies.size != 0 && (result != 0 || given_accepts_loss);
    int shown = shows_loss ? show_copies(&survey, "lost_from") : 0;
    shown = shown != 0 ? shown : show_remarks(NULL, &survey, shows_loss);
    result = result != 0 ? result : shown;
    if (result == 0 && survey.copies.size == 0) {
        return ctl_refuse(ERR_NOT_FOUND, "cannot %s: no copy matches", ctl->what);
    }
    result =
        result != 0 ? result : parallel_each(ctl, buf_span(&survey.copies), promote_copy, NULL);
    remedy = "Other streams may be open. See `adminctl cluster status`, and run this again.";
    result = result != 0 ? result : wait_for(ctl, &survey, check_open, remedy);
    if (result == 0) {
        warn_of_savepoints(ctl, buf_span(&survey.warning));
    }
    if (result == 0 && given_accepts_loss) {
        ctl_note("promoted. The source's records from lost_from on are not here");
    }
    return result != 0 || given_accepts_loss ? result : show_copies(&survey, "fork");
}

/* --- verify --- */

/* The copiers compare, because only they have the secret. */
static int start_verifying(struct ctl *ctl, const struct list_item_view *item, void *ud)
{
    (void) ud;
    LOCAL_BUF(name);
    buf_append(&name, item->name);
    Railgun__Copy request = {MESSAGE(copy), .stream = borrowed(buf_text(&name)), WITH(verified, 1)};
    return item->copy_of.size != 0 ? ASK(ctl, &request, ctl->what, NULL) : 0;
}

/* Append a line for this copy if it has failed. */
static void append_failure(const struct survey *self, const struct list_item_view *item,
                           struct buf *failures)
{
    struct copy_info_view copy = copy_info_view(item->copy);
    LOCAL_BUF(line);
    if (copy.problem.size != 0 && (copy.diverged || ctl_now_ms() >= self->retried_ms)) {
        blame(&line, item->name, copy.problem);
    } else if (copy.verified > MIRROR_VERIFIED) {
        blame(&line, item->name, span_of("it differs from its source at offset "));
        buf_printf(&line, "%" PRIu64, copy.verified - MIRROR_VERIFIED);
    }
    buf_append_text(failures, line.size != 0 && failures->size != 0 ? "\n" : "");
    buf_append(failures, buf_span(&line));
}

static bool check_verified(struct survey *self, struct buf *why)
{
    LOCAL_BUF(failures);
    VIEW_EACH (list_item, item, list_ok_view(buf_span(&self->copies)).items) {
        struct copy_info_view copy = copy_info_view(item.copy);
        if (item.copy_of.size == 0 ||
            (copy.verified == MIRROR_VERIFIED && copy.problem.size == 0)) {
            continue;
        }
        append_failure(self, &item, &failures);
        blame(why, item.name, copy.problem);
        if (copy.problem.size == 0) {
            buf_printf(why, "it is equal below offset %" PRIu64, copy.verified);
        }
        if (item.has_copy && copy.verified == 0 && start_verifying(self->ctl, &item, NULL) != 0) {
            return false; /* the copy is new */
        }
    }
    if (failures.size != 0) {
        buf_set(why, buf_span(&failures));
        return false;
    }
    check_listed(self, why);
    /* Otherwise the command would wait for ever. */
    struct list_item_view item = list_item_view(buf_span(&self->mirror));
    struct copy_info_view report = copy_info_view(item.copy);
    bool is_final = self->equal_looks >= 2 && is_fresh(self, &item, report.agreed_us);
    if (self->mirror.size == 0) {
        buf_set(why, span_of("the mirror was deleted"));
    }
    return self->mirror.size != 0 && !(is_final && report.problem.size != 0) &&
           (report.lag_ms <= MIRROR_SILENCE_MS || ctl_now_ms() < self->retried_ms);
}

static int mirror_verify(struct ctl *ctl)
{
    LOCAL_SURVEY(survey);
    survey.has_wildcards = survey.skips_orphans = true;
    int result = look(ctl, &survey);
    result =
        result != 0 ? result : parallel_each(ctl, buf_span(&survey.copies), start_verifying, NULL);
    given_timeout_ms = UINT64_MAX;
    survey.retried_ms = ctl_now_ms() + COPIER_RETRY_MS;
    result = result != 0 ? result
                         : wait_for(ctl, &survey, check_verified,
                                    "To copy a stream anew, delete its copy.");
    int shown = show_remarks(NULL, &survey, false);
    size_t count = 0;
    VIEW_EACH (list_item, item, list_ok_view(buf_span(&survey.copies)).items) {
        count += item.copy_of.size != 0;
    }
    result = result != 0 ? result : shown;
    if (result == 0 && count == 0) {
        return ctl_refuse(ERR_NOT_FOUND, "cannot %s: it has no copies to compare", ctl->what);
    }
    return result != 0 ? result : report_result(ctl, "mirror", survey.name, "verified");
}

/* --- skip and delete --- */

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

static int mirror_delete(struct ctl *ctl)
{
    Railgun__Delete request = {MESSAGE(delete), WITH(kind, RAILGUN__KIND__KIND_STREAM),
                               .name = own_stream(ctl)};
    int result = ASK(ctl, &request, ctl->what, NULL);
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
     .run = mirror_ls},
    {.usage = "adminctl mirror info MIRROR",
     .summary = "show each copy with its state and lag",
     .help = "Show a mirror, its copies, and what they lack. The lag is the time since a copy was "
             "last complete.",
     .what = "describe mirror '$1'",
     .run = mirror_info},
    {.usage = "adminctl mirror promote MIRROR [STREAMS] [--accept-loss] [--timeout TIME]",
     .summary = "turn copies into normal streams",
     .help =
         "Wait until the copies equal their frozen sources, then open them for writing. STREAMS "
         "are matchers, such as 'orders.#' (default: all). The command can be repeated.",
     OPTIONS(promote_specs),
     .what = "promote the copies of mirror '$1'",
     .run = mirror_promote},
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
