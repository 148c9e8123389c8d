/* rights: RabbitMQ's permissions, by the user's roles and rules. Owns nothing. Each publish passes
 * here. A consumer may have exclusive queues, but must never take the name of another team's. */
#include "frontd/amqp/core/objects.h"

#include "common/base/str.h"

#include "frontd/session/auth.h"

static const struct {
    enum access_verb verb;
    const char *words;
} accesses[] = {
    [AMQP_CONFIGURE] = {ACCESS_ENSURE, "configure access to "},
    [AMQP_WRITE] = {ACCESS_PUB, "write access to "},
    [AMQP_READ] = {ACCESS_CONSUME, "read access to "},
};

/* Returns false. */
static bool refuse(struct amqp_channel *channel, enum amqp_access access, bool is_exchange,
                   struct span name)
{
    const struct amqp_declared object = {
        .name = is_exchange && name.size == 0 ? span_of("amq.default") : name,
        .is_exchange = is_exchange};
    amqp_fail_about(channel, AMQP_ACCESS_REFUSED, accesses[access].words, &object,
                    STR_FORMAT(AMQP_SHORT_MAX, " refused for user '%s'", channel->client->login));
    return false;
}

static bool may_own(const struct session *session, struct span name)
{
    uint32_t verbs = session->who.verbs | rules_stream_verbs(session->who.rules);
    return (span_begins_with(name, span_of(AMQP_GENERATED_PREFIX)) &&
            (verbs & ACCESS_CONSUME) != 0 && !rules_have(session->who.rules, RULES_SUBJECT)) ||
           auth_may_foreign(session, ACCESS_CONSUME, RULES_STREAM, name);
}

static bool is_own(const struct amqp_client *client, struct span name)
{
    LOCAL_AMQP_OBJECT(queue);
    amqp_find_queue(client, name, &queue);
    return span_equal(queue.declared.owner, amqp_owned_word(client->owned)) &&
           may_own(client->gateway.session, name);
}

static bool allows(const struct amqp_client *client, enum amqp_access access, struct span name)
{
    const struct session *session = client->gateway.session;
    enum access_verb verb = accesses[access].verb;
    return auth_may_foreign(session, verb, RULES_STREAM, name) || is_own(client, name) ||
           auth_allows_foreign(session, verb, RULES_STREAM, name); /* it logs the refusal */
}

bool amqp_allows_queue(struct amqp_channel *channel, enum amqp_access access, struct span name)
{
    return allows(channel->client, access, name) || refuse(channel, access, false, name);
}

bool amqp_allows_exchange(struct amqp_channel *channel, enum amqp_access access, struct span name)
{
    return auth_allows_foreign(channel->client->gateway.session, accesses[access].verb,
                               RULES_EXCHANGE, name) ||
           refuse(channel, access, true, name);
}

bool amqp_may_read(struct amqp_client *client, const struct catalog_stream *stream)
{
    LOCAL_BUF(name);
    amqp_name_decode(&name, stream->name, stream_spec_view(stream->spec).gateway);
    return allows(client, AMQP_READ, buf_span(&name));
}

bool amqp_allows_declare(struct amqp_channel *channel)
{
    const struct session *session = channel->client->gateway.session;
    const struct amqp_method *method = &channel->method;
    bool needs_less = method->passive
                          ? auth_may_foreign(session, ACCESS_FREE, RULES_STREAM, method->queue)
                          : method->exclusive && may_own(session, method->queue);
    return needs_less || amqp_allows_queue(channel, AMQP_CONFIGURE, method->queue);
}

bool amqp_allows_passing_on(struct amqp_channel *channel, const struct amqp_declared *object)
{
    const struct session *session = channel->client->gateway.session;
    struct span key = amqp_queue_dead_key(object);
    struct span target =
        object->is_exchange ? amqp_exchange_alternate(object) : amqp_queue_dead_exchange(object);
    if (object->is_exchange) { /* as an alternate, the default exchange leads nowhere */
        return target.size == 0 || (amqp_allows_exchange(channel, AMQP_READ, object->name) &&
                                    amqp_allows_exchange(channel, AMQP_WRITE, target));
    }
    if (target.data == NULL) {
        return true;
    }
    return ((object->owner.size != 0 && may_own(session, object->name)) ||
            amqp_allows_queue(channel, AMQP_READ, object->name)) &&
           (auth_allows_dead_letters(session, target, key.data != NULL, key) ||
            refuse(channel, AMQP_WRITE, true, target));
}
