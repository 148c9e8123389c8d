/* ctl: what every command needs: connecting, and printing errors as text or as JSON. The format of
 * errors is a global variable, because standard error is shared, too. */
#include "adminctl/base/access.h"
#include "adminctl/base/ctl.h"
#include "adminctl/base/held_errors.h"

#include <errno.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "client/base/url.h"
#include "common/base/causes.h"
#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/base/hash.h"
#include "common/base/hint.h"
#include "common/base/json.h"
#include "common/base/str.h"
#include "common/show/words.h"

#include "adminctl/base/context.h"
#include "adminctl/base/node_folder.h"
#include "adminctl/base/not_found.h"
#include "adminctl/base/store_reason.h"
#include "adminctl/base/wrong_port.h"

enum { TIMEOUT_MAX_MS = 3600000, CONNECT_TIMEOUT_MS = 5000 };

static const char server_default[] = CONTEXT_LOCAL;

static enum output_format error_format;
static char command_name[64]; /* "stream ls"; empty: no command yet */

static _Thread_local struct buf *held_errors;
static struct buf connect_error; /* of ctl_try_connect, with its exit code */
static int connect_exit;

void ctl_hold_errors(struct buf *place)
{
    held_errors = place;
}

void ctl_print_held(const struct buf *errors)
{
    if (held_errors != NULL) {
        buf_append(held_errors, buf_span(errors));
    } else if (errors->size != 0) {
        (void) fwrite(errors->data, 1, errors->size, stderr);
    }
}

void ctl_errors_as(enum output_format format)
{
    error_format = format;
}

void ctl_set_command(const char *name, const char *verb)
{
    (void) snprintf(command_name, sizeof(command_name), "%s%s%s", name, verb != NULL ? " " : "",
                    or_empty(verb));
}

static int exit_of(int error)
{
    const struct err_info *info = err_find(error);
    switch (error < 0 ? error : -error) {
    case ERR_NOT_FOUND:
    case ERR_ENSURE_FIRST:
        return CTL_NOT_FOUND;
    case ERR_DIFFERS:
    case ERR_VERSION_CONFLICT:
    case ERR_IMMUTABLE:
    case ERR_WRONG_OFFSET:
    case ERR_DUPLICATE_ID:
    case ERR_DUPLICATE_MISMATCH:
    case ERR_STREAM_CHANGED:
    case ERR_STREAM_DELETED:
    case ERR_FENCED:
    case ERR_LOCKED:
    case ERR_RS_IN_USE:
        return CTL_CONFLICT;
    case ERR_TIMEOUT:
    case ERR_CLOSED:
    case ERR_STORAGE_FULL:
    case ERR_RS_TIMEOUT:
    case ERR_RESPONDER_LOST:
        return CTL_UNAVAILABLE;
    case ERR_AUTH_FAILED:
    case ERR_AUTH_EXPIRED:
    case ERR_DENIED:
        return CTL_DENIED;
    case ERR_BAD_REQUEST:
    case ERR_BAD_CONFIG:
    case ERR_USAGE:
        return CTL_USAGE;
    default:
        return info != NULL && info->class_ == ERR_CLASS_RETRY ? CTL_UNAVAILABLE : CTL_FAILED;
    }
}

/* Print one error to standard error. `remedy` may be NULL. */
static void say(int error, const struct buf *message, const char *remedy)
{
    LOCAL_BUF(line);
    if (error_format == OUTPUT_JSON) {
        buf_printf(&line, "{\"error\": \"%s\", \"code\": %d, \"message\": ", err_name(error),
                   error < 0 ? -error : error);
        json_quoted(&line, buf_span(message));
        if (remedy != NULL) {
            buf_append_text(&line, ", \"remedy\": ");
            json_quoted(&line, span_of(remedy));
        }
        buf_append_text(&line, "}\n");
    } else {
        buf_append_text(&line, "adminctl: ");
        words_escape(&line, buf_span(message), "\n\t");
        if (remedy != NULL) {
            buf_printf(&line, error == ERR_USAGE ? " (%s)" : "\n  what to do: %s", remedy);
        }
        buf_append_byte(&line, '\n');
    }
    ctl_print_held(&line);
}

__attribute__((format(printf, 2, 0))) static void
append_formatted(struct buf *out, const char *format, va_list arguments)
{
    char text[2048];
    (void) vsnprintf(text, sizeof(text), format, arguments);
    buf_append_text(out, text);
}

int ctl_usage(const char *format, ...)
{
    LOCAL_BUF(message);
    va_list arguments;
    va_start(arguments, format);
    append_formatted(&message, format, arguments);
    va_end(arguments);
    const char *remedy =
        STR_FORMAT(96, "see adminctl %s%s--help", command_name, command_name[0] != 0 ? " " : "");
    say(ERR_USAGE, &message, remedy);
    return CTL_USAGE;
}

int ctl_refuse(int error, const char *format, ...)
{
    LOCAL_BUF(message);
    va_list arguments;
    va_start(arguments, format);
    append_formatted(&message, format, arguments);
    va_end(arguments);
    say(error, &message, NULL);
    return exit_of(error);
}

static void note_write(struct buf *line, const char *message)
{
    if (error_format == OUTPUT_JSON) {
        buf_append_text(line, "{\"note\": ");
        json_quoted(line, span_of(message));
        buf_append_text(line, "}\n");
    } else {
        buf_append_text(line, "adminctl: ");
        words_escape(line, span_of(message), "\n\t");
        buf_append_byte(line, '\n');
    }
}

static struct buf last_note;

static void on_stop(int number)
{
    (void) !write(STDERR_FILENO, last_note.data, last_note.size); /* nobody else can be told */
    (void) raise(number);                                         /* now it ends the program */
}

void ctl_note_if_stopped(const char *message)
{
    const int numbers[] = {SIGINT, SIGTERM};
    const struct sigaction action = {.sa_handler = on_stop, .sa_flags = (int) SA_RESETHAND};
    note_write(&last_note, message);
    for (size_t i = 0; i < sizeof(numbers) / sizeof(numbers[0]); i++) {
        struct sigaction old;
        if (sigaction(numbers[i], NULL, &old) == 0 && old.sa_handler != SIG_IGN) {
            (void) sigaction(numbers[i], &action, NULL); /* cannot fail */
        }
    }
}

void ctl_note(const char *format, ...)
{
    LOCAL_BUF(message);
    LOCAL_BUF(line);
    va_list arguments;
    va_start(arguments, format);
    append_formatted(&message, format, arguments);
    va_end(arguments);
    note_write(&line, buf_text(&message));
    static _Thread_local uint64_t last_hash;
    uint64_t hash = hash_bytes(buf_span(&line), 0);
    if (held_errors == NULL || hash != last_hash) {
        (void) fwrite(line.data, 1, line.size, stderr);
    }
    last_hash = hash;
}

/* The usual remedy of TIMEOUT is for a publish. Returns NULL if the error has none. */
static const char *remedy_of(int error)
{
    const struct err_info *info = err_find(error);
    if (error == ERR_TIMEOUT && strcmp(command_name, "pub") != 0 &&
        strcmp(command_name, "stream import") != 0) {
        return "`adminctl cluster status` says what does not answer. If the command changes "
               "something, check whether it has before you repeat it";
    }
    if (error == ERR_TIER_UNAVAILABLE) {
        return "try again later. `adminctl store check` shows the store's reason to an operator";
    }
    return info != NULL ? info->remedy : NULL;
}

/* Does the detail of NOT_FOUND say only that something does not exist? */
static bool is_vague(const char *detail)
{
    return cause_is(CAUSE_MISSING, span_of(detail)) || cause_is(CAUSE_THERE_IS_NO, span_of(detail));
}

int ctl_fail_with(int error, const char *detail, const char *remedy, const char *format, ...)
{
    LOCAL_BUF(message);
    va_list arguments;
    va_start(arguments, format);
    append_formatted(&message, format, arguments);
    va_end(arguments);
    LOCAL_BUF(cause); /* a copy: the next call of the library overwrites its last error */
    LOCAL_BUF(missing);
    LOCAL_BUF(list);
    buf_append_text(&cause, detail != NULL && detail[0] != 0 ? detail : err_text(error));
    if (exit_of(error) == CTL_NOT_FOUND) {
        not_found_explain(buf_text(&message), &missing, &list);
    }
    if (missing.size != 0 && (error == ERR_ENSURE_FIRST || is_vague(buf_text(&cause)))) {
        buf_set(&cause, buf_span(&missing));
    } else {
        buf_append_text(&cause, or_empty(strchr(buf_text(&missing), ';'))); /* only the hints */
    }
    if (remedy == NULL && error == ERR_NOT_FOUND && list.size != 0) {
        remedy = buf_text(&list);
    } else if (remedy == NULL && error == ERR_STREAM_DELETED) {
        remedy = "`adminctl stream ls --deleted` shows until when `stream undelete` brings it back";
    } else if (cause_is(CAUSE_NATS_WILDCARD, buf_span(&cause))) {
        remedy = "in a matcher, write '*.#' for the '>' of NATS";
    }
    buf_printf(&message, ": %s (%d): %s", err_name(error), error < 0 ? -error : error,
               buf_text(&cause));
    say(error, &message, remedy != NULL ? remedy : remedy_of(error));
    return exit_of(error);
}

/* Does the command use the connection string that `adminctl login` has kept? */
static bool uses_login(const struct ctl *ctl, char ret_path[NODE_PATH_MAX])
{
    return strcmp(or_empty(context_name(ctl)), CONTEXT_DEFAULT) == 0 && login_path(ret_path) == 0;
}

/* Does the command connect to the node in --dir? */
static bool uses_dir(const struct ctl *ctl)
{
    return ctl->dir != NULL && ctl->server == NULL && ctl->login == NULL;
}

/* If the server ended a subscription because a permission is missing, the library returns CLOSED,
 * and the detail begins with the reason: "DENIED: ...". Returns that reason, or else `error`. */
static int find_denial(int error, const char **detail)
{
    static const int denials[] = {ERR_DENIED, ERR_AUTH_FAILED, ERR_AUTH_EXPIRED};
    for (size_t i = 0; error == ERR_CLOSED && *detail != NULL && i < 3; i++) {
        size_t size = strlen(err_name(denials[i]));
        if (strncmp(*detail, err_name(denials[i]), size) == 0 && (*detail)[size] == ':') {
            *detail += size + strspn(*detail + size, ": ");
            return denials[i];
        }
    }
    return error;
}

int ctl_fail(const struct ctl *ctl, int error, const char *detail, const char *format, ...)
{
    char path[NODE_PATH_MAX];
    char text[2048];
    va_list arguments;
    error = find_denial(error, &detail);
    if (ctl->is_quiet || (ctl->hides_not_found && exit_of(error) == CTL_NOT_FOUND)) {
        return exit_of(error);
    }
    va_start(arguments, format);
    (void) vsnprintf(text, sizeof(text), format, arguments);
    va_end(arguments);
    const char *remedy = error == ERR_DENIED && uses_login(ctl, path)
                             ? "ask an administrator for the permission; or, if you are one, end "
                               "the login that was used: adminctl login --forget"
                             : NULL;
    LOCAL_BUF(reason);
    if (error == ERR_TIER_UNAVAILABLE) {
        store_reason(ctl, detail, &reason);
        detail = buf_text(&reason);
    }
    return ctl_fail_with(error, detail, remedy, "%s", text);
}

/* Find the node that `up` starts by default, in the folder "run" below `dir`. Returns its folder,
 * or NULL if there is none. */
static const char *find_default_node(const char *dir, char ret_path[NODE_PATH_MAX])
{
    char address[64];
    return node_path(dir, "run", ret_path) == 0 &&
                   node_address(ret_path, address, sizeof(address)) == 0
               ? ret_path
               : NULL;
}

static int fail_to_find(const struct ctl *ctl)
{
    char path[NODE_PATH_MAX];
    bool is_below = find_default_node(ctl->dir, path) != NULL;
    const char *remedy = is_below ? STR_FORMAT(HINT_SIZE, "one runs in its folder 'run': %s",
                                               HINT("--dir '%s'", path))
                                  : STR_FORMAT(HINT_SIZE, "start it: %s",
                                               HINT("adminctl up --detach --dir '%s'", ctl->dir));
    return ctl->is_quiet ? exit_of(ERR_CLOSED)
                         : ctl_fail_with(ERR_CLOSED, "it was not started, or was stopped", remedy,
                                         "no node runs in %s", ctl->dir);
}

/* What the user can do if the server refused this client, or if this client refused the server's
 * certificate. */
static const char *refusal_remedy(const struct ctl *ctl, const char *server, const char *detail)
{
    bool is_file = strncmp(server, "file:", 5) == 0;
    if (cause_is(CAUSE_UNENCRYPTED, span_of(detail))) {
        return "use the whole connection string, which ends with ca= and the pin";
    }
    if (cause_is(CAUSE_OTHER_CLUSTER, span_of(detail))) {
        return "compare ca= with the pins that `adminctl cert ls` shows on a node";
    }
    if (cause_is(CAUSE_EXPIRED, span_of(detail)) ||
        cause_is(CAUSE_NOT_YET_VALID, span_of(detail))) {
        return "check the clocks of this machine and of the node: date; if the node has a "
               "certificate of your company, renew it";
    }
    if (cause_is(CAUSE_CERTIFICATE, span_of(detail))) {
        return "ca=system: the certificate must name this host, and be of an authority that this "
               "machine knows; SSL_CERT_FILE names others";
    }
    if (!is_file && strchr(server, '@') == NULL) {
        return "a token is needed: `adminctl user add` on the node prints a connection string for "
               "`adminctl login`";
    }
    if (ctl->namespace_ != NULL) {
        return "leave out --namespace, because a user has only its own; or check the token";
    }
    return "ask an administrator whether the token is still valid: `adminctl user token ls`";
}

/* Is it worth asking which protocol the port speaks? */
static bool may_be_wrong_port(const struct ctl *ctl, int error, const char *detail)
{
    return !uses_dir(ctl) && error != ERR_USAGE && !cause_is(CAUSE_UNRESOLVED, span_of(detail)) &&
           !cause_is(CAUSE_PORT_CLOSED, span_of(detail)) &&
           (error != ERR_AUTH_FAILED || cause_is(CAUSE_TLS, span_of(detail)));
}

static int fail_to_connect(const struct ctl *ctl, int error, const char *server)
{
    char path[NODE_PATH_MAX];
    const char *detail = rg_last_error(NULL);
    const char *remedy = NULL;
    if (ctl->is_quiet) {
        return exit_of(error);
    }
    const char *context = context_name(ctl);
    bool is_named = context != NULL && strcmp(context, CONTEXT_DEFAULT) != 0;
    const char *protocol = may_be_wrong_port(ctl, error, detail) ? wrong_port_of(server) : NULL;
    const char *wrong = STR_FORMAT(64, "this is %s port", or_empty(protocol));
    if (protocol != NULL) {
        detail = wrong;
        remedy = "use Railgun's own port, by default 7470";
    } else if (error == ERR_USAGE && !url_is(span_of(server)) && strstr(server, "://") != NULL) {
        remedy = "adminctl does not speak NATS, Kafka, AMQP or HTTP: give HOST:7470";
    } else if (error == ERR_CLOSED && is_named) {
        remedy = "check its address and the network, or choose another one: `adminctl context ls`";
    } else if (error == ERR_CLOSED && cause_is(CAUSE_PORT_CLOSED, span_of(detail))) {
        detail = "nobody answers there";
        remedy =
            find_default_node(".", path) != NULL
                ? "the node in the folder 'run' has another address, or has closed its port: "
                  "adminctl --dir run COMMAND"
                : "start a node: adminctl up --detach; or choose a running one with --server or "
                  "--dir";
    } else if (error == ERR_CLOSED) {
        remedy = uses_dir(ctl)
                     ? "frontd may hang: `adminctl doctor` with the same --dir shows its pid"
                     : "check the address (--server HOST:PORT) and the network; if they are right, "
                       "frontd may hang: run `adminctl doctor` on its machine";
    } else if (error == ERR_AUTH_FAILED) {
        remedy = refusal_remedy(ctl, server, detail);
    } else if (error == ERR_NOT_FOUND) {
        remedy = "check the path after file:";
    }
    if (is_named) {
        return ctl_fail_with(error, detail, remedy, "cannot connect to context '%s'", context);
    }
    if (url_is(span_of(server)) || strchr(server, '@') != NULL) {
        /* never print the connection string: it may have a token */
        server = "the node of the connection string";
    }
    return ctl_fail_with(error, detail, remedy, "cannot connect to %s", server);
}

/* Called by the library when the connection is lost or made again. Tells the user, who may wonder
 * why no records arrive. Ends the program if the server no longer accepts the token. */
static void on_state(void *ud, bool up, int reason)
{
    const struct ctl *ctl = ud;
    if (!up && reason == ERR_AUTH_FAILED && uses_dir(ctl)) { /* no token is used */
        _exit(ctl_fail_with(reason, "the node runs, but no longer accepts this client",
                            "it may have been removed from its cluster: run `adminctl cluster "
                            "status` with its --dir",
                            "cannot connect again"));
    }
    if (!up && reason == ERR_AUTH_FAILED) {
        _exit(ctl_fail_with(reason, "the token or the node's certificate is no longer valid",
                            "run `adminctl auth whoami`: it says which", "cannot connect again"));
    }
    if (ctl->tells_state && up) {
        ctl_note("connected again");
    } else if (ctl->tells_state && reason == ERR_GOING_AWAY) {
        ctl_note("the node sends its clients away; reconnecting");
    } else if (ctl->tells_state) {
        ctl_note("connection lost (%s); reconnecting", rg_error_name(reason));
    }
}

/* Connect by the node's Unix socket, where the node's owner needs no token. Without --dir, use the
 * node in the folder "run", but only if `refused` is its address. */
static int connect_as_owner(const struct ctl *ctl, const char *refused,
                            const struct rg_options *options, struct rg_client **ret_client)
{
    char below[NODE_PATH_MAX];
    char path[NODE_PATH_MAX];
    char text[NODE_PATH_MAX + 8];
    const char *dir = ctl->dir;
    if (refused == server_default && find_default_node(".", below) != NULL &&
        node_address(below, text, sizeof(text)) == 0 && strcmp(text, refused) == 0) {
        dir = below;
    }
    if (dir == NULL || ctl->server != NULL || ctl->login != NULL ||
        node_path(dir, "run/clients-0.sock", path) < 0 || access(path, R_OK | W_OK) < 0) {
        return ERR_AUTH_FAILED;
    }
    (void) snprintf(text, sizeof(text), "unix:%s", path);
    return rg_connect(text, options, ret_client) < 0 ? ERR_AUTH_FAILED : 0;
}

int ctl_open(const struct ctl *ctl, struct rg_client **ret_client)
{
    char address[64];
    const char *server = ctl->login != NULL ? ctl->login : ctl->server;
    if (ctl->timeout_ms == 0 || ctl->timeout_ms > TIMEOUT_MAX_MS) {
        return ctl_usage("--timeout is a duration between 1ms and 1h");
    }
    if (ctl->server != NULL && url_is(span_of(ctl->server)) && strchr(ctl->server, '@') != NULL) {
        return ctl_usage("--server: others can read a token in an argument: set RAILGUN_SERVER, "
                         "give file:PATH, or use `adminctl login`");
    }
    if (ctl->dir != NULL && server == NULL) {
        if (node_is_hidden(ctl->dir)) {
            return ctl_fail(ctl, ERR_DENIED, strerror(EACCES), "cannot read the folder '%s'",
                            ctl->dir);
        }
        if (node_address(ctl->dir, address, sizeof(address)) < 0) {
            return fail_to_find(ctl);
        }
        server = address;
    }
    if (server == NULL && context_name(ctl) == NULL) {
        server = getenv("RAILGUN_SERVER");
    }
    int result = context_server(ctl, &server);
    if (result != 0) {
        return result;
    }
    server = server != NULL ? server : server_default;
    struct rg_options options = {.name = "adminctl/" RAILGUN_VERSION,
                                 .request_timeout_ms = (uint32_t) ctl->timeout_ms,
                                 .connect_timeout_ms = ctl->timeout_ms < CONNECT_TIMEOUT_MS
                                                           ? (uint32_t) ctl->timeout_ms
                                                           : CONNECT_TIMEOUT_MS,
                                 .namespace_ = ctl->namespace_,
                                 .on_state = on_state,
                                 .ud = (void *) (uintptr_t) ctl};
    result = rg_connect(server, &options, ret_client);
    if (result == ERR_AUTH_FAILED) {
        result = connect_as_owner(ctl, server, &options, ret_client);
    } else if (result < 0 && ctl->dir != NULL && node_owner(ctl->dir) != 0 &&
               (result == ERR_GOING_AWAY ||
                cause_is(CAUSE_PORT_CLOSED, span_of(rg_last_error(NULL))))) {
        /* a node that was removed has closed its port */
        result = connect_as_owner(ctl, server, &options, ret_client) == 0 ? 0 : result;
    }
    return result < 0 ? fail_to_connect(ctl, result, server) : 0;
}

/* If the connected node has closed its client port because it was removed, print a note. */
static void tell_if_removed(struct ctl *ctl)
{
    LOCAL_MESSAGE(Railgun__AccessOk, answer);
    bool was_quiet = ctl->is_quiet;
    ctl->is_quiet = true;
    if (access_whoami(ctl, &answer) == 0 && answer->refusal != NULL) {
        ctl_note("%s; its data are kept", answer->refusal);
    }
    ctl->is_quiet = was_quiet;
}

int ctl_connect(struct ctl *ctl)
{
    if (ctl->client != NULL) {
        return 0;
    }
    if (connect_exit != 0) {
        ctl_print_held(&connect_error);
        buf_release(&connect_error);
        return connect_exit;
    }
    int result = ctl_open(ctl, &ctl->client);
    if (result == 0 && !ctl->is_quiet && strncmp(rg_server_address(ctl->client), "unix:", 5) == 0) {
        tell_if_removed(ctl);
    }
    return result;
}

bool ctl_try_connect(struct ctl *ctl)
{
    if (connect_exit == 0) {
        ctl_hold_errors(&connect_error);
        connect_exit = ctl_connect(ctl);
        ctl_hold_errors(NULL);
    }
    return connect_exit == 0;
}

bool ctl_is_for_person(const struct ctl *ctl)
{
    return ctl->format == OUTPUT_TABLE && isatty(STDOUT_FILENO) != 0;
}

uint64_t ctl_now_ms(void)
{
    return timesource_monotonic_ms(timesource_system());
}
