/* survey: lets the monitoring port describe streams and consumers exactly as the API does. */
#ifndef FRONTD_NATS_JETSTREAM_SURVEY_H
#define FRONTD_NATS_JETSTREAM_SURVEY_H

#include "frontd/nats/jetstream/jetstream.h"

/* Does JetStream leave this stream out of the lists for this client? */
bool jet_survey_hides(const struct jet *self, const struct catalog_stream *stream);
/* Send the information about a stream, or its group, to the subject `reply` of the host. The names
 * are native; `group` may be empty. It waits for a count of subjects only until `until_ms`. */
void jet_survey_ask(struct jet *self, struct span stream, struct span group, struct span reply,
                    uint64_t until_ms);

#endif
