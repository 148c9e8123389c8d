/* auth, login: shows which user you are and what you may do; stores your connection string. */
#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "client/base/url.h"
#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/str.h"
#include "common/store/fs.h"
#include "common/wire/scan.h"

#include "adminctl/base/access.h"
#include "adminctl/base/command.h"
#include "adminctl/base/node_folder.h"
#include "adminctl/base/request.h"
#include "adminctl/records/lines.h"

static int show_who(struct ctl *ctl)
{
    LOCAL_MESSAGE(Railgun__AccessOk, answer);
    int result = access_whoami(ctl, &answer);
    if (result != 0) {
        return result;
    }
    INVARIANT(answer != NULL); /* access_whoami returned 0 */
    const Railgun__User *user = answer->user;
    struct output *out = report_object(ctl);
    if (user->name != NULL) {
        output_text(out, "user", span_of(user->name));
    } else {
        output_unknown(out, "user"); /* programs on the node's machine may connect without a user */
    }
    access_put_roles(out, user);
    output_text(out, "namespace", span_or_empty(user->namespace_));
    output_text(out, "server", span_of(rg_server_address(ctl->client)));
    return report_end(&out);
}

static const char *given_user;
static const struct option_spec auth_can_specs[] = {
    {"user", 0, OPTION_TEXT, &given_user, "NAME", "ask about this user instead of yourself"},
};

static int auth_can(struct ctl *ctl)
{
    LOCAL_MESSAGE(Railgun__AccessOk, answer);
    Railgun__Access request = {
        MESSAGE(access),
        WITH(op, RAILGUN__ACCESS__OP__CAN),
        .user = borrowed(given_user),
        .verb = borrowed(ctl->arguments[0]),
        .resource = borrowed(ctl->arguments[1]),
    };
    int result = given_user != NULL ? access_connect_root(ctl, NULL) : 0;
    if (result == 0) {
        result = ASK(ctl, &request, "ask what is allowed", &answer);
    }
    if (result != 0) {
        return result;
    }
    INVARIANT(answer != NULL); /* ask returned 0 */
    bool is_allowed = answer->allowed != 0;
    struct output *out = report_object(ctl);
    output_flag(out, "allowed", is_allowed);
    output_text(out, "reason", span_or_empty(answer->reason));
    result = report_end(&out);
    return result != CTL_OK || is_allowed ? result : CTL_DENIED;
}

/* --- login --- */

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
    *ret_problem = line.size == 0 ? "standard input is empty, or no text" : "it is too long";
    bool is_read = line.size != 0 && str_copy(text, URL_SIZE_MAX + 2, line) == 0;
    if (lines.text.size != 0) {
        explicit_bzero(lines.text.data, lines.text.size);
    }
    lines_release(&lines);
    if (is_read) {
        text[strcspn(text, " \r")] = '\0';
    }
    return is_read && url_parse(span_of(text), &url, ret_problem) == 0;
}

static int keep(const char *text)
{
    char dir[NODE_PATH_MAX];
    int result = login_folder(dir);
    result = result < 0 ? result : fs_make_dirs(dir);
    LOCAL_FD(dir_fd, result < 0 ? result : fs_open_dir(dir));
    if (dir_fd < 0) {
        return ctl_fail_with(dir_fd, err_reason(dir_fd), "set HOME to a folder of yours",
                             "cannot keep the connection string");
    }
    result = fs_write_file(NULL, dir_fd, LOGIN_FILE, span_of(text));
    return result < 0 ? ctl_fail_with(result, err_reason(result), NULL, "cannot write %s/%s", dir,
                                      LOGIN_FILE)
                      : CTL_OK;
}

static int forget(void)
{
    char path[NODE_PATH_MAX];
    if (login_path(path) == 0 && unlink(path) < 0) {
        return ctl_fail_with(err_from_errno(errno), strerror(errno), NULL, "cannot remove %s",
                             path);
    }
    return CTL_OK;
}

/* Connect with the new connection string, and store it only if that works. */
static int login(struct ctl *ctl, const char *text)
{
    ctl->login = text;
    int result = show_who(ctl);
    ctl->login = NULL;
    return result != CTL_OK ? result : keep(text);
}

static bool given_forget;
static const struct option_spec login_specs[] = {
    {"forget", 0, OPTION_FLAG, &given_forget, NULL, "remove the string that is kept"},
};

static int cmd_login(struct ctl *ctl)
{
    char text[URL_SIZE_MAX + 2];
    const char *problem = NULL;
    if (ctl->argument_count != 0) { /* never print the argument: it may contain a token */
        return ctl_usage("login: the connection string is not an argument, because others can read "
                         "those: adminctl login < FILE");
    }
    if (given_forget) {
        return forget();
    }
    int result = read_string(text, &problem)
                     ? login(ctl, text)
                     : ctl_usage("login: no connection string on standard input: %s", problem);
    explicit_bzero(text, sizeof(text));
    return result;
}

const struct command auth_commands[] = {
    {.usage = "adminctl login [--forget]",
     .summary = "keep a connection string for all later commands",
     .help = "Read a connection string (`adminctl user add`) from standard input, try it, and keep "
             "it for all later commands that name no server. It is in ~/.config/railgun/server, "
             "which only you can read.",
     .arguments = {0, 1},
     OPTIONS(login_specs),
     .run = cmd_login},
    {.usage = "adminctl auth VERB ...", .summary = "show who you are, and what you may do"},
    {.usage = "adminctl auth whoami",
     .summary = "show which user you are, and your roles",
     .help = "Show which user you are and your roles. Programs on the machine of the node need no "
             "user.",
     .run = show_who},
    {.usage = "adminctl auth can-i VERB TARGET [--user NAME]",
     .summary = "say whether something is allowed, and by which rule",
     .help = "Say whether this is allowed, and which role or rule decides. VERB is pub, sub, "
             "consume, ensure or manage. TARGET is stream:NAME[@GROUP], topic:TOPIC, txn:ID or "
             "subject:SUBJECT. Exit code 6: it is not.",
     OPTIONS(auth_can_specs),
     .run = auth_can},
    {0},
};
