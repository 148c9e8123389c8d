/* arrange: see the header. Changes no value. */
#include "common/show/arrange.h"

#include <ctype.h>
#include <stdlib.h>

#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/base/str.h"
#include "common/show/output_tree.h"
#include "common/show/words.h"

struct choice {
    struct span title;
    struct span field;
    struct span flags;
};

static struct choice choice_take(struct span *form)
{
    struct span flags = str_take(form, ' ');
    struct span field = str_take(&flags, ':');
    struct span title = str_take(&field, '=');
    return (struct choice){title, field.size != 0 ? field : title, flags};
}

static struct node *field_of(const struct node *row, struct span name)
{
    struct node *field = row->first;
    while (field != NULL && !span_is(name, or_empty(field->name))) {
        field = field->next;
    }
    return field;
}

static bool is_unknown(const struct node *field)
{
    return field == NULL || (field->type == NODE_RAW && span_is(field->text, "null"));
}

/* --- the short form --- */

static bool has_flag(struct choice choice, char flag)
{
    return choice.flags.size != 0 && memchr(choice.flags.data, flag, choice.flags.size) != NULL;
}

/* `rows` is the first one. */
static bool says_something(const struct node *rows, struct span name)
{
    for (const struct node *row = rows; row != NULL; row = row->next) {
        const struct node *field = field_of(row, name);
        if (is_unknown(field)) {
            continue;
        }
        struct span text = field->text;
        const char *usual = field->type == NODE_RAW ? "0" : span_is(name, "state") ? "ok" : "";
        if (field->first != NULL || (text.size != 0 && !span_is(text, usual))) {
            return true;
        }
    }
    return false;
}

/* Fill the output's newest field with the content of an old field. */
static void field_move(struct output *self, struct node *from, struct choice choice,
                       uint64_t now_us)
{
    struct node *to = self->open->last;
    uint64_t value = 0;
    to->type = from->type;
    to->first = from->first;
    to->last = from->last;
    to->children = from->children;
    from->first = NULL;
    for (struct node *child = to->first; child != NULL; child = child->next) {
        child->parent = to;
    }
    to->text = from->text;
    bool is_number = str_to_u64(to->text, &value) == 0;
    if (is_number && has_flag(choice, 'n')) {
        to->human = output_keep(self, span_of(COUNT_TEXT(value)));
    } else if (is_number && has_flag(choice, 't')) {
        uint64_t age_ms = now_us > value ? (now_us - value) / 1000 : 0;
        to->human = output_keep(
            self, span_of(age_ms < 2000 ? "now" : STR_FORMAT(48, "%s ago", AGE_TEXT(age_ms))));
    } else {
        to->human = from->human;
    }
}

void output_choose(struct output *self, const char *form, uint64_t now_us)
{
    enum { CHOICES_MAX = 32 };
    struct choice chosen[CHOICES_MAX];
    size_t count = 0;
    const struct node *rows = self->root;
    self->root = self->open = NULL;
    if (rows->type == NODE_LIST) {
        rows = rows->first;
        output_list(self, NULL);
    }
    for (struct span rest = span_of(form); rest.size != 0 && count < CHOICES_MAX;) {
        chosen[count] = choice_take(&rest);
        count += !has_flag(chosen[count], '?') || says_something(rows, chosen[count].field);
    }
    for (const struct node *row = rows; row != NULL; row = row->next) {
        output_object(self, NULL);
        for (size_t i = 0; i < count; i++) {
            struct node *field = field_of(row, chosen[i].field);
            char title[64];
            if (field != NULL && str_copy(title, sizeof(title), chosen[i].title) == 0) {
                output_text(self, title, span_of(""));
                field_move(self, field, chosen[i], now_us);
            }
        }
        output_end(self);
    }
}

static size_t table_width(const struct node *rows)
{
    enum { GAP = 2 };
    size_t sum = 0;
    for (const struct node *column = rows->first; column != NULL; column = column->next) {
        size_t width = strlen(column->name);
        for (const struct node *row = rows; row != NULL; row = row->next) {
            const struct node *field = field_of(row, span_of(column->name));
            if (!is_unknown(field)) {
                width =
                    max_u64(width, field->human.size != 0 ? field->human.size : field->text.size);
            }
        }
        sum += width + (column->next != NULL ? GAP : 0);
    }
    return sum;
}

void output_fit(struct output *self, size_t width, const char *spare)
{
    struct span rest = span_of(spare);
    while (rest.size != 0 && self->root->type == NODE_LIST && self->root->first != NULL &&
           table_width(self->root->first) > width) {
        LOCAL_BUF(form);
        struct span name = str_take(&rest, ' ');
        for (const struct node *kept = self->root->first->first; kept != NULL; kept = kept->next) {
            if (!span_is(name, kept->name)) {
                buf_printf(&form, "%s ", kept->name);
            }
        }
        output_choose(self, buf_text(&form), 0);
    }
}

/* --- sorting --- */

struct sorted {
    struct node *row;
    const char *text; /* NULL: unknown */
    bool is_number;
    int direction;
    size_t place;
};

static int by_value(const void *one, const void *other)
{
    const struct sorted *a = one;
    const struct sorted *b = other;
    int order = (a->text == NULL) - (b->text == NULL);
    if (a->text != NULL && b->text != NULL && a->is_number && b->is_number) {
        long double more = strtold(a->text, NULL) - strtold(b->text, NULL);
        order = a->direction * ((more > 0) - (more < 0));
    } else if (a->text != NULL && b->text != NULL) {
        order = a->direction * strverscmp(a->text, b->text);
    }
    return order != 0 ? order : (a->place > b->place) - (a->place < b->place);
}

static bool any_has(const struct node *list, struct span name)
{
    const struct node *row = list->first;
    while (row != NULL && field_of(row, name) == NULL) {
        row = row->next;
    }
    return row != NULL;
}

/* Find the field for what a user has typed: "IN FLIGHT", "size", or "lag" for "lag_ms". */
static bool column_find(const struct node *list, const char *typed, struct span form,
                        struct buf *name)
{
    for (; *typed != '\0'; typed++) {
        buf_append_byte(name,
                        strchr(" -", *typed) != NULL ? '_' : (uint8_t) tolower((uint8_t) *typed));
    }
    while (form.size != 0 && !any_has(list, buf_span(name))) {
        struct choice choice = choice_take(&form);
        if (span_equal(choice.title, buf_span(name))) {
            buf_set(name, choice.field);
        }
    }
    buf_append_text(name, any_has(list, buf_span(name)) ? "" : "_ms");
    return any_has(list, buf_span(name));
}

bool output_sort(struct output *self, const char *column, const char *form, struct buf *names)
{
    LOCAL_BUF(name);
    struct node *list = self->root;
    bool is_reversed = column[0] == '-';
    if (list != NULL && list->type == NODE_OBJECT) {
        list = list->first;
    }
    while (list != NULL && list->type != NODE_LIST) {
        list = list->next;
    }
    if (list == NULL || list->first == NULL) {
        return true;
    }
    if (!column_find(list, column + is_reversed, span_of(form), &name)) {
        for (const struct node *field = list->first->first; field != NULL; field = field->next) {
            words_add(names, or_empty(field->name));
        }
        return false;
    }
    struct sorted *all = MEM_NEW_ARRAY(list->children, struct sorted);
    size_t count = 0;
    for (struct node *row = list->first; row != NULL; row = row->next, count++) {
        struct node *field = field_of(row, buf_span(&name));
        all[count] = (struct sorted){.row = row, .direction = is_reversed ? -1 : 1, .place = count};
        if (!is_unknown(field)) {
            all[count].text = (const char *) field->text.data;
            all[count].is_number =
                field->type == NODE_RAW && !isalpha((uint8_t) all[count].text[0]);
        }
    }
    qsort(all, count, sizeof(*all), by_value);
    for (size_t i = 0; i < count; i++) {
        all[i].row->next = i + 1 < count ? all[i + 1].row : NULL;
    }
    list->first = all[0].row;
    list->last = all[count - 1].row;
    mem_free(all);
    return true;
}
