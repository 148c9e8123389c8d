/* removed: see the header. Sends the request only for an operator. The node would refuse the
 * request of any other user, and log the refusal. */
#include "adminctl/node/removed.h"

#include <poll.h>
#include <string.h>

#include "common/daemon/disk.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/scan.h"

#include "adminctl/base/access.h"
#include "adminctl/base/ctl.h"
#include "adminctl/base/health.h"

enum { WAIT_MS = 3000, LOOK_MS = 100 };

const char *removed_remedy(const char *dir)
{
    struct disk_mark mark;
    return dir != NULL && disk_mark_read(dir, &mark) == 0 ? REMOVED_DISK_REMEDY : REMOVED_REMEDY;
}

static bool is_operator(struct ctl *ctl)
{
    LOCAL_MESSAGE(Railgun__AccessOk, answer);
    return access_whoami(ctl, &answer) == 0 &&
           (access_has_role(answer, "operator") || access_has_role(answer, "root"));
}

/* Returns the number of a node that refuses this one, or 0. *ret_is_alone: this node reaches no
 * other one. A removed node may be missing in its own list. */
static uint32_t find_refusing(const Railgun__ClusterOk *answer, bool *ret_is_alone)
{
    uint32_t node = 0;
    unsigned up = 0;
    for (size_t i = 0; i < answer->n_nodes; i++) {
        const char *state = or_empty(answer->nodes[i]->state);
        up += strcmp(state, "up") == 0;
        node = strcmp(state, "refuses this node") == 0 ? answer->nodes[i]->node : node;
    }
    *ret_is_alone = up <= 1;
    return node;
}

/* Like find_refusing. *ret_is_alone is false if this client may not ask. */
static uint32_t look(struct ctl *ctl, bool *ret_is_alone)
{
    LOCAL_MESSAGE(Railgun__ClusterOk, answer);
    uint32_t node = 0;
    bool was_quiet = ctl->is_quiet;
    ctl->is_quiet = true;
    *ret_is_alone = false;
    if (is_operator(ctl) && health_ask_once(ctl, NULL, &answer) == 0) {
        node = find_refusing(answer, ret_is_alone);
    }
    ctl->is_quiet = was_quiet;
    return node;
}

uint32_t removed_by(const Railgun__ClusterOk *status)
{
    /* A node that has just joined is refused by nodes that have not heard of it yet. But then it
     * reaches some other node. Only a removed node reaches none. */
    bool is_alone = false;
    uint32_t node = status != NULL ? find_refusing(status, &is_alone) : 0;
    return is_alone ? node : 0;
}

uint32_t removed_wait(struct ctl *ctl, bool joins)
{
    uint64_t until_ms = ctl_now_ms() + WAIT_MS;
    bool is_alone;
    uint32_t node = look(ctl, &is_alone);
    while (is_alone && (joins || node != 0) && ctl_now_ms() < until_ms) {
        (void) poll(NULL, 0, LOOK_MS);
        uint32_t next = look(ctl, &is_alone);
        node = next != 0 ? next : node;
    }
    return is_alone ? node : 0;
}
