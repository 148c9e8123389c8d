/* queue_letters: a queue's dead letters that wait in AMQP's relay, because their target does not
 * take them. They still belong to the queue, which shows them, counts them for its limits, and
 * purges them.
 *
 * The relay reports these letters regularly (frontd/amqp/relay/sources.c). A purge logs the offset
 * below which the relay must drop them, and the answer to each report has that offset. After a
 * restart or a change of leader, the reports lack letters for a while. So AMQP's purge brings the
 * end of the relay's stream. Must never purge a letter that has died after the purge. */
#include "common/gateways/amqp_queue.h"
#include "logd/consumers/body.h"

enum { REPORT_LASTS_MS = 5000, REPEAT_WITHIN_MS = 2000 };

static uint64_t purged_end(const struct groups *self, uint64_t relay)
{
    struct group_note_view note = group_note_view(group_note(self->queue->hosted->group));
    return note.purged_in == relay ? note.purged_end : 0;
}

static struct waiting_letters_view current_report(const struct groups *self)
{
    const struct queue_letters *letters = &self->queue->letters;
    return groups_now_ms(self) < letters->until_ms ? letters->report
                                                   : (struct waiting_letters_view){0};
}

/* Has the relay yet to confirm the last purge? */
static bool is_behind(const struct groups *self, const struct waiting_letters_view *report)
{
    return report->relay != 0 && report->purged_end < purged_end(self, report->relay);
}

struct waiting_letters_view queue_letters(const struct groups *self)
{
    struct waiting_letters_view report = current_report(self);
    return is_behind(self, &report) ? (struct waiting_letters_view){0} : report;
}

void queue_letters_hear(struct groups *self, struct span report, struct buf *reply)
{
    struct queue_letters *letters = &self->queue->letters;
    letters->report = waiting_letters_view(report);
    letters->until_ms = groups_now_ms(self) + REPORT_LASTS_MS;
    letters->permits_until_ms = groups_now_ms(self) + AMQP_PERMIT_MS;
    VIEW_WRITE(reply, group_control_ok, .purged_end = purged_end(self, letters->report.relay));
}

int queue_letters_purge(struct groups *self, struct span known)
{
    struct queue_letters *letters = &self->queue->letters;
    struct waiting_letters_view report = current_report(self);
    struct waiting_letters_view wanted = waiting_letters_view(known);
    uint64_t now_ms = groups_now_ms(self);
    if (wanted.relay == 0 && report.count != 0) {
        wanted = report;
    }
    /* The offset stays while the purge waits, or a steady flow of letters would prolong it. */
    bool is_repeated = now_ms < letters->purges_until_ms;
    if (!is_repeated && wanted.relay != 0 && wanted.end > purged_end(self, wanted.relay)) {
        struct group_note_view note = group_note_view(group_note(self->queue->hosted->group));
        note.purged_in = wanted.relay;
        note.purged_end = wanted.end;
        int error = queue_set_note(self, &note);
        if (error != 0) {
            return error;
        }
    }
    bool may_send = report.count != 0 || now_ms < letters->permits_until_ms;
    bool must_wait =
        may_send && wanted.relay != 0 && (report.relay != wanted.relay || is_behind(self, &report));
    letters->purges_until_ms = must_wait ? now_ms + REPEAT_WITHIN_MS : 0;
    return must_wait ? ERR_AGAIN : 0;
}
