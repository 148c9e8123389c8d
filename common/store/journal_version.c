/* journal_version: raises the version in the header of the file that is being written, so that
 * older releases refuse the journal. Must never change anything else in a header. @thread owner */
#include "common/store/journal_private.h"

#include <fcntl.h>

#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/store/fs.h"

/* The writer never touches a header, and each of its two copies is either old or new. */
static int rewrite_header(const struct journal *self, const struct journal_file_header *header)
{
    uint8_t block[JOURNAL_FILE_HEADER_BYTES];
    struct iovec part = {block, sizeof(block)};
    const char *name = JOURNAL_FILE_NAME(header->seq);
    journal_file_header_put(header, block);
    LOCAL_FD(fd, fs_open_file(self->ops, self->dir_fd, name, O_RDWR));
    if (fd < 0) {
        return fd;
    }
    int error = fs_pwritev_all(self->ops, fd, &part, 1, 0);
    error = error != 0 ? error : fs_datasync(self->ops, fd);
    return error;
}

int journal_raise_last(struct journal *self, uint64_t *ret_seq)
{
    pthread_mutex_lock(&self->lock);
    size_t last = self->file_count - 1; /* only this thread removes files from the list */
    struct journal_file_header header = self->files[last];
    pthread_mutex_unlock(&self->lock);
    *ret_seq = header.seq;
    if (header.version >= journal_version(self) || journal_version(self) == JOURNAL_VERSION) {
        return 0;
    }
    header.version = journal_version(self);
    int error = rewrite_header(self, &header);
    if (error == 0) {
        pthread_mutex_lock(&self->lock);
        self->files[last].version = header.version;
        pthread_mutex_unlock(&self->lock);
    }
    return error;
}

uint32_t journal_version(const struct journal *self)
{
    uint32_t version = atomic_load(&self->version);
    return version != 0 ? version : JOURNAL_VERSION;
}

int journal_raise_version(struct journal *self, uint32_t version)
{
    uint64_t seq;
    INVARIANT(version <= JOURNAL_VERSION_MAX);
    if (self->read_only) {
        return ERR_READ_ONLY;
    }
    if (version > journal_version(self)) {
        atomic_store(&self->version, version);
    }
    return journal_raise_last(self, &seq);
}
