/* output: collects a tree of objects, lists and fields, then prints it as JSON or as tables. Copies
 * all text that it gets. */
#include "common/show/output.h"

#include <inttypes.h>
#include <stdio.h>
#include <time.h>

#include "common/base/json.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/base/str.h"
#include "common/show/output_tree.h"
#include "common/show/words.h"

enum { COLUMNS_MAX = 24, CELL_MAX = 512 };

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

static struct node *add(struct output *self, enum node_type type, const char *name)
{
    struct node *node = MEM_NEW(struct node);
    node->type = type;
    node->name = name != NULL ? mem_strdup(name) : NULL;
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
    buf_append(&add(self, NODE_TEXT, name)->text, text);
}

void output_text_as(struct output *self, const char *name, struct span text, const char *human)
{
    output_text(self, name, text);
    buf_append_text(&self->open->last->human, human);
}

void output_number(struct output *self, const char *name, uint64_t value)
{
    buf_printf(&add(self, NODE_RAW, name)->text, "%" PRIu64, value);
}

void output_number_as(struct output *self, const char *name, uint64_t value, const char *human)
{
    output_number(self, name, value);
    buf_append_text(&self->open->last->human, human);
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
        buf_append_text(&add(self, NODE_RAW, name)->text, value ? "true" : "false");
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
    buf_append_text(&node->text, "null");
    buf_append_text(&node->human, "-");
}

void output_real(struct output *self, const char *name, double value, unsigned decimals)
{
    buf_printf(&add(self, NODE_RAW, name)->text, "%.*f", (int) decimals, value);
}

/* --- JSON --- */

static void json_node(struct buf *out, const struct node *node, unsigned depth)
{
    if (node->type == NODE_TEXT) {
        json_quoted(out, buf_span(&node->text));
        return;
    }
    if (node->type == NODE_RAW) {
        buf_append(out, buf_span(&node->text));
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
    const struct buf *shown = node->human.size > 0 ? &node->human : &node->text;
    struct span text = buf_span(shown);
    size_t used = 0;
    if (node->type == NODE_OBJECT || node->type == NODE_LIST) {
        return str_format(out, CELL_MAX, "%zu", node->children);
    }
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

static void table_cell(struct buf *out, const char *text, size_t width, bool right, bool is_last)
{
    size_t own = cell_width(text);
    int pad = own < width ? (int) (width - own) : 0;
    int before = right ? pad : 0;
    int after = right || is_last ? 0 : pad;
    buf_printf(out, "%*s%s%*s", before, "", text, after, "");
    buf_append_text(out, is_last ? "\n" : "  ");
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
            bool is_unknown = field->type == NODE_RAW && span_is(buf_span(&field->text), "null");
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

static void free_node(struct node *node)
{
    struct node *child = node->first;
    while (child != NULL) {
        struct node *next = child->next;
        free_node(child);
        child = next;
    }
    buf_release(&node->text);
    buf_release(&node->human);
    mem_free(node->name);
    mem_free(node);
}

void output_discard(struct output **self)
{
    if (*self != NULL && (*self)->root != NULL) {
        free_node((*self)->root);
    }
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
    return str_format(out, 32, unit == 0 ? "%.0f %s" : "%.1f %s", value, units[unit]);
}

const char *output_time_us(uint64_t us, char *out)
{
    time_t seconds = (time_t) (us / 1000000);
    struct tm parts;
    if (us == 0 || gmtime_r(&seconds, &parts) == NULL) {
        return str_format(out, 32, "-");
    }
    size_t used = strftime(out, 32, "%Y-%m-%dT%H:%M:%S", &parts);
    (void) snprintf(out + used, 32 - used, ".%03uZ", (unsigned) (us / 1000 % 1000));
    return out;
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
