/* settings: declares a copy and its groups as they are at the source. Must never change a group
 * that belongs to this site. */
#include "common/base/err.h"
#include "common/base/line_set.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/base/text.h"
#include "common/wire/bindings.h"
#include "common/wire/mirror.h"
#include "copier/copy.h"

bool settings_are_keyed(const struct copy *self)
{
    struct stream_spec_view spec = stream_spec_view(buf_span(&self->attempt.info.spec));
    return spec.table || spec.per_key != 0;
}

/* Without a version, the request keeps the `current` one. */
static int ensure(const struct copy *self, struct ensure_view request, uint64_t current)
{
    LOCAL_BUF(body);
    request.version = request.version != 0 ? request.version : max_u64(current, 1);
    request.name = span_of(self->name);
    request.kind = request.group.size != 0 ? RAILGUN__KIND__KIND_GROUP : RAILGUN__KIND__KIND_STREAM;
    ensure_view_write(&body, &request);
    int result = SITE_ASK(self->mirror->home, ENSURE, &body);
    return result == 0 && ensure_ok_view(buf_span(&body)).version > request.version
               ? error_note(ERR_VERSION_CONFLICT, "the settings have a higher version here")
               : result;
}

static bool has_long_bindings(const struct copy *self)
{
    return self->bindings.size > BINDINGS_REQUEST_MAX;
}

/* Send the lines in which the copy's bindings differ from the source's, if these do not fit into
 * one request. The copy then keeps them when its other settings change. */
static int bring_long_bindings(const struct copy *self)
{
    LOCAL_BUF(body);
    LOCAL_BUF(removed);
    if (!has_long_bindings(self)) {
        return 0;
    }
    struct ensure_view object = {.kind = RAILGUN__KIND__KIND_STREAM,
                                 .name = span_of(self->name),
                                 WITH_MESSAGE(stream, stream_spec, .copy_of = self->mirror->name)};
    VIEW_WRITE(&body, describe, .kind = object.kind, .name = object.name, .only_settings = true);
    int result = SITE_ASK(self->mirror->home, DESCRIBE, &body);
    if (result != 0) {
        return result;
    }
    struct span spec = stream_info_view(describe_ok_view(buf_span(&body)).stream).spec;
    struct span added =
        line_set_diff(stream_spec_view(spec).bindings, buf_span(&self->bindings), &removed);
    return site_change_bindings(
        self->mirror->home, object,
        (struct binding_change_view){.removed = buf_span(&removed), .added = added});
}

/* Leave out the settings that belong to one site. */
static struct stream_spec_view spec_of_copy(const struct copy *self, struct span source)
{
    struct stream_spec_view spec = stream_spec_view(source);
    spec.has_replicas = spec.has_frozen = spec.has_restoring = spec.restoring = false;
    spec.has_restored_end = spec.has_epochs_above = false;
    spec.restored_end = spec.epochs_above = spec.replicas = spec.frozen = 0;
    spec.copy_of = self->mirror->name;
    spec.has_bindings = spec.has_awaits = spec.has_moved_to = false;
    spec.awaits = spec.moved_to = span_of("");
    spec.bindings = has_long_bindings(self) ? span_of("") : buf_span(&self->bindings);
    return spec;
}

int settings_apply(struct copy *self)
{
    struct attempt *attempt = &self->attempt;
    bool is_new = self->sight.job == JOB_CREATE;
    uint64_t settings = hash_bytes(buf_span(&attempt->info.spec), attempt->info.version);
    struct span origins = buf_span(&attempt->info.origins);
    settings = origins.size != 0 ? hash_bytes(origins, settings) : settings;
    if (settings == attempt->settings && !self->sight.has_other_bindings) {
        return 0;
    }
    struct stream_spec_view spec = spec_of_copy(self, buf_span(&attempt->info.spec));
    struct ensure_view request = {.version = attempt->info.version,
                                  .mode = is_new ? RAILGUN__ENSURE__MODE__MODE_CREATE_ONLY
                                                 : RAILGUN__ENSURE__MODE__MODE_UPDATE_ONLY,
                                  .origins = origins,
                                  .stream_view = &spec};
    attempt->settings = settings;
    spec.has_bindings = !has_long_bindings(self); /* or the copy would keep long ones */
    if (is_new) {
        int result = ensure(self, request, self->sight.version);
        return result != 0 ? result : bring_long_bindings(self);
    }
    int result = self->sight.has_other_bindings ? bring_long_bindings(self) : 0;
    /* A copy from before format 6 can have this version, but lack the setting `timers`. */
    bool may_differ = spec.timers || (self->sight.has_other_bindings && spec.has_bindings) ||
                      origins.size != 0 || request.version == 0 ||
                      request.version != self->sight.version;
    return result == 0 && may_differ ? ensure(self, request, self->sight.version) : result;
}

void settings_plan(const struct copy *self, struct buf *remarks)
{
    struct stream_spec_view spec = spec_of_copy(self, buf_span(&self->attempt.info.spec));
    VIEW_WRITE(remarks, remarks,
               WITH_MESSAGE(items, remark, .kind = REMARK(PLANNED), .spec_view = &spec));
}

bool settings_source_is_newer(const struct copy *self, struct span ours)
{
    struct copy_info_view here = copy_info_view(ours);
    struct copy_info_view there = copy_info_view(buf_span(&self->attempt.info.copy));
    return there.has_fork && span_equal(there.source_id, uuid_span(&self->sight.id)) &&
           (there.fork != here.fork ? there.fork > here.fork
                                    : there.epochs_above > here.epochs_above);
}

int settings_adopt(struct copy *self)
{
    struct copy_info_view fork = copy_info_view(buf_span(&self->attempt.info.copy));
    struct span id = uuid_span(&self->sight.id);
    if (!fork.has_fork || !span_equal(fork.source_id, id)) {
        buf_append_text(&self->why,
                        self->sight.is_replaced
                            ? "the source has another stream of this name than the one that was "
                              "promoted. Save the records of the unwanted one, and delete it"
                            : MIRROR_NAME_TAKEN);
        return ERR_DIFFERS;
    }
    LOCAL_BUF(head);
    struct source_state state = {.head_only = true};
    int result = site_state(self->mirror->home, span_of(self->name), id, &state, &head);
    bool is_equal = fork.frozen != 0 && state.frozen == fork.frozen && state.end == fork.fork;
    source_state_release(&state);
    struct read_state_ok_view ours = read_state_ok_view(buf_span(&head));
    if (result == 0 && !is_equal) {
        buf_append_text(&self->why,
                        settings_source_is_newer(self, ours.copy)
                            ? "diverged: the stream was open after its copy was "
                              "promoted. At this site, read its last records, then delete it"
                            : "this site has the newer stream, and the other site's is no copy of "
                              "it: see `mirror info` there");
        return ERR_DIFFERS;
    }
    struct stream_spec_view spec = spec_of_copy(self, ours.spec);
    struct ensure_view request = {.version = ours.version,
                                  .mode = RAILGUN__ENSURE__MODE__MODE_UPDATE_ONLY,
                                  .stream_view = &spec};
    spec.has_frozen = true;
    return result == 0 ? ensure(self, request, 0) : result;
}

/* --- groups --- */

static uint64_t group_hash(const struct source_group_view *group)
{
    return hash_bytes(group->spec, hash_bytes(group->name, group->version));
}

/* Other systems have no such stream that could be copied. */
static struct span dead_letters_of(const struct copy *self, const struct source_group_view *group)
{
    return self->mirror->type->has_pipelines
               ? dlq_spec_view(group_spec_view(group->spec).dlq).stream
               : span_of("");
}

static int group_delete(const struct copy *self, struct span name)
{
    LOCAL_BUF(body);
    VIEW_WRITE(&body, delete, .kind = RAILGUN__KIND__KIND_GROUP, .name = span_of(self->name),
               .group = name, .reads_unconfirmed = true);
    return SITE_ASK(self->mirror->home, DELETE, &body);
}

static int group_ensure(const struct copy *self, const struct source_group_view *group,
                        uint64_t current)
{
    LOCAL_BUF(spec);
    buf_append(&spec, group->spec);
    struct ensure_view request = {.group = group->name,
                                  .version = group->version,
                                  .group_spec = VIEW_WRITE(&spec, group_spec, .copied = true)};
    int result = ensure(self, request, current);
    if (result == ERR_VERSION_CONFLICT || result == ERR_IMMUTABLE) { /* the source has a new one */
        result = group_delete(self, group->name);
        result = result == 0 ? ensure(self, request, 0) : result;
    }
    return result;
}

bool settings_has_group(const struct copy *self, const struct source_group_view *group)
{
    return hash64_get(self->attempt.groups, group_hash(group)) != NULL;
}

/* The next state tries it again. */
static void group_skip(struct copy *self, const struct source_group_view *group)
{
    (void) hash64_remove(self->attempt.groups, group_hash(group)); /* only a set */
}

/* Returns 0 if the error concerns only this group. */
static int group_refuse(struct copy *self, const struct source_group_view *group, int error)
{
    if (error != ERR_QUOTA && error != ERR_BAD_CONFIG && error != ERR_BAD_REQUEST &&
        error != ERR_UNSUPPORTED && error != ERR_TOO_LARGE) {
        return error;
    }
    if (self->attempt.refused.size == 0) {
        buf_printf(&self->attempt.refused, "group '%.*s' is not copied: %s at this site: %s",
                   (int) group->name.size, group->name.data, err_name(error), rg_last_error(NULL));
    }
    group_skip(self, group);
    return 0;
}

static bool is_unread(struct source_state *state, struct span group)
{
    return state->lacks_groups &&
           (state->unread.size == 0 || text_is_among(group, buf_text(&state->unread)));
}

/* `known`: the groups of the previous state, or NULL. */
static int groups_change(struct copy *self, struct view_list groups, const struct hash64 *known)
{
    LOCAL_BUF(listed);
    int result = site_list(self->mirror->home, span_of(self->name), &listed);
    struct view_list items = list_ok_view(buf_span(&listed)).items;
    struct span *encoded = MEM_NEW_ARRAY(items.count + 1, struct span);
    struct hash *unseen = hash_new();
    for (struct span *item = encoded; view_next_bytes(&items, item); item++) {
        (void) hash_put(unseen, list_item_view(*item).group, item);
    }
    buf_reset(&self->attempt.taken);
    bool is_full = false;
    struct span previous = {0}; /* a large group has several parts */
    VIEW_EACH (source_group, group, groups) {
        if (result != 0 || span_equal(group.name, previous)) {
            continue;
        }
        previous = group.name;
        const struct span *item = hash_remove(unseen, group.name);
        struct list_item_view ours = list_item_view(item != NULL ? *item : span_of(""));
        if (item != NULL && !ours.copied) {
            buf_append_byte(&self->attempt.taken, ' ');
            buf_append(&self->attempt.taken, group.name);
            group_skip(self, &group);
        } else if (item == NULL && is_full) {
            group_skip(self, &group);
        } else if (item == NULL || known == NULL || hash64_get(known, group_hash(&group)) == NULL) {
            result = group_ensure(self, &group, ours.version);
            is_full |= result == ERR_QUOTA;
            result = group_refuse(self, &group, result);
        }
    }
    const struct span *item = NULL;
    for (size_t cursor = 0; result == 0 && (item = hash_next(unseen, &cursor)) != NULL;) {
        struct list_item_view ours = list_item_view(*item);
        result = ours.copied && !is_unread(&self->attempt.state, ours.group)
                     ? group_delete(self, ours.group)
                     : 0;
    }
    hash_destroy(&unseen);
    mem_free(encoded);
    return result;
}

/* Append a ListOk with the copy's groups, unless it is known to have all of these. */
static int list_if_changed(const struct copy *self, struct view_list groups, struct buf *listed,
                           bool *ret_has_all)
{
    const struct attempt *attempt = &self->attempt;
    bool is_known = attempt->groups != NULL && attempt->taken.size == 0;
    *ret_has_all = true;
    VIEW_EACH (source_group, group, groups) {
        *ret_has_all &= self->sight.job == JOB_PLAN ||
                        (is_known && hash64_get(attempt->groups, group_hash(&group)) != NULL);
    }
    return *ret_has_all || self->sight.job != JOB_FILL
               ? 0
               : site_list(self->mirror->home, span_of(self->name), listed);
}

int settings_remark_groups(const struct copy *self, struct buf *remarks)
{
    struct view_list groups = source_state_view(buf_span(&self->attempt.state.groups)).groups;
    struct hash *copied = hash_new();
    struct span previous = {0};
    bool has_all;
    LOCAL_BUF(listed);
    int result = list_if_changed(self, groups, &listed, &has_all);
    VIEW_EACH (list_item, item, list_ok_view(buf_span(&listed)).items) {
        if (item.copied) {
            (void) hash_put(copied, item.group, copied); /* only a set */
        }
    }
    VIEW_EACH (source_group, group, groups) {
        struct span dead = dead_letters_of(self, &group);
        if (span_equal(group.name, previous)) {
            continue;
        }
        previous = group.name;
        if (!has_all && hash_get(copied, group.name) == NULL) {
            remarks_add(remarks, REMARK(LEFT_BEHIND), "group '%.*s' has no copy yet",
                        (int) group.name.size, group.name.data);
        } else if (dead.size > 0 && !copy_has_fellow(self, dead)) {
            remarks_add(remarks, REMARK(LEFT_BEHIND),
                        "the mirror leaves out '%.*s', which has the dead letters of group '%.*s'",
                        (int) dead.size, dead.data, (int) group.name.size, group.name.data);
        }
    }
    hash_destroy(&copied);
    return result;
}

int settings_apply_groups(struct copy *self)
{
    struct attempt *attempt = &self->attempt;
    struct view_list groups = source_state_view(buf_span(&attempt->state.groups)).groups;
    struct hash64 *known = attempt->groups;
    bool is_same = known != NULL && attempt->taken.size == 0 && attempt->refused.size == 0;
    buf_reset(&attempt->refused);
    attempt->groups = hash64_new();
    buf_reset(&attempt->left_out);
    VIEW_EACH (source_group, group, groups) {
        struct span dead = dead_letters_of(self, &group);
        if (dead.size != 0 && !copy_has_fellow(self, dead)) {
            buf_set(&attempt->left_out, dead);
        }
        (void) hash64_put(attempt->groups, group_hash(&group), self);
        is_same = is_same && hash64_get(known, group_hash(&group)) != NULL;
    }
    if (attempt->state.lacks_groups) { /* so the end of that counts as a change */
        (void) hash64_put(attempt->groups, 1, self);
    }
    is_same = is_same && hash64_count(known) == hash64_count(attempt->groups);
    int result = is_same ? 0 : groups_change(self, groups, known);
    hash64_destroy(&known);
    return result;
}
