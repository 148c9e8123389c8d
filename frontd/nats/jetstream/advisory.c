/* advisory: tells subscribers and streams what has happened to a stream, a consumer or a message.
 * The server does that, so the client that has caused it needs no right. */
#include "frontd/nats/jetstream/member.h"

#include <inttypes.h>

#include "common/base/clock.h"
#include "common/base/rand.h"
#include "common/base/str.h"
#include "common/wire/es.h"
#include "common/wire/log.view.h"

#include "frontd/gateway/publish.h"

#define REMOVED_REASON "Unacknowledged message was deleted"

enum { REASON_SIZE_MAX = 4096 };

static void event_put(struct json_writer *out, const struct frontd *frontd, const char *family,
                      const char *type)
{
    json_put_string(out, "type", STR_FORMAT(128, "io.nats.jetstream.%s.v1.%s", family, type));
    json_put_string(out, "id", STR_FORMAT(24, "%016" PRIx64, entropy_u64()));
    jet_time_put(out, "timestamp", clock_real_us());
    jet_domain_put(out, frontd);
}

void jet_advisory_put(struct json_writer *out, const struct frontd *frontd, const char *type)
{
    event_put(out, frontd, "advisory", type);
}

/* `key` is "STREAM" or "STREAM.CONSUMER", as shown. */
static void names_put(struct json_writer *out, struct span key)
{
    json_put_text(out, "stream", str_take(&key, '.'));
    if (key.size != 0) {
        json_put_text(out, "consumer", key);
    }
}

/* --- streams and consumers --- */

void jet_announce(struct jetstream *shared, struct jet_about about, const char *word,
                  const char *type, const struct json_writer *more)
{
    bool is_group = about.group.size != 0;
    LOCAL_BUF(subject);
    LOCAL_JSON(text);
    buf_printf(&subject, ADVISORY "%s.%s.", is_group ? "CONSUMER" : "STREAM", word);
    size_t size = subject.size;
    if (is_group) {
        jet_key_append(&subject, about.stream, about.group);
    } else {
        jet_show_name(&subject, about.stream, false);
    }
    if (jet_event_is_wanted(shared, about.namespace_, buf_span(&subject))) {
        JSON_OBJECT (&text, NULL) {
            jet_advisory_put(&text, shared->frontd,
                             STR_FORMAT(64, "%s_%s", is_group ? "consumer" : "stream", type));
            names_put(&text, span_after(buf_span(&subject), size));
            json_put_part(&text, more);
        }
        struct nats_message message = {.subject = buf_span(&subject),
                                       .payload = json_written(&text)};
        if (about.is_local) {
            jet_event_send(shared, about.namespace_, SCREEN_ADVISORIES, &message);
        } else {
            jet_announcer_send(shared->announcer, about.namespace_, about.witness, &message);
        }
    }
}

void jet_announce_action(struct jetstream *shared, struct jet_about about,
                         enum catalog_action action)
{
    static const char *const words[][2] = {
        [CATALOG_CREATED] = {"CREATED", "create"},
        [CATALOG_UPDATED] = {"UPDATED", "modify"},
        [CATALOG_DELETED] = {"DELETED", "delete"},
    };
    LOCAL_JSON(more);
    json_put_string(&more, "action", words[action][1]);
    jet_announce(shared, about, words[action][0], "action", &more);
}

void jet_advise_member(const struct jet_member *member, enum catalog_action action)
{
    if (member->is_in_memory && !member->is_new) {
        struct jet_about about = {member->jet->session->namespace_, buf_span(&member->stream),
                                  buf_span(&member->group), .is_local = true};
        jet_announce_action(member->jet->shared, about, action);
    }
}

/* --- messages --- */

static const struct {
    const char *word;
    const char *type;
} kinds[] = {
    [JET_SPENT] = {"MAX_DELIVERIES", "max_deliver"},
    [JET_TERMINATED] = {"MSG_TERMINATED", "terminated"},
    [JET_NAKED] = {"MSG_NAKED", "nak"},
    [JET_SAMPLED] = {"ACK", "consumer_ack"},
};

static void subject_append(struct buf *out, struct span key, const struct jet_advisory *advisory)
{
    buf_printf(out, "%sCONSUMER.%s.",
               advisory->kind == JET_SAMPLED ? "$JS.EVENT.METRIC." : ADVISORY,
               kinds[advisory->kind].word);
    buf_append(out, key);
}

static void message_event_put(struct json_writer *out, const struct frontd *frontd, struct span key,
                              const struct jet_advisory *advisory)
{
    bool is_sample = advisory->kind == JET_SAMPLED;
    JSON_OBJECT (out, NULL) {
        event_put(out, frontd, is_sample ? "metric" : "advisory", kinds[advisory->kind].type);
        if (is_sample) {
            json_put_number(out, "ack_time", advisory->ack_us * JET_NS_PER_US);
        }
        names_put(out, key);
        if (advisory->kind != JET_SPENT) {
            json_put_number(out, "consumer_seq", advisory->sequence);
        }
        if (advisory->reason.size != 0 && advisory->reason.size <= REASON_SIZE_MAX) {
            json_put_text(out, "reason", advisory->reason);
        }
        json_put_number(out, "stream_seq", advisory->offset);
        json_put_number(out, "deliveries", advisory->deliveries);
    }
}

void jet_advise_given_up(void *ud, const struct bus_message *message)
{
    struct jetstream *shared = ud;
    const struct catalog_stream *stream =
        catalog_find_log_group(shared->frontd->catalog, message->subject);
    struct log_given_up_view told = log_given_up_view(message->meta);
    struct jet_advisory advisory = {told.removed ? JET_TERMINATED : JET_SPENT, told.first,
                                    told.deliveries, told.sequence,
                                    .reason = span_of(told.removed ? REMOVED_REASON : "")};
    LOCAL_BUF(key);
    LOCAL_BUF(subject);
    LOCAL_JSON(text);
    if (stream == NULL) {
        return;
    }
    jet_key_append(&key, stream->name, told.group);
    subject_append(&subject, buf_span(&key), &advisory);
    while (advisory.offset <= told.last &&
           jet_event_is_wanted(shared, stream->namespace_, buf_span(&subject)) &&
           !jet_events_overflow(shared, told.last - advisory.offset + 1)) {
        json_writer_release(&text);
        message_event_put(&text, shared->frontd, buf_span(&key), &advisory);
        jet_event_send(
            shared, stream->namespace_, SCREEN_ADVISORIES,
            &(struct nats_message){.subject = buf_span(&subject), .payload = json_written(&text)});
        advisory.offset++;
        advisory.sequence += advisory.sequence != 0;
    }
}

/* The advisory goes through the worker's session, so a flood slows the worker down. */
void jet_advise(struct jet_member *member, const struct jet_advisory *advisory)
{
    const struct span none = {0};
    struct jet *jet = member->jet;
    LOCAL_BUF(subject);
    LOCAL_JSON(text);
    LOCAL_BUF(body);
    subject_append(&subject, buf_span(&member->key), advisory);
    if ((advisory->kind == JET_NAKED || advisory->kind == JET_SAMPLED) &&
        !jet_event_is_wanted(jet->shared, jet->session->namespace_, buf_span(&subject))) {
        return;
    }
    message_event_put(&text, jet->frontd, buf_span(&member->key), advisory);
    struct span stream =
        jet_event_stream(jet->shared, jet->session->namespace_, buf_span(&subject));
    if (stream.size != 0) {
        LOCAL_BUF(batch);
        batch_append(&batch, json_written(&text), none, buf_span(&subject), none);
        gateway_publish_send(jet->client, SESSION_CORR_OWN,
                             (struct publish_view){.stream = stream, .batch = buf_span(&batch)});
    }
    es_append(&body, buf_span(&subject), json_written(&text), none, none, none);
    gateway_send(jet->client, 0, SESSION_CORR_OWN | ++jet->client->corr, BODY(ES_PUBLISH),
                 buf_span(&body));
}
