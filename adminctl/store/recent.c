/* recent: see the header. Owns nothing between calls. */
#include "adminctl/store/recent.h"

#include <stdlib.h>

#include "common/base/err.h"
#include "common/base/mem.h"

#include "adminctl/base/ctl.h"
#include "adminctl/store/reader.h"

enum { OBJECT_BYTES_MAX = 64 << 20 };

struct reading {
    struct ctl *ctl;
    struct recents *recents;
    bool lacks; /* an object was empty, or was deleted meanwhile */
    int result;
};

static bool read_object(void *ud, const char *name)
{
    struct reading *self = ud;
    LOCAL_BUF(object);
    char *problem = NULL;
    if (!recents_lack(self->recents, span_of(name))) {
        return true;
    }
    self->result = lost_read(self->ctl, name, 0, OBJECT_BYTES_MAX, &object, &problem);
    self->lacks = self->lacks || (problem == NULL && object.size == 0);
    if (problem != NULL) {
        recents_add_problem(self->recents, name, problem);
        buf_reset(&object);
    }
    int error = self->result == 0 ? recents_add(self->recents, name, buf_span(&object)) : 0;
    if (error != 0) {
        self->result = ctl_refuse(ERR_IO,
                                  "the recent changes do not fit into a temporary file: %s. Set "
                                  "TMPDIR to a folder with more room",
                                  err_reason(error));
    }
    mem_free(problem);
    return self->result == 0;
}

int recents_read(struct ctl *ctl, struct recents **ret_recents)
{
    const char *folder = getenv("TMPDIR");
    struct reading self = {ctl, recents_new(folder != NULL ? folder : "/var/tmp"), true, 0};
    for (unsigned i = 0; self.result == 0 && self.lacks && i < RECENTS_LISTS_MAX; i++) {
        self.lacks = false;
        int result = lost_walk(ctl, RECENT_FOLDER, "", read_object, &self);
        self.result = result != 0 ? result : self.result;
    }
    *ret_recents = self.recents;
    return self.result;
}
