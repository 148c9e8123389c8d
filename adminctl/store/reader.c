/* reader: see the header. */
#include "adminctl/store/reader.h"

#include <stdlib.h>

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/wire/scan.h"

#include "adminctl/base/ctl.h"
#include "adminctl/base/request.h"
#include "adminctl/store/store.h"

int lost_list(struct ctl *ctl, const char *folder, const char *after,
              Railgun__ClusterOk **ret_answer)
{
    Railgun__Cluster request = {MESSAGE(cluster), .op = RAILGUN__CLUSTER__OP__STORE_LIST,
                                .object = borrowed(folder), .after = borrowed(after)};
    return store_send(ctl, &request, "list what is in the store", ret_answer);
}

int lost_walk(void *ctl, const char *folder, const char *after, saved_name_fn *visit, void *ud)
{
    char *last = mem_strdup(after);
    int result = 0;
    for (bool more = true; more;) {
        LOCAL_MESSAGE(Railgun__ClusterOk, answer);
        result = lost_list(ctl, folder, last, &answer);
        more = result == 0 && answer->n_objects != 0;
        for (size_t i = 0; more && i < answer->n_objects; i++) {
            more = visit(ud, answer->objects[i]);
        }
        if (more) {
            mem_free(last);
            last = mem_strdup(answer->objects[answer->n_objects - 1]);
        }
    }
    mem_free(last);
    return result;
}

static int read_bytes(struct ctl *ctl, const char *name, uint64_t begin, size_t size,
                      struct lost_object *object)
{
    struct buf *out = &object->content;
    while (out->size < size) {
        LOCAL_MESSAGE(Railgun__ClusterOk, answer);
        LOCAL_MESSAGE(Railgun__Error, refusal);
        Railgun__Cluster request = {MESSAGE(cluster), WITH(op, RAILGUN__CLUSTER__OP__STORE_READ),
                                    .object = borrowed(name), WITH(position, begin + out->size)};
        int error = ASK_QUIETLY(ctl, &request, &answer, &refusal);
        if (error == ERR_TIER_UNAVAILABLE) {
            bool has_reason = refusal != NULL && refusal->detail != NULL;
            object->problem = mem_strdup(has_reason ? refusal->detail : err_text(error));
        }
        object->is_missing = error == ERR_NOT_FOUND;
        if (error == ERR_TIER_UNAVAILABLE || error == ERR_NOT_FOUND) {
            return 0;
        }
        if (error != 0) {
            return ask_explain(ctl, error, refusal, "read the store");
        }
        size_t got = answer->content.len;
        buf_append(out, span_make(answer->content.data, got));
        if (got == 0) {
            break;
        }
    }
    return 0;
}

int lost_read(void *ctl, const char *name, uint64_t begin, size_t size, struct buf *out,
              char **ret_problem)
{
    struct lost_object object = {.content = *out, .problem = *ret_problem};
    int result = read_bytes(ctl, name, begin, size, &object);
    *out = object.content;
    *ret_problem = object.problem;
    return result;
}

int lost_read_whole(struct ctl *ctl, const char *name, struct lost_object *ret_object)
{
    enum { OBJECT_BYTES_MAX = 128 << 20 };
    *ret_object = (struct lost_object){0};
    return read_bytes(ctl, name, 0, OBJECT_BYTES_MAX, ret_object);
}

void lost_object_release(struct lost_object *self)
{
    buf_release(&self->content);
    MEM_FREE(self->problem);
}

struct reading {
    struct ctl *ctl;
    struct recents *recents;
    bool lacks; /* an object was deleted meanwhile */
    int result;
};

static bool read_object(void *ud, const char *name)
{
    struct reading *self = ud;
    struct lost_object object;
    int error = 0;
    if (!recents_lack(self->recents, span_of(name))) {
        return true;
    }
    self->result = lost_read_whole(self->ctl, name, &object);
    if (object.is_missing) {
        self->lacks = true;
    } else if (object.problem != NULL) {
        recents_add_problem(self->recents, name, object.problem);
    } else if (self->result == 0) {
        error = recents_add(self->recents, name, buf_span(&object.content));
    }
    if (error != 0) {
        self->result = ctl_refuse(ERR_IO,
                                  "the recent changes do not fit into a temporary file: %s. Set "
                                  "TMPDIR to a folder with more room",
                                  err_reason(error));
    }
    lost_object_release(&object);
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
