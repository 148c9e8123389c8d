/* doubts: warns about values that are valid, but were probably meant otherwise. */
#ifndef ADMINCTL_BASE_DOUBTS_H
#define ADMINCTL_BASE_DOUBTS_H

/* A small time without a unit, or several with commas. `name` is as the user has written it. */
void doubts_of_times(const char *name, const char *value);
/* A filter of keys with the wildcard of NATS. */
void doubts_of_filter(const char *value);

#endif
