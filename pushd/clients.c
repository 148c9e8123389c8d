/* clients: see the header. A client is closed when its last user returns it. */
#include "pushd/clients.h"

#include <pthread.h>

#include "common/base/buf.h"
#include "common/base/list.h"
#include "common/base/mem.h"

enum {
    USERS_MAX = 250, /* well below frontd's default for limits.channels */
    CONNECT_MS = 500,
    REQUEST_MS = 3000,
    HEARTBEAT_MS = 2000, /* another node takes over after three of these */
};

struct shared {
    struct list node;
    char *namespace_;
    struct rg_client *client;
    unsigned users;
};

struct clients {
    struct buf address;
    pthread_mutex_t mutex;
    struct list all;
};

static void shared_free(struct shared *self)
{
    rg_close(&self->client);
    mem_free(self->namespace_);
    mem_free(self);
}

struct clients *clients_new(const char *run_dir)
{
    struct clients *self = MEM_NEW(struct clients);
    *self = (struct clients){.mutex = PTHREAD_MUTEX_INITIALIZER};
    buf_printf(&self->address, "unix:%s/clients-0.sock", run_dir);
    list_init(&self->all);
    return self;
}

void clients_destroy(struct clients **self)
{
    LIST_EACH (struct shared, shared, &(*self)->all, node) {
        shared_free(shared);
    }
    buf_release(&(*self)->address);
    MEM_FREE(*self);
}

static int take_locked(struct clients *self, const char *namespace_, struct rg_client **ret_client)
{
    LIST_EACH (struct shared, shared, &self->all, node) {
        if (shared->users < USERS_MAX && strcmp(shared->namespace_, namespace_) == 0) {
            shared->users++;
            *ret_client = shared->client;
            return 0;
        }
    }
    const struct rg_options options = {.name = "pushd",
                                       .connect_timeout_ms = CONNECT_MS,
                                       .request_timeout_ms = REQUEST_MS,
                                       .reconnect_max_ms = CONNECT_MS,
                                       .heartbeat_ms = HEARTBEAT_MS,
                                       .namespace_ = namespace_};
    int error = rg_connect(buf_text(&self->address), &options, ret_client);
    if (error == 0) {
        struct shared *shared = MEM_NEW(struct shared);
        *shared = (struct shared){
            .namespace_ = mem_strdup(namespace_), .client = *ret_client, .users = 1};
        list_push_back(&self->all, &shared->node);
    }
    return error;
}

int clients_take(struct clients *self, const char *namespace_, struct rg_client **ret_client)
{
    (void) pthread_mutex_lock(&self->mutex); /* cannot fail: the mutex is valid */
    int error = take_locked(self, namespace_, ret_client);
    (void) pthread_mutex_unlock(&self->mutex);
    return error;
}

void clients_return(struct clients *self, struct rg_client **client)
{
    struct shared *unused = NULL;
    (void) pthread_mutex_lock(&self->mutex);
    LIST_EACH (struct shared, shared, &self->all, node) {
        if (shared->client == *client && --shared->users == 0) {
            list_remove(&shared->node);
            unused = shared;
        }
    }
    (void) pthread_mutex_unlock(&self->mutex);
    if (unused != NULL) {
        shared_free(unused);
    }
    *client = NULL;
}
