/* listing: answers with the items of a source. It goes through the vhosts, and applies the
 * parameters that all of RabbitMQ's lists have. A long list is sent while it is made, so only a
 * sorted list is kept as a whole. */
#include "frontd/amqp/monitor/private.h"

#include <stdlib.h>

#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/base/str.h"

#include "frontd/base/pattern.h"

enum { PAGE_DEFAULT = 100, PAGE_MAX = 500, FILTER_BYTES_MAX = 1024 };
enum {
    WHOLE_BYTES_MAX =
        4 << 20, /* a shorter answer is sent at its end, so it can still be an error */
    SORTED_BYTES_MAX = 32 << 20,
};

/* One array of the answer. */
struct section {
    const char *name; /* only in definitions */
    manage_source_fn *source;
    bool is_of_vhosts;
    const char *columns;
};

struct row {
    json_t *key; /* may be NULL */
    size_t place;
    char *text;
};

struct listing {
    const struct section *section;
    struct section only_section;
    bool is_one;
    struct buf namespaces; /* lines */
    struct span unread;    /* those of them that the section has yet to enter */

    struct pattern *filter; /* may be NULL */
    uint64_t filter_work;
    uint64_t page; /* 0: all items */
    uint64_t page_size;
    struct span sort;
    bool is_reversed;

    uint64_t total;
    uint64_t matched;
    uint64_t written;
    struct row *rows; /* only with `sort` or `is_reversed` */
    size_t row_count;
    size_t row_capacity;
    size_t row_bytes;
    struct buf out;
};

/* --- items --- */

static bool is_sorted(const struct listing *self)
{
    return self->sort.size != 0 || self->is_reversed;
}

static bool is_on_page(const struct listing *self, uint64_t place)
{
    return self->page == 0 || place / self->page_size + 1 == self->page;
}

static struct span columns_of(const struct manage_call *call)
{
    const char *fixed = call->listing->section->columns;
    return fixed != NULL ? span_of(fixed) : manage_param(call, "columns");
}

bool listing_needs(const struct manage_call *call, const char *text)
{
    struct span columns = columns_of(call);
    return columns.size == 0 || strstr((const char *) columns.data, text) != NULL ||
           strstr(or_empty(web_param(call->web, "sort")), text) != NULL;
}

bool listing_wants(struct manage_call *call, struct span name)
{
    struct listing *self = call->listing;
    struct span only = manage_param(call, "NAME");
    if (self->is_one) {
        return self->written == 0 && (only.data == NULL || span_equal(name, only));
    }
    self->total++;
    if (self->filter != NULL && !pattern_accepts(self->filter, name, &self->filter_work)) {
        return false;
    }
    return is_on_page(self, self->matched++) || is_sorted(self);
}

/* Numbers come before texts. */
static int compare_rows(const void *left, const void *right, void *ud)
{
    const struct listing *self = ud;
    const struct row *a = self->is_reversed ? right : left;
    const struct row *b = self->is_reversed ? left : right;
    double numbers[] = {json_number_value(a->key) + json_is_true(a->key),
                        json_number_value(b->key) + json_is_true(b->key)};
    int order = strcmp(or_empty(json_string_value(a->key)), or_empty(json_string_value(b->key)));
    order = order != 0 ? order : (numbers[0] > numbers[1]) - (numbers[0] < numbers[1]);
    return order != 0 ? order : (a->place > b->place) - (a->place < b->place);
}

static void keep_rows(struct listing *self, size_t count)
{
    while (self->row_count > count) {
        struct row *row = &self->rows[--self->row_count];
        self->row_bytes -= strlen(row->text);
        json_decref(row->key);
        mem_free(row->text);
    }
}

/* Sort the rows, and drop those after the page. */
static void sort_rows(struct listing *self)
{
    if (self->row_count != 0) {
        qsort_r(self->rows, self->row_count, sizeof(self->rows[0]), compare_rows, self);
    }
    keep_rows(self, self->page != 0 ? self->page * self->page_size : SIZE_MAX);
}

static void write_item(struct listing *self, struct span text)
{
    buf_append_text(&self->out, self->written++ != 0 ? "," : "");
    buf_append(&self->out, text);
}

void listing_add(struct manage_call *call, json_t *item)
{
    struct listing *self = call->listing;
    LOCAL_BUF(text);
    json_t *key = self->sort.size != 0 ? json_incref(value_find(item, self->sort)) : NULL;
    if (call->is_export && web_param(call->web, "VHOST") != NULL) {
        (void) json_object_del(item, "vhost"); /* so that any vhost can import the item */
    }
    value_write(&text, columns_of(call).size != 0 ? value_pick(item, columns_of(call)) : item);
    if (!is_sorted(self)) {
        write_item(self, buf_span(&text));
        return;
    }
    MEM_GROW(self->rows, self->row_count, self->row_capacity, 64);
    self->rows[self->row_count++] = (struct row){key, self->written++, mem_strdup(buf_text(&text))};
    self->row_bytes += text.size;
    if (self->page != 0 && self->row_count >= 2 * self->page * self->page_size) {
        sort_rows(self);
    }
}

/* --- the answer --- */

static void write_rows(struct listing *self)
{
    sort_rows(self);
    self->written = 0;
    for (size_t i = 0; i < self->row_count; i++) {
        if (is_on_page(self, i)) {
            write_item(self, span_of(self->rows[i].text));
        }
    }
    keep_rows(self, 0);
}

static void finish(struct manage_call *call)
{
    struct listing *self = call->listing;
    uint64_t pages = (self->matched + self->page_size - 1) / self->page_size;
    if (self->is_one && self->written == 0) {
        manage_refuse_missing(call);
        return;
    }
    if (self->page > max_u64(pages, 1)) {
        manage_refuse(call, 400, "page_out_of_range");
        return;
    }
    if (is_sorted(self)) {
        write_rows(self);
    }
    buf_append_text(&self->out, self->is_one ? "" : call->is_export ? "]}" : "]");
    if (self->page != 0) {
        buf_printf(&self->out,
                   ",\"item_count\":%" PRIu64 ",\"filtered_count\":%" PRIu64
                   ",\"total_count\":%" PRIu64 ",\"page\":%" PRIu64 ",\"page_size\":%" PRIu64
                   ",\"page_count\":%" PRIu64 "}",
                   self->written, self->matched, self->total, self->page, self->page_size, pages);
    }
    if (web_has_begun(call->web)) {
        web_write(call->web, buf_span(&self->out));
        web_end(call->web);
    } else {
        manage_respond_text(call, 200, buf_span(&self->out));
    }
}

/* --- the walk --- */

static manage_step_fn read_source;

static void empty_cursor(struct manage_cursor *cursor)
{
    buf_release(&cursor->after);
    buf_release(&cursor->lines);
    buf_release(&cursor->chosen);
    json_decref(cursor->item);
    *cursor = (struct manage_cursor){0};
}

static void begin_section(struct manage_call *call, const struct section *section)
{
    struct listing *self = call->listing;
    self->section = section;
    self->unread = section->is_of_vhosts ? buf_span(&self->namespaces) : span_of("");
    self->written = 0;
    if (section->name != NULL) {
        buf_printf(&self->out, "],\"%s\":[", section->name);
    }
    if (self->unread.size == 0 || vhosts_enter(call, str_take(&self->unread, '\n'))) {
        manage_then(call, read_source);
    }
}

static void end_source(struct manage_call *call)
{
    struct listing *self = call->listing;
    empty_cursor(&call->cursor);
    if (self->unread.size != 0) {
        if (vhosts_enter(call, str_take(&self->unread, '\n'))) {
            manage_then(call, read_source);
        }
    } else if (call->is_export && self->section[1].source != NULL) {
        begin_section(call, self->section + 1);
    } else {
        finish(call);
    }
}

static void read_source(struct manage_call *call)
{
    struct listing *self = call->listing;
    if (self->filter_work > PATTERN_WORK_MAX) {
        manage_refuse(call, 400, "name: the regular expression takes too long");
        return;
    }
    if (self->row_bytes > SORTED_BYTES_MAX) {
        manage_refuse(call, 400, "the list is too long to be sorted: give `page` or `columns`");
        return;
    }
    if (self->out.size > WHOLE_BYTES_MAX || web_has_begun(call->web)) {
        web_begin(call->web, WEB_JSON);
        web_write(call->web, buf_span(&self->out));
        buf_reset(&self->out);
        if (!web_has_room(call->web)) {
            call->next = read_source; /* it follows on_room */
            return;
        }
    }
    self->filter_work = 0;
    bool is_done = self->section->source(call);
    manage_then(call, is_done && self->filter_work <= PATTERN_WORK_MAX ? end_source : read_source);
}

/* --- the beginning --- */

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

/* Returns false if the call was refused. */
static bool read_params(struct manage_call *call)
{
    struct listing *self = call->listing;
    struct span page = manage_param(call, "page");
    struct span size = manage_param(call, "page_size");
    const char *name = web_param(call->web, "name");
    self->sort = manage_param(call, "sort");
    self->is_reversed = span_is(manage_param(call, "sort_reverse"), "true");
    if (page.data == NULL) {
        return true;
    }
    if (str_to_u64(page, &self->page) != 0 || self->page == 0 || self->page > UINT32_MAX ||
        (size.data != NULL && str_to_u64(size, &self->page_size) != 0) || self->page_size == 0 ||
        self->page_size > PAGE_MAX) {
        manage_refuse(call, 400, "page must be 1 or more, and page_size from 1 to 500");
        return false;
    }
    if (name != NULL) {
        self->filter = filter_of(name, span_is(manage_param(call, "use_regex"), "true"));
    }
    if (name != NULL && self->filter == NULL) {
        manage_refuse(call, 400, "name: it has over 1,024 bytes, a mistake or a back reference");
        return false;
    }
    return true;
}

static struct listing *listing_new(struct manage_call *call, bool is_of_vhosts)
{
    struct listing *self = call->listing = MEM_NEW(struct listing);
    self->page_size = PAGE_DEFAULT;
    self->only_section = (struct section){NULL, call->route->source, is_of_vhosts, NULL};
    if (is_of_vhosts && web_param(call->web, "VHOST") == NULL) {
        vhosts_put_all(call, &self->namespaces);
    }
    return self;
}

static void begin_list(struct manage_call *call, bool is_of_vhosts)
{
    struct listing *self = listing_new(call, is_of_vhosts);
    if (read_params(call)) {
        buf_append_text(&self->out, self->page != 0 ? "{\"items\":[" : "[");
        begin_section(call, &self->only_section);
    }
}

void listing_of_vhosts(struct manage_call *call)
{
    begin_list(call, true);
}

void listing_of_cluster(struct manage_call *call)
{
    begin_list(call, false);
}

void listing_of_one(struct manage_call *call)
{
    struct listing *self = listing_new(call, false);
    self->is_one = true;
    begin_section(call, &self->only_section);
}

void listing_of_definitions(struct manage_call *call)
{
    enum { OF_USERS = 2, OF_CLUSTER = 3 }; /* how many sections a caller may lack */
    static const struct section sections[] = {
        {"users", users_source, false, "name,password_hash,hashing_algorithm,tags"},
        {"permissions", permissions_source, false, "user,vhost,configure,write,read"},
        {"vhosts", vhosts_source, true, "name,default_queue_type,metadata"},
        {"policies", policies_source, true, "vhost,name,pattern,apply-to,definition,priority"},
        {"parameters", operator_policies_source, true, "vhost,name,component,value"},
        {"queues", queues_source, true, "name,vhost,type,durable,auto_delete,arguments"},
        {"exchanges", exchanges_source, true,
         "name,vhost,type,durable,auto_delete,internal,arguments"},
        {"bindings", bindings_source, true,
         "source,vhost,destination,destination_type,routing_key,arguments"},
        {0},
    };
    struct listing *self = listing_new(call, true);
    size_t first = web_param(call->web, "VHOST") != NULL ? OF_CLUSTER
                   : manage_has(call, ACCESS_ROOT)       ? 0
                                                         : OF_USERS;
    call->is_export = true;
    buf_append_text(&self->out, "{" AMQP_EXPORT_HEAD ",\"global_parameters\":[");
    if (first == OF_USERS) {
        buf_append_text(&self->out, "],\"users\":[],\"permissions\":[");
    }
    begin_section(call, &sections[first]);
}

void listing_destroy(struct manage_call *call)
{
    struct listing *self = call->listing;
    empty_cursor(&call->cursor);
    if (self == NULL) {
        return;
    }
    keep_rows(self, 0);
    mem_free(self->rows);
    pattern_destroy(&self->filter);
    buf_release(&self->namespaces);
    buf_release(&self->out);
    MEM_FREE(call->listing);
}
