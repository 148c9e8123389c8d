/* dropped: a note that a daemon has stopped without storing messages that it had taken. The note is
 * an empty file in the run directory, so it needs no disk space. `adminctl down` looks for it. */
#ifndef COMMON_DAEMON_DROPPED_H
#define COMMON_DAEMON_DROPPED_H

#include <stdbool.h>

void dropped_tell(const char *run_dir);
/* Remove the note. Returns false if there was none. */
bool dropped_take(const char *run_dir);

#endif
