/* steady: a clock that measures durations and that nobody can set. It follows the machine's counter
 * (CLOCK_BOOTTIME), also across restarts of the daemon, so an hour is an hour whatever happens to
 * the wall clock. It starts with the wall clock's time, but is not a date. Owns the file `clock`.
 *
 * The counter stops while the machine is off. Only the wall clock can say how long the machine was
 * off, and it may be wrong. So there are two functions:
 *
 *   steady_us       leaves out the time while the machine was off. It is for the age of data: data
 *                   may be kept too long, but is never deleted too early
 *   steady_off_us   is that time. The sum of both is the clock for delays */
#ifndef COMMON_STORE_STEADY_H
#define COMMON_STORE_STEADY_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/clock.h"

struct steady;

/* Continue from the file in this directory. *ret_found is false if there is no readable one; then
 * the clock starts with the wall clock's time. `dir_fd` is not kept, `time` is borrowed. */
struct steady *steady_open(int dir_fd, const struct timesource *time, bool *ret_found);
/* Can the file in this directory be read? Changes nothing. */
bool steady_is_intact(int dir_fd);
/* Save and end. Accepts NULL. */
void steady_close(struct steady **self);

/* Set the clock to `known_us`, a time that is stored in the data. Needed if the clock's file is
 * missing, or if the clock must follow that of another node. */
void steady_begin_at(struct steady *self, uint64_t known_us);

uint64_t steady_us(const struct steady *self);
uint64_t steady_off_us(const struct steady *self);

/* Write the time into the file. Call it every STEADY_SAVE_MS: after a crash of the machine, the
 * clock continues from the last time that was saved. */
enum { STEADY_SAVE_MS = 600000 };
void steady_save(struct steady *self);

#endif
