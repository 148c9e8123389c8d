/* objects: a folder of files that are written as a whole and never changed, such as chunks. It may
 * be on a network file system that several nodes use.
 *
 * An object is there completely or not at all, also after a power loss. Names are never used twice:
 * put a random part in them. So a late or repeated call cannot damage another object. @thread
 * any */
#ifndef COMMON_STORE_OBJECTS_H
#define COMMON_STORE_OBJECTS_H

#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/span.h"
#include "common/store/fs.h"

struct objects {
    int dir_fd;
    const struct fs_ops *ops;
};

/* `address` is dir:PATH; a missing folder is created. `ops` is for tests. Returns 0, or
 * ERR_UNSUPPORTED: another kind of address; or the error of the file system. */
int objects_open(struct objects *self, const char *address, const struct fs_ops *ops);
void objects_close(struct objects *self);

/* Store an object. When it returns 0, the object is on stable storage. After an error it may be
 * there or not: delete it, and try again with another name. The functions return ERR_BAD_REQUEST
 * for a name that is empty, has over 200 bytes or a `/`, begins with a `.`, or ends with `.tmp`. */
int objects_put(const struct objects *self, const char *name, struct span content);
int objects_put_parts(const struct objects *self, const char *name, const struct span *parts,
                      size_t count);

/* Append `size` bytes from `position` on to `out`, or fewer at the end of the object. May return
 * ERR_NOT_FOUND, ERR_NO_MEMORY or ERR_IO; then `out` is unchanged. */
int objects_get(const struct objects *self, const char *name, uint64_t position, size_t size,
                struct buf *out);

/* Delete everything after the first `size` bytes. After a power loss it may be there again. Only for
 * folders that nobody else uses. */
int objects_cut(const struct objects *self, const char *name, uint64_t size);

/* Visit the names of all objects, in any order. After an error some may be missing. */
typedef void objects_visit_fn(void *ud, const char *name);
int objects_list(const struct objects *self, objects_visit_fn *visit, void *ud);

/* Deleting a missing object succeeds. After a power loss the object may be there again. */
int objects_delete(const struct objects *self, const char *name);

/* Delete what interrupted calls of objects_put have left, and sync the folder: an object that was
 * complete when the process was killed may not be on stable storage yet. Only while nobody else
 * stores objects. */
int objects_clean(const struct objects *self);

#endif
