/* freshness: in these tests, the catalogue is never outdated. */
#include "common/daemon/freshness.h"

bool freshness_is_stuck(const struct freshness *self)
{
    (void) self;
    return false;
}
