/* purge: removes records. Not repeated, so after a lost connection the outcome is unknown. */

#include "client/admin/admin.h"
#include "client/base/to_wire.h"

int rg_stream_purge(struct rg_client *client, const char *stream, const struct rg_purge *what,
                    struct rg_purged *ret_purged)
{
    int result = admin_check(client, "rg_stream_purge", stream != NULL && what != NULL);
    if (result < 0) {
        return result;
    }
    Railgun__Purge request = {
        OF_TYPE(purge), .stream = text_of(stream), UNLESS_0(before, what->before),
        UNLESS_0(keep, what->before == 0 ? what->keep : 0), UNLESS_0(forget_ids, what->forget_ids)};
    LOCAL_MESSAGE(Railgun__PurgeOk, ok);
    result = ADMIN_ASK(client, PURGE, &request, false, &ok);
    if (result == 0 && ret_purged != NULL) {
        *ret_purged = (struct rg_purged){
            .purged = ok->purged,
            .first_offset = ok->first_offset,
            .next_offset = ok->next_offset,
        };
    }
    return result;
}
