/* moment: a time in a small file of the data directory. It is not synced, because the loop would
 * wait. So nothing but reports and the time of chores may depend on it. */
#ifndef LOGD_SHIP_MOMENT_H
#define LOGD_SHIP_MOMENT_H

#include <stdbool.h>
#include <stdint.h>

/* Returns 0 if the file cannot be read, or is damaged. */
uint64_t moment_read(int dir_fd, const char *name);
/* Returns false if it failed. */
bool moment_write(int dir_fd, const char *name, uint64_t time_us);

#endif
