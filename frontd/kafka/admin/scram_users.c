/* scram_users: DescribeUserScramCredentials and AlterUserScramCredentials. Must not name users to a
 * client that may not list them, or pass on a salted password: one can log in with it. */
#include "frontd/kafka/admin/user_edits.h"

#include "common/access/binding.h"
#include "common/access/password.h"
#include "common/access/users.h"
#include "common/wire/fields.h"
#include "common/wire/message.h"

#include "frontd/kafka/admin/private.h"

enum { SHA_256 = 1, SHA_512 = 2, BITS_PER_NUMBER = 256 }; /* Kafka's numbers for the mechanisms */
static const char TWICE[] = "the request names this user more than once";

/* --- DescribeUserScramCredentials --- */

struct mechanisms {
    uint32_t iterations[SHA_512 + 1]; /* 0: the name cannot log in with this one */
    int64_t count;
};

/* Tools compare this with what they have set, so tokens count only without such a password. */
static struct mechanisms mechanisms_of(const struct kafka_call *call, struct span name)
{
    const struct users *users = catalog_users(call->frontd->catalog);
    const Railgun__UserBinding *password = NULL;
    const Railgun__User *user = users_find_identity(users, "password", name, &password);
    struct mechanisms self = {0};
    user = user != NULL ? user : users_find(users, name);
    if (user == NULL || !span_is(call->session->namespace_, user->namespace_)) {
        return self;
    }
    for (size_t i = 0; password != NULL && i < password->n_scram; i++) {
        const Railgun__UserScram *scram = password->scram[i];
        self.iterations[scram->bits == 512 ? SHA_512 : SHA_256] = scram->iterations;
    }
    for (size_t i = 0; (password == NULL || password->n_scram == 0) && i < user->n_tokens; i++) {
        if (user->tokens[i]->scram.len != 0) {
            self.iterations[SHA_256] = self.iterations[SHA_512] = SCRAM_ITERATIONS;
        }
    }
    self.count = (self.iterations[SHA_256] != 0) + (self.iterations[SHA_512] != 0);
    return self;
}

static void name_write(struct kafka_call *call, const struct user_edit *asked)
{
    struct mechanisms found = mechanisms_of(call, asked->name);
    struct edit_outcome outcome = {0};
    if (asked->count > 1) {
        found = (struct mechanisms){0};
        outcome = edit_failure(KAFKA_DUPLICATE_RESOURCE, TWICE);
    } else if (found.count == 0) {
        outcome = edit_failure(KAFKA_RESOURCE_NOT_FOUND, "this name cannot log in with SCRAM");
    }
    KAFKA_WRITE(&call->out, PUT_BYTES(STRING, asked->name), PUT_OUTCOME(outcome),
                PUT(ARRAY, found.count));
    for (int mechanism = SHA_256; mechanism <= SHA_512; mechanism++) {
        if (found.iterations[mechanism] != 0) {
            KAFKA_WRITE(&call->out, PUT(I8, mechanism), PUT(I32, found.iterations[mechanism]),
                        PUT_TAGS());
        }
    }
    KAFKA_WRITE(&call->out, PUT_TAGS());
}

static void list_name(struct kafka_call *call, struct span name)
{
    if (mechanisms_of(call, name).count != 0) {
        user_edits_of(call, name)->count = 1;
    }
}

/* List the names that can log in with SCRAM, until there are `enough`. */
static void list_names(struct kafka_call *call, size_t enough)
{
    const struct users *users = catalog_users(call->frontd->catalog);
    const struct user_edits *names = call->state;
    for (size_t i = 0; i < users_count(users) && hash_count(names->by_name) < enough; i++) {
        const Railgun__User *user = users_at(users, i);
        struct span name;
        if (!span_is(call->session->namespace_, user->namespace_)) {
            continue;
        }
        list_name(call, span_of(user->name));
        for (size_t k = 0; k < user->n_bindings; k++) {
            if (binding_kind_of(span_of(user->bindings[k]->name), &name) == BINDING_PASSWORD) {
                list_name(call, name);
            }
        }
    }
}

/* Only the role root may list users. Others learn no more than that their namespace has none. */
static void describe(struct kafka_call *call)
{
    const struct user_edits *names =
        user_edits_new(call, RAILGUN__ACCESS__OP__USERS); /* not sent */
    bool is_root = (call->session->who.verbs & ACCESS_ROOT) != 0;
    struct edit_outcome refusal = {0};
    int64_t count = 0;
    KAFKA_READ(&call->in, GET(ARRAY, &count));
    if (!is_root || count <= 0) {
        list_names(call, is_root ? SIZE_MAX : 1);
    }
    if (is_root || names->first != NULL || !kafka_has_rights(call)) {
        refusal = user_edits_refusal(call);
    }
    for (int64_t i = 0; refusal.error == 0 && i < count && !call->in.is_bad; i++) {
        struct span name = {0};
        KAFKA_READ(&call->in, GET_BYTES(STRING, &name), SKIP(TAGS));
        (void) user_edits_of(call, name); /* it is in the list now */
    }
    count = refusal.error == 0 ? (int64_t) hash_count(names->by_name) : 0;
    KAFKA_WRITE(&call->out, PUT(I32, 0), PUT_OUTCOME(refusal), PUT(ARRAY, count));
    for (struct user_edit *each = names->first; count != 0 && each != NULL; each = each->next) {
        name_write(call, each);
    }
    kafka_reply(call);
}

void admin_describe_scram_users(struct kafka_call *call)
{
    kafka_refresh_catalog(call, describe);
}

/* --- AlterUserScramCredentials --- */

struct alteration {
    struct span name;
    int64_t mechanism;
    bool is_deletion; /* then it has no further fields */
    int64_t iterations;
    struct span salt;
    struct span salted;
};

static struct edit_outcome alter_one(struct user_edit *edit, const struct alteration *given)
{
    LOCAL_BUF(identity);
    LOCAL_BUF(name);
    if (edit->count > 1) {
        return edit_failure(KAFKA_DUPLICATE_RESOURCE, TWICE);
    }
    buf_append_text(&identity, "password:");
    buf_append(&identity, given->name);
    if (binding_normalize(buf_span(&identity), &name) != NULL) {
        return edit_failure(KAFKA_UNACCEPTABLE_CREDENTIAL, "the user's name is not valid");
    }
    if (given->mechanism != SHA_256 && given->mechanism != SHA_512) {
        return edit_failure(KAFKA_UNSUPPORTED_SASL_MECHANISM,
                            "the mechanisms are SCRAM-SHA-256 and SCRAM-SHA-512");
    }
    uint32_t bits = (uint32_t) given->mechanism * BITS_PER_NUMBER;
    Railgun__UserScram *keyless = &(Railgun__UserScram){MESSAGE(user_scram), WITH(bits, bits)};
    Railgun__UserBinding binding = {MESSAGE(user_binding), .name = borrowed(buf_text(&name))};
    struct password_room room;
    const char *problem = NULL;
    if (given->is_deletion) {
        binding.scram = &keyless;
        binding.n_scram = 1;
    } else if (given->salted.size != bits / 8) {
        problem = "the salted password has the wrong size for this mechanism";
    } else {
        problem = password_add_salted(given->salted, given->salt, (uint32_t) given->iterations,
                                      &room, &binding);
    }
    if (problem != NULL) {
        return edit_failure(KAFKA_UNACCEPTABLE_CREDENTIAL, problem);
    }
    scan_pack_field(&edit->fields, ACCESS__BINDING, &binding.base);
    return (struct edit_outcome){0};
}

static void alter_list(struct kafka_call *call, bool is_deletion, struct edit_outcome refusal)
{
    int64_t count = 0;
    KAFKA_READ(&call->in, GET(ARRAY, &count));
    for (int64_t i = 0; i < count && !call->in.is_bad; i++) {
        struct alteration given = {.is_deletion = is_deletion};
        KAFKA_READ(&call->in, GET_BYTES(STRING, &given.name), GET(I8, &given.mechanism));
        if (!is_deletion) {
            KAFKA_READ(&call->in, GET(I32, &given.iterations), GET_BYTES(BYTES, &given.salt),
                       GET_BYTES(BYTES, &given.salted));
        }
        KAFKA_READ(&call->in, SKIP(TAGS));
        struct user_edit *edit = user_edits_of(call, given.name);
        if (edit->outcome.error == 0) {
            edit->outcome = refusal.error != 0 ? refusal : alter_one(edit, &given);
        }
    }
}

static void alter_reply(struct kafka_call *call)
{
    const struct user_edits *edits = call->state;
    KAFKA_WRITE(&call->out, PUT(I32, 0), PUT(ARRAY, (int64_t) hash_count(edits->by_name)));
    for (const struct user_edit *each = edits->first; each != NULL; each = each->next) {
        KAFKA_WRITE(&call->out, PUT_BYTES(STRING, each->name), PUT_OUTCOME(each->outcome),
                    PUT_TAGS());
    }
    kafka_reply(call);
}

void admin_alter_scram_users(struct kafka_call *call)
{
    const struct edit_outcome refusal = user_edits_refusal(call);
    (void) user_edits_new(call, RAILGUN__ACCESS__OP__SET_SCRAM); /* it is call->state */
    alter_list(call, true, refusal);
    alter_list(call, false, refusal);
    user_edits_send(call, alter_reply);
}
