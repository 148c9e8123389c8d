/* label: gateways keep their own settings in the `labels` of a stream or group. */
#ifndef FRONTD_GATEWAY_LABEL_H
#define FRONTD_GATEWAY_LABEL_H

#include "common/base/str.h"

/* The value of the line NAME=VALUE; empty if there is none. */
static inline struct span label_of(struct span labels, const char *name)
{
    while (labels.size != 0) {
        struct span line = str_take(&labels, '\n');
        if (span_is(str_take(&line, '='), name)) {
            return line;
        }
    }
    return span_of("");
}

#endif
