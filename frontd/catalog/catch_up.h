/* catch_up: a change of the catalogue is answered without a frontd that stands still or does not
 * run (frontd/rgp/effect.h). So after a stall, and after its start in a cluster, a frontd takes no
 * input of clients until it has the revision of the catalogue's leader.
 *
 * Streams have to work without that leader. So the wait is short, and after one in vain there is no
 * other until the leader has answered. A frontd whose turns are all slow stops waiting, too. */
#ifndef FRONTD_CATALOG_CATCH_UP_H
#define FRONTD_CATALOG_CATCH_UP_H

struct catch_up;
struct frontd;
struct upstream;

/* `*raftd` is always the raftd in use. */
struct catch_up *catch_up_new(struct frontd *frontd, struct upstream *const *raftd);
/* Call it whenever the catalogue has changed, or has become known. */
void catch_up_look(struct catch_up *self);

#endif
