/* trace: inputs and outputs of a replica as lines of text, for logs. The core itself does no
 * tracing, because the driver sees all inputs and outputs as values. To replay a run, record the
 * inputs: the same inputs lead to the same state (raft_hash). */
#ifndef EXAMPLES_RAFT_TRACE_H
#define EXAMPLES_RAFT_TRACE_H

#include "common/base/buf.h"
#include "common/raft/raft.h"

/* "APPEND 1.1>2.1 term=2 index=5 index_term=2 commit=5 count=3 bytes=48 END": fields that are zero
 * are left out. */
void raft_message_text(const struct raft_message *message, struct buf *out);
/* "WRITE wseq=3 HARD term=2 vote=1.1 APPEND 6..8", "STATE LEADER term=2 leader=1.1", "COMMIT 8",
 * "SEND APPEND ...". */
void raft_output_text(const struct raft_output *output, struct buf *out);
/* "1.1=VOTER 2.1=VOTER+OLD 3.1=LEARNER"; witnesses have +WITNESS. */
void raft_members_text(const struct raft_members *members, struct buf *out);

#endif
