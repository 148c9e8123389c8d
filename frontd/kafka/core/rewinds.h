/* rewinds: which clients have gone back to the start of a topic that was created again. A client
 * fetches and commits on different connections, so it is known by its ID and its host. Only this
 * gateway's fetches count, and old ones are forgotten. */
#ifndef FRONTD_KAFKA_CORE_REWINDS_H
#define FRONTD_KAFKA_CORE_REWINDS_H

#include "frontd/kafka/core/call.h"

void kafka_note_rewind(const struct kafka_call *call, const struct catalog_stream *stream);
bool kafka_has_rewound(const struct kafka_call *call, const struct catalog_stream *stream);

#endif
