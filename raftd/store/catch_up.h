/* catch_up: keeps a catalogue that was set back from harming the object store, which may be newer.
 *
 * `cluster recover` sets a catalogue back, and so does `node restored` on a lone node. The leader
 * then reads the store's copy. If that has no changes which the catalogue lacks
 * (raftd/catalog/lost_changes.h), all goes on. Otherwise `stream repair` takes them, or gives them
 * up. @thread loop */
#ifndef RAFTD_STORE_CATCH_UP_H
#define RAFTD_STORE_CATCH_UP_H

#include "common/run/owner.h"
#include "raftd/catalog/catalog.h"

struct catch_up;
struct loop;
struct object_store;
struct raftd;

/* `on_news` is called when catch_up_problem may have changed. */
struct catch_up *catch_up_new(struct owner *owner, struct raftd *raftd, struct object_store *store,
                              struct loop *loop, void (*on_news)(void *ud), void *ud);
/* Call it when commands can be proposed, before the first request. */
void catch_up_begin(struct catch_up *self);
/* The store or its keys were changed. */
void catch_up_forget(struct catch_up *self);
/* The operator has named the store. So it is the right one, even without a readable copy. */
void catch_up_trust(struct catch_up *self);

/* This lone node was restored, and its catalogue does not show the hold yet. */
bool catch_up_is_unnoted(const struct catch_up *self);
/* While this is true, nothing may be changed in the store, and no grace period may end. */
bool catch_up_is_due(const struct catch_up *self);
/* Why, for people; "": it may be over in a moment. */
const char *catch_up_problem(const struct catch_up *self);

/* These return 0, or an error with the reason in `detail`. */

/* Borrow the store's catalogue for this turn; NULL: it is not newer. ERR_OVERLOADED: it is being
 * read. */
int catch_up_saved(struct catch_up *self, const struct catalog **ret_saved, struct buf *detail);
/* May this request create or update its object? A new one could take the name or number of a lost
 * one. A new version of old settings would displace the store's. */
int catch_up_admit(struct catch_up *self, const struct ensure_request *request, bool creates,
                   struct buf *detail);
/* Propose the lost changes of a stream; 0: all. If the catalogue lacks the stream, call it before
 * and after the command that enters it is proposed. */
int catch_up_propose(struct catch_up *self, uint64_t log_group, struct buf *detail);

#endif
