/* side_files: see the header. Owns the spool. */
#include "common/run/side_files.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/store/fs.h"

enum { WAIT_US = 1000000 }; /* less than the silence that ends a session */

static struct spool spool;

static void flush(void)
{
    (void) spool_flush(&spool); /* the process ends anyway */
}

void side_files_start(void)
{
    if (spool_start(&spool)) {
        (void) atexit(flush); /* there is room for 32 */
    }
}

static int put(const char *path, struct span content)
{
    const char *name = strrchr(path, '/') + 1;
    LOCAL_BUF(dir);
    buf_append(&dir, span_make(path, (size_t) (name - path)));
    LOCAL_FD(dir_fd, fs_open_dir(buf_text(&dir)));
    return dir_fd < 0          ? dir_fd
           : content.size != 0 ? fs_write_file(NULL, dir_fd, name, content)
                               : fs_unlink(NULL, dir_fd, name);
}

int side_files_put(const char *dir, const char *name, struct span content)
{
    LOCAL_BUF(path);
    buf_printf(&path, "%s/%s", dir, name);
    return spool_run(&spool, &(struct spool_order){put, buf_text(&path), content, .replaces = true,
                                                   .wait_us = WAIT_US});
}

int side_files_run(spool_fn *run, const char *path, struct span data)
{
    return spool_run(&spool, &(struct spool_order){run, path, data, .wait_us = WAIT_US});
}

static int make_dirs(const char *dir, struct span nothing)
{
    (void) nothing;
    return fs_make_dirs(dir);
}

void side_files_make_dirs(const char *dir)
{
    (void) side_files_run(make_dirs, dir, (struct span){0}); /* see the header */
}
