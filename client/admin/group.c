/* group: pauses, resumes, seeks and releases. The change is durable on return. Seek and release are
 * not repeated, so after a lost connection their outcome is unknown. */
#include "common/base/err.h"

#include "client/admin/admin.h"
#include "client/base/stream_pin.h"
#include "client/base/to_wire.h"
#include "common/base/minmax.h"

/* Send a control request. Free *ret_ok with SCAN_FREE. */
static int control(struct rg_client *client, const char *stream, const char *group,
                   Railgun__GroupControl *request, Railgun__GroupControl__Op op,
                   Railgun__GroupControlOk **ret_ok)
{
    int result = admin_check(client, "rg_group_*", stream != NULL && group != NULL);
    if (result < 0) {
        return result;
    }
    request->stream = borrowed(stream);
    request->group = borrowed(group);
    request->scope = request->has_scope ? request->scope : admin_scope(0);
    request->has_scope = true;
    request->has_op = true;
    request->op = op;
    return ADMIN_ASK(client, GROUP_CONTROL, request, ret_ok);
}

static int control_switch(struct rg_client *client, const char *stream, const char *group,
                          Railgun__GroupControl__Op op, bool *ret_changed)
{
    Railgun__GroupControl request = RAILGUN__GROUP_CONTROL__INIT;
    LOCAL_MESSAGE(Railgun__GroupControlOk, ok);
    int result = control(client, stream, group, &request, op, &ok);
    if (result == 0 && ret_changed != NULL) {
        *ret_changed = ok->changed;
    }
    return result;
}

int rg_group_pause(struct rg_client *client, const char *stream, const char *group,
                   bool *ret_changed)
{
    return control_switch(client, stream, group, RAILGUN__GROUP_CONTROL__OP__PAUSE, ret_changed);
}

int rg_group_resume(struct rg_client *client, const char *stream, const char *group,
                    bool *ret_changed)
{
    return control_switch(client, stream, group, RAILGUN__GROUP_CONTROL__OP__RESUME, ret_changed);
}

int rg_group_seek(struct rg_client *client, const char *stream, const char *group,
                  struct rg_start to, enum rg_on_gap on_gap, uint64_t *ret_floor)
{
    return rg_group_seek_with(client, stream, group, to, on_gap, 0, ret_floor);
}

int rg_group_seek_with(struct rg_client *client, const char *stream, const char *group,
                       struct rg_start to, enum rg_on_gap on_gap, unsigned flags,
                       uint64_t *ret_floor)
{
    return rg_group_seek_pinned(client, stream, NULL, group, to, on_gap, flags, ret_floor);
}

int rg_group_seek_pinned(struct rg_client *client, const char *stream, const uint8_t *stream_id,
                         const char *group, struct rg_start to, enum rg_on_gap on_gap,
                         unsigned flags, uint64_t *ret_floor)
{
    LOCAL_MESSAGE(Railgun__GroupControlOk, ok);
    struct stream_pin pin = stream_pin_of(stream_id);
    Railgun__Start start = start_of(to);
    /* both enums have the same numbers */
    Railgun__GroupControl request = {MESSAGE(group_control), .to = &start,
                                     WITH(on_gap, (Railgun__Consume__OnGap) on_gap),
                                     WITH(scope, admin_scope(flags)),
                                     UNLESS_0(allow_data_loss, (flags & RG_ALLOW_DATA_LOSS) != 0)};
    if (to.at == RG_START_DEFAULT) {
        return error_note(ERR_USAGE, "rg_group_seek: `to` is not set");
    }
    request.has_stream_id = stream_pin_get(&pin, &request.stream_id);
    int result = admin_check_flags(flags, RG_ALL_PARTITIONS | RG_ALLOW_DATA_LOSS);
    result = result < 0
                 ? result
                 : control(client, stream, group, &request, RAILGUN__GROUP_CONTROL__OP__SEEK, &ok);
    if (result == 0 && ret_floor != NULL) {
        *ret_floor = ok->floor;
    }
    return result;
}

int rg_group_set_floor(struct rg_client *client, const char *stream, const char *group,
                       uint64_t floor, const char *note)
{
    LOCAL_MESSAGE(Railgun__GroupControlOk, ok);
    Railgun__GroupControl request = {MESSAGE(group_control), WITH(floor, floor),
                                     .has_note = note != NULL,
                                     .note = binary_of(note, span_of_text(note).size)};
    return control(client, stream, group, &request, RAILGUN__GROUP_CONTROL__OP__SET_FLOOR, &ok);
}

int rg_group_release(struct rg_client *client, const char *stream, const char *group,
                     uint64_t first, uint64_t last, uint64_t member, uint64_t *ret_released)
{
    LOCAL_MESSAGE(Railgun__GroupControlOk, ok);
    Railgun__OffsetRange range = {MESSAGE(offset_range), WITH(first, max_u64(first, 1)),
                                  WITH(last, last)};
    Railgun__GroupControl request = {MESSAGE(group_control), UNLESS_0(member, member),
                                     .range = last != 0 ? &range : NULL};
    int result = control(client, stream, group, &request, RAILGUN__GROUP_CONTROL__OP__RELEASE, &ok);
    if (result == 0 && ret_released != NULL) {
        *ret_released = ok->released;
    }
    return result;
}
