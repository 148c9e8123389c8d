/* host_private: shared by host.c and host_request.c. */
#ifndef EXAMPLES_RAFT_HOST_PRIVATE_H
#define EXAMPLES_RAFT_HOST_PRIVATE_H

#include "common/base/list.h"
#include "examples/raft/host.h"

enum request_kind { REQUEST_WRITE, REQUEST_READ, REQUEST_LEARNER, REQUEST_CHANGE };

struct request {
    struct list node;
    enum request_kind kind;
    raft_index index; /* write, change: the index of its entry; 0: none yet */
    raft_term term;
    uint64_t token;
    struct slice payload;
    struct raft_members target; /* learner, change: the wanted members */
    struct raft_id learner;
    raft_host_done *done;
    void *ud;
};

struct raft_host {
    struct raft *raft;
    struct raft_storage *storage;
    struct raft_host_callbacks callbacks;
    struct raft_host_options options;
    struct raft_packet *packet; /* the packet that is being received */
    struct raft_output output;
    struct buf out;
    struct list writes; /* open writes in order of index */
    struct list others;
    raft_time now; /* the time of the last call */
    uint32_t request_count;
    uint64_t token;
    uint64_t wseq;
    uint64_t install_wseq; /* 0: no snapshot is being written */
    raft_index applied;
    int failed;
    bool in_turn;
    struct raft_host_metrics told;
};

/* Stop the replica, because its disk or log is damaged. */
void raft_host_fail(struct raft_host *self, int error);
void raft_host_requests_fail(struct raft_host *self, int error);
void raft_host_requests_applied(struct raft_host *self, raft_index index, raft_term term,
                                int result, const struct slice *response);
void raft_host_requests_read(struct raft_host *self, uint64_t token, raft_index index, int error);
/* Continue changes of members, and answer requests that ended because leadership was lost. Returns
 * true if something was done. */
bool raft_host_requests_turn(struct raft_host *self);

#endif
