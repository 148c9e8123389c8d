/* lost_changes: see the header. Owns nothing. Must never find a change again after its command
 * was applied. */
#include "raftd/catalog/lost_changes.h"

#include "common/base/hint.h"
#include "common/base/line_set.h"
#include "common/base/str.h"
#include "common/wire/bindings.h"
#include "common/wire/catalog.view.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/message.h"
#include "common/wire/pb.h"
#include "common/wire/scan.h"
#include "raftd/catalog/private.h"

#define TEXT(...) STR_FORMAT(1200, __VA_ARGS__)

/* A copy from after an earlier loss may have a lower revision, but that loss skipped numbers. */
int lost_changes_read(const struct catalog *own, struct span content, struct catalog **ret_saved)
{
    struct catalog_changes_view copy = catalog_changes_view(content);
    struct catalog_numbers_view next = catalog_numbers_view(store_copy_view(copy.store_copy).next);
    const struct cluster_set_back *loss = &own->mode.set_back;
    *ret_saved = NULL;
    if (next.log_group < loss->next_log_group ||
        (next.log_group == loss->next_log_group && copy.revision <= loss->revision)) {
        return 0;
    }
    struct catalog *saved = catalog_new(NULL, NULL);
    catalog_become_follower(saved, &own->cluster, own->node);
    saved->next_log_group = next.log_group;
    saved->next_group_id = next.group_id;
    struct catalog_numbers_view lost = catalog_numbers_view(store_copy_view(copy.store_copy).lost);
    saved->lost.log_group = lost.log_group;
    saved->lost.group_id = lost.group_id;
    saved->saved_us = store_copy_view(copy.store_copy).saved_us;
    int error = catalog_follow(saved, content);
    if (error != 0) {
        catalog_destroy(&saved);
    }
    *ret_saved = saved;
    return error;
}

static void tell_command(const struct lost_changes *self, uint64_t log_group, const char *text,
                         struct span command)
{
    self->visit(self->ud, &(struct lost_change){log_group, text, command});
}

/* `object` is the amendment's field with this number. */
static void tell(const struct lost_changes *self, uint64_t log_group, const char *text,
                 uint32_t field, const struct buf *object)
{
    LOCAL_SECRET(command);
    size_t amendment = pb_begin(&command, CATALOG_COMMAND__AMENDMENT);
    pb_append_bytes(&command, field, buf_span(object));
    pb_end(&command, amendment);
    tell_command(self, log_group, text, buf_span(&command));
}

static void remark(const struct lost_changes *self, uint64_t log_group, const char *text)
{
    tell_command(self, log_group, text, (struct span){0});
}

/* Has this happened after the copy was made, and so after the loss? */
static bool is_after_copy(const struct lost_changes *self, uint64_t time_us)
{
    return self->saved->saved_us != 0 && time_us > self->saved->saved_us;
}

static bool is_newer(uint64_t version, const struct spec *spec, uint64_t own_version,
                     const struct spec *own)
{
    unsigned count;
    unsigned field = 0;
    (void) spec_fields(spec->kind, &count);
    while (field < count && !spec_field_differs(spec, own, field)) {
        field++;
    }
    return version != own_version ? version > own_version : field < count;
}

/* --- bindings: long ones do not fit into the amendment of their object --- */

static void omit_long_bindings(const struct lost_changes *self, struct spec *spec)
{
    if (catalog_has_long_bindings(self->own, spec)) {
        spec->given &= ~SPEC_BIT(spec_bindings_field(spec->kind));
    }
}

/* Tell the changes that follow the amendment of `object`. `own` may be NULL. */
static void tell_bindings(const struct lost_changes *self, struct catalog_bindings_view object,
                          const struct spec *own, const struct spec *saved)
{
    LOCAL_BUF(removed);
    struct span wanted = line_set_text(saved->bindings);
    if (wanted.size != 0 && !catalog_has_long_bindings(self->own, saved)) {
        return;
    }
    bool keeps = own != NULL && catalog_has_long_bindings(self->own, own);
    struct span added =
        line_set_diff(line_set_text(keeps ? own->bindings : NULL), wanted, &removed);
    struct binding_change_view rest = {.removed = buf_span(&removed), .added = added};
    for (struct binding_change_view part; bindings_take_part(&rest, &part);) {
        LOCAL_BUF(packed);
        object.change_view = &part;
        (void) catalog_bindings_view_write(&packed, &object); /* returns `packed` */
        tell(self, object.log_group, NULL, CATALOG_AMENDMENT__BINDINGS, &packed);
    }
}

/* --- groups --- */

static void visit_deleted_groups(const struct lost_changes *self, const struct catalog_stream *own)
{
    LIST_EACH (const struct catalog_group, group, &own->groups, link) {
        if (group->id < self->own->mode.set_back.next_group_id &&
            hash64_get(self->saved->groups_by_id, group->id) == NULL &&
            !catalog_has_lost_group_id(self->saved, group->id)) {
            LOCAL_BUF(command);
            VIEW_WRITE(&command, catalog_command,
                       WITH_MESSAGE(amendment, catalog_amendment, WITH(group_deleted, group->id)));
            tell_command(self, own->log_group, TEXT("group '%s' was deleted", group->key),
                         buf_span(&command));
        }
    }
}

static bool is_lost_group(const struct catalog *own, const struct catalog_group *saved)
{
    return saved->id >= own->next_group_id || catalog_has_lost_group_id(own, saved->id);
}

static void visit_group(const struct lost_changes *self, const struct catalog_group *saved)
{
    const struct catalog_group *own = hash64_get(self->own->groups_by_id, saved->id);
    bool is_lost = is_lost_group(self->own, saved);
    bool is_changed = own != NULL && own->stream->log_group == saved->stream->log_group &&
                      strcmp(own->name, saved->name) == 0 &&
                      (is_newer(saved->version, &saved->spec, own->version, &own->spec) ||
                       (saved->version == own->version && saved->locked != own->locked));
    if (is_lost || is_changed) {
        LOCAL_SECRET(packed);
        catalog_group_pack(saved, &packed);
        tell(self, saved->stream->log_group,
             TEXT("group '%s' was %s", saved->key, is_lost ? "created" : "changed"),
             CATALOG_AMENDMENT__GROUP, &packed);
    }
}

/* --- streams --- */

bool lost_changes_has_stream(const struct catalog *own, const struct catalog_stream *saved)
{
    return saved->log_group >= own->next_log_group ||
           catalog_has_lost_stream(own, saved->log_group);
}

static void tell_stream(const struct lost_changes *self, const struct catalog_stream *stream,
                        const char *event)
{
    LOCAL_SECRET(packed);
    const struct catalog_stream *own = catalog_find_log_group(self->own, stream->log_group);
    struct catalog_stream shown = *stream;
    omit_long_bindings(self, &shown.spec);
    catalog_stream_pack(&shown, &packed);
    tell(self, stream->log_group, TEXT("stream '%s' was %s", stream->key, event),
         CATALOG_AMENDMENT__STREAM, &packed);
    if (own == NULL || stream->version >= own->version) {
        tell_bindings(self, (struct catalog_bindings_view){.log_group = stream->log_group},
                      own != NULL ? &own->spec : NULL, &stream->spec);
    }
}

/* What has become of a stream: a shallow copy. Returns false if the store has no say about it. */
static bool find_fate(const struct lost_changes *self, const struct catalog_stream *own,
                      struct catalog_stream *ret_fate)
{
    const struct catalog_stream *saved = catalog_find_log_group(self->saved, own->log_group);
    const struct cluster_set_back *loss = &self->own->mode.set_back;
    if (own->placement != NULL && own->placement->repair.revision > loss->revision &&
        !own->placement->repair.with_store) {
        return false;
    }
    if (saved != NULL) {
        *ret_fate = *saved;
        ret_fate->deleted_us =
            is_after_copy(self, own->deleted_us) ? own->deleted_us : saved->deleted_us;
        return uuid_equal(&saved->id, &own->id);
    }
    *ret_fate = *own;
    ret_fate->deleted_us = 1;
    return own->log_group < loss->next_log_group &&
           !catalog_has_lost_stream(self->saved, own->log_group);
}

bool lost_changes_concern(const struct catalog *own, const struct catalog *saved,
                          const struct ensure_request *request)
{
    const struct catalog_stream *stream =
        catalog_stream_of(own, request->namespace_, request->name);
    const struct catalog_stream *later =
        catalog_stream_of(saved, request->namespace_, request->name);
    struct catalog_stream fate;
    if (stream == NULL) {
        return later != NULL && lost_changes_has_stream(own, later);
    }
    if (!find_fate(&(struct lost_changes){.own = own, .saved = saved}, stream, &fate)) {
        return false;
    }
    if (request->kind == SPEC_STREAM) {
        return fate.version > stream->version;
    }
    const struct catalog_group *group =
        later != NULL ? catalog_group_of(saved, later, request->group) : NULL;
    return group != NULL && is_lost_group(own, group);
}

/* Does another stream have the name, and keep it? *ret_fate is of one that gives it up; else its
 * log group is 0. */
static bool is_name_kept(const struct lost_changes *self, const struct catalog_stream *stream,
                         struct catalog_stream *ret_fate)
{
    const struct catalog_stream *other =
        stream->deleted_us == 0 ? catalog_namesake(self->own, stream, stream->name) : NULL;
    if (other != NULL && find_fate(self, other, ret_fate)) {
        return false;
    }
    ret_fate->log_group = 0;
    return other != NULL;
}

/* Returns NULL if nothing has happened. */
static const char *event_of(const struct catalog_stream *own, const struct catalog_stream *fate,
                            bool gets_name)
{
    if (fate->deleted_us > own->deleted_us) {
        return fate->spec.numbers[SPEC_STREAM_DELETE_GRACE] == 0
                   ? "deleted, and has no grace period"
                   : "deleted. Its grace period begins again, so `adminctl stream undelete` can "
                     "keep it. Then repair it once more, for its newer groups";
    }
    if (fate->deleted_us == 0 && own->deleted_us != 0) {
        return "undeleted";
    }
    if (gets_name && strcmp(fate->name, own->name) != 0) {
        return "renamed to that";
    }
    return is_newer(fate->version, &fate->spec, own->version, &own->spec) ||
                   fate->locked != own->locked
               ? "changed"
               : NULL;
}

/* Repeat the erasure, because the restored disks are older and still have the erased bytes. */
static void tell_erasure(const struct lost_changes *self, const struct catalog_stream *saved,
                         const char *name)
{
    LOCAL_BUF(command);
    VIEW_WRITE(&command, catalog_command,
               WITH_MESSAGE(erase, catalog_erase, .namespace_ = catalog_stream_namespace(saved),
                            WITH_MESSAGE(erase, erase, .stream = span_of(name),
                                         .stream_id = uuid_span(&saved->id))));
    tell_command(self, saved->log_group, TEXT("stream '%s' had an erasure", saved->key),
                 buf_span(&command));
}

void lost_changes_visit_stream(const struct lost_changes *self, uint64_t log_group)
{
    const struct catalog_stream *own = catalog_find_log_group(self->own, log_group);
    const struct catalog_stream *saved = catalog_find_log_group(self->saved, log_group);
    struct catalog_stream fate;
    struct catalog_stream namesake;
    if (own == NULL && saved != NULL) {
        fate = *saved;
    } else if (own == NULL || !find_fate(self, own, &fate)) {
        return;
    }
    bool gets_name = !is_name_kept(self, &fate, &namesake);
    const char *event = own != NULL ? event_of(own, &fate, gets_name) : "created";
    if (namesake.log_group != 0) {
        tell_stream(self, &namesake, "replaced by another one of its name");
    }
    if (event != NULL) {
        tell_stream(self, &fate, event);
    }
    if (saved == NULL || saved->deleted_us != 0) { /* the copy lacks the groups */
        return;
    }
    if (fate.deleted_us != 0) { /* only the wall clock says that this came later */
        remark(self, log_group,
               TEXT("stream '%s' was deleted here since, and stays deleted", fate.key));
        return;
    }
    if (own != NULL) {
        visit_deleted_groups(self, own);
    }
    LIST_EACH (const struct catalog_group, group, &saved->groups, link) {
        visit_group(self, group);
    }
    if (own != NULL && saved->erasure > own->erasure &&
        self->own->mode.level >= CLUSTER_LEVEL_SEVEN) {
        tell_erasure(self, saved, gets_name ? fate.name : own->name);
    }
}

static void visit_if_lacked(const struct lost_changes *self, const struct catalog_stream *saved)
{
    const struct catalog_stream *own = catalog_find_log_group(self->own, saved->log_group);
    bool has_no_number = own != NULL && !uuid_equal(&own->id, &saved->id);
    struct catalog_stream namesake;
    LOCAL_BUF(text);
    if (!has_no_number && !lost_changes_has_stream(self->own, saved)) {
        return;
    }
    buf_printf(&text, "stream '%s' was created%s", saved->key,
               saved->deleted_us != 0 ? " and deleted" : "");
    if (has_no_number) {
        buf_printf(&text, ". A newer one has its number, so it needs `%s`",
                   HINT("adminctl restore --id %s", UUID_TEXT(&saved->id)));
    } else if (is_name_kept(self, saved, &namesake)) {
        char name[NAME_SIZE_MAX + 1];
        catalog_numbered_name(saved->name, saved->log_group, name);
        buf_printf(&text, ". Another one has its name, so it is entered as '%s'", name);
    }
    remark(self, saved->log_group, buf_text(&text));
}

/* --- users, quotas, exchanges and the cluster's settings --- */

static void tell_users(const struct lost_changes *self, const char *text, uint32_t field,
                       struct span object)
{
    LOCAL_BUF(change);
    pb_append_bytes(&change, field, object);
    tell(self, 0, text, CATALOG_AMENDMENT__USER_CHANGE, &change);
}

/* Both are a User or a Quota. `own` may be NULL. */
static void visit_entry(const struct lost_changes *self, const char *text, uint32_t field,
                        const void *own, const void *saved)
{
    LOCAL_BUF(before);
    LOCAL_BUF(after);
    if (own != NULL) {
        scan_pack(&before, own);
    }
    scan_pack(&after, saved);
    if (!span_equal(buf_span(&before), buf_span(&after))) {
        tell_users(self, text, field, buf_span(&after));
    }
}

static void visit_quota(const struct lost_changes *self, const char *namespace_)
{
    const Railgun__Quota none = {MESSAGE(quota), .namespace_ = borrowed(namespace_)};
    const Railgun__Quota *saved = users_quota(self->saved->users, span_of(namespace_));
    visit_entry(self, TEXT("the quota of '%s' was changed", namespace_), USER_CHANGE__QUOTA,
                users_quota(self->own->users, span_of(namespace_)), saved != NULL ? saved : &none);
}

static void visit_users(const struct lost_changes *self)
{
    const struct users *own = self->own->users;
    const struct users *saved = self->saved->users;
    for (size_t i = 0; i < users_count(own); i++) {
        const char *name = users_at(own, i)->name;
        if (users_find(saved, span_of(name)) == NULL) {
            tell_users(self, TEXT("user '%s' was deleted", name), USER_CHANGE__DELETED,
                       span_of(name));
        }
    }
    for (size_t i = 0; i < users_count(saved); i++) {
        const Railgun__User *user = users_at(saved, i);
        visit_entry(self, TEXT("user '%s' was added or changed", user->name), USER_CHANGE__USER,
                    users_find(own, span_of(user->name)), user);
    }
    for (size_t i = 0; i < users_quota_count(own); i++) {
        visit_quota(self, users_quota_at(own, i)->namespace_);
    }
    for (size_t i = 0; i < users_quota_count(saved); i++) {
        const char *namespace_ = users_quota_at(saved, i)->namespace_;
        if (users_quota(own, span_of(namespace_)) == NULL) {
            visit_quota(self, namespace_);
        }
    }
}

static void visit_exchange(const struct lost_changes *self, const struct catalog_exchange *saved)
{
    const struct catalog_exchange *own = catalog_find_exchange(self->own, span_of(saved->key));
    if (own == NULL || is_newer(saved->version, &saved->spec, own->version, &own->spec)) {
        LOCAL_BUF(packed);
        struct catalog_exchange shown = *saved;
        omit_long_bindings(self, &shown.spec);
        catalog_exchange_pack(&shown, &packed);
        tell(self, 0, TEXT("exchange '%s' was %s", saved->key, own == NULL ? "created" : "changed"),
             CATALOG_AMENDMENT__EXCHANGE, &packed);
        tell_bindings(
            self,
            (struct catalog_bindings_view){.namespace_ = name_path_namespace(span_of(saved->key)),
                                           .exchange = span_of(saved->name)},
            own != NULL ? &own->spec : NULL, &saved->spec);
    }
}

static void visit_if_deleted(const struct lost_changes *self, const struct catalog_exchange *own)
{
    if (own->created_us < self->saved->saved_us &&
        catalog_find_exchange(self->saved, span_of(own->key)) == NULL) {
        LOCAL_BUF(command);
        struct delete_view what = {WITH(kind, RAILGUN__KIND__KIND_EXCHANGE),
                                   .name = span_of(own->name)};
        VIEW_WRITE(&command, catalog_command,
                   WITH_MESSAGE(delete_, catalog_delete,
                                .namespace_ = name_path_namespace(span_of(own->key)),
                                .delete__view = &what));
        tell_command(self, 0, TEXT("exchange '%s' was deleted", own->key), buf_span(&command));
    }
}

/* It has no version. So any value here but the default may be from after the loss. */
static void visit_setting(const struct lost_changes *self, const char *name, uint32_t field,
                          uint64_t own, uint64_t saved, uint64_t usual)
{
    LOCAL_BUF(settings);
    LOCAL_BUF(command);
    if (own != saved && own != usual) {
        remark(self, 0,
               TEXT("the cluster's setting '%s' differs. It stays as it was set here", name));
    } else if (own != saved) {
        pb_append_varint(&settings, field, saved);
        VIEW_WRITE(&command, catalog_command,
                   WITH_MESSAGE(mode, catalog_mode_change, .settings = buf_span(&settings)));
        tell_command(self, 0, TEXT("the cluster's setting '%s' was changed", name),
                     buf_span(&command));
    }
}

static void visit_settings(const struct lost_changes *self)
{
    const struct cluster_settings *own = &self->own->mode.settings;
    const struct cluster_settings *saved = &self->saved->mode.settings;
    visit_setting(self, "repair_after", CLUSTER_SETTINGS__REPAIR_AFTER_MS,
                  cluster_repair_after_ms(own), cluster_repair_after_ms(saved),
                  CLUSTER_REPAIR_AFTER_MS);
    visit_setting(self, "balance", CLUSTER_SETTINGS__BALANCE, !own->is_balance_off,
                  !saved->is_balance_off, true);
    visit_setting(self, "leaves", CLUSTER_SETTINGS__LEAVES, cluster_leaves(own),
                  cluster_leaves(saved), CLUSTER_LEAVES);
    visit_setting(self, "copy_rate", CLUSTER_SETTINGS__COPY_RATE, cluster_copy_rate(own),
                  cluster_copy_rate(saved), CLUSTER_COPY_RATE);
    if (self->own->mode.level >= CLUSTER_LEVEL_SEVEN) {
        visit_setting(self, "erase_within", CLUSTER_SETTINGS__ERASE_WITHIN_MS,
                      cluster_erase_within_ms(own), cluster_erase_within_ms(saved),
                      CLUSTER_ERASE_WITHIN_MS);
    }
}

void lost_changes_visit(const struct lost_changes *self)
{
    WALK_EACH (const struct catalog_stream, stream, catalog_next_stream, self->own) {
        lost_changes_visit_stream(self, stream->log_group);
    }
    WALK_EACH (const struct catalog_stream, stream, catalog_next_stream, self->saved) {
        visit_if_lacked(self, stream);
    }
    WALK_EACH (const struct catalog_exchange, exchange, catalog_next_exchange, self->saved) {
        visit_exchange(self, exchange);
    }
    WALK_EACH (const struct catalog_exchange, exchange, catalog_next_exchange, self->own) {
        visit_if_deleted(self, exchange);
    }
    visit_settings(self);
    if (!self->own->mode.set_back.has_new_users) {
        visit_users(self);
    } else if (users_checksum(self->own->users) != users_checksum(self->saved->users)) {
        remark(self, 0,
               "users or quotas differ. They stay as they are here, where they were changed last: "
               "check them");
    }
}
