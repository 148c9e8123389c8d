/* lost_tokens: after a recovery, names the tokens that may have been revoked by a lost change: the
 * catalogue has them, but the copy of the users in the object store does not. */
#ifndef ADMINCTL_LOST_TOKENS_H
#define ADMINCTL_LOST_TOKENS_H

struct ctl;

/* Prints notes; nothing if there is no store or no token. Needs a connection as root. */
void lost_tokens_tell(struct ctl *ctl);

#endif
