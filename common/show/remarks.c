/* remarks: see the header. Asks nobody. */
#include "common/show/remarks.h"

#include <ctype.h>
#include <inttypes.h>

#include "common/base/hint.h"
#include "common/base/name.h"
#include "common/base/str.h"
#include "common/base/uuid.h"
#include "common/wire/message.h"
#include "common/wire/mirror.h"
#include "common/wire/scan.h"

void remarks_add(struct buf *all, uint32_t kind, struct span stream, struct span text)
{
    VIEW_WRITE(all, remarks,
               WITH_MESSAGE(items, remark, .kind = kind, .stream = stream, .text = text));
}

bool remarks_need_description(const struct list_item_view *item)
{
    return !item->has_copy || copy_info_view(item->copy).remarks_sum != 0;
}

void remarks_add_reported(struct buf *all, struct span name, const Railgun__StreamInfo *described,
                          struct span stream)
{
    LOCAL_BUF(bytes);
    if (described == NULL || described->copy == NULL) {
        buf_printf(&bytes, "'%.*s' has no leader, so what it lacks is not known", (int) name.size,
                   name.data);
        remarks_add(all, RAILGUN__REMARK__KIND__MISSING, span_of(""), buf_span(&bytes));
        return;
    }
    scan_pack(&bytes, &described->copy->base);
    struct copy_info_view copy = copy_info_view(buf_span(&bytes));
    struct span text = {0};
    VIEW_EACH (remark, remark, remarks_view(copy.remarks).items) {
        text = remark.has_text ? remark.text : text;
        if (!copy.has_fork || !REMARK_IS(remark, IN_USE)) { /* nobody looks any more */
            remarks_add(all, remark.kind, remark.has_stream ? remark.stream : stream, text);
        }
    }
}

/* With the ID, the command does no harm when it is repeated, or run at the other site. */
static void advise_deleting(struct buf *text, const char *namespace_,
                            const struct list_item_view *item)
{
    struct uuid id = {{0}};
    (void) uuid_from_bytes(item->stream_id, &id); /* the server sends it */
    const char *name =
        STR_FORMAT(NAME_SIZE_MAX + 1, "%.*s", (int) item->name.size, item->name.data);
    buf_printf(text, "`%s`",
               HINT("adminctl %-s stream delete %s %-s --yes %s --id %s",
                    HINT_NAMESPACE(namespace_), name,
                    item->partitions > 1 && item->partition == 0 ? "--partition 0" : "", name,
                    UUID_TEXT(&id)));
}

static void advise(const char *namespace_, const struct list_item_view *item, struct buf *all)
{
    struct copy_info_view copy = copy_info_view(item->copy);
    LOCAL_BUF(text);
    if (item->copy_of.size == 0) {
        buf_append_text(&text, item->frozen != 0 ? "it is frozen, and no copy. To switch, promote "
                                                   "its copy at the other site, if it has one"
                                                 : "");
    } else if (copy.orphaned) {
        buf_append_text(&text,
                        "the source no longer has it, so a planned switch opens its copy only if "
                        "you name it without wildcards. If it was deleted on purpose, run ");
        advise_deleting(&text, namespace_, item);
    } else if (copy.diverged) {
        buf_append_text(&text, "to get all that the source has now, run ");
        advise_deleting(&text, namespace_, item);
    }
    if (item->copy_of.size != 0 && copy.diverged) {
        buf_append_text(
            &text, ". If the source has lost data, promote this copy with --accept-loss instead");
    }
    if (text.size != 0) {
        remarks_add(all, RAILGUN__REMARK__KIND__CHANGED, item->name, buf_span(&text));
    }
}

bool remarks_add_advice(struct buf *all, const char *namespace_, const struct list_item_view *item,
                        uint64_t *previous)
{
    struct copy_info_view copy = copy_info_view(item->copy);
    uint64_t key = hash_bytes(mirror_topic(item->name), copy.remarks_sum);
    advise(namespace_, item, all);
    if ((copy.orphaned && !copy.has_fork) || key == *previous) {
        return false;
    }
    *previous = key;
    return true;
}

void remarks_mark_surplus(Railgun__CopyInfo *copy)
{
    copy->orphaned = false;
    copy->has_diverged = copy->diverged = true;
    copy->problem = borrowed("the source's topic no longer has this partition");
}

void remarks_add_deleted(struct buf *all, const char *namespace_, const Railgun__ListItem *item)
{
    LOCAL_BUF(text);
    struct uuid id;
    /* A table of timers is undeleted with its stream. */
    if (item->timers_of != NULL || uuid_from_bytes(bytes_of(item->stream_id), &id) != 0) {
        return;
    }
    buf_printf(&text,
               "%s. To get that back before %s, use --exclude, delete the new copy, and run ",
               item->copy_of != NULL
                   ? "it is copied anew, in place of an earlier copy"
                   : "it replaces a deleted stream of this site, which may have later records",
               TIME_TEXT(item->undelete_until_us));
    buf_printf(&text, "`%s`",
               HINT("adminctl %-s stream undelete %s --id %s", HINT_NAMESPACE(namespace_),
                    item->name, UUID_TEXT(&id)));
    remarks_add(all, RAILGUN__REMARK__KIND__CHANGED, span_of(item->name), buf_span(&text));
}

void remarks_add_secretless(struct buf *all, const char *namespace_, const Railgun__ListItem *item)
{
    LOCAL_BUF(text);
    buf_printf(&text, "push '%s' has no secret at this site, and will send nothing until you run ",
               item->group);
    buf_printf(&text, "`%s`",
               HINT("adminctl %-s push rotate %s %s --secret-file FILE", HINT_NAMESPACE(namespace_),
                    item->name, item->group));
    remarks_add(all, RAILGUN__REMARK__KIND__LEFT_BEHIND, span_of(item->name), buf_span(&text));
}

void remarks_add_repeats(struct buf *all, const Railgun__ListItem *item)
{
    LOCAL_BUF(text);
    if (!item->copied || (item->has_lag && item->lag == 0)) {
        return;
    }
    buf_printf(&text, "after a forced promotion, group '%s' may get messages again", item->group);
    if (item->has_lag) {
        buf_printf(&text, ": at most %" PRIu64 " of '%s'", item->lag, item->name);
    }
    remarks_add(all, RAILGUN__REMARK__KIND__REPEATS, span_of(item->name), buf_span(&text));
}

void remarks_each(struct span all, remark_visit_fn *visit, void *ud)
{
    struct hash64 *seen = hash64_new();
    VIEW_EACH (remark, remark, remarks_view(all).items) {
        struct span stream =
            REMARK_IS(remark, MISSING) ? remark.stream : mirror_topic(remark.stream);
        if (hash64_put(seen, hash_bytes(remark.text, hash_bytes(stream, 0)), seen) == NULL) {
            visit(ud, &remark, stream);
        }
    }
    hash64_destroy(&seen);
}

static void show_one(void *ud, const struct remark_view *remark, struct span stream)
{
    const ProtobufCEnumValue *kind = protobuf_c_enum_descriptor_get_value(
        &railgun__remark__kind__descriptor, (int) remark->kind);
    LOCAL_BUF(word);
    for (const char *at = kind != NULL ? kind->name : "unknown"; *at != '\0'; at++) {
        buf_append_byte(&word, (uint8_t) tolower((unsigned char) *at));
    }
    output_object(ud, NULL);
    output_text(ud, "stream", stream);
    output_text(ud, "kind", buf_span(&word));
    output_text(ud, "remark", remark->text);
    output_end(ud);
}

void remarks_show(struct output *out, struct span all)
{
    output_list(out, "remarks");
    remarks_each(all, show_one, out);
    output_end(out);
}
