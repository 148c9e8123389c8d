/* request: allocates requests. Keeps unused ones, so that publishing does not allocate. */
#include "frontd/base/request.h"

#include "common/base/invariant.h"
#include "common/base/mem.h"

enum { REQUESTS_SPARE_MAX = 16384, SPARE_META_BYTES_MAX = 256 };

struct request_pool {
    struct list spare; /* list of struct request, linked by of_queue */
    size_t spare_count;
};

struct request_pool *request_pool_new(void)
{
    struct request_pool *self = MEM_NEW(struct request_pool);
    list_init(&self->spare);
    return self;
}

void request_pool_destroy(struct request_pool **self)
{
    if (*self != NULL) {
        LIST_POP_EACH (struct request, request, &(*self)->spare, of_queue) {
            buf_release(&request->meta);
            mem_free(request);
        }
        MEM_FREE(*self);
    }
}

struct request *request_take(struct request_pool *self)
{
    struct request *request = LIST_POP(&self->spare, struct request, of_queue);
    if (request != NULL) {
        self->spare_count--;
        *request = (struct request){.meta = request->meta};
    } else {
        request = MEM_NEW(struct request);
    }
    list_init(&request->of_session);
    list_init(&request->of_queue);
    list_init(&request->repeat.of_line);
    return request;
}

void request_give(struct request_pool *self, struct request *request)
{
    INVARIANT(!list_is_linked(&request->of_session));
    INVARIANT(!list_is_linked(&request->of_queue));
    INVARIANT(!list_is_linked(&request->repeat.of_line));

    buf_release(&request->keep);
    slice_release(&request->body);
    buf_reset(&request->meta);
    if (self->spare_count == REQUESTS_SPARE_MAX || request->meta.capacity > SPARE_META_BYTES_MAX) {
        buf_release(&request->meta);
    }
    if (self->spare_count == REQUESTS_SPARE_MAX) {
        mem_free(request);
        return;
    }
    list_push_front(&self->spare, &request->of_queue);
    self->spare_count++;
}
