/* authors: a group's settings reach only as far as the rights of the users who gave them.
 *
 * Settings belong to a group's name, and workers bring them to any topic with the server's rights.
 * So the stored lines name up to two users, whose present rights count in each stream:
 *
 * - The last *author* needs `manage`. Otherwise a native group that exists stays as it is.
 * - The *sender*, who chose the dead-letter topic, needs `consume`. Otherwise the stream's records
 *   do not go there.
 *
 * A user who has the right in all streams is not named. */
#ifndef FRONTD_KAFKA_GROUPS_AUTHORS_H
#define FRONTD_KAFKA_GROUPS_AUTHORS_H

#include "frontd/kafka/core/call.h"

/* Add the names to the lines that this client gives to the group. */
void authors_note(const struct kafka_call *call, struct span native, struct buf *lines);
/* Add the names that are stored, for a change that leaves all settings as they are. */
void authors_keep(const struct kafka_call *call, struct span native, struct buf *lines);
/* Fill the empty `lines` with the settings that count for the group in this stream. Returns NULL,
 * or why the group must not begin there. */
const char *authors_settings_in(const struct kafka_call *call, const struct catalog_stream *stream,
                                struct span native, struct buf *lines);

#endif
