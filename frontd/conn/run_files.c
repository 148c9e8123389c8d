/* run_files: see the header. Must never let a reader see half of a file. */
#include "frontd/conn/run_files.h"

#include <fcntl.h>

#include "common/base/err.h"
#include "common/base/str.h"
#include "common/store/fs_line.h"

enum { INSTANCES_MAX = 64 }; /* the largest value of the key `instance` */

/* Does the address file of the frontd with this instance number end with ":PORT"? */
static bool file_names_port(const struct run_files *self, uint64_t instance, uint64_t wanted)
{
    const struct settings *settings = self->frontd->settings;
    LOCAL_BUF(path);
    buf_printf(&path, "%s/frontd-%" PRIu64 ".%saddress", settings->daemon.run_dir, instance,
               self->prefix);
    return wanted != 0 && fs_line_port(buf_text(&path)) == wanted;
}

bool run_files_share_port(const struct run_files *self, uint64_t port)
{
    bool is_ours = false;
    for (uint64_t i = 0; i < INSTANCES_MAX && !is_ours; i++) {
        is_ours = i != self->frontd->settings->daemon.instance && file_names_port(self, i, port);
    }
    return is_ours;
}

static void run_file_path(const struct run_files *self, const char *kind, struct buf *out)
{
    buf_printf(out, "%s/%s.%s%s", self->frontd->settings->daemon.run_dir, self->frontd->name,
               self->prefix, kind);
}

/* Write a file of one line in the run directory, atomically. */
static int run_file_write(const struct run_files *self, const char *kind, const char *text)
{
    LOCAL_BUF(path);
    LOCAL_BUF(temporary);
    ssize_t size = (ssize_t) strlen(text);
    int result = 0;
    run_file_path(self, kind, &path);
    buf_printf(&temporary, "%s.new", buf_text(&path));
    int fd =
        open(buf_text(&temporary), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC | O_NOFOLLOW, 0640);
    if (fd < 0 || write(fd, text, (size_t) size) != size) {
        result = err_from_errno(errno);
    }
    if (fd >= 0 && close(fd) < 0) {
        result = err_from_errno(errno);
    }
    if (result == 0 && rename(buf_text(&temporary), buf_text(&path)) < 0) {
        result = err_from_errno(errno);
    }
    return result;
}

int run_files_write_address(const struct run_files *self, const union address *address)
{
    char text[ADDRESS_TEXT_SIZE];
    address_format(address, text, sizeof(text));
    return run_file_write(self, "address", STR_FORMAT(ADDRESS_TEXT_SIZE + 1, "%s\n", text));
}

int run_files_write_port(const struct run_files *self, unsigned port)
{
    return run_file_write(self, "port", STR_FORMAT(16, "%u\n", port));
}

void run_files_remove(const struct run_files *self)
{
    static const char *const kinds[] = {"port", "address"};
    LOCAL_BUF(path);
    for (size_t i = 0; i < sizeof(kinds) / sizeof(kinds[0]); i++) {
        buf_reset(&path);
        run_file_path(self, kinds[i], &path);
        /* if the old file cannot be removed, the next start replaces it */
        (void) unlink(buf_text(&path));
    }
}
