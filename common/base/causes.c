/* causes: see the header. No other file may search the text of one of our errors. */
#include "common/base/causes.h"

static const struct {
    const char *phrase;
    bool is_at_start;
} CAUSES[CAUSE_COUNT] = {
    [CAUSE_MISSING] = {PHRASE_MISSING, false},
    [CAUSE_THERE_IS_NO] = {PHRASE_THERE_IS_NO, true},
    [CAUSE_SUBJECTS_OVERLAP] = {PHRASE_SUBJECTS_OVERLAP, false},
    [CAUSE_GATEWAY_TOO_LARGE] = {PHRASE_GATEWAY_TOO_LARGE, true},
    [CAUSE_FULL_OF_RECORDS] = {PHRASE_FULL_OF_RECORDS, false},
    [CAUSE_FULL_OF_BYTES] = {PHRASE_FULL_OF_BYTES, false},
    [CAUSE_OF_OUTPUT] = {PHRASE_OF_OUTPUT, false},
    [CAUSE_OF_RECORD] = {PHRASE_OF_RECORD, false},
    [CAUSE_FOREIGN_ORIGIN] = {PHRASE_FOREIGN_ORIGIN, false},
    [CAUSE_RUN_WAITS] = {PHRASE_RUN_WAITS, false},
    [CAUSE_OUTPUTS_WAIT] = {PHRASE_OUTPUTS_WAIT, false},
    [CAUSE_HAS_CONSUMERS] = {PHRASE_HAS_CONSUMERS, false},
    [CAUSE_HAS_MEMBERS] = {PHRASE_HAS_MEMBERS, false},
    [CAUSE_NOT_EMPTY] = {PHRASE_NOT_EMPTY, false},
    [CAUSE_BAD_CHARACTER] = {PHRASE_BAD_CHARACTER, false},
    [CAUSE_NATS_WILDCARD] = {PHRASE_NATS_WILDCARD, false},
    [CAUSE_BAD_PAYLOAD] = {PHRASE_BAD_PAYLOAD, false},
    [CAUSE_TOO_FEW_NODES] = {PHRASE_TOO_FEW_NODES, false},
    [CAUSE_REPLICAS_NEEDED] = {PHRASE_REPLICAS_NEEDED, false},
    [CAUSE_MAJORITY_NEEDED] = {PHRASE_MAJORITY_NEEDED, false},
    [CAUSE_NOT_REPLACED] = {PHRASE_NOT_REPLACED, false},
    [CAUSE_UNRESOLVED] = {PHRASE_UNRESOLVED, false},
    [CAUSE_UNENCRYPTED] = {PHRASE_UNENCRYPTED, false},
    [CAUSE_OTHER_CLUSTER] = {PHRASE_OTHER_CLUSTER, false},
    [CAUSE_CERTIFICATE] = {PHRASE_CERTIFICATE, false},
    [CAUSE_TLS] = {PHRASE_TLS, false},
    [CAUSE_PORT_CLOSED] = {PHRASE_PORT_CLOSED, false},
    [CAUSE_EXPIRED] = {PHRASE_EXPIRED, false},
    [CAUSE_NOT_YET_VALID] = {PHRASE_NOT_YET_VALID, false},
};

bool cause_is(enum cause cause, struct span detail)
{
    struct span phrase = span_of(CAUSES[cause].phrase);
    if (CAUSES[cause].is_at_start) {
        return span_begins_with(detail, phrase);
    }
    return detail.size != 0 && memmem(detail.data, detail.size, phrase.data, phrase.size) != NULL;
}

const char *cause_skip(enum cause cause, const char *detail)
{
    const char *found = strstr(detail, CAUSES[cause].phrase);
    return found != NULL ? found + strlen(CAUSES[cause].phrase) : detail;
}
