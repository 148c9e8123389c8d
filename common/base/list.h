/* list: an intrusive doubly linked list. The links are part of the member; the list owns
 * nothing. */
#ifndef COMMON_BASE_LIST_H
#define COMMON_BASE_LIST_H

#include <stdbool.h>
#include <stddef.h>

struct list {
    struct list *previous;
    struct list *next;
};

/* The struct of which `node` is a member. */
#define LIST_ENTRY(node, type, member) ((type *) (void *) ((char *) (node) -offsetof(type, member)))

static inline void list_init(struct list *self)
{
    self->previous = self;
    self->next = self;
}

static inline bool list_is_empty(const struct list *self)
{
    return self->next == self;
}

/* Is this node in some list? Only for nodes that were list_init'ed. */
static inline bool list_is_linked(const struct list *node)
{
    return node->next != node;
}

static inline void list_insert_before(struct list *position, struct list *node)
{
    node->previous = position->previous;
    node->next = position;
    position->previous->next = node;
    position->previous = node;
}

static inline void list_push_back(struct list *self, struct list *node)
{
    list_insert_before(self, node);
}

static inline void list_push_front(struct list *self, struct list *node)
{
    list_insert_before(self->next, node);
}

/* Unlink the node and initialise it again, so that a second list_remove has no effect. */
static inline void list_remove(struct list *node)
{
    node->previous->next = node->next;
    node->next->previous = node->previous;
    list_init(node);
}

/* Append a node that may be in this or another list. */
static inline void list_move_back(struct list *self, struct list *node)
{
    list_remove(node);
    list_push_back(self, node);
}

/* Append a node, unless it is in some list. */
static inline void list_push_once(struct list *self, struct list *node)
{
    if (!list_is_linked(node)) {
        list_push_back(self, node);
    }
}

/* The first node, unlinked; NULL if empty. */
static inline struct list *list_pop_front(struct list *self)
{
    struct list *node = self->next;
    if (node == self) {
        return NULL;
    }
    list_remove(node);
    return node;
}

/* Append all nodes of `from`. */
static inline void list_move_all(struct list *self, struct list *from)
{
    while (!list_is_empty(from)) {
        list_move_back(self, from->next);
    }
}

/* Move all nodes of `from` to the empty list `to`. */
static inline void list_take_all(struct list *to, struct list *from)
{
    list_init(to);
    if (!list_is_empty(from)) {
        *to = *from;
        to->next->previous = to;
        to->previous->next = to;
        list_init(from);
    }
}

/* Visit all nodes. The body of the loop may remove only the current node. */
#define LIST_FOREACH(self, node)                                                                   \
    for (struct list *node = (self)->next, *node##_next = node->next; node != (self);              \
         node = node##_next, node##_next = node->next)

/* For the macros below: the struct that has `node` at `offset`, or NULL if `node` is `end`. */
static inline void *list_struct_of(struct list *node, const struct list *end, size_t offset)
{
    return node != end ? (char *) node - offset : NULL;
}

/* The first struct of a list; NULL if the list is empty. LIST_POP also unlinks it. */
#define LIST_PEEK(self, type, member)                                                              \
    ((type *) list_struct_of((self)->next, (self), offsetof(type, member)))
#define LIST_POP(self, type, member)                                                               \
    ((type *) list_struct_of(list_pop_front(self), NULL, offsetof(type, member)))

/* Visit all structs of a list. The body of the loop may remove only the current one.
 *
 *     LIST_EACH (struct lane, lane, &self->idle, of_state) {
 */
#define LIST_EACH(type, item, self, member)                                                        \
    for (type *item = LIST_PEEK(self, type, member), *item##_next = NULL;                          \
         item != NULL &&                                                                           \
         (item##_next = list_struct_of(item->member.next, (self), offsetof(type, member)), true);  \
         item = item##_next)

/* Unlink and visit the first struct, until the list is empty. The body may change the list. */
#define LIST_POP_EACH(type, item, self, member)                                                    \
    for (type * item; (item = LIST_POP(self, type, member)) != NULL;)

#endif
