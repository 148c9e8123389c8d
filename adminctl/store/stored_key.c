/* stored_key: see the header. Only reads raftd's file `object-store`, which is replaced as a whole,
 * and so needs no lock. */
#include "adminctl/store/stored_key.h"

#include <openssl/crypto.h>

#include "common/base/err.h"
#include "common/chunk/chunk.h"
#include "common/run/small_file.h"
#include "common/store/fs.h"
#include "common/wire/tier.view.h"

#include "adminctl/base/node_folder.h"

bool stored_key_is_wanted(const struct ctl *ctl)
{
    char address[64];
    return ctl->dir != NULL && ctl->server == NULL && !node_is_hidden(ctl->dir) &&
           (node_owner(ctl->dir) == 0 || node_address(ctl->dir, address, sizeof(address)) < 0);
}

/* Open raftd's data directory: in the folder of `adminctl up`, in that of the package, or
 * itself. */
static int open_data_dir(const char *dir, char path[NODE_PATH_MAX])
{
    static const char *const places[] = {"data/raftd/.", "raftd/.", "."};
    for (size_t i = 0; i < sizeof(places) / sizeof(places[0]); i++) {
        int fd = node_path(dir, places[i], path) == 0 ? fs_open_dir(path) : ERR_TOO_LARGE;
        if (fd < 0 ? fd != ERR_NOT_FOUND
                   : fs_has_file(fd, "object-store") || fs_has_file(fd, "node-id")) {
            return fd;
        }
        fs_close(fd);
    }
    return ERR_NOT_FOUND;
}

int stored_key_read(const struct ctl *ctl, struct buf *out)
{
    LOCAL_SECRET(settings);
    char path[NODE_PATH_MAX];
    int dir_fd = open_data_dir(ctl->dir, path);
    if (dir_fd == ERR_NOT_FOUND) {
        return ctl_refuse(ERR_CLOSED,
                          "no node runs in %s, and it has no data of raftd. Give the folder of a "
                          "node, or /var/lib/railgun, with --dir",
                          ctl->dir);
    }
    int error = dir_fd < 0 ? dir_fd : small_file_load(path, "object-store", &settings);
    struct span key = store_settings_view(buf_span(&settings)).master_key;
    if (error == ERR_BAD_FORMAT || (error == 0 && key.size != CHUNK_KEY_BYTES)) {
        error = ERR_CORRUPT;
    } else if (error == 0) {
        buf_append(out, key);
    }
    fs_close(dir_fd);
    return error == 0 || error == ERR_NOT_FOUND
               ? 0
               : ctl_fail_with(error, NULL,
                               "run it as the user of the node or with sudo, or use another node",
                               "cannot read the master key in %s", ctl->dir);
}
