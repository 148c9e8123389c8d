/* catalog_timers: a stream with `timers`, here called the target, and the table that holds them.
 * The table comes, changes and goes in the same command as its target. Only a mirror or a restore
 * makes and opens the two one by one, because each has an origin and an end of its own. Must never
 * take a stream for a table because of its name. */
#include "raftd/catalog/private.h"

#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/minmax.h"
#include "common/gateways/kafka_topic.h"
#include "common/gateways/timer_table.h"
#include "raftd/spec/jobs.h"
#include "raftd/spec/mirror.h"

enum { REPEAT_MS = 10 * 60 * 1000 }; /* for so long, a client can repeat a request */

/* The settings that a table takes from its target. */
static const uint64_t INHERITED = SPEC_BIT(SPEC_STREAM_RECORD_MAX_BYTES) |
                                  SPEC_BIT(SPEC_STREAM_PARTITIONS) |
                                  SPEC_BIT(SPEC_STREAM_DELETE_GRACE);
/* Those that an Ensure of the table may change. */
static const uint64_t OWN = SPEC_BIT(SPEC_STREAM_REPLICAS) | SPEC_BIT(SPEC_STREAM_COPY_OF) |
                            SPEC_BIT(SPEC_STREAM_FROZEN) | SPEC_BIT(SPEC_STREAM_RESTORING) |
                            SPEC_BIT(SPEC_STREAM_EPOCHS_ABOVE) |
                            SPEC_BIT(SPEC_STREAM_RESTORED_END) | SPEC_BIT(SPEC_STREAM_AWAITS);

/* Does a mirror or a restore fill this stream? */
static bool is_filled(const struct spec *spec)
{
    return spec_is_copied(spec) || spec->numbers[SPEC_STREAM_RESTORING] != 0;
}

static bool differs_in(const struct spec *a, const struct spec *b, uint64_t fields)
{
    for (unsigned i = 0; i < SPEC_STREAM_FIELD_COUNT; i++) {
        if ((fields & SPEC_BIT(i)) != 0 && spec_field_differs(a, b, i)) {
            return true;
        }
    }
    return false;
}

/* The settings of a new table, with these `fields` of `from`. None of them can remove a timer. */
static struct spec table_spec(const char *target, const struct spec *from, uint64_t fields)
{
    struct spec spec;
    spec_init(&spec, SPEC_STREAM);
    spec_set_text(&spec, SPEC_STREAM_TIMERS_OF, target);
    spec_set(&spec, SPEC_STREAM_TABLE, 1);
    spec_set(&spec, SPEC_STREAM_PER_KEY, 1);
    spec_set(&spec, SPEC_STREAM_REFUSE_WHEN_FULL, 1);
    spec_set(&spec, SPEC_STREAM_TOMBSTONE, REPEAT_MS);
    spec_set(&spec, SPEC_STREAM_DEDUP_MODE, RAILGUN__DEDUP_SPEC__MODE__DEDUP_OPTIONAL);
    spec_set(&spec, SPEC_STREAM_DEDUP_WINDOW, REPEAT_MS);
    spec_set(&spec, SPEC_STREAM_DEDUP_SHRINK_WHEN_FULL, 1);
    spec_merge(&spec, from, fields);
    spec_fill(&spec);
    return spec;
}

/* --- finding --- */

static struct catalog_stream *table_of(const struct catalog *self, struct span namespace_,
                                       struct span target)
{
    char room[NAME_SIZE_MAX];
    struct catalog_stream *table =
        catalog_stream_of(self, namespace_, timer_table_name(target, room));
    return table != NULL && span_equal(spec_timers_of(&table->spec), target) ? table : NULL;
}

/* The target that a table of this name and settings has or would have; or NULL. */
static struct catalog_stream *target_of(const struct catalog *self, struct span namespace_,
                                        struct span name, const struct spec *spec)
{
    char room[NAME_SIZE_MAX];
    struct catalog_stream *target = span_equal(timer_table_name(spec_timers_of(spec), room), name)
                                        ? catalog_stream_of(self, namespace_, spec_timers_of(spec))
                                        : NULL;
    return target != NULL && spec_has_timers(&target->spec) ? target : NULL;
}

static bool may_be_pair(const struct catalog_stream *target, const struct catalog_stream *table)
{
    return spec_has_timers(&target->spec) && span_is(spec_timers_of(&table->spec), target->name) &&
           span_equal(catalog_stream_namespace(target), catalog_stream_namespace(table));
}

/* Deleted streams may have the same name, so a pair is known by the time of its deletion. The two
 * times differ a little if the deletion was lost and made up for (amend.c). */
static struct catalog_stream *deleted_with(const struct catalog *self,
                                           const struct catalog_stream *stream)
{
    struct catalog_stream *best = NULL;
    uint64_t best_us = 0;
    char room[NAME_SIZE_MAX];
    struct span name = spec_timers_of(&stream->spec).size != 0
                           ? spec_timers_of(&stream->spec)
                           : timer_table_name(span_of(stream->name), room);
    const struct list *named = index_deleted(self->index, catalog_stream_namespace(stream), name);
    LIST_EACH (const struct deleted_stream, entry, named, namesakes) {
        struct catalog_stream *other = entry->stream;
        if (other->deleted_us == 0 || !(may_be_pair(stream, other) || may_be_pair(other, stream))) {
            continue;
        }
        uint64_t apart_us = max_u64(other->deleted_us, stream->deleted_us) -
                            min_u64(other->deleted_us, stream->deleted_us);
        if (best == NULL || apart_us < best_us ||
            (apart_us == best_us && other->log_group > best->log_group)) {
            best = other;
            best_us = apart_us;
        }
    }
    return best;
}

struct catalog_stream *catalog_timers_table(const struct catalog *self,
                                            const struct catalog_stream *target)
{
    if (!spec_has_timers(&target->spec)) {
        return NULL;
    }
    if (target->deleted_us == 0) {
        return table_of(self, catalog_stream_namespace(target), span_of(target->name));
    }
    struct catalog_stream *table = deleted_with(self, target);
    return table != NULL && deleted_with(self, table) == target ? table : NULL;
}

bool catalog_timers_is_bound(const struct catalog *self, const struct catalog_stream *table)
{
    return spec_timers_of(&table->spec).size != 0 && !is_filled(&table->spec) &&
           (table->deleted_us != 0 || target_of(self, catalog_stream_namespace(table),
                                                span_of(table->name), &table->spec) != NULL);
}

bool catalog_timers_may_create(const struct catalog *self, const struct ensure_request *request,
                               bool *ret_has_one_replica)
{
    const struct catalog_stream *target =
        catalog_stream_of(self, request->namespace_, request->name);
    if (request->kind != SPEC_STREAM || target == NULL) {
        return false;
    }
    *ret_has_one_replica = catalog_stream_replicas_due(target) == 1;
    /* An earlier step of the same command may drop a table that exists now. */
    return spec_has_timers(&request->wanted) ||
           (spec_has_timers(&target->spec) && catalog_timers_table(self, target) == NULL);
}

/* --- deciding --- */

/* The rights for a table's name are those for its target. They must not reach another stream. */
static bool has_deleted_namesake(const struct catalog *self, struct span namespace_,
                                 struct span name)
{
    const struct list *named = index_deleted(self->index, namespace_, name);
    LIST_EACH (const struct deleted_stream, entry, named, namesakes) {
        const struct catalog_stream *other = entry->stream;
        if (other->deleted_us != 0 && span_is(name, other->name) &&
            span_equal(catalog_stream_namespace(other), namespace_) &&
            spec_timers_of(&other->spec).size == 0) {
            return true;
        }
    }
    return false;
}

const char *catalog_timers_name_problem(const struct catalog *self, struct span namespace_,
                                        struct span target)
{
    char room[NAME_SIZE_MAX];
    struct span name = timer_table_name(target, room);
    if (name.size == 0) {
        return "timers: the name of their table, NAME" TIMER_TABLE_SUFFIX
               ", would have over 255 bytes or 16 words";
    }
    return catalog_stream_of(self, namespace_, name) != NULL ||
                   has_deleted_namesake(self, namespace_, name)
               ? "timers: another stream has the name of their table, NAME" TIMER_TABLE_SUFFIX
                 "; a deleted one keeps it until it is deleted with --now"
               : NULL;
}

static void refuse_if(const char *problem, int error, struct ensure_decision *decision)
{
    if (problem != NULL) {
        ensure_decision_release(decision);
        ensure_decide_error(error, problem, decision);
    }
}

static void decide_new_table(const struct catalog *self, const struct ensure_request *request,
                             struct ensure_decision *decision)
{
    const struct spec *wanted = &request->wanted;
    if (!is_filled(wanted) || target_of(self, request->namespace_, request->name, wanted) == NULL) {
        refuse_if("timers_of: a table of timers comes only with its stream, which has `timers`",
                  ERR_BAD_CONFIG, decision);
    } else if (decision->action == ENSURE_DO_CREATE) {
        struct spec fixed = table_spec(spec_text(wanted, SPEC_STREAM_TIMERS_OF),
                                       &decision->effective, INHERITED | OWN);
        spec_release(&decision->effective);
        decision->effective = fixed;
    }
}

/* Will a table need this name, when it is copied or restored, or when its topic grows? */
static bool is_kept_for_table(const struct catalog *self, const struct ensure_request *request)
{
    char room[NAME_SIZE_MAX];
    struct span topic;
    (void) kafka_partition_of(timer_table_target(request->name, room), &topic); /* any partition */
    const struct catalog_stream *first = catalog_stream_of(self, request->namespace_, topic);
    return first != NULL && spec_has_timers(&first->spec);
}

/* A partition that is added to a topic has timers if the topic has. */
static bool inherits_timers(const struct catalog *self, const struct ensure_request *request)
{
    struct span topic;
    const struct catalog_stream *first = kafka_partition_of(request->name, &topic) != 0
                                             ? catalog_stream_of(self, request->namespace_, topic)
                                             : NULL;
    return first != NULL && spec_has_timers(&first->spec) && !is_filled(&request->wanted) &&
           !spec_is_given(&request->wanted, SPEC_STREAM_TIMERS) &&
           request->wanted.numbers[SPEC_STREAM_FENCE] == 0;
}

/* `target` is NULL if it is new. */
static void decide_target(const struct catalog *self, const struct ensure_request *request,
                          const struct catalog_stream *target, struct ensure_decision *decision)
{
    bool acts = decision->action != ENSURE_DO_NOTHING;
    if (acts && target == NULL && inherits_timers(self, request)) {
        spec_set(&decision->effective, SPEC_STREAM_TIMERS, 1);
    }
    if (!spec_has_timers(acts ? &decision->effective : &request->wanted) ||
        table_of(self, request->namespace_, request->name) != NULL) {
        return;
    }
    /* No quota holds up a promotion. */
    if (target == NULL || !spec_has_timers(&target->spec)) {
        refuse_if(catalog_streams_problem(self, request, target == NULL ? 2 : 1), ERR_QUOTA,
                  decision);
    }
    refuse_if(catalog_timers_name_problem(self, request->namespace_, request->name), ERR_BAD_CONFIG,
              decision);
}

void catalog_timers_decide(const struct catalog *self, const struct ensure_request *request,
                           const struct catalog_stream *stream, struct ensure_decision *decision)
{
    const struct spec *wanted = &request->wanted;
    bool is_table = stream != NULL && spec_timers_of(&stream->spec).size != 0;
    if (request->kind == SPEC_GROUP) {
        refuse_if(is_table ? "a table of timers has no groups: consume from its stream" : NULL,
                  ERR_BAD_CONFIG, decision);
        return;
    }
    bool would_create = request->mode == ENSURE_MODE_CHECK && decision->error == ERR_NOT_FOUND;
    if (!would_create && decision->result != ENSURE_CREATED && decision->result != ENSURE_UPDATED) {
        return;
    }
    if (is_table) {
        uint64_t fixed = wanted->given & ~(spec_is_copied(wanted) ? OWN | INHERITED : OWN);
        refuse_if(differs_in(&stream->spec, wanted, fixed)
                      ? "the settings of a table of timers are fixed, or follow those of its stream"
                      : NULL,
                  ERR_BAD_CONFIG, decision);
    } else if (stream == NULL && spec_timers_of(wanted).size != 0) {
        decide_new_table(self, request, decision);
    } else if (stream == NULL && is_kept_for_table(self, request)) {
        refuse_if("the name is kept for a table of timers", ERR_BAD_CONFIG, decision);
    } else {
        decide_target(self, request, stream, decision);
    }
}

/* --- changing --- */

static void tell(const struct catalog *self, struct catalog_stream *table)
{
    catalog_stamp(self, &table->changed_at);
    catalog_tell(self, &(struct catalog_change){.kind = CATALOG_STREAM_PUT, .stream = table});
}

static void create(struct catalog *self, const struct catalog_stream *target,
                   const struct catalog_new *fresh)
{
    char room[NAME_SIZE_MAX];
    struct span name = timer_table_name(span_of(target->name), room);
    INVARIANT(name.size != 0);
    struct catalog_stream *table = catalog_stream_new(catalog_stream_namespace(target), name);
    table->id = fresh->id;
    for (unsigned i = 0; i < 6; i++) { /* the command has only one random ID */
        table->id.bytes[i] ^= UINT8_MAX;
    }
    table->log_group = self->next_log_group++;
    table->version = 1;
    table->created_us = fresh->now_us;
    table->spec = table_spec(target->name, &target->spec, INHERITED | SPEC_BIT(SPEC_STREAM_FROZEN));
    table->is_lowered = target->is_lowered;
    catalog_stream_set_founders(table, fresh);
    if (target->is_lowered || target->spec.numbers[SPEC_STREAM_REPLICAS] > 1) {
        spec_merge(&table->spec, &target->spec, SPEC_BIT(SPEC_STREAM_REPLICAS));
    }
    catalog_add_stream(self, table);
    tell(self, table);
}

static void inherit(const struct catalog *self, const struct catalog_stream *target,
                    struct catalog_stream *table)
{
    if (!is_filled(&target->spec) && !is_filled(&table->spec) &&
        differs_in(&table->spec, &target->spec, INHERITED)) {
        catalog_before_change(self, &table->version, &table->spec);
        spec_merge(&table->spec, &target->spec, INHERITED);
        table->version++;
        tell(self, table);
    }
}

/* A target that becomes a copy again is no longer frozen, but its table must stay so. */
static void follow_freeze(const struct catalog *self, const struct catalog_stream *target,
                          struct catalog_stream *table, uint64_t now_us)
{
    uint64_t frozen = target->spec.numbers[SPEC_STREAM_FROZEN];
    if (spec_is_copied(&target->spec) || spec_is_copied(&table->spec) ||
        (frozen != 0 && spec_is_frozen(&table->spec))) {
        return;
    }
    const struct spec old = table->spec; /* it borrows the texts */
    catalog_before_change(self, &table->version, &table->spec);
    spec_set(&table->spec, SPEC_STREAM_FROZEN, frozen);
    spec_mirror_count_switch(&old, self->mode.recoveries != 0 ? now_us : 0, &table->spec);
    tell(self, table);
}

void catalog_timers_follow_replicas(const struct catalog *self, const struct catalog_stream *target)
{
    struct catalog_stream *table = catalog_timers_table(self, target);
    if (table != NULL && spec_field_differs(&table->spec, &target->spec, SPEC_STREAM_REPLICAS)) {
        catalog_before_change(self, &table->version, &table->spec);
        spec_merge(&table->spec, &target->spec, SPEC_BIT(SPEC_STREAM_REPLICAS));
        /* A trial could not undo this. */
        table->is_lowered |= self->undo == NULL && table->spec.numbers[SPEC_STREAM_REPLICAS] == 1;
        tell(self, table);
    }
}

void catalog_timers_follow(struct catalog *self, struct catalog_stream *stream,
                           const uint64_t *before, const struct catalog_new *fresh)
{
    struct span namespace_ = catalog_stream_namespace(stream);
    const uint64_t *after = stream->spec.numbers;
    const struct catalog_stream *target =
        target_of(self, namespace_, span_of(stream->name), &stream->spec);
    if (target != NULL) { /* it may have changed while this table was filled */
        inherit(self, target, stream);
    }
    if (before[SPEC_STREAM_TIMERS] == 0 && after[SPEC_STREAM_TIMERS] == 0) {
        return;
    }
    struct catalog_stream *table = table_of(self, namespace_, span_of(stream->name));
    if (table != NULL && after[SPEC_STREAM_TIMERS] == 0) {
        catalog_drop_in_ensure(self, table);
    } else if (table != NULL) {
        inherit(self, stream, table);
        if (before[SPEC_STREAM_FROZEN] != after[SPEC_STREAM_FROZEN]) {
            follow_freeze(self, stream, table, fresh->now_us);
        }
        if (before[SPEC_STREAM_REPLICAS] != after[SPEC_STREAM_REPLICAS]) {
            catalog_timers_follow_replicas(self, stream);
        }
    } else if (after[SPEC_STREAM_TIMERS] != 0 && !is_filled(&stream->spec) &&
               /* a promotion may just have given the name to a stream for dead letters */
               catalog_timers_name_problem(self, namespace_, span_of(stream->name)) == NULL) {
        create(self, stream, fresh);
    }
}

void catalog_timers_undelete(struct catalog *self, struct catalog_stream *target,
                             struct catalog_stream *table)
{
    if (table == NULL && spec_has_timers(&target->spec) && !is_filled(&target->spec)) {
        spec_set(&target->spec, SPEC_STREAM_TIMERS, 0); /* the table was erased by its own name */
        target->version++;
    }
    catalog_undelete_stream(self, target);
    if (table == NULL) {
        return;
    }
    char room[NAME_SIZE_MAX];
    struct span name = timer_table_name(span_of(target->name), room);
    if (!span_is(name, table->name)) {
        catalog_give_name(self, table, name);
        spec_set_text(&table->spec, SPEC_STREAM_TIMERS_OF, target->name);
    }
    catalog_undelete_stream(self, table);
}
