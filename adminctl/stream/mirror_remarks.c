/* mirror_remarks: see the header. Changes nothing. */
#include "adminctl/stream/mirror_remarks.h"

#include <inttypes.h>

#include "common/base/hint.h"
#include "common/base/name.h"
#include "common/base/str.h"
#include "common/base/uuid.h"
#include "common/wire/mirror.h"

#include "adminctl/base/namespaces.h"
#include "adminctl/base/report.h"

void mirror_remarks_add(struct buf *all, uint32_t kind, struct span stream, struct span text)
{
    VIEW_WRITE(all, remarks,
               WITH_MESSAGE(items, remark, .kind = kind, .stream = stream, .text = text));
}

/* `stream` is for the remarks that name none. */
static void fetch(struct ctl *ctl, const struct list_item_view *item, struct span stream,
                  struct buf *all)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, answer);
    LOCAL_BUF(name);
    LOCAL_BUF(bytes);
    buf_append(&name, item->name);
    if (item->has_copy && copy_info_view(item->copy).remarks_sum == 0) {
        return;
    }
    if (!item->has_copy || ask_describe(ctl, buf_text(&name), NULL, NULL, &answer) != 0 ||
        answer->stream->copy == NULL) {
        buf_printf(&bytes, "'%s' has no leader, so what it lacks is not known", buf_text(&name));
        mirror_remarks_add(all, RAILGUN__REMARK__KIND__MISSING, span_of(""), buf_span(&bytes));
        return;
    }
    scan_pack(&bytes, &answer->stream->copy->base);
    struct copy_info_view copy = copy_info_view(buf_span(&bytes));
    struct span text = {0};
    VIEW_EACH (remark, remark, remarks_view(copy.remarks).items) {
        text = remark.has_text ? remark.text : text;
        if (!copy.has_fork || !REMARK_IS(remark, IN_USE)) { /* nobody looks any more */
            mirror_remarks_add(all, remark.kind, remark.has_stream ? remark.stream : stream, text);
        }
    }
}

void mirror_remarks_of_mirror(struct ctl *ctl, const struct list_item_view *item, struct buf *all)
{
    if (item->has_name) {
        fetch(ctl, item, span_of(""), all);
    }
}

/* With the ID, the command does no harm when it is repeated, or run at the other site. */
static void advise_deleting(struct buf *text, const struct ctl *ctl,
                            const struct list_item_view *item)
{
    struct uuid id = {{0}};
    (void) uuid_from_bytes(item->stream_id, &id); /* the server sends it */
    const char *name =
        STR_FORMAT(NAME_SIZE_MAX + 1, "%.*s", (int) item->name.size, item->name.data);
    buf_printf(text, "`%s`",
               HINT("adminctl %-s stream delete %s %-s --yes %s --id %s",
                    HINT_NAMESPACE(ctl->namespace_), name,
                    item->partitions > 1 && item->partition == 0 ? "--partition 0" : "", name,
                    UUID_TEXT(&id)));
}

/* Say what to do about a stream that no longer follows its source. */
static void advise(const struct ctl *ctl, const struct list_item_view *item, struct buf *all)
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
        advise_deleting(&text, ctl, item);
    } else if (copy.diverged) {
        buf_append_text(&text, "to get all that the source has now, run ");
        advise_deleting(&text, ctl, item);
    }
    if (item->copy_of.size != 0 && copy.diverged) {
        buf_append_text(
            &text, ". If the source has lost data, promote this copy with --accept-loss instead");
    }
    if (text.size != 0) {
        mirror_remarks_add(all, RAILGUN__REMARK__KIND__CHANGED, item->name, buf_span(&text));
    }
}

void mirror_remarks_of_copies(struct ctl *ctl, struct span copies, struct buf *all)
{
    uint64_t previous = 0;
    VIEW_EACH (list_item, item, list_ok_view(copies).items) {
        struct copy_info_view copy = copy_info_view(item.copy);
        uint64_t key = hash_bytes(mirror_topic(item.name), copy.remarks_sum);
        advise(ctl, &item, all);
        if ((!copy.orphaned || copy.has_fork) && key != previous) {
            fetch(ctl, &item, item.name, all);
            previous = key;
        }
    }
}

struct search {
    struct hash *copies; /* their names */
    struct buf *all;
    struct ctl *ctl;
};

static int take_group(void *ud, const Railgun__ListItem *item)
{
    const struct search *self = ud;
    LOCAL_BUF(text);
    if (!item->copied || (item->has_lag && item->lag == 0) ||
        hash_get(self->copies, span_of(item->name)) == NULL) {
        return 0;
    }
    buf_printf(&text, "after a forced promotion, group '%s' may get messages again", item->group);
    if (item->has_lag) {
        buf_printf(&text, ": at most %" PRIu64 " of '%s'", item->lag, item->name);
    }
    mirror_remarks_add(self->all, RAILGUN__REMARK__KIND__REPEATS, span_of(item->name),
                       buf_span(&text));
    return 0;
}

static int take_push(void *ud, const Railgun__ListItem *item)
{
    const struct search *self = ud;
    LOCAL_MESSAGE(Railgun__DescribeOk, answer);
    LOCAL_BUF(text);
    if (item->copied && hash_get(self->copies, span_of(item->name)) != NULL &&
        ask_describe(self->ctl, item->name, item->group, NULL, &answer) == 0 &&
        answer->group->push_secrets == 0) {
        buf_printf(&text,
                   "push '%s' has no secret at this site, and will send nothing until you run ",
                   item->group);
        buf_printf(&text, "`%s`",
                   HINT("adminctl %-s push rotate %s %s --secret-file FILE",
                        HINT_NAMESPACE(self->ctl->namespace_), item->name, item->group));
        mirror_remarks_add(self->all, RAILGUN__REMARK__KIND__LEFT_BEHIND, span_of(item->name),
                           buf_span(&text));
    }
    return 0;
}

static void remark_deleted(const struct search *self, const Railgun__ListItem *item)
{
    LOCAL_BUF(text);
    struct uuid id;
    /* A table of timers is undeleted with its stream. */
    if (item->timers_of == NULL && hash_get(self->copies, span_of(item->name)) != NULL &&
        uuid_from_bytes(bytes_of(item->stream_id), &id) == 0) {
        buf_printf(&text,
                   "%s. To get that back before %s, use --exclude, delete the new copy, and run ",
                   item->copy_of != NULL
                       ? "it is copied anew, in place of an earlier copy"
                       : "it replaces a deleted stream of this site, which may have later records",
                   TIME_TEXT(item->undelete_until_us));
        buf_printf(&text, "`%s`",
                   HINT("adminctl %-s stream undelete %s --id %s",
                        HINT_NAMESPACE(self->ctl->namespace_), item->name, UUID_TEXT(&id)));
        mirror_remarks_add(self->all, RAILGUN__REMARK__KIND__CHANGED, span_of(item->name),
                           buf_span(&text));
    }
}

int mirror_remarks_of_site(struct ctl *ctl, struct span copies, bool may_be_forced, struct buf *all)
{
    Railgun__List groups = {MESSAGE(list), .kind = RAILGUN__KIND__KIND_GROUP, WITH(counts, true)};
    Railgun__List of_pushes = {MESSAGE(list), .kind = RAILGUN__KIND__KIND_GROUP,
                               WITH(pushes, true)};
    Railgun__List of_deleted = {MESSAGE(list), WITH(kind, RAILGUN__KIND__KIND_STREAM),
                                WITH(deleted, true)};
    LOCAL_MESSAGE(Railgun__ListOk, answer);
    struct search self = {hash_new(), all, ctl};
    VIEW_EACH (list_item, item, list_ok_view(copies).items) {
        if (item.copy_of.size != 0) {
            (void) hash_put(self.copies, item.name, all); /* only a set */
        }
    }
    int result = copies.size != 0 ? ASK(ctl, &of_deleted, ctl->what, &answer) : 0;
    for (size_t i = 0; answer != NULL && i < answer->n_items; i++) {
        remark_deleted(&self, answer->items[i]);
    }
    if (result == 0 && copies.size != 0) {
        result = namespaces_walk(ctl, &of_pushes, ctl->what, take_push, &self);
    }
    if (result == 0 && may_be_forced) {
        result = namespaces_walk(ctl, &groups, ctl->what, take_group, &self);
    }
    hash_destroy(&self.copies);
    return result;
}

static void show(struct output *out, const struct remark_view *remark, struct span stream)
{
    char word[REPORT_WORD_SIZE];
    LOCAL_BUF(line);
    if (out != NULL) {
        output_object(out, NULL);
        output_text(out, "stream", stream);
        report_text(out, "kind",
                    report_word(&railgun__remark__kind__descriptor, (int) remark->kind, word));
        output_text(out, "remark", remark->text);
        output_end(out);
        return;
    }
    if (stream.size != 0) {
        buf_printf(&line, "stream '%.*s'%s: ", (int) stream.size, stream.data,
                   REMARK_IS(*remark, MISSING) ? " has no copy" : "");
    }
    buf_append(&line, remark->text);
    ctl_note("%s", buf_text(&line));
}

void mirror_remarks_show(struct output *out, struct span all)
{
    struct hash64 *shown = hash64_new();
    if (out != NULL) {
        output_list(out, "remarks");
    }
    VIEW_EACH (remark, remark, remarks_view(all).items) {
        struct span stream =
            REMARK_IS(remark, MISSING) ? remark.stream : mirror_topic(remark.stream);
        if (hash64_put(shown, hash_bytes(remark.text, hash_bytes(stream, 0)), shown) == NULL) {
            show(out, &remark, stream);
        }
    }
    if (out != NULL) {
        output_end(out);
    }
    hash64_destroy(&shown);
}
