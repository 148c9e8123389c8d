/* named_rules: see the header. Owns nothing. Must not look into the catalogue for an ordinary name:
 * each publish of a user with rules passes here. */
#include "frontd/session/named_rules.h"

#include "common/base/str.h"
#include "common/base/topic.h"
#include "common/gateways/kafka_topic.h"

struct named_rules named_rules_of(const struct session *session)
{
    return (struct named_rules){session->who.rules, session->frontd->catalog, session->namespace_};
}

/* Set `out` to the topic's name, if the stream has another. No pattern can name an empty word, or a
 * 17th one, so a word that no topic has stands for these. */
static bool find_topic(struct named_rules self, struct span name, struct buf *out)
{
    if (self.rules == NULL || name.size == 0 ||
        memmem(name.data, name.size, "._t", strlen("._t")) == NULL) {
        return false;
    }
    const struct catalog_stream *stream = catalog_find_stream(self.catalog, self.namespace_, name);
    struct span rest;
    (void) kafka_partition_in(name, stream != NULL ? stream->spec : span_of(""), &rest); /* any */
    bool has_more = rest.data != name.data; /* it is from the specification */
    for (int words = 1; has_more && words <= TOPIC_WORDS_MAX; words++) {
        has_more = span_find(rest, '.') != rest.size;
        struct span word = str_take(&rest, '.');
        buf_append_text(out, words > 1 ? "." : "");
        buf_append(out,
                   word.size == 0 || (has_more && words == TOPIC_WORDS_MAX) ? span_of("~") : word);
    }
    return out->size != 0 && topic_check_matcher(buf_span(out)) == NULL;
}

bool named_rules_allow(struct named_rules self, uint32_t verbs, const struct rules_wish *wish,
                       const char **ret_reason)
{
    LOCAL_BUF(topic);
    if (wish->kind != RULES_STREAM || !find_topic(self, wish->name, &topic)) {
        return rules_allow(self.rules, verbs, wish, ret_reason);
    }
    const struct rules_wish other = {wish->verb, RULES_STREAM, buf_span(&topic), wish->group};
    return rules_allow(self.rules, wish->verb, wish, ret_reason) && /* only a deny refuses these */
           rules_allow(self.rules, wish->verb, &other, ret_reason) &&
           (rules_allow(self.rules, verbs, wish, ret_reason) ||
            rules_allow(self.rules, verbs, &other, ret_reason));
}

uint32_t named_rules_verbs(struct named_rules self, uint32_t verbs, struct span stream)
{
    LOCAL_BUF(topic);
    if (!find_topic(self, stream, &topic)) {
        return rules_verbs(self.rules, verbs, stream);
    }
    verbs =
        rules_verbs(self.rules, verbs, stream) | rules_verbs(self.rules, verbs, buf_span(&topic));
    return rules_verbs(self.rules, verbs, stream) &
           rules_verbs(self.rules, verbs, buf_span(&topic));
}
