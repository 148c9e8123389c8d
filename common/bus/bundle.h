/* bundle: small requests, replies and events wait until the end of the loop's turn. Those for one
 * link then go as one message. @thread the loop's own */
#ifndef COMMON_BUS_BUNDLE_H
#define COMMON_BUS_BUNDLE_H

struct bus;

/* Send the waiting messages now. Call it before work that takes long. */
void bus_flush(struct bus *self);

#endif
