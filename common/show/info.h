/* info: how adminctl and HTTP show streams and groups. */
#ifndef COMMON_SHOW_INFO_H
#define COMMON_SHOW_INFO_H

#include "common/show/output.h"
#include "common/wire/client.pb-c.h"

/* Add a whole object. A stream's stays open. */
void show_stream(struct output *out, const Railgun__StreamInfo *info);
void show_group(struct output *out, const Railgun__GroupInfo *info);
/* The same for either, also for the sums of a topic's partitions. */
void show_described(struct output *out, const Railgun__DescribeOk *answer);

/* Add fields to the open object. */
void show_preview(struct output *out, const Railgun__PreviewOk *answer);
void show_stream_deleted(struct output *out, const char *name, const Railgun__DeleteOk *answer);

void ensure_put_stream_id(struct output *out, ProtobufCBinaryData id);
/* Print the field "locked": the paths, separated by spaces. */
void ensure_put_locked(struct output *out, char *const *paths, size_t count);
/* Print the list "differences". */
void ensure_put_differences(struct output *out, Railgun__Diff *const *diffs, size_t count);
/* The number of differences in locked fields, which an ensure does not change. */
size_t ensure_count_locked(const Railgun__EnsureOk *answer);

#endif
