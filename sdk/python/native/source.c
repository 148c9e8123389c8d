/* source: consumers, readers and subscriptions. Takes their messages one by one with the GIL held,
 * so that threads may share them. Must never keep messages: librailgun limits what waits. */
#include "sdk/python/native/native.h"

#include <structmember.h>

#include "client/consume/wakeup.h"
#include "common/base/minmax.h"

enum {
    EVENTS_MAX = 256,  /* more events replace the oldest ones */
    TOPIC_EVENT = 100, /* added to the type of a subscription's event */
    /* A full queue of a subscription would stop all answers to its client. So its credit stays
     * below the size of the queue, as far as the sizes of recent messages tell. */
    CREDIT_MIN = 8,
    CREDIT_MAX = 2048,
    CREDIT_BYTES = 8 << 20,
    /* The server queues nothing beyond the credit of a group's member, but drops it. So a member
     * has more credit than the server's queue would hold, whatever the sizes. */
    CREDIT_OF_MEMBER = 12288,
    CREDIT_STEP = 1024, /* it is renewed when so much, or half of it, is used */
};

struct event {
    struct list node;
    int type, code;
    unsigned long long first, last, count;
    char detail[256];
};

struct source {
    struct hub *hub;
    struct list of_link;
    char *stream;         /* of a consumer or a reader */
    pthread_rwlock_t use; /* slow calls read, closing writes */
    struct rg_consumer *consumer;
    struct rg_reader *reader;
    struct rg_subscription *subscription;
    _Atomic bool has_failed; /* closing with a message in hand counts as a crash, unless: */
    _Atomic bool is_excused; /* the program itself has asked for the drain */
    _Atomic bool has_ended;  /* RG_EVENT_CLOSED has come */
    /* guarded by the GIL: */
    bool is_closed, is_member, has_credit, is_draining;
    size_t credit, recent_size;
    /* guarded by the hub's lock: */
    struct flag flag; /* `take` may have something new */
    size_t calls;     /* open calls that use the consumer */
    struct list events;
    _Atomic size_t event_count;
};

/* --- callbacks --- */

static void source_wake(void *ud)
{
    struct source *self = ud;
    hub_lock(self->hub);
    flag_raise(self->hub, &self->flag);
    hub_unlock(self->hub);
}

static struct event *event_pop(struct source *self)
{
    struct list *node = list_pop_front(&self->events);
    self->event_count -= node != NULL;
    return node != NULL ? LIST_ENTRY(node, struct event, node) : NULL;
}

static void event_push(struct source *self, struct event event, const char *detail)
{
    (void) snprintf(event.detail, sizeof(event.detail), "%s", detail != NULL ? detail : "");
    struct event *copy = mem_copy(&event, sizeof(event));
    hub_lock(self->hub);
    list_push_back(&self->events, &copy->node);
    if (++self->event_count > EVENTS_MAX) {
        mem_free(event_pop(self));
    }
    flag_raise(self->hub, &self->flag);
    hub_unlock(self->hub);
}

static void on_group_event(void *ud, struct rg_consumer *Py_UNUSED(consumer),
                           const struct rg_event *event)
{
    uint64_t count = event->last != 0 ? event->last - event->first + 1 : 0;
    ((struct source *) ud)->has_ended |= event->type == RG_EVENT_CLOSED;
    event_push(ud,
               (struct event){{0}, event->type, event->code, event->first, event->last, count, ""},
               event->detail);
}

static void on_topic_event(void *ud, struct rg_subscription *Py_UNUSED(subscription),
                           const struct rg_es_event *event)
{
    int type = TOPIC_EVENT + (int) event->type;
    event_push(ud, (struct event){.type = type, .code = event->code, .count = event->count},
               event->detail);
}

/* --- closing --- */

/* Without the GIL. */
static void source_shut(struct source *self)
{
    hub_lock(self->hub);
    while (self->calls != 0) {
        (void) pthread_cond_wait(&self->hub->changed, &self->hub->lock);
    }
    hub_unlock(self->hub);
    (void) pthread_rwlock_wrlock(&self->use);
    if (self->has_failed && !self->is_excused && consumer_has_in_hand(self->consumer)) {
        consumer_count_close_as_loss(self->consumer);
    }
    rg_consumer_close(&self->consumer);
    rg_reader_close(&self->reader);
    rg_subscription_close(&self->subscription);
    (void) pthread_rwlock_unlock(&self->use);
}

static void source_free(struct source *self)
{
    while (self->event_count != 0) {
        mem_free(event_pop(self));
    }
    mem_free(self->stream);
    mem_free(self);
}

static void *source_end(void *ud)
{
    struct hub *hub = ((struct source *) ud)->hub;
    source_shut(ud);
    source_free(ud);
    hub_count_busy(hub, -1);
    return NULL;
}

void sources_wake(struct link *link)
{
    LIST_FOREACH (&link->sources, node) {
        source_wake(LIST_ENTRY(node, struct source, of_link));
    }
}

bool sources_have_in_hand(struct link *link)
{
    LIST_EACH (struct source, each, &link->sources, of_link) {
        if (consumer_has_in_hand(each->consumer)) {
            return true;
        }
    }
    return false;
}

void sources_close(struct link *link, bool has_crashed)
{
    LIST_FOREACH (&link->sources, node) {
        struct source *each = LIST_ENTRY(node, struct source, of_link);
        each->has_failed |= has_crashed;
        source_shut(each);
    }
}

void sources_free(struct link *link)
{
    struct list *node = NULL;
    while ((node = list_pop_front(&link->sources)) != NULL) {
        source_free(LIST_ENTRY(node, struct source, of_link));
    }
}

static void source_dealloc(PyObject *object)
{
    struct source_object *self = (struct source_object *) object;
    struct source *source = self->source;
    pthread_t thread;
    PyObject_ClearWeakRefs(object);
    if (self->link->process == forks && !self->link->is_closed) {
        list_remove(&source->of_link);
        hub_count_busy(source->hub, 1);
        /* leaving waits for the server, which the garbage collector must not do */
        if ((source->consumer != NULL || source->subscription != NULL) &&
            pthread_create(&thread, NULL, source_end, source) == 0) {
            (void) pthread_detach(thread); /* cannot fail */
        } else {
            (void) source_end(source);
        }
    }
    Py_DECREF(self->owner);
    Py_DECREF(self->link);
    object_free(object);
}

static PyObject *source_close(PyObject *object, PyObject *Py_UNUSED(nothing))
{
    struct source_object *self = (struct source_object *) object;
    if (self->link->process == forks && !self->link->is_closed) {
        self->source->is_closed = true;
        source_wake(self->source);
        (void) link_enter(self->link); /* cannot fail: it is open */
        source_shut(self->source);
        link_leave();
    }
    Py_RETURN_NONE;
}

/* --- opening --- */

/* On success, the caller must call source_opened. */
static struct source_object *source_opening(struct link *link, PyObject *owner)
{
    struct source_object *self =
        link_is_open(link) ? (struct source_object *) object_new(source_type) : NULL;
    if (self != NULL) {
        self->link = (struct link *) Py_NewRef((PyObject *) link);
        self->owner = Py_NewRef(owner);
        list_init(&self->taken);
        list_init(&self->jobs);
        self->source = MEM_NEW(struct source);
        self->source->hub = link->hub;
        (void) pthread_rwlock_init(&self->source->use, NULL); /* cannot fail */
        list_init(&self->source->events);
        list_push_back(&link->sources, &self->source->of_link);
        (void) link_enter(link); /* cannot fail: it is open */
    }
    return self;
}

static PyObject *source_opened(struct source_object *self, int result)
{
    link_leave();
    if (result < 0) {
        Py_DECREF(self);
        return fail(result);
    }
    return (PyObject *) self;
}

static PyObject *open_consumer(PyObject *Py_UNUSED(module), PyObject *arguments)
{
    static const struct field fields[] = {
        FIELD(rg_consume_options, consumer),
        FIELD(rg_consume_options, start.at),
        FIELD(rg_consume_options, start.value),
        FIELD(rg_consume_options, on_gap),
        FIELD(rg_consume_options, prefetch_messages),
        FIELD(rg_consume_options, prefetch_bytes),
        FIELD(rg_consume_options, mode),
        FIELD(rg_consume_options, priority),
        FIELD(rg_consume_options, ephemeral),
        {0},
    };
    struct rg_consume_options options = {.on_event = on_group_event};
    struct source_object *self = NULL;
    struct link *link = NULL;
    PyObject *owner, *given;
    const char *stream, *group, *filter;
    unsigned flags = 0;
    unsigned work_ms = 0;
    const uint8_t *stream_id = NULL;
    if (!PyArg_ParseTuple(arguments, "O!OszzIIO!O&", link_type, &link, &owner, &stream, &group,
                          &filter, &flags, &work_ms, &PyDict_Type, &given, stream_id_from,
                          &stream_id) ||
        !fields_from(given, fields, &options) || (self = source_opening(link, owner)) == NULL) {
        return NULL;
    }
    options.ud = self->source;
    self->source->stream = mem_strdup(stream);
    int result = rg_consume_pinned(link->client, stream, stream_id, group, &options, filter, flags,
                                   &self->source->consumer);
    if (result == 0 && work_ms != 0) {
        result = rg_consumer_limit_work(self->source->consumer, work_ms);
    }
    consumer_set_wakeup(self->source->consumer, source_wake, self->source);
    return source_opened(self, result);
}

static PyObject *open_reader(PyObject *Py_UNUSED(module), PyObject *arguments)
{
    static const struct field fields[] = {
        {"start.at", offsetof(struct rg_start, at), sizeof(enum rg_start_at), FIELD_NUMBER},
        {"start.value", offsetof(struct rg_start, value), sizeof(uint64_t), FIELD_NUMBER},
        {0},
    };
    struct rg_read_options options = {0};
    struct rg_start start = {0};
    struct source_object *self = NULL;
    struct link *link = NULL;
    PyObject *owner, *given, *key;
    const char *stream = NULL;
    int last_per_key = 0;
    const uint8_t *stream_id = NULL;
    if (!PyArg_ParseTuple(arguments, "O!OszOpO!O&", link_type, &link, &owner, &stream,
                          &options.filter, &key, &last_per_key, &PyDict_Type, &given,
                          stream_id_from, &stream_id) ||
        !key_from(key, &options.key) || !fields_from(given, fields, &start) ||
        (self = source_opening(link, owner)) == NULL) {
        return NULL;
    }
    options.last_per_key = last_per_key;
    self->source->stream = mem_strdup(stream);
    int result = rg_reader_open_pinned(link->client, stream, stream_id, start, &options,
                                       &self->source->reader);
    if (result == 0) {
        reader_set_wakeup(self->source->reader, source_wake, self->source);
    }
    return source_opened(self, result);
}

static PyObject *open_subscription(PyObject *Py_UNUSED(module), PyObject *arguments)
{
    static const struct field fields[] = {
        FIELD(rg_subscribe_options, exchange),
        FIELD(rg_subscribe_options, group),
        FIELD(rg_subscribe_options, name),
        FIELD(rg_subscribe_options, policy),
        FIELD(rg_subscribe_options, max_messages),
        FIELD(rg_subscribe_options, sticky_by_key),
        {0},
    };
    struct rg_subscribe_options options = {.on_event = on_topic_event};
    struct source_object *self = NULL;
    struct link *link = NULL;
    struct keep keep = {0};
    PyObject *owner, *matchers, *given;
    if (!PyArg_ParseTuple(arguments, "O!OO!O!", link_type, &link, &owner, &PyTuple_Type, &matchers,
                          &PyDict_Type, &given)) {
        return NULL;
    }
    bool is_valid = fields_from(given, fields, &options);
    options.matcher_count = (size_t) PyTuple_Size(matchers);
    const char **texts = keep_array(&keep, options.matcher_count, sizeof(*texts));
    options.matchers = texts;
    for (Py_ssize_t i = 0; is_valid && i < PyTuple_Size(matchers); i++) {
        is_valid = (texts[i] = text_from(PyTuple_GetItem(matchers, i), "a matcher")) != NULL;
    }
    PyObject *opened = NULL;
    if (is_valid && (self = source_opening(link, owner)) != NULL) {
        options.ud = self->source;
        self->source->is_member = options.group != NULL && options.group[0] != '\0';
        self->source->credit = self->source->is_member ? CREDIT_OF_MEMBER : CREDIT_MIN;
        self->source->has_credit =
            ((unsigned) options.policy & ~(unsigned) (RG_NO_ECHO | RG_PREFER_NEAR)) != RG_WAIT;
        options.credit_messages = self->source->has_credit ? self->source->credit : 0;
        options.pull_messages = 2 * CREDIT_OF_MEMBER;
        int result = rg_subscribe(link->client, &options, &self->source->subscription);
        if (result == 0) {
            subscription_set_wakeup(self->source->subscription, source_wake, self->source);
        }
        opened = source_opened(self, result);
    }
    keep_release(&keep);
    return opened;
}

/* --- taking --- */

static bool source_is_open(const struct source_object *self)
{
    return link_is_open(self->link) &&
           (!self->source->is_closed ||
            fail_with(RG_ERR_CLOSED, "the consumer, reader or subscription is closed", 0));
}

struct rg_consumer *source_consumer(const struct source_object *self)
{
    if (source_is_open(self) && self->source->consumer == NULL) {
        PyErr_SetString(PyExc_TypeError, "not a consumer");
    }
    return PyErr_Occurred() ? NULL : self->source->consumer;
}

struct rg_consumer *source_consumer_if_open(const struct source_object *self)
{
    bool is_open =
        self->link->process == forks && !self->link->is_closed && !self->source->is_closed;
    return is_open ? self->source->consumer : NULL;
}

static void credit_renew(struct source *self, size_t size)
{
    size_t faded = self->recent_size - self->recent_size / CREDIT_MAX;
    self->recent_size = max_u64(size, faded);
    self->credit -= self->credit != 0;
    size_t wanted = CREDIT_BYTES / (self->recent_size + 1);
    wanted = wanted < CREDIT_MIN ? CREDIT_MIN : wanted > CREDIT_MAX ? CREDIT_MAX : wanted;
    wanted = self->is_member ? CREDIT_OF_MEMBER : wanted;
    if (self->credit <= wanted / 2 || self->credit + CREDIT_STEP <= wanted) {
        /* fails only if the subscription is closed */
        (void) rg_subscription_grant(self->subscription, wanted - self->credit);
        self->credit = wanted;
    }
}

static PyObject *source_next(struct source_object *self)
{
    struct source *source = self->source;
    struct rg_record record;
    struct rg_es_delivery delivery;
    if (source->subscription != NULL && source->is_draining) {
        Py_RETURN_NONE;
    }
    int result = source->consumer != NULL ? rg_consumer_next(source->consumer, 0, &record)
                 : source->reader != NULL
                     ? rg_reader_next(source->reader, 0, &record)
                     : rg_subscription_next(source->subscription, 0, &delivery);
    if (source->has_credit && result == 0) {
        credit_renew(source, delivery.raw.size);
    }
    if (result < 0) {
        return result == RG_ERR_AGAIN ? Py_NewRef(Py_None) : fail(result);
    }
    if (source->consumer != NULL || source->reader != NULL) {
        return record_new(&record, rg_place_of(self->link->client, source->stream, record.offset),
                          source->consumer != NULL ? self : NULL);
    }
    uint32_t left_ms = rg_time_left_ms(source->subscription, &delivery);
    PyObject *parts = delivery_to(&delivery);
    if (left_ms == UINT32_MAX) {
        return Py_BuildValue("NO", parts, Py_None);
    }
    return Py_BuildValue("Nd", parts, left_ms / 1e3);
}

static PyObject *source_take(PyObject *object, PyObject *Py_UNUSED(nothing))
{
    struct source_object *self = (struct source_object *) object;
    struct source *source = self->source;
    if (!source_is_open(self)) {
        return NULL;
    }
    PyObject *item = source->event_count == 0 ? source_next(self) : Py_NewRef(Py_None);
    if (item != Py_None) {
        return item;
    }
    /* Lower the flag and look again, so that nothing can come unnoticed. */
    hub_lock(source->hub);
    bool has_events = source->event_count != 0;
    source->flag.is_raised = has_events || source->is_draining; /* all loops must end */
    hub_unlock(source->hub);
    if (has_events) {
        return item;
    }
    Py_DECREF(item);
    item = source_next(self);
    if (item != Py_None) {
        source_wake(source); /* there may be more for other threads */
    }
    return item;
}

static PyObject *source_take_event(PyObject *object, PyObject *Py_UNUSED(nothing))
{
    struct source_object *self = (struct source_object *) object;
    if (!link_is_ours(self->link)) {
        return NULL;
    }
    hub_lock(self->source->hub);
    struct event *event = event_pop(self->source);
    hub_unlock(self->source->hub);
    PyObject *result = event == NULL
                           ? Py_NewRef(Py_None)
                           : Py_BuildValue("iiKKKN", event->type, -event->code, event->first,
                                           event->last, event->count, text_to(event->detail));
    mem_free(event);
    return result;
}

static PyObject *source_wait(PyObject *object, PyObject *seconds)
{
    struct source_object *self = (struct source_object *) object;
    return flag_wait(self->link, &self->source->flag, seconds);
}

static PyObject *source_watch(PyObject *object, PyObject *Py_UNUSED(nothing))
{
    struct source_object *self = (struct source_object *) object;
    return flag_watch(self->link, &self->source->flag);
}

/* --- only for readers, or only for consumers --- */

static PyObject *source_position(PyObject *object, PyObject *Py_UNUSED(nothing))
{
    struct source_object *self = (struct source_object *) object;
    if (!source_is_open(self)) {
        return NULL;
    }
    return Py_BuildValue("KK", (unsigned long long) rg_reader_offset(self->source->reader),
                         (unsigned long long) rg_reader_end(self->source->reader));
}

static PyObject *source_caught_up(PyObject *object, PyObject *Py_UNUSED(nothing))
{
    struct source_object *self = (struct source_object *) object;
    return source_is_open(self) ? PyBool_FromLong(rg_reader_caught_up(self->source->reader)) : NULL;
}

static PyObject *source_stream_id(PyObject *object, PyObject *Py_UNUSED(nothing))
{
    struct source_object *self = (struct source_object *) object;
    if (!source_is_open(self)) {
        return NULL;
    }
    const uint8_t *id = self->source->consumer != NULL
                            ? rg_consumer_stream_id(self->source->consumer)
                            : rg_reader_stream_id(self->source->reader);
    return id != NULL ? bytes_to((struct rg_bytes){id, STREAM_ID_BYTES}) : Py_NewRef(Py_None);
}

static PyObject *source_group(PyObject *object, PyObject *Py_UNUSED(nothing))
{
    const struct rg_consumer *consumer = source_consumer((struct source_object *) object);
    return consumer != NULL ? text_to(rg_consumer_group(consumer)) : NULL;
}

static PyObject *source_drain(PyObject *object, PyObject *is_asked)
{
    struct source_object *self = (struct source_object *) object;
    struct rg_record record;
    if (source_consumer_if_open(self) != NULL) {
        self->source->is_excused |= is_asked == Py_True;
        /* Neither can fail in a way that matters. The second gives back the current delivery. */
        (void) rg_consumer_drain(self->source->consumer, 0);
        (void) rg_consumer_next(self->source->consumer, 0, &record);
    }
    if (self->link->process == forks) {
        self->source->is_draining = true;
        source_wake(self->source);
    }
    Py_RETURN_NONE;
}

static PyObject *source_is_strict(PyObject *object, PyObject *Py_UNUSED(nothing))
{
    const struct rg_consumer *consumer = source_consumer_if_open((struct source_object *) object);
    return PyBool_FromLong(consumer != NULL && consumer_is_strict(consumer));
}

static PyObject *source_has_in_hand(PyObject *object, PyObject *Py_UNUSED(nothing))
{
    return PyBool_FromLong(
        consumer_has_in_hand(source_consumer_if_open((struct source_object *) object)));
}

static PyObject *source_has_jobs(PyObject *object, PyObject *Py_UNUSED(nothing))
{
    return PyBool_FromLong(!list_is_empty(&((struct source_object *) object)->jobs));
}

static PyObject *source_end_jobs(PyObject *object, PyObject *taker)
{
    return PyBool_FromLong(messages_end_jobs((struct source_object *) object, taker));
}

static PyObject *source_has_job_of(PyObject *object, PyObject *taker)
{
    return PyBool_FromLong(messages_have_job((struct source_object *) object, taker));
}

static PyObject *source_expects(PyObject *object, PyObject *Py_UNUSED(nothing))
{
    struct rg_consumer *consumer = source_consumer_if_open((struct source_object *) object);
    return PyFloat_FromDouble(consumer != NULL ? (double) consumer_expects_us(consumer) / 1e6 : 0);
}

static PyObject *source_has_ended(PyObject *object, PyObject *Py_UNUSED(nothing))
{
    const struct source_object *self = (struct source_object *) object;
    return PyBool_FromLong(source_consumer_if_open(self) == NULL || self->source->has_ended);
}

static PyObject *source_drain_left(PyObject *object, PyObject *Py_UNUSED(nothing))
{
    struct rg_consumer *consumer = source_consumer_if_open((struct source_object *) object);
    return PyFloat_FromDouble((double) consumer_drain_left_us(consumer) / 1e6);
}

static PyObject *source_set_failed(PyObject *object, PyObject *value)
{
    ((struct source_object *) object)->source->has_failed = value == Py_True;
    Py_RETURN_NONE;
}

/* Returns a receipt for a call that uses the consumer. Closing the consumer waits for the call. */
static struct receipt *receipt_of_consumer(const struct source_object *self)
{
    struct receipt *receipt = receipt_of_call(self->link, "", NULL);
    if (receipt == NULL) {
        return NULL;
    }
    if (source_consumer(self) == NULL) { /* logging a loss lets other threads run */
        Py_XDECREF(receipt_started(receipt, RG_ERR_AGAIN));
        return NULL;
    }
    hub_lock(self->link->hub);
    receipt->outcome->calls = &self->source->calls;
    self->source->calls++;
    hub_unlock(self->link->hub);
    return receipt;
}

static PyObject *ack_sync(PyObject *Py_UNUSED(module), PyObject *arguments)
{
    struct record *message = NULL;
    if (!PyArg_ParseTuple(arguments, "O!", message_type, &message) ||
        !source_is_open(message->source)) {
        return NULL;
    }
    if (message->is_returned) {
        return fail_with(RG_ERR_STALE_DELIVERY, "it was given back or taken back", 0);
    }
    struct receipt *receipt = receipt_of_consumer(message->source);
    if (receipt == NULL) {
        return NULL;
    }
    /* librailgun says why a stale one is refused, if it gets an offset that it never had */
    uint64_t offset = message_is_stale(message) ? UINT64_MAX - 1 : message->position;
    int result =
        ack_sync_begin(message->source->source->consumer, offset, receipt_on_answer(receipt));
    if (result == 0) {
        message->is_syncing = true;
        receipt->syncing = (struct record *) Py_NewRef((PyObject *) message);
    }
    return receipt_started(receipt, result);
}

int message_reject(struct record *self, const struct rg_nack *nack, uint64_t last_open)
{
    struct source *source = self->source->source;
    self->is_settled = true;
    (void) link_enter(self->source->link); /* cannot fail: it is open */
    (void) pthread_rwlock_rdlock(&source->use);
    int result = source->consumer != NULL
                     ? consumer_nack_and_return(source->consumer, self->position, self->position,
                                                nack, last_open)
                     : RG_ERR_CLOSED;
    (void) pthread_rwlock_unlock(&source->use);
    link_leave();
    return result;
}

static PyObject *pull(PyObject *Py_UNUSED(module), PyObject *arguments)
{
    struct source_object *self = NULL;
    unsigned count = 0;
    unsigned wait_ms = 0;
    struct receipt *receipt = NULL;
    if (!PyArg_ParseTuple(arguments, "O!II", source_type, &self, &count, &wait_ms) ||
        !source_is_open(self) || (receipt = receipt_of_consumer(self)) == NULL) {
        return NULL;
    }
    return receipt_started(
        receipt, pull_begin(self->source->consumer, count, wait_ms, receipt_on_answer(receipt)));
}

PyMethodDef source_functions[] = {
    {"open_consumer", open_consumer, METH_VARARGS, NULL},
    {"open_reader", open_reader, METH_VARARGS, NULL},
    {"open_subscription", open_subscription, METH_VARARGS, NULL},
    {"ack_sync", ack_sync, METH_VARARGS, NULL},
    {"pull", pull, METH_VARARGS, NULL},
    {0},
};

static PyMethodDef methods[] = {
    {"take", source_take, METH_NOARGS, NULL},
    {"take_event", source_take_event, METH_NOARGS, NULL},
    {"wait", source_wait, METH_O, NULL},
    {"watch", source_watch, METH_NOARGS, NULL},
    {"position", source_position, METH_NOARGS, NULL},
    {"caught_up", source_caught_up, METH_NOARGS, NULL},
    {"stream_id", source_stream_id, METH_NOARGS, NULL},
    {"group", source_group, METH_NOARGS, NULL},
    {"drain", source_drain, METH_O, NULL},
    {"is_strict", source_is_strict, METH_NOARGS, NULL},
    {"has_in_hand", source_has_in_hand, METH_NOARGS, NULL},
    {"has_jobs", source_has_jobs, METH_NOARGS, NULL},
    {"end_jobs", source_end_jobs, METH_O, NULL},
    {"has_job_of", source_has_job_of, METH_O, NULL},
    {"expects", source_expects, METH_NOARGS, NULL},
    {"has_ended", source_has_ended, METH_NOARGS, NULL},
    {"drain_left", source_drain_left, METH_NOARGS, NULL},
    {"set_failed", source_set_failed, METH_O, NULL},
    {"close", source_close, METH_NOARGS, NULL},
    {0},
};
static PyMemberDef members[] = {
    {"__weaklistoffset__", T_PYSSIZET, offsetof(struct source_object, weak_references), READONLY,
     NULL},
    {0},
};
static PyType_Slot slots[] = {
    {Py_tp_dealloc, source_dealloc}, {Py_tp_methods, methods}, {Py_tp_members, members}, {0}};
PyType_Spec source_spec = {"railgun._native.Source", sizeof(struct source_object), 0,
                           Py_TPFLAGS_DISALLOW_INSTANTIATION, slots};
