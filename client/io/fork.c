/* fork: a child process inherits its parent's clients, but not their threads. In the child, this
 * closes the inherited descriptors at once: otherwise a connection would stay open after the parent
 * has closed it. client_check then refuses all calls. The memory of the clients is not touched,
 * because threads of the parent may have been changing it. Owns the list of all clients. */
#include "client/base/client.h"
#include "client/io/io.h"

static pthread_mutex_t clients_lock = PTHREAD_MUTEX_INITIALIZER;
static struct list clients = {&clients, &clients};

/* Take all locks. Otherwise the process could fork after a descriptor was opened or closed, but
 * before this was recorded. */
static void fork_prepare(void)
{
    lock_take(&clients_lock);
    LIST_EACH (struct rg_client, client, &clients, of_process) {
        (void) pthread_mutex_lock(&client->lock);
    }
}

static void fork_parent(void)
{
    LIST_EACH (struct rg_client, client, &clients, of_process) {
        (void) pthread_mutex_unlock(&client->lock);
    }
    lock_give(&clients_lock);
}

static void fork_child(void)
{
    LIST_EACH (struct rg_client, client, &clients, of_process) {
        client->is_forked = true;
        client_close_descriptors(client);
        (void) pthread_mutex_unlock(&client->lock);
    }
    lock_give(&clients_lock);
}

static void fork_register(void)
{
    /* If memory is short, this fails, and child processes are simply not protected. */
    (void) pthread_atfork(fork_prepare, fork_parent, fork_child);
}

void fork_watch(struct rg_client *client)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    (void) pthread_once(&once, fork_register); /* cannot fail */
    lock_take(&clients_lock);
    list_push_back(&clients, &client->of_process);
    lock_give(&clients_lock);
}

void fork_unwatch(struct rg_client *client)
{
    lock_take(&clients_lock);
    list_remove(&client->of_process);
    lock_give(&clients_lock);
}
