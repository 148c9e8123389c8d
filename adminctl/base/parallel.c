/* parallel: see the header. */
#include "adminctl/base/parallel.h"

#include <pthread.h>
#include <stdatomic.h>

enum { THREADS_MAX = 32 };

struct work {
    struct ctl *ctl;
    struct view_list items;
    parallel_fn *change;
    void *ud;
    atomic_size_t next; /* the first item that no thread has taken */
    atomic_int result;
};

static void *change_some(void *ud)
{
    struct work *self = ud;
    struct view_list rest = self->items;
    struct span bytes;
    for (size_t at = 0, taken = self->next++; self->result == 0 && view_next_bytes(&rest, &bytes);
         at++) {
        if (at == taken) {
            struct list_item_view item = list_item_view(bytes);
            int result = self->change(self->ctl, &item, self->ud);
            int none = 0;
            (void) atomic_compare_exchange_strong(&self->result, &none, result);
            taken = self->next++;
        }
    }
    return NULL;
}

int parallel_each(struct ctl *ctl, struct span list, parallel_fn *change, void *ud)
{
    struct work self = {ctl, list_ok_view(list).items, change, .ud = ud};
    pthread_t threads[THREADS_MAX];
    size_t count = 0;
    while (count < THREADS_MAX && count < self.items.count / 4 &&
           pthread_create(&threads[count], NULL, change_some, &self) == 0) {
        count++;
    }
    (void) change_some(&self);
    while (count != 0) {
        (void) pthread_join(threads[--count], NULL); /* cannot fail */
    }
    return self.result;
}
