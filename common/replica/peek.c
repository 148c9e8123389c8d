/* peek: see the header. Changes nothing. */
#include "common/replica/peek.h"

#include "common/replica/private.h"

bool replica_peek(const struct replica *self, uint64_t index, struct journal_entry *ret_entry)
{
    const struct raft_trail_entry *own =
        self->core != NULL ? raft_trail_at(&self->core->trail, index) : NULL;
    if (own != NULL) {
        *ret_entry = (struct journal_entry){.type = JOURNAL_ENTRY,
                                            .kind = own->note.kind,
                                            .group = self->group,
                                            .term = own->term,
                                            .index = index,
                                            .payload = own->payload};
    }
    return own != NULL;
}
