/* timer_tables: finds a stream's table of timers in the catalogue, and a table's stream. */
#ifndef FRONTD_CATALOG_TIMER_TABLES_H
#define FRONTD_CATALOG_TIMER_TABLES_H

#include "common/base/buf.h"
#include "common/wire/batch.h"

#include "frontd/catalog/catalog.h"

/* NULL: the stream has no timers, or a mirror or a restore has not made their table yet. */
const struct catalog_stream *timer_tables_find(const struct catalog *catalog,
                                               const struct catalog_stream *stream);
/* The name of the stream whose timers this table holds; empty: it is no such table. Fast. */
struct span timer_tables_target(const struct catalog_stream *table);
/* The stream whose table would have this name, or NULL. */
const struct catalog_stream *timer_tables_target_by_name(const struct catalog *catalog,
                                                         struct span namespace_, struct span name);
/* The name of the timer that a record sets or cancels; empty: its sender has drawn that name, so no
 * other partition has it. */
struct span timer_tables_given_name(const struct batch_record *record);
/* Say why the stream has no table, and what to do. Returns the text of `out`. */
const char *timer_tables_explain(const struct catalog_stream *stream, struct buf *out);

#endif
