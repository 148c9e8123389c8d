/* uncommitted: the Kafka groups whose members read this stream, but have committed no offset in it.
 * Their coordinator reports them every few seconds, so that they can be found stalled. They are
 * only in the leader's memory, and are forgotten when the reports stop. */
#ifndef LOGD_CONSUMERS_UNCOMMITTED_H
#define LOGD_CONSUMERS_UNCOMMITTED_H

#include "common/base/name.h"
#include "common/wire/log.view.h"

struct groups;

struct uncommitted {
    uint64_t id; /* see common/gateways/uncommitted_id.h */
    char name[NAME_SIZE_MAX + 1];
    uint32_t members;
    bool counts_old;    /* the records before first_new wait for the members, too */
    uint64_t first_new; /* the stream's next offset at the first report */
    uint64_t since_ms;  /* of the first report */
    uint64_t told_ms;   /* of the last report */
};

/* Take a report. Its `control` has the group's name, and with `to`, only new records count. */
void uncommitted_hear(struct groups *self, const struct log_group_control_view *told);
/* Returns NULL unless the group was reported lately. */
const struct uncommitted *uncommitted_find(const struct groups *self, uint64_t id);

#endif
