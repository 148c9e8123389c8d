/* bypassed: records that a group counts as acknowledged only because its start or a seek has put it
 * beyond them. A stream with the retention `acked` or `interest` keeps such a record until another
 * group has really acknowledged it.
 *
 * Each group has one range of them (group_state.bypassed). After several seeks, that range also
 * covers what lies between them. So a record may stay too long, but is never removed too early. */
#ifndef LOGD_CONSUMERS_BYPASSED_H
#define LOGD_CONSUMERS_BYPASSED_H

#include "common/base/ranges.h"
#include "common/wire/client.view.h"

struct groups;
struct hosted;

/* Returns the group's range after it has moved to `floor`. `hosted` is NULL for a new group, and
 * `control` is NULL if no SEEK or SET_FLOOR has chosen the floor. */
struct range bypassed_after_move(const struct groups *self, const struct hosted *hosted,
                                 const struct group_control_view *control, uint64_t floor);

/* Call it when the group's replicated range may have changed. */
void bypassed_note(struct groups *self, const struct hosted *hosted);
/* May a durable group's range hold back records? JetStream's interest streams keep none. */
bool bypassed_are_kept(const struct groups *self);
/* Has retention stopped at a bypassed record? Then later records are removed one by one. */
bool bypassed_blocks_retention(const struct groups *self);
/* For a record that all groups have settled: has a durable group that wants it bypassed it, and
 * none acknowledged it? `key` may be NULL: then a group with a filter may have bypassed the record,
 * but cannot have acknowledged it. Lowers *end to where the ranges change. */
bool bypassed_is_unprocessed(const struct groups *self, uint64_t offset, const struct span *key,
                             uint64_t *end);

/* Lower *offset, up to which all groups have settled the records, to before the first unprocessed
 * one. Returns false if it is lower only because not all records could be read now. */
bool groups_processed_upto(const struct groups *self, uint64_t *offset);

#endif
