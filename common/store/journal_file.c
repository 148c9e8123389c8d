/* journal_file: names, sizes and states of the journal's files. Owns no state: the callers hold the
 * descriptors. Must never give a file its final name before its header is on disk. */
#include "common/store/journal_private.h"

#include <fcntl.h>
#include <inttypes.h>
#include <string.h>
#include <unistd.h>

#include "common/base/err.h"
#include "common/base/rand.h"
#include "common/base/str.h"
#include "common/store/fs.h"

enum { SEQ_DIGITS = 10 };

const char *journal_file_name(uint64_t seq, char name[JOURNAL_NAME_BYTES])
{
    return str_format(name, JOURNAL_NAME_BYTES, "%010" PRIu32 ".jnl", (uint32_t) seq);
}

const char *journal_index_name(uint64_t seq, char name[JOURNAL_NAME_BYTES])
{
    return str_format(name, JOURNAL_NAME_BYTES, "%010" PRIu32 ".idx", (uint32_t) seq);
}

const char *journal_spare_name(unsigned slot, char name[JOURNAL_NAME_BYTES])
{
    return str_format(name, JOURNAL_NAME_BYTES, "spare-%u", slot);
}

bool journal_name_seq(const char *name, const char *suffix, uint64_t *ret_seq)
{
    if (strlen(name) != SEQ_DIGITS + strlen(suffix) || strcmp(name + SEQ_DIGITS, suffix) != 0) {
        return false;
    }
    uint64_t seq = 0;
    if (str_to_u64(span_make(name, SEQ_DIGITS), &seq) != 0 || seq == 0 || seq > UINT32_MAX) {
        return false;
    }
    *ret_seq = seq;
    return true;
}

int journal_file_fill(const struct fs_ops *ops, int fd, uint64_t from, uint64_t bytes)
{
    /* Linux caches a file in units as large as its first writes. Each later write and sync visits
     * all blocks of its unit, so these must be small. */
    static const uint8_t zeros[64 << 10];
    while (bytes > 0) {
        uint64_t step = bytes < sizeof(zeros) ? bytes : sizeof(zeros);
        struct iovec part = {.iov_len = step};
        const uint8_t *data = zeros; /* iovec has no const; pwritev does not write to it */
        memcpy(&part.iov_base, &data, sizeof(data));
        int error = fs_pwritev_all(ops, fd, &part, 1, from);
        if (error != 0) {
            return error;
        }
        from += step;
        bytes -= step;
    }
    return fs_datasync(ops, fd);
}

int journal_file_allocate(const struct fs_ops *ops, int dir_fd, const char *name, uint64_t bytes)
{
    int fd = fs_open_file(ops, dir_fd, name, O_RDWR | O_CREAT | O_TRUNC);
    if (fd < 0) {
        return fd;
    }
    int error = fs_allocate(ops, fd, 0, bytes);
    if (error == ERR_UNSUPPORTED) {
        error = journal_file_fill(ops, fd, 0, bytes); /* slower, but also reserves the space */
    }
    if (error != 0) {
        (void) close(fd);                    /* the file is removed anyway */
        (void) fs_unlink(ops, dir_fd, name); /* if this fails, the next start removes the file */
        return error;
    }
    return fd;
}

int journal_file_adopt(const struct fs_ops *ops, int dir_fd, const char *name, int fd,
                       struct journal_file_header *header)
{
    uint8_t block[JOURNAL_FILE_HEADER_BYTES];

    header->salt = entropy_u64();
    journal_file_header_put(header, block);
    struct iovec part = {block, sizeof(block)};
    int error = fs_pwritev_all(ops, fd, &part, 1, 0);
    if (error == 0) {
        error = fs_datasync(ops, fd);
    }
    const char *final = JOURNAL_FILE_NAME(header->seq);
    if (error == 0) {
        error = fs_rename(ops, dir_fd, name, final);
    }
    if (error == 0) {
        error = fs_sync_dir(ops, dir_fd);
    }
    return error;
}
