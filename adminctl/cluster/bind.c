/* bind: ties outside identities to users, and lists them and Kafka's ACLs. Verifiers are made here:
 * a password never leaves this program. */
#include "common/access/acls.h"
#include "common/access/binding.h"
#include "common/access/password.h"
#include "common/base/err.h"
#include "common/base/str.h"
#include "common/base/text.h"

#include "adminctl/base/access.h"
#include "adminctl/base/command.h"
#include "adminctl/base/node_conf.h"
#include "adminctl/base/request.h"

enum { FILE_BYTES_MAX = 32768 };

static const char *given_secret_file;
static const char *given_account_file;
static bool given_hashed;
static const struct option_spec bind_specs[] = {
    {"secret-file", 0, OPTION_TEXT, &given_secret_file, "FILE",
     "for password:NAME, the file with the password; - is standard input"},
    {"hashed", 0, OPTION_FLAG, &given_hashed, NULL,
     "the file has a hash from NATS or RabbitMQ, or SCRAM credentials from Kafka"},
    {"account-file", 0, OPTION_TEXT, &given_account_file, "FILE",
     "for nkey:KEY of an account, its JWT from `nsc describe account --raw`"},
};

static bool given_bar;
static bool given_forget;
static const struct option_spec unbind_specs[] = {
    {"bar", 0, OPTION_FLAG, &given_bar, NULL,
     "for nkey:KEY, bar its .creds files even if no account's key is bound yet"},
    {"forget", 0, OPTION_FLAG, &given_forget, NULL,
     "for nkey:KEY, leave no bar, or lift it: the key's .creds files can log in"},
};

/* Spaces may be part of a password, so only the line ends around it are dropped. */
static const char *take_password(struct span text, struct password_room *room,
                                 Railgun__UserBinding *binding)
{
    Railgun__UserBinding imported = {MESSAGE(user_binding)};
    struct span line = {0};
    while (line.size == 0 && text.size != 0) {
        line = str_take(&text, '\n');
    }
    if (text_trim(text).size != 0) {
        return "the file must have only the password, on one line";
    }
    if (text_trim(line).size != line.size) {
        ctl_note("warning: the password begins or ends with white space, which is kept");
    }
    /* a random password may look like RabbitMQ's hash */
    if (password_import(line, room, &imported) == NULL && !imported.has_salted) {
        return "the file has the hash of a password: add --hashed";
    }
    return password_make(line, room, binding);
}

static int read_secret(struct password_room *room, Railgun__UserBinding *binding)
{
    LOCAL_SECRET(text);
    int result = node_conf_load_secret("--secret-file", given_secret_file, FILE_BYTES_MAX, &text);
    if (result != 0) {
        return result;
    }
    struct span trimmed = text_trim(buf_span(&text));
    const char *problem = trimmed.size == 0 ? "the file is empty"
                          : given_hashed    ? password_import(trimmed, room, binding)
                                            : take_password(buf_span(&text), room, binding);
    return problem == NULL ? 0 : ctl_usage("user bind: --secret-file: %s", problem);
}

/* nsc may put lines of dashes around the JWT. */
static int read_account(struct buf *jwt)
{
    LOCAL_BUF(file);
    int result = node_conf_load_text("the file of --account-file", given_account_file,
                                     BINDING_ACCOUNT_MAX, &file);
    if (result != 0) {
        return result;
    }
    for (struct span rest = buf_span(&file); rest.size != 0 && jwt->size == 0;) {
        struct span line = text_trim(str_take(&rest, '\n'));
        buf_append(jwt, span_begins_with(line, span_of("eyJ")) ? line : span_of(""));
    }
    return jwt->size != 0 ? 0 : ctl_usage("user bind: --account-file: the file has no JWT");
}

/* Tell of a binding that is valid, but may not do what was meant. */
static void warn_of(const char *user, const Railgun__UserBinding *binding)
{
    struct span name = {0};
    enum binding_kind kind = binding_kind_of(span_of(binding->name), &name);
    if (text_trim(name).size != name.size) {
        ctl_note("warning: the name begins or ends with a space, which is kept");
    }
    if (binding->bcrypt != NULL) {
        ctl_note("a bcrypt hash serves PLAIN and NATS, but not SCRAM");
    }
    if (binding->n_scram != 0 && span_is(name, user)) {
        ctl_note("warning: SCRAM logins as '%s' now need this password; the user's tokens work "
                 "only with the other logins",
                 user);
    }
    if (kind == BINDING_CERT && strstr(binding->name, ",CN=") != NULL &&
        (span_begins_with(name, span_of("C=")) || span_begins_with(name, span_of("O=")) ||
         span_begins_with(name, span_of("DC=")))) {
        ctl_note("warning: the order of a subject's parts matters, and CN is usually first: "
                 "compare with `openssl x509 -in FILE -noout -subject -nameopt RFC2253`");
    }
}

static int user_bind(struct ctl *ctl)
{
    LOCAL_BUF(name);
    struct password_room room = {0};
    const char *problem = binding_normalize(span_of(ctl->arguments[1]), &name);
    if (problem != NULL) {
        return ctl_usage("user bind: %s", problem);
    }
    bool is_password = binding_kind_of(buf_span(&name), NULL) == BINDING_PASSWORD;
    if (is_password && given_secret_file == NULL) {
        return ctl_usage("user bind: password:NAME needs --secret-file");
    }
    if (!is_password && (given_secret_file != NULL || given_hashed)) {
        return ctl_usage("user bind: --secret-file and --hashed are only for password:NAME");
    }
    Railgun__UserBinding binding = {MESSAGE(user_binding), .name = borrowed(buf_text(&name))};
    Railgun__Access request = {MESSAGE(access), WITH(op, RAILGUN__ACCESS__OP__BIND),
                               .user = borrowed(ctl->arguments[0]), .binding = &binding};
    LOCAL_BUF(account);
    int result = is_password ? read_secret(&room, &binding) : 0;
    if (result == 0 && given_account_file != NULL) {
        result = read_account(&account);
        binding.account = borrowed(buf_text(&account));
    }
    result = result != 0 ? result : access_change_and_say(ctl, &request, ctl->what, "bound");
    if (result == 0) {
        warn_of(request.user, &binding);
    }
    explicit_bzero(&room, sizeof(room));
    return result;
}

static bool is_barred(struct ctl *ctl, const Railgun__Access *change)
{
    LOCAL_MESSAGE(Railgun__AccessOk, answer);
    Railgun__Access list = {MESSAGE(access), WITH(op, RAILGUN__ACCESS__OP__USERS),
                            .user = change->user};
    bool is_listed =
        ASK_QUIETLY(ctl, &list, &answer, NULL) == 0 && answer != NULL && answer->n_users == 1;
    for (size_t i = 0; is_listed && i < answer->users[0]->n_bindings; i++) {
        if (strcmp(answer->users[0]->bindings[i]->name, change->binding->name) == 0) {
            return answer->users[0]->bindings[i]->barred;
        }
    }
    return false;
}

static int user_unbind(struct ctl *ctl)
{
    LOCAL_BUF(name);
    const char *problem = binding_normalize(span_of(ctl->arguments[1]), &name);
    if (problem != NULL) {
        return ctl_usage("user unbind: %s", problem);
    }
    Railgun__UserBinding binding = {MESSAGE(user_binding), .name = borrowed(buf_text(&name))};
    Railgun__Access request = {MESSAGE(access), WITH(op, RAILGUN__ACCESS__OP__UNBIND),
                               .user = borrowed(ctl->arguments[0]), .binding = &binding};
    if (given_bar && (given_forget || !span_begins_with(buf_span(&name), span_of("nkey:U")))) {
        return ctl_usage("user unbind: --bar needs the key of a NATS user, and no --forget");
    }
    binding.has_barred = given_bar || given_forget;
    binding.barred = given_bar;
    int result = access_connect_root(ctl, NULL);
    if (result != 0) {
        return result;
    }
    result = access_change(ctl, &request, ctl->what);
    if (result != 0) {
        return result;
    }
    return report_result(ctl, "user", request.user,
                         is_barred(ctl, &request) ? "barred" : "unbound");
}

static void put_bindings(struct output *out, const Railgun__User *user)
{
    for (size_t i = 0; i < user->n_bindings; i++) {
        const Railgun__UserBinding *binding = user->bindings[i];
        LOCAL_BUF(hashes);
        buf_append_text(&hashes, binding->bcrypt != NULL ? "bcrypt"
                                 : binding->has_salted   ? "RabbitMQ"
                                                         : "");
        for (size_t k = 0; k < binding->n_scram; k++) {
            buf_printf(&hashes, "%sSCRAM-SHA-%u", k != 0 ? "," : "", binding->scram[k]->bits);
        }
        output_object(out, NULL);
        report_text(out, "user", user->name);
        report_text(out, "identity", binding->name);
        report_text(out, "state", binding->barred ? "barred" : "bound");
        report_text(out, "hashes", hashes.size != 0 ? buf_text(&hashes) : NULL);
        report_text(out, "issuer", binding->issuer);
        report_time(out, "created", binding->created_us);
        output_end(out);
    }
}

static int user_bindings(struct ctl *ctl)
{
    return access_list(ctl, ctl->arguments[0], put_bindings);
}

static void put_acls(struct output *out, const Railgun__User *user)
{
    for (size_t i = 0; i < user->n_acls; i++) {
        LOCAL_BUF(text);
        acl_describe(user->acls[i], &text);
        output_object(out, NULL);
        report_text(out, "user", user->name);
        report_text(out, "acl", buf_text(&text));
        output_end(out);
    }
}

static int user_acls(struct ctl *ctl)
{
    return access_list(ctl, ctl->arguments[0], put_acls);
}

const struct command user_bind_commands[] = {
    {.usage =
         "adminctl user bind USER KIND:NAME [--secret-file FILE [--hashed]] [--account-file FILE]",
     .summary = "let an outside identity log in as a user",
     .help = "Let clients with this identity log in as the user.\n"
             "password:NAME: a login name; binding it again changes the password.\n"
             "cert:NAME: the subject of a client certificate (CN=shop,O=Corp), or one of its "
             "alternative names (dns:, uri:, email:).\n"
             "oidc:SUBJECT: the subject of tokens from oidc.issuer.\n"
             "claim:NAME=VALUE: all tokens from oidc.issuer whose claim has this value, such as "
             "claim:groups=ops or claim:realm_access.roles=ops.\n"
             "nkey:KEY: the public key of a NATS user, or the key that signs an account's .creds "
             "files. With --account-file, the account's scopes, default permissions and "
             "revocations apply.",
     OPTIONS(bind_specs),
     .what = "bind an identity to user '$1'",
     .run = user_bind},
    {.usage = "adminctl user unbind USER KIND:NAME [--bar] [--forget]",
     .summary = "revoke an outside identity",
     .help = "Revoke an identity. Its connections end at once, on all nodes. If the user has the "
             "key of a NATS account, unbinding the key of a .creds file bars that file.",
     OPTIONS(unbind_specs),
     .what = "unbind an identity of user '$1'",
     .run = user_unbind},
    {.usage = "adminctl user bindings [USER]",
     .summary = "list the outside identities",
     .help = "List the identities and barred keys of all users, or of one, without secrets.",
     .run = user_bindings},
    {.usage = "adminctl user acls [USER]",
     .summary = "list the ACLs from Kafka's tools",
     .help = "List the ACLs of all users, or of one. To change them, use Kafka's tools.",
     .run = user_acls},
    {0},
};
