/* roster: BUS_CATALOG_ROSTER. Whether the roster is stored is decided when its command is applied.
 * The answer is that of handle_revision. */
#include "raftd/requests/handle.h"

#include "common/base/err.h"
#include "common/wire/catalog.view.h"
#include "common/wire/stamp.h"
#include "raftd/base/raftd.h"

int handle_roster(struct raftd *self, struct call *call)
{
    LOCAL_BUF(roster);
    pb_append_without(&roster, call->message->meta, STAMP_FIELD);
    if (catalog_roster_view(buf_span(&roster)).key.size == 0) {
        return ERR_BAD_REQUEST;
    }
    ProtobufCBinaryData bytes = binary_of(roster.data, roster.size);
    raftd_propose(self, RAFTD_COMMAND(WITH(roster, bytes)), call->ticket, span_of("/roster"));
    return 0;
}
