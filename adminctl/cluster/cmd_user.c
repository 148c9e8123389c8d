/* user: the users of the cluster, their roles and tokens. Tokens are made here, and the server gets
 * only their hashes. Each is printed once, in a connection string. */
#include <poll.h>
#include <stdio.h>
#include <string.h>

#include "common/access/roles.h"
#include "common/access/rules.h"
#include "common/access/rules_upgrade.h"
#include "common/access/scram.h"
#include "common/access/token.h"
#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/str.h"
#include "common/wire/client.pb-c.h"

#include "adminctl/base/access.h"
#include "adminctl/base/command.h"
#include "adminctl/base/context.h"
#include "adminctl/base/node_conf.h"
#include "adminctl/base/request.h"
#include "adminctl/base/verbs.h"
#include "adminctl/cluster/client_settings.h"

enum { ROLES_MAX = 8 };

#define RULE_HELP                                                                                  \
    "'allow pub stream:orders.#', 'deny sub topic:pay.*'; the verbs are pub, sub, consume, "       \
    "ensure "                                                                                      \
    "and manage"
#define RULES_FILE_HELP "more rules, one in each line; - is standard input"
#define FORCE_HELP      "accept a rule that seems to miss its aim"

/* --- new tokens --- */

struct new_token {
    char text[TOKEN_SIZE + 1];
    char id[TOKEN_ID_SIZE + 1];
    uint8_t hash[TOKEN_HASH_SIZE];
    uint8_t scram[SCRAM_VERIFIERS_SIZE];
    Railgun__UserToken message;
};

static void new_token_make(struct new_token *self, Railgun__Access *request, uint64_t ttl_ms)
{
    struct span id = {0};
    token_make(self->text);
    token_hash(span_of(self->text), self->hash);
    (void) token_id(span_of(self->text), &id); /* cannot fail: the text is a token */
    memcpy(self->id, id.data, TOKEN_ID_SIZE);
    self->id[TOKEN_ID_SIZE] = '\0';
    scram_make_verifiers(span_of(request->user), span_of(self->text), self->scram);
    self->message =
        (Railgun__UserToken){MESSAGE(user_token), .token_id = self->id,
                             .has_hash = true,    .hash = {sizeof(self->hash), self->hash},
                             .has_scram = true,   .scram = {sizeof(self->scram), self->scram}};
    request->token = &self->message;
    request->has_ttl_ms = ttl_ms != 0;
    request->ttl_ms = ttl_ms;
}

/* A frontd that has just started has no certificate yet. Wait for it, because without the pin the
 * connection string would be of no use on other machines. */
static int connect_certified(struct ctl *ctl, struct access_node *ret_node)
{
    int result = access_connect_root(ctl, ret_node);
    for (int i = 0; i < 100 && result == 0 && ret_node->ca[0] == '\0'; i++) {
        (void) poll(NULL, 0, 50);
        result = access_connect_root(ctl, ret_node);
    }
    return result;
}

static const char *given_client;
static const char *given_ca_file;
#define CLIENT_SPECS                                                                               \
    {"for",                                                                                        \
     0,                                                                                            \
     OPTION_TEXT,                                                                                  \
     &given_client,                                                                                \
     "CLIENT",                                                                                     \
     "print the settings of a client instead of a connection string: " CLIENT_SETTINGS_KINDS},     \
    {                                                                                              \
        "ca-file", 0, OPTION_TEXT, &given_ca_file, "FILE",                                         \
            "with --for, where to save the cluster's CA certificate (default: " CLIENT_SETTINGS_CA \
            ")"                                                                                    \
    }

static int print_string(const struct ctl *ctl, const struct access_node *node, const char *token)
{
    bool is_json = ctl->format == OUTPUT_JSON;
    LOCAL_SECRET(text);
    buf_printf(&text, "%srailgun://%s@%s/%s%s%s\n", is_json ? "{\"server\": \"" : "", token,
               node->address, node->ca[0] != '\0' ? "?ca=" : "", node->ca, is_json ? "\"}" : "");
    int result = output_write(buf_span(&text)) == ERR_IO ? CTL_FAILED : CTL_OK;
    if (node->closed[0] != '\0') {
        ctl_note("the string leaves out the nodes that listen only on loopback: %s. To open "
                 "one to other machines, " ACCESS_OPEN_REMEDY,
                 node->closed);
    }
    return result;
}

/* Make the change, then print its new token: in a connection string, or in a client's settings. */
static int add_and_print(struct ctl *ctl, Railgun__Access *request, uint64_t ttl_ms,
                         const char *what)
{
    struct new_token token;
    struct access_node node;
    struct client_settings settings;
    if (given_client == NULL && given_ca_file != NULL) {
        return ctl_usage("user: --ca-file is only for --for");
    }
    int result = connect_certified(ctl, &node);
    if (result == 0 && given_client != NULL) {
        result = client_settings_prepare(ctl, given_client, given_ca_file, &settings);
    }
    if (result != 0) {
        return result;
    }
    new_token_make(&token, request, ttl_ms);
    result = access_change(ctl, request, what);
    if (result == 0) {
        result = given_client != NULL
                     ? client_settings_print(ctl, &settings, request->user, token.text)
                     : print_string(ctl, &node, token.text);
    }
    request->token = NULL;
    explicit_bzero(&token, sizeof(token));
    return result;
}

/* --- users --- */

/* Split "write,read" into request->roles. Returns an owned copy of the text, or NULL after printing
 * what is wrong. */
static char *roles_take(const char *text, char *roles[ROLES_MAX], Railgun__Access *request)
{
    uint32_t verbs = 0;
    char *copy = mem_strdup(text);
    char *rest = copy;
    for (char *role = strsep(&rest, ","); role != NULL; role = strsep(&rest, ",")) {
        if (role_find(span_of(role), &verbs) != 0 || request->n_roles == ROLES_MAX) {
            (void) ctl_usage("user: --role is one or more of " ROLES_TEXT ", not '%s'", role);
            mem_free(copy);
            return NULL;
        }
        roles[request->n_roles++] = role;
    }
    request->roles = roles;
    return copy;
}

static int describe_user(struct ctl *ctl, char *name, Railgun__AccessOk **ret_answer)
{
    Railgun__Access request = {MESSAGE(access), WITH(op, RAILGUN__ACCESS__OP__USERS), .user = name};
    int error = ASK_QUIETLY(ctl, &request, ret_answer, NULL);
    return error == 0 && (*ret_answer)->n_users != 1 ? ERR_PROTOCOL : error;
}

static bool is_among(const char *rule, char *const *rules, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (strcmp(rule, rules[i]) == 0) {
            return true;
        }
    }
    return false;
}

static void tell_gains(const char *rule)
{
    const char *gain = rule_gain(span_of(rule));
    struct span lost = rule_lost_partitions(span_of(rule));
    if (gain != NULL) {
        ctl_note("saved again, rule '%s' gains %s", rule, gain);
    }
    if (lost.size != 0) {
        ctl_note("saved again, rule '%s' no longer covers partitions such as %.*s._p1", rule,
                 (int) lost.size, lost.data);
    }
}

/* Make the change, and tell of its effects that the command does not show. */
static int set_and_tell(struct ctl *ctl, const Railgun__Access *request, const char *what)
{
    LOCAL_MESSAGE(Railgun__AccessOk, before);
    LOCAL_MESSAGE(Railgun__AccessOk, after);
    int result = access_connect_root(ctl, NULL);
    bool had_earlier = result == 0 && describe_user(ctl, request->user, &before) == 0 &&
                       before->users[0]->n_rules != 0 && !before->users[0]->current_rules;
    result = result != 0 ? result : access_change_and_say(ctl, request, what, "changed");
    if (result != 0 || request->n_roles + request->n_rules == 0 ||
        describe_user(ctl, request->user, &after) != 0) {
        return result;
    }
    const Railgun__User *user = after->users[0];
    for (size_t i = 0; i < user->n_rules; i++) {
        if (!is_among(user->rules[i], request->rules, request->n_rules)) {
            ctl_note("rule '%s' stays: only --lift ends a deny rule", user->rules[i]);
        }
        if (had_earlier && user->current_rules) {
            tell_gains(user->rules[i]);
        }
    }
    return 0;
}

/* A comment would become the rule's queue, or a part of its transactional ID. */
static const char *line_problem(struct span line)
{
    bool has_comment = memmem(line.data, line.size, " #", 2) != NULL ||
                       memmem(line.data, line.size, " //", 3) != NULL;
    return has_comment ? "a comment needs a line of its own, which begins with #"
                       : rule_problem(line);
}

/* Add the rules of a file. They point into `text`. Returns 0, or an exit code after printing. */
static int rules_file_read(const char *path, struct buf *text, struct option_texts *rules)
{
    enum { FILE_SIZE_MAX = 4 << 20 };
    if (node_conf_load_text(path, path, FILE_SIZE_MAX, text) != 0) {
        return CTL_USAGE;
    }
    for (size_t i = 0; i < text->size; i++) {
        text->data[i] = text->data[i] == '\t' ? ' ' : text->data[i];
    }
    buf_append_byte(text, '\n');
    struct span rest = buf_span(text);
    for (size_t number = 1; rest.size != 0; number++) {
        struct span line = str_trim(str_take(&rest, '\n'));
        if (line.size == 0 || line.data[0] == '#') {
            continue;
        }
        const char *problem =
            rules->count < RULES_MAX ? line_problem(line) : "a user has at most 1,000 rules";
        if (problem != NULL) {
            return ctl_usage("user: --rules-file %s, line %zu: %s", path, number, problem);
        }
        text->data[line.data + line.size - text->data] = '\0';
        rules->values[rules->count++] = (const char *) line.data;
    }
    return 0;
}

static struct option_texts given_lifted;
static bool given_force;

/* Change the user `name` to these roles and rules, or add it. */
static int change_roles(struct ctl *ctl, const char *name, const char *roles_text,
                        const struct option_texts *rules, bool is_new, uint64_t ttl_ms)
{
    Railgun__Access request = {MESSAGE(access), .has_op = true, .user = borrowed(name)};
    char *roles[ROLES_MAX];
    int result = CTL_USAGE;
    for (size_t i = 0; i < rules->count; i++) {
        const char *problem = rule_problem(span_of(rules->values[i]));
        if (problem != NULL) {
            return ctl_usage("user: --rule '%s': %s", rules->values[i], problem);
        }
    }
    char *copy = roles_text != NULL ? roles_take(roles_text, roles, &request) : mem_strdup("");
    if (copy == NULL) {
        return CTL_USAGE;
    }
    request.n_rules = rules->count;
    request.rules = (char **) (uintptr_t) rules->values; /* casts away const */
    request.n_lifted = given_lifted.count;
    request.lifted = (char **) (uintptr_t) given_lifted.values;
    request.has_force = request.force = given_force;
    const char *what = STR_FORMAT(320, "%s user '%s'", is_new ? "add" : "change", name);
    const char *namespace_ =
        STR_FORMAT(256, "%s", context_namespace(ctl) != NULL ? context_namespace(ctl) : "default");
    request.op = is_new ? RAILGUN__ACCESS__OP__ADD_USER : RAILGUN__ACCESS__OP__SET_ROLES;
    if (is_new) {
        request.namespace_ = borrowed(namespace_);
        result = add_and_print(ctl, &request, ttl_ms, what);
    } else {
        result = set_and_tell(ctl, &request, what);
    }
    mem_free(copy);
    return result;
}

static const char *given_role;
static struct option_texts given_rules;
static const char *given_rules_file;
static uint64_t given_ttl_ms;
static const struct option_spec user_add_specs[] = {
    {"role", 0, OPTION_TEXT, &given_role, "ROLE[,ROLE]", "what it may do: " ROLES_TEXT},
    {"rule", 0, OPTION_TEXTS, &given_rules, "RULE", RULE_HELP},
    {"rules-file", 0, OPTION_TEXT, &given_rules_file, "FILE", RULES_FILE_HELP},
    {"force", 0, OPTION_FLAG, &given_force, NULL, FORCE_HELP},
    {"ttl", 0, OPTION_DURATION, &given_ttl_ms, "TIME",
     "how long its token is valid (default: until it is revoked)"},
    CLIENT_SPECS,
};

static int user_add(struct ctl *ctl)
{
    LOCAL_BUF(text);
    if (given_rules_file != NULL && rules_file_read(given_rules_file, &text, &given_rules) != 0) {
        return CTL_USAGE;
    }
    return given_role == NULL && given_rules.count == 0
               ? ctl_usage("user add: say what it may do: --role with " ROLES_TEXT ", or --rule")
               : change_roles(ctl, ctl->arguments[0], given_role, &given_rules, true, given_ttl_ms);
}

static const struct option_spec user_set_specs[] = {
    {"role", 0, OPTION_TEXT, &given_role, "ROLE[,ROLE]", "instead of the roles that it has"},
    {"rule", 0, OPTION_TEXTS, &given_rules, "RULE", RULE_HELP},
    {"rules-file", 0, OPTION_TEXT, &given_rules_file, "FILE", RULES_FILE_HELP},
    {"lift", 0, OPTION_TEXTS, &given_lifted, "RULE", "a deny rule of the user that is to end"},
    {"force", 0, OPTION_FLAG, &given_force, NULL, FORCE_HELP},
};

static int user_set(struct ctl *ctl)
{
    LOCAL_BUF(text);
    if (given_rules_file != NULL && rules_file_read(given_rules_file, &text, &given_rules) != 0) {
        return CTL_USAGE;
    }
    return given_role == NULL && given_rules.count + given_lifted.count == 0
               ? ctl_usage("user set: give --role with " ROLES_TEXT ", or --rule, or --lift")
               : change_roles(ctl, ctl->arguments[0], given_role, &given_rules, false, 0);
}

static int user_delete(struct ctl *ctl)
{
    Railgun__Access request = {MESSAGE(access), WITH(op, RAILGUN__ACCESS__OP__DELETE_USER),
                               .user = borrowed(ctl->arguments[0])};
    const char *what = STR_FORMAT(320, "delete user '%s'", ctl->arguments[0]);
    return access_change_and_say(ctl, &request, what, "deleted");
}

static void put_user(struct output *out, const Railgun__User *user)
{
    output_object(out, NULL);
    output_text(out, "name", span_of(user->name));
    access_put_roles(out, user);
    output_text(out, "namespace", span_of(user->namespace_));
    output_number(out, "tokens", user->n_tokens);
    output_text(out, "created", span_of(TIME_TEXT(user->created_us)));
    output_number(out, "bindings", user->n_bindings);
    output_number(out, "acls", user->n_acls);
    output_end(out);
}

static int user_ls(struct ctl *ctl)
{
    return access_list(ctl, NULL, put_user);
}

/* --- tokens --- */

static void put_tokens(struct output *out, const Railgun__User *user)
{
    for (size_t i = 0; i < user->n_tokens; i++) {
        const Railgun__UserToken *token = user->tokens[i];
        output_object(out, NULL);
        output_text(out, "user", span_of(user->name));
        report_columns(out, &token->base, "id=token_id created=created_us:time");
        report_text(out, "expires", token->has_expires_us ? TIME_TEXT(token->expires_us) : NULL);
        output_end(out);
    }
}

static int token_revoke(struct ctl *ctl, const char *name, const char *id)
{
    Railgun__Access request = {MESSAGE(access), WITH(op, RAILGUN__ACCESS__OP__REVOKE_TOKEN),
                               .user = borrowed(name)};
    Railgun__UserToken token = {MESSAGE(user_token), .token_id = borrowed(id)};
    request.token = &token;
    const char *what = STR_FORMAT(400, "revoke a token of user '%s'", name);
    return access_change_and_say(ctl, &request, what, "revoked");
}

static int token_add(struct ctl *ctl, const char *name, uint64_t ttl_ms)
{
    Railgun__Access request = {MESSAGE(access), WITH(op, RAILGUN__ACCESS__OP__ADD_TOKEN),
                               .user = borrowed(name)};
    const char *what = STR_FORMAT(320, "make a token for user '%s'", name);
    return add_and_print(ctl, &request, ttl_ms, what);
}

static const struct option_spec user_token_specs[] = {
    {"ttl", 0, OPTION_DURATION, &given_ttl_ms, "TIME",
     "how long a new one is valid (default: until it is revoked)"},
    CLIENT_SPECS,
};

static int user_token(struct ctl *ctl)
{
    if (verbs_means(ctl->arguments[0], "add") && ctl->argument_count == 2) {
        return token_add(ctl, ctl->arguments[1], given_ttl_ms);
    }
    if (given_client != NULL || given_ca_file != NULL) {
        return ctl_usage("user token: --for and --ca-file are only for `add NAME`");
    }
    if (verbs_means(ctl->arguments[0], "ls") && ctl->argument_count <= 2) {
        return access_list(ctl, ctl->argument_count == 2 ? ctl->arguments[1] : NULL, put_tokens);
    }
    if (verbs_means(ctl->arguments[0], "revoke") && ctl->argument_count == 3) {
        return token_revoke(ctl, ctl->arguments[1], ctl->arguments[2]);
    }
    return ctl_usage("user token: give `add NAME`, `ls [NAME]` or `revoke NAME ID`");
}

const struct command user_commands[] = {
    {.usage = "adminctl user VERB ...", .summary = "add, list and delete users and their tokens"},
    {.usage =
         "adminctl user add NAME [--role ROLE[,ROLE]] [--rule RULE]... [--ttl TIME] [--for CLIENT]",
     .summary = "add a user, and print its connection string",
     .help = "Add a user, and print the connection string with its token. It is shown only now: "
             "keep it secret. Programs take it as their server; people pass it to `adminctl "
             "login`. With --for, print the settings of a Kafka, NATS or AMQP client instead, and "
             "save the CA certificate that they name.\nwrite: publish and send requests. read: "
             "read and subscribe. consume: read, "
             "also as a member of a group. admin: create, change and delete streams, groups and "
             "exchanges. operator: all of these, and the nodes. root: also the users.",
     OPTIONS(user_add_specs),
     .run = user_add},
    {.usage = "adminctl user ls",
     .summary = "list the users",
     .help = "List the users.",
     .run = user_ls},
    {.usage = "adminctl user set NAME [--role ROLE[,ROLE]] [--rule RULE]... [--lift RULE]...",
     .summary = "change the roles of a user",
     .help = "Give a user other roles and allow rules, instead of all that it has. Its deny rules "
             "stay, unless --lift names them; --lift alone changes nothing else. The change counts "
             "at once. The user's connections stay open, and only what is no longer allowed ends.",
     OPTIONS(user_set_specs),
     .run = user_set},
    {.usage = "adminctl user delete NAME --yes NAME",
     .summary = "delete a user, and end its connections",
     .help = "Delete a user with its tokens. Its connections end at once, on all nodes.",
     .confirm = "repeat the name to confirm",
     .run = user_delete},
    {.usage =
         "adminctl user token add NAME [--ttl TIME] [--for CLIENT] | ls [NAME] | revoke NAME ID",
     .summary = "make, list and revoke the tokens of a user",
     .help = "A user can have several tokens, so that a new one works before the old one is "
             "revoked. `add` prints a connection string with a new one, only once. `ls` lists them "
             "without their secrets. `revoke` ends one, and its connections on all nodes.",
     .arguments = {1, 3},
     OPTIONS(user_token_specs),
     .run = user_token},
    {0},
};
