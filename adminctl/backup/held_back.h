/* held_back: records that no backup or export gets, because an open transaction hides them. */
#ifndef ADMINCTL_BACKUP_HELD_BACK_H
#define ADMINCTL_BACKUP_HELD_BACK_H

#include "common/wire/client.pb-c.h"

/* The stream's end if a transaction hides records now; otherwise 0. */
uint64_t held_back_end(const Railgun__StreamInfo *stream);
/* Warn if the file, which ends before offset `reached`, lacks such records. Returns how many. */
uint64_t held_back_tell(const char *stream, const char *file, uint64_t reached, uint64_t end);

#endif
