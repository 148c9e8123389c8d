/* walk: begins a walk over the records of an answer (common/wire/record_walk.h). */
#ifndef FRONTD_GATEWAY_WALK_H
#define FRONTD_GATEWAY_WALK_H

#include "common/wire/record_walk.h"

#include "frontd/gateway/gateway.h"

/* An answer without records, such as an Error, gives an empty walk. */
static inline struct record_walk record_walk_of(const struct gateway_answer *answer)
{
    if (answer->type == BODY(READ_OK)) {
        struct read_ok_view page = read_ok_view(answer->body);
        return record_walk_of_page(&page, answer->batch);
    }
    struct deliver_view deliver = deliver_view(answer->body);
    return record_walk_of_delivery(&deliver, answer->batch);
}

#endif
