/* ship: uploads records to the object store, and then deletes them from this disk when there is
 * little room.
 *
 * The leader of a stream uploads one object after the other. It reads each object back, compares
 * it, and then writes to the stream's log that the records are in the store. Replicas may evict
 * them when this entry is committed. chunk/shipped.h says how readers recognise the right object if
 * several leaders, or copies of a data directory, have uploaded. */
#ifndef LOGD_SHIP_SHIP_H
#define LOGD_SHIP_SHIP_H

#include <stdbool.h>
#include <stdint.h>

#include "common/bus/bus.h"

struct logd;
struct shipper;
struct stream;

struct shipper *shipper_new(struct logd *logd);
/* Waits for its thread. Call it when the bus is closed. Accepts NULL. */
void shipper_destroy(struct shipper **self);

/* Continue uploads and begin to fetch wanted records. Call it at the end of each turn. */
void shipper_turn(struct shipper *self);

/* Upload all records that the stream has now, as soon as possible. */
void shipper_ship(struct shipper *self, struct stream *stream);

/* Handle a message of tierd or raftd. */
void shipper_receive(struct shipper *self, const struct bus_message *message);
/* A session has begun or ended. */
struct store *shipper_store(const struct shipper *self);
void shipper_on_up(struct shipper *self, const struct bus_link *link);
void shipper_on_down(struct shipper *self, const struct bus_link *link);

#endif
