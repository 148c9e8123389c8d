/* delete: deletes streams, lists deleted ones and undeletes them. */
#ifndef ADMINCTL_STREAM_DELETE_H
#define ADMINCTL_STREAM_DELETE_H

#include "adminctl/base/ctl.h"

/* Print the deleted streams that can be undeleted. `prefix` may be NULL. */
int delete_list_streams(struct ctl *ctl, const char *prefix);

#endif
