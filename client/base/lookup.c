/* lookup: resolves names without blocking, because a name server may take half a minute or never
 * answer. Each name is resolved in a thread of its own, one at a time. An answer that comes too
 * late for one attempt to connect is used for the next. The thread has a reference to the client,
 * whose addresses store the answers. */
#include "common/base/err.h"
#include "common/base/mem.h"

#include "client/base/client.h"

/* do not use an answer of the name server that is older than this: the address may have changed */
enum { ANSWER_US_MAX = 10 * 1000 * 1000 };

struct lookup {
    struct rg_client *client;
    struct address *address;
};

static void *lookup_main(void *ud)
{
    struct lookup lookup = *(struct lookup *) ud;
    struct address *address = lookup.address;
    struct address_targets *targets = MEM_NEW(struct address_targets);
    mem_free(ud);
    (void) address_resolve(address, targets); /* if it fails, there are no targets */
    client_lock(lookup.client);
    address->answer = targets;
    address->answered_us = client_now_us();
    address->is_asked = false;
    client_wake(lookup.client);
    client_unlock(lookup.client);
    client_unref(lookup.client);
    return NULL;
}

static int lookup_start(struct rg_client *client, struct address *address)
{
    struct lookup *lookup = MEM_NEW(struct lookup);
    pthread_t thread;
    *lookup = (struct lookup){client, address};
    int result = thread_start_masked(&thread, lookup_main, lookup);
    if (result != 0) {
        mem_free(lookup);
        return err_from_errno(result);
    }
    client_ref(client); /* in time: the thread needs the lock to end */
    address->is_asked = true;
    (void) pthread_detach(thread); /* cannot fail for a new thread */
    return 0;
}

int lookup_take(struct rg_client *client, struct address *address,
                struct address_targets *ret_targets)
{
    struct address_targets *answer = address->answer;
    address->answer = NULL;
    if (answer != NULL && client_now_us() - address->answered_us < ANSWER_US_MAX) {
        *ret_targets = *answer;
        mem_free(answer);
        return 0;
    }
    mem_free(answer);
    if (address_read(address, ret_targets) == 0) {
        return 0;
    }
    int result = address->is_asked ? 0 : lookup_start(client, address);
    return result < 0 ? result : ERR_AGAIN;
}
