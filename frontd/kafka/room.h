/* room: tells logd which Kafka groups have members, and which may be deleted because room for groups
 * is short. logd decides: logd/consumers/room.c has the rule.
 *
 * Room is short from nine tenths of a limit on: that of a stream, of the cluster, or of a quota.
 * Every gateway does the same, since the catalogue shows the members of all groups. */
#ifndef FRONTD_KAFKA_ROOM_H
#define FRONTD_KAFKA_ROOM_H

struct frontd;
struct owner;

void kafka_room_start(struct frontd *frontd, struct owner *owner);

#endif
