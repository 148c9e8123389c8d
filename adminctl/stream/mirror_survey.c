/* mirror_survey: see the header. Changes no stream. */
#include "adminctl/stream/mirror_survey.h"

#include <poll.h>
#include <stdio.h>

#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/base/name.h"
#include "common/base/str.h"
#include "common/base/text.h"
#include "common/gateways/amqp_vhost.h"
#include "common/wire/mirror_problem.h"

#include "adminctl/base/namespaces.h"
#include "adminctl/base/timers.h"
#include "adminctl/stream/unmatched.h"

enum { POLL_MS = 100, NOTE_MS = 5000, ASK_MS = 10000, TIMEOUT_MS = 60000 };

void survey_release(struct survey *self)
{
    key_filter_destroy(&self->filter);
    buf_release(&self->mirror);
    buf_release(&self->copies);
    buf_release(&self->orphans);
    buf_release(&self->closed);
    buf_release(&self->remarks);
    buf_release(&self->warning);
    hash64_destroy(&self->alive);
    hash64_destroy(&self->began);
}

char *mirror_stream(const struct ctl *ctl)
{
    static char name[2 * NAME_SIZE_MAX]; /* a name that is cut is still too long */
    (void) snprintf(name, sizeof(name), MIRROR_PREFIX "%s", ctl->arguments[0]);
    return name;
}

static bool is_named(const struct survey *self, struct span stream)
{
    for (struct span rest = key_filter_text(self->filter); rest.size != 0;) {
        if (span_equal(text_trim(str_take(&rest, ',')), mirror_topic(stream))) {
            return true;
        }
    }
    return false;
}

/* A partition is an orphan only with its topic, which is listed before it. A frozen stream was
 * promoted earlier: if the source has it, a remark says that it is missing. */
static void take_copy(struct survey *self, Railgun__ListItem item)
{
    struct span name = span_of(item.name);
    Railgun__CopyInfo surplus;
    bool is_orphan = item.copy != NULL && item.copy->orphaned;
    if (!is_orphan) {
        (void) hash64_put(self->alive, hash_bytes(name, 0), self); /* only a set */
    } else if (hash64_get(self->alive, hash_bytes(mirror_topic(name), 0)) != NULL) {
        surplus = *item.copy;
        remarks_mark_surplus(&surplus);
        is_orphan = false;
        item.copy = &surplus;
    }
    bool is_skipped = self->skips_orphans &&
                      (item.copy_of != NULL ? is_orphan : item.frozen != 0) &&
                      !is_named(self, mirror_chosen_as(name, span_or_empty(item.timers_of)));
    struct buf *list = is_skipped ? &self->orphans : &self->copies;
    size_t begin = pb_begin(list, LIST_OK__ITEMS);
    scan_pack(list, &item.base);
    pb_end(list, begin);
}

static void note_routes(struct survey *self, const Railgun__ListItem *listed, bool is_chosen)
{
    LOCAL_BUF(bytes);
    scan_pack(&bytes, &listed->base);
    struct list_item_view item = list_item_view(buf_span(&bytes));
    if (!amqp_vhost_has(&item)) {
        return;
    }
    self->has_routes |= is_chosen && item.copy_of.size != 0;
    if (!is_chosen && (span_is(item.copy_of, self->name) || item.frozen != 0)) {
        buf_set(&self->closed, item.encoded);
    }
}

static int take_item(void *ud, const Railgun__ListItem *item)
{
    struct survey *self = ud;
    size_t chosen_bytes = self->copies.size;
    const char *owner =
        item->copy_of == NULL && item->copy != NULL ? item->copy->mirror : item->copy_of;
    if (span_is(mirror_name(span_of(item->name)), self->name)) {
        scan_pack(&self->mirror, &item->base);
    } else if (owner != NULL && strcmp(owner, self->name) == 0 &&
               mirror_matches(self->filter, mirror_chosen_as(span_of(item->name),
                                                             span_or_empty(item->timers_of)))) {
        take_copy(self, *item);
    }
    note_routes(self, item, self->copies.size != chosen_bytes);
    return 0;
}

static void look_at_remarks(struct survey *self)
{
    struct list_item_view item = list_item_view(buf_span(&self->mirror));
    LOCAL_BUF(all);
    mirror_remarks_of_mirror(self->ctl, &item, &all);
    buf_reset(&self->remarks);
    VIEW_EACH (remark, remark, remarks_view(buf_span(&all)).items) {
        char room[NAME_SIZE_MAX];
        if (remark.stream.size == 0 || mirror_matches(self->filter, remark.stream) ||
            mirror_matches(self->filter, timers_chosen_as(self->ctl, remark.stream, room))) {
            pb_append_bytes(&self->remarks, REMARKS__ITEMS, remark.encoded);
        }
    }
}

int survey_look(struct ctl *ctl, struct survey *self)
{
    Railgun__List request = {MESSAGE(list), .kind = RAILGUN__KIND__KIND_STREAM, WITH(counts, true),
                             .prefix = mirror_stream(ctl)};
    self->ctl = ctl;
    self->name = ctl->arguments[0];
    buf_reset(&self->mirror);
    buf_reset(&self->copies);
    buf_reset(&self->orphans);
    buf_reset(&self->closed);
    self->has_routes = false;
    hash64_destroy(&self->alive);
    self->alive = hash64_new();
    int result = namespaces_walk(ctl, &request, ctl->what, take_item, self);
    request.prefix = NULL;
    look_at_remarks(self);
    result = result != 0 ? result : namespaces_walk(ctl, &request, ctl->what, take_item, self);
    return result == 0 && self->mirror.size == 0 && self->copies.size == 0
               ? ctl_fail_with(ERR_NOT_FOUND, "no such mirror", NULL, "cannot %s", ctl->what)
               : result;
}

bool survey_is_fresh(struct survey *self, const struct list_item_view *item, uint64_t time_us)
{
    uint64_t key = hash_bytes(item->stream_id, item->leader);
    self->began = self->began != NULL ? self->began : hash64_new();
    if (item->has_copy && hash64_get(self->began, key) == NULL) {
        uint64_t now_us = max_u64(copy_info_view(item->copy).now_us, time_us);
        (void) hash64_put(self->began, key, (void *) (uintptr_t) now_us); /* the key is new */
    }
    return time_us > (uintptr_t) hash64_get(self->began, key);
}

static void forget_first_look(struct survey *self, const struct list_item_view *item)
{
    if (self->began != NULL) {
        (void) hash64_remove(self->began, hash_bytes(item->stream_id, item->leader)); /* a number */
    }
}

/* Make the copiers list the source again. After a failure, the next survey repeats the request. */
static void ask_for_news(struct survey *self)
{
    struct list_item_view item = list_item_view(buf_span(&self->mirror));
    Railgun__Copy request = {MESSAGE(copy), .stream = mirror_stream(self->ctl), WITH(asks, true)};
    int result = ASK_QUIETLY(self->ctl, &request, NULL, NULL);
    if (result == 0 || result == ERR_DENIED) {
        self->asked_ms = ctl_now_ms();
        forget_first_look(self, &item);
    }
}

int survey_show_remarks(struct output *out, const struct survey *self, bool may_be_forced)
{
    LOCAL_BUF(all);
    struct span copies = buf_span(&self->copies);
    buf_append(&all, buf_span(&self->remarks));
    mirror_remarks_of_copies(self->ctl, buf_span(&self->orphans), &all);
    mirror_remarks_of_copies(self->ctl, copies, &all);
    int result = mirror_remarks_of_site(self->ctl, copies, may_be_forced, &all);
    if (out != NULL) {
        remarks_show(out, buf_span(&all));
    } else {
        mirror_remarks_print(buf_span(&all));
    }
    return result;
}

int survey_wait(struct ctl *ctl, struct survey *self, survey_check_fn *check, const char *remedy)
{
    uint64_t timeout_ms = self->timeout_ms != SURVEY_USUAL_TIMEOUT ? self->timeout_ms : TIMEOUT_MS;
    uint64_t began_ms = ctl_now_ms();
    for (uint64_t noted_ms = began_ms;; (void) poll(NULL, 0, POLL_MS)) {
        LOCAL_BUF(why);
        self->remedy = remedy;
        int result = survey_look(ctl, self);
        bool may_come = result == 0 && check(self, &why);
        if (why.size == 0) {
            return result;
        }
        if (self->timeout_ms == SURVEY_USUAL_TIMEOUT && self->copies_outcomes) {
            began_ms = ctl_now_ms(); /* there may be millions */
        }
        if (!may_come || ctl_now_ms() - began_ms >= timeout_ms) {
            return ctl_refuse(may_come ? ERR_TIMEOUT : ERR_IO, "cannot %s: %s\n%s", ctl->what,
                              buf_text(&why), self->remedy);
        }
        if (self->asked_ms == 0 ||
            (self->equal_looks == 0 && ctl_now_ms() - self->asked_ms >= ASK_MS)) {
            ask_for_news(self);
        }
        if (ctl_now_ms() - noted_ms >= NOTE_MS) {
            noted_ms = ctl_now_ms();
            ctl_note("waiting: %s", buf_text(&why));
        }
    }
}

bool survey_warn_unmatched(const struct survey *self, struct span matchers)
{
    LOCAL_BUF(names);
    VIEW_EACH (list_item, item, list_ok_view(buf_span(&self->copies)).items) {
        unmatched_add(&names, item.name);
    }
    VIEW_EACH (remark, remark, remarks_view(buf_span(&self->remarks)).items) {
        if (REMARK_IS(remark, MISSING)) {
            unmatched_add(&names, remark.stream);
        }
    }
    return unmatched_warn(matchers, buf_span(&names), "copy");
}

void survey_blame(struct buf *why, struct span stream, struct span reason)
{
    buf_reset(why);
    buf_printf(why, "stream '%.*s': ", (int) stream.size, stream.data);
    buf_append(why, reason);
}

bool survey_blame_missing(const struct survey *self, struct buf *why)
{
    VIEW_EACH (remark, remark, remarks_view(buf_span(&self->remarks)).items) {
        bool is_of_others = self->filter != NULL && !self->has_routes &&
                            span_begins_with(remark.text, span_of(AMQP_VHOST_LACKS));
        if (REMARK_IS(remark, MISSING) && !is_of_others) {
            buf_set(why, remark.text);
            if (remark.stream.size != 0) {
                survey_blame(why, remark.stream, remark.text);
                buf_append_text(
                    why, ". It has no copy. To go without it, use `mirror ensure --exclude`");
            }
            return true;
        }
    }
    return false;
}

void survey_check_listed(struct survey *self, struct buf *why)
{
    struct list_item_view item = list_item_view(buf_span(&self->mirror));
    struct copy_info_view report = copy_info_view(item.copy);
    if (why->size != 0) {
        self->equal_looks = 0;
        forget_first_look(self, &item);
    } else {
        self->equal_looks++; /* the first one has listed the mirror before the copies */
    }
    bool has_come = self->equal_looks >= 2 && survey_is_fresh(self, &item, report.state_us);
    bool is_listed = has_come && (survey_is_fresh(self, &item, report.complete_us) ||
                                  survey_is_fresh(self, &item, report.agreed_us));
    bool is_silent = report.now_us > report.state_us + UINT64_C(1000) * COPIER_RETRY_MS;
    bool is_of_stream = mirror_problem_is_of_stream(report.problem);
    if (report.problem.size != 0 && !is_listed && (!is_of_stream || report.agreed_us == 0)) {
        buf_set(why, report.problem);
    } else if (!survey_blame_missing(self, why) && (why->size == 0 ? !is_listed : is_silent)) {
        bool is_held = report.state_us >
                       max_u64(report.complete_us, report.agreed_us) + UINT64_C(1000) * NOTE_MS;
        buf_set(why, span_of(is_silent             ? NO_REPORT
                             : has_come && is_held ? MIRROR_LACKS_OUTCOMES
                                                   : "the source must be listed once more"));
    }
    buf_set(&self->warning, report.warning);
    self->copies_outcomes = has_come && !is_silent && span_is(buf_span(why), MIRROR_LACKS_OUTCOMES);
}
