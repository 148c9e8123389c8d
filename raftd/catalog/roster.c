/* catalog_roster: the members of Kafka groups. Only frontds read them. */
#include "raftd/catalog/private.h"

void catalog_tell_roster(void *catalog, struct span change)
{
    catalog_tell(catalog,
                 &(struct catalog_change){.kind = CATALOG_ROSTER_CHANGED, .roster = change});
}

void catalog_put_roster(struct catalog *self, struct span change)
{
    rosters_put(&self->rosters, change, self->snapshot);
    catalog_tell_roster(self, change);
}

int catalog_restore_roster(struct catalog *self, struct span message)
{
    rosters_put(&self->rosters, message, self->snapshot);
    return 0;
}
