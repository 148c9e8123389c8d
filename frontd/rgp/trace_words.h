/* trace_words: writes what a trace says about a record, and about its state in a group. adminctl
 * and the dashboard only show these facts and sentences. */
#ifndef FRONTD_RGP_TRACE_WORDS_H
#define FRONTD_RGP_TRACE_WORDS_H

#include "common/gateways/sought.h"
#include "common/wire/record_walk.h"

#include "frontd/catalog/catalog.h"

/* Append the fields of a TracedRecord, without its groups. The record must match.
 * `is_held_back`: an open transaction hides the record from consumers. */
void trace_put_record(struct buf *out, const struct catalog *catalog,
                      const struct catalog_stream *stream, const struct sought *sought,
                      const struct record_walk *walk, bool is_held_back);
/* The same for a record that is removed, and that the stream still knows by its message ID. */
void trace_put_removed(struct buf *out, const struct catalog *catalog,
                       const struct catalog_stream *stream, const struct sought *sought,
                       const struct dedup_ok_view *id);

/* What is known about one record in one group. */
struct trace_state {
    struct span name;
    struct span shown_name;
    const char *why_unknown; /* not NULL: the following members are not set */
    struct pending_range_view pending;
    bool is_paused;
    bool commits; /* as in PendingOk */
    bool is_removed;
    bool is_filtered_out;
    struct span letters; /* a DeadLettersOk that may begin with this record; empty: none */
};
/* Append the fields of a TracedGroup. */
void trace_put_group(struct buf *out, const struct trace_state *state);

#endif
