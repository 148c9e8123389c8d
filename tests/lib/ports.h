/* ports: keeps the ports of tests apart that run at the same time in one network. */
#ifndef TESTS_LIB_PORTS_H
#define TESTS_LIB_PORTS_H

#include <stdint.h>

enum { PORTS_IN_BLOCK = 100 };

/* Returns the first port of a block of free ones. No other test gets them, even while their daemons
 * are down. A test keeps its 16 newest blocks. */
uint16_t ports_take(void);

#endif
