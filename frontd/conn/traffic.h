/* traffic: how many bytes a connection has carried in one direction, and how fast lately. Needs no
 * timer, so an idle connection costs nothing. */
#ifndef FRONTD_CONN_TRAFFIC_H
#define FRONTD_CONN_TRAFFIC_H

#include <stdint.h>

struct conn;

/* Zeroed at first. Time is divided into periods, which begin when the connection is opened. */
struct traffic {
    uint64_t total;
    uint64_t period;   /* the number of the period of the last bytes */
    uint64_t current;  /* bytes in that period */
    uint64_t previous; /* bytes in the period before it */
};

/* `age_ms` is the age of the connection. */
void traffic_add(struct traffic *self, uint64_t bytes, uint64_t age_ms);
/* Bytes per second, during the last 5 to 10 seconds. */
uint64_t traffic_rate(const struct traffic *self, uint64_t age_ms);

struct conn_traffic {
    uint64_t bytes_in;
    uint64_t bytes_out;
    uint64_t in_per_s;
    uint64_t out_per_s;
};
struct conn_traffic conn_traffic(const struct conn *conn);

#endif
