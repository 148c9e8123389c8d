/* survey: measures the waste (chunk/waste.h) of all streams with removed records, a little in each
 * turn, and tells the sealer which removed records may become blanks. */
#ifndef LOGD_RECOVERY_SURVEY_H
#define LOGD_RECOVERY_SURVEY_H

#include <stdbool.h>
#include <stdint.h>

struct logd;
struct stream;
struct survey;

/* `done` is called at most once in options.save_ms. */
struct survey *survey_new(struct logd *logd, void (*done)(void *ud), void *ud);
/* Records may have been removed, sealed or uploaded. */
void survey_note(struct survey *self);
/* Returns true if there is more to do at once. */
bool survey_turn(struct survey *self);

/* Removed records below this offset may become blanks. With an object store, only uploaded ones
 * may: else the store could lack both the old value of a key and its new one. */
uint64_t survey_blanks_below(const struct stream *stream);
/* The same for records that are only in chunks: the database must have their message IDs. */
uint64_t survey_waste_below(const struct stream *stream);
/* Let the database get those IDs. Returns false while they are being written. */
bool survey_save_ids(const struct stream *stream);

#endif
