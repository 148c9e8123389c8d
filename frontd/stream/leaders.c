/* leaders: see the header. Owns the line of each stream that was used or has elected a leader. */
#include "frontd/stream/leaders.h"

#include "common/wire/log.view.h"

#include "frontd/stream/channel.h"
#include "frontd/stream/ends.h"

struct leader {
    uint64_t log_group;
    struct line line; /* its term is 0 until a leader is announced */
    struct buf lead;  /* the last LogLead of the newest leader */
};

struct leaders {
    struct frontd *frontd;
    struct hash64 *by_log_group; /* table of struct leader */
    size_t news; /* about leaders and new streams, since leaders_forget last looked */
    leaders_news_fn *on_news;
    void *ud;
};

struct leaders *leaders_new(struct frontd *frontd)
{
    struct leaders *self = MEM_NEW(struct leaders);
    self->frontd = frontd;
    self->by_log_group = hash64_new();
    return self;
}

static struct leader *leader_of(struct leaders *self, uint64_t log_group)
{
    struct leader *leader = hash64_get(self->by_log_group, log_group);
    if (leader == NULL) {
        leader = MEM_NEW(struct leader);
        leader->log_group = log_group;
        line_init(&leader->line, NULL);
        (void) hash64_put(self->by_log_group, log_group, leader); /* the key was not in the table */
    }
    return leader;
}

struct upstream *leaders_find(const struct leaders *self, uint64_t log_group)
{
    const struct leader *leader = hash64_get(self->by_log_group, log_group);
    return leader != NULL && leader->line.term != 0 ? leader->line.target : NULL;
}

bool leaders_know(const struct leaders *self, uint64_t log_group)
{
    const struct leader *leader = hash64_get(self->by_log_group, log_group);
    return leader != NULL && leader->line.term != 0;
}

bool leaders_is_behind(const struct leaders *self, uint64_t log_group, uint32_t node)
{
    const struct leader *leader = hash64_get(self->by_log_group, log_group);
    struct view_list in_sync =
        log_lead_view(leader != NULL ? buf_span(&leader->lead) : span_of("")).in_sync;
    return in_sync.count != 0 && !view_has_number(in_sync, node);
}

static void leader_free(struct leader *leader)
{
    line_release(&leader->line);
    buf_release(&leader->lead);
    mem_free(leader);
}

/* Forget deleted streams. One that has a leader may only be too new for this frontd's catalogue. */
static void leaders_forget(struct leaders *self)
{
    if (self->news < hash64_count(self->by_log_group) / 4) {
        return;
    }
    self->news = 0;
    HASH64_EACH (struct leader, leader, self->by_log_group) {
        if (leaders_find(self, leader->log_group) == NULL && line_is_idle(&leader->line) &&
            !catalog_has_log_group(self->frontd->catalog, leader->log_group)) {
            leader_free(hash64_remove(self->by_log_group, leader->log_group));
        }
    }
    (void) hash64_shrink(self->by_log_group); /* if that is worth it */
}

struct line *leaders_line(struct leaders *self, uint64_t log_group, struct upstream *home)
{
    struct leader *leader = hash64_get(self->by_log_group, log_group);
    if (leader == NULL) {
        self->news++;
        leaders_forget(self);
        leader = leader_of(self, log_group);
    }
    if (leader->line.term == 0 && leader->line.target != home) {
        line_aim(&leader->line, home, 0);
    }
    return &leader->line;
}

/* --- what the logds say --- */

void leaders_follow(struct leaders *self, leaders_news_fn *on_news, void *ud)
{
    self->on_news = on_news;
    self->ud = ud;
}

static void tell(const struct leaders *self, const struct leader *leader, enum leaders_news news)
{
    if (self->on_news != NULL) {
        self->on_news(self->ud, leader->log_group, news);
    }
}

void leaders_learn(struct leaders *self, struct upstream *logd, struct span leads)
{
    struct view_list streams = log_leads_view(leads).streams;
    for (struct span item; view_next_bytes(&streams, &item);) {
        struct log_lead_view lead;
        if (log_lead_view_read(item, &lead) != 0) {
            continue;
        }
        struct leader *leader = leader_of(self, lead.log_group);
        uint64_t term = lead.term;
        uint64_t old_term = leader->line.term;
        self->news++;
        if (lead.ended) {
            if (leaders_find(self, lead.log_group) == logd && leader->line.term <= term) {
                line_aim(&leader->line, NULL, leader->line.term);
                tell(self, leader, LEADERS_LOST);
            }
        } else if (term > leader->line.term ||
                   (term == leader->line.term && leader->line.target == NULL)) {
            line_aim(&leader->line, logd, term);
            ends_forget(self->frontd, lead.log_group, true); /* the old leader may hang */
        }
        if (leader->line.target == logd && leader->line.term == term) {
            buf_set(&leader->lead, item);
        }
        if (leader->line.term != old_term) {
            tell(self, leader, old_term == 0 ? LEADERS_FIRST : LEADERS_ELECTED);
        }
    }
    leaders_forget(self);
    channels_follow_leaders(self->frontd->channels);
}

void leaders_lose(struct leaders *self, const struct upstream *logd)
{
    HASH64_EACH (struct leader, leader, self->by_log_group) {
        if (leader->line.target == logd && leader->line.term != 0) {
            line_aim(&leader->line, NULL, leader->line.term);
            tell(self, leader, LEADERS_LOST);
        }
    }
    channels_follow_leaders(self->frontd->channels);
}

void leaders_destroy(struct leaders **self)
{
    struct leaders *leaders = *self;
    if (leaders == NULL) {
        return;
    }
    HASH64_EACH (struct leader, leader, leaders->by_log_group) {
        line_release(&leader->line); /* the callbacks may look at other streams */
    }
    HASH64_EACH (struct leader, leader, leaders->by_log_group) {
        leader_free(leader);
    }
    hash64_destroy(&leaders->by_log_group);
    MEM_FREE(*self);
}
