/* printing: collects records and writes them together: whenever there is no next one yet, or when
 * there are enough. */
#include "adminctl/records/printing.h"

#include <inttypes.h>
#include <sys/stat.h>
#include <unistd.h>

#include "adminctl/records/format.h"
#include "adminctl/records/message.h"
#include "common/base/clock.h"
#include "common/base/err.h"

enum { WRITE_AT_BYTES = 64 << 10, LOOK_MS = 10 };

void printing_flush(struct printing *self, uint64_t next)
{
    struct stat before;
    bool is_file = fstat(STDOUT_FILENO, &before) == 0 && S_ISREG(before.st_mode);
    self->is_over = output_write(buf_span(&self->out)) != 0 || message_output_is_closed();
    buf_reset(&self->out);
    if (!output_is_lost()) {
        self->next = next;
    } else if (is_file) {
        /* if this fails, the file ends with a part of a record: import reports it */
        (void) !ftruncate(STDOUT_FILENO, before.st_size);
    }
}

static void print_record(struct printing *self, const struct rg_record *record)
{
    bool is_null = self->null_format != NULL && rg_record_is_null(record);
    const char *format = is_null ? self->null_format : self->format;
    const uint32_t *partition = self->has_partition ? &self->partition : NULL;
    self->count--;
    if (self->json && self->has_all_fields) {
        format_exported(&self->out, record, partition);
    } else {
        format_record_in(&self->out, self->json ? NULL : format, record, partition);
    }
    if (self->out.size >= WRITE_AT_BYTES) {
        printing_flush(self, record->offset + 1);
    }
}

static bool is_at_end(const struct rg_reader *reader)
{
    return rg_reader_offset(reader) >= rg_reader_end(reader) && rg_reader_end(reader) != 0;
}

/* Wait for a record before the end. With a filter, the reader may get on without finding one: then
 * the time starts again. */
static int wait_for_record(struct rg_reader *reader, uint32_t wait_ms, struct rg_record *ret_record)
{
    int result = RG_ERR_AGAIN;
    uint64_t since_us = timesource_monotonic_us(timesource_system());
    for (uint64_t now_us = since_us;
         result == RG_ERR_AGAIN && !is_at_end(reader) && now_us - since_us <= wait_ms * 1000ULL;) {
        uint64_t before = rg_reader_offset(reader);
        result = rg_reader_next(reader, LOOK_MS, ret_record);
        now_us = timesource_monotonic_us(timesource_system());
        since_us = rg_reader_offset(reader) != before ? now_us : since_us;
    }
    return result;
}

int printing_run(struct printing *self, struct ctl *ctl, struct rg_reader *reader)
{
    int exit_code = CTL_OK;
    uint32_t wait_ms = self->follow ? 1000 : (uint32_t) ctl->timeout_ms;
    self->next = rg_reader_offset(reader);
    while (self->count > 0 && !self->is_over && !message_is_stopped()) {
        struct rg_record record;
        if ((self->to != 0 && rg_reader_offset(reader) >= self->to) ||
            (!self->follow && rg_reader_caught_up(reader))) {
            break;
        }
        int result = rg_reader_next(reader, 0, &record);
        if (result == RG_ERR_AGAIN) {
            printing_flush(self, rg_reader_offset(reader));
            if (!self->follow && is_at_end(reader)) {
                break;
            }
            result = self->follow || !self->is_selective
                         ? rg_reader_next(reader, wait_ms, &record)
                         : wait_for_record(reader, wait_ms, &record);
        }
        if (result == RG_ERR_AGAIN) {
            if (self->follow) {
                continue;
            }
            if (!is_at_end(reader) && !rg_reader_caught_up(reader)) {
                exit_code = ctl_refuse(ERR_TIMEOUT,
                                       "nothing came for %u ms: the records from offset %" PRIu64
                                       " on are not printed. Try again later",
                                       wait_ms, rg_reader_offset(reader));
            }
            break;
        }
        /* the error is reported, and reading continues after the damaged range */
        if (result == RG_ERR_CORRUPT) {
            exit_code = CTL_FAIL_CALL(ctl, result, "a part of the stream is damaged");
            continue;
        }
        if (result < 0) {
            exit_code = CTL_FAIL_CALL(ctl, result, "cannot continue reading");
            break;
        }
        if (self->to != 0 && record.offset >= self->to) {
            break;
        }
        if (self->topic != NULL) {
            const struct rg_place place = rg_place_of(ctl->client, self->topic, record.offset);
            self->partition = place.partition;
            record.offset = place.offset;
        }
        if (self->wants == NULL || self->wants(&record)) {
            print_record(self, &record);
        }
    }
    printing_flush(self, rg_reader_offset(reader));
    buf_release(&self->out);
    return exit_code == CTL_OK && output_is_lost() ? CTL_FAILED : exit_code;
}
