/* access: see the header. */
#include "adminctl/base/access.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <unistd.h>

#include "common/access/roles.h"
#include "common/access/users.h"
#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/base/str.h"
#include "common/wire/client_address.h"

#include "adminctl/base/context.h"
#include "adminctl/base/request.h"

enum { ADDRESSES_NAMED = 4 };

int access_whoami(struct ctl *ctl, Railgun__AccessOk **ret_answer)
{
    Railgun__Access request = {MESSAGE(access), WITH(op, RAILGUN__ACCESS__OP__WHOAMI)};
    int result = ASK(ctl, &request, "ask who this is", ret_answer);
    if (result == 0 && (*ret_answer)->user == NULL) {
        SCAN_FREE(ret_answer);
        result = ctl_fail(ctl, ERR_PROTOCOL, NULL, "cannot ask who this is");
    }
    return result;
}

int access_show_who(struct ctl *ctl)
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
    if (answer->person != NULL) {
        output_text(out, "person", span_of(answer->person));
        report_text(out, "identity", answer->identity);
        report_time(out, "expires", answer->expires_us);
    }
    context_put(out, ctl);
    return report_end(&out);
}

bool access_has_role(const Railgun__AccessOk *answer, const char *role)
{
    for (size_t i = 0; i < answer->user->n_roles; i++) {
        if (strcmp(answer->user->roles[i], role) == 0) {
            return true;
        }
    }
    return false;
}

/* Through a tunnel, a node names a socket of its machine. Here, another node may have that path. */
static int check_same_cluster(struct ctl *ctl, const Railgun__AccessOk *before)
{
    LOCAL_MESSAGE(Railgun__AccessOk, now);
    int result = access_whoami(ctl, &now);
    if (now == NULL || before->ca == NULL || now->ca == NULL || strcmp(before->ca, now->ca) == 0) {
        return result;
    }
    rg_close(&ctl->client);
    return ctl_fail(ctl, ERR_DENIED,
                    "it belongs to another cluster; use a token with the role root",
                    "cannot use %s", before->local_socket);
}

/* Connect again, by the Unix socket that the node has named. */
static int connect_socket(struct ctl *ctl, const Railgun__AccessOk *node)
{
    const char *path = node->local_socket;
    if (access(path, R_OK | W_OK) < 0) {
        return ctl->is_quiet ? CTL_DENIED
                             : ctl_fail_with(ERR_DENIED, strerror(errno),
                                             "run it as the user of the node, or with sudo",
                                             "cannot open %s", path);
    }
    const char *server = STR_FORMAT(PATH_MAX + 8, "unix:%s", path);
    rg_close(&ctl->client);
    const char *given = ctl->namespace_;
    ctl->namespace_ = context_namespace(ctl);
    ctl->login = server;
    int result = ctl_connect(ctl);
    ctl->login = NULL; /* `server` is only valid in this function */
    ctl->namespace_ = given;
    return result != 0 ? result : check_same_cluster(ctl, node);
}

void access_connect_owner(struct ctl *ctl)
{
    LOCAL_MESSAGE(Railgun__AccessOk, answer);
    bool was_quiet = ctl->is_quiet;
    ctl->is_quiet = true;
    if (ctl->server == NULL && access_whoami(ctl, &answer) == 0 &&
        (user_verbs(answer->user) & ACCESS_OPERATE) == 0 && answer->local_socket != NULL &&
        access(answer->local_socket, R_OK | W_OK) == 0) {
        (void) connect_socket(ctl, answer); /* the next request says what is wrong */
    }
    ctl->is_quiet = was_quiet;
}

bool access_is_denied(struct ctl *ctl, const char *verb, const char *resource)
{
    LOCAL_MESSAGE(Railgun__AccessOk, answer);
    Railgun__Access request = {MESSAGE(access), WITH(op, RAILGUN__ACCESS__OP__CAN),
                               .verb = borrowed(verb), .resource = borrowed(resource)};
    return rg_server_address(ctl->client)[0] != '\0' && ASK(ctl, &request, NULL, &answer) == 0 &&
           !answer->allowed;
}

/* Name this node first, then others. Each further one shortens the time that a client gives
 * each. */
static void put_addresses(const char *own, const Railgun__AccessOk *answer,
                          struct access_node *node)
{
    LOCAL_BUF(text);
    bool is_open = answer->others_open || !client_address_is_loopback(own);
    size_t count = 0;
    for (size_t i = 0; i <= answer->n_peers && count < ADDRESSES_NAMED; i++) {
        const char *address = i == 0 ? own : answer->peers[i - 1];
        if ((!is_open || !client_address_is_loopback(address)) &&
            (i == 0 || strcmp(address, own) != 0)) {
            buf_printf(&text, "%s%s", count++ > 0 ? "," : "", address);
        }
    }
    (void) snprintf(node->address, sizeof(node->address), "%s", count > 0 ? buf_text(&text) : own);
    buf_reset(&text);
    if (is_open) {
        for (size_t i = 0; i < answer->n_closed_nodes; i++) {
            buf_printf(&text, "%s%u", i > 0 ? ", " : "", (unsigned) answer->closed_nodes[i]);
        }
    }
    (void) snprintf(node->closed, sizeof(node->closed), "%s", buf_text(&text));
}

int access_connect_root(struct ctl *ctl, struct access_node *ret_node)
{
    LOCAL_MESSAGE(Railgun__AccessOk, answer);
    int result = access_whoami(ctl, &answer);
    if (result != 0) {
        return result;
    }
    INVARIANT(answer != NULL); /* access_whoami returned 0 */
    if (ret_node != NULL) {
        put_addresses(answer->address != NULL ? answer->address : rg_server_address(ctl->client),
                      answer, ret_node);
        (void) snprintf(ret_node->ca, sizeof(ret_node->ca), "%s", or_empty(answer->ca));
    }
    if (!access_has_role(answer, "root") && answer->local_socket != NULL) {
        result = connect_socket(ctl, answer);
    } /* without a socket, the next request is refused, and its error says why */
    return result;
}

int access_change(struct ctl *ctl, const Railgun__Access *request, const char *what)
{
    LOCAL_MESSAGE(Railgun__Error, refusal);
    int error = ASK_QUIETLY(ctl, request, NULL, &refusal);
    if (error == ERR_BAD_CONFIG && refusal != NULL) {
        return ctl_fail_with(error, refusal->detail,
                             "correct the rule, or add --force if you mean it. To end a deny rule "
                             "that the user has, add --lift RULE",
                             "cannot %s", what);
    }
    if ((error == ERR_DIFFERS || error == ERR_QUOTA ||
         (error == ERR_NOT_FOUND && request->op == RAILGUN__ACCESS__OP__UNBIND)) &&
        refusal != NULL) {
        const char *remedy =
            request->binding != NULL || request->op == RAILGUN__ACCESS__OP__DELETE_USER
                ? "`adminctl user bindings` shows what is bound"
            : error == ERR_DIFFERS
                ? "change it with `adminctl user set` or `adminctl user token`"
                : "`adminctl user ls` and `adminctl quota ls` show what there is";
        return ctl_fail_with(error, refusal->detail, remedy, "cannot %s", what);
    }
    return ask_explain(ctl, error, refusal, what);
}

int access_change_and_say(struct ctl *ctl, const Railgun__Access *request, const char *what,
                          const char *done)
{
    int result = access_connect_root(ctl, NULL);
    result = result != 0 ? result : access_change(ctl, request, what);
    return result != 0 ? result : report_result(ctl, "user", request->user, done);
}

void access_put_roles(struct output *out, const Railgun__User *user)
{
    LOCAL_BUF(roles);
    for (size_t i = 0; i < user->n_roles; i++) {
        buf_printf(&roles, "%s%s", i > 0 ? "," : "", user->roles[i]);
    }
    output_text(out, "roles", buf_span(&roles));
    buf_reset(&roles);
    for (size_t i = 0; i < user->n_rules; i++) {
        buf_printf(&roles, "%s%s", i > 0 ? "; " : "", user->rules[i]);
    }
    output_text(out, "rules", buf_span(&roles));
}

/* The name after which the next page begins; NULL: there is none. */
static const char *page_end(const Railgun__AccessOk *page)
{
    if (!page->more || page->n_users + page->n_quotas == 0) {
        return NULL;
    }
    return page->n_users != 0 ? page->users[page->n_users - 1]->name
                              : page->quotas[page->n_quotas - 1]->namespace_;
}

static int fetch_pages(struct ctl *ctl, const Railgun__Access *request, const char *what,
                       Railgun__AccessOk **ret_answer)
{
    Railgun__Access next = *request;
    LOCAL_BUF(pages); /* encoded messages are joined by appending them */
    int result = 0;
    next.after = mem_strdup("");
    while (next.after != NULL) {
        LOCAL_MESSAGE(Railgun__AccessOk, page);
        result = ASK(ctl, &next, what, &page);
        MEM_FREE(next.after);
        if (page != NULL) {
            const char *end = page_end(page);
            next.after = end != NULL ? mem_strdup(end) : NULL;
            scan_pack(&pages, &page->base);
        }
    }
    if (result == 0 && scan_unpack(buf_span(&pages), &railgun__access_ok__descriptor, &scan_own,
                                   (ProtobufCMessage **) (void *) ret_answer) != 0) {
        result = what != NULL ? ctl_fail(ctl, ERR_PROTOCOL, NULL, "cannot %s", what) : CTL_FAILED;
    }
    return result;
}

int access_fetch(struct ctl *ctl, const Railgun__Access *request, const char *what,
                 Railgun__AccessOk **ret_answer)
{
    /* One answer has the order that scripts know; pages are in the order of names. If the list is
     * too long for one answer, or the request fails, the pages get it or print the error. */
    int result = ctl_connect(ctl);
    if (result == 0 && ASK_QUIETLY(ctl, request, ret_answer, NULL) != 0) {
        result = fetch_pages(ctl, request, what, ret_answer);
    }
    return result;
}

int access_list(struct ctl *ctl, const char *name, access_put_fn *put)
{
    LOCAL_MESSAGE(Railgun__AccessOk, answer);
    Railgun__Access request = {MESSAGE(access), WITH(op, RAILGUN__ACCESS__OP__USERS),
                               .user = borrowed(name)};
    int result = access_connect_root(ctl, NULL);
    if (result == 0) {
        result = access_fetch(ctl, &request, "list the users", &answer);
    }
    if (result != 0) {
        return result;
    }
    INVARIANT(answer != NULL); /* ask returned 0 */
    struct output *out = report_list(ctl);
    for (size_t i = 0; i < answer->n_users; i++) {
        put(out, answer->users[i]);
    }
    return report_end(&out);
}
