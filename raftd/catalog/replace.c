/* replace: see the header. Must never leave a part of a log behind: it would look like an old copy
 * of the data directory. */
#include "raftd/catalog/replace.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

#include "common/base/err.h"
#include "common/base/str.h"
#include "common/run/log.h"
#include "common/run/small_file.h"
#include "common/store/fs_list.h"
#include "common/wire/catalog.view.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "common/wire/recover.view.h"
#include "raftd/catalog/log.h"

enum { PATH_BYTES = 4200, AWAITED_BYTES_MAX = 256, DEPTH_MAX = 4 };

static const char NEXT_FILE[] = "catalogue-next";
static const char AWAITED_FILE[] = "recovery";

/* Write a file; without content, remove it. */
static int put_file(const char *data_dir, const char *name, struct span content)
{
    LOCAL_FD(dir_fd, fs_open_dir(data_dir));
    int error = dir_fd < 0          ? dir_fd
                : content.size != 0 ? fs_write_file(NULL, dir_fd, name, content)
                                    : fs_unlink(NULL, dir_fd, name);
    if (error == 0 && content.size == 0) {
        error = fs_sync_dir(NULL, dir_fd);
    }
    return error;
}

/* --- folders --- */

/* NOLINTNEXTLINE(misc-no-recursion): at most DEPTH_MAX deep */
static int remove_tree(int parent_fd, const char *name, unsigned depth)
{
    if (unlinkat(parent_fd, name, 0) == 0 || errno == ENOENT) {
        return 0;
    }
    int fd = openat(parent_fd, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0) {
        return err_from_errno(errno);
    }
    int error = 0;
    struct fs_list list = fs_list_open(fd, ".");
    while (error == 0 && depth < DEPTH_MAX && fs_list_next(&list)) {
        error = remove_tree(fd, list.name, depth + 1);
    }
    error = fs_list_close(&list) != 0 ? list.error : error;
    fs_close(fd);
    return error == 0 && unlinkat(parent_fd, name, AT_REMOVEDIR) != 0 ? err_from_errno(errno)
                                                                      : error;
}

int replace_remove_folder(const char *data_dir, const char *name)
{
    const char *aside = STR_FORMAT(64, "%s-old", name);
    LOCAL_FD(dir_fd, fs_open_dir(data_dir));
    int error = dir_fd < 0 ? dir_fd : remove_tree(dir_fd, aside, 0);
    if (error == 0 && fs_has_file(dir_fd, name)) {
        error = fs_rename(NULL, dir_fd, name, aside);
        error = error != 0 ? error : fs_sync_dir(NULL, dir_fd);
        error = error != 0 ? error : remove_tree(dir_fd, aside, 0);
    }
    return error;
}

int replace_put_log_aside(const char *data_dir)
{
    int error = replace_remove_folder(data_dir, "journal.bad");
    LOCAL_FD(dir_fd, error != 0 ? error : fs_open_dir(data_dir));
    error = dir_fd < 0 ? dir_fd : fs_rename(NULL, dir_fd, "journal", "journal.bad");
    return error != 0 ? error : fs_sync_dir(NULL, dir_fd);
}

/* --- the generation that is awaited --- */

int replace_read_awaited(const char *data_dir, uint64_t *ret_generation)
{
    LOCAL_BUF(content);
    int error = fs_load(data_dir, AWAITED_FILE, AWAITED_BYTES_MAX, &content);
    *ret_generation = recover_file_view(buf_span(&content)).generation;
    if (error == 0 && *ret_generation == 0) {
        *ret_generation = UINT64_MAX; /* the file is damaged, but the node has left */
    }
    return error == ERR_NOT_FOUND ? 0 : error;
}

int replace_write_awaited(const char *data_dir, uint64_t generation)
{
    LOCAL_BUF(content);
    if (generation != 0) {
        pb_append_varint(&content, RECOVER_FILE__GENERATION, generation);
    }
    return put_file(data_dir, AWAITED_FILE, buf_span(&content));
}

/* --- the catalogue --- */

int replace_prepare(const char *data_dir, struct span copy)
{
    return small_file_save(data_dir, NEXT_FILE, copy);
}

/* The last step removes the file, so all others may be repeated. */
static int take(const char *data_dir, const struct journal_options *journal, struct span copy)
{
    char dir[PATH_BYTES];
    struct journal_options options = *journal;
    (void) snprintf(dir, sizeof(dir), "%s/journal", data_dir);
    options.dir = dir;
    int error = replace_remove_folder(data_dir, "journal");
    if (error != 0) {
        return error;
    }
    error = replace_remove_folder(data_dir, "db");
    if (error == 0 && catalog_copy_view(copy).begins) {
        error = catalog_log_create(&options, catalog_copy_view(copy).log);
    }
    if (error != 0) {
        return error;
    }
    error = replace_write_awaited(data_dir, 0);
    if (error != 0) {
        return error;
    }
    error = small_file_save(data_dir, REPLACE_COPY_FILE, copy);
    if (error != 0) {
        return error;
    }
    return put_file(data_dir, NEXT_FILE, (struct span){0});
}

int replace_finish(const char *data_dir, const struct journal_options *journal)
{
    LOCAL_BUF(copy);
    int error = small_file_load(data_dir, NEXT_FILE, &copy);
    if (error == ERR_NOT_FOUND) {
        return 0;
    }
    error = error != 0 ? error : take(data_dir, journal, buf_span(&copy));
    if (error == 0) {
        log_info("log and database are replaced by another catalogue", "revision=%" PRIu64,
                 catalog_copy_revision(buf_span(&copy)));
    } else {
        log_error("the catalogue cannot be replaced",
                  "dir=\"%s\" file=%s error=%s reason=\"%s\" remedy=\"%s\"", data_dir, NEXT_FILE,
                  err_name(error), err_reason(error),
                  "check the disk, its free space and the permissions, then start again");
    }
    return error;
}
