/* admin_ensure: an Ensure for all partitions of a topic becomes one EnsureAll, so it changes all of
 * them or none. The first partition that has the object decides by its version, and the others
 * follow. A Preview is a dry run of the same. */
#include "frontd/rgp/admin.h"

#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/base/str.h"
#include "common/wire/catalog.view.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"

#define MODE(name)   RAILGUN__ENSURE__MODE__MODE_##name
#define RESULT(name) RAILGUN__ENSURE_OK__RESULT__##name

void admin_put_copy(struct buf *ensure, struct span stream, const struct catalog_group *model)
{
    LOCAL_BUF(spec);
    LOCAL_BUF(fewer);
    pb_append_without(&fewer, model->spec, GROUP_SPEC__START);
    pb_append_without(&spec, buf_span(&fewer), GROUP_SPEC__COPIED);
    VIEW_WRITE(ensure, ensure, .kind = RAILGUN__KIND__KIND_GROUP, .name = stream,
               .group = model->name, .version = model->version, .mode = MODE(CREATE_ONLY),
               WITH(group_spec, buf_span(&spec)), .as_stored = true);
}

/* The stored version of the request's object in this partition; 0: there is none. */
static uint64_t version_in(const struct admin *self, const struct admin_part *part)
{
    const struct catalog_stream *stream = admin_stream(self, part);
    if (stream == NULL || self->group[0] == '\0') {
        return stream != NULL ? stream->version : 0;
    }
    const struct catalog_group *group =
        catalog_find_group(self->errand.session->frontd->catalog, stream, span_of(self->group));
    return group != NULL ? group->version : 0;
}

/* --- locks: a setting that is locked in one partition stays as it is in all --- */

static struct view_list locks_in(const struct admin *self, size_t index)
{
    const struct catalog_stream *stream = admin_stream(self, &self->parts[index]);
    if (stream == NULL || self->group[0] == '\0') {
        return catalog_stream_view(stream != NULL ? stream->message : span_of("")).locked;
    }
    const struct catalog_group *group =
        catalog_find_group(self->errand.session->frontd->catalog, stream, span_of(self->group));
    return catalog_group_view(group != NULL ? group->message : span_of("")).locked;
}

static bool has_path(struct view_list paths, struct span wanted)
{
    bool has = false;
    for (struct span path; !has && view_next_bytes(&paths, &path);) {
        has = span_equal(path, wanted);
    }
    return has;
}

/* Append the paths that any partition has locked, as the field of a LockOk. */
static void find_locks(const struct admin *self, struct buf *all)
{
    for (size_t i = 0; i < self->count; i++) {
        struct view_list paths = locks_in(self, i);
        for (struct span path; view_next_bytes(&paths, &path);) {
            if (!has_path(lock_ok_view(buf_span(all)).locked, path)) {
                pb_append_bytes(all, LOCK_OK__LOCKED, path);
            }
        }
    }
}

/* Append a message without the field that has this path, such as "dedup.window_ms". */
static void put_without(struct buf *out, struct span message,
                        const ProtobufCMessageDescriptor *type, struct span path)
{
    const ProtobufCFieldDescriptor *field =
        protobuf_c_message_descriptor_get_field_by_name(type, STR_ESCAPE(64, str_take(&path, '.')));
    pb_append_without(out, message, field != NULL ? field->id : 0);
    struct pb_field each;
    while (field != NULL && path.size != 0 && pb_next(&message, &each) == 1) {
        if (each.number == field->id) {
            size_t begin = pb_begin(out, field->id);
            put_without(out, each.bytes, field->descriptor, path);
            pb_end(out, begin);
        }
    }
}

/* --- the request --- */

struct batch {
    const struct admin *admin;
    struct buf all;      /* an EnsureAll */
    struct buf *indexes; /* of the partition, for each of its Ensures */
    struct buf locks;    /* see find_locks */
};

static void batch_add(struct batch *self, size_t index, struct span ensure)
{
    pb_append_bytes(&self->all, ENSURE_ALL__ENSURES, ensure);
    buf_append(self->indexes, span_make(&index, sizeof(index)));
}

/* Add a change, without the settings that other partitions have locked. They report those. */
static void batch_add_change(struct batch *self, size_t index, struct ensure_view wanted)
{
    LOCAL_SECRET(spec);
    LOCAL_SECRET(ensure);
    struct span *field = wanted.has_stream ? &wanted.stream : &wanted.group_spec;
    struct view_list paths = lock_ok_view(buf_span(&self->locks)).locked;
    for (struct span path; field->size != 0 && view_next_bytes(&paths, &path);) {
        if (!has_path(locks_in(self->admin, index), path)) {
            LOCAL_SECRET(fewer);
            put_without(&fewer, *field,
                        wanted.has_stream ? &railgun__stream_spec__descriptor
                                          : &railgun__group_spec__descriptor,
                        path);
            buf_set(&spec, buf_span(&fewer));
            *field = buf_span(&spec);
        }
    }
    batch_add(self, index, ensure_view_write(&ensure, &wanted));
}

/* Append the settings that the other partitions share with the first. */
static struct span shared_spec(struct span first, struct buf *out)
{
    struct stream_spec_view spec = stream_spec_view(first);
    spec.has_subjects = spec.has_gateway = spec.has_bindings = false;
    spec.subjects = spec.gateway = spec.bindings = span_of("");
    spec.has_partitions = spec.has_belongs_to_queue = spec.belongs_to_queue = false;
    spec.has_restored_end = spec.has_epochs_above = false;
    spec.partitions = 0;
    spec.restored_end = spec.epochs_above = 0;
    return stream_spec_view_write(out, &spec);
}

/* `wanted` is the decider's request. `raises`: it has a higher version than the decider. */
static void add_follower(const struct admin *self, size_t index, struct ensure_view wanted,
                         bool raises, const struct catalog_group *model, struct batch *batch)
{
    LOCAL_SECRET(spec);
    LOCAL_SECRET(ensure);
    uint64_t version = version_in(self, &self->parts[index]);
    wanted.name = span_of(self->parts[index].name);
    if (version == 0 && (self->group[0] == '\0' || wanted.mode == MODE(UPDATE_ONLY) ||
                         (wanted.mode == MODE(CHECK) && raises))) {
        return;
    }
    if (version == 0 && model != NULL && wanted.mode != MODE(CHECK) &&
        group_spec_view(model->spec).push.size == 0) {
        admin_put_copy(&ensure, wanted.name, model);
        batch_add(batch, index, buf_span(&ensure));
        version = model->version;
    }
    if (wanted.has_stream) {
        wanted.stream = shared_spec(wanted.stream, &spec);
    } else if (wanted.has_group_spec && version != 0) { /* it keeps the start that it has had */
        pb_append_without(&spec, wanted.group_spec, GROUP_SPEC__START);
        wanted.group_spec = buf_span(&spec);
    }
    /* A partition that lags behind the decider's version catches up. */
    wanted.version = max_u64(wanted.version, version + raises);
    batch_add_change(batch, index, wanted);
}

/* The secret of a push cannot be read back, so the push cannot be copied. */
static bool lacks_secret(const struct admin *self, const struct ensure_view *wanted)
{
    struct group_spec_view spec = group_spec_view(wanted->group_spec);
    const struct catalog_group *model = admin_model(self);
    bool is_missing = false;
    for (size_t i = 0; i < self->count; i++) {
        is_missing |= !self->parts[i].has_group;
    }
    return is_missing && model != NULL && group_spec_view(model->spec).push.size != 0 &&
           push_spec_view(spec.push).secret.size == 0 && wanted->mode != MODE(UPDATE_ONLY) &&
           wanted->mode != MODE(CHECK);
}

/* --- the answer --- */

static void add_diffs(struct view_list diffs, struct hash *seen, uint32_t field, struct buf *out)
{
    for (struct span diff; view_next_bytes(&diffs, &diff);) {
        if (hash_put(seen, diff, seen) == NULL) {
            pb_append_bytes(out, field, diff);
        }
    }
}

/* What the partitions have done together. The decider's outcome is the first. */
static void answer(struct admin *self, const struct ensure_all_ok_view *all)
{
    LOCAL_BUF(body);
    LOCAL_BUF(diffs);
    struct hash *seen = hash_new();
    struct ensure_ok_view first = {0};
    uint32_t changed = 0;
    VIEW_EACH (ensure_outcome, outcome, all->outcomes) {
        struct ensure_ok_view ok = ensure_ok_view(outcome.ok);
        first = first.result == 0 ? ok : first;
        if (ok.result == RESULT(DIFFERS)) {
            first.result = RESULT(DIFFERS);
        } else if (first.result == RESULT(UNCHANGED) &&
                   (ok.result == RESULT(CREATED) || ok.result == RESULT(UPDATED))) {
            first.result = RESULT(UPDATED);
        }
        changed += ok.result == RESULT(CREATED) || (ok.result == RESULT(UPDATED) && ok.diff.count);
        add_diffs(ok.diff, seen, self->is_preview ? PREVIEW_OK__DIFF : ENSURE_OK__DIFF, &diffs);
    }
    hash_destroy(&seen);
    if (self->is_preview && first.result == RESULT(STALE_VERSION)) {
        errand_fail(&self->errand, ERR_VERSION_CONFLICT, "a higher version is stored");
    } else if (self->is_preview) {
        buf_set(&self->answer, VIEW_WRITE(&diffs, preview_ok, WITH(partitions, changed)));
        errand_then(&self->errand, admin_survey);
    } else {
        VIEW_WRITE(&body, ensure_ok, .result = first.result, WITH(version, first.version),
                   .stream_id = first.stream_id, WITH(revision, all->revision),
                   .unconfirmed = all->unconfirmed);
        buf_append(&body, buf_span(&diffs));
        errand_reply(&self->errand, BODY(ENSURE_OK), buf_span(&body));
    }
}

/* `answer` has the partition's index for each outcome. */
static void ensured(struct errand *errand)
{
    struct admin *self = admin_of(errand);
    if (admin_has_failed(self, 0)) {
        return;
    }
    struct ensure_all_ok_view all = ensure_all_ok_view(buf_span(&errand->answers[0].body));
    const uint8_t *at = self->answer.data;
    VIEW_EACH (ensure_outcome, outcome, all.outcomes) {
        size_t index;
        memcpy(&index, at, sizeof(index));
        at += sizeof(index);
        if (outcome.has_refusal) {
            admin_pass_error(self, self->parts[index].name, outcome.refusal);
            return;
        }
    }
    answer(self, &all);
}

void admin_ensure(struct errand *errand)
{
    struct admin *self = admin_of(errand);
    struct ensure_view wanted = ensure_view(buf_span(&self->body));
    if (lacks_secret(self, &wanted)) {
        errand_fail(errand, ERR_BAD_CONFIG,
                    "push.secret: some partitions lack this push, and its secret cannot be copied: "
                    "give a secret, and a higher version");
        return;
    }
    size_t decider = 0;
    while (decider < self->count && version_in(self, &self->parts[decider]) == 0) {
        decider++;
    }
    decider = decider < self->count ? decider : 0;
    uint64_t stored = version_in(self, &self->parts[decider]);
    bool raises = stored != 0 && wanted.version > stored && wanted.mode != MODE(CREATE_ONLY);
    bool is_stale = wanted.has_version && wanted.version < stored;
    wanted.version = wanted.has_version ? wanted.version : max_u64(stored, 1);
    wanted.name = span_of(self->parts[decider].name);
    wanted.allow_data_loss |= self->is_preview;

    struct batch batch = {self, .indexes = &self->answer};
    const struct catalog_group *model = admin_model(self);
    find_locks(self, &batch.locks);
    batch_add_change(&batch, decider, wanted);
    for (size_t i = 0; !is_stale && i < self->count; i++) {
        if (i != decider) {
            add_follower(self, i, wanted, raises, model, &batch);
        }
    }
    errand_ask(errand, decider, BODY(ENSURE_ALL),
               VIEW_WRITE(&batch.all, ensure_all,
                          .dry_run = self->is_preview || wanted.mode == MODE(CHECK)));
    buf_erase(&batch.all);
    buf_release(&batch.locks);
    errand_then(errand, ensured);
}
