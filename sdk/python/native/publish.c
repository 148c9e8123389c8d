/* publish: starts publishes, commits, requests and replies. A function returns None if there is no
 * room yet. */
#include "sdk/python/native/native.h"

#include "client/base/client.h"
#include "client/publish/publish.h"
#include "common/base/causes.h"

/* --- callbacks --- */

static void publish_end(struct outcome *self, int result, uint64_t offset, bool is_duplicate)
{
    char cause[CLIENT_DETAIL_SIZE + sizeof(self->stream) + 16];
    cause[0] = '\0';
    if (result < 0) {
        (void) snprintf(cause, sizeof(cause), "stream '%s': %s", self->stream, rg_last_error(NULL));
    }
    outcome_end_stored(self, result, offset, is_duplicate, cause);
}

static void on_published(void *ud, int result, uint64_t offset)
{
    publish_end(ud, result, offset, publish_was_duplicate());
}

static void on_batch_published(void *ud, int result, const struct rg_published *published)
{
    publish_end(ud, result, result == 0 ? published->base_offset : 0,
                result == 0 && published->count == 0);
}

static void on_expected(void *ud, int result, const struct rg_published *published,
                        uint64_t Py_UNUSED(last_offset))
{
    struct outcome *self = ud;
    self->failed_at = published->next_offset;
    outcome_end_stored(self, result, published->base_offset, published->count == 0,
                       rg_last_error(NULL));
}

static void on_committed(void *ud, int result)
{
    outcome_end(ud, result, 0, rg_last_error(NULL));
}

static void on_reply(void *ud, int result, bool more, const struct rg_es_delivery *delivery)
{
    struct outcome *self = ud;
    if (delivery != NULL) { /* nobody else uses the replies before the flag is raised */
        struct reply *reply = mem_new(sizeof(*reply) + delivery->raw.size);
        const char *from = delivery->raw.data;
        const char *to = memcpy(reply + 1, from, delivery->raw.size);
        struct rg_es_delivery *copy = &reply->delivery;
        struct rg_bytes *parts[] = {&copy->topic, &copy->payload, &copy->key, &copy->reply_to,
                                    &copy->raw};
        *reply = (struct reply){self->replies, *delivery};
        for (size_t i = 0; i < sizeof(parts) / sizeof(parts[0]); i++) {
            parts[i]->data = parts[i]->size != 0 ? to + ((const char *) parts[i]->data - from) : to;
        }
        self->replies = reply;
    }
    if (!more) {
        bool has_text = result == RG_ERR_RESPONDER_FAILED;
        outcome_end(self, self->replies == NULL || has_text ? result : 0, 0,
                    has_text ? rg_last_error(NULL) : rg_error_text(result));
    }
}

/* --- streams --- */

void name_large_record(struct rg_client *client, int result, const struct rg_message *messages,
                       size_t count)
{
    if (result != RG_ERR_TOO_LARGE || count == 1) {
        return;
    }
    LOCAL_BUF(scratch);
    client_lock(client);
    for (size_t i = 0; i < count; i++) {
        buf_reset(&scratch);
        if (publish_encode(client, &messages[i], &scratch) == RG_ERR_TOO_LARGE) {
            buf_printf(&scratch, "record %zu" PHRASE_OF_RECORD "%s", i, rg_last_error(NULL));
            (void) error_note(result, "%s", buf_text(&scratch));
            break;
        }
    }
    client_unlock(client);
}

static PyObject *publish(PyObject *Py_UNUSED(module), PyObject *arguments)
{
    struct link *link = NULL;
    const char *stream = NULL;
    PyObject *parts[4];
    struct keep keep = {0};
    struct rg_message message;
    struct receipt *receipt = NULL;
    PyObject *started = NULL;
    if (PyArg_ParseTuple(arguments, "O!sOOOO", link_type, &link, &stream, &parts[0], &parts[1],
                         &parts[2], &parts[3]) &&
        message_from(&keep, parts, &message) && (receipt = receipt_new(link, stream)) != NULL) {
        started = receipt_started(receipt, rg_publish_async(link->client, stream, &message,
                                                            on_published, receipt->outcome));
    }
    keep_release(&keep);
    return started;
}

static PyObject *publish_batch(PyObject *Py_UNUSED(module), PyObject *arguments)
{
    struct link *link = NULL;
    const char *stream = NULL;
    PyObject *records = NULL;
    struct keep keep = {0};
    const struct rg_message *messages = NULL;
    size_t count = 0;
    struct receipt *receipt = NULL;
    PyObject *started = NULL;
    if (PyArg_ParseTuple(arguments, "O!sO", link_type, &link, &stream, &records) &&
        (messages = messages_from(&keep, records, &count)) != NULL &&
        (receipt = receipt_new(link, stream)) != NULL) {
        int result = rg_publish_batch_async(link->client, stream, messages, count,
                                            on_batch_published, receipt->outcome);
        name_large_record(link->client, result, messages, count);
        started = receipt_started(receipt, result);
    }
    keep_release(&keep);
    return started;
}

static PyObject *publish_expecting(PyObject *Py_UNUSED(module), PyObject *arguments)
{
    static const struct field fields[] = {
        FIELD(rg_expect, what), FIELD(rg_expect, next_offset), {0}};
    struct link *link = NULL;
    const char *stream = NULL;
    PyObject *records, *given, *last_id, *fence;
    struct keep keep = {0};
    struct rg_expect expect = {0};
    const struct rg_message *messages = NULL;
    size_t count = 0;
    struct receipt *receipt = NULL;
    PyObject *started = NULL;
    if (PyArg_ParseTuple(arguments, "O!sOO!OO", link_type, &link, &stream, &records, &PyDict_Type,
                         &given, &last_id, &fence) &&
        fields_from(given, fields, &expect) &&
        bytes_from(&keep, last_id, "expect_last_id", &expect.last_id) &&
        bytes_from(&keep, fence, "fence", &expect.fence) &&
        (messages = messages_from(&keep, records, &count)) != NULL &&
        (receipt = receipt_of_call(link, stream, NULL)) != NULL) {
        int result = publish_batch_begin(link->client, stream, messages, count, &expect,
                                         (struct on_written){on_expected, receipt->outcome});
        name_large_record(link->client, result, messages, count);
        started = receipt_started(receipt, result);
    }
    keep_release(&keep);
    return started;
}

/* If one of them is not, the others come again, as after any commit that fails. */
static bool messages_are_held(PyObject *messages)
{
    Py_ssize_t count = PyTuple_Size(messages);
    bool are_held = true;
    for (Py_ssize_t i = 0; are_held && i < count; i++) {
        const struct record *message = (struct record *) PyTuple_GetItem(messages, i);
        are_held = !message->is_settled && !message_is_stale(message);
    }
    for (Py_ssize_t i = 0; !are_held && i < count; i++) { /* cannot fail: the consumer is open */
        Py_XDECREF(
            message_settle(PyTuple_GetItem(messages, i), &(struct rg_nack){.uncounted = true}));
    }
    return are_held ||
           fail_with(RG_ERR_STALE_DELIVERY, "a message is settled already, or was taken back", 0);
}

/* From a stream, its records, and the if_offset of an append or None. */
static bool output_from(struct keep *keep, PyObject *parts, struct rg_output *ret_output)
{
    PyObject *records, *condition;
    struct rg_message *messages = NULL;
    if (!PyArg_ParseTuple(parts, "sOO", &ret_output->stream, &records, &condition) ||
        (messages = messages_from(keep, records, &ret_output->count)) == NULL) {
        return false;
    }
    ret_output->messages = messages;
    if (condition == Py_None) {
        return true;
    }
    uint64_t *if_offset = keep_array(keep, 1, sizeof(*if_offset));
    *if_offset = PyLong_AsUnsignedLongLong(condition);
    header_add(keep, &messages->headers, &messages->header_count, rg_with_if_offset(if_offset));
    return !PyErr_Occurred();
}

static bool txn_from(struct keep *keep, const struct source_object *source, PyObject *messages,
                     PyObject *outputs, struct rg_txn *ret_txn)
{
    size_t offset_count = (size_t) PyTuple_Size(messages);
    size_t output_count = (size_t) PyTuple_Size(outputs);
    uint64_t *offsets = keep_array(keep, offset_count, sizeof(*offsets));
    struct rg_output *items = keep_array(keep, output_count, sizeof(*items));
    *ret_txn = (struct rg_txn){offsets, offset_count, items, output_count};
    for (size_t i = 0; i < output_count; i++) {
        if (!output_from(keep, PyTuple_GetItem(outputs, (Py_ssize_t) i), &items[i])) {
            return false;
        }
    }
    for (size_t i = 0; i < offset_count; i++) {
        const struct record *message = (struct record *) PyTuple_GetItem(messages, (Py_ssize_t) i);
        if (message->ob_base.ob_type != message_type || message->source != source) {
            return fail_with(RG_ERR_USAGE, "commit: not a message of this consumer", 0);
        }
        offsets[i] = message->position;
    }
    return source_consumer(source) != NULL && messages_are_held(messages);
}

static PyObject *commit(PyObject *Py_UNUSED(module), PyObject *arguments)
{
    struct source_object *source = NULL;
    PyObject *messages, *outputs;
    struct keep keep = {0};
    struct rg_txn txn;
    struct receipt *receipt = NULL;
    PyObject *started = NULL;
    if (PyArg_ParseTuple(arguments, "O!O!O!", source_type, &source, &PyTuple_Type, &messages,
                         &PyTuple_Type, &outputs) &&
        txn_from(&keep, source, messages, outputs, &txn) &&
        (receipt = receipt_new(source->link, "")) != NULL) {
        receipt->outcome->conflict_of = "commit_conflict_of";
        struct rg_consumer *consumer = source_consumer(source);
        int result = consumer != NULL
                         ? rg_commit_async(consumer, &txn, on_committed, receipt->outcome)
                         : RG_ERR_AGAIN;
        for (size_t i = 0; i < txn.offset_count; i++) { /* after other errors, they come again */
            ((struct record *) PyTuple_GetItem(messages, (Py_ssize_t) i))->is_settled |=
                result != RG_ERR_AGAIN && result != RG_ERR_USAGE;
        }
        started = receipt_started(receipt, result);
        if (consumer == NULL) {
            Py_CLEAR(started);
        }
    }
    keep_release(&keep);
    return started;
}

/* --- topics --- */

static bool topic_message_from(struct keep *keep, PyObject *parts[4], struct rg_es_message *ret)
{
    struct rg_message message;
    parts[2] = Py_None;
    if (!message_from(keep, parts, &message)) {
        return false;
    }
    *ret = (struct rg_es_message){ret->topic, message.payload, message.key, message.headers,
                                  message.header_count};
    return true;
}

/* The result of queueing a message or a reply. Also looks for the refusal of an earlier one. */
static PyObject *queued(struct link *link, int result)
{
    if (result != 0) {
        return result == RG_ERR_AGAIN ? Py_NewRef(Py_None) : fail(result);
    }
    hub_note_failure(link->hub, client_poll_refusal(link->client));
    return losses_log(link) ? Py_NewRef(Py_True) : NULL;
}

static PyObject *send_message(PyObject *Py_UNUSED(module), PyObject *arguments)
{
    struct link *link = NULL;
    const char *exchange = NULL;
    PyObject *parts[4];
    struct keep keep = {0};
    struct rg_es_message message = {0};
    PyObject *result = NULL;
    const char *reply_topic = NULL;
    if (PyArg_ParseTuple(arguments, "O!zsOOOz", link_type, &link, &exchange, &message.topic,
                         &parts[0], &parts[1], &parts[3], &reply_topic) &&
        topic_message_from(&keep, parts, &message) && link_is_open(link)) {
        if (reply_topic != NULL) {
            header_add(&keep, &message.headers, &message.header_count,
                       rg_with_reply_topic(reply_topic));
        }
        result = queued(link, rg_es_publish_batch(link->client, exchange, &message, 1));
    }
    keep_release(&keep);
    return result;
}

static PyObject *request(PyObject *Py_UNUSED(module), PyObject *arguments)
{
    static const struct field fields[] = {
        FIELD(rg_request_options, exchange),
        FIELD(rg_request_options, timeout_ms),
        FIELD(rg_request_options, max_replies),
        {0},
    };
    struct link *link = NULL;
    PyObject *given, *parts[4];
    struct keep keep = {0};
    struct rg_request_options options = {0};
    struct rg_es_message message = {0};
    struct receipt *receipt = NULL;
    PyObject *started = NULL;
    if (PyArg_ParseTuple(arguments, "O!O!sOOO", link_type, &link, &PyDict_Type, &given,
                         &message.topic, &parts[0], &parts[1], &parts[3]) &&
        fields_from(given, fields, &options) && topic_message_from(&keep, parts, &message) &&
        (receipt = receipt_new(link, "")) != NULL) {
        (void) receipt_set_seen(receipt); /* a request that fails loses nothing */
        started = receipt_started(receipt,
                                  rg_request_async(link->client, &message, &options, on_reply,
                                                   receipt->outcome, &receipt->outcome->request));
    }
    keep_release(&keep);
    return started;
}

static PyObject *reply(PyObject *Py_UNUSED(module), PyObject *arguments)
{
    struct link *link = NULL;
    PyObject *to, *parts[4] = {NULL, Py_None};
    struct keep keep = {0};
    struct rg_bytes reply_to;
    struct rg_es_message message = {0};
    PyObject *result = NULL;
    if (PyArg_ParseTuple(arguments, "O!OOO", link_type, &link, &to, &parts[0], &parts[3]) &&
        bytes_from(&keep, to, "reply_to", &reply_to) &&
        topic_message_from(&keep, parts, &message) && link_is_open(link)) {
        result = queued(link, reply_queue_message(link->client, reply_to, &message));
    }
    keep_release(&keep);
    return result;
}

static PyObject *reply_failure(PyObject *Py_UNUSED(module), PyObject *arguments)
{
    struct link *link = NULL;
    PyObject *to = NULL;
    const char *text = NULL;
    struct rg_bytes reply_to;
    return PyArg_ParseTuple(arguments, "O!Os", link_type, &link, &to, &text) &&
                   key_from(to, &reply_to) && link_is_open(link)
               ? queued(link, rg_reply_failure(link->client, reply_to, text))
               : NULL;
}

PyMethodDef publish_functions[] = {
    {"publish", publish, METH_VARARGS, NULL},
    {"publish_batch", publish_batch, METH_VARARGS, NULL},
    {"publish_expecting", publish_expecting, METH_VARARGS, NULL},
    {"commit", commit, METH_VARARGS, NULL},
    {"send", send_message, METH_VARARGS, NULL},
    {"request", request, METH_VARARGS, NULL},
    {"reply", reply, METH_VARARGS, NULL},
    {"reply_failure", reply_failure, METH_VARARGS, NULL},
    {0},
};
