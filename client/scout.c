/* scout: finds a better node when the server says that it does not reach the leader of a stream.
 * A thread asks each node, on a connection of its own, how many of the client's streams it reaches.
 * The client moves only to a node that reaches more than its own. So it stays where it is while no
 * node can help, and does not move back and forth. The thread has a reference to the client. */
#include <signal.h>
#include <string.h>

#include "common/base/mem.h"

#include "client/consume.h"
#include "client/publish.h"

enum {
    ASK_MS = 1000,             /* time for one node */
    PAUSE_US_MIN = 500 * 1000, /* after a search; doubles while searches find nothing */
    PAUSE_US_MAX = 8000 * 1000,
    FORGET_US = 60 * 1000 * 1000, /* after this time without a report, the trouble is over */
    NAMES_BYTES_MAX = 2048,       /* Hello must stay small */
    MOVE_MS = 250,                /* time for other consumers of the client to finish */
};

/* What the thread needs, copied so that it works without the lock. */
struct search {
    struct rg_client *client;
    uint64_t connection; /* up_since_us of the connection that it is for */
    struct login login;
    struct names streams;
    char *hosts[ADDRESSES_MAX];
    uint16_t ports[ADDRESSES_MAX];
    size_t count;
    struct reach here; /* as the last report says */
    size_t own;        /* index of the address in use */
};

/* --- names --- */

static void names_add(struct names *self, struct span name)
{
    size_t bytes = name.size;
    for (size_t i = 0; i < self->count; i++) {
        if (span_is(name, self->items[i])) {
            return;
        }
        bytes += strlen(self->items[i]);
    }
    if (self->count < NAMES_MAX && bytes <= NAMES_BYTES_MAX && name_check(name) == NULL) {
        self->items[self->count++] = mem_text(name.data, name.size);
    }
}

void names_add_all(struct names *self, const struct names *others)
{
    for (size_t i = 0; i < others->count; i++) {
        names_add(self, span_of(others->items[i]));
    }
}

void names_release(struct names *self)
{
    while (self->count != 0) {
        mem_free(self->items[--self->count]);
    }
}

/* Add the streams of the consumers, and those to which the client has published lately. */
static void names_add_used(struct names *self, const struct rg_client *client)
{
    LIST_FOREACH (&client->channels.all, node) {
        const struct rg_consumer *consumer =
            consumer_of(LIST_ENTRY(node, struct channel, of_client));
        if (consumer != NULL && consumer->channel.state != CHANNEL_CLOSED) {
            names_add(self, span_of(consumer->stream));
        }
    }
    const struct list *idle = &client->pub.idle;
    struct list *node = idle->previous;
    for (size_t i = 0; node != idle && i < NAMES_MAX; node = node->previous, i++) {
        names_add(self, LIST_ENTRY(node, struct lane, of_state)->name);
    }
}

/* --- the thread --- */

static bool search_is_wanted(const struct search *self)
{
    const struct rg_client *client = self->client;
    return client->state == CLIENT_UP && client->up_since_us == self->connection &&
           !client->is_closing;
}

static struct reach search_ask(struct search *self, size_t index)
{
    client_lock(self->client);
    bool is_wanted = search_is_wanted(self);
    client_unlock(self->client);
    struct address address = {.host = self->hosts[index], .port = self->ports[index]};
    return is_wanted ? client_ask_reach(&self->login, &address, &self->streams, ASK_MS)
                     : (struct reach){0};
}

/* Returns the index of the best node. The own node is asked last, so that a leader that is elected
 * meanwhile causes no move. */
static size_t search_run(struct search *self)
{
    size_t best = self->own;
    size_t most = 0;
    for (size_t i = 1; i < self->count && most < self->streams.count; i++) {
        size_t index = (self->own + i) % self->count;
        struct reach there = search_ask(self, index);
        if (there.node != self->here.node && there.streams > most) {
            most = there.streams;
            best = index;
        }
    }
    if (best == self->own) {
        return best;
    }
    /* An address may stand for several nodes. If another one answers, the report counts. */
    struct reach here = search_ask(self, self->own);
    return (here.node == self->here.node ? here : self->here).streams < most ? best : self->own;
}

static void search_free(struct search *self)
{
    for (size_t i = 0; i < self->count; i++) {
        mem_free(self->hosts[i]);
    }
    names_release(&self->streams);
    login_copy_release(&self->login);
    mem_free(self);
}

static void *search_main(void *ud)
{
    struct search *self = ud;
    struct rg_client *client = self->client;
    struct scout *scout = &client->scout;
    size_t best = search_run(self);
    client_lock(client);
    scout->is_searching = false;
    (void) pthread_cond_broadcast(&client->first_over); /* for scout_wait; cannot fail */
    scout->pause_us = scout->pause_us * 2 < PAUSE_US_MAX ? scout->pause_us * 2 : PAUSE_US_MAX;
    scout->next_us = client_now_us() + scout->pause_us;
    if (best != self->own && search_is_wanted(self)) {
        scout->has_found = true;
        scout->found = best;
        client_wake(client);
    }
    client_unlock(client);
    search_free(self);
    client_unref(client);
    return NULL;
}

static void search_start(struct rg_client *client)
{
    struct search *self = MEM_NEW(struct search);
    self->client = client;
    self->connection = client->up_since_us;
    self->own = client->address_index;
    self->count = client->addresses.count;
    for (size_t i = 0; i < self->count; i++) {
        self->hosts[i] = mem_strdup(client->addresses.items[i].host);
        self->ports[i] = client->addresses.items[i].port;
    }
    login_copy(client, &self->login);
    names_add_all(&self->streams, &client->scout.missed);
    names_add_used(&self->streams, client);
    self->here = (struct reach){.node = client->scout.reach.node,
                                .streams = self->streams.count - client->scout.missed_now};

    /* The caller may be a thread of the program (lead.c), which takes signals. */
    sigset_t all;
    sigset_t before;
    pthread_t thread;
    (void) sigfillset(&all); /* cannot fail, and neither can the masks */
    (void) pthread_sigmask(SIG_SETMASK, &all, &before);
    client->scout.is_searching = pthread_create(&thread, NULL, search_main, self) == 0;
    (void) pthread_sigmask(SIG_SETMASK, &before, NULL);
    if (client->scout.is_searching) {
        client_ref(client);            /* in time: the thread needs the lock to end */
        (void) pthread_detach(thread); /* cannot fail for a new thread */
    } else {
        search_free(self); /* the next report starts another search */
    }
}

/* --- for the I/O thread --- */

void scout_report(struct rg_client *client, char *const *streams, size_t count)
{
    struct scout *self = &client->scout;
    struct names missed = {.count = 0};
    uint64_t now_us = client_now_us();
    if (count == 0) {
        return;
    }
    for (size_t i = 0; i < count; i++) {
        names_add(&missed, span_of(streams[i]));
    }
    self->missed_now = missed.count;
    /* Earlier reports count, too: otherwise the client could return to the node that made them. */
    if (self->reported_us != 0 && now_us < self->reported_us + FORGET_US) {
        names_add_all(&missed, &self->missed);
    }
    if (self->reported_us == 0 || now_us >= self->reported_us + PAUSE_US_MAX) {
        self->pause_us = PAUSE_US_MIN;
    }
    names_release(&self->missed);
    self->missed = missed;
    self->reported_us = now_us;
    if (client->addresses.count > 1 && client->state == CLIENT_UP && !self->is_searching &&
        !self->has_found && now_us >= self->next_us) {
        search_start(client);
    }
}

void scout_check(struct rg_client *client)
{
    if (client->scout.has_found && client->state == CLIENT_UP) {
        client->scout.is_moving = true;
        session_leave(client, MOVE_MS, MOVE_MS);
    }
}

bool scout_take_found(struct rg_client *client)
{
    struct scout *self = &client->scout;
    bool has_found = self->has_found;
    if (has_found) {
        client->address_index = self->found;
    }
    self->has_found = false;
    self->is_moving = false;
    return has_found;
}

void scout_wait(struct rg_client *client)
{
    /* Only a name server keeps a question open for longer. */
    uint64_t until_us = client_now_us() + 2 * (uint64_t) ASK_MS * 1000;
    bool is_in_time = true;
    client_lock(client);
    while (client->scout.is_searching && is_in_time) {
        is_in_time = cond_wait_until(&client->first_over, &client->lock, until_us);
    }
    client_unlock(client);
}
