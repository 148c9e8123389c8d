/* lines: reads only what is available: a line from a pipe is returned at once, even if the next one
 * has not arrived yet (fread would wait for a full block). Owns the bytes read ahead; never closes
 * the file. */
#include "adminctl/records/lines.h"

#include <errno.h>
#include <poll.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/err.h"
#include "common/base/text.h"

#include "adminctl/base/ctl.h"

enum { READ_BYTES = 64 << 10, LOOK_MS = 100, COUNT_MS = 1000 };

void lines_init(struct lines *self, int fd)
{
    *self = (struct lines){.fd = fd, .delimiter = span_of("\n")};
}

void lines_init_text(struct lines *self, struct span text)
{
    *self = (struct lines){.fd = -1, .at_end = true};
    buf_append(&self->text, text);
}

void lines_release(struct lines *self)
{
    buf_release(&self->text);
}

/* Wait for input. Returns false if reading must end, even if there is input: a line may never end.
 * A signal may come just before the wait, so the flag is also checked periodically. */
static bool lines_wait(const struct lines *self)
{
    struct pollfd input = {.fd = self->fd, .events = POLLIN};
    if (self->until_ms != 0 && (ctl_now_ms() >= self->until_ms || poll(&input, 1, LOOK_MS) <= 0)) {
        return false;
    }
    while (self->is_stopped != NULL && !self->is_stopped()) {
        if (poll(&input, 1, LOOK_MS) > 0) {
            return true;
        }
    }
    return self->is_stopped == NULL;
}

void lines_note_encoding(const struct lines *self, const char *source)
{
    if (self->has_bom && !self->is_text && self->delimiter.size != 0) {
        ctl_note("warning: %s begins with a byte order mark: its bytes are published as they are. "
                 "If it is text, convert it first: `tail -c +4` for UTF-8, or `iconv -f UTF-16 -t "
                 "UTF-8`",
                 source);
    }
    if (self->has_lone_returns) {
        ctl_note(
            "%s has a carriage return (\\r) inside its first line, but only \\n ends a record. If "
            "\\r ends its lines, convert it first: tr '\\r' '\\n'. If it is one record, "
            "use `adminctl pub --whole`",
            source);
    }
}

/* Read more bytes. Returns 0, also at the end. */
static int lines_fill(struct lines *self)
{
    if (self->start > 0) {
        buf_consume(&self->text, self->start);
        self->scanned -= self->start;
        self->start = 0;
    }
    if (self->text.size > (self->is_text ? LINES_TEXT_BYTES_MAX : LINES_LINE_BYTES_MAX)) {
        buf_consume(&self->text, self->scanned);
        self->scanned = 0;
        bool was_cut = self->is_cut;
        self->is_cut = true;
        return was_cut ? 0 : ERR_TOO_LARGE;
    }
    uint8_t *room = buf_try_reserve(&self->text, READ_BYTES);
    if (room == NULL) {
        return ERR_OVERLOADED;
    }
    if (!lines_wait(self)) {
        self->at_end = true;
        self->is_handed = true;
        self->was_stopped = true;
        buf_reset(&self->text); /* the incomplete line is left out */
        self->scanned = 0;
        return 0;
    }
    ssize_t got;
    do {
        got = read(self->fd, room, READ_BYTES);
    } while (got < 0 && errno == EINTR);
    if (got < 0) {
        return ERR_IO;
    }
    self->at_end = got == 0;
    buf_advance(&self->text, (size_t) got);
    return 0;
}

/* The first delimiter from `from` on, or NULL. */
static const uint8_t *lines_find_end(const struct lines *self, size_t from)
{
    size_t size = self->text.size - from;
    return size == 0 || self->delimiter.size == 0
               ? NULL
               : memmem(self->text.data + from, size, self->delimiter.data, self->delimiter.size);
}

static struct span unread(const struct lines *self)
{
    return span_after(buf_span(&self->text), self->start);
}

bool lines_is_ready(const struct lines *self)
{
    struct pollfd input = {.fd = self->fd, .events = POLLIN};
    struct json_split split = self->split;
    size_t size = 0;
    if (self->has_json && !self->at_end) {
        return json_split_next(&split, unread(self), false, &(struct span){0}, &size) !=
                   JSON_SPLIT_MORE ||
               poll(&input, 1, 0) > 0;
    }
    return self->at_end || lines_find_end(self, self->start) != NULL || poll(&input, 1, 0) > 0;
}

/* Does the line contain a \r that ends a line, as in the files of the classic Mac OS? */
static bool has_lone_return(const struct lines *self, struct span line)
{
    return !self->is_text && span_is(self->delimiter, "\n") &&
           span_find(line, '\r') + 1 < line.size;
}

static int next_line(struct lines *self, struct span *ret_line)
{
    for (;;) {
        const uint8_t *found = lines_find_end(self, self->scanned);
        size_t end = found != NULL ? (size_t) (found - self->text.data) : self->text.size;
        bool is_last =
            self->at_end && (end > self->start || (self->delimiter.size == 0 && !self->is_handed));
        if (found != NULL || is_last) {
            *ret_line = span_make(self->text.data + self->start, end - self->start);
            self->start = end + (found != NULL ? self->delimiter.size : 0);
            self->scanned = self->start;
            bool is_first = !self->is_handed;
            if (is_first) {
                self->has_bom = text_has_bom(*ret_line);
                self->has_lone_returns = has_lone_return(self, *ret_line);
                *ret_line = self->is_text ? text_skip_bom(*ret_line) : *ret_line;
            }
            self->is_handed = true;
            self->has_returns = self->has_returns || (found != NULL && found > ret_line->data &&
                                                      found[0] == '\n' && found[-1] == '\r');
            if (self->is_cut) { /* skip the rest of the line that was too long */
                self->is_cut = false;
                continue;
            }
            if (is_first && found == NULL && self->has_lone_returns) {
                return ERR_USAGE;
            }
            return 1;
        }
        if (self->at_end) {
            return 0;
        }
        /* The text may end with a part of a delimiter: search that part again with the next
         * bytes. */
        size_t kept = self->delimiter.size > 1 ? self->delimiter.size - 1 : 0;
        size_t scanned = self->text.size > kept ? self->text.size - kept : 0;
        self->scanned = scanned > self->start ? scanned : self->start;
        int error = lines_fill(self);
        if (error < 0) {
            return error;
        }
    }
}

int lines_next(struct lines *self, struct span *ret_line)
{
    while (self->has_json && !self->was_stopped) {
        size_t size = 0;
        enum json_split_result found =
            json_split_next(&self->split, unread(self), self->at_end, ret_line, &size);
        if (found == JSON_SPLIT_LINES) {
            self->has_json = false;
            break;
        }
        self->scanned = self->start += size;
        if (found != JSON_SPLIT_MORE) {
            return found == JSON_SPLIT_VALUE;
        }
        if (self->text.size - self->start > LINES_TEXT_BYTES_MAX) {
            self->has_json = false; /* the end of the object is unknown */
            return ERR_TOO_LARGE;
        }
        int error = lines_fill(self);
        if (error < 0) {
            return error;
        }
    }
    return next_line(self, ret_line);
}

bool lines_count_rest(struct lines *self, uint64_t *ret_count)
{
    struct stat info;
    struct span line;
    bool is_file = fstat(self->fd, &info) == 0 && S_ISREG(info.st_mode);
    int got = 1;
    *ret_count = 0;
    self->until_ms = is_file ? 0 : ctl_now_ms() + COUNT_MS;
    while (got != 0) {
        got = lines_next(self, &line);
        if (got < 0 && got != ERR_TOO_LARGE) {
            return false;
        }
        *ret_count += got != 0;
    }
    return !self->was_stopped;
}
