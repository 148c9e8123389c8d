/* doubts: warns about values that are valid, but were probably meant otherwise. */
#ifndef ADMINCTL_BASE_DOUBTS_H
#define ADMINCTL_BASE_DOUBTS_H

#include "common/base/buf.h"

/* A small time without a unit, or several with commas. `name` is as the user has written it. */
void doubts_of_times(const char *name, const char *value);
/* A filter of keys with the wildcard of NATS. */
void doubts_of_filter(const char *value);
/* Only append the text of that warning, if there is one. */
void doubts_explain_filter(const char *value, struct buf *out);

#endif
