/* watch: reports that clients still write to the source of a promoted stream. Changes no record. */
#include <inttypes.h>

#include "common/base/minmax.h"
#include "copier/copy.h"

/* The records that the source writes by itself are no split. */
static int find_split(struct copy *self, bool *ret_is_split)
{
    uint64_t from = max_u64(self->info.fork, self->watched_end);
    int result = attempt_begin(self);
    if (result == 0) {
        result = self->mirror->type->find_client(self->attempt.reader, from, self->sight.end,
                                                 ret_is_split, &self->why);
    }
    self->watched_end = result == 0 && !*ret_is_split ? self->sight.end : from;
    return result;
}

int watch_turn(struct copy *self)
{
    LOCAL_BUF(advice);
    int result = self->info.has_fork ? 0 : copy_tell(self, (struct copy_view){0});
    bool is_split = true;
    if (result == 0 && self->mirror->type->find_client != NULL &&
        self->info.source_end <= self->info.fork) {
        result = find_split(self, &is_split);
    }
    if (settings_source_is_newer(self, self->info.encoded)) {
        buf_printf(&advice,
                   WATCH_TAKEN_OVER ". At this site, save the records from offset %" PRIu64
                                    " on, and delete the stream",
                   copy_info_view(buf_span(&self->attempt.info.copy)).fork);
    }
    return result != 0 || !is_split
               ? result
               : copy_tell(self, (struct copy_view){WITH(source_end, self->sight.end),
                                                    WITH(warning, buf_span(&advice))});
}
