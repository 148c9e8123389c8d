/* catalog_steps: several Ensures that change the catalogue together, or not at all. They are first
 * tried with the code that applies them, and undone. So a trial knows every rule. Nobody must hear
 * of a trial's changes, and it must leave nothing behind: only the leader makes some trials. */
#include "raftd/catalog/private.h"

#include <zstd.h>

#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/line_set.h"
#include "common/base/mem.h"
#include "common/wire/catalog.view.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/scan.h"

enum { STEPS_BYTES_MAX = 64 << 20 };

/* --- undoing --- */

struct catalog_undo {
    struct before {
        uint64_t *version_at;
        struct spec *spec_at;
        uint64_t version;
        struct spec spec;
        struct line_set_undo *lines; /* in place of the version and `spec` */
    } * changes;
    size_t count;
    size_t capacity;
    struct hash64 *dropped; /* streams by log group */
};

static struct before *undo_add(struct catalog_undo *undo, struct spec *spec)
{
    MEM_GROW(undo->changes, undo->count, undo->capacity, 16);
    undo->changes[undo->count] = (struct before){.spec_at = spec};
    return &undo->changes[undo->count++];
}

void catalog_before_change(const struct catalog *self, uint64_t *version, struct spec *spec)
{
    struct catalog_undo *undo = self->undo;
    if (undo != NULL) {
        struct before *before = undo_add(undo, spec);
        before->version_at = version;
        before->version = *version;
        before->spec = *spec; /* the original, because earlier `lines` may refer to its bindings */
        spec_copy(spec, &before->spec);
    }
}

static void count_bindings(struct spec *spec)
{
    spec_set(spec, spec_bindings_field(spec->kind), line_set_size(spec->bindings));
}

void catalog_change_lines(const struct catalog *self, struct spec *spec, struct span removed,
                          struct span added)
{
    if (spec->bindings == NULL) {
        spec->bindings = line_set_new(span_of(""));
    }
    if (self->undo != NULL) {
        undo_add(self->undo, spec)->lines = line_set_try(spec->bindings, removed, added);
    } else {
        line_set_change(spec->bindings, removed, added);
    }
    count_bindings(spec);
}

void catalog_drop_in_ensure(struct catalog *self, struct catalog_stream *stream)
{
    if (self->undo == NULL) {
        catalog_drop_stream(self, stream);
        return;
    }
    catalog_free_names(self, stream);
    index_remove_stream(self->index, stream);
    (void) hash64_remove(self->streams_by_group, stream->log_group);   /* returns the stream */
    (void) hash64_put(self->undo->dropped, stream->log_group, stream); /* the key is new */
}

/* `trial` is a shallow copy of `self`: they share the tables. */
static void undo_trial(struct catalog *trial, const struct catalog *self)
{
    for (size_t i = trial->undo->count; i != 0; i--) {
        struct before *before = &trial->undo->changes[i - 1];
        enum spec_kind kind = before->spec_at->kind;
        bool is_creation = before->lines == NULL && before->version == 0;
        if (before->lines != NULL) {
            line_set_undo(&before->lines);
            count_bindings(before->spec_at);
        } else {
            spec_release(before->spec_at);
            *before->spec_at = before->spec;
            *before->version_at = before->version;
        }
        if (kind == SPEC_STREAM) {
            index_put_stream(trial, LIST_ENTRY(before->spec_at, struct catalog_stream, spec));
        } else if (kind == SPEC_GROUP) {
            index_put_group(trial, LIST_ENTRY(before->spec_at, struct catalog_group, spec));
        } else if (!is_creation) {
            index_put_exchange(trial, LIST_ENTRY(before->spec_at, struct catalog_exchange, spec));
        } else { /* its creation was its first change */
            catalog_drop_exchange(trial,
                                  LIST_ENTRY(before->spec_at, struct catalog_exchange, spec));
        }
    }
    for (uint64_t id = self->next_group_id; id < trial->next_group_id; id++) {
        catalog_drop_group(trial, hash64_get(trial->groups_by_id, id));
    }
    for (uint64_t id = self->next_log_group; id < trial->next_log_group; id++) {
        struct catalog_stream *dropped = hash64_remove(trial->undo->dropped, id);
        if (dropped != NULL) {
            catalog_stream_destroy(&dropped);
        } else {
            catalog_drop_stream(trial, hash64_get(trial->streams_by_group, id));
        }
    }
    HASH64_EACH (struct catalog_stream, stream, trial->undo->dropped) {
        catalog_add_stream(trial, stream);
    }
}

/* --- running --- */

uint64_t catalog_stored(const struct catalog *self, struct span namespace_,
                        const Railgun__Ensure *ensure, const struct spec **ret_spec)
{
    struct span name = span_or_empty(ensure->name);
    if (ensure->kind == RAILGUN__KIND__KIND_EXCHANGE) {
        const struct catalog_exchange *exchange = catalog_exchange_of(self, namespace_, name);
        *ret_spec = exchange != NULL ? &exchange->spec : NULL;
        return exchange != NULL ? exchange->version : 0;
    }
    const struct catalog_stream *stream = catalog_stream_of(self, namespace_, name);
    if (stream == NULL || ensure->kind == RAILGUN__KIND__KIND_STREAM) {
        *ret_spec = stream != NULL ? &stream->spec : NULL;
        return stream != NULL ? stream->version : 0;
    }
    const struct catalog_group *group =
        catalog_group_of(self, stream, span_or_empty(ensure->group));
    *ret_spec = group != NULL ? &group->spec : NULL;
    return group != NULL ? group->version : 0;
}

/* Without a version, an Ensure must agree with what is stored, whichever version that has. */
static void compare_with_stored(struct ensure_decision *decision)
{
    decision->result = ENSURE_UNCHANGED;
    for (unsigned i = 0; i < decision->diff_count; i++) {
        if (strcmp(decision->diffs[i].class_, "locked") != 0) {
            decision->error = ERR_VERSION_CONFLICT;
        }
    }
}

static int run_step(struct catalog *self, struct span namespace_, struct span bytes,
                    uint64_t now_us, struct catalog_step *step)
{
    LOCAL_MESSAGE(Railgun__CatalogCommand, command);
    if (bytes.size == 0) {
        ensure_decide_error(ERR_BAD_REQUEST, NULL, &step->decision);
        return 0;
    }
    if (SCAN_UNPACK(bytes, railgun__catalog_command, &command) != 0 || command->ensure == NULL ||
        command->ensure->ensure == NULL ||
        !span_equal(span_or_empty(command->ensure->namespace_), namespace_)) {
        return ERR_BAD_FORMAT;
    }
    command->now_us = now_us;
    const struct spec *stored;
    step->version_before = catalog_stored(self, namespace_, command->ensure->ensure, &stored);
    int error = catalog_apply_ensure(self, command, &step->decision);
    if (step->decision.result == ENSURE_STALE_VERSION && !command->ensure->ensure->has_version) {
        compare_with_stored(&step->decision);
    }
    return error;
}

static int run(struct catalog *self, struct span message, uint64_t now_us,
               struct catalog_steps *ret_steps)
{
    struct catalog_steps_view all;
    int error = catalog_steps_view_read(message, &all);
    struct catalog_steps steps = {MEM_NEW_ARRAY(all.commands.count + 1, struct catalog_step), 0};
    for (struct span command; error == 0 && view_next_bytes(&all.commands, &command);) {
        error = run_step(self, all.namespace_, command, now_us, &steps.items[steps.count++]);
    }
    if (error != 0) {
        catalog_steps_release(&steps);
        return ERR_BAD_FORMAT;
    }
    *ret_steps = steps;
    return 0;
}

static struct span namespace_of(struct span message)
{
    struct span name = catalog_steps_view(message).namespace_;
    return name.size != 0 ? name : span_of(NAME_NAMESPACE);
}

static uint64_t subject_of(struct span message)
{
    uint64_t hash = hash_bytes(namespace_of(message), 0);
    VIEW_EACH (catalog_command, command, catalog_steps_view(message).commands) {
        struct ensure_view ensure = ensure_view(catalog_ensure_view(command.ensure).ensure);
        hash = hash_bytes(ensure.group, hash_bytes(ensure.name, hash));
    }
    return hash;
}

/* `room` may be NULL. Else it gets the deleted streams that are in the way. */
static int try_at(const struct catalog *self, struct span message, uint64_t now_us,
                  struct catalog_room *room, struct catalog_steps *ret_steps)
{
    struct catalog_undo undo = {.dropped = hash64_new()};
    struct catalog trial = *self;
    size_t objects =
        hash_count(self->streams) + hash_count(self->groups) + hash_count(self->exchanges);
    trial.on_change = NULL;
    trial.undo = &undo;
    const struct usage before = self->index->cluster;
    int error = run(&trial, message, now_us, ret_steps);
    if (room != NULL && error == 0 && !catalog_steps_are_refused(ret_steps)) {
        room->subject = subject_of(message);
        catalog_choose_for_trial(&trial, namespace_of(message), &before, room);
    }
    undo_trial(&trial, self);
    INVARIANT(memcmp(before.all, self->index->cluster.all, sizeof(before.all)) == 0);
    INVARIANT(objects ==
              hash_count(self->streams) + hash_count(self->groups) + hash_count(self->exchanges));
    mem_free(undo.changes);
    hash64_destroy(&undo.dropped);
    return error;
}

int catalog_try_steps(struct catalog *self, struct span message, struct catalog_steps *ret_steps)
{
    return try_at(self, message, 0, NULL, ret_steps);
}

int catalog_steps_compress(struct span message, struct buf *out)
{
    size_t room = ZSTD_compressBound(message.size);
    size_t size = ZSTD_compress(buf_reserve(out, room), room, message.data, message.size, 1);
    if (message.size > STEPS_BYTES_MAX || ZSTD_isError(size)) {
        return ERR_TOO_LARGE;
    }
    buf_advance(out, size);
    return 0;
}

static int decompress(struct span compressed, struct buf *out)
{
    size_t size = ZSTD_getFrameContentSize(compressed.data, compressed.size); /* errors are huge */
    if (size > STEPS_BYTES_MAX ||
        ZSTD_decompress(buf_reserve(out, size), size, compressed.data, compressed.size) != size) {
        return ERR_BAD_FORMAT;
    }
    buf_advance(out, size);
    return 0;
}

void catalog_choose_for_command(const struct catalog *self, struct span command,
                                struct catalog_room *room)
{
    LOCAL_SECRET(message);
    struct catalog_command_view given = catalog_command_view(command);
    struct catalog_steps steps = {0};
    if (given.has_ensure) {
        VIEW_WRITE(&message, catalog_steps,
                   .namespace_ = catalog_ensure_view(given.ensure).namespace_);
        pb_append_bytes(&message, CATALOG_STEPS__COMMANDS, command);
    }
    if ((given.has_ensure || decompress(given.steps, &message) == 0) &&
        try_at(self, buf_span(&message), given.now_us, room, &steps) == 0) {
        catalog_steps_release(&steps);
    }
}

int catalog_apply_steps(struct catalog *self, struct span compressed, uint64_t now_us,
                        struct catalog_steps *ret_steps)
{
    LOCAL_SECRET(plain);
    if (decompress(compressed, &plain) != 0) {
        return ERR_BAD_FORMAT;
    }
    struct span message = buf_span(&plain);
    int error = try_at(self, message, now_us, NULL, ret_steps);
    if (error == 0 && !catalog_steps_are_refused(ret_steps)) {
        catalog_steps_release(ret_steps);
        error = run(self, message, now_us, ret_steps);
        INVARIANT(error == 0 && !catalog_steps_are_refused(ret_steps));
    }
    return error;
}

bool catalog_steps_are_refused(const struct catalog_steps *self)
{
    for (size_t i = 0; i < self->count; i++) {
        if (self->items[i].decision.error != 0) {
            return true;
        }
    }
    return false;
}

void catalog_steps_release(struct catalog_steps *self)
{
    for (size_t i = 0; i < self->count; i++) {
        ensure_decision_release(&self->items[i].decision);
    }
    mem_free(self->items);
    *self = (struct catalog_steps){0};
}
