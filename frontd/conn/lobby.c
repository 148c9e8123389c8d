/* lobby: see the header. Owns the waiting sockets. Must never read from them, nor let the clients
 * of one address take anything from those of another. */
#include "frontd/conn/lobby.h"

#include "common/base/err.h"
#include "common/base/hash.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/run/descriptors.h"
#include "common/run/owner.h"

#include "frontd/conn/limits.h"

enum {
    LOOK_MS = 5,
    ADMISSIONS_PER_LOOK = 16,   /* of one line; few, because connected clients have to wait */
    UNREAD_BYTES_MAX = 8 << 10, /* no client sends more before the server has answered */
};

struct lobby {
    struct frontd *frontd;
    struct list lines;
    struct hash *line_by_address;
    uint64_t count;
    struct wheel_timer timer;
};

/* It may be empty until the next look. */
struct line {
    struct lobby *lobby;
    struct list link;
    struct limits_address address;
    struct list guests; /* oldest first */
    uint64_t count;
};

struct guest {
    struct line *line;
    struct list link;
    int fd;
    struct loop_fd *watch;
    union address address;
    lobby_leave_fn *on_leave;
    void *ud;
};

static struct span key_of(const struct limits_address *address)
{
    return span_make(address->bytes, sizeof(address->bytes));
}

/* The socket counts as readable only with this much input, or when the client has closed it. */
static bool set_readable_from(int fd, int bytes)
{
    return setsockopt(fd, SOL_SOCKET, SO_RCVLOWAT, &bytes, sizeof(bytes)) == 0;
}

static void guest_leave(struct guest *guest, int result)
{
    loop_fd_remove(&guest->watch);
    (void) set_readable_from(guest->fd, 1); /* if this fails, the login times out */
    list_remove(&guest->link);
    guest->line->count--;
    guest->line->lobby->count--;
    guest->on_leave(guest->ud, guest->fd, &guest->address, result);
    mem_free(guest);
}

/* The client has given up, or it fills the system's memory with input. */
static void guest_readable(void *ud, unsigned events)
{
    (void) events;
    guest_leave(ud, ERR_QUOTA);
}

static void line_admit(struct line *line)
{
    for (unsigned i = 0; i < ADMISSIONS_PER_LOOK && line->count != 0; i++) {
        int result = limits_enter(line->lobby->frontd->limits, &line->address);
        if (result == ERR_QUOTA) {
            return;
        }
        guest_leave(LIST_ENTRY(line->guests.next, struct guest, link), result);
    }
}

static void lobby_look(struct wheel_timer *timer, void *ud)
{
    struct lobby *self = ud;
    LIST_EACH (struct line, line, &self->lines, link) {
        line_admit(line);
        if (line->count == 0) {
            list_remove(&line->link);
            mem_free(hash_remove(self->line_by_address, key_of(&line->address)));
        }
    }
    if (!list_is_empty(&self->lines)) {
        loop_timer_start(self->frontd->loop, timer, LOOK_MS);
    }
}

static struct line *line_new(struct lobby *self, const struct limits_address *address)
{
    struct line *line = MEM_NEW(struct line);
    line->lobby = self;
    line->address = *address;
    list_init(&line->guests);
    list_push_back(&self->lines, &line->link);
    (void) hash_put(self->line_by_address, key_of(&line->address), line); /* the key is new */
    loop_timer_ensure(self->frontd->loop, &self->timer, LOOK_MS);
    return line;
}

void lobby_enter(struct lobby *self, int fd, const union address *address, lobby_leave_fn *on_leave,
                 void *ud)
{
    struct frontd *frontd = self->frontd;
    struct limits_address from = limits_address_of(&address->any);
    struct line *line = hash_get(self->line_by_address, key_of(&from));
    int result = line != NULL ? ERR_QUOTA : limits_enter(frontd->limits, &from);
    /* a loopback address has a limit for all its connections, so no login would make room */
    if (result != ERR_QUOTA || limits_address_is_loopback(&from)) {
        on_leave(ud, fd, address, result);
        return;
    }
    if (line == NULL) {
        line = line_new(self, &from);
    }
    struct guest *guest = MEM_NEW(struct guest);
    *guest =
        (struct guest){.line = line, .fd = fd, .address = *address, .on_leave = on_leave, .ud = ud};
    list_push_back(&line->guests, &guest->link);
    line->count++;
    self->count++;
    if (set_readable_from(fd, UNREAD_BYTES_MAX)) {
        guest->watch = loop_fd_add(frontd->loop, fd, LOOP_READ, guest_readable, guest);
    }
    if (guest->watch == NULL) {
        guest_leave(guest, ERR_QUOTA);
    } else if (self->count >
               min_u64(frontd->settings->connections_max, descriptors_for_clients() / 2)) {
        (void) lobby_shed(self); /* some wait */
    }
}

bool lobby_shed(struct lobby *self)
{
    struct line *longest = NULL;
    LIST_EACH (struct line, line, &self->lines, link) {
        longest = line->count > (longest != NULL ? longest->count : 0) ? line : longest;
    }
    if (longest != NULL) {
        guest_leave(LIST_ENTRY(longest->guests.previous, struct guest, link), ERR_QUOTA);
    }
    return longest != NULL;
}

void lobby_shed_all(struct lobby *self, const void *ud)
{
    LIST_EACH (struct line, line, &self->lines, link) {
        LIST_EACH (struct guest, guest, &line->guests, link) {
            if (guest->ud == ud) {
                guest_leave(guest, ERR_QUOTA);
            }
        }
    }
}

struct lobby *lobby_new(struct frontd *frontd, struct owner *owner)
{
    struct lobby *self = OWNER_NEW(owner, struct lobby);
    self->frontd = frontd;
    self->line_by_address = owner_hash(owner, mem_free);
    list_init(&self->lines);
    owner_timer(owner, &self->timer, lobby_look, self);
    return self;
}
