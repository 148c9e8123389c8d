/* deleted_list: `stream ls --deleted` with one row for each deletion of a Kafka topic. */
#ifndef ADMINCTL_STREAM_DELETED_LIST_H
#define ADMINCTL_STREAM_DELETED_LIST_H

#include "common/wire/client.pb-c.h"

#include "adminctl/base/ctl.h"

/* Ask and print. A topic has the ID of its partition 0. Returns an exit code. */
int deleted_list_show(struct ctl *ctl, const Railgun__List *request);

#endif
