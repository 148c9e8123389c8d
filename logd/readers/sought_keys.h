/* sought_keys: answers a Read with `sought_keys`. It only asks the stream's index or summaries, so
 * it says which keys the stream surely lacks. frontd reads the other keys one by one. */
#ifndef LOGD_READERS_SOUGHT_KEYS_H
#define LOGD_READERS_SOUGHT_KEYS_H

#include "common/wire/view.h"

struct stream;

void sought_keys_answer(struct stream *stream, uint64_t ticket, struct view_list keys);

#endif
