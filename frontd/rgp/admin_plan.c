/* admin_plan: finds out what a request would lose or stop. A Preview gets the plan. A request that
 * would lose more than its name says is refused with the same words, unless it allows the loss.
 * Changes nothing. Must never count fewer records than would be removed at this moment. */
#include "frontd/rgp/admin.h"

#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/base/str.h"
#include "common/gateways/kafka_topic.h"
#include "common/show/words.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"

#include "frontd/base/answer.h"
#include "frontd/session/auth.h"

#define AT(name) RAILGUN__START__AT__AT_##name

enum { NAMED_MAX = 10, LISTED_MAX = 10000 };

bool admin_may_lose(uint32_t type, uint32_t op, const struct catalog_stream *stream)
{
    struct stream_spec_view spec = stream_spec_view(stream->spec);
    if (type == BODY(DELETE)) { /* of a group. With `acked`, only what others have processed goes */
        return spec.queue || spec.retention == RAILGUN__STREAM_SPEC__RETENTION__INTEREST;
    }
    return op == RAILGUN__GROUP_CONTROL__OP__SEEK && (spec.queue || spec.retention != 0);
}

/* --- sentences --- */

struct plan {
    const struct admin *admin;
    struct buf effects; /* fields of a PreviewOk */
    uint64_t records;
    bool needs_allow;
};

#define SAY(plan, ...)                                                                             \
    pb_append_bytes(&(plan)->effects, PREVIEW_OK__EFFECTS, span_of(STR_FORMAT(1024, __VA_ARGS__)))
#define PLURAL(count, noun)                                                                        \
    STR_FORMAT(64, "%s %s%s", COUNT_TEXT(count), (noun), (count) == 1 ? "" : "s")
#define NAME(span) STR_ESCAPE(NAME_SIZE_MAX + 1, (span))

static struct stream_info_view stream_of(const struct admin_part *part)
{
    return stream_info_view(buf_span(&part->stream));
}

static struct stream_spec_view spec_of(const struct admin_part *part)
{
    return stream_spec_view(stream_of(part).spec);
}

static uint64_t less(uint64_t a, uint64_t b)
{
    return a > b ? a - b : 0;
}

/* What all partitions have together. */
struct totals {
    uint64_t records;
    uint64_t bytes;
    uint64_t timers;
    uint64_t grace_ms;
    size_t unavailable;
};

static struct totals totals_of(const struct admin *admin)
{
    struct totals self = {.grace_ms = UINT64_MAX};
    for (size_t i = 0; i < admin->count; i++) {
        struct stream_info_view info = stream_of(&admin->parts[i]);
        self.records += info.records;
        self.bytes += info.bytes;
        self.timers += timers_state_view(info.timers).waiting;
        self.grace_ms = min_u64(self.grace_ms, stream_spec_view(info.spec).delete_grace_ms);
        self.unavailable += !info.has_next_offset;
    }
    return self;
}

/* A group's numbers in all partitions. */
struct tally {
    struct span name;
    uint64_t count;
    uint64_t members;
    bool is_push;
};

struct tallies {
    struct tally items[NAMED_MAX];
    size_t count;
    bool has_more;
};

static void tallies_add(struct tallies *self, const struct list_item_view *item, uint64_t count)
{
    size_t i = 0;
    while (i < self->count && !span_equal(self->items[i].name, item->group)) {
        i++;
    }
    if (i == NAMED_MAX) {
        self->has_more = true;
        return;
    }
    self->count = max_u64(self->count, i + 1);
    self->items[i] =
        (struct tally){item->group, self->items[i].count + count,
                       max_u64(self->items[i].members, item->members), item->has_push_url};
}

#define EACH_GROUP(item, part)                                                                     \
    VIEW_EACH (list_item, item, list_ok_view(buf_span(&(part)->groups)).items)

static void say_compacted(struct plan *plan)
{
    const struct session *session = plan->admin->errand.session;
    const struct admin_part *part = &plan->admin->parts[0];
    char room[NAME_SIZE_MAX];
    struct span topic;
    LOCAL_BUF(settings);
    if (kafka_partition_in(span_of(part->name), stream_of(part).spec, &topic) != 0 &&
        !plan->admin->is_in_topic) {
        return; /* it only has a name like a partition */
    }
    const struct catalog_stream *first =
        session_stream(session, kafka_partition_name(topic, 0, room));
    if (first != NULL) {
        kafka_lines_of(first->spec, &settings);
    }
    if (settings.size != 0 && (kafka_policy_of(buf_span(&settings)) & 1) != 0) {
        SAY(plan,
            "The Kafka topic %s is compacted: programs expect the last record of each key to "
            "stay, and may have no other copy of their state.",
            NAME(topic));
    }
}

/* Name the groups of other streams whose dead letters are here. */
static void say_dependents(struct plan *plan, const char *effect)
{
    const struct session *session = plan->admin->errand.session;
    const struct catalog_stream *source;
    const struct catalog_group *group;
    size_t count = 0;
    size_t named = 0;
    for (size_t at = 0;
         (group = catalog_walk_groups(session->frontd->catalog, &at, &source)) != NULL;) {
        struct span target = dlq_spec_view(group_spec_view(group->spec).dlq).stream;
        if (!span_is(target, plan->admin->parts[0].name) ||
            !span_equal(source->namespace_, session->namespace_)) {
            continue;
        }
        count++;
        if (named < NAMED_MAX && auth_sees(session, source->name)) {
            named++;
            SAY(plan, "The group %s of the stream %s keeps its dead letters here: %s.",
                NAME(group->name), NAME(source->name), effect);
        }
    }
    if (count > named) {
        SAY(plan, "The dead letters of %s are here, too: %s.", PLURAL(count - named, "other group"),
            effect);
    }
}

/* --- streams --- */

static void plan_stream_deletion(struct plan *plan, const char *kind, bool is_for_good)
{
    const struct admin *admin = plan->admin;
    const struct totals totals = totals_of(admin);
    struct stream_spec_view spec = spec_of(&admin->parts[0]);
    struct tallies groups = {0};
    plan->records = totals.records;
    if (admin->is_in_topic && !admin->is_whole) {
        SAY(plan, "The topic will be broken, because this is only one of its partitions.");
    }
    say_compacted(plan);
    SAY(plan, "This deletes %s (%s)%s.", PLURAL(totals.records, spec.queue ? "message" : "record"),
        BYTES_TEXT(totals.bytes),
        totals.unavailable != 0 ? ", and others that no node can count now" : "");
    if (spec.timers) {
        SAY(plan, "Its timers and schedules are deleted, too: %s.", COUNT_TEXT(totals.timers));
    }
    if (spec.copy_of.size != 0) {
        SAY(plan, "If the mirror still finds it at its source, it is copied anew.");
    }
    SAY(plan, "Publishers and consumers of the %s get errors.", kind);
    for (size_t i = 0; !spec.queue && i < admin->count; i++) {
        EACH_GROUP(item, &admin->parts[i])
        {
            tallies_add(&groups, &item, item.lag);
        }
    }
    for (const struct tally *group = groups.items; group < groups.items + groups.count; group++) {
        SAY(plan, "The %s %s is deleted. Its lag: %s; members: %s.",
            group->is_push ? "push" : "group", NAME(group->name), COUNT_TEXT(group->count),
            COUNT_TEXT(group->members));
    }
    if (groups.has_more) {
        SAY(plan, "Further groups are deleted, too.");
    }
    say_dependents(plan, "they are lost, and its next dead letter can stop it");
    if (is_for_good || totals.grace_ms == 0) {
        SAY(plan, "This cannot be undone.");
    } else {
        SAY(plan,
            "For %s, it can be undeleted: on the page of streams, or with adminctl stream "
            "undelete.",
            PERIOD_TEXT(totals.grace_ms));
    }
}

/* Say which groups have not acknowledged the oldest `counts[i]` records of each partition. */
static void say_missed(struct plan *plan, const uint64_t *counts)
{
    struct tallies groups = {0};
    for (size_t i = 0; i < plan->admin->count; i++) {
        struct stream_info_view info = stream_of(&plan->admin->parts[i]);
        uint64_t kept = info.removed != 0 ? 0 : less(info.records, counts[i]);
        EACH_GROUP(item, &plan->admin->parts[i])
        {
            uint64_t lost = min_u64(counts[i], item.has_lag ? less(item.lag, kept) : UINT64_MAX);
            if (lost != 0) {
                tallies_add(&groups, &item, lost);
            }
        }
    }
    for (const struct tally *group = groups.items; group < groups.items + groups.count; group++) {
        SAY(plan, "The group %s misses up to %s.", NAME(group->name),
            PLURAL(group->count, "record"));
    }
    if (groups.has_more) {
        SAY(plan, "Further groups miss records, too.");
    }
}

static void plan_purge(struct plan *plan)
{
    const struct admin *admin = plan->admin;
    struct purge_view purge = purge_view(buf_span(&admin->body));
    uint64_t *counts = MEM_NEW_ARRAY(admin->count, uint64_t);
    uint64_t kept = 0;
    size_t touched = 0;
    struct stream_info_view info = {0};
    for (size_t i = 0; i < admin->count; i++) {
        info = stream_of(&admin->parts[i]);
        uint64_t before = min_u64(purge.before, info.next_offset);
        counts[i] = purge.has_before ? min_u64(less(before, info.first_offset), info.records)
                                     : less(info.records, purge.keep);
        kept += purge.has_before ? min_u64(info.next_offset - before, info.records)
                                 : info.records - counts[i];
        plan->records += counts[i];
        touched += counts[i] != 0;
    }
    const char *most = purge.has_before && info.removed != 0 ? "up to " : "";
    say_compacted(plan);
    if (admin->is_whole) {
        SAY(plan, "This removes %s for good, from %s.", PLURAL(plan->records, "record"),
            PLURAL(touched, "partition"));
    } else {
        SAY(plan, "This removes %s%s for good%s.", most, PLURAL(plan->records, "record"),
            purge.has_before && plan->records != 0
                ? STR_FORMAT(64, ": offset %" PRIu64 "–%" PRIu64, info.first_offset,
                             min_u64(purge.before, info.next_offset) - 1)
                : "");
    }
    SAY(plan, "It keeps %s%s%s.", most, PLURAL(kept, "record"),
        purge.has_before ? ", and all that arrive from now on" : "");
    if (spec_of(&admin->parts[0]).timers) {
        SAY(plan, "Its timers stay, and will publish new records.");
    }
    say_missed(plan, counts);
    if (plan->records != 0) {
        say_dependents(plan, "those that are removed can no longer be replayed");
    }
    mem_free(counts);
}

/* --- settings --- */

/* Is it a setting whose change may remove data? With `path` NULL: is there any? */
static bool shrinks(const struct admin *admin, const char *path)
{
    VIEW_EACH (diff, diff, preview_ok_view(buf_span(&admin->answer)).diff) {
        if (span_is(diff.effect, "shrinks_data") && (path == NULL || span_is(diff.path, path))) {
            return true;
        }
    }
    return false;
}

/* How many records would the wanted limits of number, size and age remove at once? */
static uint64_t beyond_limits(const struct admin_part *part, const struct stream_spec_view *wanted)
{
    struct stream_info_view info = stream_of(part);
    uint64_t count = min_u64(less(part->target, info.first_offset), info.records);
    if (wanted->refuse_when_full ||
        (!wanted->has_refuse_when_full && spec_of(part).refuse_when_full)) {
        return count;
    }
    if (wanted->max_records != 0) {
        count = max_u64(count, less(info.records, wanted->max_records));
    }
    if (wanted->max_bytes != 0 && info.bytes > wanted->max_bytes && info.records != 0) {
        uint64_t each = max_u64(info.bytes / info.records, 1);
        count = max_u64(count, less(info.records, wanted->max_bytes / each));
    }
    return count;
}

static void plan_settings(struct plan *plan)
{
    const struct admin *admin = plan->admin;
    struct stream_spec_view wanted = stream_spec_view(ensure_view(buf_span(&admin->body)).stream);
    const struct totals totals = totals_of(admin);
    plan->needs_allow = shrinks(admin, NULL);
    if (!plan->needs_allow) {
        return;
    }
    say_compacted(plan);
    if (shrinks(admin, "timers")) {
        SAY(plan, "This drops %s for good, schedules included.", PLURAL(totals.timers, "timer"));
    }
    if (shrinks(admin, "max_records") || shrinks(admin, "max_bytes") ||
        shrinks(admin, "max_age_ms")) {
        uint64_t *counts = MEM_NEW_ARRAY(admin->count, uint64_t);
        for (size_t i = 0; i < admin->count; i++) {
            counts[i] = beyond_limits(&admin->parts[i], &wanted);
            plan->records += counts[i];
        }
        SAY(plan, "The new limits remove %s%s now, and more as records arrive and age.",
            wanted.max_bytes != 0 ? "about " : "", PLURAL(plan->records, "record"));
        say_missed(plan, counts);
        mem_free(counts);
    }
    VIEW_EACH (diff, diff, preview_ok_view(buf_span(&admin->answer)).diff) {
        if (span_is(diff.effect, "shrinks_data") && !span_is(diff.path, "timers") &&
            !span_begins_with(diff.path, span_of("max_"))) {
            plan->records = totals.records;
            SAY(plan, "The change of %s may remove any of %s.", NAME(diff.path),
                PLURAL(totals.records, "record"));
        }
    }
    if (plan->records != 0) {
        say_dependents(plan, "those that are removed can no longer be replayed");
    }
}

/* --- groups --- */

/* The request's group would skip the records before `target`. How many of those that it has not
 * acknowledged would the stream remove, because no other group still waits for them? */
static uint64_t skipped_for_good(const struct admin *admin, const struct admin_part *part,
                                 uint64_t target)
{
    struct stream_info_view stream = stream_of(part);
    struct group_info_view group = group_info_view(buf_span(&part->group));
    struct stream_spec_view spec = stream_spec_view(stream.spec);
    if (spec.retention == 0 && !spec.queue) {
        return 0;
    }
    const struct catalog_stream *stored = admin_stream(admin, part);
    EACH_GROUP(item, part)
    {
        const struct catalog_group *other =
            catalog_find_group(admin->errand.session->frontd->catalog, stored, item.group);
        if (other != NULL && item.has_floor && !span_is(item.group, admin->group) && !spec.queue &&
            !spec.remove_acked && group_spec_view(other->spec).filter.size == 0) {
            target = min_u64(target, max_u64(item.floor + 1, stream.first_offset));
        }
    }
    uint64_t range = less(target, max_u64(group.floor + 1, stream.first_offset));
    return min_u64(min_u64(range, stream.records), group.has_lag ? group.lag : UINT64_MAX);
}

static void plan_seek(struct plan *plan)
{
    const struct admin *admin = plan->admin;
    uint64_t skipped = 0;
    uint64_t again = 0;
    for (const struct admin_part *part = admin->parts; part < admin->parts + admin->count; part++) {
        struct group_info_view group = group_info_view(buf_span(&part->group));
        uint64_t next = max_u64(group.floor + 1, stream_of(part).first_offset);
        skipped += min_u64(less(part->target, next), group.has_lag ? group.lag : UINT64_MAX);
        again += less(next, part->target);
        plan->records += skipped_for_good(admin, part, part->target);
    }
    plan->needs_allow = plan->records != 0;
    if (plan->needs_allow) {
        SAY(plan, "This removes up to %s for good, which the group has not processed.",
            PLURAL(plan->records, "message"));
    }
    if (skipped > plan->records) {
        SAY(plan, "The group skips up to %s that it has not processed.",
            PLURAL(skipped, "message"));
    }
    if (again != 0) {
        SAY(plan, "The group gets up to %s again.", PLURAL(again, "message"));
    }
    SAY(plan, "Its members lose the messages that they hold.");
}

static void plan_group_deletion(struct plan *plan)
{
    const struct admin *admin = plan->admin;
    struct stream_spec_view spec = spec_of(&admin->parts[0]);
    struct group_info_view group = {0};
    uint64_t lag = 0;
    uint64_t dead = 0;
    uint64_t members = 0;
    size_t count = 0;
    bool is_alone = true;
    for (const struct admin_part *part = admin->parts; part < admin->parts + admin->count; part++) {
        if (part->group.size != 0) {
            group = group_info_view(buf_span(&part->group));
            lag += group.lag;
            dead += group.dead;
            members = max_u64(members, group.members.count);
            count++;
            is_alone = is_alone && stream_of(part).groups <= 1;
            plan->records += skipped_for_good(admin, part, stream_of(part).next_offset);
        }
    }
    if (group_spec_view(group.spec).queue) {
        plan->needs_allow = true;
        SAY(plan, "This group is an AMQP queue, so the whole queue is deleted.");
        plan_stream_deletion(plan, "queue", true);
        return;
    }
    bool is_interest = spec.retention == RAILGUN__STREAM_SPEC__RETENTION__INTEREST;
    plan->records = is_alone && !is_interest ? 0 : plan->records; /* then `acked` keeps all */
    plan->needs_allow = is_interest && plan->records != 0;
    if (plan->records != 0) {
        SAY(plan, "The stream then removes up to %s for good, which this group has not processed.",
            PLURAL(plan->records, "record"));
    }
    if (admin->is_whole) {
        SAY(plan, "Its positions in %s are lost: there it has not acknowledged %s.",
            PLURAL(count, "partition"), PLURAL(lag, "record"));
    } else {
        SAY(plan,
            "Its position is lost: it is done up to offset %" PRIu64
            ", and has not acknowledged %s.",
            group.floor, PLURAL(lag, "record"));
    }
    if (group.has_push_state) {
        SAY(plan, "Nothing more is posted, and its secret is lost.");
    } else {
        SAY(plan, "It has %s.", PLURAL(members, "member"));
    }
    if (dead != 0) {
        SAY(plan, "%s can no longer be replayed.", PLURAL(dead, "dead letter"));
    }
    SAY(plan, "This cannot be undone.");
}

/* --- the verdict --- */

static void refuse(struct admin *self, const struct plan *plan)
{
    LOCAL_BUF(detail);
    struct view_list effects = preview_ok_view(buf_span(&plan->effects)).effects;
    struct span sentence;
    for (unsigned i = 0; i < (self->type == BODY(DELETE) ? 2 : 1); i++) {
        if (view_next_bytes(&effects, &sentence)) {
            buf_append(&detail, sentence);
            buf_append_byte(&detail, ' ');
        }
    }
    buf_append_text(&detail, "Nothing was changed: set allow_data_loss to allow it");
    errand_fail(&self->errand, ERR_DIFFERS, buf_text(&detail));
}

static void decide(struct admin *self)
{
    struct plan plan = {.admin = self};
    if (self->type == BODY(ENSURE)) {
        plan_settings(&plan);
    } else if (self->type == BODY(PURGE)) {
        plan_purge(&plan);
    } else if (self->type == BODY(GROUP_CONTROL)) {
        plan_seek(&plan);
    } else if (self->group[0] != '\0') {
        plan_group_deletion(&plan);
    } else {
        bool is_queue = spec_of(&self->parts[0]).queue;
        plan_stream_deletion(&plan,
                             is_queue         ? "queue"
                             : self->is_whole ? "topic"
                                              : "stream",
                             delete_view(buf_span(&self->body)).now);
    }
    if (self->is_preview) {
        buf_append(&plan.effects, buf_span(&self->answer));
        VIEW_WRITE(&plan.effects, preview_ok, WITH(records, plan.records),
                   WITH(needs_allow_data_loss, plan.needs_allow),
                   .partitions = self->type != BODY(ENSURE) ? (uint32_t) self->count : 0);
        errand_reply(&self->errand, BODY(PREVIEW_OK), buf_span(&plan.effects));
    } else if (plan.needs_allow) {
        refuse(self, &plan);
    } else {
        errand_then(&self->errand, self->type == BODY(DELETE) ? admin_carry_out : admin_prepare);
    }
    buf_release(&plan.effects);
}

/* --- the survey --- */

static void located(struct errand *errand)
{
    struct admin *self = admin_of(errand);
    if (admin_has_failed(self, self->type == BODY(ENSURE) ? ERR_DENIED : 0)) {
        return;
    }
    for (size_t i = 0; i < errand->answer_count; i++) {
        struct admin_part *part = &self->parts[errand->answers[i].tag];
        struct read_ok_view page = read_ok_view(buf_span(&errand->answers[i].body));
        part->target = errand->answers[i].error != 0 ? stream_of(part).next_offset
                       : page.count != 0             ? page.base_offset
                                                     : page.next_offset;
    }
    decide(self);
}

/* Find the offset of a position, as logd would. Returns false if the client has got an error. */
static bool locate(struct admin *self, size_t index, struct start_view to, uint32_t on_gap)
{
    struct admin_part *part = &self->parts[index];
    struct stream_info_view info = stream_of(part);
    uint64_t end = info.has_stable_offset ? info.stable_offset : info.next_offset;
    bool is_gone = to.at == AT(OFFSET) && to.offset < info.first_offset;
    if (to.at == AT(LAST_N) || to.at == AT(TIMESTAMP)) {
        LOCAL_BUF(body);
        VIEW_WRITE(&body, read, .stream = span_of(part->name), .start_view = &to, .max_records = 1,
                   .max_bytes = 1);
        errand_ask(&self->errand, index, BODY(READ), buf_span(&body));
    } else if (to.at == AT(LATEST) || (is_gone && on_gap == RAILGUN__CONSUME__ON_GAP__GAP_LATEST)) {
        part->target = end;
    } else if (to.at == AT(FIRST) || (is_gone && on_gap == RAILGUN__CONSUME__ON_GAP__GAP_FIRST)) {
        part->target = info.first_offset;
    } else if (to.at != AT(OFFSET) || to.offset == 0) {
        errand_fail(&self->errand, ERR_BAD_REQUEST,
                    "to: a seek needs a position, and offsets begin with 1");
        return false;
    } else if (is_gone || (to.offset > info.next_offset && !to.allow_future)) {
        LOCAL_BUF(body);
        answer_error_body(&body, ERR_OUT_OF_RANGE, NULL);
        errand_reply(&self->errand, BODY(ERROR),
                     VIEW_WRITE(&body, error, WITH(next_offset, info.next_offset),
                                WITH(first_offset, info.first_offset)));
        return false;
    } else if (to.offset > info.next_offset) {
        errand_fail(&self->errand, ERR_DIFFERS,
                    "a seek beyond the end would skip records that are not published yet: set "
                    "allow_data_loss to allow it");
        return false;
    } else {
        part->target = to.offset;
    }
    return true;
}

/* A stream without a leader can be deleted, so its plan has only what the catalogue knows. */
static bool take_answer(struct admin *self, const struct errand_answer *answer, bool is_stream)
{
    struct admin_part *part = &self->parts[answer->tag];
    struct describe_ok_view ok = describe_ok_view(buf_span(&answer->body));
    const struct catalog_stream *stream = admin_stream(self, part);
    if (answer->type == BODY(LIST_OK)) {
        buf_set(&part->groups, buf_span(&answer->body));
    } else if (answer->error == 0) {
        buf_set(is_stream ? &part->stream : &part->group, is_stream ? ok.stream : ok.group);
    } else if (is_stream && answer->error == ERR_NO_QUORUM && stream != NULL &&
               self->type == BODY(DELETE) && self->group[0] == '\0') {
        VIEW_WRITE(&part->stream, stream_info, .spec = stream->spec);
    } else if (is_stream || answer->error != ERR_NOT_FOUND) {
        admin_pass_error(self, part->name, buf_span(&answer->body));
        return false;
    }
    return true;
}

static void surveyed(struct errand *errand)
{
    struct admin *self = admin_of(errand);
    bool has_group = false;
    for (size_t i = 0; i < errand->answer_count; i++) {
        if (!take_answer(self, &errand->answers[i], i < self->count)) {
            return;
        }
        has_group |= self->parts[errand->answers[i].tag].group.size != 0;
    }
    if (self->group[0] != '\0' && self->type != BODY(ENSURE) && !has_group) {
        errand_fail(errand, ERR_NOT_FOUND, "no such group");
        return;
    }
    struct group_control_view control = {0};
    struct start_view to = {0};
    if (self->type == BODY(GROUP_CONTROL)) {
        control = group_control_view(buf_span(&self->body));
        to = start_view(control.to);
    } else if (self->type == BODY(ENSURE) && shrinks(self, "max_age_ms")) {
        uint64_t age_ms = stream_spec_view(ensure_view(buf_span(&self->body)).stream).max_age_ms;
        to = (struct start_view){.at = AT(TIMESTAMP),
                                 WITH(ts_us, less(clock_real_us(), age_ms * 1000))};
    }
    for (size_t i = 0; (control.has_op || to.at != 0) && i < self->count; i++) {
        if (!locate(self, i, to, control.on_gap)) {
            return;
        }
    }
    errand_then(errand, located);
}

void admin_survey(struct errand *errand)
{
    struct admin *self = admin_of(errand);
    if (self->type == BODY(ENSURE) && !shrinks(self, NULL)) {
        decide(self);
        return;
    }
    for (size_t i = 0; i < self->count; i++) {
        admin_describe(self, i, false);
    }
    for (size_t i = 0; i < self->count; i++) {
        LOCAL_BUF(body);
        errand_ask(errand, i, BODY(LIST),
                   VIEW_WRITE(&body, list, .kind = RAILGUN__KIND__KIND_GROUP,
                              .stream = span_of(self->parts[i].name), .limit = LISTED_MAX,
                              .counts = true, .details = true));
        if (self->group[0] != '\0') {
            admin_describe(self, i, true);
        }
    }
    errand_then(errand, surveyed);
}
