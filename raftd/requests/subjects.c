/* subjects: what a request changes, for the fence (raftd/base/fence.h), and whether the log keeps
 * its result. A malformed request may get any subjects: its handler refuses it. */
#include "raftd/requests/handle.h"

#include "common/wire/catalog.view.h"
#include "common/wire/client.view.h"
#include "raftd/base/fence.h"

/* Commands carry the hashes, so these values never change. */
enum subject {
    SUBJECT_STREAM = 's',
    SUBJECT_LIFE = 'l', /* of a stream: only a deletion and an undeletion change it */
    SUBJECT_GROUP = 'g',
    SUBJECT_EXCHANGE = 'x',
    SUBJECT_USER = 'u',
    SUBJECT_QUOTA = 'q',
    SUBJECT_NODE = 'n',
    SUBJECT_REPLICAS = 'r',
    SUBJECT_SETTINGS = 'c',
    SUBJECT_HOLD = 'h',
    SUBJECT_STORE = 'o',
};

static const struct span NONE = {0};

static void add_object(struct subjects *self, struct span namespace_, uint32_t kind,
                       struct span name, struct span group)
{
    if (kind == RAILGUN__KIND__KIND_GROUP) {
        fence_subject_append(&self->changed, SUBJECT_GROUP, namespace_, name, group);
        fence_subject_append(&self->conditions, SUBJECT_LIFE, namespace_, name, NONE);
    } else {
        bool is_stream = kind == RAILGUN__KIND__KIND_STREAM;
        fence_subject_append(&self->changed, is_stream ? SUBJECT_STREAM : SUBJECT_EXCHANGE,
                             namespace_, name, NONE);
    }
}

static void add_life(struct subjects *self, struct span namespace_, struct span name)
{
    fence_subject_append(&self->changed, SUBJECT_STREAM, namespace_, name, NONE);
    fence_subject_append(&self->changed, SUBJECT_LIFE, namespace_, name, NONE);
}

static void add_ensure(struct subjects *self, struct span namespace_, struct span bytes)
{
    struct ensure_view ensure = ensure_view(bytes);
    if (ensure.mode != RAILGUN__ENSURE__MODE__MODE_CHECK) {
        add_object(self, namespace_, ensure.kind, ensure.name, ensure.group);
    }
}

static void add_ensure_all(struct subjects *self, struct catalog_ensure_all_view request)
{
    struct ensure_all_view all = ensure_all_view(request.all);
    self->keeps_result = !all.dry_run;
    for (struct span bytes; !all.dry_run && view_next_bytes(&all.ensures, &bytes);) {
        add_ensure(self, request.namespace_, bytes);
    }
}

static void add_delete(struct subjects *self, struct catalog_delete_view request)
{
    struct delete_view what = delete_view(request.delete_);
    if (what.kind == RAILGUN__KIND__KIND_STREAM) {
        add_life(self, request.namespace_, what.name);
    } else {
        add_object(self, request.namespace_, what.kind, what.name, what.group);
    }
}

static void add_undelete(struct subjects *self, struct catalog_undelete_view request)
{
    struct undelete_view what = undelete_view(request.undelete);
    add_life(self, request.namespace_, what.name);
    if (what.has_new_name) {
        add_life(self, request.namespace_, what.new_name);
    }
}

static void add_lock(struct subjects *self, struct catalog_lock_view request)
{
    struct lock_view what = lock_view(request.lock);
    if (what.paths.count != 0) {
        add_object(self, request.namespace_, what.kind, what.name, what.group);
    }
}

static void add_access(struct subjects *self, struct access_view request)
{
    if (request.op == RAILGUN__ACCESS__OP__SET_QUOTA) {
        fence_subject_append(&self->changed, SUBJECT_QUOTA, quota_view(request.quota).namespace_,
                             NONE, NONE);
    } else {
        fence_subject_append(&self->changed, SUBJECT_USER, NONE, request.user, NONE);
    }
}

static void add_numbered(struct subjects *self, enum subject kind, uint64_t number)
{
    uint8_t name[PB_VARINT_SIZE_MAX];
    size_t size = (size_t) (pb_put_varint(name, number) - name);
    fence_subject_append(&self->changed, (char) kind, NONE, span_make(name, size), NONE);
}

static void add_cluster(struct subjects *self, struct cluster_view request)
{
    switch (request.op) {
    case RAILGUN__CLUSTER__OP__DRAIN_NODE:
    case RAILGUN__CLUSTER__OP__UNDRAIN_NODE:
    case RAILGUN__CLUSTER__OP__REMOVE_NODE:
    case RAILGUN__CLUSTER__OP__KEEP_NODE:
        add_numbered(self, SUBJECT_NODE, request.node);
        break;
    case RAILGUN__CLUSTER__OP__MOVE_STREAM:
    case RAILGUN__CLUSTER__OP__STEP_DOWN:
        add_numbered(self, SUBJECT_REPLICAS, request.log_group);
        break;
    case RAILGUN__CLUSTER__OP__SET:
        if (request.settings.size != 0) {
            add_numbered(self, SUBJECT_SETTINGS, 0);
        }
        break;
    case RAILGUN__CLUSTER__OP__HOLD:
    case RAILGUN__CLUSTER__OP__RESUME:
        add_numbered(self, SUBJECT_HOLD, 0);
        break;
    case RAILGUN__CLUSTER__OP__REPAIR_STREAM: /* a repair has conditions of its own */
        self->keeps_result = request.accept_loss;
        break;
    case RAILGUN__CLUSTER__OP__REVOKE:
    case RAILGUN__CLUSTER__OP__UPGRADE:
    case RAILGUN__CLUSTER__OP__MIRROR_REPORT:
        break; /* nothing undoes these */
    case RAILGUN__CLUSTER__OP__SET_STORE:
    case RAILGUN__CLUSTER__OP__UNSET_STORE:
    case RAILGUN__CLUSTER__OP__ROTATE_KEY:
    case RAILGUN__CLUSTER__OP__NOTE_RESTORE:
        add_numbered(self, SUBJECT_STORE, 0);
        self->keeps_result = false; /* the store's settings are a file */
        break;
    default: /* reads, the file of authorities, and INVITE, whose reply is a secret */
        self->keeps_result = false;
    }
}

void subjects_find(struct subjects *self, const struct bus_message *request)
{
    struct span meta = request->meta;
    self->keeps_result = true;
    switch (request->type) {
    case RAILGUN__BUS_TYPE__BUS_CATALOG_ENSURE: {
        struct catalog_ensure_view ensure = catalog_ensure_view(meta);
        add_ensure(self, ensure.namespace_, ensure.ensure);
        break;
    }
    case RAILGUN__BUS_TYPE__BUS_CATALOG_ENSURE_ALL:
        add_ensure_all(self, catalog_ensure_all_view(meta));
        break;
    case RAILGUN__BUS_TYPE__BUS_CATALOG_DELETE:
        add_delete(self, catalog_delete_view(meta));
        break;
    case RAILGUN__BUS_TYPE__BUS_CATALOG_UNDELETE:
        add_undelete(self, catalog_undelete_view(meta));
        break;
    case RAILGUN__BUS_TYPE__BUS_CATALOG_LOCK:
        add_lock(self, catalog_lock_view(meta));
        break;
    case RAILGUN__BUS_TYPE__BUS_CATALOG_ACCESS:
        add_access(self, access_view(meta));
        break;
    case RAILGUN__BUS_TYPE__BUS_CATALOG_CLUSTER:
        add_cluster(self, cluster_view(meta));
        break;
    default: /* a roster names the version that it replaces */
        self->keeps_result = request->type == RAILGUN__BUS_TYPE__BUS_CATALOG_ROSTER;
    }
}
