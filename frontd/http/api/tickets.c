/* tickets: a ticket stands for a token where a browser cannot send one. It is valid once, for 30 s,
 * at every frontd of the cluster. Those of other nodes ask the node that gave it.
 *
 * A ticket is NODE-RANDOM.TOKEN.NAMESPACE, with the token encrypted. The key is in RUN_DIR/tickets,
 * as the text "EXPIRY KEY" of a symbolic link: that is written in one call, and needs no room on
 * the disk. The link's name is the ticket's hash. Whoever removes the link has used the ticket,
 * which from then on tells nothing about the token. Must never store a token. */
#include "frontd/http/api/messaging.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <openssl/evp.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/access/users.h"
#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/base/hex.h"
#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/base/rand.h"
#include "common/base/str.h"
#include "common/run/side_files.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "common/wire/router.view.h"

#include "frontd/catalog/catalog.h"
#include "frontd/topics/neighbours/neighbours.h"

WEB_FILE(tickets_openapi, "frontd/http/api/tickets.json");

enum { VALID_MS = 30000, UNUSED_MAX = 1000, RANDOM_SIZE = 16, LINK_SIZE_MAX = 59 };
enum { ASKS_MAX = 1000, ASK_MS = 3000 };
/* An issuer's token can be long, and its ticket must fit into the head of a request. */
enum { TOKEN_BYTES_MAX = 15 << 10, TICKET_SIZE_MAX = 2 * TOKEN_BYTES_MAX + 512 };

struct tickets {
    struct loop *loop;
    struct buf dir;
    struct wheel_timer timer; /* runs while there may be tickets */
    /* by a token's hash: its tickets that were issued and not used here since the last sweep */
    struct hash64 *unused;
    unsigned asks; /* open requests to other nodes */
};

static uint32_t *unused_of(struct tickets *self, struct span token)
{
    uint64_t key = 0;
    uint8_t hash[TOKEN_HASH_SIZE];
    token_hash(token, hash);
    memcpy(&key, hash, sizeof(key));
    uint32_t *count = hash64_get(self->unused, key);
    if (count == NULL) {
        count = MEM_NEW(uint32_t);
        (void) hash64_put(self->unused, key, count);
    }
    return count;
}

static void unused_destroy(void *ud)
{
    struct tickets *self = ud;
    hash64_destroy_all(&self->unused);
}

/* Encrypt or decrypt a token. Each key is used once, so the counter can begin at 0. */
static void token_flip(uint8_t *token, size_t size, const uint8_t key[RANDOM_SIZE])
{
    static const uint8_t counter[RANDOM_SIZE] = {0};
    int written = 0;
    EVP_CIPHER_CTX *cipher = EVP_CIPHER_CTX_new();
    bool is_done =
        cipher != NULL && EVP_EncryptInit_ex(cipher, EVP_aes_128_ctr(), NULL, key, counter) == 1 &&
        (size == 0 || EVP_EncryptUpdate(cipher, token, &written, token, (int) size) == 1);
    INVARIANT(is_done && (size_t) written == size);
    EVP_CIPHER_CTX_free(cipher);
}

static const char *link_path(struct tickets *self, struct span ticket, struct buf *out)
{
    uint8_t hash[TOKEN_HASH_SIZE];
    token_hash(ticket, hash);
    buf_printf(out, "%s/", buf_text(&self->dir));
    hex_append(out, span_make(hash, sizeof(hash)));
    return buf_text(out);
}

/* Returns false if there is no such ticket, or its time is over. */
static bool link_read(int dir_fd, const char *name, uint8_t ret_key[RANDOM_SIZE])
{
    char text[LINK_SIZE_MAX];
    uint64_t expires_ms = 0;
    ssize_t size = readlinkat(dir_fd, name, text, sizeof(text));
    struct span rest = span_make(text, size > 0 ? (size_t) size : 0);
    uint64_t now = clock_real_us() / 1000;
    return str_to_u64(str_take(&rest, ' '), &expires_ms) == 0 && now < expires_ms &&
           expires_ms <= now + VALID_MS && /* else the clock was set back */
           hex_read(rest, ret_key, RANDOM_SIZE);
}

/* @thread that of side_files, like the next two. `text` ends with a NUL. */
static int link_make(const char *path, struct span text)
{
    LOCAL_BUF(dir);
    buf_append(&dir, span_make(path, (size_t) (strrchr(path, '/') - path)));
    (void) mkdir(buf_text(&dir), 0700); /* if it is missing, symlink fails */
    int result = symlink((const char *) text.data, path) == 0 ? 0 : errno;
    return result == 0 ? 0 : result == ENOSPC ? ERR_STORAGE_FULL : ERR_INTERNAL;
}

static int link_remove(const char *path, struct span nothing)
{
    (void) nothing;
    return unlink(path) == 0 ? 0 : ERR_NOT_FOUND;
}

/* Remove the expired tickets of all frontds. Returns ERR_AGAIN if others are left. */
static int links_expire(const char *path, struct span nothing)
{
    uint8_t key[RANDOM_SIZE];
    int result = 0;
    DIR *dir = opendir(path);
    (void) nothing;
    if (dir == NULL) {
        return 0;
    }
    for (const struct dirent *entry = readdir(dir); entry != NULL; entry = readdir(dir)) {
        if (link_read(dirfd(dir), entry->d_name, key)) {
            result = ERR_AGAIN;
        } else if (entry->d_name[0] != '.') {
            (void) unlinkat(dirfd(dir), entry->d_name, 0); /* another frontd may be faster */
        }
    }
    (void) closedir(dir);
    return result;
}

static int link_write(struct tickets *self, struct span ticket, const uint8_t key[RANDOM_SIZE])
{
    LOCAL_BUF(path);
    LOCAL_SECRET(text);
    buf_printf(&text, "%" PRIu64 " ", clock_real_us() / 1000 + VALID_MS);
    hex_append(&text, span_make(key, RANDOM_SIZE));
    buf_append_byte(&text, '\0');
    return side_files_run(link_make, link_path(self, ticket, &path), buf_span(&text));
}

static void sweep(struct wheel_timer *timer, void *ud)
{
    struct tickets *self = ud;
    unused_destroy(self);
    self->unused = hash64_new();
    if (side_files_run(links_expire, buf_text(&self->dir), (struct span){0}) != 0) {
        loop_timer_start(self->loop, timer, VALID_MS);
    }
}

static void issue(struct web_call *call)
{
    struct tickets *self = call->part;
    uint8_t random[2][RANDOM_SIZE];
    LOCAL_BUF(token);
    LOCAL_BUF(ticket);
    LOCAL_BUF(out);
    uint32_t *unused = unused_of(self, call->token);
    if (web_param(call, "ticket") != NULL) {
        web_fail(call, ERR_DENIED, "a ticket cannot be exchanged for another one");
        return;
    }
    if (call->token.size > TOKEN_BYTES_MAX) {
        web_fail(call, ERR_TOO_LARGE, "a token of more than 15 KiB gets no ticket");
        return;
    }
    if (*unused >= UNUSED_MAX) {
        web_fail(call, ERR_THROTTLED, "this token has too many unused tickets");
        return;
    }
    entropy_fill(random, sizeof(random));
    buf_append(&token, call->token);
    token_flip(token.data, token.size, random[0]);
    buf_printf(&ticket, "%" PRIu64 "-", call->frontd->node);
    hex_append(&ticket, span_make(random[1], RANDOM_SIZE));
    buf_append_byte(&ticket, '.');
    hex_append(&ticket, buf_span(&token));
    buf_append_byte(&ticket, '.');
    buf_append(&ticket, call->session->namespace_);
    int result = link_write(self, buf_span(&ticket), random[0]);
    if (result != 0) {
        web_fail(call, result, "the ticket cannot be written to run_dir");
    } else {
        ++*unused;
        buf_printf(&out, "{\"ticket\":\"%s\",\"expires_ms\":%d}\n", buf_text(&ticket), VALID_MS);
        web_respond(call, 200, WEB_JSON, buf_span(&out));
    }
    loop_timer_ensure(self->loop, &self->timer, VALID_MS);
}

/* Use up a ticket of this node, and append its token. Returns false if it is not valid. */
static bool use_up(struct tickets *self, struct span ticket, struct buf *token)
{
    uint8_t key[RANDOM_SIZE];
    LOCAL_BUF(path);
    if (!link_read(AT_FDCWD, link_path(self, ticket, &path), key) ||
        side_files_run(link_remove, buf_text(&path), (struct span){0}) != 0) {
        return false;
    }
    (void) str_take(&ticket, '.');
    struct span digits = str_take(&ticket, '.');
    /* cannot fail: the hash shows that a frontd has made this ticket */
    (void) hex_read(digits, buf_reserve(token, digits.size / 2 + 1), digits.size / 2);
    buf_advance(token, digits.size / 2);
    token_flip(token->data, token->size, key);
    uint32_t *unused = unused_of(self, buf_span(token));
    *unused -= *unused != 0;
    return true;
}

void api_tickets_on_ask(struct frontd *frontd, const struct bus_message *message)
{
    LOCAL_SECRET(token);
    LOCAL_SECRET(meta);
    /* Replies fail only if the other frontd is gone. */
    if (use_up(frontd->tickets, ticket_use_view(message->meta).ticket, &token)) {
        pb_append_bytes(&meta, TICKET_USE__TOKEN, buf_span(&token));
        bus_answer(frontd->bus, message->ticket, message->type, buf_span(&meta));
    } else {
        (void) bus_reply_error(frontd->bus, message->ticket, ERR_AUTH_FAILED, NULL);
    }
}

bool api_ticket_is_confined(const struct frontd *frontd, struct span token)
{
    const Railgun__UserToken *found = NULL;
    struct span id;
    if (token_id(token, &id) != 0) {
        return token.size != 0; /* an issuer's token, whose user is not known here; or no token */
    }
    const Railgun__User *user =
        users_find_token(catalog_users(frontd->catalog), id, clock_real_us(), &found);
    return user == NULL || (user_verbs(user) & ACCESS_OPERATE) == 0;
}

static void conclude(struct web_call *call, bool is_valid, struct span token)
{
    char *ticket = mem_strdup(web_param(call, "ticket")); /* web_redeemed moves the parameters */
    const char *wanted = web_param(call, "namespace");
    struct span namespace_ = span_of(ticket);
    (void) str_take(&namespace_, '.');
    (void) str_take(&namespace_, '.');
    if (!is_valid) {
        web_fail(call, ERR_AUTH_FAILED, "the ticket is wrong, used or expired");
    } else if (wanted != NULL && !span_is(namespace_, wanted) &&
               api_ticket_is_confined(call->frontd, token)) {
        web_fail(call, ERR_AUTH_FAILED, API_TICKET_IS_CONFINED);
    } else {
        web_redeemed(call, token, namespace_);
    }
    mem_free(ticket);
}

static void ask_done(struct request *request, enum bus_outcome outcome,
                     const struct bus_message *reply)
{
    struct web_call *call = request->ud;
    request->frontd->tickets->asks--;
    if (call == NULL) {
        return;
    }
    call->events = NULL;
    call->ud = NULL;
    if (outcome == BUS_OK) {
        conclude(call, reply->status == 0, ticket_use_view(reply->meta).token);
    } else {
        web_fail(call, ERR_NO_QUORUM, "the node that gave the ticket does not answer: get another");
    }
}

static void ask_abandoned(struct web_call *call)
{
    struct request *request = call->ud;
    request->ud = NULL;
}

/* The number of the first frontd of the other node that gave the ticket; -1: there is none. */
static int giver_of(struct frontd *frontd, struct span ticket)
{
    uint64_t node = 0;
    bool is_foreign = ticket.size <= TICKET_SIZE_MAX &&
                      str_to_u64(str_take(&ticket, '-'), &node) == 0 && node != frontd->node &&
                      node != 0 && node <= name_node(UINT32_MAX);
    return is_foreign ? numbers_find(&frontd->frontds, name_make((uint32_t) node, 0)) : -1;
}

static void redeem(void *part, struct web_call *call, struct span ticket)
{
    static const struct web_events events = {.on_end = ask_abandoned};
    struct tickets *self = part;
    struct frontd *frontd = call->frontd;
    LOCAL_SECRET(bytes);
    int giver = giver_of(frontd, ticket);
    if (giver < 0) {
        bool is_valid = use_up(self, ticket, &bytes);
        conclude(call, is_valid, buf_span(&bytes));
    } else if (self->asks == ASKS_MAX) {
        web_fail(call, ERR_THROTTLED, "too many tickets wait for other nodes");
    } else {
        struct request *request = frontd_request_new(frontd, ask_done);
        request->ud = call;
        call->ud = request;
        call->events = &events;
        self->asks++;
        pb_append_bytes(&bytes, TICKET_USE__TICKET, ticket);
        neighbours_ask(frontd->neighbours, (unsigned) giver, request, RAILGUN__BUS_TYPE__BUS_TICKET,
                       buf_span(&bytes), NULL, ASK_MS);
    }
}

static void *tickets_open(struct frontd *frontd)
{
    struct tickets *self = OWNER_NEW(frontd->owner, struct tickets);
    owner_buf(frontd->owner, &self->dir);
    frontd->tickets = self;
    self->loop = frontd->loop;
    buf_printf(&self->dir, "%s/tickets", frontd->settings->daemon.run_dir);
    owner_on_end(frontd->owner, unused_destroy, self);
    owner_timer(frontd->owner, &self->timer, sweep, self);
    sweep(&self->timer, self);
    return self;
}

static const struct web_route routes[] = {
    {"POST", "/v1/tickets", issue, NULL, 0},
    {0},
};

const struct web_part api_tickets = {routes, tickets_openapi, tickets_open, redeem};
