/* mirror_secret: reads the file of a mirror's --secret-file. */
#ifndef ADMINCTL_STREAM_MIRROR_SECRET_H
#define ADMINCTL_STREAM_MIRROR_SECRET_H

#include "common/base/buf.h"

/* Fill the empty `secret` for the source `from`. Returns 0, or an error that it has printed. */
int mirror_secret_read(const char *from, const char *path, struct buf *secret);

#endif
