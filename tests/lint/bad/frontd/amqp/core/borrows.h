/* borrows: one protocol must not include the headers of another. */
#include "frontd/kafka/core/kafka.h"
