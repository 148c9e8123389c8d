/* vhost: see the header. Owns source_list.vhost. Must never take routes from a site that has only
 * copies, or whose copies were promoted. */
#include "copier/vhost.h"

#include "common/base/err.h"
#include "common/gateways/amqp_vhost.h"
#include "copier/entries.h"

enum { ASK_US = 60000000 }; /* each denial is audited */

static bool is_ours(const struct source_list *list, const struct list_item_view *item)
{
    return span_equal(item->copy_of, list->mirror.name);
}

/* Returns true if this mirror has made the relay's stream here. */
static bool look_at_home(struct source_list *list)
{
    struct vhost *self = &list->vhost;
    bool has_relay = false;
    self->is_promoted = self->is_unsure = false;
    HASH_EACH (struct entry, entry, list->entries) {
        const struct list_item_view *item = &entry->item;
        bool is_relay = span_is(item->name, AMQP_RELAY_STREAM);
        if (amqp_vhost_has(item) && (is_relay || stream_spec_view(item->spec).queue)) {
            self->is_promoted |= entry_is_promoted(list, item);
            self->is_unsure |= item->copy_of.size == 0 && !item->has_next_offset;
            has_relay |= is_relay && (is_ours(list, item) || entry_is_promoted(list, item));
        }
    }
    return has_relay;
}

static void remark_outside(struct source_list *list, struct span name)
{
    if (!span_is(name, AMQP_RELAY_STREAM) && !mirror_excludes(&list->mirror.choice, name)) {
        remarks_add(&list->vhost.outside, REMARK(MISSING),
                    AMQP_VHOST_LACKS "'%.*s' has no copy. Add it to --streams, or to --exclude",
                    (int) name.size, (const char *) name.data);
    }
}

void source_list_preview(struct source_list *list, struct span listed)
{
    struct vhost *self = &list->vhost;
    bool takes_relay = look_at_home(list);
    bool is_same_source = false;
    self->is_copied = false;
    self->lacks_relay = !mirror_excludes(&list->mirror.choice, span_of(AMQP_RELAY_STREAM));
    buf_reset(&self->outside);
    VIEW_EACH (list_item, item, list_ok_view(listed).items) {
        const struct entry *entry = hash_get(list->entries, item.name);
        bool is_here = entry != NULL && entry->item.has_name;
        bool has_copy = is_here && is_ours(list, &entry->item);
        struct copy_info_view info = copy_info_view(has_copy ? entry->item.copy : span_of(""));
        self->lacks_relay &= !span_is(item.name, AMQP_RELAY_STREAM);
        is_same_source |= !info.diverged && span_equal(info.source_id, item.stream_id);
        if (item.copy_of.size != 0 || !amqp_vhost_has(&item)) {
            continue;
        }
        if (has_copy || mirror_chooses(&list->mirror.choice, item.name)) {
            takes_relay = true;
            self->is_copied |= has_copy || (!is_here && !self->is_unsure);
        } else {
            remark_outside(list, item.name);
        }
    }
    self->is_copied &= !self->is_promoted;
    list->mirror.takes_relay = takes_relay;
    list->mirror.same_source_us = is_same_source ? list->listing_us : 0;
}

void vhost_remark(struct source_list *list, struct buf *out)
{
    if (list->vhost.is_copied && list->vhost.lacks_relay && list->vhost.hides_relay) {
        remarks_add(
            out, REMARK(MISSING),
            AMQP_VHOST_LACKS
            "at the source, give the mirror's user the rule 'allow sub stream:" AMQP_RELAY_STREAM
            "'");
    }
    if (list->vhost.is_copied) {
        buf_append(out, buf_span(&list->vhost.outside));
        buf_append(out, buf_span(&list->vhost.exchanges.remarks));
    }
}

/* Returns false if the source has not answered. */
static bool ask_for_relay(struct source_list *list)
{
    struct vhost *self = &list->vhost;
    struct stream_info_view info;
    struct span streams;
    LOCAL_BUF(room);
    if (!self->lacks_relay ||
        (self->asked_us > list->asked_us && list->listing_us < self->asked_us + ASK_US)) {
        return true;
    }
    int result = site_describe(list->mirror.type->listed(list->mirror.source, &streams),
                               span_of(AMQP_RELAY_STREAM), &room, &info);
    if (result != ERR_DENIED && result != ERR_NOT_FOUND && result != ERR_STREAM_DELETED) {
        return false;
    }
    self->hides_relay = result == ERR_DENIED;
    self->asked_us = list->listing_us;
    return true;
}

bool vhost_turn(struct source_list *list, uint64_t until_us, struct buf *why)
{
    struct vhost *self = &list->vhost;
    LOCAL_BUF(remarks);
    bool is_done = !self->is_copied || (exchanges_turn(&self->exchanges, &list->mirror, until_us) &&
                                        ask_for_relay(list));
    vhost_remark(list, &remarks);
    VIEW_EACH (remark, remark, remarks_view(buf_span(&remarks)).items) {
        if (remark.kind == REMARK(MISSING) && why->size == 0) {
            buf_append(why, remark.text);
        }
    }
    return is_done;
}
