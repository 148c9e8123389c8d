/* shred: see the header. Deletes nothing: logd does that (logd/ship/clean.h). */
#include "adminctl/store/shred.h"

#include "common/base/err.h"
#include "common/chunk/relatives.h"
#include "common/wire/scan.h"

#include "adminctl/base/request.h"
#include "adminctl/store/reader.h"
#include "adminctl/store/saved_catalog.h"
#include "adminctl/store/store.h"

static void add(struct shred *self, const struct uuid *id)
{
    size_t i = 0;
    while (i < self->count && !uuid_equal(&self->ids[i], id)) {
        i++;
    }
    if (i == self->count && i < SHRED_STREAMS_MAX) {
        self->ids[self->count++] = *id;
    }
}

struct looking {
    struct shred *shred;
    struct uuid found;
    bool has_found;
};

static bool on_name(void *ud, const char *name)
{
    struct looking *self = ud;
    self->has_found = relatives_stream_of(span_of(name), &self->found) &&
                      relatives_are(&self->found, &self->shred->stream);
    return false;
}

/* Add the stream and its relatives, as far as they have objects. */
static int add_relatives(struct ctl *ctl, struct shred *self)
{
    static const char *const folders[] = {"h/", "s/"};
    int result = 0;
    for (size_t i = 0; i < sizeof(folders) / sizeof(folders[0]); i++) {
        struct looking looking = {self, relatives_first(&self->stream), true};
        while (result == 0 && looking.has_found) {
            char after[CHUNK_OBJECT_NAME_BYTES];
            relatives_behind(&looking.found, folders[i][0], after);
            struct uuid before = looking.found;
            looking.has_found = false;
            result = lost_walk(ctl, folders[i], after, on_name, &looking);
            looking.has_found = looking.has_found && !uuid_equal(&before, &looking.found);
            if (looking.has_found) {
                add(self, &looking.found);
            }
        }
    }
    return result;
}

int shred_begin(struct ctl *ctl, char *name, const char *what, struct shred *ret_shred)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, answer);
    LOCAL_MESSAGE(Railgun__Error, refusal);
    struct uuid id;
    Railgun__Describe request = {MESSAGE(describe), WITH(kind, RAILGUN__KIND__KIND_STREAM),
                                 .name = name};
    int error = ASK_QUIETLY(ctl, &request, &answer, &refusal);
    if (error == ERR_NOT_FOUND || error == ERR_STREAM_DELETED) {
        return 0;
    }
    if (error != 0) {
        return ask_explain(ctl, error, refusal, what);
    }
    const Railgun__StreamInfo *info = answer->stream;
    (void) uuid_from_bytes(bytes_of(info->stream_id), &ret_shred->stream); /* the server sends it */
    /* Streams that release 0.1.0 has restored are no relatives. */
    for (size_t i = 0; i < info->n_restored_from; i++) {
        if (uuid_from_bytes(bytes_of(info->restored_from[i]), &id) == 0) {
            add(ret_shred, &id);
        }
    }
    bool is_closed = info->spec != NULL && info->spec->restoring;
    add(ret_shred, &ret_shred->stream);
    int result = is_closed ? add_relatives(ctl, ret_shred) : 0;
    if (result == 0 && is_closed && ret_shred->count > 1) {
        result =
            ctl_refuse(ERR_DIFFERS,
                       "stream '%s' is still being restored, so the store would keep the objects "
                       "of the lost stream. Repeat `adminctl restore` first",
                       name);
    }
    return result;
}

int shred_wait(struct ctl *ctl, struct shred *self, struct span id)
{
    struct uuid deleted = {{0}};
    (void) uuid_from_bytes(id, &deleted);          /* the server sends it */
    if (!relatives_are(&deleted, &self->stream)) { /* it was deleted before */
        self->count = 0;
    }
    self->stream = deleted;
    add(self, &deleted);
    int result = add_relatives(ctl, self);
    result = result == 0 ? store_wait_erased(ctl, self->ids, self->count) : result;
    result = result == 0 ? lost_copy_wait(ctl) : result;
    if (result != 0) {
        ctl_note("the stream is deleted, but may not be shredded yet. To wait for that, repeat "
                 "the command with --id %s",
                 UUID_TEXT(&deleted));
    }
    return result;
}
