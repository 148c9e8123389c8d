/* store_check: the values of Describe.check, which client.proto explains. */
#ifndef COMMON_WIRE_STORE_CHECK_H
#define COMMON_WIRE_STORE_CHECK_H

enum { STORE_CHECK_NEWEST = 1, STORE_CHECK_ALL = 2, STORE_CHECK_SWEEP = 3 };

#endif
