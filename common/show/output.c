/* output: collects a tree of objects, lists and fields, then prints it as JSON or as tables. Copies
 * all text that it gets. */
#include "common/show/output.h"

#include <inttypes.h>
#include <stdalign.h>
#include <stdio.h>
#include <time.h>

#include "common/base/invariant.h"
#include "common/base/json.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/base/str.h"
#include "common/show/output_rows.h"
#include "common/show/output_tree.h"
#include "common/show/words.h"

enum { CELL_MAX = 512, BLOCK_BYTES = 16 << 10 };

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

static void json_node(struct buf *out, const struct node *node, unsigned depth);

/* Append the members of an object or list. `earlier` members were appended before. */
static void json_members(struct buf *out, const struct node *node, unsigned depth, size_t earlier)
{
    bool is_list = node->type == NODE_LIST;
    for (const struct node *child = node->first; child != NULL; child = child->next) {
        bool is_first = earlier == 0 && child == node->first;
        if (is_list && depth < 2) { /* each element has its own line, so that grep works */
            buf_append(out, is_first ? span_of("\n  ") : span_of(",\n  "));
        } else if (!is_first) {
            buf_append(out, span_of(", "));
        }
        if (!is_list) {
            json_quoted(out, span_or_empty(child->name));
            buf_append(out, span_of(": "));
        }
        json_node(out, child, depth + 1);
    }
}

/* Append the remaining members, and the closing bracket. */
static void json_finish(struct buf *out, const struct node *node, unsigned depth, size_t earlier)
{
    bool is_list = node->type == NODE_LIST;
    json_members(out, node, depth, earlier);
    if (is_list && depth < 2 && (earlier != 0 || node->first != NULL)) {
        buf_append_byte(out, '\n');
    }
    buf_append_byte(out, is_list ? ']' : '}');
}

static void json_node(struct buf *out, const struct node *node, unsigned depth)
{
    if (node->type == NODE_TEXT) {
        json_quoted(out, node->text);
    } else if (node->type == NODE_RAW) {
        buf_append(out, node->text);
    } else {
        buf_append_byte(out, node->type == NODE_LIST ? '[' : '{');
        json_finish(out, node, depth, 0);
    }
}

/* --- tables --- */

/* What a table needs to know of a cell's text. */
struct cell {
    uint16_t size;
    uint16_t width; /* on the screen */
    uint8_t column;
    bool is_last;
};

/* Write the node's text with control characters escaped. */
static struct cell cell_write(const struct node *node, uint8_t out[CELL_MAX])
{
    static const uint8_t hex[] = "0123456789abcdef";
    struct span text = node->human.size > 0 ? node->human : node->text;
    char count[24];
    size_t used = 0;
    size_t hidden = 0; /* continuation bytes of UTF-8 take no column */
    if (node->type == NODE_OBJECT || node->type == NODE_LIST) {
        text = span_of(str_format(count, sizeof(count), "%zu", node->children));
    }
    for (size_t at = 0; at < text.size && used < CELL_MAX - 8;) {
        uint8_t byte = text.data[at];
        if (byte >= ' ' && byte <= '~') { /* most cells have only such characters */
            out[used++] = text.data[at++];
            continue;
        }
        size_t size = byte > INT8_MAX ? words_plain_size(span_after(text, at)) : 0;
        if (size == 0) {
            const uint8_t escaped[] = {'\\', 'x', hex[byte >> 4], hex[byte & 15]};
            memcpy(out + used, escaped, sizeof(escaped));
            used += sizeof(escaped);
            at++;
        } else {
            memcpy(out + used, text.data + at, size);
            used += size;
            at += size;
            hidden += size - 1;
        }
    }
    return (struct cell){.size = (uint16_t) used, .width = (uint16_t) (used - hidden)};
}

/* Append the text, padded to the column's width, and then the gap or the end of the line. */
static void cell_print(struct buf *out, struct cell cell, const uint8_t *text, size_t width,
                       bool is_right)
{
    size_t pad = cell.width < width ? width - cell.width : 0;
    size_t before = is_right ? pad : 0;
    size_t size = cell.size + (cell.is_last ? before + 1 : pad + 2);
    uint8_t *at = memset(buf_reserve(out, size), ' ', size);
    memcpy(at + before, text, cell.size);
    at[size - 1] = cell.is_last ? '\n' : ' ';
    buf_advance(out, size);
}

static struct cell name_write(const struct node *field, uint8_t out[CELL_MAX])
{
    return cell_write(&(struct node){.type = NODE_TEXT, .text = span_or_empty(field->name)}, out);
}

/* Write the title of a column, which is the name in capitals. If the cells show a unit ("12.3 s"),
 * spaces replace "_ms" at the end of the name, so that the column keeps its width. */
static struct cell title_write(const struct node *field, uint8_t out[CELL_MAX])
{
    struct cell cell = name_write(field, out);
    if (field->human.size > 0 && cell.size > 3 && memcmp(out + cell.size - 3, "_ms", 3) == 0) {
        memset(out + cell.size - 3, ' ', 3);
    }
    for (uint8_t *at = out; at != out + cell.size; at++) {
        *at = *at == '_' ? ' ' : *at >= 'a' && *at <= 'z' ? (uint8_t) (*at - 32) : *at;
    }
    return cell;
}

/* Add the cells of a row, or else their titles. */
static void table_add_line(struct rendered *self, const struct node *row, bool is_titles)
{
    uint8_t column = 0;
    for (const struct node *field = row->first; field != NULL && column < OUTPUT_COLUMNS_MAX;
         field = field->next, column++) {
        uint8_t *at = buf_reserve(&self->bytes, sizeof(struct cell) + CELL_MAX);
        struct cell cell = (is_titles ? title_write : cell_write)(field, at + sizeof(cell));
        cell.column = column;
        cell.is_last = field->next == NULL;
        memcpy(at, &cell, sizeof(cell));
        buf_advance(&self->bytes, sizeof(cell) + cell.size);
        self->widths[column] = max_u64(self->widths[column], cell.width);
        if (is_titles || field->type != NODE_RAW || !span_is(field->text, "null")) {
            self->are_right[column] = field->type == NODE_RAW;
        }
    }
}

static void table_add_rows(struct rendered *self, const struct node *list)
{
    if (self->rows == 0 && list->first != NULL) {
        table_add_line(self, list->first, true);
    }
    for (const struct node *row = list->first; row != NULL; row = row->next) {
        table_add_line(self, row, false);
    }
    self->rows += list->children;
}

/* Print the rows that are rendered already, and then those of the list. Releases `self`. */
static void table_list(struct buf *out, struct rendered *self, const struct node *list)
{
    if (self->rows == 0 && list->first == NULL) {
        buf_append_text(out, "(none)\n");
    }
    table_add_rows(self, list);
    for (size_t at = 0; at < self->bytes.size;) {
        struct cell cell;
        memcpy(&cell, self->bytes.data + at, sizeof(cell));
        cell_print(out, cell, self->bytes.data + at + sizeof(cell), self->widths[cell.column],
                   self->are_right[cell.column]);
        at += sizeof(cell) + cell.size;
    }
    buf_release(&self->bytes);
}

static void table_node(struct buf *out, const struct node *node)
{
    uint8_t text[CELL_MAX];
    size_t width = 0;
    if (node->type == NODE_LIST) {
        table_list(out, &(struct rendered){0}, node);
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
            cell_print(out, name_write(field, text), text, width, false);
            buf_append(out, span_make(text, cell_write(field, text).size));
            buf_append_byte(out, '\n');
        }
    }
}

/* --- printing --- */

static void free_blocks(struct output_block *block)
{
    for (struct output_block *older; block != NULL; block = older) {
        older = block->older;
        mem_free(block);
    }
}

void output_render_rows(struct output *self)
{
    struct rendered *rendered = &self->rendered;
    INVARIANT(self->open == self->root && self->root->type == NODE_LIST);
    if (self->format == OUTPUT_JSON) {
        json_members(&rendered->bytes, self->root, 0, rendered->rows);
        rendered->rows += self->root->children;
    } else {
        table_add_rows(rendered, self->root);
    }
    struct output_block *kept = self->newest;
    free_blocks(kept->older);
    memset(kept->bytes, 0, kept->used);
    kept->older = NULL;
    kept->used = 0;
    self->open = NULL;
    output_list(self, NULL);
}

void output_discard(struct output **self)
{
    if (*self == NULL) {
        return;
    }
    free_blocks((*self)->newest);
    buf_release(&(*self)->rendered.bytes);
    buf_release(&(*self)->digits);
    MEM_FREE(*self);
}

void output_render(struct output **self, struct buf *out)
{
    const struct node *root = (*self)->root;
    struct rendered *rendered = &(*self)->rendered;
    bool is_json = (*self)->format == OUTPUT_JSON;
    if (rendered->rows != 0 && is_json) {
        buf_append_byte(out, '[');
        buf_append(out, buf_span(&rendered->bytes));
        json_finish(out, root, 0, rendered->rows);
    } else if (rendered->rows != 0) {
        table_list(out, rendered, root);
    } else if (root != NULL && is_json) {
        json_node(out, root, 0);
    } else if (root != NULL) {
        table_node(out, root);
    }
    if (root != NULL && is_json) {
        buf_append_byte(out, '\n');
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
