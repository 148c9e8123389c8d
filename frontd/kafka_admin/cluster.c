/* cluster: the requests that describe the brokers, and their users, ACLs and quotas. Must not name
 * users to a client that may not list them. */
#include "frontd/kafka_admin/private.h"

#include "common/access/scram.h"
#include "common/access/users.h"

#include "frontd/kafka/brokers.h"

void admin_describe_cluster(struct kafka_call *call)
{
    enum {
        CREATE = 1 << 5,
        DESCRIBE = 1 << 8 | 1 << 10,
        ALTER = 1 << 7 | 1 << 11,
        IDEMPOTENT_WRITE = 1 << 12
    };
    enum { BROKERS = 1 }; /* the only type of endpoint here */
    int64_t wants_operations = 0;
    int64_t wants_fenced = 0;
    int64_t type = BROKERS;
    size_t count = 0;
    KAFKA_READ(&call->in, GET(I8, &wants_operations), GET(I8, &type, .since = 1),
               GET(I8, &wants_fenced, .since = 2));
    const struct kafka_broker *brokers = kafka_brokers(call, &count);
    int64_t controller = kafka_controller(call->frontd, brokers, count);
    brokers = wants_fenced ? kafka_all_brokers(call, &count) : brokers;
    const struct span none = {0};
    struct span message = type == BROKERS ? none : span_of("Railgun has no KRaft controllers");
    KAFKA_WRITE(&call->out, PUT(I32, 0),
                PUT(I16, type == BROKERS ? 0 : KAFKA_MISMATCHED_ENDPOINT_TYPE),
                PUT_BYTES(NULLABLE, message), PUT(I8, BROKERS, .since = 1),
                PUT_BYTES(STRING, kafka_cluster_id(call)), PUT(I32, controller),
                PUT(ARRAY, (int64_t) count));
    for (size_t i = 0; i < count; i++) {
        KAFKA_WRITE(&call->out, PUT(I32, brokers[i].id), PUT_BYTES(STRING, brokers[i].host),
                    PUT(I32, brokers[i].port), PUT_BYTES(NULLABLE, brokers[i].rack),
                    PUT(I8, wants_fenced && brokers[i].is_out_of_reach, .since = 2), PUT_TAGS());
    }
    int64_t operations = (admin_has_rights(call) ? DESCRIBE | IDEMPOTENT_WRITE : 0) |
                         (kafka_may(call, NEED_CREATE, span_of("#")) ? CREATE | ALTER : 0);
    KAFKA_WRITE(&call->out, PUT(I32, wants_operations ? operations : OPERATIONS_NOT_ASKED));
    kafka_reply(call);
}

void admin_describe_acls(struct kafka_call *call)
{
    KAFKA_WRITE(&call->out, PUT(I32, 0), PUT(I16, KAFKA_SECURITY_DISABLED),
                PUT_BYTES(NULLABLE, span_of("Railgun has roles and rules instead of ACLs")),
                PUT(ARRAY, 0));
    kafka_reply(call);
}

/* No filter matches: quotas belong to namespaces, and never to a user, a client ID or an address. */
void admin_describe_quotas(struct kafka_call *call)
{
    KAFKA_WRITE(&call->out, PUT(I32, 0), PUT(I16, kafka_check_cluster(call, NEED_SEE_SETTINGS)),
                PUT(NULLABLE, 0), PUT(ARRAY, 0));
    kafka_reply(call);
}

/* --- DescribeUserScramCredentials --- */

static bool can_use_scram(const struct kafka_call *call, const Railgun__User *user)
{
    for (size_t i = 0; user != NULL && i < user->n_tokens; i++) {
        if (user->tokens[i]->scram.len != 0) {
            return span_is(call->session->namespace_,
                           user->namespace_ != NULL ? user->namespace_ : NAME_NAMESPACE);
        }
    }
    return false;
}

static void user_write(struct kafka_out *out, struct span name, bool has_scram)
{
    enum { SHA_256 = 1, SHA_512 = 2 };
    KAFKA_WRITE(out, PUT_BYTES(STRING, name), PUT(I16, has_scram ? 0 : KAFKA_RESOURCE_NOT_FOUND),
                PUT(NULLABLE, 0), PUT(ARRAY, has_scram ? 2 : 0));
    for (int mechanism = SHA_256; has_scram && mechanism <= SHA_512; mechanism++) {
        KAFKA_WRITE(out, PUT(I8, mechanism), PUT(I32, SCRAM_ITERATIONS), PUT_TAGS());
    }
    KAFKA_WRITE(out, PUT_TAGS());
}

/* Only the role root may list users. Others learn no more than that their namespace has none. */
void admin_describe_scram_users(struct kafka_call *call)
{
    const struct users *users = catalog_users(call->frontd->catalog);
    int64_t asked = 0;
    int64_t count = 0;
    for (size_t i = 0; i < users_count(users); i++) {
        count += can_use_scram(call, users_at(users, i));
    }
    bool may = count == 0 ? admin_has_rights(call) : (call->session->who.verbs & ACCESS_ROOT) != 0;
    KAFKA_READ(&call->in, GET(ARRAY, &asked));
    count = asked > 0 ? asked : count;
    struct span problem = may ? span_make(NULL, 0) : span_of("this needs the role root");
    KAFKA_WRITE(&call->out, PUT(I32, 0), PUT(I16, may ? 0 : KAFKA_CLUSTER_AUTHORIZATION_FAILED),
                PUT_BYTES(NULLABLE, problem), PUT(ARRAY, may ? count : 0));
    for (int64_t i = 0; may && i < asked; i++) {
        struct span name = {0};
        KAFKA_READ(&call->in, GET_BYTES(STRING, &name), SKIP(TAGS));
        user_write(&call->out, name, can_use_scram(call, users_find(users, name)));
    }
    for (size_t i = 0; may && asked <= 0 && i < users_count(users); i++) {
        if (can_use_scram(call, users_at(users, i))) {
            user_write(&call->out, span_of(users_at(users, i)->name), true);
        }
    }
    kafka_reply(call);
}
