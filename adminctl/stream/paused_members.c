/* paused_members: see the header. Only reads. */
#include "adminctl/stream/paused_members.h"

#include <inttypes.h>
#include <poll.h>

#include "common/base/err.h"
#include "common/base/str.h"
#include "common/gateways/kafka_definitions.h"
#include "common/gateways/kafka_share.h"
#include "common/gateways/kafka_topic.h"

#include "adminctl/base/partitions.h"
#include "adminctl/spec/stored.h"

enum {
    LOOK_MS = 100,
    NOTE_MS = 5000,
    WAIT_MS = 60000, /* longer than the usual session of a member that has died */
};

/* The members of a share group keep their partitions, but get nothing. */
static bool is_held(const struct ctl *ctl, const char *stream, const Railgun__DescribeOk *answer)
{
    struct span topic;
    const char *number = STR_FORMAT(24, "%" PRId64, kafka_partition_of(span_of(stream), &topic));
    if (answer == NULL || kafka_is_share_group(span_or_empty(answer->group->spec->gateway))) {
        return false;
    }
    for (size_t i = 0; i < answer->group->n_members; i++) {
        struct span held = span_or_empty(answer->group->members[i]->partitions);
        if (ctl->partitions->is_whole ? held.size != 0
                                      : definition_list_has(held, span_of(number))) {
            return true;
        }
    }
    return false;
}

static int wait_for(struct ctl *ctl, const char *stream, uint64_t until_ms)
{
    for (unsigned looks = 0;; looks++) {
        LOCAL_MESSAGE(Railgun__DescribeOk, answer);
        int result = stored_find(ctl, stream, ctl->arguments[1], &answer);
        if (result != 0 || !is_held(ctl, stream, answer)) {
            return result;
        }
        if (ctl_now_ms() >= until_ms) {
            return ctl_refuse(ERR_TIMEOUT, "the group is paused, but some Kafka members have not "
                                           "stopped yet. To wait longer, repeat the command");
        }
        if (looks == NOTE_MS / LOOK_MS) {
            ctl_note("waiting until the Kafka members have given up their partitions");
        }
        (void) poll(NULL, 0, LOOK_MS); /* a shorter pause does no harm */
    }
}

int paused_members_wait(struct ctl *ctl)
{
    const struct partitions *chosen = ctl->partitions;
    uint64_t until_ms =
        ctl_now_ms() + (options_has(span_of("timeout")) ? ctl->timeout_ms : WAIT_MS);
    int result = wait_for(ctl, ctl->arguments[0], until_ms);
    for (uint32_t i = 1; result == 0 && chosen->is_whole && i < chosen->count; i++) {
        result = wait_for(ctl, PARTITION_NAME(chosen->topic, i), until_ms);
    }
    return result;
}
