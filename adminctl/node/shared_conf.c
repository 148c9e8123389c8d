/* shared_conf: see the header. Writes only files that differ, and removes none. */
#include "adminctl/node/shared_conf.h"

#include <string.h>
#include <sys/stat.h>

#include "common/base/err.h"
#include "common/base/str.h"
#include "common/run/conf_text.h"
#include "common/store/fs.h"

#include "adminctl/base/node_conf.h"

enum { FILE_SIZE_MAX = 16 << 20, DEPTH_MAX = 4 };

struct copying {
    const char *from;
    const char *to;
    const struct disk *target;
    struct buf *problem;
};

/* Returns false if it is no file that can be read. The daemon that needs it reports that. */
static bool load(const struct copying *self, const char *name, struct buf *out)
{
    struct stat info;
    const char *path = STR_FORMAT(PATH_MAX, "%s/%s", self->from, name);
    return stat(path, &info) == 0 && S_ISREG(info.st_mode) &&
           node_conf_load(path, FILE_SIZE_MAX, out) == 0;
}

static bool is_there(const struct disk *disk, struct buf *problem)
{
    LOCAL_BUF(why);
    if (!disk_is_there(disk->path, &disk->id, &why)) {
        buf_printf(problem, "the folder %s %s", disk->path, buf_text(&why));
    }
    return why.size == 0;
}

static void store(const struct copying *self, const char *name, struct span content)
{
    const char *path = STR_FORMAT(PATH_MAX, "%s/%s", self->to, name);
    if (self->problem->size != 0) {
        return;
    }
    if (strstr(STR_FORMAT(PATH_MAX, "/%s", name), "/../") != NULL) {
        buf_printf(self->problem, "$NODE_DIR/%s leaves the folder: give its absolute path", name);
        return;
    }
    /* A file may be missing because its disk has just gone: then the folder must stay empty. */
    LOCAL_SECRET(old);
    if ((node_conf_load(path, content.size, &old) == 0 && span_equal(buf_span(&old), content)) ||
        !is_there(self->target, self->problem)) {
        return;
    }
    int error = node_conf_update(path, content);
    if (error != 0) {
        buf_printf(self->problem, "cannot write %s: %s", path, err_reason(error));
    }
}

static void copy_named(const struct copying *self, const config_setting_t *setting, unsigned depth)
{
    static const char mark[] = "$NODE_DIR/";
    LOCAL_SECRET(content);
    const char *text = or_empty(config_setting_get_string(setting));
    if (strncmp(text, mark, strlen(mark)) == 0 && load(self, text + strlen(mark), &content)) {
        store(self, text + strlen(mark), buf_span(&content));
    }
    for (int i = 0; depth < DEPTH_MAX && i < config_setting_length(setting); i++) {
        copy_named(self, config_setting_get_elem(setting, (unsigned) i), depth + 1);
    }
}

static void copy_conf(const struct copying *self, const char *name)
{
    LOCAL_SECRET(text);
    LOCAL_BUF(mistake); /* the daemon reports it */
    config_t config;
    unsigned line = 0;
    if (!load(self, name, &text)) {
        return;
    }
    if (conf_text_parse(buf_span(&text), &config, &line, &mistake) == 0) {
        copy_named(self, config_root_setting(&config), 0);
        config_destroy(&config);
    }
    store(self, name, buf_span(&text));
}

bool shared_conf_copy(const struct disk *from, const struct disk *to, struct buf *problem)
{
    char folders[2][NODE_PATH_MAX];
    if (!is_there(from, problem) || !is_there(to, problem)) {
        return false;
    }
    const struct copying self = {node_settings_dir(from->path, folders[0]),
                                 node_settings_dir(to->path, folders[1]), to, problem};
    for (size_t i = 0; i < NODE_DAEMONS; i++) {
        copy_conf(&self, STR_FORMAT(32, "etc/%s.conf", node_daemons[i]));
    }
    copy_conf(&self, "etc/scale.conf");
    return problem->size == 0;
}
