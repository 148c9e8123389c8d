/* entries: see the header. Must never forget a stream because the source cannot be reached. */
#include "copier/entries.h"

#include <stdlib.h>
#include <unistd.h>

#include "client/base/to_wire.h"
#include "common/base/mem.h"
#include "common/base/name.h"
#include "common/gateways/amqp_vhost.h"
#include "common/wire/fields.h"
#include "common/wire/mirror_problem.h"

struct entry *entry_get(struct source_list *self, struct span name, struct span timers_of)
{
    struct entry *entry = hash_get(self->entries, name);
    if (entry == NULL) {
        entry = MEM_NEW(struct entry);
        entry->name = mem_text(name.data, name.size);
        entry->is_chosen = mirror_chooses(&self->mirror.choice, name);
        entry->copy = (struct copy){.mirror = &self->mirror, .name = entry->name};
        list_init(&entry->queued);
        (void) hash_put(self->entries, span_of(entry->name), entry);
    }
    if (timers_of.size != 0 || span_is(name, AMQP_RELAY_STREAM)) {
        entry->is_chosen = mirror_takes(&self->mirror, mirror_chosen_as(name, timers_of));
    }
    return entry;
}

void entry_remove(struct source_list *self, struct entry *entry)
{
    (void) hash_remove(self->entries, span_of(entry->name));
    copy_reset(&entry->copy);
    buf_release(&entry->refusal);
    buf_release(&entry->bindings);
    buf_release(&entry->problem);
    buf_release(&entry->remarks);
    mem_free(entry->name);
    mem_free(entry);
}

bool entry_is_promoted(const struct source_list *self, const struct list_item_view *item)
{
    return item->copy_of.size == 0 &&
           span_equal(copy_info_view(item->copy).mirror, self->mirror.name) &&
           (item->frozen == 0 || !self->mirror.type->can_freeze);
}

void source_list_put_timers(const struct source_list *self, struct buf *out)
{
    bool copies_timers = false;
    HASH_EACH (const struct entry, entry, self->entries) {
        const struct list_item_view *item = &entry->item;
        if (item->timers_of.size == 0) {
            continue;
        }
        copies_timers |= span_equal(item->copy_of, self->mirror.name);
        /* This may be the lost site, and the source the one that programs use. Then the source's
         * table has another ID, or its new records have made a planned promotion look forced. */
        struct copy_info_view info = copy_info_view(item->copy);
        struct uuid source_id;
        if (entry_is_promoted(self, item) && info.frozen == 0 &&
            !span_begins_with(info.warning, span_of(WATCH_TAKEN_OVER)) &&
            uuid_from_bytes(info.source_id, &source_id) == 0) {
            pb_append_bytes(out, LIST__PROMOTED, span_of(UUID_TEXT(&source_id)));
        }
    }
    VIEW_WRITE(out, list, .copies_timers = copies_timers);
}

static int compare_names(const void *a, const void *b)
{
    return strcmp((*(struct entry *const *) a)->name, (*(struct entry *const *) b)->name);
}

struct entry **entries_sorted(const struct source_list *self, bool (*takes)(const struct entry *),
                              size_t *ret_count)
{
    struct entry **all = MEM_NEW_ARRAY(hash_count(self->entries) + 1, struct entry *);
    *ret_count = 0;
    HASH_EACH (struct entry, entry, self->entries) {
        if (takes == NULL || takes(entry)) {
            all[(*ret_count)++] = entry;
        }
    }
    qsort(all, *ret_count, sizeof(struct entry *), compare_names);
    return all;
}

/* --- the source's list --- */

static bool wants(const struct source_list *list, struct span name)
{
    const struct entry *entry = hash_get(list->entries, name);
    return entry != NULL ? entry->is_chosen || entry->item.has_name
                         : mirror_takes(&list->mirror, name);
}

bool source_list_wants(const struct source_list *list, const char *name)
{
    return wants(list, span_of(name));
}

void source_list_skip(struct source_list *list, const char *name, const char *reason)
{
    const struct entry *entry = hash_get(list->entries, span_of(name));
    if (source_list_wants(list, name) && (entry == NULL || !entry->item.has_name)) {
        remarks_add(&list->new_remarks, REMARK(LEFT_BEHIND), "stream '%s' is not copied: %s", name,
                    reason);
    }
}

void source_list_add(struct source_list *list, const struct source_item *item)
{
    if (!wants(list, mirror_chosen_as(span_of(item->name), item->timers_of))) {
        return;
    }
    if (!pb_is_text(span_of(item->name))) {
        source_list_skip(list, item->name, "its name is not UTF-8");
        return;
    }
    struct entry *entry = entry_get(list, span_of(item->name), item->timers_of);
    if (item->is_routed && list->vhost.is_promoted && entry->item.copy_of.size == 0 &&
        !span_equal(copy_info_view(entry->item.copy).mirror, list->mirror.name)) {
        source_list_skip(list, item->name, "the queues of this namespace were promoted");
        return;
    }
    const char *flaw = name_check(span_of(item->name));
    entry->is_table = item->timers_of.size != 0;
    entry->is_routed = item->is_routed;
    entry->source = *item;
    entry->source.name = entry->name;
    lock_take(&list->lock);
    buf_set(&entry->refusal, span_of_text(item->problem));
    buf_set(&entry->bindings, item->bindings);
    if (flaw != NULL && item->problem == NULL) {
        buf_printf(&entry->refusal, "Railgun does not allow its name: %s", flaw);
    }
    lock_give(&list->lock);
}

const char *source_list_matchers(const struct source_list *list)
{
    return (const char *) list->matchers.data;
}

const char *source_list_excluded(const struct source_list *list)
{
    return list->has_strays || list->spec->exclude == NULL ? "" : list->spec->exclude;
}

uint64_t source_list_asked_us(const struct source_list *list)
{
    return list->asked_us;
}

void source_list_beat(const struct source_list *list)
{
    if (list->has_parent && write(STDOUT_FILENO, ".", 1) != 1) {
        _exit(0); /* pushd is gone */
    }
}

struct buf *source_list_remarks(struct source_list *list)
{
    return &list->new_remarks;
}

/* It was copied before the mirror's matchers were changed. */
static bool is_stray(const struct entry *entry)
{
    return !entry->is_chosen && entry->item.has_name && entry->item.timers_of.size == 0;
}

static void update_matchers(struct source_list *self)
{
    size_t count;
    struct entry **strays = entries_sorted(self, is_stray, &count);
    struct span previous = {0};
    buf_set(&self->matchers, span_of_text(self->spec->streams));
    for (size_t i = 0; i < count; i++) {
        struct span topic = mirror_topic(span_of(strays[i]->name));
        if (!span_equal(topic, previous) && !mirror_matches(self->mirror.choice.streams, topic)) {
            buf_append_byte(&self->matchers, ',');
            buf_append(&self->matchers, topic);
        }
        previous = topic;
    }
    if (self->matchers.size == 0 || key_filter_check(buf_span(&self->matchers)) != NULL) {
        buf_set(&self->matchers, span_of("#"));
    }
    (void) buf_text(&self->matchers); /* ends it */
    self->has_strays = count != 0;
    mem_free(strays);
}

int entries_list_source(struct source_list *self, struct buf *why)
{
    struct mirror *mirror = &self->mirror;
    const char *secret = self->spec->secret != NULL ? self->spec->secret : "";
    update_matchers(self);
    self->listing_us = client_now_us();
    buf_reset(&self->new_remarks);
    if (strcmp(secret, MIRROR_SECRET_LOST) == 0) {
        buf_append_text(why, MIRROR_IS_RESTORED);
        return RG_ERR_DENIED;
    }
    int result = mirror->source == NULL
                     ? mirror->type->connect(self->spec->from, secret, &mirror->source, why)
                     : 0;
    result = result == 0 ? mirror->type->list(mirror->source, self, why) : result;
    if (result == 0) {
        buf_set(&self->remarks, buf_span(&self->new_remarks));
    }
    return result;
}

/* --- what the operator is told --- */

static bool is_missing(const struct entry *entry)
{
    return !entry->sight.is_unlisted && entry->sight.since_us != 0 &&
           (entry->item.has_name ? entry->sight.job == JOB_ADOPT || entry->sight.job == JOB_WAIT
            : entry->is_table    ? entry->sight.job == JOB_CREATE
                                 : entry->is_chosen);
}

static bool has_remarks(const struct entry *entry)
{
    return is_missing(entry) || (is_stray(entry) && entry->item.copy_of.size != 0);
}

void entries_remark(struct source_list *self, struct buf *out)
{
    LOCAL_BUF(details); /* they are the first to be cut */
    const char *routed = NULL;
    size_t count;
    lock_take(&self->lock);
    struct entry **all = entries_sorted(self, has_remarks, &count);
    for (size_t i = 0; i < count; i++) {
        struct entry *entry = all[i];
        LOCAL_BUF(one);
        if (is_missing(entry)) {
            remarks_add(&one, REMARK(MISSING), "%s",
                        entry->problem.size != 0 ? buf_text(&entry->problem) : "it is new");
            remarks_append(out, entry->name, buf_span(&one));
            remarks_append(&details, entry->name, buf_span(&entry->remarks));
            routed = routed == NULL && entry->is_routed ? entry->name : routed;
        } else {
            remarks_add(&one, REMARK(CHANGED),
                        "it is still copied, though --streams or --exclude now leaves it out. To "
                        "stop that, delete the copy");
            remarks_append(&details, entry->name, buf_span(&one));
        }
    }
    lock_give(&self->lock);
    if (routed != NULL) { /* this also stops a promotion that names only the other queues */
        remarks_add(out, REMARK(MISSING), AMQP_VHOST_LACKS "'%s' has no copy", routed);
    }
    vhost_remark(self, out);
    buf_append(out, buf_span(&self->remarks));
    buf_append(out, buf_span(&details));
    mem_free(all);
}
