/* output: collects a tree of objects, lists and fields, then prints it as JSON or as tables. Copies
 * all text that it gets. */
#include "common/show/output.h"

#include <inttypes.h>
#include <stdalign.h>
#include <stdio.h>
#include <time.h>

#include "common/base/json.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/base/str.h"
#include "common/show/output_tree.h"
#include "common/show/words.h"

enum { COLUMNS_MAX = 24, CELL_MAX = 512, BLOCK_BYTES = 16 << 10 };

/* A long list has millions of small nodes and texts, and all of them end together. */
struct output_block {
    struct output_block *older;
    size_t used;
    size_t size;
    alignas(struct node) uint8_t bytes[];
};

struct output *output_new(enum output_format format)
{
    struct output *self = MEM_NEW(struct output);
    self->format = format;
    return self;
}

bool output_is_json(const struct output *self)
{
    return self->format == OUTPUT_JSON;
}

/* Returns zeroed memory that ends with the output. */
static void *allocate(struct output *self, size_t size)
{
    size += -size % alignof(struct node);
    struct output_block *block = self->newest;
    if (block == NULL || block->size - block->used < size) {
        size_t room = max_u64(size, BLOCK_BYTES);
        block = mem_new(sizeof(*block) + room);
        block->older = self->newest;
        block->size = room;
        self->newest = block;
    }
    block->used += size;
    return block->bytes + block->used - size;
}

struct span output_keep(struct output *self, struct span text)
{
    if (text.size == 0) {
        return span_of("");
    }
    return span_make(memcpy(allocate(self, text.size + 1), text.data, text.size), text.size);
}

static struct node *add(struct output *self, enum node_type type, const char *name)
{
    struct node *node = allocate(self, sizeof(*node));
    node->type = type;
    node->name = name != NULL ? (const char *) output_keep(self, span_of(name)).data : NULL;
    node->text = node->human = span_of("");
    node->parent = self->open;
    if (self->open == NULL) {
        self->root = node;
    } else {
        if (self->open->last != NULL) {
            self->open->last->next = node;
        } else {
            self->open->first = node;
        }
        self->open->last = node;
        self->open->children++;
    }
    return node;
}

void output_object(struct output *self, const char *name)
{
    self->open = add(self, NODE_OBJECT, name);
}

void output_list(struct output *self, const char *name)
{
    self->open = add(self, NODE_LIST, name);
}

void output_end(struct output *self)
{
    self->open = self->open->parent;
}

void output_text(struct output *self, const char *name, struct span text)
{
    struct node *node = add(self, NODE_TEXT, name);
    node->text = output_keep(self, text);
}

void output_text_as(struct output *self, const char *name, struct span text, const char *human)
{
    output_text(self, name, text);
    self->open->last->human = output_keep(self, span_of(human));
}

void output_number(struct output *self, const char *name, uint64_t value)
{
    struct node *node = add(self, NODE_RAW, name);
    buf_reset(&self->digits);
    json_unsigned(&self->digits, value);
    node->text = output_keep(self, buf_span(&self->digits));
}

void output_number_as(struct output *self, const char *name, uint64_t value, const char *human)
{
    output_number(self, name, value);
    self->open->last->human = output_keep(self, span_of(human));
}

void output_json_text(struct output *self, const char *name, struct span text)
{
    if (self->format == OUTPUT_JSON) {
        output_text(self, name, text);
    }
}

void output_boolean(struct output *self, const char *name, bool value)
{
    if (self->format == OUTPUT_JSON) {
        add(self, NODE_RAW, name)->text = span_of(value ? "true" : "false");
    }
}

void output_flag(struct output *self, const char *name, bool value)
{
    const char *flag = STR_FORMAT(64, "is_%s", name);
    output_text(self, name, span_of(value ? "yes" : "no"));
    output_boolean(self, flag, value);
}

void output_unknown(struct output *self, const char *name)
{
    struct node *node = add(self, NODE_RAW, name);
    node->text = span_of("null");
    node->human = span_of("-");
}

void output_real(struct output *self, const char *name, double value, unsigned decimals)
{
    struct node *node = add(self, NODE_RAW, name);
    buf_reset(&self->digits);
    buf_printf(&self->digits, "%.*f", (int) decimals, value);
    node->text = output_keep(self, buf_span(&self->digits));
}

/* --- JSON --- */

static void json_node(struct buf *out, const struct node *node, unsigned depth)
{
    if (node->type == NODE_TEXT) {
        json_quoted(out, node->text);
        return;
    }
    if (node->type == NODE_RAW) {
        buf_append(out, node->text);
        return;
    }
    bool is_list = node->type == NODE_LIST;
    buf_append_byte(out, is_list ? '[' : '{');
    for (const struct node *child = node->first; child != NULL; child = child->next) {
        /* Print each element of an outer list on its own line, so that grep works. */
        buf_append_text(out, is_list && depth < 2 ? "\n  " : child == node->first ? "" : " ");
        if (!is_list) {
            json_quoted(out, span_or_empty(child->name));
            buf_append_text(out, ": ");
        }
        json_node(out, child, depth + 1);
        if (child->next != NULL) {
            buf_append_byte(out, ',');
        }
    }
    if (is_list && depth < 2 && node->first != NULL) {
        buf_append_byte(out, '\n');
    }
    buf_append_byte(out, is_list ? ']' : '}');
}

/* --- tables --- */

static const char *cell(const struct node *node, char out[CELL_MAX])
{
    struct span text = node->human.size > 0 ? node->human : node->text;
    size_t used = 0;
    if (node->type == NODE_OBJECT || node->type == NODE_LIST) {
        return str_format(out, CELL_MAX, "%zu", node->children);
    }
    while (used < text.size && used < CELL_MAX - 8 && text.data[used] >= ' ' &&
           text.data[used] <= '~') { /* most cells have only such characters */
        out[used] = (char) text.data[used];
        used++;
    }
    text = span_after(text, used);
    while (text.size > 0 && used < CELL_MAX - 8) {
        size_t size = words_plain_size(text);
        if (size == 0) {
            used += (size_t) snprintf(out + used, CELL_MAX - used, "\\x%02x", text.data[0]);
            size = 1;
        } else {
            memcpy(out + used, text.data, size);
            used += size;
        }
        text = span_make(text.data + size, text.size - size);
    }
    out[used] = 0;
    return out;
}

/* The width on the screen: continuation bytes of UTF-8 take no column. */
static size_t cell_width(const char *text)
{
    size_t width = 0;
    for (; *text != 0; text++) {
        width += ((uint8_t) *text & 0xc0) != 0x80;
    }
    return width;
}

static void append_spaces(struct buf *out, size_t count)
{
    memset(buf_reserve(out, count), ' ', count);
    buf_advance(out, count);
}

static void table_cell(struct buf *out, const char *text, size_t width, bool right, bool is_last)
{
    size_t own = cell_width(text);
    size_t pad = own < width ? width - own : 0;
    if (right) {
        append_spaces(out, pad);
    }
    buf_append_text(out, text);
    if (is_last) {
        buf_append_byte(out, '\n');
    } else {
        append_spaces(out, right ? 2 : pad + 2);
    }
}

/* Write the title of a column, which is the name in capitals. If the cells show a unit ("12.3 s"),
 * spaces replace "_ms" at the end of the name, so that the column keeps its width. */
static void put_title(const struct node *field, char out[CELL_MAX])
{
    (void) snprintf(out, CELL_MAX, "%s", field->name);
    size_t size = strlen(out);
    if (field->human.size > 0 && size > 3 && strcmp(out + size - 3, "_ms") == 0) {
        memset(out + size - 3, ' ', 3);
    }
    for (char *at = out; *at != 0; at++) {
        *at = *at == '_' ? ' ' : *at >= 'a' && *at <= 'z' ? (char) (*at - 32) : *at;
    }
}

static void table_list(struct buf *out, const struct node *list)
{
    size_t width[COLUMNS_MAX] = {0};
    bool right[COLUMNS_MAX] = {false};
    char text[CELL_MAX];

    if (list->first == NULL) {
        buf_append_text(out, "(none)\n");
        return;
    }
    for (const struct node *row = list->first; row != NULL; row = row->next) {
        size_t c = 0;
        for (const struct node *field = row->first; field != NULL && c < COLUMNS_MAX;
             field = field->next, c++) {
            size_t own = cell_width(cell(field, text));
            size_t name = row == list->first ? strlen(field->name) : 0;
            width[c] = max_u64(width[c], max_u64(own, name));
            bool is_unknown = field->type == NODE_RAW && span_is(field->text, "null");
            right[c] = is_unknown && row != list->first ? right[c] : field->type == NODE_RAW;
        }
    }
    size_t c = 0;
    for (const struct node *field = list->first->first; field != NULL && c < COLUMNS_MAX;
         field = field->next, c++) {
        put_title(field, text);
        table_cell(out, text, width[c], right[c], field->next == NULL);
    }
    for (const struct node *row = list->first; row != NULL; row = row->next) {
        c = 0;
        for (const struct node *field = row->first; field != NULL && c < COLUMNS_MAX;
             field = field->next, c++) {
            table_cell(out, cell(field, text), width[c], right[c], field->next == NULL);
        }
    }
}

static void table_node(struct buf *out, const struct node *node)
{
    char text[CELL_MAX];
    size_t width = 0;
    if (node->type == NODE_LIST) {
        table_list(out, node);
        return;
    }
    for (const struct node *field = node->first; field != NULL; field = field->next) {
        if (field->type != NODE_LIST && field->type != NODE_OBJECT && field->name != NULL) {
            width = max_u64(width, strlen(field->name));
        }
    }
    for (const struct node *field = node->first; field != NULL; field = field->next) {
        if (field->type == NODE_LIST || field->type == NODE_OBJECT) {
            buf_printf(out, "\n%s\n", or_empty(field->name));
            table_node(out, field);
        } else {
            table_cell(out, or_empty(field->name), width, false, false);
            buf_printf(out, "%s\n", cell(field, text));
        }
    }
}

void output_discard(struct output **self)
{
    if (*self == NULL) {
        return;
    }
    for (struct output_block *block = (*self)->newest, *older; block != NULL; block = older) {
        older = block->older;
        mem_free(block);
    }
    buf_release(&(*self)->digits);
    MEM_FREE(*self);
}

void output_render(struct output **self, struct buf *out)
{
    if ((*self)->root != NULL && (*self)->format == OUTPUT_JSON) {
        json_node(out, (*self)->root, 0);
        buf_append_byte(out, '\n');
    } else if ((*self)->root != NULL) {
        table_node(out, (*self)->root);
    }
    output_discard(self);
}

const char *output_bytes(uint64_t bytes, char *out)
{
    static const char *const units[] = {"B", "KiB", "MiB", "GiB", "TiB", "PiB"};
    double value = (double) bytes;
    size_t unit = 0;
    while (value >= 1024 && unit + 1 < sizeof(units) / sizeof(units[0])) {
        value /= 1024;
        unit++;
    }
    return unit == 0 ? str_format(out, 32, "%" PRIu64 " B", bytes)
                     : str_format(out, 32, "%.1f %s", value, units[unit]);
}

static void format_time(uint64_t us, char out[32])
{
    time_t seconds = (time_t) (us / 1000000);
    struct tm parts;
    if (us == 0 || gmtime_r(&seconds, &parts) == NULL) {
        (void) snprintf(out, 32, "-");
        return;
    }
    size_t used = strftime(out, 32, "%Y-%m-%dT%H:%M:%S", &parts);
    (void) snprintf(out + used, 32 - used, ".%03uZ", (unsigned) (us / 1000 % 1000));
}

const char *output_time_us(uint64_t us, char *out)
{
    /* The rows of a long list mostly have the same time as the row before. */
    static _Thread_local struct {
        uint64_t us;
        char text[32];
    } last = {0, "-"};
    if (us != last.us) {
        last.us = us;
        format_time(us, last.text);
    }
    return memcpy(out, last.text, sizeof(last.text));
}

const char *output_duration(uint64_t ms, char *out)
{
    uint64_t s = ms / 1000;
    if (ms < 1000) {
        (void) snprintf(out, 32, "%" PRIu64 " ms", ms);
    } else if (s < 120) {
        (void) snprintf(out, 32, "%" PRIu64 ".%" PRIu64 " s", s, ms % 1000 / 100);
    } else if (s < 7200) {
        (void) snprintf(out, 32, "%" PRIu64 " m %" PRIu64 " s", s / 60, s % 60);
    } else if (s < 172800) {
        (void) snprintf(out, 32, "%" PRIu64 " h %" PRIu64 " m", s / 3600, s % 3600 / 60);
    } else {
        (void) snprintf(out, 32, "%" PRIu64 " d %" PRIu64 " h", s / 86400, s % 86400 / 3600);
    }
    return out;
}
