/* xml: reads the answers of object stores, which are simple XML documents. */
#ifndef TIERD_STORE_XML_H
#define TIERD_STORE_XML_H

#include "common/base/buf.h"

struct xml_element {
    struct span name;
    struct span text; /* as it is in the document; empty if there are elements inside */
};

/* Find the next element and advance *rest. Elements inside another one follow it. Skips comments
 * and the like. Returns 1 for an element; 0 at the end; or ERR_BAD_FORMAT. */
int xml_next(struct span *rest, struct xml_element *ret_element);

/* The text of the first element with this name; empty if there is none. */
struct span xml_find(struct span document, const char *name);

/* Append a text or a whole page for people, in one line of ASCII: without tags, with the characters
 * for entities such as &amp;, and with ' for ". After `size_max` bytes it ends with "...". */
void xml_append_plain(struct buf *out, struct span text, size_t size_max);

#endif
