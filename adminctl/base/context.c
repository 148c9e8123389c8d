/* context: see the header. Must never print a connection string. */
#include "adminctl/base/context.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

#include "client/base/url.h"
#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/name.h"
#include "common/base/str.h"
#include "common/base/text.h"
#include "common/show/suggest.h"
#include "common/store/fs.h"

#include "adminctl/base/node_folder.h"

#define CHOICE_FILE "current"
#define ENDING      ".context"

const char *context_option;

static bool is_default(const char *name)
{
    return strcmp(name, CONTEXT_DEFAULT) == 0;
}

/* --- the files --- */

#define FILE_OF(name) (is_default(name) ? LOGIN_FILE : STR_FORMAT(300, "%s" ENDING, name))

/* Follows links: people keep such files elsewhere. */
static int read_line(const char *file, struct buf *out)
{
    char dir[NODE_PATH_MAX];
    char path[NODE_PATH_MAX];
    LOCAL_SECRET(content);
    if (login_folder(dir) < 0 || node_path(dir, file, path) < 0 || !fs_has_file(AT_FDCWD, path) ||
        access(dir, X_OK) < 0) {
        return ERR_NOT_FOUND;
    }
    LOCAL_FD(fd, open(path, O_RDONLY | O_CLOEXEC));
    int error = fd < 0 ? ERR_IO : fs_pread_append(NULL, fd, URL_SIZE_MAX + 2, 0, &content);
    buf_set(out, text_trim(span_of(buf_text(&content))));
    return error;
}

static int write_line(const char *file, const char *text)
{
    char dir[NODE_PATH_MAX];
    int error = login_folder(dir);
    error = error < 0 ? error : fs_make_dirs(dir);
    return error < 0 ? error : fs_save(dir, file, span_of(text));
}

static int remove_file(const char *file)
{
    char dir[NODE_PATH_MAX];
    char path[NODE_PATH_MAX];
    bool may_exist = login_folder(dir) == 0 && node_path(dir, file, path) == 0;
    return may_exist ? fs_unlink(NULL, AT_FDCWD, path) : 0;
}

int context_read(const char *name, struct buf *out)
{
    struct url url;
    const char *problem = NULL;
    int error = name_check(span_of(name)) != NULL ? ERR_NOT_FOUND : read_line(FILE_OF(name), out);
    return error == 0 && url_parse(buf_span(out), &url, &problem) != 0 ? ERR_BAD_FORMAT : error;
}

int context_write(const char *name, const char *text)
{
    return name_check(span_of(name)) != NULL ? ERR_USAGE : write_line(FILE_OF(name), text);
}

int context_remove(const char *name)
{
    return name_check(span_of(name)) != NULL ? ERR_USAGE : remove_file(FILE_OF(name));
}

int context_read_choice(struct buf *out)
{
    int error = read_line(CHOICE_FILE, out);
    if (error == ERR_NOT_FOUND) {
        buf_set(out, span_of(CONTEXT_DEFAULT));
        return 0;
    }
    return error;
}

int context_write_choice(const char *name)
{
    return is_default(name) ? remove_file(CHOICE_FILE) : write_line(CHOICE_FILE, name);
}

void context_each(void (*visit)(void *ud, const char *name), void *ud)
{
    char dir[NODE_PATH_MAX];
    struct dirent **entries = NULL;
    int count = login_folder(dir) == 0 ? scandir(dir, &entries, NULL, alphasort) : 0;
    visit(ud, CONTEXT_DEFAULT);
    for (int i = 0; i < count; i++) {
        char *name = entries[i]->d_name;
        if (str_ends_with(name, ENDING)) {
            name[strlen(name) - strlen(ENDING)] = '\0';
            visit(ud, name);
        }
        mem_free(entries[i]);
    }
    mem_free(entries);
}

static void try_name(void *ud, const char *name)
{
    suggest_try_copy(ud, name);
}

int context_refuse(const char *name, int error)
{
    struct suggest near;
    if (name_check(span_of(name)) != NULL) { /* it may be a connection string */
        return ctl_usage("the name of the context is not valid: %s", name_check(span_of(name)));
    }
    if (error != ERR_NOT_FOUND) {
        return ctl_fail_with(error, NULL, "add it again: adminctl context add NAME --replace",
                             "cannot read context '%s'", name);
    }
    suggest_start(&near, span_of(name));
    context_each(try_name, &near);
    return near.best != NULL
               ? ctl_refuse(error, "no context '%s'; did you mean '%s'?", name, near.best)
               : ctl_refuse(error, "no context '%s'; `adminctl context ls` lists them", name);
}

/* --- the running command --- */

/* Read only once: all connections of a command go to one cluster, even if somebody changes the
 * files meanwhile. */
static struct chosen {
    char *name;
    char *server; /* NULL: CONTEXT_LOCAL, or an error */
    char *namespace_;
    int error;
} chosen;

static const char *variable(const char *name)
{
    const char *value = getenv(name);
    return value != NULL && value[0] != '\0' ? value : NULL;
}

static void choose(void)
{
    char path[NODE_PATH_MAX];
    struct url url;
    const char *problem = NULL;
    const char *name = context_option != NULL ? context_option : variable("RAILGUN_CONTEXT");
    LOCAL_SECRET(text);
    if (name == NULL) {
        (void) context_read_choice(&text); /* then the name is empty, and is refused */
    }
    chosen.name = mem_strdup(name != NULL ? name : buf_text(&text));
    if (is_default(chosen.name)) {
        if (login_path(path) == 0) {
            chosen.server = mem_strdup(STR_FORMAT(NODE_PATH_MAX + 8, "file:%s", path));
        }
        return;
    }
    chosen.error = context_read(chosen.name, &text);
    if (chosen.error == 0 && url_parse(span_of(buf_text(&text)), &url, &problem) == 0) {
        chosen.server = mem_strdup(buf_text(&text));
        chosen.namespace_ =
            url.namespace_.size != 0 ? mem_text(url.namespace_.data, url.namespace_.size) : NULL;
    }
}

const char *context_name(const struct ctl *ctl)
{
    if (ctl->login != NULL || ctl->server != NULL || ctl->dir != NULL ||
        (context_option == NULL && variable("RAILGUN_SERVER") != NULL)) {
        return NULL;
    }
    if (chosen.name == NULL) {
        choose();
    }
    return chosen.name;
}

int context_check(const struct ctl *ctl)
{
    bool is_local = text_is_among(span_or_empty(ctl->noun), "up down doctor debug fsck inspect");
    bool names_node = ctl->server != NULL || ctl->dir != NULL;
    if (context_option != NULL && is_local) {
        return ctl_usage("%s works only on this machine: leave out --context", ctl->noun);
    }
    if (context_option != NULL && names_node) {
        return ctl_usage("give either --context, or --server or --dir");
    }
    if (is_local) { /* also for the commands that it starts */
        return setenv("RAILGUN_CONTEXT", CONTEXT_DEFAULT, 1) == 0 ? 0 : CTL_FAILED;
    }
    const char *wanted = variable("RAILGUN_CONTEXT");
    if (wanted != NULL && !is_default(wanted) && !names_node && context_option == NULL &&
        variable("RAILGUN_SERVER") != NULL) {
        ctl_note("warning: RAILGUN_CONTEXT has no effect, because RAILGUN_SERVER is set");
    }
    return 0;
}

int context_server(const struct ctl *ctl, const char **server)
{
    if (context_name(ctl) == NULL) {
        return 0;
    }
    if (chosen.error != 0) {
        return ctl->is_quiet ? CTL_NOT_FOUND : context_refuse(chosen.name, chosen.error);
    }
    *server = chosen.server != NULL ? chosen.server : *server;
    return 0;
}

const char *context_namespace(const struct ctl *ctl)
{
    return ctl->namespace_ == NULL && context_name(ctl) != NULL ? chosen.namespace_
                                                                : ctl->namespace_;
}

const char *context_cluster(const struct ctl *ctl)
{
    static char text[1024];
    const char *name = context_name(ctl);
    const char *address = rg_server_address(ctl->client);
    return name == NULL || is_default(name)
               ? address
               : str_format(text, sizeof(text), "%s (context %s)", address, name);
}

void context_put(struct output *out, const struct ctl *ctl)
{
    const char *name = context_name(ctl);
    output_text_as(out, "server", span_of(rg_server_address(ctl->client)), context_cluster(ctl));
    if (name != NULL) {
        output_json_text(out, "context", span_of(name));
    }
}

void context_report(struct output *out, const struct ctl *ctl)
{
    if (ctl_is_for_person(ctl) || output_is_json(out)) {
        context_put(out, ctl);
    }
}
