/* context, login: keep connection strings, and choose one. Must never print a token. */
#include <stdlib.h>
#include <unistd.h>

#include "client/base/addresses.h"
#include "client/base/url.h"
#include "common/base/err.h"
#include "common/base/hint.h"
#include "common/base/name.h"
#include "common/base/str.h"
#include "common/base/text.h"

#include "adminctl/base/access.h"
#include "adminctl/base/command.h"
#include "adminctl/base/context.h"
#include "adminctl/base/node_folder.h"
#include "adminctl/records/lines.h"

/* --- connection strings --- */

/* Read the first line of standard input that is not empty. Returns false if it is no connection
 * string. */
static bool read_string(char text[URL_SIZE_MAX + 2], const char **ret_problem)
{
    struct url url;
    struct lines lines;
    struct span line = {0};
    if (isatty(STDIN_FILENO)) {
        ctl_note("paste the connection string, then press Enter");
    }
    lines_init(&lines, STDIN_FILENO);
    lines.is_text = true;
    while (line.size == 0 && lines_next(&lines, &line) == 1) {
        line = text_trim(line);
    }
    *ret_problem = line.size == 0        ? "standard input is empty"
                   : !text_is_utf8(line) ? "standard input is " TEXT_NOT_UTF8
                                         : "it is too long";
    bool is_read =
        line.size != 0 && text_is_utf8(line) && str_copy(text, URL_SIZE_MAX + 2, line) == 0;
    if (lines.text.size != 0) {
        explicit_bzero(lines.text.data, lines.text.size);
    }
    lines_release(&lines);
    if (is_read) {
        text[strcspn(text, " \r")] = '\0';
    }
    return is_read && url_parse(span_of(text), &url, ret_problem) == 0;
}

/* Take the string from --server, --dir or standard input, never from another context. */
static int take_string(const struct ctl *ctl, char text[URL_SIZE_MAX + 2])
{
    char address[64];
    const char *problem = NULL;
    const char *server = ctl->server;
    if (ctl->argument_count > 1 || (server != NULL && strchr(server, '@') != NULL)) {
        return ctl_usage("context add: give an address with --server, and a connection string on "
                         "standard input, because others can read arguments");
    }
    if (server == NULL && ctl->dir != NULL) {
        if (node_address(ctl->dir, address, sizeof(address)) < 0) {
            return ctl_refuse(ERR_CLOSED, "no node runs in %s", ctl->dir);
        }
        server = address;
    }
    if (server != NULL) {
        (void) str_format(text, URL_SIZE_MAX + 2, "%s%s",
                          url_is(span_of(server)) ? "" : "railgun://", server);
    } else if (!read_string(text, &problem)) {
        return ctl_usage("context add: give --server, or a connection string on standard input: %s",
                         problem);
    }
    return 0;
}

/* Split a string. Returns false if no client could use it. */
static bool split(const char *text, struct url *ret_url)
{
    struct addresses addresses = {0};
    char hosts[URL_SIZE_MAX + 1];
    const char *problem = NULL;
    bool is_valid = url_parse(span_of(text), ret_url, &problem) == 0 &&
                    str_copy(hosts, sizeof(hosts), ret_url->hosts) == 0 &&
                    addresses_parse(&addresses, hosts) == 0;
    addresses_release(&addresses);
    return is_valid;
}

/* Print the error of a change, unless it is 0. Returns the exit code. */
static int changed(int error)
{
    return error != 0 ? ctl_fail_with(error, err_reason(error), "set HOME to a folder of yours",
                                      "cannot change ~/.config/railgun")
                      : CTL_OK;
}

/* Store a string. `namespace_` replaces its own, unless it is NULL. */
static int keep(const char *name, const char *text, const char *namespace_)
{
    struct url url;
    LOCAL_SECRET(whole);
    if (!split(text, &url)) {
        return ctl_usage("a context needs HOST:PORT[,HOST:PORT...], or a connection string on "
                         "standard input");
    }
    if (namespace_ == NULL) {
        return changed(context_write(name, text));
    }
    if (name_check(span_of(namespace_)) != NULL) {
        return ctl_usage("--namespace: %s", name_check(span_of(namespace_)));
    }
    buf_printf(&whole, "%.*s?namespace=%s%s", (int) strcspn(text, "?"), text, namespace_,
               url.ca.size != 0 ? "&ca=" : "");
    buf_append(&whole, url.ca);
    return changed(context_write(name, buf_text(&whole)));
}

/* --- context --- */

static bool is_default(const char *name)
{
    return strcmp(name, CONTEXT_DEFAULT) == 0;
}

static int choose(const char *name)
{
    const char *other = or_empty(getenv("RAILGUN_CONTEXT"));
    if (or_empty(getenv("RAILGUN_SERVER"))[0] != '\0') {
        ctl_note("warning: commands go to RAILGUN_SERVER as long as it is set");
    } else if (other[0] != '\0' && strcmp(other, name) != 0) {
        ctl_note("warning: commands go to RAILGUN_CONTEXT as long as it is set");
    }
    return changed(context_write_choice(name));
}

static bool given_use;
static bool given_replace;
static const struct option_spec context_add_specs[] = {
    {"use", 0, OPTION_FLAG, &given_use, NULL, "also use it from now on"},
    {"replace", 0, OPTION_FLAG, &given_replace, NULL, "replace a context of this name"},
};

static int context_add(struct ctl *ctl)
{
    char text[URL_SIZE_MAX + 2];
    const char *name = ctl->arguments[0];
    LOCAL_SECRET(old);
    if (name_check(span_of(name)) != NULL) {
        return context_refuse(name, ERR_USAGE);
    }
    if (is_default(name)) {
        return ctl_usage("context add: the name 'default' is for `adminctl login`");
    }
    bool exists = context_read(name, &old) != ERR_NOT_FOUND;
    if (exists && !given_replace) {
        return ctl_refuse(ERR_DIFFERS, "context '%s' exists: --replace replaces it", name);
    }
    int result = take_string(ctl, text);
    result = result != 0 ? result : keep(name, text, ctl->namespace_);
    explicit_bzero(text, sizeof(text));
    result = result == 0 && given_use ? choose(name) : result;
    return result != 0 ? result
                       : report_result(ctl, "context", name, exists ? "replaced" : "added");
}

static int context_set(struct ctl *ctl)
{
    const char *name = ctl->arguments[0];
    LOCAL_SECRET(text);
    if (ctl->namespace_ == NULL || ctl->server != NULL || ctl->dir != NULL || is_default(name)) {
        return ctl_usage("context set changes only the --namespace of a context that you have "
                         "added; for another server: adminctl context add NAME --replace");
    }
    int error = context_read(name, &text);
    int result =
        error != 0 ? context_refuse(name, error) : keep(name, buf_text(&text), ctl->namespace_);
    return result != 0 ? result : report_result(ctl, "context", name, "changed");
}

static int read_or_local(const char *name, struct buf *text)
{
    int error = context_read(name, text);
    if (error == ERR_NOT_FOUND && is_default(name)) {
        buf_set(text, span_of("railgun://" CONTEXT_LOCAL));
        return 0;
    }
    return error;
}

struct listing {
    struct output *out;
    const char *current; /* may be NULL */
};

static void put_part(struct output *out, const char *name, struct span part)
{
    if (part.size != 0) {
        output_text(out, name, part);
    } else {
        output_unknown(out, name);
    }
}

static void put_context(void *ud, const char *name)
{
    const struct listing *self = ud;
    struct url url = {.token = {0}};
    LOCAL_SECRET(text);
    if (read_or_local(name, &text) != 0 || !split(buf_text(&text), &url)) {
        ctl_note("warning: cannot read context '%s'", STR_ESCAPE(300, span_of(name)));
    }
    output_object(self->out, NULL);
    output_text(self->out, "name", span_of(name));
    output_flag(self->out, "current", strcmp(name, or_empty(self->current)) == 0);
    put_part(self->out, "server", url.hosts);
    put_part(self->out, "namespace", url.namespace_);
    output_flag(self->out, "token", url.token.size != 0);
    output_flag(self->out, "encrypted", url.ca.size != 0);
    output_end(self->out);
}

#define NONE_IN_USE "no context is in use, because --server, --dir or RAILGUN_SERVER names the node"

static int context_ls(struct ctl *ctl)
{
    struct listing self = {report_list(ctl), context_name(ctl)};
    context_each(put_context, &self);
    if (self.current == NULL) {
        ctl_note(NONE_IN_USE);
    }
    return report_end(&self.out);
}

static int context_info(struct ctl *ctl)
{
    const char *name = ctl->argument_count != 0 ? ctl->arguments[0] : context_name(ctl);
    LOCAL_SECRET(text);
    if (name == NULL) {
        return ctl_refuse(ERR_NOT_FOUND, NONE_IN_USE);
    }
    int error = read_or_local(name, &text);
    if (error != 0) {
        return context_refuse(name, error);
    }
    struct listing self = {output_new(ctl->format), context_name(ctl)};
    put_context(&self, name);
    return report_end(&self.out);
}

static int context_use(struct ctl *ctl)
{
    const char *name = ctl->arguments[0];
    LOCAL_SECRET(text);
    if (ctl->namespace_ != NULL) {
        return ctl_usage("context use: `adminctl context set` changes the namespace");
    }
    int error = read_or_local(name, &text);
    int result = error != 0 ? context_refuse(name, error) : choose(name);
    return result != 0 ? result : report_result(ctl, "context", name, "in use");
}

static int forget(const char *name)
{
    LOCAL_BUF(choice);
    int error = context_remove(name);
    if (error == 0 && !is_default(name) && context_read_choice(&choice) == 0 &&
        span_is(buf_span(&choice), name)) {
        ctl_note("context '%s' was in use: commands now go to the context 'default'", name);
        error = context_write_choice(CONTEXT_DEFAULT);
    }
    return changed(error);
}

static int context_delete(struct ctl *ctl)
{
    const char *name = ctl->arguments[0];
    LOCAL_SECRET(text);
    int error = read_or_local(name, &text);
    int result = error == ERR_NOT_FOUND ? context_refuse(name, error) : forget(name);
    return result != 0 ? result : report_result(ctl, "context", name, "deleted");
}

/* --- login --- */

/* Connect with the new connection string, and store it only if that works. */
static int login(struct ctl *ctl, const char *name, const char *text)
{
    ctl->login = text;
    int result = access_show_who(ctl);
    ctl->login = NULL;
    result = result != 0 ? result : keep(name, text, is_default(name) ? NULL : ctl->namespace_);
    return result != 0 || context_option != NULL ? result : choose(name);
}

static bool given_forget;
static const struct option_spec login_specs[] = {
    {"forget", 0, OPTION_FLAG, &given_forget, NULL, "remove the string that is kept"},
};

static int cmd_login(struct ctl *ctl)
{
    char text[URL_SIZE_MAX + 2];
    const char *problem = NULL;
    const char *name = context_option != NULL ? context_option : CONTEXT_DEFAULT;
    if (name_check(span_of(name)) != NULL) {
        return context_refuse(name, ERR_USAGE);
    }
    if (ctl->argument_count != 0) { /* never print the argument: it may contain a token */
        return ctl_usage("login: the connection string is not an argument, because others can read "
                         "those: adminctl login < FILE");
    }
    if (given_forget) {
        const char *in_use = context_name(ctl);
        if (in_use != NULL && strcmp(in_use, name) != 0) {
            ctl_note("context '%s' stays in use. To forget it: %s", in_use,
                     HINT("adminctl context delete %s", in_use));
        }
        return forget(name);
    }
    int result = read_string(text, &problem)
                     ? login(ctl, name, text)
                     : ctl_usage("login: no connection string on standard input: %s", problem);
    explicit_bzero(text, sizeof(text));
    return result;
}

const struct command context_commands[] = {
    {.usage = "adminctl login [--forget]",
     .summary = "keep a connection string for all later commands",
     .help = "Read a connection string (`adminctl user add`) from standard input, try it, and keep "
             "it for all later commands that name no server. It is in ~/.config/railgun/server, "
             "which only you can read. With --context, it becomes that context instead.",
     .arguments = {0, 1},
     OPTIONS(login_specs),
     .run = cmd_login},
    {.usage = "adminctl context VERB ...",
     .summary = "give clusters names, and switch between them"},
    {.usage = "adminctl context add NAME [--server HOST:PORT] [--namespace NAME] [--use]",
     .summary = "keep a connection string or an address under a name",
     .help = "Read a connection string from standard input, and keep it in ~/.config/railgun. With "
             "--server or --dir, keep that address without a token.\nTo try it: adminctl --context "
             "NAME auth whoami",
     .arguments = {1, 2},
     OPTIONS(context_add_specs),
     .run = context_add},
    {.usage = "adminctl context ls",
     .summary = "list the contexts",
     .help = "List the contexts, without their tokens. The context 'default' is what `adminctl "
             "login` has kept, or else this machine.",
     .run = context_ls},
    {.usage = "adminctl context info [CONTEXT]",
     .summary = "show a context, or the one in use",
     .help = "Show a context without its token. Without a name: the one in use.",
     .run = context_info},
    {.usage = "adminctl context use CONTEXT",
     .summary = "send later commands to this cluster",
     .help = "Use this context for all later commands that name no server, in all your terminals. "
             "For one terminal, set RAILGUN_CONTEXT.",
     .run = context_use},
    {.usage = "adminctl context set CONTEXT --namespace NAME",
     .summary = "change the namespace of a context",
     .help = "Change the namespace of a context.",
     .run = context_set},
    {.usage = "adminctl context delete CONTEXT",
     .summary = "forget a context",
     .help = "Forget a context. The cluster does not change, and the token stays valid.",
     .run = context_delete},
    {0},
};
