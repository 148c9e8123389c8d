/* login: takes what rg_connect was given: addresses, a Unix socket, a connection string, or a file
 * with a connection string, which is read again before each attempt to connect. Must never print a
 * connection string: it may have a token. */
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/text.h"
#include "common/tls/pin.h"

#include "client/base/client.h"
#include "client/base/url.h"

static const char file_prefix[] = "file:";

static void secret_free(char **secret)
{
    if (*secret != NULL) {
        explicit_bzero(*secret, strlen(*secret));
    }
    MEM_FREE(*secret);
}

static char *text_or_null(struct span text)
{
    return text.size != 0 ? mem_text(text.data, text.size) : NULL;
}

struct login login_copy(const struct login *login)
{
    struct login copy = {.token = login->token != NULL ? mem_strdup(login->token) : NULL,
                         .ca = login->ca != NULL ? mem_strdup(login->ca) : NULL,
                         .namespace_ = mem_strdup(login->namespace_)};
    for (size_t i = 0; i < login->hosts.count; i++) {
        copy.hosts.items[copy.hosts.count++] = mem_strdup(login->hosts.items[i]);
    }
    return copy;
}

void login_release(struct login *login)
{
    secret_free(&login->token);
    MEM_FREE(login->ca);
    MEM_FREE(login->namespace_);
    names_release(&login->hosts);
}

/* `path`: the file that has it, or NULL. */
static int take_string(struct rg_client *client, struct span text, const char *path)
{
    struct url url;
    const char *problem = NULL;
    int result = url_parse(text, &url, &problem);
    if (result < 0) {
        return error_note(result, "the connection string%s%s is not valid: %s",
                          path != NULL ? " in " : "", or_empty(path), problem);
    }
    if (url.ca.size != 0 && !span_is(url.ca, "system") && !pin_is_valid(url.ca)) {
        return error_note(ERR_USAGE,
                          "the connection string is not valid: ca= must be 52 letters and digits, "
                          "or system");
    }
    secret_free(&client->login.token);
    client->login.token = text_or_null(url.token);
    mem_free(client->login.ca);
    client->login.ca = text_or_null(url.ca);
    if (url.namespace_.size != 0 && client->login.namespace_[0] == '\0') {
        mem_free(client->login.namespace_);
        client->login.namespace_ = text_or_null(url.namespace_);
    }
    if (client->addresses.count != 0) {
        return 0; /* the file was read again: use its new secrets, but keep the addresses */
    }
    char *hosts = text_or_null(url.hosts);
    result = addresses_parse(&client->addresses, hosts);
    client->addresses.is_listed = url.is_listed;
    mem_free(hosts);
    return result < 0 ? error_note(result, "the connection string has no valid host:port") : 0;
}

static int take_file(struct rg_client *client)
{
    char bytes[4 * (URL_SIZE_MAX + 8)]; /* with room for blank lines */
    LOCAL_SECRET(text);
    int fd = open(client->login_file, O_RDONLY | O_CLOEXEC);
    ssize_t size = fd >= 0 ? read(fd, bytes, sizeof(bytes)) : -1;
    int system_errno = errno;
    if (fd >= 0) {
        (void) close(fd); /* the file was only read, so no data is lost */
    }
    if (size < 0) {
        return error_note(err_from_errno(system_errno), "cannot read %s: %s", client->login_file,
                          strerror(system_errno));
    }
    unsigned bad_line = text_decode(span_make(bytes, (size_t) size), &text);
    explicit_bzero(bytes, sizeof(bytes));
    if (bad_line != 0) {
        return error_note(ERR_USAGE, "%s, line %u: " TEXT_NOT_UTF8, client->login_file, bad_line);
    }
    struct span line = text_trim(buf_span(&text));
    if (line.size == 0 || span_find(line, '\n') != line.size) {
        return error_note(ERR_USAGE, "%s must have one line: the connection string",
                          client->login_file);
    }
    return take_string(client, line, client->login_file);
}

static int take_server(struct rg_client *client, const char *server)
{
    if (url_is(span_of(server))) {
        return take_string(client, span_of(server), NULL);
    }
    if (strncmp(server, file_prefix, strlen(file_prefix)) == 0) {
        client->login_file = mem_strdup(server + strlen(file_prefix));
        return take_file(client);
    }
    int result = addresses_parse(&client->addresses, server);
    if (result < 0 && strchr(server, '@') != NULL) { /* it may have a token */
        return error_note(result, "the connection string is not valid: it must begin with "
                                  "railgun://, without spaces or quotation marks");
    }
    return result < 0
               ? error_note(result, "not of the form host:port[,host:port...]: \"%s\"", server)
               : 0;
}

int login_take(struct rg_client *client, const char *server)
{
    _Static_assert((int) ADDRESSES_MAX <= (int) NAMES_MAX, "each host has a place");
    int result = take_server(client, server);
    addresses_shuffle(&client->addresses);
    for (size_t i = 0; i < client->addresses.count; i++) {
        client->login.hosts.items[client->login.hosts.count++] =
            mem_strdup(client->addresses.items[i].host);
    }
    return result;
}

void login_read_again(struct rg_client *client)
{
    if (client->login_file != NULL) {
        (void) take_file(client); /* if the file cannot be read, the last credential is kept */
    }
}
