/* bindings: how the setting `bindings` of a stream or an exchange travels when it is long.
 *
 * Snapshots, descriptions and backups have the whole text. A request has only a limited part, so a
 * longer text is built by several BindingChanges. docs/internals/catalogue.md has the rules. */
#ifndef COMMON_WIRE_BINDINGS_H
#define COMMON_WIRE_BINDINGS_H

#include "common/wire/client.view.h"

enum {
    /* At level 7, only the changes of a longer text go to the catalogue's watchers. */
    BINDINGS_SHORT_MAX = 4 << 10,
    /* The most bytes in one request: of the whole text, or of a BindingChange. A stream's replicas
     * do not store a longer text. */
    BINDINGS_REQUEST_MAX = 256 << 10,
};

/* Cut off as many whole lines as fit into a request, but at least one line. */
struct span bindings_take_lines(struct span *rest);
/* Cut off a part of the change `rest` that fits into a request. The parts have the same effect as
 * the whole change if they are made in order. Returns false if nothing is left. */
bool bindings_take_part(struct binding_change_view *rest, struct binding_change_view *ret_part);

/* Append the fields of a StreamSpec or an ExchangeSpec, with these lines as its `bindings`. Returns
 * all bytes of `out`. */
struct span bindings_put_spec(struct buf *out, struct span spec, struct span lines);

#endif
