/* import_times: makes a new stream from JSON lines, and gives each record the time of its line. */
#ifndef ADMINCTL_BACKUP_IMPORT_TIMES_H
#define ADMINCTL_BACKUP_IMPORT_TIMES_H

#include "adminctl/base/ctl.h"
#include "adminctl/records/lines.h"

/* Create the stream with the settings of the stream `like`, or with the defaults if that is NULL.
 * Store all lines, or delete the stream again. `path` names the lines in errors; "-" is standard
 * input. Returns an exit code after printing the result or the error. */
int import_times(struct ctl *ctl, const char *stream, const char *like, const char *path,
                 struct lines *lines);

#endif
