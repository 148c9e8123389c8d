/* journal_version: raises the version in the header of the file that is being written, so that
 * older releases refuse the journal. Must never change anything else in a header. @thread owner */
#include "common/store/journal_private.h"

#include <fcntl.h>
#include <unistd.h>

#include "common/base/err.h"

/* The writer never touches a header, and each of its two copies is either old or new. */
static int rewrite_header(const struct journal *self, const struct journal_file_header *header)
{
    char name[JOURNAL_NAME_BYTES];
    uint8_t block[JOURNAL_FILE_HEADER_BYTES];
    struct iovec part = {block, sizeof(block)};
    journal_file_name(header->seq, name);
    journal_file_header_put(header, block);
    int fd = fs_open_file(self->ops, self->dir_fd, name, O_RDWR);
    if (fd < 0) {
        return fd;
    }
    int error = fs_pwritev_all(self->ops, fd, &part, 1, 0);
    error = error != 0 ? error : fs_datasync(self->ops, fd);
    (void) close(fd); /* a failed close loses nothing: the file is synced */
    return error;
}

int journal_raise_last(struct journal *self, uint64_t *ret_seq)
{
    pthread_mutex_lock(&self->lock);
    size_t last = self->file_count - 1; /* only this thread removes files from the list */
    struct journal_file_header header = self->files[last];
    pthread_mutex_unlock(&self->lock);
    *ret_seq = header.seq;
    if (header.is_version_2 || !atomic_load(&self->is_version_2)) {
        return 0;
    }
    header.is_version_2 = true;
    int error = rewrite_header(self, &header);
    pthread_mutex_lock(&self->lock);
    self->files[last].is_version_2 = error == 0;
    pthread_mutex_unlock(&self->lock);
    return error;
}

bool journal_is_version_2(const struct journal *self)
{
    return atomic_load(&self->is_version_2);
}

int journal_use_version_2(struct journal *self)
{
    uint64_t seq;
    if (self->read_only) {
        return ERR_READ_ONLY;
    }
    atomic_store(&self->is_version_2, true);
    return journal_raise_last(self, &seq);
}
