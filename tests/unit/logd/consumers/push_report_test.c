/* A push is paused at once. So its report counts at once, too, before it is replicated. */
#include "logd/consumers/push_report.h"

#include "common/wire/client.view.h"
#include "common/wire/log.pb-c.h"
#include "logd/group/group.h"
#include "tests/lib/test.h"

/* It has lost three records. Nothing that it changes is replicated. */
static struct group *push_new(void)
{
    struct group_state state;
    group_state_init(&state, 1);
    state.limits.is_push = true;
    state.gap_records = 3;
    return group_new(&state);
}

static void report(struct group *group, const char *error, bool is_foreign)
{
    LOCAL_BUF(message);
    VIEW_WRITE(&message, push_report, WITH(error, span_of(error)), WITH(foreign, is_foreign));
    push_report_take(group, buf_span(&message));
}

TEST(a_paused_push_shows_the_error_that_has_paused_it)
{
    struct group *group CLOSED_BY(group_destroy) = push_new();
    LOCAL_BUF(info);
    report(group, "gone", true);
    ck_assert(group_pause(group, RAILGUN__GROUP_PAUSE__PAUSED_BY_RECEIVER));
    push_report_append_info(group, &info);
    ck_assert(span_is(group_info_view(buf_span(&info)).push_state, "paused"));
    ck_assert(span_is(group_info_view(buf_span(&info)).push_error, "gone"));
}

TEST(reports_and_an_accepted_loss_do_not_undo_each_other)
{
    struct group *group CLOSED_BY(group_destroy) = push_new();
    report(group, "gone", true);
    ck_assert_uint_eq(push_report_lost(group), 3);
    push_report_accept_loss(group);
    report(group, "busy", false);
    ck_assert_uint_eq(push_report_lost(group), 0);
    ck_assert(push_report_view(push_report_of(group)).foreign);
}
