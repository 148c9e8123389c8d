/* uncommitted: see the header. Owns groups.uncommitted. Must never create a group. */
#include "logd/consumers/uncommitted.h"

#include "common/base/str.h"
#include "logd/consumers/body.h"

enum { REPORT_LASTS_MS = 30000, UNCOMMITTED_MAX = 1000 };

const struct uncommitted *uncommitted_find(const struct groups *self, uint64_t id)
{
    const struct uncommitted *found =
        self->uncommitted != NULL ? hash64_get(self->uncommitted, id) : NULL;
    return found != NULL && groups_now_ms(self) - found->told_ms < REPORT_LASTS_MS ? found : NULL;
}

/* Free one entry whose reports have stopped. Each new entry calls this, which bounds the table. */
static void forget_one(struct groups *self)
{
    HASH64_EACH (const struct uncommitted, each, self->uncommitted) {
        if (uncommitted_find(self, each->id) == NULL) {
            mem_free(hash64_remove(self->uncommitted, each->id));
            return;
        }
    }
}

void uncommitted_hear(struct groups *self, const struct log_group_control_view *told)
{
    struct group_control_view control = group_control_view(told->control);
    if (name_check(control.group) != NULL) {
        return;
    }
    if (self->uncommitted == NULL) {
        self->uncommitted = hash64_new();
    }
    if (uncommitted_find(self, told->group_id) == NULL) {
        mem_free(hash64_remove(self->uncommitted, told->group_id));
        forget_one(self);
        if (hash64_count(self->uncommitted) >= UNCOMMITTED_MAX) {
            return;
        }
        struct uncommitted *fresh = MEM_NEW(struct uncommitted);
        *fresh = (struct uncommitted){.id = told->group_id,
                                      .first_new = stream_next_offset(self->stream),
                                      .since_ms = groups_now_ms(self)};
        (void) str_copy(fresh->name, sizeof(fresh->name), control.group); /* a valid name fits */
        (void) hash64_put(self->uncommitted, fresh->id, fresh);           /* the key is new */
    }
    struct uncommitted *group = hash64_get(self->uncommitted, told->group_id);
    group->counts_old = !control.has_to;
    group->members = told->members;
    group->told_ms = groups_now_ms(self);
}
