/* inspect: shows a journal file frame by frame and checks every checksum. Read-only, needs no
 * server, and does not trust any length in the file. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "common/base/crc32c.h"
#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/str.h"
#include "common/replica/replica.h"
#include "common/store/fs.h"
#include "common/store/journal_format.h"
#include "common/wire/packed_summary.h"

#include "adminctl/base/command.h"

enum { PREVIEW_BYTES = 48 };

struct inspecting {
    struct output *out;
    const uint8_t *data;
    uint64_t size;
    struct journal_file_header header;
    uint64_t only_group; /* 0: all */
    uint64_t limit;
    uint64_t frames;
    uint64_t shown;
    uint64_t damaged;
};

static const char *type_text(enum journal_type type)
{
    return type == JOURNAL_ENTRY        ? "entry"
           : type == JOURNAL_HARD_STATE ? "hard_state"
           : type == JOURNAL_TRUNCATE   ? "truncate"
           : type == JOURNAL_MARK       ? "mark"
                                        : "unknown";
}

/* Log group 1 belongs to raftd; streams have the groups from 1024 on. */
static const char *kind_text(const struct journal_entry *entry)
{
    static const char *const stream_kinds[] = {
        "",      "batch",   "config",  "group", "acks",      "trim",   "ids",    "state",
        "clock", "publish", "shipped", "txn",   "forwarded", "remove", "removed"};
    if (entry->type != JOURNAL_ENTRY) {
        return "";
    }
    if (entry->kind == REPLICA_KIND_BLANK || entry->kind == REPLICA_KIND_MEMBERS) {
        return entry->kind == REPLICA_KIND_BLANK ? "blank" : "members";
    }
    if (entry->group == 1) {
        return "command";
    }
    return entry->kind < sizeof(stream_kinds) / sizeof(stream_kinds[0]) ? stream_kinds[entry->kind]
                                                                        : "unknown";
}

/* The codec of a packed batch, or nothing. An origin and a transaction may come before a batch. */
static const char *codec_text(struct span payload, uint32_t count)
{
    static const char *const codecs[] = {"", "gzip", "snappy", "lz4", "zstd"};
    static const size_t places[] = {0, 24, 32};
    struct packed_summary summary;
    for (size_t i = 0; i < sizeof(places) / sizeof(places[0]) && places[i] < payload.size; i++) {
        if (packed_read(span_make(payload.data + places[i], payload.size - places[i]), &summary) &&
            summary.count == count) {
            return codecs[summary.codec];
        }
    }
    return "";
}

static void put_frame(struct inspecting *self, uint64_t at, const struct journal_frame *frame,
                      bool intact)
{
    char text[4 * PREVIEW_BYTES + 8];
    const struct journal_entry *entry = &frame->entry;
    uint64_t preview = frame->length < PREVIEW_BYTES ? frame->length : PREVIEW_BYTES;
    self->frames++;
    if ((self->only_group != 0 && entry->group != self->only_group) || self->shown >= self->limit) {
        return;
    }
    self->shown++;
    output_object(self->out, NULL);
    output_number(self->out, "byte", at);
    output_text(self->out, "type", span_of(type_text(entry->type)));
    output_text(self->out, "kind", span_of(kind_text(entry)));
    output_number(self->out, "group", entry->group);
    output_number(self->out, "term", entry->term);
    output_number(self->out, "index", entry->index);
    output_number(self->out, "base_offset", entry->base);
    output_number(self->out, "records", entry->count);
    output_number(self->out, "ts_us", entry->ts_us);
    output_number(self->out, "payload_bytes", frame->length);
    struct span payload =
        span_make(self->data + at + JOURNAL_FRAME_BYTES, intact ? frame->length : 0);
    output_text(self->out, "packed", span_of(codec_text(payload, entry->count)));
    output_text(self->out, "durable_upto",
                span_make(text, (size_t) snprintf(text, sizeof(text), "%" PRIu64 ":%" PRIu32,
                                                  frame->durable_upto >> 32,
                                                  (uint32_t) frame->durable_upto)));
    output_text(self->out, "state", span_of(intact ? "ok" : "DAMAGED payload"));
    output_text(
        self->out, "payload",
        span_of(str_escape(span_make(self->data + at + JOURNAL_FRAME_BYTES, intact ? preview : 0),
                           text, sizeof(text))));
    output_end(self->out);
}

/* Returns the position of the first intact frame header from `at` on, or the file size if there is
 * none. Ignores frames of an earlier use of the file. */
static uint64_t find_frame(const struct inspecting *self, uint64_t at,
                           struct journal_frame *ret_frame)
{
    for (; at + JOURNAL_FRAME_BYTES <= self->size; at += JOURNAL_ALIGN) {
        if (journal_frame_get(self->data + at, self->header.salt,
                              journal_position(self->header.seq, at), ret_frame)) {
            return at;
        }
    }
    return self->size;
}

static void put_gap(struct inspecting *self, uint64_t from, uint64_t to)
{
    self->damaged++;
    output_object(self->out, NULL);
    output_number(self->out, "byte", from);
    output_text(self->out, "type", span_of("DAMAGED"));
    output_number(self->out, "bytes", to - from);
    output_end(self->out);
}

static void walk(struct inspecting *self)
{
    uint64_t at = JOURNAL_FILE_HEADER_BYTES;
    for (;;) {
        struct journal_frame frame;
        uint64_t found = find_frame(self, at, &frame);
        if (found == self->size) {
            /* no more frames: the rest is zeros, an incomplete frame, or frames of an earlier use
             * of the file */
            return;
        }
        if (found != at) {
            put_gap(self, at, found);
        }
        uint64_t bytes = journal_frame_size(frame.length);
        bool fits = bytes <= self->size - found;
        bool intact = fits && crc32c_extend(0, span_make(self->data + found + JOURNAL_FRAME_BYTES,
                                                         frame.length)) == frame.crc_payload;
        self->damaged += !intact;
        put_frame(self, found, &frame, intact);
        at = fits ? found + bytes : found + JOURNAL_FRAME_BYTES;
    }
}

static int inspect_journal(struct ctl *ctl, struct inspecting *self)
{
    int error = self->size < JOURNAL_FILE_HEADER_BYTES
                    ? ERR_BAD_FORMAT
                    : journal_file_header_get(self->data, &self->header);
    if (error < 0) {
        return ctl_fail(ctl, error,
                        error == ERR_CORRUPT
                            ? "not a journal file, or both copies of its header are damaged"
                            : "not a journal file of this version",
                        "cannot inspect it");
    }
    self->out = report_object(ctl);
    output_number(self->out, "seq", self->header.seq);
    output_number(self->out, "file_bytes", self->header.file_bytes);
    output_number(self->out, "previous", self->header.previous);
    output_list(self->out, "frames");
    walk(self);
    output_end(self->out);
    output_number(self->out, "frames_total", self->frames);
    output_number(self->out, "damaged", self->damaged);
    if (output_finish(&self->out) < 0) {
        return CTL_FAILED;
    }
    return self->damaged == 0 ? CTL_OK : CTL_FAILED;
}

static struct inspecting inspecting = {.limit = 10000};
static const struct option_spec inspect_specs[] = {
    {"group", 'g', OPTION_NUMBER, &inspecting.only_group, "N",
     "only frames of this log group (shown by `stream info`)"},
    {"limit", 'n', OPTION_NUMBER, &inspecting.limit, "N",
     "show at most N frames (default 10,000; all are checked)"},
};

static int cmd_inspect(struct ctl *ctl)
{
    struct stat info;

    const char *path = ctl->arguments[0];
    LOCAL_FD(fd, open(path, O_RDONLY | O_CLOEXEC));
    if (fd < 0 || fstat(fd, &info) < 0) {
        int cause = errno;
        return ctl_refuse(cause == ENOENT ? ERR_NOT_FOUND : ERR_IO, "cannot open '%s': %s", path,
                          strerror(cause));
    }
    if (S_ISDIR(info.st_mode)) {
        return ctl_refuse(ERR_USAGE, "'%s' is a folder: give one of its files", path);
    }
    inspecting.size = S_ISREG(info.st_mode) ? (uint64_t) info.st_size : 0;
    uint8_t *data = inspecting.size <= UINT64_C(1) << 30 ? mem_try_new(inspecting.size) : NULL;
    int error = data == NULL ? ERR_TOO_LARGE : fs_pread_all(NULL, fd, data, inspecting.size, 0);
    if (error < 0) {
        mem_free(data);
        return ctl_fail(ctl, error, "a journal file is at most 1 GiB", "cannot read '%s'", path);
    }
    inspecting.data = data;
    int result = inspect_journal(ctl, &inspecting);
    mem_free(data);
    return result;
}

const struct command inspect_commands[] = {
    {.usage = "adminctl inspect FILE.jnl [--group N] [--limit N]",
     .summary = "show a journal file of a data directory",
     .help = "Show the frames of a journal file (DATA_DIR/journal/*.jnl of logd and raftd), and "
             "check all checksums. Changes nothing, and works while the daemon runs. Exit code 1 "
             "if something is damaged.",
     OPTIONS(inspect_specs),
     .run = cmd_inspect},
    {0},
};
