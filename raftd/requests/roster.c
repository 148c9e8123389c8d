/* roster: BUS_CATALOG_ROSTER. Whether the roster is stored is decided when its command is applied.
 * The answer is that of handle_revision. */
#include "raftd/requests/handle.h"

#include "common/base/err.h"
#include "common/wire/catalog.view.h"
#include "raftd/base/raftd.h"

void handle_roster(struct raftd *self, const struct bus_message *message)
{
    Railgun__CatalogCommand command = RAILGUN__CATALOG_COMMAND__INIT;
    if (catalog_level(raftd_catalog(self)) < CLUSTER_LEVEL_JOBS ||
        catalog_roster_view(message->meta).key.size == 0) {
        handle_refuse(self, message->ticket, ERR_BAD_REQUEST, NULL);
        return;
    }
    command.has_roster = 1;
    command.roster.len = message->meta.size;
    command.roster.data = (uint8_t *) (uintptr_t) message->meta.data; /* protobuf-c has no const */
    raftd_propose(self, &command, message->ticket, span_of("/roster"));
}
