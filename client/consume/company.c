/* company: see the header. Owns the list of all consumers. Its lock precedes a client's lock. */
#include "client/consume/company.h"

#include "client/consume/consume.h"

static pthread_mutex_t company_lock = PTHREAD_MUTEX_INITIALIZER;
static struct list consumers = {&consumers, &consumers};

/* A child process cannot use the consumers of its parent. */
static void forget_parent(void)
{
    (void) pthread_mutex_init(&company_lock, NULL); /* cannot fail without attributes */
    list_init(&consumers);
}

static void watch_forks(void)
{
    (void) pthread_atfork(NULL, NULL, forget_parent); /* fails only if memory is short */
}

void company_join(struct rg_consumer *self)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    (void) pthread_once(&once, watch_forks); /* cannot fail */
    lock_take(&company_lock);
    if (!list_is_empty(&consumers)) { /* only the oldest can have been alone */
        struct rg_consumer *oldest =
            LIST_ENTRY(consumers.next, struct rg_consumer, company.of_process);
        self->company.has_others = true;
        client_lock(oldest->client);
        busy_note_company(oldest);
        client_unlock(oldest->client);
    }
    list_push_back(&consumers, &self->company.of_process);
    lock_give(&company_lock);
}

void company_leave(struct rg_consumer *self)
{
    lock_take(&company_lock);
    list_remove(&self->company.of_process);
    lock_give(&company_lock);
}
