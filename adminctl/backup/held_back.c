/* held_back: see the header. Must never fail a command: busy topics always have open transactions. */
#include "adminctl/backup/held_back.h"

#include <inttypes.h>

#include "adminctl/base/ctl.h"

uint64_t held_back_end(const Railgun__StreamInfo *stream)
{
    bool hides = stream->has_stable_offset && stream->stable_offset < stream->next_offset;
    return hides ? stream->next_offset : 0;
}

uint64_t held_back_tell(const char *stream, const char *file, uint64_t reached, uint64_t end)
{
    if (reached >= end) {
        return 0;
    }
    ctl_note("warning: the %s lacks the offsets %" PRIu64 " to %" PRIu64 " of stream '%s': an open "
             "transaction holds them back, also those of other publishers. Repeat the command when "
             "it has ended; `adminctl stream info %s` shows it",
             file, reached, end - 1, stream, stream);
    return end - reached;
}
