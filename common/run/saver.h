/* saver: replaces a small file in a thread, so that a slow disk does not hold up its owner. For
 * files that may be a moment out of date. @thread the owner's */
#ifndef COMMON_RUN_SAVER_H
#define COMMON_RUN_SAVER_H

#include <stdbool.h>

#include "common/base/span.h"

struct saver;

/* Borrows the directory and the name. */
struct saver *saver_new(const char *dir, const char *name);
/* Waits for the write that is under way. Accepts NULL. */
void saver_destroy(struct saver **self);

/* Begin to write this content, as small_file_save does. First waits for the previous write. */
void saver_begin(struct saver *self, struct span content);
/* How the last write has ended: 0, also if there was none; ERR_AGAIN: it is under way; or an error
 * of small_file_save. */
int saver_result(const struct saver *self);

#endif
