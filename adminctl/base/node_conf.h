/* node_conf: reads from a node's configuration files (DIR/etc) what `adminctl up` must know before
 * the daemons start. */
#ifndef ADMINCTL_BASE_NODE_CONF_H
#define ADMINCTL_BASE_NODE_CONF_H

#include "common/base/buf.h"

#include "adminctl/base/node_folder.h"

/* The value of a key ("listen.port") in DIR/etc/<daemon>.conf, as written there. Empty if the key
 * is missing or the file cannot be read. */
void node_conf_read(const char *dir, const char *daemon, const char *key, struct buf *out);
/* The same for a file in the folder `etc`, unless the environment has the key. */
void node_conf_value(const char *etc, const char *daemon, const char *key, struct buf *out);

/* The folder whose etc has the node's configuration: DIR, or DIR/shared for a further disk. */
const char *node_settings_dir(const char *dir, char out[NODE_PATH_MAX]);
/* Replace a file durably, unless it has this content. Creates its folder. Returns 0 or an error. */
int node_conf_update(const char *path, struct span content);

/* Find the data directory of a node that was moved or copied to `dir`. Its configuration file still
 * names the old folder. `out` stays empty if the file was written for `dir`. Returns 0, or
 * ERR_BAD_CONFIG with the reason in `problem`: the data directory is in neither folder, so it is
 * unclear which node it belongs to. */
int node_conf_own_data(const char *dir, const char *daemon, struct buf *out, struct buf *problem);

/* Get the data folder of a daemon, with $NODE_DIR replaced. If the file sets neither run_dir nor
 * data_dir, the data folder is DIR/data/<daemon>. Ignores the errors that node_conf_own_data
 * returns. */
void node_conf_data_dir(const char *dir, const char *daemon, struct buf *out);

/* Read a whole file; "-": standard input. Returns 0 or an errno. */
int node_conf_load(const char *path, size_t size_max, struct buf *out);
/* Read a text file of the user, as text_decode does. If it cannot be read, the error calls it
 * `name`: the path that was given for a secret may be the secret itself. Returns 0, or an exit code
 * after printing the error. */
int node_conf_load_text(const char *name, const char *path, size_t size_max, struct buf *out);
/* Read the file that this option names. A secret may have any bytes, so only UTF-16 is refused.
 * The BOM and the line ends are treated as in text. Returns 0 or an exit code. */
int node_conf_load_secret(const char *option, const char *path, size_t size_max, struct buf *out);
/* Read the trimmed text of the file that this option names. Returns 0 or an exit code. */
int node_conf_secret(const char *option, const char *path, struct buf *out);

/* Check the files that a node's settings tls.* name, as frontd does. Only reads.
 * Append what is wrong with them, if anything. `dir` is the folder of the node. Relative paths are
 * not checked. */
void certificate_check(const char *dir, struct buf *problem);

#endif
