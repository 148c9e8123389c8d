/* reader_events: what this room does when a stream changes. */
#ifndef LOGD_READERS_READER_EVENTS_H
#define LOGD_READERS_READER_EVENTS_H

#include "logd/stream/listeners.h"

extern const struct stream_events READER_EVENTS;

#endif
