/* missing: see the header. Owns nothing. Must never take the silence of a new leader for the
 * result of a check. */
#include "adminctl/store/missing.h"

#include <inttypes.h>
#include <poll.h>

#include "common/base/backoff.h"
#include "common/base/err.h"
#include "common/wire/store_check.h"

#include "adminctl/base/namespaces.h"
#include "adminctl/base/request.h"

enum {
    LOOK_MS_MAX = 200,
    START_MS = 3000, /* a node that has just started may not reach the store yet */
    HEAD_MS = 10000, /* how long to wait for a state that is uploaded again */
};

static int ask_check(struct ctl *ctl, const char *name, uint32_t check,
                     Railgun__DescribeOk **ret_answer)
{
    char what[NAMESPACES_WHAT_SIZE];
    Railgun__Describe request = {MESSAGE(describe), WITH(kind, RAILGUN__KIND__KIND_STREAM),
                                 .name = borrowed(name), WITH(check, check)};
    (void) namespaces_what(ctl, "check the objects of", name, what); /* it returns `what` */
    int result = ASK(ctl, &request, what, ret_answer);
    if (result == 0 && (*ret_answer)->stream == NULL) {
        SCAN_FREE(ret_answer);
        return ctl_fail(ctl, ERR_BAD_FORMAT, NULL, "cannot %s", what);
    }
    return result;
}

static int await_check(struct ctl *ctl, const char *name, uint32_t check,
                       Railgun__DescribeOk **ret_answer)
{
    bool is_asked = false;
    uint64_t term = 0;
    int head_ms = 0;
    int waited_ms = 0;
    for (int look_ms = 1;; look_ms = (int) backoff_next((uint64_t) look_ms, 1, LOOK_MS_MAX)) {
        int result = ask_check(ctl, name, is_asked ? 0 : check, ret_answer);
        if (result != 0) {
            return result;
        }
        const Railgun__StreamInfo *info = (*ret_answer)->stream;
        is_asked =
            (!is_asked || info->term == term) && !(info->check_failed && waited_ms < START_MS);
        term = info->term;
        bool is_done = !info->checking && (!info->shipping || head_ms >= HEAD_MS);
        if (is_asked && (is_done || info->check_failed)) {
            return 0;
        }
        waited_ms += waited_ms < START_MS ? look_ms : 0;
        head_ms += info->checking ? 0 : look_ms;
        SCAN_FREE(ret_answer);
        (void) poll(NULL, 0, look_ms); /* a shorter pause does no harm */
    }
}

int store_missing_find(struct ctl *ctl, const char *name, bool reads_all,
                       Railgun__DescribeOk **ret_answer)
{
    return await_check(ctl, name, reads_all ? STORE_CHECK_ALL : STORE_CHECK_NEWEST, ret_answer);
}

int store_missing_say(const struct ctl *ctl, const char *name, const Railgun__StreamInfo *info)
{
    char what[NAMESPACES_WHAT_SIZE];
    LOCAL_BUF(ranges);
    if (info->n_missing == 0) {
        return 0;
    }
    for (size_t i = 0; i < info->n_missing; i++) {
        buf_printf(&ranges, "%s%" PRIu64 " to %" PRIu64, i != 0 ? ", " : "offsets ",
                   info->missing[i]->first, info->missing[i]->last);
    }
    return ctl_fail_with(
        ERR_CORRUPT, buf_text(&ranges),
        "start the nodes that are down: one may have them. Or put their objects back from a copy "
        "of "
        "the store, and run `adminctl store check`. Or give them up: `adminctl stream purge`",
        "the store has lost records %s", namespaces_what(ctl, "of", name, what));
}

/* Lost records are no reason to leave out the other streams, so `ud` gets that exit code. */
static int check_stream(void *ud, struct ctl *ctl, const char *name)
{
    int *found = ud;
    char what[NAMESPACES_WHAT_SIZE];
    LOCAL_MESSAGE(Railgun__DescribeOk, answer);
    int result = store_missing_find(ctl, name, false, &answer);
    if (result != 0) {
        return result == CTL_NOT_FOUND ? 0 : result;
    }
    if (answer->stream->check_failed) {
        result =
            ctl_fail_with(ERR_TIER_UNAVAILABLE, "its leader cannot read them, or upload them again",
                          "`adminctl cluster status` or the log of that node says why", "cannot %s",
                          namespaces_what(ctl, "check the objects of", name, what));
    } else {
        int lost = store_missing_say(ctl, name, answer->stream);
        *found = lost != 0 ? lost : *found;
    }
    return result;
}

int store_missing_check_all(struct ctl *ctl)
{
    int found = 0;
    int result = namespaces_each_stream(ctl, check_stream, &found);
    return result != 0 ? result : found;
}

/* The leader of any one stream does it. */
static int sweep(void *ud, struct ctl *ctl, const char *name)
{
    bool *is_done = ud;
    LOCAL_MESSAGE(Railgun__DescribeOk, answer);
    int result = *is_done ? 0 : await_check(ctl, name, STORE_CHECK_SWEEP, &answer);
    *is_done = result == 0;
    return result == CTL_NOT_FOUND ? 0 : result;
}

int store_missing_sweep(struct ctl *ctl)
{
    bool is_done = false;
    return namespaces_each_stream(ctl, sweep, &is_done);
}
