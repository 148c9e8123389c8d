/* connection_id: the name by which operators find and close a client's connection. */
#ifndef FRONTD_SESSION_CONNECTION_ID_H
#define FRONTD_SESSION_CONNECTION_ID_H

#include <inttypes.h>

#include "common/base/str.h"

#include "frontd/session/session.h"

enum { CONNECTION_ID_SIZE = 96 };

/* The text lives until the block ends. */
#define CONNECTION_ID(session)                                                                     \
    STR_FORMAT(CONNECTION_ID_SIZE, "%" PRIu64 "-%s-%" PRIx64 "-%" PRIu64, (session)->frontd->node, \
               (session)->frontd->name, bus_epoch((session)->frontd->bus), (session)->publisher)

#endif
