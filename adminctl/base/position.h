/* position: the help of options that take a place in a stream. */
#ifndef ADMINCTL_BASE_POSITION_H
#define ADMINCTL_BASE_POSITION_H

#include "adminctl/base/ctl.h"

#define POSITION_HELP CTL_START_FORMS ". TIME is when a record was stored, not its Kafka timestamp"

#endif
