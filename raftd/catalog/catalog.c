/* catalog: the tables and the commands. Owns all objects. Must never read a clock, a random number
 * or a setting: commands contain all of these, so that all replicas do the same. */
#include "raftd/catalog/origins.h"
#include "common/wire/old_levels.h"
#include "raftd/catalog/private.h"

#include "common/base/causes.h"
#include "common/base/err.h"
#include "common/base/key_filter.h"
#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/wire/catalog.view.h"
#include "common/wire/message.h"
#include "raftd/spec/gateway.h"
#include "raftd/spec/mirror.h"

struct catalog *catalog_new(catalog_change_fn *on_change, void *ud)
{
    struct catalog *self = MEM_NEW(struct catalog);
    self->streams = hash_new();
    self->streams_by_group = hash64_new();
    self->groups = hash_new();
    self->groups_by_id = hash64_new();
    self->exchanges = hash_new();
    self->index = index_new();
    self->rosters.by_key = hash_new();
    self->users = users_new();
    self->mode.level = OLD_LEVEL_FIRST;
    self->next_log_group = CATALOG_LOG_GROUP_FIRST;
    self->next_group_id = CATALOG_GROUP_ID_FIRST;
    railgun__catalog_numbers__init(&self->lost);
    self->on_change = on_change;
    self->ud = ud;
    return self;
}

void catalog_destroy(struct catalog **self)
{
    struct catalog *catalog = *self;
    if (catalog == NULL) {
        return;
    }
    HASH64_EACH (struct catalog_group, group, catalog->groups_by_id) {
        index_remove_group(catalog->index, group);
        catalog_group_destroy(&group);
    }
    HASH64_EACH (struct catalog_stream, stream, catalog->streams_by_group) {
        index_remove_stream(catalog->index, stream);
        catalog_stream_destroy(&stream);
    }
    HASH_EACH (struct catalog_exchange, exchange, catalog->exchanges) {
        catalog_exchange_destroy(&exchange);
    }
    hash_destroy(&catalog->exchanges);
    hash64_destroy(&catalog->groups_by_id);
    hash_destroy(&catalog->groups);
    hash64_destroy(&catalog->streams_by_group);
    hash_destroy(&catalog->streams);
    mem_free(catalog->nodes);
    index_destroy(&catalog->index);
    rosters_release(&catalog->rosters);
    users_destroy(&catalog->users);
    results_destroy(&catalog->results);
    MEM_FREE(*self);
}

/* --- reading --- */

uint64_t catalog_revision(const struct catalog *self)
{
    return self->applied;
}

uint64_t catalog_node(const struct catalog *self)
{
    return self->node;
}

const struct uuid *catalog_cluster(const struct catalog *self)
{
    return &self->cluster;
}

const struct users *catalog_users(const struct catalog *self)
{
    return self->users;
}

size_t catalog_stream_count(const struct catalog *self)
{
    return hash_count(self->streams);
}

size_t catalog_deleted_count(const struct catalog *self)
{
    return hash64_count(self->streams_by_group) - hash_count(self->streams);
}

size_t catalog_group_count(const struct catalog *self)
{
    return hash_count(self->groups);
}

size_t catalog_exchange_count(const struct catalog *self)
{
    return hash_count(self->exchanges);
}

const struct catalog_stream *catalog_find_stream(const struct catalog *self, struct span key)
{
    return hash_get(self->streams, key);
}

const struct catalog_group *catalog_find_group(const struct catalog *self, struct span key)
{
    return hash_get(self->groups, key);
}

const struct catalog_exchange *catalog_find_exchange(const struct catalog *self, struct span key)
{
    return hash_get(self->exchanges, key);
}

const struct catalog_stream *catalog_next_stream(const struct catalog *self, size_t *cursor)
{
    return hash64_next(self->streams_by_group, cursor);
}

const struct catalog_group *catalog_next_group(const struct catalog *self, size_t *cursor)
{
    return hash64_next(self->groups_by_id, cursor);
}

const struct catalog_exchange *catalog_next_exchange(const struct catalog *self, size_t *cursor)
{
    return hash_next(self->exchanges, cursor);
}

struct catalog_stream *catalog_stream_of(const struct catalog *self, struct span namespace_,
                                         struct span name)
{
    LOCAL_BUF(key);
    name_join(&key, namespace_, name);
    return hash_get(self->streams, buf_span(&key));
}

struct catalog_group *catalog_group_of(const struct catalog *self,
                                       const struct catalog_stream *stream, struct span name)
{
    if (stream->deleted_us != 0) { /* its groups are not in the table of names */
        LIST_EACH (struct catalog_group, group, &stream->groups, link) {
            if (span_is(name, group->name)) {
                return group;
            }
        }
        return NULL;
    }
    LOCAL_BUF(key);
    name_join(&key, span_of(stream->key), name);
    return hash_get(self->groups, buf_span(&key));
}

struct catalog_exchange *catalog_exchange_of(const struct catalog *self, struct span namespace_,
                                             struct span name)
{
    LOCAL_BUF(key);
    name_join(&key, namespace_, name);
    return hash_get(self->exchanges, buf_span(&key));
}

static void catalog_decide_exchange(const struct catalog *self,
                                    const struct ensure_request *request,
                                    struct ensure_decision *ret_decision)
{
    const struct catalog_exchange *exchange =
        catalog_exchange_of(self, request->namespace_, request->name);
    ensure_decide(request, exchange != NULL ? &exchange->spec : NULL,
                  exchange != NULL ? exchange->version : 0, 0, ret_decision);
    if (ret_decision->action == ENSURE_DO_CREATE &&
        hash_count(self->exchanges) >= CATALOG_EXCHANGES_MAX) {
        ensure_decision_release(ret_decision);
        ensure_decide_error(ERR_QUOTA, "10,000 exchanges exist", ret_decision);
    }
}

static bool fits_quota(const struct catalog *self, const struct ensure_request *request,
                       enum catalog_resource resource, uint64_t added)
{
    bool is_free =
        request->has_origin && !old_rule_holds(OLD_RESTORES_NEED_QUOTA, self->mode.level);
    return is_free || catalog_fits_quota(self, request->namespace_, resource, added);
}

/* A client gets such a refusal only if no deleted stream can make room. */
#define DELETED_NOTE ". Deleted streams count while they hold outputs, and during a recovery"

static const char *with_note(const struct catalog *self, const char *plain, const char *noted)
{
    return self->is_applying && catalog_deleted_count(self) != 0 ? noted : plain;
}
#define LIMIT_TEXT(self, text) with_note(self, text, text DELETED_NOTE)

const char *catalog_streams_problem(const struct catalog *self,
                                    const struct ensure_request *request, unsigned count)
{
    if (!catalog_fits_cluster(self, CATALOG_STREAMS, count, 0)) {
        return LIMIT_TEXT(self, "no more streams can be created: there are 100,000");
    }
    return fits_quota(self, request, CATALOG_STREAMS, count)
               ? NULL
               : LIMIT_TEXT(self, "no more streams can be created: the namespace has as many as "
                                  "its quota allows");
}

/* Why no group can be created in this namespace, or NULL. */
static const char *groups_problem(const struct catalog *self, const struct ensure_request *request)
{
    if (!catalog_fits_cluster(self, CATALOG_GROUPS, 1, 0)) {
        return LIMIT_TEXT(self, "there are 100,000 groups");
    }
    return fits_quota(self, request, CATALOG_GROUPS, 1)
               ? NULL
               : LIMIT_TEXT(self, "the namespace has as many groups as its quota allows");
}

/* Why a group (NULL: a new one) cannot get the filter of `spec`, or NULL. Each daemon keeps all
 * filters in memory, and a stream's snapshot has those of its groups. */
static const char *filters_problem(const struct catalog *self, const struct catalog_stream *stream,
                                   const struct catalog_group *group, const struct spec *spec)
{
    uint64_t added = index_filter_bytes(spec);
    uint64_t freed = group != NULL ? group->filter_bytes : 0;
    bool fits = stream->uses[CATALOG_FILTER_BYTES] + added - freed <= STREAM_FILTERS_SIZE_MAX &&
                catalog_fits_cluster(self, CATALOG_FILTER_BYTES, added, freed);
    return added == 0 || fits
               ? NULL
               : "filters over 1 KiB may have 4 MiB in a stream, and 16 MiB in all streams";
}

const char *catalog_subjects_problem(const struct catalog *self, struct span namespace_,
                                     const struct catalog_stream *stream, const struct spec *spec)
{
    struct span subjects = span_of(spec_text(spec, SPEC_STREAM_SUBJECTS));
    return subject_index_overlaps(self->index->subjects, stream, namespace_, subjects)
               ? "subjects: they " PHRASE_SUBJECTS_OVERLAP " with those of another stream"
               : NULL;
}

/* Does the change leave the subjects as they are? Then they are not checked again. */
static bool keeps_subjects(const struct catalog *self, const struct spec *current,
                           const struct spec *next)
{
    return !old_rule_holds(OLD_SUBJECTS_ALWAYS_CHECKED, self->mode.level) && current != NULL &&
           !spec_field_differs(current, next, SPEC_STREAM_SUBJECTS);
}

void catalog_decide_by_version(const struct catalog *self, const struct ensure_request *request,
                               struct ensure_decision *ret_decision)
{
    if (request->kind == SPEC_EXCHANGE) {
        catalog_decide_exchange(self, request, ret_decision);
        return;
    }
    const struct catalog_stream *stream =
        catalog_stream_of(self, request->namespace_, request->name);
    if (request->kind == SPEC_STREAM) {
        struct ensure_request copy = *request;
        copy.may_change_replicas = !old_rule_holds(OLD_REPLICAS_ARE_FIXED, self->mode.level);
        copy.may_change_dedup = self->mode.level >= CLUSTER_LEVEL_SEVEN;
        const struct spec *current = stream != NULL ? &stream->spec : NULL;
        spec_gateway_decide(self->mode.level, &copy, current, current,
                            stream != NULL ? stream->version : 0,
                            stream != NULL ? stream->locked : 0, ret_decision);
        if (ret_decision->error == ERR_NOT_FOUND && request->mode == ENSURE_MODE_UPDATE_ONLY) {
            ret_decision->error = catalog_missing(self, request->namespace_, request->name);
        }
        const char *problem = ret_decision->action == ENSURE_DO_CREATE
                                  ? catalog_streams_problem(self, request, 1)
                                  : NULL;
        int error = problem != NULL ? ERR_QUOTA : ERR_BAD_CONFIG;
        if (problem == NULL && ret_decision->action != ENSURE_DO_NOTHING &&
            !keeps_subjects(self, current, &ret_decision->effective)) {
            problem = catalog_subjects_problem(self, request->namespace_, stream,
                                               &ret_decision->effective);
        }
        if (problem != NULL) {
            ensure_decision_release(ret_decision);
            ensure_decide_error(error, problem, ret_decision);
        }
    } else if (stream == NULL) {
        int error = catalog_missing(self, request->namespace_, request->name);
        ensure_decide_error(error, error == ERR_NOT_FOUND ? "no such stream" : NULL, ret_decision);
    } else {
        const struct catalog_group *group = catalog_group_of(self, stream, request->group);
        struct ensure_request copy = *request;
        catalog_topics_accept_start(self, group, &copy.wanted);
        spec_gateway_decide(self->mode.level, &copy, &stream->spec,
                            group != NULL ? &group->spec : NULL, group != NULL ? group->version : 0,
                            group != NULL ? group->locked : 0, ret_decision);
        const char *problem =
            ret_decision->action == ENSURE_DO_CREATE ? groups_problem(self, request) : NULL;
        if (problem == NULL && ret_decision->action != ENSURE_DO_NOTHING) {
            problem = filters_problem(self, stream, group, &ret_decision->effective);
        }
        if (problem != NULL) {
            ensure_decision_release(ret_decision);
            ensure_decide_error(ERR_QUOTA, problem, ret_decision);
        }
    }
    catalog_timers_decide(self, request, stream, ret_decision);
    if (stream != NULL) {
        ret_decision->stream_id = *catalog_stream_sender(stream);
    }
}

/* --- adding --- */

void catalog_tell(const struct catalog *self, const struct catalog_change *change)
{
    if (change->stream != NULL) {
        index_put_stream(self, change->stream);
    }
    if (change->group != NULL) {
        index_put_group(self, change->group);
    }
    if (change->exchange != NULL) {
        index_put_exchange(self, change->exchange);
    }
    if (self->on_change != NULL) {
        self->on_change(self->ud, change);
    }
}

void catalog_add_stream(struct catalog *self, struct catalog_stream *stream)
{
    void *old = NULL;
    if (stream->deleted_us == 0) {
        old = hash_put(self->streams, span_of(stream->key), stream);
        INVARIANT(old == NULL);
    }
    old = hash64_put(self->streams_by_group, stream->log_group, stream);
    INVARIANT(old == NULL);
    index_put_stream(self, stream);
}

void catalog_add_group(struct catalog *self, struct catalog_group *group)
{
    void *old = NULL;
    if (group->stream->deleted_us == 0) {
        old = hash_put(self->groups, span_of(group->key), group);
        INVARIANT(old == NULL);
    }
    old = hash64_put(self->groups_by_id, group->id, group);
    INVARIANT(old == NULL);
    index_put_group(self, group);
}

void catalog_add_exchange(struct catalog *self, struct catalog_exchange *exchange)
{
    void *old = hash_put(self->exchanges, span_of(exchange->key), exchange);
    INVARIANT(old == NULL);
    index_put_exchange(self, exchange);
}

/* --- commands --- */

int catalog_apply_bootstrap(struct catalog *self, const Railgun__CatalogNode *message)
{
    struct uuid cluster;
    if (self->node != 0 || !message->has_node || message->node == 0 || !message->has_cluster ||
        message->level > CLUSTER_LEVEL_NEWEST ||
        uuid_from_bytes(bytes_of(message->cluster), &cluster) != 0) {
        return ERR_BAD_FORMAT;
    }
    self->node = message->node;
    self->cluster = cluster;
    self->node_created_us = message->has_created_us ? message->created_us : 0;
    if (message->level > self->mode.level) {
        self->mode.level = message->level;
    }
    return 0;
}

void catalog_stream_set_founders(struct catalog_stream *stream, const struct catalog_new *fresh)
{
    stream->founders = fresh->founders;
    stream->grows = fresh->grows;
    if (fresh->founders.count > 1) {
        spec_set(&stream->spec, SPEC_STREAM_REPLICAS, fresh->founders.count);
    }
}

static void take_decision(const struct catalog *self, const struct ensure_decision *decision,
                          uint64_t *version, struct spec *spec)
{
    catalog_before_change(self, version, spec);
    *version = decision->version;
    spec_release(spec);
    spec_copy(spec, &decision->effective);
}

/* The stream becomes a copy, or is promoted: so are its groups. */
static void set_groups_copied(struct catalog *self, struct catalog_stream *stream, bool are_copied)
{
    LIST_EACH (struct catalog_group, group, &stream->groups, link) {
        catalog_before_change(self, &group->version, &group->spec);
        spec_set(&group->spec, SPEC_GROUP_COPIED, are_copied);
        catalog_tell(self, &(struct catalog_change){.kind = CATALOG_GROUP_PUT, .group = group});
    }
}

/* These three create the object if it is missing, and else update it. */
static void put_stream(struct catalog *self, const struct ensure_request *request,
                       const struct catalog_new *fresh, struct ensure_decision *decision)
{
    struct catalog_stream *old = catalog_stream_of(self, request->namespace_, request->name);
    struct catalog_stream *stream =
        old != NULL ? old : catalog_stream_new(request->namespace_, request->name);
    bool is_promoted = spec_is_copied(&stream->spec) && !spec_is_copied(&decision->effective);
    if (is_promoted) {
        catalog_dead_create_missing(self, request, fresh, stream);
    } else if (!spec_is_copied(&stream->spec) && spec_is_copied(&decision->effective)) {
        set_groups_copied(self, stream, true); /* before it thaws */
    }
    if (old != NULL) {
        /* After a recovery, logd may have counted switches that the catalogue has lost. */
        spec_mirror_count_switch(&old->spec, self->mode.recoveries != 0 ? fresh->now_us : 0,
                                 &decision->effective);
        old->is_lowered |= request->one_replica && old->spec.numbers[SPEC_STREAM_REPLICAS] > 1;
    }
    uint64_t before[SPEC_FIELDS_MAX];
    memcpy(before, stream->spec.numbers, sizeof(before));
    take_decision(self, decision, &stream->version, &stream->spec);
    catalog_stamp(self, &stream->changed_at);
    if (old == NULL) {
        stream->id = fresh->id;
        stream->log_group = self->next_log_group++;
        stream->created_us = fresh->now_us;
        catalog_stream_set_founders(stream, fresh);
        catalog_add_stream(self, stream);
        decision->stream_id = fresh->id;
    }
    catalog_tell(self, &(struct catalog_change){.kind = CATALOG_STREAM_PUT, .stream = stream});
    if (is_promoted) {
        set_groups_copied(self, stream, false);
    }
    catalog_timers_follow(self, stream, before, fresh);
    catalog_topics_follow(self, stream, old == NULL, before[SPEC_STREAM_PARTITIONS], fresh->now_us);
}

static void put_group(struct catalog *self, const struct ensure_request *request, uint64_t now_us,
                      const struct ensure_decision *decision)
{
    struct catalog_stream *stream = catalog_stream_of(self, request->namespace_, request->name);
    struct catalog_group *old = catalog_group_of(self, stream, request->group);
    struct catalog_group *group = old != NULL ? old : catalog_group_new(stream, request->group);
    if (old != NULL &&
        spec_field_differs(&old->spec, &decision->effective, SPEC_GROUP_DLQ_STREAM)) {
        catalog_origins_leave(self, old);
    }
    take_decision(self, decision, &group->version, &group->spec);
    if (old == NULL) {
        group->id = self->next_group_id++;
        group->created_us = now_us;
        catalog_add_group(self, group);
    }
    catalog_tell(self, &(struct catalog_change){.kind = CATALOG_GROUP_PUT, .group = group});
}

static void put_exchange(struct catalog *self, const struct ensure_request *request,
                         uint64_t now_us, const struct ensure_decision *decision)
{
    struct catalog_exchange *exchange =
        catalog_exchange_of(self, request->namespace_, request->name);
    if (exchange == NULL) {
        exchange = catalog_exchange_new(request->namespace_, request->name);
        exchange->created_us = now_us;
        catalog_add_exchange(self, exchange);
    }
    take_decision(self, decision, &exchange->version, &exchange->spec);
    catalog_stamp(self, &exchange->changed_at);
    catalog_tell(self,
                 &(struct catalog_change){.kind = CATALOG_EXCHANGE_PUT, .exchange = exchange});
}

int catalog_apply_ensure(struct catalog *self, const Railgun__CatalogCommand *command,
                         struct ensure_decision *ret_decision)
{
    struct catalog_new fresh = {.now_us = command->now_us, .grows = command->grows};
    if (!command->has_fresh_id || uuid_from_bytes(bytes_of(command->fresh_id), &fresh.id) != 0 ||
        catalog_replicas_from(command->founders, command->n_founders, &fresh.founders) != 0) {
        return ERR_BAD_FORMAT;
    }
    struct ensure_request request;
    LOCAL_BUF(problem); /* not needed: the proposer has reported any problem */
    if (ensure_read(command->ensure->namespace_, command->ensure->ensure, &request, &problem) !=
        0) {
        return ERR_BAD_FORMAT;
    }
    catalog_decide(self, &request, ret_decision);
    struct catalog_new dlq = fresh;
    if (command->has_fresh_dlq_id &&
        uuid_from_bytes(bytes_of(command->fresh_dlq_id), &dlq.id) == 0) {
        catalog_dead_decide(self, &request, ret_decision);
        catalog_dead_create(self, &request, &dlq, ret_decision);
    }
    bool changes = ret_decision->action != ENSURE_DO_NOTHING;
    if (changes && request.binding_change != NULL) {
        catalog_change_bindings(
            self,
            request.kind == SPEC_STREAM ? catalog_stream_of(self, request.namespace_, request.name)
                                        : NULL,
            catalog_exchange_of(self, request.namespace_, request.name), request.binding_change);
    } else if (changes && request.kind == SPEC_STREAM) {
        put_stream(self, &request, &fresh, ret_decision);
    } else if (changes && request.kind == SPEC_GROUP) {
        put_group(self, &request, fresh.now_us, ret_decision);
    } else if (changes) {
        put_exchange(self, &request, fresh.now_us, ret_decision);
    }
    if (ret_decision->error == 0) {
        catalog_origins_add(self, &request, command->ensure->ensure->origins);
    }
    ensure_request_release(&request);
    return 0;
}

/* --- numbers that a restored backup lacks --- */

uint64_t catalog_next_group_id(const struct catalog *self)
{
    return self->next_group_id;
}

uint64_t catalog_next_log_group(const struct catalog *self)
{
    return self->next_log_group;
}

bool catalog_gave_out(const struct catalog *self, const Railgun__CatalogNumbers *numbers)
{
    return numbers->log_group < self->next_log_group && numbers->group_id < self->next_group_id;
}

Railgun__CatalogNumbers catalog_lost(const struct catalog *self)
{
    return self->lost;
}

/* These numbers were assigned before the data were restored: assign only higher ones. */
static void catalog_apply_lost(struct catalog *self, const Railgun__CatalogNumbers *lost)
{
    if (lost->log_group >= self->next_log_group) {
        self->next_log_group = lost->log_group + 1;
        self->lost.has_log_group = true;
        self->lost.log_group = lost->log_group;
    }
    if (lost->group_id >= self->next_group_id) {
        self->next_group_id = lost->group_id + 1;
        self->lost.has_group_id = true;
        self->lost.group_id = lost->group_id;
    }
}

int catalog_change_users(struct catalog *self, struct span change)
{
    int error = users_apply(self->users, change);
    if (error == 0) {
        catalog_tell(
            self, &(struct catalog_change){.kind = CATALOG_USERS_CHANGED, .user_change = change});
    }
    return error;
}

static void catalog_apply_access(struct catalog *self, const Railgun__Access *message,
                                 uint64_t now_us, struct catalog_outcome *outcome)
{
    LOCAL_BUF(change);
    outcome->error =
        users_decide(self->users, message, now_us, self->mode.level, &change, &outcome->detail);
    if (outcome->error == 0) {
        uint64_t before = users_checksum(self->users);
        outcome->error = catalog_change_users(self, buf_span(&change));
        self->mode.set_back.has_new_users |=
            self->mode.set_back.revision != 0 && users_checksum(self->users) != before;
    }
}

static int catalog_apply_command(struct catalog *self, const Railgun__CatalogCommand *command,
                                 struct catalog_outcome *outcome)
{
    int parts = (command->bootstrap != NULL) + (command->ensure != NULL) +
                (command->delete_ != NULL) + (command->undelete != NULL) + (command->reap != NULL) +
                (command->lock != NULL) + (command->lost != NULL) + (command->cluster != NULL) +
                (command->access != NULL) + (command->replicas != NULL) + (command->mode != NULL) +
                command->has_roster + command->has_steps + (command->amendment != NULL) +
                (command->erase != NULL) + (command->has_answer && command->cluster == NULL);
    if (parts != 1 || (self->node == 0) != (command->bootstrap != NULL)) {
        return ERR_BAD_FORMAT; /* only the first command sets the identity */
    }
    const struct catalog_time time = {.now_us = command->now_us,
                                      .steady_us = command->has_steady_us ? command->steady_us
                                                                          : command->now_us};
    if (command->bootstrap != NULL) {
        outcome->command = CATALOG_BOOTSTRAP;
        return catalog_apply_bootstrap(self, command->bootstrap);
    }
    if (command->ensure != NULL) {
        outcome->command = CATALOG_ENSURE;
        return catalog_apply_ensure(self, command, &outcome->ensure);
    }
    if (command->has_steps) {
        outcome->command = CATALOG_STEPS;
        return catalog_apply_steps(self, bytes_of(command->steps), time.now_us, &outcome->steps);
    }
    if (command->delete_ != NULL) {
        outcome->command = CATALOG_DELETE;
        return catalog_apply_delete(self, command->delete_, &time, outcome);
    }
    if (command->undelete != NULL) {
        outcome->command = CATALOG_UNDELETE;
        return catalog_apply_undelete(self, command->undelete, outcome);
    }
    if (command->reap != NULL) {
        outcome->command = CATALOG_REAP;
        catalog_apply_reap(self, command->reap, time.steady_us);
        return 0;
    }
    if (command->lock != NULL) {
        outcome->command = CATALOG_LOCK;
        return catalog_apply_lock(self, command->lock, outcome);
    }
    if (command->lost != NULL) {
        outcome->command = CATALOG_LOST;
        catalog_apply_lost(self, command->lost);
        return 0;
    }
    if (command->cluster != NULL) {
        outcome->command = CATALOG_CLUSTER;
        return catalog_apply_cluster(self, command->cluster, time.now_us, outcome);
    }
    if (command->access != NULL) {
        outcome->command = CATALOG_ACCESS;
        catalog_apply_access(self, command->access, time.now_us, outcome);
        return 0;
    }
    if (command->replicas != NULL) {
        outcome->command = CATALOG_REPLICAS;
        return catalog_apply_replicas(self, command->replicas, outcome);
    }
    if (command->mode != NULL) {
        outcome->command = CATALOG_MODE;
        return catalog_apply_mode(self, command->mode, time.now_us);
    }
    if (command->erase != NULL) {
        outcome->command = CATALOG_ERASE;
        return catalog_apply_erase(self, command->erase, time.now_us, outcome);
    }
    if (command->amendment != NULL) {
        outcome->command = CATALOG_AMENDMENT;
        return catalog_apply_amendment(self, command->amendment, &time, outcome);
    }
    struct span change = bytes_of(command->roster);
    outcome->command = command->has_roster ? CATALOG_ROSTER : CATALOG_ANSWER;
    if (command->has_roster && rosters_accept(&self->rosters, change)) {
        catalog_put_roster(self, change);
    }
    return 0;
}

int catalog_apply(struct catalog *self, uint64_t index, struct span command,
                  struct catalog_outcome *ret_outcome)
{
    INVARIANT(index == self->applied + 1);

    if (command.size == 0) {
        self->applied = index;
        *ret_outcome = (struct catalog_outcome){.command = CATALOG_NOTHING};
        return 0;
    }
    LOCAL_MESSAGE(Railgun__CatalogCommand, message);
    if (SCAN_UNPACK(command, railgun__catalog_command, &message) != 0) {
        return ERR_BAD_FORMAT;
    }
    struct catalog_outcome outcome = {0};
    self->is_applying = true;
    int error = catalog_apply_command(self, message, &outcome);
    self->is_applying = false;
    INVARIANT(index_has_all(self));
    INVARIANT_SLOW(index_is_exact_if_due(self));
    if (error != 0) {
        return error;
    }
    self->applied = index;
    if (message->has_answer) {
        outcome.answer = catalog_command_view(command).answer;
    }
    catalog_keep_result(self, command, &outcome);
    *ret_outcome = outcome;
    return 0;
}

void catalog_outcome_release(struct catalog_outcome *self)
{
    if (self->command == CATALOG_ENSURE) {
        ensure_decision_release(&self->ensure);
    }
    catalog_steps_release(&self->steps);
}
