/* lost_site: keeps the timers of a mirror's source from firing at both sites. A source that returns
 * cannot know by itself that its copies were promoted meanwhile. So the catalogue notes that a
 * mirror copies timers, logd then fires none after its start until the mirror lists the streams
 * (logd/timers/timers.c), and that list names the promoted tables, which go on hold first. */
#ifndef FRONTD_RGP_LOST_SITE_H
#define FRONTD_RGP_LOST_SITE_H

#include "frontd/session/session.h"

/* Call it for each List of a mirror. Returns false if the list must be refused for now, because a
 * table is about to go on hold. */
bool lost_site_hear(struct session *session, const Railgun__List *list);

#endif
