/* first_partition: see the header. Must never let a second name evade a rule for the first one. */
#include "frontd/session/first_partition.h"

#include "frontd/catalog/timer_tables.h"
#include "frontd/catalog/topic.h"
#include "frontd/session/subject_rights.h"

struct span session_real_name(const struct session *session, struct span name)
{
    struct span real = topic_real_name(session->frontd->catalog, session->namespace_, name);
    if (real.size == name.size || !session->has_marked_corrs) {
        return real;
    }
    /* Of those gateways, only JetStream needs the name. Rules for its subjects do not know it. */
    const struct catalog_stream *stream = session_stream(session, real);
    return session->outlet->serves_jetstream && !subject_rights_apply(session) && stream != NULL &&
                   topic_begun_by(stream).count > 1 && timer_tables_target(stream).size == 0
               ? real
               : name;
}
