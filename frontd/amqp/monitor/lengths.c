/* lengths: /api/queues. A call goes through the list of groups up to three times, one page in a
 * turn: to choose its queues, to count them, and to count them again for the rates. Must never
 * report an unknown count as 0, nor leave such a queue out: a scaler would stop its workers. */
#include "frontd/amqp/monitor/private.h"

#include "common/base/err.h"
#include "common/base/json_writer.h"
#include "common/base/minmax.h"
#include "common/base/str.h"
#include "common/gateways/amqp_names.h"
#include "common/wire/client.view.h"

#include "frontd/http/api/health.h"
#include "frontd/base/pattern.h"

enum { LIST_ITEMS = 1000, WRITTEN_ITEMS = 200, RATE_MS = 1000 };
enum { PAGE_DEFAULT = 100, PAGE_MAX = 500, FILTER_BYTES_MAX = 1024 };

struct sample {
    uint64_t at_ms;
    uint64_t published;
    uint64_t delivered;
};

struct row {
    size_t names_at; /* in `names`: the native name, then the client's */
    size_t native_size;
    size_t name_size;
    uint64_t rank; /* its place in the list of groups */
    uint64_t ready;
    uint64_t held;
    uint32_t consumers;
    bool is_gone;
    struct sample first;
    struct sample second;
};

struct lengths {
    enum { CHOOSING, COUNTING, RECOUNTING, WRITING } stage;
    struct wheel_timer timer;
    struct buf only;        /* the native name of the one wanted queue; empty: a list */
    struct pattern *filter; /* may be NULL */
    uint64_t page;          /* 0: all queues */
    uint64_t page_size;
    bool lacks_rates;
    struct buf after; /* for the next List */
    uint64_t listed;
    uint64_t total;
    uint64_t matched;
    struct buf names;
    struct buf rows; /* struct row, by native name */
    size_t next;     /* the first row that this stage has not done */
    size_t written;
};

static size_t row_count(const struct lengths *self)
{
    return self->rows.size / sizeof(struct row);
}

static struct row *row_at(const struct lengths *self, size_t index)
{
    return (struct row *) (void *) self->rows.data + index;
}

static struct span native_of(const struct lengths *self, const struct row *row)
{
    return span_make(self->names.data + row->names_at, row->native_size);
}

static void set_after(struct lengths *self, struct span stream, struct span group)
{
    buf_set(&self->after, stream);
    buf_append_byte(&self->after, '/');
    buf_append(&self->after, group);
}

static void refuse_request(struct web_call *call, const char *reason)
{
    caller_refuse(call, 400, "error", "bad_request", span_of(reason));
}

/* --- choosing --- */

static void consider(struct web_call *call, struct span native, uint64_t *work)
{
    struct lengths *self = call->ud;
    LOCAL_BUF(name);
    const struct catalog_stream *stream =
        catalog_find_stream(call->frontd->catalog, call->session->namespace_, native);
    struct stream_spec_view spec = stream_spec_view(stream != NULL ? stream->spec : span_of(""));
    if (!spec.queue || (self->only.size != 0 && !span_equal(native, buf_span(&self->only)))) {
        return;
    }
    self->total++;
    amqp_name_decode(&name, native, spec.gateway);
    if (self->filter != NULL && !pattern_accepts(self->filter, buf_span(&name), work)) {
        return;
    }
    if (self->matched++ / self->page_size + 1 == self->page || self->page == 0) {
        struct row row = {.names_at = self->names.size,
                          .native_size = native.size,
                          .name_size = name.size,
                          .rank = self->listed};
        buf_append(&self->rows, span_make(&row, sizeof(row)));
        buf_append(&self->names, native);
        buf_append(&self->names, buf_span(&name));
    }
}

static void choose(struct web_call *call, const struct list_ok_view *list)
{
    struct lengths *self = call->ud;
    uint64_t work = 0;
    VIEW_EACH (list_item, item, list->items) {
        if (span_is(item.group, AMQP_GROUP)) {
            consider(call, item.name, &work);
        }
        self->listed++;
        set_after(self, item.name, item.group);
    }
    if (work > PATTERN_WORK_MAX) {
        refuse_request(call, "name: the regular expression takes too long");
    } else if (!list->more || self->only.size != 0) {
        self->stage = row_count(self) != 0 ? COUNTING : WRITING;
    }
}

/* --- counting --- */

static void take_counts(struct web_call *call, struct row *row, const struct list_item_view *item)
{
    const struct lengths *self = call->ud;
    struct queue_counts_view counts = queue_counts_view(item->queue);
    if (!item->has_queue) {
        LOCAL_BUF(reason);
        buf_append_text(&reason, "no leader answers for the stream ");
        buf_append(&reason, item->name);
        caller_refuse(call, 503, "error", "unavailable", buf_span(&reason));
        return;
    }
    row->ready = counts.ready;
    row->held = counts.held;
    row->consumers = counts.consumers;
    row->second = (struct sample){loop_now_ms(call->frontd->loop), item->next_offset,
                                  item->done + counts.held + item->redelivered_total};
    if (self->stage == COUNTING || row->is_gone) {
        row->first = row->second;
    }
    row->is_gone = false;
}

/* A row that the list passes over has been deleted. */
static void count(struct web_call *call, const struct list_ok_view *list)
{
    struct lengths *self = call->ud;
    VIEW_EACH (list_item, item, list->items) {
        while (self->next < row_count(self) &&
               span_compare(native_of(self, row_at(self, self->next)), item.name) <= 0) {
            struct row *row = row_at(self, self->next++);
            if (span_equal(native_of(self, row), item.name) && span_is(item.group, AMQP_GROUP)) {
                take_counts(call, row, &item);
            } else {
                row->is_gone = true;
            }
        }
    }
    while (!list->more && self->next < row_count(self)) {
        row_at(self, self->next++)->is_gone = true;
    }
    if (self->next == row_count(self)) {
        self->stage = self->stage == COUNTING && !self->lacks_rates ? RECOUNTING : WRITING;
        self->next = 0;
    }
}

/* Counts are asked for only from the next row to the last one that fits into the page. */
static void ask(struct web_call *call)
{
    struct lengths *self = call->ud;
    uint64_t limit = self->only.size != 0 ? 1 : LIST_ITEMS;
    LOCAL_BUF(body);
    if (self->stage != CHOOSING) {
        const struct row *first = row_at(self, self->next);
        set_after(self, native_of(self, first), span_of(""));
        for (size_t i = self->next;
             i < row_count(self) && row_at(self, i)->rank < first->rank + LIST_ITEMS; i++) {
            limit = row_at(self, i)->rank - first->rank + 1;
        }
    }
    VIEW_WRITE(&body, list, WITH(kind, RAILGUN__KIND__KIND_GROUP), .prefix = span_of(AMQP_GROUP),
               .after = buf_span(&self->after), .limit = (uint32_t) limit,
               .counts = self->stage != CHOOSING);
    web_ask(call, 0, BODY(LIST), buf_span(&body));
}

/* --- writing --- */

static void put_rate(struct json_writer *out, const char *name, uint64_t from, uint64_t to,
                     uint64_t ms)
{
    double rate = to > from && ms != 0 ? (double) (to - from) * 1000 / (double) ms : 0;
    JSON_OBJECT (out, name) {
        json_put_value(out, "rate", span_of(STR_FORMAT(32, "%.1f", rate)));
    }
}

static void put_row(const struct web_call *call, const struct row *row, struct json_writer *out)
{
    const struct lengths *self = call->ud;
    uint64_t ms = row->second.at_ms - row->first.at_ms;
    JSON_OBJECT (out, NULL) {
        json_put_text(out, "name",
                      span_make(native_of(self, row).data + row->native_size, row->name_size));
        json_put_text(out, "vhost", caller_vhost(call));
        json_put_number(out, "consumers", row->consumers);
        json_put_number(out, "messages", row->ready + row->held);
        json_put_number(out, "messages_ready", row->ready);
        json_put_number(out, "messages_unacknowledged", row->held);
        if (!self->lacks_rates) {
            JSON_OBJECT (out, "message_stats") {
                put_rate(out, "publish_details", row->first.published, row->second.published, ms);
                put_rate(out, "deliver_get_details", row->first.delivered, row->second.delivered,
                         ms);
            }
        }
    }
}

static void put_rows(const struct web_call *call, size_t most, struct json_writer *out)
{
    struct lengths *self = call->ud;
    for (size_t end = min_u64(self->next + most, row_count(self)); self->next < end; self->next++) {
        if (!row_at(self, self->next)->is_gone) {
            put_row(call, row_at(self, self->next), out);
            self->written++;
        }
    }
}

static void write_one(struct web_call *call)
{
    LOCAL_JSON(out);
    put_rows(call, 1, &out);
    if (json_written(&out).size == 0) {
        caller_refuse(call, 404, "error", "Object Not Found", span_of("Not Found"));
    } else {
        web_respond(call, 200, WEB_JSON, json_written(&out));
    }
}

static void write_page(struct web_call *call)
{
    const struct lengths *self = call->ud;
    LOCAL_JSON(out);
    if (self->page > 1 && row_count(self) == 0) {
        refuse_request(call, "page_out_of_range");
        return;
    }
    JSON_OBJECT (&out, NULL) {
        JSON_ARRAY (&out, "items") {
            put_rows(call, PAGE_MAX, &out);
        }
        json_put_number(&out, "item_count", self->written);
        json_put_number(&out, "filtered_count", self->matched);
        json_put_number(&out, "total_count", self->total);
        json_put_number(&out, "page", self->page);
        json_put_number(&out, "page_size", self->page_size);
        json_put_number(&out, "page_count",
                        (self->matched + self->page_size - 1) / self->page_size);
    }
    web_respond(call, 200, WEB_JSON, json_written(&out));
}

static void write_list(struct web_call *call)
{
    struct lengths *self = call->ud;
    LOCAL_JSON(out);
    if (!web_has_begun(call)) {
        web_begin(call, WEB_JSON);
        web_write(call, span_of("["));
    }
    out.needs_comma = self->written != 0;
    put_rows(call, WRITTEN_ITEMS, &out);
    web_write(call, json_written(&out));
    if (self->next == row_count(self)) {
        web_write(call, span_of("]"));
        web_end(call);
    } else if (web_has_room(call)) {
        loop_timer_start(call->frontd->loop, &self->timer, 0);
    }
}

/* --- the call --- */

static void step(struct wheel_timer *timer, void *ud)
{
    struct web_call *call = ud;
    const struct lengths *self = call->ud;
    uint64_t now_ms = loop_now_ms(call->frontd->loop);
    uint64_t due_ms =
        self->stage == RECOUNTING ? row_at(self, self->next)->first.at_ms + RATE_MS : 0;
    const char *problem = self->stage == CHOOSING ? api_health_problem(call->frontd) : NULL;
    if (problem != NULL) { /* this node may not know all queues */
        caller_refuse(call, 503, "error", "unavailable", span_of(problem));
    } else if (now_ms < due_ms) {
        loop_timer_start(call->frontd->loop, timer, due_ms - now_ms);
    } else if (self->stage != WRITING) {
        ask(call);
    } else {
        (self->only.size != 0 ? write_one : self->page != 0 ? write_page : write_list)(call);
    }
}

/* As in RabbitMQ, it ignores case, and may match any part of a name. NULL if it is not valid. */
static struct pattern *filter_of(const char *text, bool is_regex)
{
    LOCAL_BUF(whole);
    if (strlen(text) > FILTER_BYTES_MAX) {
        return NULL;
    }
    buf_append_text(&whole, "(?is).*(?:");
    for (; *text != '\0'; text++) {
        buf_printf(&whole, is_regex ? "%c" : "\\x%02x", (unsigned char) *text);
    }
    buf_append_text(&whole, ").*");
    return pattern_new(buf_span(&whole));
}

static void read_params(struct web_call *call)
{
    struct lengths *self = call->ud;
    struct span queue = span_or_empty(web_param(call, "queue"));
    const char *name = web_param(call, "name");
    self->lacks_rates = span_is(span_or_empty(web_param(call, "disable_stats")), "true");
    self->page_size = PAGE_DEFAULT;
    if (queue.size != 0) {
        amqp_name_encode(&self->only, queue);
        set_after(self, buf_span(&self->only), span_of(""));
    }
    if (queue.size != 0 || web_param(call, "page") == NULL ||
        !web_param_number(call, "page", UINT32_MAX, &self->page) ||
        !web_param_number(call, "page_size", PAGE_MAX, &self->page_size)) {
        return;
    }
    if (self->page == 0 || self->page_size == 0) {
        refuse_request(call, "page and page_size must be 1 or more");
    } else if (name != NULL) {
        self->filter =
            filter_of(name, span_is(span_or_empty(web_param(call, "use_regex")), "true"));
        if (self->filter == NULL) {
            refuse_request(call, "name: it has over 1,024 bytes, a mistake or a back reference");
        }
    }
}

static void on_answer(struct web_call *call, const struct gateway_answer *answer)
{
    struct lengths *self = call->ud;
    if (answer->type == BODY(HELLO_OK)) {
        read_params(call);
    } else if (answer->type == BODY(LIST_OK)) {
        struct list_ok_view list = list_ok_view(answer->body);
        (self->stage == CHOOSING ? choose : count)(call, &list);
    } else {
        return;
    }
    loop_timer_start(call->frontd->loop, &self->timer, 0);
}

static void on_end(struct web_call *call)
{
    struct lengths *self = call->ud;
    wheel_cancel(loop_wheel(call->frontd->loop), &self->timer);
    pattern_destroy(&self->filter);
    buf_release(&self->only);
    buf_release(&self->after);
    buf_release(&self->names);
    buf_release(&self->rows);
}

void lengths_begin(struct web_call *call)
{
    static const struct web_events events = {
        .on_answer = on_answer, .on_room = write_list, .on_end = on_end};
    struct lengths *self = web_use_state(call, &events, sizeof(*self));
    wheel_timer_init(&self->timer, step, call);
    caller_log_in(call);
}
