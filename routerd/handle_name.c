/* handle_name: RouteClaim, RouteRelease and RouteResolve: the names of response streams. */
#include "common/base/err.h"
#include "common/wire/router.view.h"

#include "routerd/router_private.h"

/* RouteRelease and RouteResolve have the fields of RouteClaim. */
static int naming_read(struct span meta, struct route_claim_view *ret_naming)
{
    bool is_valid = route_claim_view_read(meta, ret_naming) == 0 &&
                    ret_naming->namespace_.size <= NAME_BYTES_MAX && ret_naming->name.size != 0 &&
                    ret_naming->name.size <= NAME_BYTES_MAX;
    return is_valid ? 0 : ERR_PROTOCOL;
}

static bool name_make_room(struct router *self)
{
    unsigned i = 0;
    while (i < self->frontd_count && !names_reap(self->names, i)) {
        i++;
    }
    return i < self->frontd_count;
}

int handle_claim(struct router *self, struct frontd *frontd, const struct router_message *message)
{
    struct route_claim_view naming;
    int result = naming_read(message->meta, &naming);
    if (result < 0) {
        return result;
    }
    struct name_owner owner = {frontd->instance, naming.request};
    result = names_claim(self->names, naming.namespace_, naming.name, &owner, frontd->generation);
    if (result == ERR_QUOTA && name_make_room(self)) {
        result =
            names_claim(self->names, naming.namespace_, naming.name, &owner, frontd->generation);
    }
    self->out.reply(self->out.ud, message->ticket, result, (struct span){0});
    return 0;
}

int handle_release(struct router *self, struct frontd *frontd, struct span meta)
{
    struct route_claim_view naming;
    int result = naming_read(meta, &naming);
    if (result < 0) {
        return result;
    }
    struct name_owner owner = {frontd->instance, naming.request};
    names_release(self->names, naming.namespace_, naming.name, &owner);
    return 0;
}

int handle_resolve(struct router *self, const struct router_message *message)
{
    struct route_claim_view naming;
    struct name_owner owner;
    int result = naming_read(message->meta, &naming);
    if (result < 0) {
        return result;
    }
    LOCAL_BUF(meta);
    result = names_resolve(self->names, naming.namespace_, naming.name, &owner);
    if (result == 0) {
        VIEW_WRITE(&meta, route_resolve_ok,
                   WITH(frontd, numbers_name(&self->numbers, owner.frontd)),
                   WITH(request, owner.request));
    }
    self->out.reply(self->out.ud, message->ticket, result, buf_span(&meta));
    return 0;
}
