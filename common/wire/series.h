/* series: the files of a namespace's streams are made one after the other, while messages move
 * between the streams. So the first backup begins a *series*: for a while, the streams note what
 * they move (logd/stream/keep.h), and a later file can repeat those messages. The second backup of
 * any stream begins a new series.
 *
 * A backup asks with a head_only ReadState. Its Copier.end is SERIES_QUESTION, and its Copier.id is
 * an enum series_question. */
#ifndef COMMON_WIRE_SERIES_H
#define COMMON_WIRE_SERIES_H

#include <stdint.h>

#define SERIES_QUESTION UINT64_MAX
#define SERIES_NO_FILE  UINT64_MAX

enum series_question {
    /* All but SERIES_LIST answer with the state before the question. `keep_from` is where the
     * stream's file of this series ends, or SERIES_NO_FILE; 0: not known. `needs` has the ends of
     * its targets from which on moves can be repeated, and `series_us` the series' beginning. */
    SERIES_STATE = 1,
    /* While moves from before the series are on their way, these answer with `round`. */
    SERIES_JOIN,
    SERIES_JOIN_ANEW,
    SERIES_JOIN_WITH_FILE,
    /* `removed` has the finished offsets that were moved in the series, from `runs_from` on.
     * `groups` has the floors before those moves, and `needs` the ends of the targets. */
    SERIES_LIST,
};

enum { SERIES_MS = 30 * 60 * 1000 };

#endif
