/* census: counts the streams of this node, account by account and page by page. The node's own logd
 * gives the sums, so they need no other node and wake no stream. For details, JetStream asks the
 * leaders, several at a time. Must never count a stream that the caller may not see, nor leave its
 * session in another namespace. */
#include "frontd/nats/monitor/private.h"

#include <inttypes.h>

#include "common/access/users.h"
#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/base/str.h"
#include "common/gateways/jet_message.h"
#include "common/gateways/jet_version.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/catalog.view.h"
#include "common/wire/log.view.h"

#include "frontd/nats/jetstream/survey.h"
#include "frontd/rgp/handle.h"
#include "frontd/rgp/pass.h"
#include "frontd/stream/to_logd.h"

enum {
    PAGE_STREAMS = 1000,
    OPEN_MAX = 64,
    LOOK_MS = 10,
    SUBJECTS_MS = 500, /* for counting the subjects of all streams */
};

/* A stream, which its consumers follow. */
struct item {
    char *stream;
    char *group;             /* "": it is the stream */
    struct json_writer json; /* its members on the page; empty: it is left out */
};

struct census {
    struct web_call *call;
    struct census_wish wish;
    struct jet *jet;
    struct wheel_timer step;
    struct wheel_timer patience;
    uint64_t began_ms;
    struct buf own;        /* the namespace of the login */
    struct buf namespaces; /* with a space after each */
    struct span rest;      /* those that have not had their turn */
    struct census_sums sums;
    struct json_writer details;
    /* the current account: */
    struct census_sums before;
    struct json_writer streams; /* the items of its "stream_detail" */
    bool is_shown;
    bool has_more;
    struct buf after; /* the last stream so far */
    /* the current page: */
    struct buf names; /* of its streams, with a space after each */
    struct item *items;
    size_t count;
    size_t capacity;
    size_t asked;
    size_t answered;
};

static void go_on(struct census *self, uint64_t after_ms)
{
    loop_timer_ensure(self->call->frontd->loop, &self->step, after_ms);
}

static void give_up(struct wheel_timer *timer, void *ud)
{
    const struct census *self = ud;
    (void) timer;
    if (self->wish.patience_ms != 0) {
        self->wish.done(self->call, NULL, NULL);
    } else {
        web_fail(self->call, ERR_NO_QUORUM, "this node is starting, or its logd does not answer");
    }
}

void census_put_stats(struct json_writer *out, const struct census_sums *sums)
{
    json_put_number(out, "memory", sums->memory.used);
    json_put_number(out, "storage", sums->file.used);
    json_put_number(out, "reserved_memory", sums->memory.reserved);
    json_put_number(out, "reserved_storage", sums->file.reserved);
    json_put_number(out, "accounts", sums->accounts);
    json_put_number(out, "ha_assets", sums->replicated);
    JSON_OBJECT (out, "api") {
        json_put_number(out, "level", JET_API_LEVEL);
        json_put_number(out, "total", sums->requests);
        json_put_number(out, "errors", sums->errors);
    }
}

/* --- details --- */

static void item_describe(const struct census *self, struct item *item,
                          const struct jet_object *info)
{
    if (item->group[0] == '\0') {
        LOCAL_OBJECT(cluster);
        LOCAL_BUF(name);
        const char *own = STR_FORMAT(48, NATS_SERVER_PREFIX "%" PRIu64, self->call->frontd->node);
        (void) jet_answer_read(&cluster, jet_json(info, "cluster"));
        if (self->wish.only_led && cluster.count != 0 &&
            !span_is(jet_text(&cluster, "leader"), own)) {
            return;
        }
        jet_show_name(&name, span_of(item->stream), false);
        page_text(&item->json, "name", buf_span(&name));
        if (self->wish.raft_groups) {
            page_text(&item->json, "stream_raft_group", jet_text(&cluster, "raft_group"));
        }
    }
    for (const struct jet_field *field = info->members; field < info->members + info->count;
         field++) {
        if (!span_is(field->name, "type") &&
            (self->wish.configs || !span_is(field->name, "config"))) {
            jet_field_put(&item->json, field);
        }
    }
}

static void item_failed(struct census *self, struct span json)
{
    const struct frontd *frontd = self->call->frontd;
    LOCAL_OBJECT(error);
    if (jet_answer_read(&error, json) && jet_number(&error, "code") == 404) {
        return; /* it has just been deleted */
    }
    self->sums.unavailable++;
    if (self->asked < self->count &&
        loop_now_ms(frontd->loop) >= self->began_ms + frontd->settings->request_timeout_ms) {
        /* each of the others might take as long */
        web_fail(self->call, ERR_NO_QUORUM, "a stream has lost its leader");
    }
}

/* `to` is the index of an item. */
static bool host_send(struct gateway_client *client, struct span to,
                      const struct nats_message *message)
{
    struct census *self = web_call_of(client)->ud;
    uint64_t index = 0;
    LOCAL_OBJECT(info);
    if (message == NULL || str_to_u64(to, &index) != 0 || index >= self->asked) {
        return false;
    }
    if (jet_answer_read(&info, message->payload) && jet_json(&info, "error").size == 0) {
        item_describe(self, &self->items[index], &info);
    } else {
        item_failed(self, jet_json(&info, "error"));
    }
    self->answered++;
    go_on(self, 0);
    return true;
}

static bool host_is_bound(struct gateway_client *client, struct span subject, struct span queue)
{
    (void) client;
    (void) subject;
    (void) queue;
    return false;
}

static bool host_is_isolated(struct gateway_client *client)
{
    (void) client;
    return false;
}

static void item_add(struct census *self, struct span stream, struct span group)
{
    MEM_GROW(self->items, self->count, self->capacity, 64);
    self->items[self->count++] = (struct item){.stream = mem_text(stream.data, stream.size),
                                               .group = mem_text(group.data, group.size),
                                               .json.has_lines = true};
}

static void items_drop(struct census *self)
{
    for (size_t i = 0; i < self->count; i++) {
        mem_free(self->items[i].stream);
        mem_free(self->items[i].group);
        json_writer_release(&self->items[i].json);
    }
    self->count = self->asked = self->answered = 0;
}

static void items_put(struct census *self)
{
    struct json_writer *out = &self->streams;
    for (size_t i = 0; i < self->count;) {
        struct item *stream = &self->items[i++];
        LOCAL_PAGE(consumers);
        for (; i < self->count && self->items[i].group[0] != '\0'; i++) {
            if (json_written(&self->items[i].json).size != 0) {
                JSON_OBJECT (&consumers, NULL) {
                    json_put_part(&consumers, &self->items[i].json);
                }
            }
        }
        if (json_written(&stream->json).size != 0) {
            JSON_OBJECT (out, NULL) {
                json_put_part(out, &stream->json);
                if (json_written(&consumers).size != 0) {
                    JSON_ARRAY (out, "consumer_detail") {
                        json_put_part(out, &consumers);
                    }
                }
            }
        }
    }
}

/* --- sums --- */

static bool is_among(struct view_list replicas, uint64_t node)
{
    VIEW_EACH (catalog_replica, replica, replicas) {
        if (replica.node == node) {
            return true;
        }
    }
    return false;
}

static bool is_here(const struct catalog_stream *stream, uint64_t node)
{
    struct catalog_stream_view entry = catalog_stream_view(stream->message);
    return entry.placement.count != 0
               ? is_among(entry.placement, node) || is_among(entry.members, node)
               : stream->home == node || is_among(entry.founders, node);
}

static void stream_count(struct census *self, const struct catalog_stream *stream,
                         const struct list_item_view *counts)
{
    struct census_sums *sums = &self->sums;
    struct span none = span_of("");
    const struct to_logd *logd = self->call->frontd->logd;
    struct census_space *space = stream->claims_memory ? &sums->memory : &sums->file;
    sums->streams++;
    sums->consumers += stream->group_count;
    sums->replicated += stream->replicas > 1 ? 1 + stream->group_count : 0;
    sums->messages += counts->records;
    space->used += counts->bytes;
    space->reserved += stream->max_bytes;
    if (!self->is_shown || !self->wish.streams) {
        return;
    }
    if ((stream->replicas > 1 && to_logd_is_cut_off(logd)) ||
        (!reach_is_partial(to_logd_reach(logd)) && !to_logd_reaches(logd, stream))) {
        sums->unavailable++;
        return;
    }
    item_add(self, stream->name, none);
    const struct catalog_group *group = NULL;
    while (self->wish.consumers &&
           (group = catalog_next_group(self->call->frontd->catalog, stream->namespace_,
                                       stream->name, group != NULL ? group->name : none,
                                       stream->name, none)) != NULL) {
        item_add(self, stream->name, group->name);
    }
}

static void on_page(struct web_call *call, const struct gateway_answer *answer)
{
    struct census *self = call->ud;
    if (answer->type != BODY(LIST_OK)) {
        return;
    }
    struct span names = buf_span(&self->names);
    VIEW_EACH (list_item, item, list_ok_view(answer->body).items) {
        const struct catalog_stream *stream = session_stream(call->session, str_take(&names, ' '));
        if (stream != NULL) {
            stream_count(self, stream, &item);
        }
    }
    go_on(self, 0);
}

static void ask_for_page(struct census *self)
{
    struct session *session = self->call->session;
    const struct frontd *frontd = session->frontd;
    LOCAL_BUF(meta);
    buf_reset(&self->names);
    for (unsigned i = 0; i < PAGE_STREAMS; i++) {
        const struct catalog_stream *stream = catalog_next_stream(
            frontd->catalog, session->namespace_, buf_span(&self->after), span_of(""));
        if (stream == NULL) {
            self->has_more = false;
            break;
        }
        buf_set(&self->after, stream->name);
        if (is_here(stream, frontd->node) && !jet_survey_hides(self->jet, stream)) {
            buf_append(&self->names, stream->name);
            buf_append_byte(&self->names, ' ');
            VIEW_WRITE(
                &meta, log_counts,
                WITH_MESSAGE(items, log_count, WITH(log_group, stream->log_group), .own = true));
        }
    }
    VIEW_WRITE(&meta, log_counts, .unconfirmed = true);
    struct frame_view view = {.corr = ++web_gateway_of(self->call)->corr, .field = BODY(LIST)};
    struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_LOG_COUNTS, .meta = buf_span(&meta)};
    if (self->names.size == 0) {
        go_on(self, 0);
    } else if (pass_to_node(session, &view, (uint32_t) frontd->node, &out, BODY(LIST_OK),
                            "logd is not reachable") < 0) {
        give_up(NULL, self);
    }
}

/* --- accounts --- */

static void account_begin(struct census *self, struct span namespace_)
{
    const struct census_wish *wish = &self->wish;
    struct jet_api_counts api =
        jetstream_api_counts(nats_jetstream(self->call->frontd->nats), namespace_);
    LOCAL_BUF(name);
    buf_append(&name, namespace_);
    session_set_namespace(self->call->session, buf_text(&name));
    self->is_shown = wish->namespace_.size != 0 ? span_equal(wish->namespace_, namespace_)
                                                : page_range_has(wish->range, self->sums.accounts);
    self->before = self->sums;
    self->sums.accounts++;
    self->sums.requests += api.total;
    self->sums.errors += api.errors;
    self->has_more = true;
    buf_reset(&self->after);
}

static void account_end(struct census *self)
{
    const struct session *session = self->call->session;
    const Railgun__Quota *quota =
        users_quota(catalog_users(session->frontd->catalog), session->namespace_);
    struct census_sums sums = {
        .memory = {self->sums.memory.used - self->before.memory.used, UINT64_MAX},
        .file.used = self->sums.file.used - self->before.file.used,
        .requests = self->sums.requests - self->before.requests,
        .errors = self->sums.errors - self->before.errors,
        .file.reserved = quota != NULL && quota->bytes != 0 ? quota->bytes : UINT64_MAX,
    };
    struct json_writer *out = &self->details;
    JSON_OBJECT (out, NULL) {
        page_text(out, "name", page_account(session->namespace_));
        page_text(out, "id", page_account(session->namespace_));
        if (self->wish.streams) {
            JSON_ARRAY (out, "stream_detail") {
                json_put_part(out, &self->streams);
            }
        }
        census_put_stats(out, &sums);
    }
    json_writer_release(&self->streams);
    self->is_shown = false;
}

/* --- the order of the work --- */

static void step(struct wheel_timer *timer, void *ud)
{
    struct census *self = ud;
    (void) timer;
    if (self->answered < self->count) {
        for (size_t end = min_u64(self->count, self->answered + OPEN_MAX); self->asked < end;) {
            const char *reply = STR_FORMAT(24, "%zu", self->asked);
            const struct item *item = &self->items[self->asked++];
            jet_survey_ask(self->jet, span_of(item->stream), span_of(item->group), span_of(reply),
                           self->began_ms + SUBJECTS_MS);
        }
        return;
    }
    items_put(self);
    items_drop(self);
    if (!self->has_more && self->is_shown) {
        account_end(self);
    }
    if (!self->has_more && self->rest.size != 0) {
        account_begin(self, str_take(&self->rest, ' '));
    }
    if (!catalog_is_known(self->call->frontd->catalog)) {
        give_up(NULL, self);
    } else if (self->has_more) {
        ask_for_page(self);
    } else if (monitor_nodes_are_due(self->call->part)) {
        go_on(self, LOOK_MS);
    } else {
        self->wish.done(self->call, &self->sums, &self->details);
    }
}

static void on_error(struct web_call *call, const struct gateway_answer *answer)
{
    struct census *self = call->ud;
    if (answer->corr != 0) {
        give_up(NULL, self);
    } else {
        web_fail_with(call, answer->body);
    }
}

static void on_end(struct web_call *call)
{
    struct census *self = call->ud;
    jet_destroy(&self->jet);
    session_set_namespace(call->session, buf_text(&self->own));
    wheel_cancel(loop_wheel(call->frontd->loop), &self->step);
    wheel_cancel(loop_wheel(call->frontd->loop), &self->patience);
    items_drop(self);
    mem_free(self->items);
    buf_release(&self->own);
    buf_release(&self->namespaces);
    json_writer_release(&self->details);
    json_writer_release(&self->streams);
    buf_release(&self->after);
    buf_release(&self->names);
}

void census_begin(struct web_call *call, const struct census_wish *wish)
{
    static const struct web_events events = {
        .on_answer = on_page, .on_error = on_error, .on_end = on_end};
    static const struct jet_host host = {
        .send = host_send, .is_bound = host_is_bound, .is_isolated = host_is_isolated};
    struct census *self = web_use_state(call, &events, sizeof(*self));
    struct gateway_client *gateway = web_gateway_of(call);
    uint64_t corr = gateway->corr;
    self->call = call;
    self->wish = *wish;
    self->details.has_lines = self->streams.has_lines = true;
    self->began_ms = loop_now_ms(call->frontd->loop);
    self->jet = jet_new(nats_jetstream(call->frontd->nats), gateway, &host);
    gateway->corr = max_u64(gateway->corr, corr); /* earlier calls have used the lower ones */
    buf_append(&self->own, call->session->namespace_);
    size_t count = 0; /* only operators get other namespaces than their own */
    struct list_item_view *all = wish->only_nodes ? NULL : namespaces_find(call->session, &count);
    for (size_t i = 0; all != NULL && i < count; i++) {
        buf_append(&self->namespaces, all[i].name);
        buf_append_byte(&self->namespaces, ' ');
    }
    mem_free(all);
    self->rest = buf_span(&self->namespaces);
    wheel_timer_init(&self->step, step, self);
    wheel_timer_init(&self->patience, give_up, self);
    if (wish->patience_ms != 0) {
        loop_timer_start(call->frontd->loop, &self->patience, wish->patience_ms);
    }
    monitor_nodes_ask(call->part);
    go_on(self, 0);
}
