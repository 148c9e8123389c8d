/* handle_name: RouteClaim, RouteRelease and RouteResolve: the names of response streams. */
#include "common/base/err.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "common/wire/router.view.h"

#include "routerd/router_private.h"

enum { NAME_BYTES_MAX = 255 };

struct naming {
    struct span namespace_;
    struct span name;
    uint64_t request;
};

static int naming_read(struct span rest, struct naming *ret_naming)
{
    struct naming naming = {0};
    int result = PB_READ(rest, PB_TO(ROUTE_CLAIM__NAMESPACE, &naming.namespace_),
                         PB_TO(ROUTE_CLAIM__NAME, &naming.name),
                         PB_TO(ROUTE_CLAIM__REQUEST, &naming.request));
    if (result < 0 || naming.namespace_.size > NAME_BYTES_MAX || naming.name.size == 0 ||
        naming.name.size > NAME_BYTES_MAX) {
        return ERR_PROTOCOL;
    }
    *ret_naming = naming;
    return 0;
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
    struct naming naming = {0};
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
    struct naming naming = {0};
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
    struct naming naming = {0};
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
