/* format: prints records and ephemeral messages in a given format:
 *     both       %p payload  %k key  %h headers (name=value ...)  %s size  %%  \n \t \0 \\
 *     records    %o offset  %t time  %i id  %a attempt  %d put or del  %K printable key
 *                %P partition
 *     ephemeral  %T topic  %r reply address */
#ifndef ADMINCTL_RECORDS_FORMAT_H
#define ADMINCTL_RECORDS_FORMAT_H

#include "adminctl/base/output.h"
#include "client/railgun.h"
#include "common/base/buf.h"

/* Returns NULL if the format is valid, else what is wrong. */
const char *format_check(const char *format);
const char *format_check_delivery(const char *format);

/* Append the record in this format, which format_check has accepted. NULL: as one line of JSON,
 * with offset, ts_us, payload (or payload_base64 if it is not UTF-8), id, key, headers, attempt. */
void format_record(struct buf *out, const char *format, const struct rg_record *record);
/* The same for a record of a Kafka topic. JSON gains `partition`, unless that is NULL. */
void format_record_in(struct buf *out, const char *format, const struct rg_record *record,
                      const uint32_t *partition);
/* Append the record as a line of an export: JSON with all fields, also the unused ones. */
void format_exported(struct buf *out, const struct rg_record *record, const uint32_t *partition);

/* Like format_record, for ephemeral messages: topic, payload, key, headers, reply_to. */
void format_delivery(struct buf *out, const char *format, const struct rg_es_delivery *delivery);

#endif
