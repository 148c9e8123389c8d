/* plan: see the header. The file becomes one EnsureAll, so the server decides, and changes
 * everything or nothing. */
#include "adminctl/spec/plan.h"

#include <inttypes.h>
#include <stdio.h>

#include "common/base/causes.h"
#include "common/base/err.h"
#include "common/base/hash.h"
#include "common/base/mem.h"
#include "common/base/str.h"
#include "common/show/fields.h"
#include "common/show/info.h"
#include "common/show/changed.h"
#include "common/show/words.h"
#include "common/gateways/jet_config.h"

#include "adminctl/base/namespaces.h"
#include "adminctl/base/partitions.h"
#include "adminctl/base/request.h"
#include "adminctl/spec/ensure.h"
#include "adminctl/spec/spread.h"
#include "adminctl/spec/topics.h"

/* The planned or actual result for one object. */
struct step {
    /* planned: create, update, unchanged, stale or refused; applied: created or updated */
    const char *action;
    int error;        /* why this part is refused */
    uint64_t version; /* version that was stored before; 0: none */
    Railgun__EnsureOk *answer;
    Railgun__Error *refusal;
};

static void step_release(struct step *self)
{
    SCAN_FREE(&self->answer);
    SCAN_FREE(&self->refusal);
}

/* Set the action of a step from its answer. If the request had MODE_CHECK, the result DIFFERS means
 * that an update would fail with VERSION_CONFLICT. */
static void step_read(struct step *self, bool applied)
{
    switch ((int) self->answer->result) {
    case RAILGUN__ENSURE_OK__RESULT__CREATED:
        self->action = applied ? "created" : "create";
        break;
    case RAILGUN__ENSURE_OK__RESULT__UPDATED:
        self->action = applied ? "updated" : "update";
        break;
    case RAILGUN__ENSURE_OK__RESULT__UNCHANGED:
        self->action = "unchanged";
        break;
    case RAILGUN__ENSURE_OK__RESULT__STALE_VERSION:
        self->action = "stale";
        break;
    default:
        self->action = "refused";
        self->error = ERR_VERSION_CONFLICT;
        break;
    }
    self->version = self->answer->version;
}

Railgun__Ensure plan_request(const struct planfile_object *object, bool allow_data_loss)
{
    Railgun__Ensure request = {
        MESSAGE(ensure),
        WITH(kind, object->kind),
        .name = object->name,
        .group = object->group,
        .has_version = object->has_version,
        .version = object->version,
        WITH(mode, object->mode),
        .has_allow_data_loss = allow_data_loss,
        .allow_data_loss = allow_data_loss,
    };
    if (object->kind == RAILGUN__KIND__KIND_STREAM) {
        request.stream = (Railgun__StreamSpec *) object->spec;
    } else if (object->kind == RAILGUN__KIND__KIND_GROUP) {
        request.group_spec = (Railgun__GroupSpec *) object->spec;
    } else {
        request.exchange = (Railgun__ExchangeSpec *) object->spec;
    }
    return request;
}

/* --- printing --- */

static const char *kind_text(Railgun__Kind kind)
{
    return kind == RAILGUN__KIND__KIND_STREAM  ? "stream"
           : kind == RAILGUN__KIND__KIND_GROUP ? "group"
                                               : "exchange";
}

static Railgun__Diff **step_diffs(const struct step *step, size_t *ret_count)
{
    if (step->answer != NULL) {
        *ret_count = step->answer->n_diff;
        return step->answer->diff;
    }
    *ret_count = step->refusal != NULL ? step->refusal->n_diff : 0;
    return step->refusal != NULL ? step->refusal->diff : NULL;
}

static const char *step_detail(const struct step *step)
{
    if (step->error == ERR_VERSION_CONFLICT) {
        return "the stored configuration differs: copy it to the file, or give a higher version";
    }
    return step->refusal != NULL && step->refusal->detail != NULL ? step->refusal->detail : "";
}

/* Print the fields that the file gives for a new object. */
static void step_print_wanted(const struct ctl *ctl, const struct planfile_object *object)
{
    (void) fflush(stdout); /* after an error, the next write fails, too, and reports it */
    struct output *out = output_new(OUTPUT_TABLE);
    output_object(out, NULL);
    LOCAL_BUF(changed);
    setting_list_changed(object->spec, "", &changed);
    if (!ctl_is_for_person(ctl)) {
        setting_show(out, object->spec);
    } else if (changed.size != 0) {
        output_text(out, "           ", buf_span(&changed)); /* indented like differences */
    }
    output_end(out);
    (void) output_finish(&out); /* after an error, the next write fails, too, and reports it */
}

static void step_print(const struct ctl *ctl, const struct planfile_object *object,
                       const struct step *step)
{
    size_t count;
    Railgun__Diff **diffs = step_diffs(step, &count);
    (void) printf("%-10s %s %s%s%s (version %" PRIu64 ")", step->action, kind_text(object->kind),
                  object->name, object->group != NULL ? "/" : "", or_empty(object->group),
                  object->version);
    if (step->error != 0) {
        (void) printf(": %s%s%s", err_name(step->error), step_detail(step)[0] != '\0' ? ": " : "",
                      step_detail(step));
    } else if (strcmp(step->action, "stale") == 0) {
        (void) printf(": version %" PRIu64 " is stored", step->version);
    }
    (void) printf("\n");
    if (strncmp(step->action, "create", 6) == 0) {
        step_print_wanted(ctl, object);
    }
    for (size_t i = 0; i < count; i++) {
        LOCAL_BUF(change);
        words_escape(&change, span_or_empty(diffs[i]->current), "");
        buf_append_text(&change, " -> ");
        words_escape(&change, span_or_empty(diffs[i]->wanted), "");
        (void) printf("             %s: %s (%s)\n", diffs[i]->path, buf_text(&change),
                      diffs[i]->effect);
    }
}

static void step_output(struct output *out, const struct planfile_object *object,
                        const struct step *step)
{
    size_t count;
    Railgun__Diff **diffs = step_diffs(step, &count);
    output_object(out, NULL);
    output_text(out, "kind", span_of(kind_text(object->kind)));
    output_text(out, object->kind == RAILGUN__KIND__KIND_EXCHANGE ? "exchange" : "stream",
                span_of(object->name));
    if (object->group != NULL) {
        output_text(out, "group", span_of(object->group));
    }
    output_text(out, "action", span_of(step->action));
    output_number(out, "version", object->version);
    output_number(out, "stored_version", step->version);
    output_text(out, "error", span_of(step->error != 0 ? err_name(step->error) : ""));
    output_text(out, "detail", span_of(step_detail(step)));
    output_object(out, "wanted");
    setting_show(out, object->spec);
    output_end(out);
    ensure_put_differences(out, diffs, count);
    output_end(out);
}

/* Print all steps. Returns 0 or an exit code. */
static int steps_show(struct ctl *ctl, const struct planfile *file, const struct step *steps)
{
    if (ctl->format == OUTPUT_TABLE) {
        for (size_t i = 0; i < file->count; i++) {
            step_print(ctl, &file->objects[i], &steps[i]);
        }
        return output_write((struct span){0}) == ERR_IO ? CTL_FAILED : 0;
    }
    struct output *out = report_list(ctl);
    for (size_t i = 0; i < file->count; i++) {
        step_output(out, &file->objects[i], &steps[i]);
    }
    return report_end(&out);
}

/* Did the server answer for this object? False if it could not be reached. */
static bool is_verdict(const struct step *step)
{
    const struct err_info *info = err_find(step->error);
    return step->error == 0 || step->error == ERR_VERSION_CONFLICT ||
           (step->refusal != NULL && info != NULL && info->class_ == ERR_CLASS_REJECT);
}

/* --- running the plan --- */

struct run {
    struct ctl *ctl;
    const struct planfile *file;
    struct step *steps; /* in the order of the file */
    size_t *order;      /* their indexes, in the order in which they are applied */
    bool allow_data_loss;
};

/* Streams come before groups, so that a dead-letter stream is created as the file describes it, and
 * not by its group. Free the result. */
static size_t *order_of(const struct planfile *file)
{
    size_t *order = MEM_NEW_ARRAY(file->count + 1, size_t);
    size_t count = 0;
    for (unsigned pass = 0; pass < 2; pass++) {
        for (size_t i = 0; i < file->count; i++) {
            if ((file->objects[i].kind == RAILGUN__KIND__KIND_GROUP) == (pass == 1)) {
                order[count++] = i;
            }
        }
    }
    return order;
}

/* Fill in the steps from the answer. Returns 0, CTL_CONFLICT if some objects are refused, or
 * another exit code after printing the error. */
static int take_outcomes(const struct run *self, const Railgun__EnsureAllOk *answer, bool dry_run)
{
    bool is_refused = false;
    for (size_t i = 0; i < answer->n_outcomes; i++) {
        is_refused = is_refused || answer->outcomes[i]->ok == NULL;
    }
    bool is_applied = !dry_run && !is_refused;
    for (size_t i = 0; i < answer->n_outcomes; i++) {
        Railgun__EnsureOutcome *outcome = answer->outcomes[i];
        struct step *step = &self->steps[self->order[i]];
        *step =
            (struct step){.action = "refused", .answer = outcome->ok, .refusal = outcome->refusal};
        outcome->ok = NULL;
        outcome->refusal = NULL;
        if (step->answer != NULL) {
            step_read(step, is_applied);
        } else {
            step->error =
                step->refusal != NULL ? -(int) (step->refusal->code & INT32_MAX) : ERR_PROTOCOL;
        }
        step->version = is_applied ? step->version : outcome->version_before;
        if (!is_verdict(step)) {
            return ask_explain(self->ctl, step->error, step->refusal, "check the plan");
        }
    }
    return is_refused ? CTL_CONFLICT : 0;
}

/* Send all objects in one EnsureAll. Returns like take_outcomes. */
static int run_all(const struct run *self, bool dry_run)
{
    size_t count = self->file->count;
    Railgun__Ensure *ensures = MEM_NEW_ARRAY(count + 1, Railgun__Ensure);
    Railgun__EnsureAll request = {MESSAGE(ensure_all), .n_ensures = count,
                                  .ensures = MEM_NEW_ARRAY(count + 1, Railgun__Ensure *),
                                  WITH(dry_run, dry_run)};
    LOCAL_MESSAGE(Railgun__EnsureAllOk, answer);
    LOCAL_MESSAGE(Railgun__Error, refusal);
    for (size_t i = 0; i < count; i++) {
        ensures[i] = plan_request(&self->file->objects[self->order[i]], self->allow_data_loss);
        request.ensures[i] = &ensures[i];
    }
    int error = ASK_QUIETLY(self->ctl, &request, &answer, &refusal);
    mem_free((void *) request.ensures);
    mem_free(ensures);
    if (error != 0 || answer->n_outcomes != count) {
        return ask_explain(self->ctl, error != 0 ? error : ERR_PROTOCOL, refusal,
                           dry_run ? "check the plan" : "apply the plan");
    }
    return take_outcomes(self, answer, dry_run);
}

/* --- topics --- */

/* The step with the highest rank stands for all partitions. */
static int step_rank(const struct step *self)
{
    return self->action == NULL ? 3 : self->error != 0 ? 2 : strcmp(self->action, "unchanged") != 0;
}

/* Move the step that stands for the parts from `first` to `last` to *ret_step. */
static void steps_fold(const struct run *self, size_t first, size_t last, struct step *ret_step)
{
    struct step *decider = &self->steps[last];
    size_t best = last;
    for (size_t i = first; i < last; i++) {
        best = step_rank(&self->steps[i]) > step_rank(&self->steps[best]) ? i : best;
    }
    struct step *step = &self->steps[best];
    if (best != last && step->error != 0) {
        ctl_note("this concerns the partition '%s'", self->file->objects[best].name);
    } else if (best != last && step->action != NULL) { /* a missing partition is added */
        decider->action = str_ends_with(step->action, "ed") ? "updated" : "update";
        decider->answer->result = RAILGUN__ENSURE_OK__RESULT__UPDATED;
        step = decider;
    }
    *ret_step = *step;
    *step = (struct step){0};
}

/* Fill in one step for each object of the file. Returns like run_all. */
static int run_with_topics(struct ctl *ctl, const struct planfile *file, struct step *steps,
                           bool dry_run, bool allow_data_loss)
{
    struct planfile parts = {0};
    int result = ctl_connect(ctl);
    uint32_t *old_counts = MEM_NEW_ARRAY(file->count + 1, uint32_t);
    result = result == 0 ? topics_expand(ctl, file, &parts, old_counts) : result;
    const struct run run = {ctl, &parts, MEM_NEW_ARRAY(parts.count + 1, struct step),
                            order_of(&parts), allow_data_loss};
    result = result == 0 ? run_all(&run, dry_run) : result;
    for (size_t i = 0; result == 0 && !dry_run && i < file->count; i++) {
        if (old_counts[i] != 0 && old_counts[i] < file->objects[i].partitions) {
            result = spread_pauses(ctl, file->objects[i].name, old_counts[i]);
        }
    }
    mem_free(old_counts);
    for (size_t first = 0, i = 0; i < parts.count; i++) {
        if (i + 1 == parts.count || parts.objects[i + 1].origin != parts.objects[i].origin) {
            steps_fold(&run, first, i, &steps[parts.objects[i].origin]);
            first = i + 1;
        }
    }
    for (size_t i = 0; i < parts.count; i++) {
        step_release(&run.steps[i]);
    }
    mem_free(run.steps);
    mem_free(run.order);
    planfile_release(&parts);
    return result;
}

static int add_name(void *ud, const Railgun__ListItem *item)
{
    char *name = mem_strdup(item->name);
    mem_free(hash_put(ud, span_of(name), name));
    return 0;
}

/* An entry that names a topic means all of its partitions, also without `partitions`. Returns 0 or
 * an exit code. */
static int find_topics(struct ctl *ctl, struct planfile *file, bool may_lose)
{
    const Railgun__List request = {MESSAGE(list), WITH(kind, RAILGUN__KIND__KIND_STREAM)};
    struct hash *names = hash_new();
    uint32_t count = 1;
    int result = namespaces_walk(ctl, &request, "look for topics", add_name, names);
    for (size_t i = 0; result == 0 && i < file->count; i++) {
        struct planfile_object *object = &file->objects[i];
        if (object->partitions != 0 || object->kind == RAILGUN__KIND__KIND_EXCHANGE ||
            hash_get(names, span_of(PARTITION_NAME(object->name, 1))) == NULL) {
            continue;
        }
        if (object->group == NULL) { /* its groups follow */
            result = partitions_count(ctl, object->name, &count);
        }
        if (result == 0 && count > 1 && may_lose && !options_has(span_of("all-partitions"))) {
            result = ctl_usage("'%s' has %" PRIu32 " partitions, and --allow-data-loss may remove "
                               "data in all: add --all-partitions, or write `partitions = %" PRIu32
                               ";` in the file",
                               object->name, count, count);
        }
        object->partitions = count > 1 ? count : 0;
    }
    hash_destroy_all(&names);
    return result;
}

/* --- the commands --- */

static struct span subjects_of(const struct planfile_object *object)
{
    const Railgun__StreamSpec *spec = plan_request(object, false).stream;
    return span_or_empty(spec != NULL ? spec->subjects : NULL);
}

static bool subjects_overlap(struct span ones, struct span others)
{
    while (ones.size != 0) {
        struct span one = str_take(&ones, ' ');
        for (struct span rest = others; rest.size != 0;) {
            if (jet_matchers_overlap(one, str_take(&rest, ' '))) {
                return true;
            }
        }
    }
    return false;
}

/* The server does not name the other stream. */
static void tell_overlaps(const struct planfile *file, const struct step *steps)
{
    for (size_t i = 0; i < file->count; i++) {
        bool is_open = cause_is(CAUSE_SUBJECTS_OVERLAP, span_of(step_detail(&steps[i])));
        for (size_t k = 0; is_open && k < file->count; k++) {
            if (k != i &&
                subjects_overlap(subjects_of(&file->objects[i]), subjects_of(&file->objects[k]))) {
                ctl_note("the subjects of '%s' overlap with those of '%s'", file->objects[i].name,
                         file->objects[k].name);
                is_open = false;
            }
        }
    }
}

static int plan_file(struct ctl *ctl, const struct planfile *file, struct step *steps, bool dry_run,
                     bool allow_data_loss)
{
    int result = run_with_topics(ctl, file, steps, dry_run, allow_data_loss);
    bool has_all = true; /* other errors have the exit code of a conflict, too */
    for (size_t i = 0; i < file->count; i++) {
        has_all = has_all && steps[i].action != NULL;
    }
    if (has_all && (result == 0 || result == CTL_CONFLICT)) {
        int shown = steps_show(ctl, file, steps);
        result = result == 0 ? shown : result;
        tell_overlaps(file, steps);
    }
    if (result == CTL_CONFLICT && !dry_run) {
        ctl_note("nothing was applied, because a part of the file is refused");
    }
    return result;
}

int plan_run(struct ctl *ctl, const char *path, bool dry_run, bool allow_data_loss)
{
    struct planfile file;
    LOCAL_BUF(problem);
    if (planfile_load(path, &file, &problem) != 0) {
        return ctl_refuse(ERR_USAGE, "%s", buf_text(&problem));
    }
    if (file.count == 0) {
        ctl_note("nothing to do: the file names no streams and no exchanges");
    }
    struct step *steps = MEM_NEW_ARRAY(file.count, struct step);
    int result = ctl_connect(ctl);
    result = result == 0 ? find_topics(ctl, &file, allow_data_loss && !dry_run) : result;
    result = result == 0 ? plan_file(ctl, &file, steps, dry_run, allow_data_loss) : result;
    for (size_t i = 0; i < file.count; i++) {
        step_release(&steps[i]);
    }
    mem_free(steps);
    planfile_release(&file);
    return result;
}

int plan_one(struct ctl *ctl, const struct planfile_object *object, bool allow_data_loss)
{
    struct planfile_object copy = *object;
    const struct planfile file = {.objects = &copy, .count = 1};
    struct step step = {0};
    int result = plan_file(ctl, &file, &step, true, allow_data_loss);
    step_release(&step);
    return result;
}

int plan_ensure(struct ctl *ctl, const struct planfile_object *object, bool allow_data_loss)
{
    struct planfile_object copy = *object;
    const struct planfile file = {.objects = &copy, .count = 1};
    bool is_group = object->group != NULL;
    const struct ensure_object shown = {kind_text(object->kind), is_group ? object->name : NULL,
                                        is_group ? object->group : object->name,
                                        object->partitions};
    struct step step = {0};
    int result = run_with_topics(
        ctl, &file, &step, object->mode == RAILGUN__ENSURE__MODE__MODE_CHECK, allow_data_loss);
    if (step.action != NULL && (result == 0 || result == CTL_CONFLICT)) {
        const char *what = STR_FORMAT(320, "%s %s '%.255s'", ctl->verb, shown.kind, shown.name);
        bool warns = object->mode == RAILGUN__ENSURE__MODE__MODE_WARN;
        result = step.answer != NULL
                     ? ensure_show(ctl, &shown, step.answer, warns)
                     : ensure_explain(ctl, &shown, step.error != 0 ? step.error : ERR_NOT_FOUND,
                                      step.refusal, what, strcmp(ctl->verb, "ensure") == 0);
    }
    if (result == 0 && strcmp(ctl->verb, "set") == 0 && step.answer != NULL) {
        result = ensure_refuse_locked(step.answer);
    }
    step_release(&step);
    return result;
}
