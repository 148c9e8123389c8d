/* networks: lists of addresses and networks in settings, such as "10.0.0.0/8, ::1". */
#ifndef COMMON_RUN_NETWORKS_H
#define COMMON_RUN_NETWORKS_H

#include <stdbool.h>
#include <stdint.h>

enum { IP_SIZE = 16, IP_V4_AT = 12 };

/* An IPv6 address. IPv4 is ::ffff:0:0/96. */
struct ip {
    uint8_t bytes[IP_SIZE];
};
struct ip ip_of_v4(const void *four);

bool networks_are_valid(const char *list);
bool networks_have(const char *list, struct ip ip);

#endif
