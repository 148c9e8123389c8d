/* rights_changed: applies new rights to what a session has open. Only what they no longer allow
 * ends, with DENIED. Lower rooms call it through frontd->rights_changed. */
#ifndef FRONTD_RGP_RIGHTS_CHANGED_H
#define FRONTD_RGP_RIGHTS_CHANGED_H

#include "frontd/session/session.h"

/* Call it after the session's roles or rules have changed. It may close the connection. */
void rights_changed(struct session *session);
/* Call it when users have changed: one may have reserved an inbox to which others listen. */
void rights_check_reservations(struct frontd *frontd);
/* Call it when the catalogue has changed: a stream may now get dead letters from a denied one. */
void rights_check_dead_letters(struct frontd *frontd);

#endif
