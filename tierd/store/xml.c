/* xml: see the header. */
#include "tierd/store/xml.h"

#include <glib.h>

#include "common/base/str.h"
#include "common/base/text.h"

enum { CODE_SIZE_MAX = 64, PAGE_SIZE_MAX = 190 };
enum { MESSAGE_SIZE_MAX = 380 }; /* AWS names user, action, resource and policy */

struct reading {
    xml_visit_fn *visit;
    void *ud;
    struct buf text; /* since the last tag */
};

static void on_start(GMarkupParseContext *context, const char *name, const char **attributes,
                     const char **values, void *ud, GError **error)
{
    (void) context, (void) name, (void) attributes, (void) values, (void) error;
    buf_erase(&((struct reading *) ud)->text);
}

static void on_text(GMarkupParseContext *context, const char *text, gsize size, void *ud,
                    GError **error)
{
    (void) context, (void) error;
    buf_append(&((struct reading *) ud)->text, span_make(text, size));
}

static void on_end(GMarkupParseContext *context, const char *name, void *ud, GError **error)
{
    struct reading *self = ud;
    (void) context, (void) error;
    self->visit(self->ud, name, buf_span(&self->text));
    buf_erase(&self->text);
}

bool xml_read(struct span document, xml_visit_fn *visit, void *ud)
{
    static const GMarkupParser handlers = {on_start, on_end, on_text, NULL, NULL};
    struct reading self = {.visit = visit, .ud = ud};
    g_autoptr(GMarkupParseContext) context =
        g_markup_parse_context_new(&handlers, G_MARKUP_TREAT_CDATA_AS_TEXT, &self, NULL);
    document = text_skip_bom(document);
    bool is_valid = document.size != 0 &&
                    g_markup_parse_context_parse(context, (const char *) document.data,
                                                 (gssize) document.size, NULL) &&
                    g_markup_parse_context_end_parse(context, NULL);
    buf_erase(&self.text);
    return is_valid;
}

struct search {
    const char *name;
    struct buf *out;
};

static void keep_first(void *ud, const char *name, struct span text)
{
    const struct search *search = ud;
    if (search->out->size == 0 && strcmp(name, search->name) == 0) {
        buf_append(search->out, text);
    }
}

struct span xml_find(struct span document, const char *name, struct buf *out)
{
    buf_reset(out);
    (void) xml_read(document, keep_first, &(struct search){name, out}); /* it may be cut off */
    return buf_span(out);
}

/* Append text as one line of ASCII, with ' for ". After `size_max` bytes it ends with "...". */
static void append_line(struct buf *out, struct span text, struct span secret, size_t size_max)
{
    size_t first = out->size;
    bool needs_space = false;
    for (; text.size != 0 && (secret.size == 0 || !span_begins_with(text, secret));
         text = span_after(text, 1)) {
        uint8_t byte = text.data[0];
        if (byte <= ' ') {
            needs_space = out->size != first;
            continue;
        }
        if (out->size - first >= size_max) {
            buf_append_text(out, "...");
            return;
        }
        buf_append_text(out, needs_space ? " " : "");
        buf_append_byte(out, byte == '"' ? '\'' : byte > '~' ? '?' : byte);
        needs_space = false;
    }
}

void xml_append_error(struct buf *out, struct span page, struct span secret)
{
    LOCAL_BUF(code);
    LOCAL_SECRET(text);
    if (xml_find(page, "Code", &code).size != 0) {
        buf_append_text(out, ", ");
        append_line(out, buf_span(&code), secret, CODE_SIZE_MAX);
        (void) xml_find(page, "Message", &text); /* there may be none */
    }
    while (code.size == 0 && page.size != 0) { /* a proxy's HTML is no XML */
        buf_append(&text, str_take(&page, '<'));
        buf_append_byte(&text, ' ');
        (void) str_take(&page, '>'); /* the tag */
    }
    if (text_trim(buf_span(&text)).size != 0) {
        buf_append_text(out, " (");
        append_line(out, buf_span(&text), secret,
                    code.size != 0 ? MESSAGE_SIZE_MAX : PAGE_SIZE_MAX);
        buf_append_text(out, ")");
    }
}
