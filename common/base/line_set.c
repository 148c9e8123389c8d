/* line_set: see the header. Owns the text, the lines, or both. Whether the lines have been indexed
 * must never show in the text: copies of a set on other nodes are asked other questions. */
#include "common/base/line_set.h"

#include "common/base/hash.h"
#include "common/base/list.h"
#include "common/base/mem.h"
#include "common/base/str.h"

struct line {
    struct list link;
    size_t size;
    uint8_t bytes[];
};

struct line_set {
    struct buf text;      /* empty: it has to be joined from `lines` */
    struct hash *by_text; /* of `lines`; NULL until they are needed */
    struct list lines;    /* without empty and repeated lines */
    size_t line_bytes;    /* of `lines`, each with a newline */
};

struct line_set_undo {
    struct line_set *set;
    struct buf text; /* the set's former text */
    struct step {
        struct line *line;
        struct list *next; /* the place from which the line was removed; NULL: it was added */
    } * steps;
    size_t count;
    size_t capacity;
};

struct line_set *line_set_new(struct span text)
{
    struct line_set *self = MEM_NEW(struct line_set);
    list_init(&self->lines);
    buf_append(&self->text, text);
    return self;
}

void line_set_destroy(struct line_set **self)
{
    if (*self != NULL) {
        hash_destroy_all(&(*self)->by_text);
        buf_release(&(*self)->text);
        MEM_FREE(*self);
    }
}

/* --- lines --- */

static struct span bytes_of_line(const struct line *line)
{
    return span_make(line->bytes, line->size);
}

static void line_insert(struct line_set *self, struct line *line, struct list *next)
{
    list_insert_before(next, &line->link);
    (void) hash_put(self->by_text, bytes_of_line(line), line); /* the key is new */
    self->line_bytes += line->size + 1;
}

static void line_unlink(struct line_set *self, struct line *line)
{
    list_remove(&line->link);
    (void) hash_remove(self->by_text, bytes_of_line(line)); /* returns `line` */
    self->line_bytes -= line->size + 1;
}

static bool is_new(const struct line_set *self, struct span text)
{
    return text.size != 0 && hash_get(self->by_text, text) == NULL;
}

static struct line *line_append(struct line_set *self, struct span text)
{
    struct line *line = mem_new(sizeof(*line) + text.size);
    line->size = text.size;
    span_copy(line->bytes, text);
    line_insert(self, line, &self->lines);
    return line;
}

static void ensure_lines(struct line_set *self)
{
    if (self->by_text != NULL) {
        return;
    }
    self->by_text = hash_new();
    for (struct span rest = buf_span(&self->text); rest.size != 0;) {
        struct span text = str_take(&rest, '\n');
        if (is_new(self, text)) {
            (void) line_append(self, text); /* the set owns the line */
        }
    }
}

/* --- reading --- */

struct span line_set_text(struct line_set *self)
{
    if (self == NULL) {
        return span_of("");
    }
    if (self->text.size == 0) {
        (void) buf_reserve(&self->text, self->line_bytes + 1); /* the appends use this room */
        LIST_EACH (const struct line, line, &self->lines, link) {
            buf_append_text(&self->text, self->text.size != 0 ? "\n" : "");
            buf_append(&self->text, bytes_of_line(line));
        }
    }
    return span_make(buf_text(&self->text), self->text.size);
}

size_t line_set_size(const struct line_set *self)
{
    if (self == NULL) {
        return 0;
    }
    return self->text.size != 0 || self->line_bytes == 0 ? self->text.size : self->line_bytes - 1;
}

bool line_set_would_change(struct line_set *self, struct span removed, struct span added)
{
    bool changes = false;
    ensure_lines(self);
    while (!changes && removed.size != 0) {
        changes = hash_get(self->by_text, str_take(&removed, '\n')) != NULL;
    }
    while (!changes && added.size != 0) {
        changes = is_new(self, str_take(&added, '\n'));
    }
    return changes;
}

struct span line_set_diff(struct span from, struct span to, struct buf *removed)
{
    while (from.size != 0) {
        struct span line = str_take(&from, '\n');
        struct span rest = to;
        if (span_equal(line, str_take(&rest, '\n'))) {
            to = rest;
        } else {
            buf_append(removed, line);
            buf_append_byte(removed, '\n');
        }
    }
    return to;
}

/* --- changing --- */

static void undo_note(struct line_set_undo *undo, struct step step)
{
    MEM_GROW(undo->steps, undo->count, undo->capacity, 4);
    undo->steps[undo->count++] = step;
}

static void undo_destroy(struct line_set_undo **undo)
{
    buf_release(&(*undo)->text);
    mem_free((*undo)->steps);
    MEM_FREE(*undo);
}

struct line_set_undo *line_set_try(struct line_set *self, struct span removed, struct span added)
{
    struct line_set_undo *undo = MEM_NEW(struct line_set_undo);
    undo->set = self;
    ensure_lines(self);
    while (removed.size != 0) {
        struct line *line = hash_get(self->by_text, str_take(&removed, '\n'));
        if (line != NULL) {
            undo_note(undo, (struct step){line, line->link.next});
            line_unlink(self, line);
        }
    }
    while (added.size != 0) {
        struct span text = str_take(&added, '\n');
        if (is_new(self, text)) {
            undo_note(undo, (struct step){line_append(self, text), NULL});
        }
    }
    if (undo->count != 0) {
        undo->text = self->text;
        self->text = (struct buf){0};
    }
    return undo;
}

void line_set_undo(struct line_set_undo **undo)
{
    struct line_set *self = (*undo)->set;
    for (size_t i = (*undo)->count; i != 0; i--) {
        struct step step = (*undo)->steps[i - 1];
        if (step.next != NULL) {
            line_insert(self, step.line, step.next);
        } else {
            line_unlink(self, step.line);
            mem_free(step.line);
        }
    }
    if ((*undo)->count != 0) {
        struct buf tried = self->text;
        self->text = (*undo)->text;
        (*undo)->text = tried;
    }
    undo_destroy(undo);
}

void line_set_change(struct line_set *self, struct span removed, struct span added)
{
    struct line_set_undo *undo = line_set_try(self, removed, added);
    for (size_t i = 0; i < undo->count; i++) {
        if (undo->steps[i].next != NULL) {
            mem_free(undo->steps[i].line);
        }
    }
    undo_destroy(&undo);
}
