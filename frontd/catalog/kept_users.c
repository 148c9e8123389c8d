/* kept_users: see the header. The file has a mark with a version, a checksum, and the table. */
#include "frontd/catalog/kept_users.h"

#include <fcntl.h>
#include <sys/stat.h>

#include "common/access/users.h"
#include "common/base/bytes.h"
#include "common/base/crc32c.h"
#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/base/str.h"
#include "common/bus/presence.h"
#include "common/daemon/freshness.h"
#include "common/run/log.h"
#include "common/run/side_files.h"
#include "common/store/fs.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"

#include "frontd/catalog/catalog.h"

enum { MARK_SIZE = 8, HEAD_SIZE = MARK_SIZE + 4, NAME_SIZE = 32 };
static const char MARK[MARK_SIZE + 1] = "RGUSERS2";

static void file_name(const struct frontd *frontd, char name[NAME_SIZE])
{
    (void) snprintf(name, NAME_SIZE, "%s.users", frontd->name);
}

/* A frontd that is down misses changes, so remove each file with another checksum. A frontd that runs
 * writes its file again when it gets the change. Runs on the spool's thread. */
static int remove_others(const char *dir, struct span head)
{
    LOCAL_FD(dir_fd, fs_open_dir(dir));
    for (unsigned instance = 0; dir_fd >= 0 && instance < PRESENCE_INSTANCES_MAX; instance++) {
        const char *name = STR_FORMAT(NAME_SIZE, "frontd-%u.users", instance);
        LOCAL_BUF(other);
        if (fs_read_file(dir_fd, name, HEAD_SIZE + USERS_BYTES_MAX, &other) == 0 &&
            (head.size == 0 || !span_begins_with(buf_span(&other), head))) {
            (void) fs_unlink(NULL, dir_fd, name); /* its owner may have removed it */
        }
    }
    return 0;
}

/* An empty table removes the file. */
static void file_write(const struct frontd *frontd, struct span table)
{
    const char *dir = frontd->settings->daemon.run_dir;
    LOCAL_BUF(content);
    char name[NAME_SIZE];
    file_name(frontd, name);
    if (table.size != 0) {
        buf_append(&content, span_make(MARK, MARK_SIZE));
        bytes_put_u32(buf_reserve(&content, 4), crc32c_extend(0, table));
        buf_advance(&content, 4);
        buf_append(&content, table);
    }
    int result = side_files_put(dir, name, buf_span(&content));
    (void) side_files_run(remove_others, dir, /* it fails like the line above */
                          span_make(content.data, min_u64(content.size, HEAD_SIZE)));
    if (result != 0) {
        log_warn("the users cannot be kept",
                 "file=%s/%s error=%s action=\"a frontd that starts without raftd may know older "
                 "users\"",
                 dir, name, err_name(result));
    }
}

void kept_users_write(const struct frontd *frontd)
{
    if (catalog_mode(frontd->catalog)->is_on_hold) { /* the file does not tell of the hold */
        kept_users_remove(frontd);
        return;
    }
    file_write(frontd, users_bytes(catalog_users(frontd->catalog)));
}

void kept_users_remove(const struct frontd *frontd)
{
    file_write(frontd, (struct span){0});
}

/* Put the table into the catalogue. `more` says that other changes follow, so the catalogue does
 * not count as complete. */
static int table_use(const struct frontd *frontd, struct span table)
{
    LOCAL_BUF(changes);
    pb_append_varint(&changes, CATALOG_CHANGES__MORE, 1);
    pb_append_bytes(&changes, CATALOG_CHANGES__USERS, table);
    int result = catalog_apply(frontd->catalog, buf_span(&changes));
    if (result != 0) {
        return result;
    }
    pb_append_varint(&changes, CATALOG_CHANGES__USERS_CHECKSUM,
                     users_checksum(catalog_users(frontd->catalog)));
    freshness_apply(frontd->freshness, buf_span(&changes));
    return 0;
}

/* Get the table from the file. If the file cannot be used, returns the reason, else NULL. */
static const char *file_read(int dir_fd, const char *name, struct buf *content,
                             struct span *ret_table)
{
    struct stat info;
    if (fstatat(dir_fd, name, &info, AT_SYMLINK_NOFOLLOW) != 0 ||
        fs_read_file(dir_fd, name, USERS_BYTES_MAX + HEAD_SIZE, content) != 0) {
        return "it cannot be read";
    }
    if (info.st_uid != geteuid() || (info.st_mode & 077) != 0) {
        return "others own it or may use it";
    }
    if (content->size < HEAD_SIZE || !span_begins_with(buf_span(content), span_of(MARK))) {
        return "it is no file of this version of frontd";
    }
    *ret_table = span_make(content->data + HEAD_SIZE, content->size - HEAD_SIZE);
    return crc32c_extend(0, *ret_table) == bytes_get_u32(content->data + MARK_SIZE)
               ? NULL
               : "it is damaged";
}

void kept_users_take(const struct frontd *frontd)
{
    const char *dir = frontd->settings->daemon.run_dir;
    LOCAL_BUF(content);
    struct span table = {0};
    char name[NAME_SIZE];
    LOCAL_FD(dir_fd, fs_open_dir(dir));
    file_name(frontd, name);
    if (dir_fd >= 0 && fs_has_file(dir_fd, name)) {
        const char *problem = file_read(dir_fd, name, &content, &table);
        if (problem == NULL && table_use(frontd, table) != 0) {
            problem = "it is damaged";
        }
        if (problem == NULL) {
            log_warn("raftd is away: the last known users are used", "file=%s/%s", dir, name);
        } else {
            log_error("the file with the users is ignored",
                      "file=%s/%s reason=\"%s\" action=\"clients with a token wait for raftd\"",
                      dir, name, problem);
        }
    }
}
