/* room: tells logd which Kafka groups have members and which are empty, and whether room for groups
 * is short. logd decides which expire: logd/consumers/room.c has the rule. Every few seconds, a
 * coordinator also tells logd how many members its groups have.
 *
 * Room is short from nine tenths of a limit on: that of a stream, of the cluster, or of a quota.
 * Every gateway does the same, since the catalogue shows the members of all groups. */
#ifndef FRONTD_KAFKA_CORE_ROOM_H
#define FRONTD_KAFKA_CORE_ROOM_H

#include "common/base/span.h"

struct frontd;
struct owner;

void kafka_room_start(struct frontd *frontd, struct owner *owner);
/* The group with this path has members, or had some until now. */
void kafka_room_note_members(const struct frontd *frontd, struct span path);

#endif
