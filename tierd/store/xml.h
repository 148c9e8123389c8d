/* xml: reads the answers of object stores and of AWS's token service, with GLib's GMarkup. */
#ifndef TIERD_STORE_XML_H
#define TIERD_STORE_XML_H

#include "common/base/buf.h"

/* Gets an element when it ends, so inner elements come first. `text` is what it has after its last
 * inner element, with entities decoded. */
typedef void xml_visit_fn(void *ud, const char *name, struct span text);
/* Visit all elements. Returns false if the document is malformed or cut off; the elements before
 * the fault were visited. */
bool xml_read(struct span document, xml_visit_fn *visit, void *ud);

/* Set `out` to the first text of an element with this name, or empty it. Returns the text. */
struct span xml_find(struct span document, const char *name, struct buf *out);

/* Append what an error page says, in one short line of ASCII: ", CODE (MESSAGE)" for an error in
 * AWS's format, or else " (THE PAGE WITHOUT TAGS)". If the page repeats `secret`, which may be
 * empty, the text ends before it. */
void xml_append_error(struct buf *out, struct span page, struct span secret);

#endif
