/* isolation: see the header. Uses Landlock, because only the daemon knows its configured folders.
 * Must never look at the disk of another node, which may hang. */
#include "common/daemon/isolation.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/landlock.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "common/base/authorities.h"
#include "common/base/str.h"
#include "common/bus/dir.h"
#include "common/daemon/disk.h"
#include "common/daemon/mounts.h"
#include "common/run/log.h"
#include "common/store/fs.h"

/* Only the rights of Landlock's first version. */
enum {
    MAY_READ_FILE = LANDLOCK_ACCESS_FS_READ_FILE,
    MAY_READ = MAY_READ_FILE | LANDLOCK_ACCESS_FS_READ_DIR,
    /* No symbolic links: another daemon might follow them. */
    MAY_WRITE = MAY_READ | LANDLOCK_ACCESS_FS_WRITE_FILE | LANDLOCK_ACCESS_FS_REMOVE_DIR |
                LANDLOCK_ACCESS_FS_REMOVE_FILE | LANDLOCK_ACCESS_FS_MAKE_DIR |
                LANDLOCK_ACCESS_FS_MAKE_REG | LANDLOCK_ACCESS_FS_MAKE_SOCK,
    ALL_RIGHTS = 2 * LANDLOCK_ACCESS_FS_MAKE_SYM - 1,
};

bool isolation_is_on(void)
{
    return strcmp(or_empty(getenv("RAILGUN_ISOLATED")), "true") == 0;
}

void isolation_hide_memory(void)
{
    if (isolation_is_on()) {
        (void) prctl(PR_SET_DUMPABLE, 0L, 0L, 0L, 0L); /* fails only for an invalid argument */
    }
}

/* --- files --- */

struct allowed {
    int rules_fd;
    char data_dir[PATH_MAX]; /* without links */
};

/* What is missing stays forbidden. Whoever needs it reports that. */
static void allow(const struct allowed *self, const char *path, uint64_t rights)
{
    LOCAL_FD(fd, open(path, O_PATH | O_CLOEXEC));
    const struct landlock_path_beneath_attr rule = {.allowed_access = rights, .parent_fd = fd};
    (void) syscall(SYS_landlock_add_rule, self->rules_fd, LANDLOCK_RULE_PATH_BENEATH, &rule, 0);
}

/* A rule ends when its file is replaced, as certificates are. So allow the nearest folder above the
 * file that exists and is no link. */
static void allow_above(const struct allowed *self, const char *file)
{
    char folder[PATH_MAX];
    struct stat info;
    char *slash = NULL;
    (void) str_format(folder, sizeof(folder), "%s/%s", file[0] == '/' ? "/." : ".", file);
    do {
        slash = strrchr(folder, '/');
        folder[slash != NULL ? slash - folder : 0] = '\0';
    } while (slash != NULL && (lstat(folder, &info) != 0 || !S_ISDIR(info.st_mode)));
    allow(self, folder, MAY_READ_FILE);
    mounts_resolve(folder);
    if (mounts_is_within(self->data_dir, span_of(folder)) && strcmp(self->data_dir, folder) != 0) {
        log_warn("the folders of other daemons may be readable",
                 "file=\"%s\" remedy=\"give this file a folder that has no data of a node\"", file);
    }
}

static void allow_file(const struct allowed *self, const char *file)
{
    char target[PATH_MAX];
    if (file[0] == '\0') {
        return;
    }
    allow_above(self, file);
    mounts_resolve(str_format(target, sizeof(target), "%s", file));
    if (strcmp(target, file) != 0) {
        allow_above(self, target);
    }
}

/* Landlock itself closes the parts of /proc that lead into other processes. */
static void allow_system(const struct allowed *self)
{
    static const char *const folders[] = {
        "/etc",       "/lib",           "/lib64",           "/usr/lib", "/usr/lib64",
        "/usr/share", "/usr/local/lib", "/usr/local/share", "/proc",    "/sys"};
    for (size_t i = 0; i < sizeof(folders) / sizeof(folders[0]); i++) {
        allow(self, folders[i], MAY_READ);
    }
    allow(self, "/dev/urandom", MAY_READ_FILE);
    allow(self, "/dev/null", MAY_READ_FILE | LANDLOCK_ACCESS_FS_WRITE_FILE);
    /* These may be links that lead elsewhere, such as into /run or /var/lib. */
    allow_file(self, "/etc/resolv.conf");
    allow_file(self, "/etc/hosts");
    allow_file(self, or_empty(authorities_of_system()));
    allow_file(self, or_empty(getenv("OPENSSL_CONF")));
}

static void allow_needs(const struct allowed *self, const struct isolation_needs *needs)
{
    struct bus_dir run;
    const char *disk = disk_folder();
    if (bus_dir_make(&run, needs->run_dir) == 0) {
        bus_dir_close(&run);
    }
    (void) fs_make_dirs(needs->data_dir); /* whoever writes there reports the failure */
    allow(self, needs->run_dir, MAY_WRITE);
    allow(self, needs->data_dir, MAY_WRITE);
    allow_file(self, or_empty(needs->config_path));
    for (struct span rest = needs->files; rest.size != 0;) {
        allow_file(self, (const char *) str_take(&rest, '\0').data);
    }
    if (disk != NULL) { /* for reloads */
        allow(self, STR_FORMAT(PATH_MAX, "%s/" DISK_MARK_FILE, disk), MAY_READ_FILE);
        allow(self, STR_FORMAT(PATH_MAX, "%s/etc", disk), MAY_READ_FILE);
    }
}

void isolation_confine(const struct isolation_needs *needs)
{
    const struct landlock_ruleset_attr all = {.handled_access_fs = ALL_RIGHTS};
    LOCAL_FD(fd, (int) syscall(SYS_landlock_create_ruleset, &all, sizeof(all), 0));
    if (fd >= 0) {
        struct allowed self = {.rules_fd = fd};
        mounts_resolve(str_format(self.data_dir, sizeof(self.data_dir), "%s", needs->data_dir));
        allow_system(&self);
        allow_needs(&self, needs);
    }
    if (fd < 0 || prctl(PR_SET_NO_NEW_PRIVS, 1L, 0L, 0L, 0L) != 0 ||
        syscall(SYS_landlock_restrict_self, fd, 0) != 0) {
        const char *reason = strerror(errno);
        log_warn("Landlock cannot be used",
                 "reason=\"%s\" action=\"only the unit or the container hides files\"", reason);
    } else {
        log_info("confined to its own files", "data_dir=\"%s\"", needs->data_dir);
    }
}
