/* scout: finds a better node when the server says that it does not reach the leader of a stream.
 * A thread asks each node, on a connection of its own, how many of the client's streams it reaches.
 * The client moves only to a node that reaches more than its own. So it stays where it is while no
 * node can help, and does not move back and forth.
 *
 * In the same way it finds a node that lives when the client's own is silent (silence.c). The
 * thread has a reference to the client. */
#include <string.h>

#include "common/base/backoff.h"
#include "common/base/mem.h"

#include "client/consume/consume.h"
#include "client/io/io.h"
#include "client/publish/publish.h"

enum {
    ASK_MS = 1000, /* time for one node, if it is near */
    ASK_MS_MAX = 5000,
    SLOWER = 3,                /* a node that lives may take this many times as long as usual */
    SURE_US = 3000 * 1000,     /* how long to look for the own node behind a load balancer */
    PAUSE_US_MIN = 500 * 1000, /* after a search; doubles while searches find nothing */
    PAUSE_US_MAX = 8000 * 1000,
    FORGET_US = 60 * 1000 * 1000, /* after this time without a report, the trouble is over */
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
    uint32_t ask_ms;
    bool is_for_silence;
    uint64_t pinged_us;               /* names the silence that it is for */
    char target[CLIENT_ADDRESS_SIZE]; /* the numeric address in use */
};

/* --- names --- */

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

bool reach_is_foreign(const struct reach *last, const struct reach *next, const char *token)
{
    return token == NULL && !uuid_is_nil(&last->cluster) && !uuid_is_nil(&next->cluster) &&
           !uuid_equal(&last->cluster, &next->cluster);
}

bool silence_lasts(const struct rg_client *client)
{
    return client->silence.pinged_us > client->conn.received_us;
}

static bool search_is_wanted(const struct search *self)
{
    const struct rg_client *client = self->client;
    bool is_silent = silence_lasts(client) && client->silence.pinged_us == self->pinged_us;
    return client->state == CLIENT_UP && client->up_since_us == self->connection &&
           !client->is_closing && (!self->is_for_silence || is_silent);
}

static struct reach search_ask_at(struct search *self, const struct address *address)
{
    client_lock(self->client);
    bool is_wanted = search_is_wanted(self);
    client_unlock(self->client);
    if (!is_wanted) {
        return (struct reach){0};
    }
    struct reach there =
        self->client->whole->ask_reach(&self->login, address, &self->streams, self->ask_ms);
    if (reach_is_foreign(&self->here, &there, self->login.token)) {
        return (struct reach){0};
    }
    return there;
}

static struct reach search_ask(struct search *self, size_t index)
{
    return search_ask_at(self,
                         &(struct address){.host = self->hosts[index], .port = self->ports[index]});
}

/* Time for one node if a node has answered in `usual_us`. */
static uint32_t ask_ms_for(uint64_t usual_us)
{
    uint64_t ms = SLOWER * usual_us / 1000;
    return ms < ASK_MS ? ASK_MS : ms > ASK_MS_MAX ? ASK_MS_MAX : (uint32_t) ms;
}

/* Returns the index of a node that lives while the own one does not, or `count`. `target` is the
 * address in use. */
static size_t search_live_from(struct search *self, const struct address *target)
{
    struct reach here = search_ask_at(self, target);
    if (here.has_refused || here.node == self->here.node) {
        return self->count;
    }
    /* If a load balancer has chosen another node, the own one may still live at its own address. */
    size_t found = here.node != 0 ? self->own : self->count;
    uint64_t sure_us = here.node != 0 ? client_now_us() + SURE_US : 0;
    uint64_t took_us = 0;
    for (size_t i = 1; i <= self->count && (found == self->count || client_now_us() < sure_us);
         i++) {
        size_t index = (self->own + i) % self->count;
        if (self->ports[index] == target->port && strcmp(self->hosts[index], target->host) == 0) {
            continue;
        }
        uint64_t asked_us = client_now_us();
        struct reach there = search_ask(self, index);
        if (there.node == self->here.node) {
            return self->count;
        }
        if (there.node != 0 && found == self->count) {
            found = index;
            took_us = client_now_us() - asked_us;
        }
    }
    if (ask_ms_for(took_us) > self->ask_ms) { /* all are slow: it may be the client's own link */
        self->ask_ms = ask_ms_for(took_us);
        here = search_ask_at(self, target);
    }
    return here.has_refused || here.node == self->here.node ? self->count : found;
}

static size_t search_live(struct search *self)
{
    struct addresses target;
    if (addresses_parse(&target, self->target) < 0) {
        return self->count;
    }
    size_t found = search_live_from(self, &target.items[0]);
    addresses_release(&target);
    return found;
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
    login_release(&self->login);
    mem_free(self);
}

static void *search_main(void *ud)
{
    struct search *self = ud;
    struct rg_client *client = self->client;
    struct scout *scout = &client->scout;
    size_t best = self->is_for_silence ? search_live(self) : search_run(self);
    client_lock(client);
    scout->is_searching = false;
    (void) pthread_cond_broadcast(&client->first_over); /* for scout_wait; cannot fail */
    if (!self->is_for_silence) {
        scout->pause_us = backoff_next(scout->pause_us, 0, PAUSE_US_MAX);
        scout->next_us = client_now_us() + scout->pause_us;
    }
    if (self->is_for_silence && search_is_wanted(self)) {
        struct silence *silence = &client->silence;
        silence->has_other = best != self->count;
        silence->other = best;
        silence->look_us = client_now_us() + (silence->has_other ? 0 : SILENCE_LOOK_US);
        client_wake(client);
    } else if (best != self->own && search_is_wanted(self)) {
        scout->has_found = true;
        scout->found = best;
        client_wake(client);
    }
    client_unlock(client);
    search_free(self);
    client_unref(client);
    return NULL;
}

static void search_start(struct rg_client *client, bool is_for_silence)
{
    struct search *self = MEM_NEW(struct search);
    self->client = client;
    self->connection = client->up_since_us;
    self->own = client->address_index;
    self->ask_ms = ask_ms_for(client->greeting_us);
    self->is_for_silence = is_for_silence;
    self->pinged_us = client->silence.pinged_us;
    memcpy(self->target, client->address, sizeof(self->target));
    self->count = client->addresses.count;
    for (size_t i = 0; i < self->count; i++) {
        self->hosts[i] = mem_strdup(client->addresses.items[i].host);
        self->ports[i] = client->addresses.items[i].port;
    }
    self->login = login_copy(&client->login);
    self->here = client->scout.reach;
    if (!is_for_silence) {
        names_add_all(&self->streams, &client->scout.missed);
        names_add_used(&self->streams, client);
        self->here.streams = self->streams.count - client->scout.missed_now;
    }

    /* The caller may be a thread of the program (conn/direct_read.c), which takes signals. */
    pthread_t thread;
    client->scout.is_searching = thread_start_masked(&thread, search_main, self) == 0;
    if (client->scout.is_searching) {
        client_ref(client);            /* in time: the thread needs the lock to end */
        (void) pthread_detach(thread); /* cannot fail for a new thread */
    } else {
        search_free(self); /* another search starts later */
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
        search_start(client, false);
    }
}

void scout_find_live(struct rg_client *client)
{
    if (!client->scout.is_searching) {
        search_start(client, true);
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
    uint64_t until_us = client_now_us() + ((uint64_t) ASK_MS_MAX + ASK_MS) * 1000;
    bool is_in_time = true;
    client_lock(client);
    while (client->scout.is_searching && is_in_time) {
        is_in_time = cond_wait_until(&client->first_over, &client->lock, until_us);
    }
    client_unlock(client);
}
