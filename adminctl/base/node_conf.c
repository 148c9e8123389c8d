/* node_conf: see the header. */
#include "adminctl/base/node_conf.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <libconfig.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/err.h"
#include "common/base/str.h"
#include "common/base/text.h"
#include "common/daemon/disk.h"
#include "common/run/conf_text.h"

#include "adminctl/base/ctl.h"
#include "adminctl/base/node_folder.h"
#include "common/store/fs.h"
#include "common/tls/client_ca.h"
#include "common/tls/company.h"

enum { NODE_CONF_BYTES_MAX = 1 << 20, LOCK_TRIES = 200, LOCK_PAUSE_MS = 10 };

int node_conf_load(const char *path, size_t size_max, struct buf *out)
{
    LOCAL_FD(fd, strcmp(path, "-") == 0 ? dup(STDIN_FILENO) : open(path, O_RDONLY | O_CLOEXEC));
    return fd < 0 ? errno : conf_text_load(fd, size_max, out);
}

int node_conf_update(const char *path, struct span content)
{
    LOCAL_SECRET(old);
    const char *slash = strrchr(path, '/');
    if (slash == NULL) {
        return ERR_NOT_FOUND;
    }
    if (node_conf_load(path, content.size, &old) == 0 && span_equal(buf_span(&old), content)) {
        return 0;
    }
    const char *folder = STR_FORMAT(NODE_PATH_MAX, "%.*s", (int) (slash - path), path);
    int error = fs_make_dirs(folder);
    LOCAL_FD(dir_fd, error < 0 ? error : fs_open_dir(folder));
    /* Two writers would share the temporary file. Other programs may hold the lock for ever. */
    for (int i = 0; i < LOCK_TRIES && flock(dir_fd, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK;
         i++) {
        (void) poll(NULL, 0, LOCK_PAUSE_MS);
    }
    return dir_fd < 0 ? dir_fd : fs_write_file(NULL, dir_fd, slash + 1, content);
}

const char *node_settings_dir(const char *dir, char out[NODE_PATH_MAX])
{
    struct disk_mark mark;
    bool is_further = disk_mark_read(dir, &mark) == 0 && mark.port != 0;
    return is_further ? str_format(out, NODE_PATH_MAX, "%s/shared", dir) : dir;
}

/* Append the text that a daemon's file in `dir` has for the key, if it has any. */
static void read_key(const char *dir, const char *daemon, const char *key, struct buf *out)
{
    char path[NODE_PATH_MAX];
    LOCAL_BUF(text);
    LOCAL_BUF(problem); /* not printed: the daemon reports mistakes in its file */
    config_t config;
    unsigned line = 0;
    const char *value = NULL;
    const char *part = STR_FORMAT(64, "%s.conf", daemon);
    if (node_path(dir, part, path) == 0 && node_conf_load(path, NODE_CONF_BYTES_MAX, &text) == 0 &&
        conf_text_parse(buf_span(&text), &config, &line, &problem) == 0) {
        if (config_lookup_string(&config, key, &value) == CONFIG_TRUE) {
            buf_append_text(out, value);
        }
        config_destroy(&config);
    }
}

void node_conf_read(const char *dir, const char *daemon, const char *key, struct buf *out)
{
    read_key(STR_FORMAT(NODE_PATH_MAX, "%s/etc", dir), daemon, key, out);
}

void node_conf_value(const char *etc, const char *daemon, const char *key, struct buf *out)
{
    char *variable = STR_FORMAT(128, "RAILGUN_%s_%s", daemon, key);
    for (char *at = variable; *at != '\0'; at++) {
        *at = *at == '.' ? '_' : (char) toupper((unsigned char) *at);
    }
    const char *given = getenv(variable);
    if (given != NULL) {
        buf_append_text(out, given);
    } else {
        read_key(etc, daemon, key, out);
    }
}

static bool is_same_folder(const char *a, const char *b)
{
    struct stat first;
    struct stat second;
    return strcmp(a, b) == 0 || (stat(a, &first) == 0 && stat(b, &second) == 0 &&
                                 first.st_dev == second.st_dev && first.st_ino == second.st_ino);
}

/* Find the node folder for which the configuration file was written. Example: "/a/node" if its
 * run_dir is "/a/node/run". `out` stays empty if this folder is `dir` or unknown. */
static void written_for(const char *dir, const char *daemon, struct buf *out)
{
    static const char end[] = "/run";
    node_conf_read(dir, daemon, "run_dir", out);
    const char *text = buf_text(out);
    if (text[0] != '/' || out->size <= strlen(end) || !str_ends_with(text, end)) {
        buf_reset(out);
        return;
    }
    out->size -= strlen(end);
    if (is_same_folder(buf_text(out), dir)) {
        buf_reset(out);
    }
}

int node_conf_own_data(const char *dir, const char *daemon, struct buf *out, struct buf *problem)
{
    LOCAL_BUF(other);
    LOCAL_BUF(data);
    int result = 0;
    written_for(dir, daemon, &other);
    if (other.size != 0) {
        node_conf_read(dir, daemon, "data_dir", &data);
        const char *path = buf_text(&data);
        size_t size = strlen(dir);
        if (strncmp(path, buf_text(&other), other.size) == 0 && path[other.size] == '/') {
            buf_printf(out, "%s%s", dir, path + other.size);
        } else if (strncmp(path, dir, size) == 0 && path[size] == '/') {
            buf_append_text(out, path);
        } else {
            buf_printf(problem,
                       "%s/etc/%s.conf was written for the node in %s, and its data_dir \"%s\" is "
                       "in neither of them. If only this node uses that data, set run_dir = "
                       "\"$NODE_DIR/run\" in the file. If this node is a copy, copy the data, too, "
                       "and correct data_dir",
                       dir, daemon, buf_text(&other), path);
            result = ERR_BAD_CONFIG;
        }
    }
    return result;
}

void node_conf_data_dir(const char *dir, const char *daemon, struct buf *out)
{
    static const char mark[] = "$NODE_DIR/";
    LOCAL_BUF(data);
    LOCAL_BUF(run);
    LOCAL_BUF(problem); /* not printed: the start of the daemon reports the problem */
    if (node_conf_own_data(dir, daemon, &data, &problem) != 0 || data.size == 0) {
        node_conf_read(dir, daemon, "data_dir", &data);
        node_conf_read(dir, daemon, "run_dir", &run);
    }
    const char *path = buf_text(&data);
    if (data.size == 0 && run.size == 0) {
        buf_printf(out, "%s/data/%s", dir, daemon);
    } else if (strncmp(path, mark, sizeof(mark) - 1) == 0) {
        buf_printf(out, "%s/%s", dir, path + sizeof(mark) - 1);
    } else {
        buf_append_text(out, path);
    }
}

int node_conf_load_text(const char *name, const char *path, size_t size_max, struct buf *out)
{
    LOCAL_SECRET(file);
    int error = node_conf_load(path, size_max, &file);
    if (error != 0) {
        return ctl_refuse(ERR_IO, "cannot read %s: %s", name, strerror(error));
    }
    unsigned bad_line = text_decode(buf_span(&file), out);
    if (bad_line != 0) {
        return ctl_refuse(ERR_USAGE, "%s, line %u: " TEXT_NOT_UTF8,
                          strcmp(path, "-") == 0 ? "standard input" : path, bad_line);
    }
    return 0;
}

int node_conf_load_secret(const char *option, const char *path, size_t size_max, struct buf *out)
{
    LOCAL_SECRET(file);
    int error = node_conf_load(path, size_max, &file);
    if (error != 0) { /* the path is not shown: it may be the secret itself */
        return ctl_refuse(ERR_IO, "cannot read the file of %s: %s", option, strerror(error));
    }
    struct span rest = text_skip_bom(buf_span(&file));
    if (text_has_bom(rest) || span_find(rest, '\0') != rest.size) {
        return ctl_refuse(ERR_USAGE, "%s, line 1: " TEXT_NOT_UTF8, path);
    }
    text_append_lines(rest, out);
    return 0;
}

int node_conf_secret(const char *option, const char *path, struct buf *out)
{
    enum { SECRET_FILE_MAX = 32768 };
    LOCAL_SECRET(text);
    int result = node_conf_load_secret(option, path, SECRET_FILE_MAX, &text);
    buf_append(out, text_trim(buf_span(&text)));
    return result;
}

static void path_read(const char *dir, const char *key, struct buf *path, struct buf *problem)
{
    static const char mark[] = "$NODE_DIR/";
    LOCAL_BUF(given);
    node_conf_value(STR_FORMAT(NODE_PATH_MAX, "%s/etc", dir), "frontd", key, &given);
    bool is_below = strncmp(buf_text(&given), mark, strlen(mark)) == 0;
    buf_printf(path, "%s%s", is_below ? dir : "",
               buf_text(&given) + (is_below ? strlen(mark) - 1 : 0));
    if (problem->size == 0 && buf_text(path)[0] == '/' && access(buf_text(path), R_OK) < 0) {
        buf_printf(problem, "%s: cannot read %s: %s", key, buf_text(path), strerror(errno));
    }
}

static void client_ca_check(const char *dir, struct buf *problem)
{
    LOCAL_BUF(path);
    path_read(dir, "tls.client_ca", &path, problem);
    if (problem->size == 0 && buf_text(&path)[0] == '/') {
        struct tls_context *server = tls_server_new();
        struct client_ca *authorities = client_ca_new(server, buf_text(&path));
        (void) client_ca_look(authorities, time(NULL)); /* the first look always finds a change */
        buf_append_text(problem, client_ca_problem(authorities));
        client_ca_destroy(&authorities);
        tls_context_free(&server);
    }
}

void certificate_check(const char *dir, struct buf *problem)
{
    LOCAL_BUF(chain);
    LOCAL_BUF(key);
    LOCAL_BUF(issuer_ca);
    path_read(dir, "oidc.ca_file", &issuer_ca, problem);
    path_read(dir, "tls.certificate", &chain, problem);
    path_read(dir, "tls.key", &key, problem);
    if (problem->size == 0 && buf_text(&chain)[0] == '/' && buf_text(&key)[0] == '/') {
        struct tls_context *server = tls_server_new();
        struct company *company = company_new(server, buf_text(&chain), buf_text(&key));
        (void) company_look(company, time(NULL)); /* the first look always finds a change */
        buf_append_text(problem, company_problem(company));
        company_destroy(&company);
        tls_context_free(&server);
    }
    client_ca_check(dir, problem);
}
