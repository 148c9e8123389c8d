/* key_events: what this room does when a stream changes. */
#ifndef LOGD_KEYS_KEY_EVENTS_H
#define LOGD_KEYS_KEY_EVENTS_H

#include "logd/stream/listeners.h"

extern const struct stream_events KEY_EVENTS;

#endif
