/* open_requests: see the header. Must never keep an entry whose count is zero. */
#include "frontd/topics/switch/open_requests.h"

#include "common/base/hash.h"
#include "common/base/invariant.h"

struct open_requests {
    struct loop *loop;
    struct hash64 *by_member;
};

struct responder {
    struct open_requests *of;
    uint64_t member;
    uint64_t since_ms;
    uint32_t count;
    struct wheel_timer expired; /* while it runs, it is one of `count` */
};

static void responder_free(void *ud)
{
    struct responder *self = ud;
    wheel_cancel(loop_wheel(self->of->loop), &self->expired);
    mem_free(self);
}

static void expired_fire(struct wheel_timer *timer, void *ud)
{
    const struct responder *self = ud;
    (void) timer;
    open_requests_remove(self->of, self->member);
}

struct open_requests *open_requests_new(struct owner *owner, struct loop *loop)
{
    struct open_requests *self = OWNER_NEW(owner, struct open_requests);
    self->loop = loop;
    self->by_member = owner_hash64(owner, responder_free);
    return self;
}

void open_requests_add(struct open_requests *self, uint64_t member)
{
    struct responder *responder = hash64_get(self->by_member, member);
    if (responder == NULL) {
        responder = MEM_NEW(struct responder);
        responder->of = self;
        responder->member = member;
        responder->since_ms = loop_now_ms(self->loop);
        wheel_timer_init(&responder->expired, expired_fire, responder);
        (void) hash64_put(self->by_member, member, responder); /* the key was not in the table */
    }
    responder->count++;
}

void open_requests_remove(struct open_requests *self, uint64_t member)
{
    struct responder *responder = hash64_get(self->by_member, member);
    INVARIANT(responder != NULL);
    if (--responder->count == 0) {
        responder_free(hash64_remove(self->by_member, member));
    }
}

void open_requests_expired(struct open_requests *self, uint64_t member)
{
    struct responder *responder = hash64_get(self->by_member, member);
    INVARIANT(responder != NULL);
    responder->count += wheel_timer_is_running(&responder->expired) ? 0 : 1;
    loop_timer_start(self->loop, &responder->expired, OPEN_REQUESTS_EXPIRED_MS);
}

uint32_t open_requests_count(const struct open_requests *self, uint64_t member)
{
    const struct responder *responder = hash64_get(self->by_member, member);
    return responder != NULL ? responder->count : 0;
}

uint64_t open_requests_busy_ms(const struct open_requests *self, uint64_t member)
{
    const struct responder *responder = hash64_get(self->by_member, member);
    return responder != NULL ? loop_now_ms(self->loop) - responder->since_ms : 0;
}
