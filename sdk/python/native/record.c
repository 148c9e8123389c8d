/* record: the types Record and Message. They own copies of their bytes. */
#include "sdk/python/native/native.h"

#include <structmember.h>

#include "client/consume/wakeup.h"
#include "common/wire/batch.h"

enum { DELAY_SECONDS_MAX = 7 * 24 * 3600 };

/* Strict order: the messages of a partition from `first` on come again. librailgun knows only
 * offsets, so an ack of an old one would cover new deliveries. */
static void messages_return(const struct record *first)
{
    struct list *taken = &first->source->taken;
    for (struct list *node = taken->previous; node != taken;) {
        struct record *each = LIST_ENTRY(node, struct record, of_taken);
        node = node->previous;
        if (each->partition != first->partition) {
            continue;
        }
        if (each->offset < first->offset) {
            break;
        }
        each->is_settled = each->is_returned = true;
        list_remove(&each->of_taken);
    }
}

/* Strict order: the highest position of its partition that is taken and not settled; 0: none. */
static uint64_t messages_last_open(const struct record *message)
{
    const struct list *taken = &message->source->taken;
    for (struct list *node = taken->previous; node != taken; node = node->previous) {
        const struct record *each = LIST_ENTRY(node, struct record, of_taken);
        if (!each->is_settled && each->partition == message->partition) {
            return each->position;
        }
    }
    return 0;
}

PyObject *record_new(const struct rg_record *record, struct rg_place place,
                     struct source_object *consumer)
{
    struct rg_header header;
    size_t cursor = 0;
    struct record *self =
        (struct record *) object_new(consumer != NULL ? message_type : record_type);
    if (self == NULL) {
        return NULL;
    }
    self->position = record->offset;
    self->partition = place.partition;
    self->offset = place.offset;
    self->ts_us = record->ts_us;
    self->epoch = record->epoch;
    struct batch_record extras = batch_extras(span_make(record->raw.data, record->raw.size));
    self->has_event_ms = extras.has_event_ms;
    self->event_ms = extras.event_ms;
    self->has_ttl_ms = extras.has_ttl_ms;
    self->ttl_ms = extras.ttl_ms;
    self->is_null = extras.is_null;
    self->replaces = extras.replaces;
    self->priority = extras.priority;
    self->attempt = record->attempt;
    self->failed = record->failed;
    self->source = (struct source_object *) Py_XNewRef((PyObject *) consumer);
    list_init(&self->of_taken);
    list_init(&self->of_jobs);
    struct rg_consumer *member = consumer != NULL ? source_consumer(consumer) : NULL;
    self->stamp = member != NULL ? consumer_stamp(member) : 0;
    if (member != NULL && consumer_is_cumulative(member)) {
        messages_return(self); /* the server has taken them back */
        list_push_back(&consumer->taken, &self->of_taken);
    }
    if ((self->payload = bytes_to(record->payload)) == NULL ||
        (self->key = bytes_to(record->key)) == NULL || (self->id = bytes_to(record->id)) == NULL ||
        (rg_record_header(record, &cursor, &header) &&
         (self->raw = bytes_to(record->raw)) == NULL)) {
        Py_CLEAR(self);
    }
    return (PyObject *) self;
}

static void job_end(struct record *self)
{
    if (list_is_linked(&self->of_jobs)) {
        list_remove(&self->of_jobs);
        rg_job_end(source_consumer_if_open(self->source));
    }
}

bool messages_end_jobs(struct source_object *consumer, const PyObject *taker)
{
    bool has_open = false;
    LIST_EACH (struct record, job, &consumer->jobs, of_jobs) {
        if (job->taker == (uintptr_t) taker) {
            has_open |= !job->is_settled;
            job_end(job);
        }
    }
    return has_open;
}

bool messages_have_job(struct source_object *consumer, const PyObject *taker)
{
    LIST_EACH (struct record, job, &consumer->jobs, of_jobs) {
        if (job->taker == (uintptr_t) taker) {
            return true;
        }
    }
    return false;
}

static void record_dealloc(PyObject *object)
{
    struct record *self = (struct record *) object;
    job_end(self);
    list_remove(&self->of_taken);
    Py_XDECREF(self->payload);
    Py_XDECREF(self->key);
    Py_XDECREF(self->id);
    Py_XDECREF(self->raw);
    Py_XDECREF((PyObject *) self->source);
    object_free(object);
}

static PyObject *record_repr(PyObject *object)
{
    const struct record *self = (struct record *) object;
    return PyUnicode_FromFormat("<railgun.%s offset=%llu key=%.60R payload=%.60R>",
                                self->source != NULL ? "Message" : "Record", self->offset,
                                self->key, self->payload);
}

static PyObject *record_text(PyObject *object, void *Py_UNUSED(closure))
{
    return PyUnicode_FromEncodedObject(((struct record *) object)->payload, "utf-8", "strict");
}

static PyObject *record_headers(PyObject *object, void *Py_UNUSED(closure))
{
    return headers_to(((struct record *) object)->raw, true);
}

static PyObject *record_timestamp(PyObject *object, void *Py_UNUSED(closure))
{
    return PyFloat_FromDouble((double) ((struct record *) object)->ts_us / 1e6);
}

static PyObject *record_event_ms(PyObject *object, void *Py_UNUSED(closure))
{
    const struct record *self = (struct record *) object;
    return self->has_event_ms ? PyLong_FromUnsignedLongLong(self->event_ms) : Py_NewRef(Py_None);
}

static PyObject *record_ttl_ms(PyObject *object, void *Py_UNUSED(closure))
{
    const struct record *self = (struct record *) object;
    return self->has_ttl_ms ? PyLong_FromUnsignedLongLong(self->ttl_ms) : Py_NewRef(Py_None);
}

bool message_is_stale(const struct record *self)
{
    return self->is_returned ||
           consumer_is_stale(source_consumer(self->source), self->position, self->stamp);
}

PyObject *message_settle(PyObject *object, const struct rg_nack *nack)
{
    struct record *self = (struct record *) object;
    if (self->is_settled) {
        Py_RETURN_NONE;
    }
    struct rg_consumer *consumer = source_consumer(self->source);
    if (consumer == NULL || consumer_is_stale(consumer, self->position, self->stamp)) {
        return consumer == NULL ? NULL : Py_NewRef(Py_None);
    }
    const struct rg_nack uncounted = {.uncounted = true};
    nack = self->is_returned ? &uncounted : nack; /* see keep_for_exit */
    /* name the later ones, in case the server ignores the first nack */
    int result = nack == NULL   ? rg_ack(consumer, self->position, self->position)
                 : nack->reject ? message_reject(self, nack, messages_last_open(self))
                                : consumer_nack_and_return(consumer, self->position, self->position,
                                                           nack, messages_last_open(self));
    self->is_settled = result == 0 || result == RG_ERR_BAD_CONFIG; /* that one was a nack */
    self->is_returned = self->is_settled && nack != NULL;
    if (self->is_returned) {
        messages_return(self);
    }
    return result == 0 ? Py_NewRef(Py_None) : fail(result);
}

static PyObject *message_ack(PyObject *object, PyObject *Py_UNUSED(nothing))
{
    return message_settle(object, NULL);
}

static PyObject *message_nack(PyObject *object, PyObject *arguments, PyObject *keywords)
{
    static char delay_[] = "delay", reason_[] = "reason", reject_[] = "reject", count_[] = "count";
    static char *names[] = {delay_, reason_, reject_, count_, NULL};
    struct rg_nack nack = {.delay_ms = RG_BACKOFF};
    PyObject *delay = Py_None;
    int reject = 0;
    int count = 1;
    if (!PyArg_ParseTupleAndKeywords(arguments, keywords, "|O$zpp:nack", names, &delay,
                                     &nack.reason, &reject, &count)) {
        return NULL;
    }
    if (delay != Py_None) {
        PyObject *number = PyObject_HasAttrString(delay, "total_seconds")
                               ? PyObject_CallMethod(delay, "total_seconds", NULL)
                               : Py_NewRef(delay);
        double seconds = number != NULL ? PyFloat_AsDouble(number) : -1;
        Py_XDECREF(number);
        if (!(seconds >= 0 && seconds <= DELAY_SECONDS_MAX)) {
            return PyErr_Occurred() ? NULL : fail_with(RG_ERR_USAGE, "delay: from 0 to 7 days", 0);
        }
        nack.delay_ms = (uint64_t) ceil(seconds * 1000);
    }
    nack.reject = reject;
    nack.uncounted = !count;
    return message_settle(object, &nack);
}

/* Returns NULL after an exception, such as that of a signal's handler. */
static PyObject *begin_work(void)
{
    static PyObject *function;
    if (function == NULL) {
        PyObject *failures = PyImport_ImportModule("railgun._failures");
        function = failures != NULL ? PyObject_GetAttrString(failures, "begin_work") : NULL;
        Py_XDECREF(failures);
        PyErr_Clear(); /* imports fail while the interpreter ends */
    }
    return function != NULL ? PyObject_CallNoArgs(function) : Py_NewRef(Py_None);
}

static PyObject *message_enter(PyObject *object, PyObject *Py_UNUSED(nothing))
{
    struct record *self = (struct record *) object;
    PyObject *taker = begin_work();
    if (taker == NULL) {
        return NULL;
    }
    self->taker = (uintptr_t) taker;
    Py_DECREF(taker);
    if (!list_is_linked(&self->of_jobs) && !self->is_settled) {
        list_push_back(&self->source->jobs, &self->of_jobs);
        rg_job_begin(source_consumer_if_open(self->source));
    }
    return Py_NewRef(object);
}

static PyObject *message_is_settled(PyObject *object, void *Py_UNUSED(closure))
{
    const struct record *self = (struct record *) object;
    return PyBool_FromLong(self->is_settled || self->is_syncing);
}

static PyObject *message_exit(PyObject *object, PyObject *arguments)
{
    PyObject *type = NULL;
    PyObject *error = NULL;
    PyObject *traceback = NULL;
    char reason[1024] = "";
    if (!PyArg_ParseTuple(arguments, "OOO", &type, &error, &traceback)) {
        return NULL;
    }
    struct record *self = (struct record *) object;
    job_end(self);
    if (type == Py_None) {
        return message_settle(object, NULL);
    }
    if (PyErr_GivenExceptionMatches(type, PyExc_SystemExit) ||
        PyErr_GivenExceptionMatches(type, PyExc_KeyboardInterrupt)) {
        self->is_returned |= !self->is_settled; /* but the group learns that later */
        PyObject *sources = PyImport_ImportModule("railgun._sources");
        Py_XDECREF(sources != NULL ? PyObject_CallMethod(sources, "keep_for_exit", "O", object)
                                   : NULL);
        Py_XDECREF(sources);
        PyErr_Clear(); /* the interpreter is ending */
        Py_RETURN_NONE;
    }
    PyObject *text = PyUnicode_FromFormat("%.200R", error);
    const char *utf8 = text != NULL ? PyUnicode_AsUTF8AndSize(text, NULL) : NULL;
    (void) snprintf(reason, sizeof(reason), "%s", utf8 != NULL ? utf8 : ""); /* fits */
    Py_XDECREF(text);
    PyErr_Clear();
    /* A cancelled task is not the fault of the message. */
    bool is_failure = PyErr_GivenExceptionMatches(type, PyExc_Exception);
    Py_XDECREF(message_settle(
        object,
        &(struct rg_nack){.delay_ms = RG_BACKOFF, .uncounted = !is_failure, .reason = reason}));
    PyErr_Clear(); /* the message comes again anyway, and the first error matters more */
    Py_RETURN_NONE;
}

#define MEMBER(name, type, text)                                                                   \
    {                                                                                              \
#name, type, offsetof(struct record, name), READONLY, text                                 \
    }

static PyMemberDef record_members[] = {
    MEMBER(offset, T_ULONGLONG, "Its position in the stream or partition, from 1."),
    MEMBER(partition, T_UINT, "If it was read by the name of a Kafka topic; otherwise 0."),
    MEMBER(payload, T_OBJECT_EX, "The data, as bytes."),
    MEMBER(key, T_OBJECT_EX, "Bytes; empty if it has none."),
    MEMBER(id, T_OBJECT_EX, "The message ID, as bytes; empty if it has none."),
    MEMBER(is_null, T_BOOL, "It has no payload, not even an empty one. In a table: a tombstone."),
    MEMBER(replaces, T_BOOL, "It has displaced all older records of its key."),
    MEMBER(priority, T_UINT, "From 0 to 255."),
    {0},
};
static PyGetSetDef record_properties[] = {
    {"text", record_text, NULL, "The payload, decoded as UTF-8.", NULL},
    {"headers", record_headers, NULL, "A list of (name, value). A name may repeat.", NULL},
    {"timestamp", record_timestamp, NULL, "When it was stored, in seconds since 1970.", NULL},
    {"ttl_ms", record_ttl_ms, NULL, "The time to live that it was given, or None.", NULL},
    {"event_ms", record_event_ms, NULL, "The publisher's time in ms since 1970, or None.", NULL},
    {0},
};
static PyType_Slot record_slots[] = {
    {Py_tp_dealloc, record_dealloc},
    {Py_tp_repr, record_repr},
    {Py_tp_members, record_members},
    {Py_tp_getset, record_properties},
    {0},
};
PyType_Spec record_spec = {"railgun.Record", sizeof(struct record), 0,
                           Py_TPFLAGS_BASETYPE | Py_TPFLAGS_DISALLOW_INSTANTIATION, record_slots};

static PyMemberDef message_members[] = {
    MEMBER(attempt, T_UINT, "The number of deliveries to the group so far, from 1."),
    MEMBER(failed, T_UINT, "How many of these deliveries failed."),
    MEMBER(epoch, T_ULONGLONG, "In an exclusive group, it rises with each new owner."),
    {0},
};
static PyMethodDef message_methods[] = {
    {"ack", message_ack, METH_NOARGS,
     "ack($self)\n--\n\nAcknowledge it in the background. See also Consumer.ack_sync."},
    {"nack", (PyCFunction) (void (*)(void)) message_nack, METH_VARARGS | METH_KEYWORDS,
     "nack($self, delay=None, *, reason=None, reject=False, count=True)\n--\n\n"
     "Give it back, to come again after `delay`: seconds, a timedelta, or None for the\n"
     "group's back-off.\n"
     "`reject` makes it a dead letter at once. With count=False, this is no failure."},
    {"__enter__", message_enter, METH_NOARGS, NULL},
    {"__exit__", message_exit, METH_VARARGS, "Acknowledge it, or nack it after an exception."},
    {0},
};
static PyGetSetDef message_properties[] = {{"_is_settled", message_is_settled, NULL, NULL, NULL},
                                           {0}};
static PyType_Slot message_slots[] = {
    {Py_tp_getset, message_properties},
    {Py_tp_dealloc, record_dealloc},
    {Py_tp_members, message_members},
    {Py_tp_methods, message_methods},
    {0},
};
PyType_Spec message_spec = {"railgun.Message", sizeof(struct record), 0,
                            Py_TPFLAGS_DISALLOW_INSTANTIATION, message_slots};
