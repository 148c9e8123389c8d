/* groups: see the header. Changes nothing. */
#include "adminctl/backup/groups.h"

#include <poll.h>

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/wire/cut_url.h"
#include "common/wire/log.view.h"

#include "adminctl/backup/dead_list.h"
#include "adminctl/base/namespaces.h"
#include "adminctl/base/request.h"

enum { PAUSE_MS = 20 };

struct reading {
    struct ctl *ctl;
    struct backup *backup;
    struct hash *numbers; /* by name: a group's index + 1 */
    struct buf state;     /* the parts so far of one group's GroupState */
};

/* --- settings and positions --- */

static int describe_group(struct reading *self, const char *name)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, answer);
    const char *what =
        STR_FORMAT(600, "back up group '%.255s' of stream '%.255s'", name, self->backup->name);
    int result = ask_describe(self->ctl, self->backup->name, name, what, &answer);
    if (result != 0) {
        return result;
    }
    const Railgun__GroupSpec *spec = answer->group->spec;
    if (spec != NULL && spec->push != NULL && url_is_cut(span_or_empty(spec->push->url))) {
        return ctl_refuse(ERR_DENIED,
                          "cannot %s: it is a push, whose URL only a user with the right `manage` "
                          "for it may see",
                          what);
    }
    struct backup_group *group = backup_add_group(self->backup);
    group->name = mem_strdup(name);
    (void) hash_put(self->numbers, span_of(group->name),
                    (void *) (uintptr_t) self->backup->group_count); /* names are unique */
    group->version = answer->group->version;
    group->has_position = answer->group->next_offset != 0;
    group->position = answer->group->floor;
    if (answer->group->bypassed != NULL) {
        group->bypassed_first = answer->group->bypassed->first;
        group->bypassed_last = answer->group->bypassed->last;
    }
    group->epoch = answer->group->epoch;
    group->paused = answer->group->paused != 0;
    group->has_note = answer->group->has_note;
    group->has_note_floor = answer->group->has_note_floor;
    group->note_floor = answer->group->note_floor;
    group->note_holds = answer->group->note_holds != 0;
    buf_append(&group->note, bytes_of(answer->group->note));
    group->spec = answer->group->spec;
    answer->group->spec = NULL;
    return 0;
}

static int describe_listed(void *ud, const Railgun__ListItem *item)
{
    return describe_group(ud, or_empty(item->group));
}

/* --- states, as a mirror gets them --- */

/* A group that the list did not have is either new, or hidden from the user. */
static int take_part(struct reading *self, const Railgun__SourceGroup *source)
{
    const char *name = or_empty(source->name);
    int result = hash_get(self->numbers, span_of(name)) == NULL ? describe_group(self, name) : 0;
    if (result != 0 || source->state.len == 0) {
        return result;
    }
    struct copied_group_view part = copied_group_view(bytes_of(source->state));
    self->state.size = min_u64(self->state.size, part.at);
    buf_append(&self->state, part.part);
    if (part.more) {
        return 0;
    }
    struct backup_group *group =
        &self->backup->groups[(uintptr_t) hash_get(self->numbers, span_of(name)) - 1];
    group->position = min_u64(group->position, group_state_view(buf_span(&self->state)).floor);
    group->has_position = true;
    dead_list_take(group, buf_span(&self->state));
    VIEW_EACH (copied_dlq, dlq, part.dlqs) {
        dead_list_name_stream(group, dlq.log_group, dlq.name);
    }
    return 0;
}

/* The server does not answer while a group's settings are being changed. */
static int ask_page(struct reading *self, const struct buf *after, Railgun__ReadStateOk **ret_page)
{
    Railgun__ReadState request = {MESSAGE(read_state),
                                  .stream = self->backup->name,
                                  WITH(after, binary_of(after->data, after->size)),
                                  .known = &(Railgun__StateMark){MESSAGE(state_mark)},
                                  WITH(takes_jobs, true),
                                  WITH(takes_queues, true)};
    for (uint64_t until_ms = ctl_now_ms() + self->ctl->timeout_ms;;) {
        LOCAL_MESSAGE(Railgun__Error, refusal);
        int error = ASK_QUIETLY(self->ctl, &request, ret_page, &refusal);
        if ((error != ERR_AGAIN && !rg_error_is_retryable(error)) || ctl_now_ms() >= until_ms) {
            return ask_explain(
                self->ctl, error, refusal,
                STR_FORMAT(320, "back up the groups of stream '%.255s'", self->backup->name));
        }
        (void) poll(NULL, 0, PAUSE_MS); /* a shorter pause does no harm */
    }
}

static int read_states(struct reading *self)
{
    LOCAL_BUF(after);
    int result = 0;
    do {
        LOCAL_MESSAGE(Railgun__ReadStateOk, page);
        result = ask_page(self, &after, &page);
        if (result != 0) {
            return result;
        }
        for (size_t i = 0; result == 0 && page->state != NULL && i < page->state->n_groups; i++) {
            result = take_part(self, page->state->groups[i]);
        }
        buf_set(&after, bytes_of(page->next));
    } while (result == 0 && after.size != 0);
    return result;
}

/* The states come last, so that they have every dead letter below the positions. */
int groups_save(struct ctl *ctl, struct backup *backup)
{
    struct reading self = {.ctl = ctl, .backup = backup, .numbers = hash_new()};
    Railgun__List list = {MESSAGE(list), WITH(kind, RAILGUN__KIND__KIND_GROUP),
                          .stream = backup->name};
    const char *what = STR_FORMAT(320, "list the groups of stream '%.255s'", backup->name);
    int result = namespaces_walk(ctl, &list, what, describe_listed, &self);
    result = result == 0 ? read_states(&self) : result;
    hash_destroy(&self.numbers);
    buf_release(&self.state);
    return result;
}
