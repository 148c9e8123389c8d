/* plan: see the header. To plan, it sends an Ensure with MODE_CHECK for each object, which changes
 * nothing. To apply, it sends the same with MODE_UPDATE. If a part of the file would be refused,
 * nothing is applied. */
#include "adminctl/spec/plan.h"

#include <inttypes.h>
#include <stdio.h>

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/show/fields.h"
#include "common/show/info.h"

#include "adminctl/base/request.h"

/* The planned or actual result for one object. */
struct step {
    /* planned: create, update, unchanged, stale or refused; applied: created or updated */
    const char *action;
    int error;          /* why this part is refused */
    const char *detail; /* a literal explanation; NULL: see refusal->detail */
    uint64_t version;   /* version that was stored before; 0: none */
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
        self->detail =
            "the stored configuration differs: copy it to the file, or give a higher version";
        break;
    }
    self->version = self->answer->version;
}

static void step_ask(struct ctl *ctl, const struct planfile_object *object, bool dry_run,
                     bool allow_data_loss, struct step *ret_step)
{
    struct step step = {.action = "refused"};
    Railgun__Ensure request = {
        MESSAGE(ensure),
        WITH(kind, object->kind),
        .name = object->name,
        .group = object->group,
        .has_version = object->has_version,
        .version = object->version,
        WITH(mode,
             dry_run ? RAILGUN__ENSURE__MODE__MODE_CHECK : RAILGUN__ENSURE__MODE__MODE_UPDATE),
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
    step.error = ASK_QUIETLY(ctl, &request, &step.answer, &step.refusal);
    if (step.error == 0 && !object->has_version) {
        ensure_without_version(step.answer);
    }
    if (step.error == 0) {
        step_read(&step, !dry_run);
    } else if (dry_run && (step.error == ERR_NOT_FOUND || step.error == ERR_STREAM_DELETED)) {
        /* the stream of this group does not exist yet, but the plan creates it first */
        step.action = "create";
        step.error = 0;
        SCAN_FREE(&step.refusal); /* a missing object is no error here */
    }
    *ret_step = step;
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
    if (step->detail != NULL) {
        return step->detail;
    }
    return step->refusal != NULL && step->refusal->detail != NULL ? step->refusal->detail : "";
}

/* Print the fields that the file gives for a new object. */
static void step_print_wanted(const struct planfile_object *object)
{
    (void) fflush(stdout); /* after an error, the next write fails, too, and reports it */
    struct output *out = output_new(OUTPUT_TABLE);
    output_object(out, NULL);
    setting_show(out, object->spec);
    output_end(out);
    (void) output_finish(&out); /* after an error, the next write fails, too, and reports it */
}

static void step_print(const struct planfile_object *object, const struct step *step)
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
        step_print_wanted(object);
    }
    for (size_t i = 0; i < count; i++) {
        (void) printf("             %s: %s -> %s (%s)\n", diffs[i]->path, diffs[i]->current,
                      diffs[i]->wanted, diffs[i]->effect);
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
            step_print(&file->objects[i], &steps[i]);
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

/* --- dead letters: rules that the server cannot check before the streams of the file exist --- */

/* The dead-letter stream that the file gives for a group, or NULL. */
static const char *dead_letters_of(const struct planfile_object *object)
{
    if (object->kind != RAILGUN__KIND__KIND_GROUP) {
        return NULL;
    }
    const Railgun__GroupSpec *spec = (const Railgun__GroupSpec *) object->spec;
    const char *name = spec->dlq != NULL ? spec->dlq->stream : NULL;
    return name != NULL && name[0] != '\0' ? name : NULL;
}

static bool has_ids(const struct planfile_object *object)
{
    const Railgun__StreamSpec *spec = (const Railgun__StreamSpec *) object->spec;
    return spec->dedup != NULL && spec->dedup->has_mode &&
           spec->dedup->mode != RAILGUN__DEDUP_SPEC__MODE__DEDUP_OFF;
}

static bool removes_by_key(const struct planfile_object *object)
{
    const Railgun__StreamSpec *spec = (const Railgun__StreamSpec *) object->spec;
    return spec->table || spec->per_key != 0;
}

/* Does this group conflict with another object in the file, so that the server would refuse it?
 * Returns the reason, or NULL. Of the other groups, only those before this one matter, because they
 * are applied first. */
static const char *dead_letters_problem(const struct planfile *file, const struct step *steps,
                                        size_t at)
{
    const struct planfile_object *group = &file->objects[at];
    const char *target = dead_letters_of(group);
    for (size_t i = 0; target != NULL && i < file->count; i++) {
        const struct planfile_object *other = &file->objects[i];
        const char *others = strcmp(steps[i].action, "stale") != 0 ? dead_letters_of(other) : NULL;
        if (other->kind == RAILGUN__KIND__KIND_STREAM && strcmp(other->name, target) == 0 &&
            strcmp(steps[i].action, "create") == 0 && !has_ids(other)) {
            return "dlq.stream: the file gives that stream no deduplication";
        }
        if (other->kind == RAILGUN__KIND__KIND_STREAM && strcmp(other->name, target) == 0 &&
            strcmp(steps[i].action, "stale") != 0 && removes_by_key(other)) {
            return "dlq.stream: the file gives that stream table or per_key";
        }
        if (i < at && others != NULL && strcmp(others, group->name) == 0) {
            return "dlq.stream: groups of a dead-letter stream cannot have dead letters";
        }
        if (i < at && others != NULL && strcmp(other->name, target) == 0) {
            return "dlq.stream: groups of that stream have dead letters, so it cannot be a "
                   "dead-letter stream";
        }
    }
    return NULL;
}

/* Check the dead-letter streams of all groups. Returns true if some groups are refused. */
static bool steps_check_dead_letters(const struct planfile *file, struct step *steps)
{
    bool refused = false;
    for (size_t i = 0; i < file->count; i++) {
        const char *problem = steps[i].error == 0 && strcmp(steps[i].action, "stale") != 0
                                  ? dead_letters_problem(file, steps, i)
                                  : NULL;
        if (problem != NULL) {
            steps[i].action = "refused";
            steps[i].error = ERR_BAD_CONFIG;
            steps[i].detail = problem;
            refused = true;
        }
    }
    return refused;
}

/* --- running the plan --- */

/* Plan every object. Streams come before groups, so that a dead-letter stream is created as the
 * file describes it, and not by its group. Returns 0, CTL_CONFLICT if some are refused, or another
 * exit code after printing the error. */
static int steps_ask(struct ctl *ctl, const struct planfile *file, bool dry_run,
                     bool allow_data_loss, struct step *steps)
{
    int result = 0;
    for (unsigned pass = 0; pass < 2; pass++) {
        for (size_t i = 0; i < file->count; i++) {
            bool is_group = file->objects[i].kind == RAILGUN__KIND__KIND_GROUP;
            if (is_group != (pass == 1)) {
                continue;
            }
            step_release(&steps[i]);
            step_ask(ctl, &file->objects[i], dry_run, allow_data_loss, &steps[i]);
            if (!is_verdict(&steps[i])) {
                return ask_explain(ctl, steps[i].error, steps[i].refusal, "check the plan");
            }
            if (steps[i].error != 0) {
                result = CTL_CONFLICT;
            }
        }
    }
    if (dry_run && steps_check_dead_letters(file, steps)) {
        result = CTL_CONFLICT;
    }
    return result;
}

static int plan_file(struct ctl *ctl, const struct planfile *file, struct step *steps, bool dry_run,
                     bool allow_data_loss)
{
    int result = ctl_connect(ctl);
    if (result != 0) {
        return result;
    }
    result = steps_ask(ctl, file, true, allow_data_loss, steps);
    if (result == 0 && !dry_run) {
        result = steps_ask(ctl, file, false, allow_data_loss, steps);
    } else if (result == CTL_CONFLICT && !dry_run) {
        ctl_note("nothing was applied, because a part of the file is refused");
    }
    if (result == 0 || result == CTL_CONFLICT) {
        int shown = steps_show(ctl, file, steps);
        result = result == 0 ? shown : result;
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
    int result = plan_file(ctl, &file, steps, dry_run, allow_data_loss);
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
    const struct planfile file = {&copy, 1};
    struct step step = {0};
    int result = plan_file(ctl, &file, &step, true, allow_data_loss);
    step_release(&step);
    return result;
}
