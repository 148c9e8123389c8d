/* mirror_remarks: see the header. Goes through the lists of the namespace, page by page, and
 * describes the items that need it, one at a time. common/show/remarks.h makes the remarks. Must
 * never answer without a remark for a copy that it could not describe. */
#include "frontd/http/dashboard/mirror_remarks.h"

#include "common/base/err.h"
#include "common/show/copy.h"
#include "common/show/remarks.h"
#include "common/wire/mirror.h"
#include "common/wire/scan.h"
#include "common/wire/settings.h"

#include "frontd/http/api/change.h"

enum { STATUS_OK = 200, REMARKS_BYTES_MAX = 1 << 20 };

/* The stream that stands for a mirror is listed only for its prefix. */
enum stage { MIRROR, STREAMS, DELETED, PUSHES, GROUPS, DONE };

struct survey {
    struct span mirror;
    struct buf namespace_;
    uint64_t max_lag_ms;
    enum stage stage;
    Railgun__ListOk *page;
    size_t at;             /* the item that is next, or that is being described */
    struct hash64 *copies; /* a set: hashes of the names of the read-only copies */
    struct hash64 *alive;  /* the same for the copies that their source still has */
    uint64_t previous;     /* for remarks_add_advice */
    bool is_found;
    bool is_unwell; /* so a promotion may be forced */
    struct buf all;
};

static bool set_has(const struct hash64 *set, struct span name)
{
    return hash64_get(set, hash_bytes(name, 0)) != NULL;
}

static void set_add(struct hash64 *set, struct span name)
{
    (void) hash64_put(set, hash_bytes(name, 0), set); /* a set needs no value */
}

static bool is_the_mirror(const struct survey *self, const Railgun__ListItem *item)
{
    return span_equal(mirror_name(span_or_empty(item->name)), self->mirror);
}

static void add_reported(struct survey *self, const Railgun__ListItem *item,
                         const Railgun__StreamInfo *described)
{
    struct span name = span_or_empty(item->name);
    remarks_add_reported(&self->all, name, described,
                         is_the_mirror(self, item) ? span_of("") : name);
}

/* Take a listed stream. Returns whether it must be described. */
static bool take_stream(struct survey *self, Railgun__ListItem item)
{
    struct span name = span_or_empty(item.name);
    const char *owner =
        item.copy_of == NULL && item.copy != NULL ? item.copy->mirror : item.copy_of;
    bool is_mirror = is_the_mirror(self, &item);
    Railgun__CopyInfo surplus;
    LOCAL_BUF(bytes);
    if (!is_mirror && !span_equal(span_or_empty(owner), self->mirror)) {
        return false;
    }
    if (item.copy == NULL || !item.copy->orphaned) {
        set_add(self->alive, name);
    } else if (set_has(self->alive, mirror_topic(name))) {
        surplus = *item.copy;
        remarks_mark_surplus(&surplus);
        item.copy = &surplus;
    }
    if (item.copy_of != NULL) {
        set_add(self->copies, name);
    }
    scan_pack(&bytes, &item.base);
    struct list_item_view view = list_item_view(buf_span(&bytes));
    struct copy_info_view copy = copy_info_view(view.copy);
    self->is_found = true;
    self->is_unwell |= show_copy_problem(&copy).size != 0 || copy.lag_ms > self->max_lag_ms;
    bool matters = is_mirror || remarks_add_advice(&self->all, buf_text(&self->namespace_), &view,
                                                   &self->previous);
    if (matters && !view.has_copy) {
        add_reported(self, &item, NULL);
    }
    return matters && view.has_copy && remarks_need_description(&view);
}

/* Take an item of the present list. Returns whether it must be described. */
static bool take_item(struct survey *self, const Railgun__ListItem *item)
{
    if (self->stage <= STREAMS) {
        return take_stream(self, *item);
    }
    if (!set_has(self->copies, span_or_empty(item->name))) {
        return false;
    }
    if (self->stage == DELETED) {
        remarks_add_deleted(&self->all, buf_text(&self->namespace_), item);
    } else if (self->stage == GROUPS) {
        remarks_add_repeats(&self->all, item);
    }
    return self->stage == PUSHES && item->copied;
}

/* `last` is the last item of the previous page, or NULL. */
static void ask_for_page(struct web_call *call, const Railgun__ListItem *last)
{
    const struct survey *self = call->ud;
    LOCAL_BUF(after);
    LOCAL_BUF(body);
    if (last != NULL) {
        buf_printf(&after, "%s%s%s", or_empty(last->name), self->stage >= PUSHES ? "/" : "",
                   or_empty(last->group));
    }
    web_ask(call, 0, BODY(LIST),
            VIEW_WRITE(&body, list,
                       WITH(kind, self->stage >= PUSHES ? RAILGUN__KIND__KIND_GROUP
                                                        : RAILGUN__KIND__KIND_STREAM),
                       .after = buf_span(&after), .deleted = self->stage == DELETED,
                       .prefix = span_of(self->stage == MIRROR ? MIRROR_PREFIX : ""),
                       .counts = self->stage <= STREAMS || self->stage == GROUPS,
                       .pushes = self->stage == PUSHES));
}

static void respond(struct web_call *call)
{
    const struct survey *self = call->ud;
    if (!self->is_found) {
        web_fail(call, ERR_NOT_FOUND, "no such mirror");
        return;
    }
    struct output *out = output_new(OUTPUT_JSON);
    output_object(out, NULL);
    remarks_show(out, buf_span(&self->all));
    output_boolean(out, "more", self->all.size > REMARKS_BYTES_MAX);
    api_respond(call, STATUS_OK, out);
}

/* Take items until one must be described. At the end of the page, ask for the next page. */
static void go_on(struct web_call *call)
{
    struct survey *self = call->ud;
    const Railgun__ListOk *page = self->page;
    for (; self->at < page->n_items && self->all.size <= REMARKS_BYTES_MAX; self->at++) {
        const Railgun__ListItem *item = page->items[self->at];
        LOCAL_BUF(body);
        if (take_item(self, item)) {
            web_ask(call, 0, BODY(DESCRIBE),
                    VIEW_WRITE(&body, describe,
                               WITH(kind, self->stage == PUSHES ? RAILGUN__KIND__KIND_GROUP
                                                                : RAILGUN__KIND__KIND_STREAM),
                               .name = span_or_empty(item->name),
                               .group = span_or_empty(item->group)));
            return;
        }
    }
    bool has_more = page->more && page->n_items != 0 && self->stage != DELETED;
    self->stage += !has_more;
    if (self->stage == DONE || (self->stage == GROUPS && !self->is_unwell) ||
        self->all.size > REMARKS_BYTES_MAX) {
        respond(call);
    } else {
        ask_for_page(call, has_more ? page->items[page->n_items - 1] : NULL);
    }
}

/* `ok` is NULL after an error. */
static void take_description(struct web_call *call, const Railgun__DescribeOk *ok)
{
    struct survey *self = call->ud;
    const Railgun__ListItem *item = self->page->items[self->at++];
    if (self->stage <= STREAMS) {
        add_reported(self, item, ok != NULL ? ok->stream : NULL);
    } else if (ok != NULL && ok->group != NULL && ok->group->push_secrets == 0) {
        remarks_add_secretless(&self->all, buf_text(&self->namespace_), item);
    }
    go_on(call);
}

static void on_answer(struct web_call *call, const struct gateway_answer *answer)
{
    struct survey *self = call->ud;
    LOCAL_MESSAGE(Railgun__DescribeOk, ok);
    if (answer->type == BODY(LIST_OK)) {
        SCAN_FREE(&self->page);
        self->at = 0;
        if (api_is_unpacked(call, SCAN_UNPACK(answer->body, railgun__list_ok, &self->page))) {
            go_on(call);
        }
    } else if (answer->type == BODY(DESCRIBE_OK) &&
               api_is_unpacked(call, SCAN_UNPACK(answer->body, railgun__describe_ok, &ok))) {
        take_description(call, ok);
    }
}

static void on_error(struct web_call *call, const struct gateway_answer *answer)
{
    const struct survey *self = call->ud;
    if (answer->corr != 0 && self->page != NULL && self->at < self->page->n_items) {
        take_description(call, NULL);
    } else {
        web_fail_with(call, answer->body);
    }
}

static void on_end(struct web_call *call)
{
    struct survey *self = call->ud;
    SCAN_FREE(&self->page);
    hash64_destroy(&self->copies);
    hash64_destroy(&self->alive);
    buf_release(&self->namespace_);
    buf_release(&self->all);
}

void get_mirror_remarks(struct web_call *call)
{
    static const struct web_events events = {
        .on_answer = on_answer, .on_error = on_error, .on_end = on_end};
    struct survey *self = web_use_state(call, &events, sizeof(*self));
    LOCAL_BUF(name);
    buf_printf(&name, MIRROR_PREFIX "%s", web_param(call, "mirror"));
    const struct catalog_stream *own = session_stream(call->session, buf_span(&name));
    *self = (struct survey){
        .mirror = span_of(web_param(call, "mirror")),
        .max_lag_ms = own != NULL ? mirror_spec_view(stream_spec_view(own->spec).mirror).max_lag_ms
                                  : SPEC_STREAM_MIRROR_MAX_LAG_DEFAULT,
        .copies = hash64_new(),
        .alive = hash64_new(),
    };
    buf_append(&self->namespace_, call->session->namespace_);
    ask_for_page(call, NULL);
}
