/* causes: the phrases by which our programs tell errors of the same code apart. All other words of
 * an error are for people, and may be improved at any time.
 *
 * A writer puts the phrase into its text, and a reader asks cause_is. A text may have several
 * causes. A phrase must never change: nodes and tools of other versions write and read it, too.
 * Lint wants a test that provokes each cause. */
#ifndef COMMON_BASE_CAUSES_H
#define COMMON_BASE_CAUSES_H

#include "common/base/span.h"

/* requests */
#define PHRASE_MISSING           "no such "
#define PHRASE_THERE_IS_NO       "there is no "
#define PHRASE_SUBJECTS_OVERLAP  "overlap"
#define PHRASE_GATEWAY_TOO_LARGE "gateway: has "
#define PHRASE_FULL_OF_RECORDS   "max_records"
#define PHRASE_FULL_OF_BYTES     "max_bytes"
#define PHRASE_OF_OUTPUT         "output to '"
#define PHRASE_OF_RECORD         " of the batch: "
#define PHRASE_FOREIGN_ORIGIN    "may not call"
#define PHRASE_RUN_WAITS         "a run is still to be stored"
#define PHRASE_OUTPUTS_WAIT      "wait for this stream"
#define ERASURE_OUTPUTS_WAIT                                                                       \
    "outputs of transactions or runs of timers " PHRASE_OUTPUTS_WAIT ", and may have the key: "    \
    "make the stream take them, and repeat the erasure"

/* queues */
#define PHRASE_HAS_CONSUMERS "has consumers"
#define PHRASE_HAS_MEMBERS   "has members"
#define PHRASE_NOT_EMPTY     "not empty"

/* names and records */
#define PHRASE_BAD_CHARACTER "character not allowed"
#define PHRASE_NATS_WILDCARD "'>' alone is no word"
#define PHRASE_BAD_PAYLOAD   "payload"

/* draining and removing nodes */
#define PHRASE_TOO_FEW_NODES   "not enough nodes of the cluster"
#define PHRASE_REPLICAS_NEEDED "streams need their replicas on node"
#define PHRASE_MAJORITY_NEEDED "would have no majority, because"
#define PHRASE_NOT_REPLACED    "is not replaced yet"

/* connecting */
#define PHRASE_UNRESOLVED    "cannot be resolved"
#define PHRASE_UNENCRYPTED   "unencrypted"
#define PHRASE_OTHER_CLUSTER "another cluster"
#define PHRASE_CERTIFICATE   "certificate"
#define PHRASE_TLS           "TLS"

/* connecting, in the words of the C library and of OpenSSL */
#define PHRASE_PORT_CLOSED   "Connection refused"
#define PHRASE_EXPIRED       "expired"
#define PHRASE_NOT_YET_VALID "yet valid"

enum cause {
    CAUSE_MISSING,
    CAUSE_THERE_IS_NO,
    CAUSE_SUBJECTS_OVERLAP,
    CAUSE_GATEWAY_TOO_LARGE,
    CAUSE_FULL_OF_RECORDS,
    CAUSE_FULL_OF_BYTES,
    CAUSE_OF_OUTPUT,
    CAUSE_OF_RECORD,
    CAUSE_FOREIGN_ORIGIN,
    CAUSE_RUN_WAITS,
    CAUSE_OUTPUTS_WAIT,
    CAUSE_HAS_CONSUMERS,
    CAUSE_HAS_MEMBERS,
    CAUSE_NOT_EMPTY,
    CAUSE_BAD_CHARACTER,
    CAUSE_NATS_WILDCARD,
    CAUSE_BAD_PAYLOAD,
    CAUSE_TOO_FEW_NODES,
    CAUSE_REPLICAS_NEEDED,
    CAUSE_MAJORITY_NEEDED,
    CAUSE_NOT_REPLACED,
    CAUSE_UNRESOLVED,
    CAUSE_UNENCRYPTED,
    CAUSE_OTHER_CLUSTER,
    CAUSE_CERTIFICATE,
    CAUSE_TLS,
    CAUSE_PORT_CLOSED,
    CAUSE_EXPIRED,
    CAUSE_NOT_YET_VALID,
    CAUSE_COUNT,
};

/* Does the text of an error name this cause? */
bool cause_is(enum cause cause, struct span detail);
/* What follows the cause's phrase; all of the text if it lacks the phrase. */
const char *cause_skip(enum cause cause, const char *detail);

#endif
