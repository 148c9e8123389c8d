/* changed: the settings of a stream, group or exchange that differ from their defaults. */
#ifndef COMMON_SHOW_CHANGED_H
#define COMMON_SHOW_CHANGED_H

#include <protobuf-c/protobuf-c.h>

#include "common/base/buf.h"
#include "common/wire/client.pb-c.h"

/* `field` of `message` is at `path` in a specification of this type, and is no message. */
bool setting_is_default(const ProtobufCMessageDescriptor *spec_type, const char *path,
                        const ProtobufCMessage *message, const ProtobufCFieldDescriptor *field);

/* Append them for people: "ack_wait 30 s, dlq.stream failed". Long texts are cut. `shown` has the
 * paths to leave out, with a space before and after each. */
void setting_list_changed(const ProtobufCMessage *spec, const char *shown, struct buf *out);

/* Append a group's priorities or rate as they are typed: "1,3,9", "100/m". Nothing if it has none. */
void setting_of_priorities(const Railgun__GroupSpec *spec, struct buf *out);
void setting_of_rate(const Railgun__GroupSpec *spec, struct buf *out);

#endif
