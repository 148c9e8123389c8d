/* state_folder: see the header. Owns the link `host`, whose text names the first host. Of several
 * hosts that make a link at once, only one succeeds, also without locks. */
#include "adminctl/node/state_folder.h"

#include <linux/magic.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "common/base/crc32c.h"
#include "common/base/search.h"
#include "common/base/str.h"
#include "common/store/fs.h"

#include "adminctl/base/node_conf.h"

enum { HOST_SIZE = 16, MACHINE_ID_SIZE_MAX = 256 };

static bool is_on_network(const char *folder)
{
    enum { LUSTRE = 0x0bd00bd0, GPFS = 0x47504653, BEEGFS = 0x19830326 };
    static const uint32_t types[] = {NFS_SUPER_MAGIC,
                                     CIFS_SUPER_MAGIC,
                                     SMB2_SUPER_MAGIC,
                                     CEPH_SUPER_MAGIC,
                                     AFS_SUPER_MAGIC,
                                     FUSE_SUPER_MAGIC,
                                     V9FS_MAGIC,
                                     LUSTRE,
                                     GPFS,
                                     BEEGFS};
    struct statfs info;
    return statfs(folder, &info) == 0 &&
           search_u32(types, sizeof(types) / sizeof(types[0]), (uint32_t) info.f_type);
}

/* Clones of an image may have one machine ID, so that only their names tell them apart. But
 * containers and DHCP change a name, so it counts only where other hosts can have the folder. */
static const char *own_host(const char *folder, char out[HOST_SIZE])
{
    LOCAL_BUF(text);
    char name[HOST_NAME_MAX + 1] = "";
    (void) node_conf_load("/etc/machine-id", MACHINE_ID_SIZE_MAX, &text); /* there may be none */
    if (is_on_network(folder)) {
        (void) gethostname(name, sizeof(name) - 1); /* else it stays empty */
    }
    buf_append_text(&text, name);
    return str_format(out, HOST_SIZE, "host-%08x", crc32c_extend(0, buf_span(&text)));
}

static const char *shared_folder(char out[NODE_PATH_MAX])
{
    const char *state = or_empty(getenv("XDG_STATE_HOME"));
    const char *home = or_empty(getenv("HOME"));
    const struct passwd *user = home[0] != '/' ? getpwuid(geteuid()) : NULL;
    home = user != NULL ? user->pw_dir : home;
    return state[0] == '/'  ? str_format(out, NODE_PATH_MAX, "%s/railgun", state)
           : home[0] == '/' ? str_format(out, NODE_PATH_MAX, "%s/.local/state/railgun", home)
                            : "";
}

const char *state_folder_find(char out[NODE_PATH_MAX])
{
    char own[HOST_SIZE];
    char first[HOST_SIZE] = "";
    const char *shared = STR_FORMAT(NODE_PATH_MAX, "%s", shared_folder(out));
    bool is_taken =
        shared[0] != '\0' &&
        readlink(STR_FORMAT(NODE_PATH_MAX, "%s/host", shared), first, sizeof(first) - 1) > 0 &&
        strcmp(first, own_host(shared, own)) != 0;
    return is_taken ? str_format(out, NODE_PATH_MAX, "%s/%s", shared, own)
                    : str_format(out, NODE_PATH_MAX, "%s", shared);
}

const char *state_folder_make(char out[NODE_PATH_MAX])
{
    char own[HOST_SIZE];
    const char *shared = shared_folder(out);
    if (shared[0] != '\0' && fs_make_dirs(shared) == 0 &&
        symlink(own_host(shared, own), STR_FORMAT(NODE_PATH_MAX, "%s/host", shared)) != 0) {
        (void) fs_make_dirs(state_folder_find(out)); /* else the caller's write fails */
    }
    return state_folder_find(out);
}
