/* ship: connects the parts of this module. They upload records to the object store (upload.h),
 * delete them from this disk when there is little room (evict.h), fetch them again (load.h), mend
 * what the store has lost (audit.h), delete objects that are no longer needed (clean.h), and make
 * the others smaller (rewrite.h). */
#ifndef LOGD_SHIP_SHIP_H
#define LOGD_SHIP_SHIP_H

#include "common/bus/bus.h"
#include "logd/base/request.h"

struct logd;
struct shipper;
struct stream;

struct shipper *shipper_new(struct logd *logd);

/* Continue uploads and begin to fetch wanted records. Call it at the end of each turn. */
void shipper_turn(struct shipper *self);

/* Upload all records that the stream has now, as soon as possible. */
void shipper_ship(struct shipper *self, struct stream *stream);
/* Upload a head of the stream, after the records that are wanted, and before the streams of a
 * round. */
void shipper_want_head(struct shipper *self, struct stream *stream);
/* Upload all records of all streams, and delete what is not needed. It happens once a day. */
void shipper_begin_round(struct shipper *self);
/* Is a round still deleting or rewriting objects? */
bool shipper_is_cleaning(const struct shipper *self);
/* May a new object with the stream's older records be on its way to the store? */
bool shipper_may_copy(const struct shipper *self, const struct stream *stream);
/* Calls uploader_mark. */
uint64_t shipper_mark(const struct shipper *self, const struct stream *stream);
/* The loop's time when the last round began; 0: there was none. */
uint64_t shipper_round_ms(const struct shipper *self);

/* Begin the upload or the check that a LogStreamInfo asks for. */
void shipper_take_request(struct shipper *self, struct stream *stream, bool ships, uint32_t check);
/* Handle a message of tierd or raftd. */
void shipper_receive(const struct request *request);
/* A session has begun or ended. */
struct store *shipper_store(const struct shipper *self);
/* Is an upload or a check working with this stream? */
bool shipper_uses(const struct shipper *self, const struct stream *stream);

#endif
