/* dedup: shows the message IDs that a stream remembers, and forgets them. */
#include "common/base/err.h"

#include "client/admin/admin.h"
#include "client/base/to_wire.h"

static int dedup_ask(struct rg_client *client, const char *stream, Railgun__Dedup *request,
                     struct rg_dedup_info *ret_info, const char *function)
{
    LOCAL_MESSAGE(Railgun__DedupOk, ok);
    int result = admin_check(client, function, stream != NULL);
    if (result < 0) {
        return result;
    }
    request->stream = borrowed(stream);
    result = ADMIN_ASK(client, DEDUP, request, &ok);
    if (result == 0 && ret_info != NULL) {
        *ret_info = (struct rg_dedup_info){
            .ids = ok->ids,
            .hot = ok->hot,
            .cold = ok->cold,
            .memory_bytes = ok->memory_bytes,
            .oldest_us = ok->oldest_us,
            .shrunk = ok->shrunk,
            .found = ok->found,
            .offset = ok->offset,
            .ts_us = ok->ts_us,
            .forgotten = ok->forgotten,
        };
    }
    return result;
}

int rg_dedup_describe(struct rg_client *client, const char *stream, struct rg_dedup_info *ret_info)
{
    Railgun__Dedup request = RAILGUN__DEDUP__INIT;
    return dedup_ask(client, stream, &request, ret_info, "rg_dedup_describe");
}

int rg_dedup_find(struct rg_client *client, const char *stream, struct rg_bytes id,
                  struct rg_dedup_info *ret_info)
{
    Railgun__Dedup request = {MESSAGE(dedup), WITH(id, binary_of(id.data, id.size))};
    if (id.data == NULL || id.size == 0) {
        return error_note(ERR_USAGE, "rg_dedup_find: the ID is missing");
    }
    return dedup_ask(client, stream, &request, ret_info, "rg_dedup_find");
}

int rg_dedup_forget(struct rg_client *client, const char *stream, struct rg_bytes id,
                    struct rg_dedup_info *ret_info)
{
    Railgun__Dedup request = {MESSAGE(dedup), WITH(forget, true), UNLESS_0(all, id.data == NULL),
                              .has_id = id.data != NULL, .id = binary_of(id.data, id.size)};
    if (id.data == NULL && id.size != 0) {
        return error_note(ERR_USAGE, "rg_dedup_forget: data is NULL, but its size is not 0");
    }
    return dedup_ask(client, stream, &request, ret_info, "rg_dedup_forget");
}
