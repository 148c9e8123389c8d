/* mirror_remarks: see the header. Changes nothing. */
#include "adminctl/stream/mirror_remarks.h"

#include "common/base/hash.h"

#include "adminctl/base/namespaces.h"

/* `stream` is for the remarks that name none. */
static void fetch(struct ctl *ctl, const struct list_item_view *item, struct span stream,
                  struct buf *all)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, answer);
    LOCAL_BUF(name);
    buf_append(&name, item->name);
    if (remarks_need_description(item)) {
        bool is_known =
            item->has_copy && ask_describe(ctl, buf_text(&name), NULL, NULL, &answer) == 0;
        remarks_add_reported(all, item->name, is_known ? answer->stream : NULL, stream);
    }
}

void mirror_remarks_of_mirror(struct ctl *ctl, const struct list_item_view *item, struct buf *all)
{
    if (item->has_name) {
        fetch(ctl, item, span_of(""), all);
    }
}

void mirror_remarks_of_copies(struct ctl *ctl, struct span copies, struct buf *all)
{
    uint64_t previous = 0;
    VIEW_EACH (list_item, item, list_ok_view(copies).items) {
        if (remarks_add_advice(all, ctl->namespace_, &item, &previous)) {
            fetch(ctl, &item, item.name, all);
        }
    }
}

struct search {
    struct hash *copies; /* their names */
    struct buf *all;
    struct ctl *ctl;
};

static bool is_of_copy(const struct search *self, const Railgun__ListItem *item)
{
    return hash_get(self->copies, span_of(item->name)) != NULL;
}

static int take_group(void *ud, const Railgun__ListItem *item)
{
    const struct search *self = ud;
    if (is_of_copy(self, item)) {
        remarks_add_repeats(self->all, item);
    }
    return 0;
}

static int take_push(void *ud, const Railgun__ListItem *item)
{
    const struct search *self = ud;
    LOCAL_MESSAGE(Railgun__DescribeOk, answer);
    if (item->copied && is_of_copy(self, item) &&
        ask_describe(self->ctl, item->name, item->group, NULL, &answer) == 0 &&
        answer->group->push_secrets == 0) {
        remarks_add_secretless(self->all, self->ctl->namespace_, item);
    }
    return 0;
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
        if (is_of_copy(&self, answer->items[i])) {
            remarks_add_deleted(all, ctl->namespace_, answer->items[i]);
        }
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

static void print_note(void *ud, const struct remark_view *remark, struct span stream)
{
    (void) ud;
    LOCAL_BUF(line);
    if (stream.size != 0) {
        buf_printf(&line, "stream '%.*s'%s: ", (int) stream.size, stream.data,
                   REMARK_IS(*remark, MISSING) ? " has no copy" : "");
    }
    buf_append(&line, remark->text);
    ctl_note("%s", buf_text(&line));
}

void mirror_remarks_print(struct span all)
{
    remarks_each(all, print_note, NULL);
}
