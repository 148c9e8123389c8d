/* catalog_delete: removes objects from the catalogue. A deleted stream loses its name, but can be
 * undeleted until its grace period ends. Then another command removes it for good. Commands contain
 * the time; no clock is read here. */
#include "raftd/catalog/private.h"

#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/wire/message.h"
#include "common/wire/mirror.h"
#include "common/wire/old_levels.h"
#include "raftd/spec/mirror.h"
#include "raftd/spec/queues.h"

static const char DELETE_IN_USE[] =
    "the name is in use by another stream: delete that one first, or give a new name (--as)";
static const char DELETE_SEVERAL[] =
    "several streams with that name were deleted: give the ID of one (stream ls --deleted)";
static const char DELETE_NONE[] =
    "no deleted stream with that name; its grace period may be over, or it has made room";
static const char DELETE_BOUND[] =
    "a table of timers is deleted and undeleted with its stream. To "
    "drop all timers: adminctl stream set STREAM --timers false --allow-data-loss";

/* --- removing --- */

void catalog_drop_exchange(struct catalog *self, struct catalog_exchange *exchange)
{
    catalog_tell(self,
                 &(struct catalog_change){.kind = CATALOG_EXCHANGE_GONE, .exchange = exchange});
    catalog_forget_exchange(self, exchange);
}

void catalog_forget_exchange(struct catalog *self, struct catalog_exchange *exchange)
{
    /* cannot fail: the exchange is in the table */
    (void) hash_remove(self->exchanges, span_of(exchange->key));
    index_remove_exchange(self->index, exchange);
    catalog_exchange_destroy(&exchange);
}

void catalog_drop_group(struct catalog *self, struct catalog_group *group)
{
    catalog_tell(self, &(struct catalog_change){.kind = CATALOG_GROUP_GONE, .group = group});
    catalog_forget_group(self, group);
}

void catalog_forget_group(struct catalog *self, struct catalog_group *group)
{
    if (group->stream->deleted_us == 0) {
        /* cannot fail: the group is in the table */
        (void) hash_remove(self->groups, span_of(group->key));
    }
    /* cannot fail: the group is in the table */
    (void) hash64_remove(self->groups_by_id, group->id);
    index_remove_group(self->index, group);
    catalog_group_destroy(&group);
}

void catalog_drop_stream(struct catalog *self, struct catalog_stream *stream)
{
    LIST_EACH (struct catalog_group, group, &stream->groups, link) {
        catalog_drop_group(self, group);
    }
    catalog_tell(self, &(struct catalog_change){.kind = CATALOG_STREAM_GONE, .stream = stream});
    if (stream->deleted_us == 0) {
        /* cannot fail: the stream is in the table */
        (void) hash_remove(self->streams, span_of(stream->key));
    }
    /* cannot fail: the stream is in the table */
    (void) hash64_remove(self->streams_by_group, stream->log_group);
    index_remove_stream(self->index, stream);
    catalog_stream_destroy(&stream);
}

void catalog_free_names(struct catalog *self, struct catalog_stream *stream)
{
    LIST_EACH (struct catalog_group, group, &stream->groups, link) {
        (void) hash_remove(self->groups, span_of(group->key));
    }
    /* cannot fail: the stream is in the table */
    (void) hash_remove(self->streams, span_of(stream->key));
}

void catalog_take_names(struct catalog *self, struct catalog_stream *stream)
{
    void *old = hash_put(self->streams, span_of(stream->key), stream);
    INVARIANT(old == NULL);
    LIST_EACH (struct catalog_group, group, &stream->groups, link) {
        old = hash_put(self->groups, span_of(group->key), group);
        INVARIANT(old == NULL);
    }
}

void catalog_mark_deleted(struct catalog *self, struct catalog_stream *stream,
                          const struct catalog_time *time)
{
    catalog_free_names(self, stream);
    stream->deleted_us = time->now_us != 0 ? time->now_us : 1;
    stream->deleted_steady_us = time->steady_us;
    catalog_tell(self, &(struct catalog_change){.kind = CATALOG_STREAM_DELETED, .stream = stream});
}

void catalog_undelete_stream(struct catalog *self, struct catalog_stream *stream)
{
    stream->deleted_us = 0;
    catalog_stamp_return(self, stream);
    if (stream->spec.numbers[SPEC_STREAM_QUEUE] != 0) { /* this tells logd that its end is void */
        stream->spec.numbers[SPEC_STREAM_EPOCHS_ABOVE]++;
    }
    catalog_take_names(self, stream);
    catalog_tell(self,
                 &(struct catalog_change){.kind = CATALOG_STREAM_UNDELETED, .stream = stream});
}

/* --- finding deleted streams --- */

/* Count the deleted streams with this name and `id` (NULL: any), up to two. *ret_stream is one of
 * them. */
static unsigned catalog_find_deleted(const struct catalog *self, struct span namespace_,
                                     struct span name, const struct uuid *id,
                                     struct catalog_stream **ret_stream)
{
    unsigned count = 0;
    const struct list *namesakes = index_deleted(self->index, namespace_, name);
    LIST_EACH (const struct deleted_stream, entry, namesakes, namesakes) {
        struct catalog_stream *stream = entry->stream;
        if (span_is(name, stream->name) &&
            span_equal(catalog_stream_namespace(stream), namespace_) &&
            (id == NULL || uuid_equal(id, catalog_stream_sender(stream)))) {
            *ret_stream = stream;
            count++;
        }
        if (count == 2) {
            break;
        }
    }
    return count;
}

int catalog_missing(const struct catalog *self, struct span namespace_, struct span name)
{
    struct catalog_stream *stream;
    return catalog_find_deleted(self, namespace_, name, NULL, &stream) > 0 ? ERR_STREAM_DELETED
                                                                           : ERR_NOT_FOUND;
}

/* The deleted stream that a request means. Returns 0, ERR_NOT_FOUND, or ERR_BAD_REQUEST if there
 * are several. */
static int catalog_choose_deleted(const struct catalog *self, const char *namespace_,
                                  const char *name, const struct uuid *id,
                                  struct catalog_stream **ret_stream, const char **ret_detail)
{
    unsigned count = catalog_find_deleted(self, span_of(namespace_), span_of(name), id, ret_stream);
    if (count == 1) {
        return 0;
    }
    *ret_detail = count == 0 ? DELETE_NONE : DELETE_SEVERAL;
    return count == 0 ? ERR_NOT_FOUND : ERR_BAD_REQUEST;
}

/* Read the ID of a message. Returns false if it is missing or malformed. */
static bool catalog_read_id(protobuf_c_boolean has, ProtobufCBinaryData bytes, struct uuid *ret_id)
{
    return has && uuid_from_bytes(bytes_of(bytes), ret_id) == 0;
}

/* --- commands --- */

static uint64_t catalog_grace_ms(const struct catalog_stream *stream)
{
    return stream->spec.numbers[SPEC_STREAM_DELETE_GRACE];
}

uint64_t catalog_grace_end_us(const struct catalog_stream *stream, uint64_t from_us)
{
    uint64_t due_us;
    if (__builtin_mul_overflow(catalog_grace_ms(stream), 1000, &due_us) ||
        __builtin_add_overflow(due_us, from_us, &due_us)) {
        return UINT64_MAX;
    }
    return due_us;
}

static void catalog_delete_found(struct catalog *self, struct catalog_stream *stream, bool grace,
                                 const struct catalog_time *time, struct catalog_outcome *outcome)
{
    /* The ID is needed to undelete the stream, or else to look for its objects in the store. */
    outcome->stream_id = grace ? *catalog_stream_sender(stream) : stream->id;
    struct catalog_stream *table = catalog_timers_table(self, stream);
    catalog_origins_leave_all(self, stream); /* the store's copy has no groups of deleted streams */
    if (grace && catalog_grace_ms(stream) > 0) {
        if (table != NULL) {
            catalog_mark_deleted(self, table, time);
        }
        catalog_mark_deleted(self, stream, time);
        outcome->begins_grace = true;
        outcome->due_us = catalog_grace_end_us(stream, stream->deleted_us);
    } else {
        if (table != NULL) {
            catalog_drop_stream(self, table);
        }
        catalog_origins_leave_all(self, stream);
        catalog_drop_stream(self, stream);
    }
}

static void catalog_delete_stream(struct catalog *self, const Railgun__CatalogDelete *message,
                                  const struct catalog_time *time, struct catalog_outcome *outcome)
{
    const Railgun__Delete *what = message->delete_;
    struct uuid id;
    bool has_id = catalog_read_id(what->has_stream_id, what->stream_id, &id);
    bool now = what->has_now && what->now;
    struct catalog_stream *stream =
        catalog_stream_of(self, span_of(message->namespace_), span_of(what->name));
    if (stream != NULL && !message->has_deleted_us &&
        (!has_id || uuid_equal(&id, catalog_stream_sender(stream)))) {
        if (what->copy_of != NULL &&
            strcmp(what->copy_of, spec_text(&stream->spec, SPEC_STREAM_COPY_OF)) != 0) {
            outcome->error = ERR_FENCED; /* it was promoted meanwhile */
            return;
        }
        if (catalog_timers_is_bound(self, stream)) {
            outcome->error = ERR_BAD_CONFIG;
            outcome->detail = DELETE_BOUND;
            return;
        }
        bool grace = message->has_grace && message->grace && !now;
        catalog_delete_found(self, stream, grace, time, outcome);
        return;
    }
    if (!now) {
        outcome->error = stream != NULL ? ERR_STREAM_CHANGED : ERR_NOT_FOUND;
        return;
    }
    outcome->error = catalog_choose_deleted(self, message->namespace_, what->name,
                                            has_id ? &id : NULL, &stream, &outcome->detail);
    if (outcome->error == 0 && message->has_deleted_us &&
        message->deleted_us != stream->deleted_us) {
        outcome->error = ERR_NOT_FOUND; /* it was undeleted meanwhile, and has a new grace period */
    } else if (outcome->error == 0) {
        catalog_delete_found(self, stream, false, time, outcome);
    }
}

/* Has logd ended the queue before it was undeleted, thawed or repaired? */
static bool is_late_end(const struct catalog_stream *stream, const Railgun__CatalogDelete *message)
{
    return message->has_epochs_above &&
           (message->epochs_above != stream->spec.numbers[SPEC_STREAM_EPOCHS_ABOVE] ||
            !span_equal(bytes_of(message->delete_->stream_id),
                        uuid_span(catalog_stream_sender(stream))));
}

/* A mirror or a restore may replace the group. */
static bool ends_with_group(const struct catalog_stream *stream, const struct catalog_group *group)
{
    return spec_is_queues_group(&stream->spec, span_of(group->name)) &&
           !spec_is_copied(&stream->spec) && stream->spec.numbers[SPEC_STREAM_RESTORING] == 0;
}

int catalog_apply_delete(struct catalog *self, const Railgun__CatalogDelete *message,
                         const struct catalog_time *time, struct catalog_outcome *outcome)
{
    const Railgun__Delete *what = message->delete_;
    if (what == NULL || message->namespace_ == NULL || what->name == NULL || !what->has_kind) {
        return ERR_BAD_FORMAT;
    }
    bool is_exchange = what->kind == RAILGUN__KIND__KIND_EXCHANGE;
    if (what->has_unchanged_since &&
        !catalog_is_unchanged(self, is_exchange, span_of(message->namespace_), span_of(what->name),
                              what->unchanged_since)) {
        outcome->error = ERR_VERSION_CONFLICT;
        outcome->detail = CATALOG_HAS_CHANGED;
        return 0;
    }
    if (is_exchange) {
        struct catalog_exchange *exchange =
            catalog_exchange_of(self, span_of(message->namespace_), span_of(what->name));
        outcome->error = exchange == NULL ? ERR_NOT_FOUND : 0;
        if (exchange != NULL) {
            catalog_drop_exchange(self, exchange);
        }
        return 0;
    }
    if (what->kind == RAILGUN__KIND__KIND_STREAM) {
        catalog_delete_stream(self, message, time, outcome);
        return 0;
    }
    if (what->kind != RAILGUN__KIND__KIND_GROUP || what->group == NULL) {
        return ERR_BAD_FORMAT;
    }
    struct catalog_stream *stream =
        catalog_stream_of(self, span_of(message->namespace_), span_of(what->name));
    struct catalog_group *group =
        stream != NULL ? catalog_group_of(self, stream, span_of(what->group)) : NULL;
    if (group != NULL && message->has_group_id && message->group_id != group->id) {
        group = NULL; /* this is another group with the same name */
    }
    if (group != NULL && is_late_end(stream, message)) {
        group = NULL;
    }
    if (group != NULL && spec_is_frozen(&stream->spec) && !message->has_group_id) {
        outcome->error = ERR_READ_ONLY;
        outcome->detail = SPEC_FROZEN_PROBLEM;
    } else if (group != NULL && ends_with_group(stream, group)) {
        catalog_delete_found(self, stream, !what->now, time, outcome); /* it keeps the group */
    } else if (group != NULL) {
        catalog_origins_leave(self, group);
        catalog_drop_group(self, group);
    } else if (stream != NULL) {
        outcome->error = ERR_NOT_FOUND;
    } else {
        outcome->error = catalog_missing(self, span_of(message->namespace_), span_of(what->name));
    }
    return 0;
}

void catalog_give_name(struct catalog *self, struct catalog_stream *stream, struct span name)
{
    catalog_tell(self, &(struct catalog_change){.kind = CATALOG_STREAM_RENAMING, .stream = stream});
    buf_set(&stream->former_name, span_of(stream->name));
    catalog_origins_keep_name(self, stream);
    catalog_stream_rename(stream, name);
    stream->version++; /* the name is a part of the configuration in its log */
}

/* Returns NULL if the deleted stream has got the name, else the reason. */
static const char *catalog_rename(struct catalog *self, struct span namespace_,
                                  struct catalog_stream *stream, const char *name)
{
    if (span_begins_with(span_of(stream->name), span_of(MIRROR_PREFIX)) ||
        span_begins_with(span_of(name), span_of(MIRROR_PREFIX)) ||
        *spec_text(&stream->spec, SPEC_STREAM_COPY_OF) != '\0' ||
        stream->spec.numbers[SPEC_STREAM_RESTORING] != 0) {
        return "a mirror, its copies, and a stream that is being restored must keep their names";
    }
    LIST_EACH (const struct catalog_group, group, &stream->groups, link) {
        if (strcmp(spec_text(&group->spec, SPEC_GROUP_DLQ_STREAM), name) == 0) {
            return "one of its groups sends dead letters to a stream of that name";
        }
    }
    bool has_successor = catalog_stream_of(self, namespace_, span_of(stream->name)) != NULL;
    catalog_give_name(self, stream, span_of(name));
    if (has_successor && spec_bindings_size(&stream->spec) != 0) {
        spec_set_text(&stream->spec, SPEC_STREAM_BINDINGS, ""); /* or both would get each message */
    }
    if (catalog_subjects_problem(self, namespace_, stream, &stream->spec) != NULL) {
        spec_set_text(&stream->spec, SPEC_STREAM_SUBJECTS, ""); /* its successor keeps them */
    }
    return NULL;
}

/* Returns NULL if the stream is undeleted with this name, else the reason. */
static const char *catalog_undelete_as(struct catalog *self, struct span namespace_,
                                       struct catalog_stream *stream, const char *name)
{
    if (catalog_timers_is_bound(self, stream)) {
        return DELETE_BOUND;
    }
    struct catalog_stream *table = catalog_timers_table(self, stream);
    const char *problem =
        table != NULL ? catalog_timers_name_problem(self, namespace_, span_of(name)) : NULL;
    if (problem == NULL) {
        problem = strcmp(name, stream->name) != 0
                      ? catalog_rename(self, namespace_, stream, name)
                      : catalog_subjects_problem(self, namespace_, stream, &stream->spec);
    }
    if (problem == NULL) {
        catalog_timers_undelete(self, stream, table);
    }
    return problem;
}

int catalog_apply_undelete(struct catalog *self, const Railgun__CatalogUndelete *message,
                           struct catalog_outcome *outcome)
{
    const Railgun__Undelete *what = message->undelete;
    if (what == NULL || message->namespace_ == NULL || what->name == NULL) {
        return ERR_BAD_FORMAT;
    }
    struct uuid id;
    bool has_id = catalog_read_id(what->has_stream_id, what->stream_id, &id);
    struct catalog_stream *deleted = NULL;
    struct span namespace_ = span_of(message->namespace_);
    bool renames = !old_rule_holds(OLD_UNDELETE_KEEPS_NAME, self->mode.level) &&
                   what->new_name != NULL && strcmp(what->new_name, what->name) != 0;
    struct catalog_stream *living =
        catalog_stream_of(self, namespace_, span_of(renames ? what->new_name : what->name));
    outcome->error = catalog_choose_deleted(self, message->namespace_, what->name,
                                            has_id ? &id : NULL, &deleted, &outcome->detail);
    bool had_name =
        living != NULL && (!renames || span_is(buf_span(&living->former_name), what->name));
    if (living != NULL &&
        (has_id ? uuid_equal(&id, catalog_stream_sender(living)) : deleted == NULL && had_name)) {
        outcome->error = 0; /* the stream exists: it was never deleted, or already undeleted */
        outcome->stream_id = *catalog_stream_sender(living);
    } else if (living != NULL && deleted != NULL) {
        outcome->error = ERR_STREAM_CHANGED;
        outcome->detail = DELETE_IN_USE;
    } else if (outcome->error == 0) {
        INVARIANT(deleted != NULL); /* the stream was found above */
        outcome->stream_id = *catalog_stream_sender(deleted);
        outcome->detail =
            catalog_undelete_as(self, namespace_, deleted, renames ? what->new_name : what->name);
        outcome->error = outcome->detail != NULL ? ERR_BAD_CONFIG : 0;
    }
    return 0;
}

void catalog_apply_reap(struct catalog *self, const Railgun__CatalogReap *message,
                        uint64_t steady_us)
{
    for (size_t i = 0; i < message->n_log_groups; i++) {
        struct catalog_stream *stream = hash64_get(self->streams_by_group, message->log_groups[i]);
        if (stream != NULL && stream->deleted_us != 0 &&
            catalog_grace_end_us(stream, stream->deleted_steady_us) <= steady_us) {
            catalog_origins_leave_all(self, stream);
            catalog_drop_stream(self, stream);
        }
    }
}

size_t catalog_reapable(const struct catalog *self, uint64_t steady_us, uint64_t *log_groups,
                        size_t max, uint64_t *ret_next_us)
{
    struct heap *by_due = &self->index->by_due;
    size_t count = 0;
    *ret_next_us = UINT64_MAX;
    while (by_due->count != 0) {
        const struct deleted_stream *next =
            LIST_ENTRY(heap_peek(by_due), struct deleted_stream, by_due);
        if (next->due_us > steady_us || count == max) {
            *ret_next_us = next->due_us;
            break;
        }
        log_groups[count++] = next->stream->log_group;
        (void) heap_pop(by_due); /* returns `next` */
    }
    for (size_t i = 0; i < count; i++) {
        heap_push(by_due, &catalog_find_log_group(self, log_groups[i])->as_deleted->by_due);
    }
    return count;
}

uint64_t catalog_first_deleted_us(const struct catalog *self)
{
    uint64_t first_us = 0;
    WALK_EACH (const struct catalog_stream, stream, catalog_next_stream, self) {
        if (stream->deleted_us != 0 && (first_us == 0 || stream->deleted_steady_us < first_us)) {
            first_us = stream->deleted_steady_us;
        }
    }
    return first_us;
}
