/* folder: keeps objects in a folder, which may be on a network file system. The parts of a name are
 * folders and a file. Must never create the store's own folder: if a file system is not mounted,
 * objects would go to the disk below. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "common/base/search.h"
#include "common/base/str.h"
#include "common/store/fs_list.h"
#include "common/store/objects.h"
#include "tierd/store/private.h"

enum { PUT_TRIES = 10, ID_DIGITS = 32, YOUNG_S = 5 };

struct folder {
    struct store base;
    uint64_t tidy_us; /* when to look for empty folders again; monotonic time */
    char path[PATH_MAX - STORE_NAME_SIZE];
};

static struct folder *folder_of(struct store *base)
{
    return (struct folder *) (void *) base;
}

int store_open_folder(const char *path, struct buf *problem, struct store **ret_store)
{
    if (path[0] != '/' || strlen(path) >= sizeof(((struct folder *) NULL)->path)) {
        buf_append_text(problem, "the path must begin with a /, as in dir:/mnt/backup/railgun");
        return ERR_BAD_CONFIG;
    }
    struct folder *self = MEM_NEW(struct folder);
    (void) snprintf(self->path, sizeof(self->path), "%s", path);
    *ret_store = &self->base;
    return 0;
}

static void folder_close(struct store *base)
{
    mem_free(base);
}

/* --- errors --- */

/* Write the problem and its remedy. Returns ERR_TIER_UNAVAILABLE. */
static int fail(struct folder *self, int error)
{
    bool is_forbidden = errno == EACCES;
    const char *remedy = "";
    if (error == ERR_NOT_FOUND) {
        remedy = ": is the file system mounted? Else create the folder";
    } else if (error == ERR_STORAGE_FULL) {
        remedy = ": free space there";
    }
    buf_reset(&self->base.problem);
    buf_printf(&self->base.problem, "%s: %s%s", self->path, err_reason(error), remedy);
    if (remedy[0] == '\0' && access(self->path, W_OK | X_OK) != 0) {
        buf_append_text(&self->base.problem,
                        errno == EROFS
                            ? ": mount it for reading and writing"
                            : ": the user that runs Railgun must be able to write there");
    } else if (remedy[0] == '\0' && is_forbidden) {
        buf_append_text(&self->base.problem,
                        ": the user that runs Railgun needs the same number on all nodes (id -u)");
    }
    return ERR_TIER_UNAVAILABLE;
}

/* On NFS, a folder that another machine has removed is stale. */
static bool is_gone(int error)
{
    return error == ERR_NOT_FOUND || (error != 0 && errno == ESTALE);
}

/* Open the folder with this object. *ret_file is the last part of the name. Returns ERR_NOT_FOUND
 * if there is no such folder inside the store. */
static int open_parent(struct folder *self, const char *name, bool create, struct objects *objects,
                       const char **ret_file)
{
    const char *slash = strrchr(name, '/');
    int error = 0;
    LOCAL_FD(root_fd, fs_open_dir(self->path));
    if (root_fd < 0) {
        return fail(self, root_fd);
    }
    *ret_file = slash != NULL ? slash + 1 : name;
    const char *path =
        STR_FORMAT(PATH_MAX, "%s/%.*s", self->path, (int) (slash != NULL ? slash - name : 0), name);
    int dir_fd = fs_open_dir(path);
    if (dir_fd == ERR_NOT_FOUND && create) {
        error = fs_make_dirs(path);
        dir_fd = error == 0 ? fs_open_dir(path) : error;
    }
    if (dir_fd == ERR_NOT_FOUND) {
        return ERR_NOT_FOUND;
    }
    if (dir_fd < 0) {
        return fail(self, dir_fd);
    }
    *objects = (struct objects){dir_fd, NULL};
    return 0;
}

/* --- objects --- */

static int put_once(struct folder *self, const char *name, struct span content)
{
    struct objects objects;
    const char *file;
    int error = open_parent(self, name, true, &objects, &file);
    if (error == 0) {
        error = objects_put(&objects, file, content);
        error = is_gone(error) ? ERR_NOT_FOUND : error != 0 ? fail(self, error) : 0;
        objects_close(&objects);
    }
    return error;
}

/* Another thread or node may remove the unfinished file, or the object's folder while that is still
 * empty. */
static int folder_put(struct store *base, const char *name, struct span content)
{
    struct folder *self = folder_of(base);
    int error = ERR_NOT_FOUND;
    for (unsigned i = 0; i < PUT_TRIES && error == ERR_NOT_FOUND; i++) {
        error = put_once(self, name, content);
    }
    return error == ERR_NOT_FOUND ? fail(self, error) : error;
}

static int folder_get(struct store *base, const char *name, uint64_t position, uint64_t size,
                      struct buf *out, uint64_t *ret_object_size)
{
    struct folder *self = folder_of(base);
    struct objects objects;
    struct stat info;
    const char *file;
    int error = open_parent(self, name, false, &objects, &file);
    if (error != 0) {
        return error;
    }
    if (fstatat(objects.dir_fd, file, &info, AT_SYMLINK_NOFOLLOW) != 0) {
        error = err_from_errno(errno);
    } else {
        uint64_t all = (uint64_t) info.st_size;
        uint64_t left = position < all ? all - position : 0;
        size = size != 0 && size < left ? size : left;
        *ret_object_size = all;
        error = size > STORE_OBJECT_MAX ? ERR_TOO_LARGE
                                        : objects_get(&objects, file, position, (size_t) size, out);
    }
    if (error != 0 && error != ERR_NOT_FOUND && error != ERR_TOO_LARGE) {
        error = fail(self, error);
    }
    objects_close(&objects);
    return error;
}

static int folder_remove(struct store *base, const char *name)
{
    struct folder *self = folder_of(base);
    struct objects objects;
    const char *file;
    int error = open_parent(self, name, false, &objects, &file);
    if (error == 0) {
        error = objects_delete(&objects, file);
        if (error == 0) { /* a power failure must not bring erased records back */
            error = fs_sync_dir(objects.ops, objects.dir_fd);
        }
        error = error != 0 ? fail(self, error) : 0;
        objects_close(&objects);
    }
    if (error == 0 && strchr(name, '/') != strrchr(name, '/')) { /* the top folders stay */
        /* fails unless this was the last object there */
        (void) rmdir(STR_FORMAT(PATH_MAX, "%s/%.*s", self->path, (int) (file - name), name));
    }
    return error == ERR_NOT_FOUND ? 0 : error;
}

/* --- lists --- */

/* Names are collected in steps, the smallest first, so that a folder with millions of files needs
 * little memory. */
enum { STEP = STORE_LIST_MAX + 1, ENTRIES_MAX = 2 * STEP, DAY_S = 86400 };
enum { UNFINISHED_S = 300 }; /* longer than any upload may take */

#define UNFINISHED ".tmp" /* as fs_write_file names files that it writes */

/* The name of a folder with this suffix comes after the names of everything in the folder. */
static const char LAST[] = "\x7f";

struct entries {
    char *names[ENTRIES_MAX]; /* full names; those of folders end with `/` */
    size_t count;
    bool is_cut; /* larger names were dropped */
};

struct walk {
    struct folder *folder;
    const struct store_query *query;
    size_t visited;
    bool has_more;
};

/* Sort, and keep only the smallest names. */
static void entries_settle(struct entries *self)
{
    qsort(self->names, self->count, sizeof(self->names[0]), compare_text_pointers);
    while (self->count > STEP) {
        mem_free(self->names[--self->count]);
        self->is_cut = true;
    }
}

static void entries_release(struct entries *self)
{
    while (self->count != 0) {
        mem_free(self->names[--self->count]);
    }
    mem_free(self);
}

/* Add an entry if it comes after this name, or if it is a folder that may contain such names. */
static void entries_add(struct entries *self, const char *folder, const struct fs_list *entry,
                        const char *after)
{
    char name[STORE_NAME_SIZE];
    int size = snprintf(name, sizeof(name) - 1, "%s%s", folder, entry->name);
    if (size < 0 || (size_t) size >= sizeof(name) - 1 || !store_name_is_valid(name)) {
        return;
    }
    bool is_wanted = strcmp(name, after) > 0;
    if (fs_list_is_dir(entry)) {
        name[size] = '/';
        name[size + 1] = '\0';
        int order = strncmp(name, after, (size_t) size + 1);
        is_wanted = order > 0 || (order == 0 && after[size + 1] != LAST[0]);
    }
    if (is_wanted) {
        self->names[self->count++] = mem_strdup(name);
        if (self->count == ENTRIES_MAX) {
            entries_settle(self);
        }
    }
}

static bool is_unfinished(const char *name)
{
    return strlen(name) > strlen(UNFINISHED) && str_ends_with(name, UNFINISHED);
}

/* Delete the file if an interrupted upload has left it. Nobody is writing a file whose last write
 * was UNFINISHED_S ago. Touching the folder `clock_fd` gives the file system's time, so the clocks
 * of the nodes do not matter. Returns whether the file was deleted. */
static bool clean(int dir_fd, const char *name, int clock_fd)
{
    struct stat folder;
    struct stat file;
    return is_unfinished(name) && futimens(clock_fd, NULL) == 0 && fstat(clock_fd, &folder) == 0 &&
           fstatat(dir_fd, name, &file, AT_SYMLINK_NOFOLLOW) == 0 && S_ISREG(file.st_mode) &&
           file.st_mtime + UNFINISHED_S < folder.st_mtime && unlinkat(dir_fd, name, 0) == 0;
}

/* Somebody may just be copying objects into it. */
static bool is_young(const struct fs_list *entry)
{
    struct stat info;
    time_t now = (time_t) (timesource_real_us(timesource_system()) / 1000000);
    return fstatat(entry->fd, entry->name, &info, 0) != 0 || info.st_mtime + YOUNG_S > now;
}

/* Remove the folders of streams and disks that have no objects. Earlier releases have left them,
 * and so does an interrupted upload. After an error, they stay until the next day. */
static void tidy(int root_fd, const char *top)
{
    struct fs_list list = fs_list_open(root_fd, top);
    while (fs_list_next(&list)) {
        if (strlen(list.name) != ID_DIGITS || !fs_list_is_dir(&list) || is_young(&list)) {
            continue;
        }
        struct fs_list inner = fs_list_open(list.fd, list.name);
        bool is_empty = true;
        while (is_empty && fs_list_next(&inner)) {
            is_empty = clean(inner.fd, inner.name, list.fd);
        }
        if (fs_list_close(&inner) == 0 && is_empty) {
            (void) unlinkat(list.fd, list.name, AT_REMOVEDIR);
        }
    }
    (void) fs_list_close(&list);
}

static int entries_read(struct entries *self, struct folder *folder, const char *name,
                        const char *after, enum store_cleaning cleans)
{
    struct fs_list list = fs_list_open(AT_FDCWD, STR_FORMAT(PATH_MAX, "%s/%s", folder->path, name));
    if (list.error == ERR_NOT_FOUND && name[0] != '\0') {
        return 0;
    }
    int error = 0;
    while (error == 0 && fs_list_next(&list)) {
        if (cleans == STORE_CLEANS_ALL && is_unfinished(list.name)) {
            error = fs_unlink(NULL, list.fd, list.name);
            error = error == 0 || is_gone(error) ? fs_sync_dir(NULL, list.fd) : error;
        } else if (cleans != STORE_CLEANS_NOTHING) {
            (void) clean(list.fd, list.name, list.fd); /* else it only wastes space */
        }
        entries_add(self, name, &list, after);
    }
    entries_settle(self);
    error = fs_list_close(&list) != 0 ? list.error : error;
    return error != 0 ? fail(folder, error) : 0;
}

static int visit_file(struct walk *self, const char *name)
{
    struct stat info;
    const char *path = STR_FORMAT(PATH_MAX, "%s/%s", self->folder->path, name);
    int error = lstat(path, &info) != 0 ? err_from_errno(errno) : 0;
    if (error != 0 && !is_gone(error) && self->query->cleans == STORE_CLEANS_ALL) {
        return fail(self->folder, error); /* an erasure must not miss an object */
    }
    if (error != 0 || !S_ISREG(info.st_mode)) {
        return 0; /* it was deleted meanwhile, or is no object */
    }
    if (self->visited == self->query->limit) {
        self->has_more = true;
        return 0;
    }
    self->query->visit(self->query->ud, name, (uint64_t) info.st_size);
    self->visited++;
    return 0;
}

/* A valid name has a limited number of parts, so this ends. */
static int walk_folder(struct walk *self, const char *name) /* NOLINT(misc-no-recursion) */
{
    char after[STORE_NAME_SIZE + 1];
    bool is_cut = true;
    int error = 0;
    (void) snprintf(after, sizeof(after), "%s", self->query->after);
    while (error == 0 && is_cut && !self->has_more) {
        struct entries *entries = MEM_NEW(struct entries);
        error = entries_read(entries, self->folder, name, after, self->query->cleans);
        for (size_t i = 0; i < entries->count && error == 0 && !self->has_more; i++) {
            const char *entry = entries->names[i];
            bool is_inner = entry[strlen(entry) - 1] == '/';
            error = is_inner ? walk_folder(self, entry) : visit_file(self, entry);
            (void) snprintf(after, sizeof(after), "%s%s", entry, is_inner ? LAST : "");
        }
        is_cut = entries->is_cut;
        entries_release(entries);
    }
    return error;
}

static int folder_list(struct store *base, const struct store_query *query, bool *ret_more)
{
    struct folder *self = folder_of(base);
    struct walk walk = {.folder = self, .query = query};
    LOCAL_FD(root_fd, fs_open_dir(self->path));
    if (root_fd < 0) {
        return fail(self, root_fd);
    }
    if (query->cleans == STORE_CLEANS_ALL && faccessat(root_fd, "owner", F_OK, 0) != 0) {
        return fail(self, err_from_errno(errno)); /* a bare mount point would seem to be erased */
    }
    uint64_t now_us = timesource_monotonic_us(timesource_system());
    if (query->cleans != STORE_CLEANS_NOTHING && now_us >= self->tidy_us) {
        self->tidy_us = now_us + DAY_S * UINT64_C(1000000);
        tidy(root_fd, "h");
        tidy(root_fd, "r");
        tidy(root_fd, "s");
    }
    int error = walk_folder(&walk, query->prefix);
    *ret_more = walk.has_more;
    return error;
}

const struct store_kind store_folder = {folder_close, folder_put, folder_get, folder_remove,
                                        folder_list};
