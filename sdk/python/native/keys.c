/* keys: the calls that read, write and remove the records of a key. */
#include "sdk/python/native/native.h"

#include "client/admin/erase.h"
#include "client/consume/key_read.h"

/* --- reading --- */

static PyObject *record_of_page(const struct key_page *page, const struct rg_record *record)
{
    return record_new(record, (struct rg_place){page->partition, record->offset}, NULL);
}

static PyObject *value_of(struct span answer)
{
    struct key_page page;
    struct rg_record record = {0};
    int result = key_page_open(answer, &page);
    result = result == 0 ? key_page_value(&page, &record) : result;
    if (result != 0) {
        return fail(result);
    }
    return record.offset != 0 ? record_of_page(&page, &record) : Py_NewRef(Py_None);
}

static PyObject *get(PyObject *Py_UNUSED(module), PyObject *arguments)
{
    struct link *link = NULL;
    const char *stream = NULL;
    PyObject *given = NULL;
    struct rg_bytes key;
    struct receipt *receipt = NULL;
    if (!PyArg_ParseTuple(arguments, "O!sO", link_type, &link, &stream, &given) ||
        !key_from(given, &key) || (receipt = receipt_of_call(link, "", value_of)) == NULL) {
        return NULL;
    }
    return receipt_started(receipt,
                           get_begin(link->client, stream, key, receipt_on_answer(receipt)));
}

/* Returns the records, oldest first; or None if they do not fit into one page. */
static PyObject *history_of(struct span answer)
{
    struct key_page page;
    int result = key_page_open(answer, &page);
    if (result != 0 || !page.is_complete) {
        return result != 0 ? fail(result) : Py_NewRef(Py_None);
    }
    PyObject *list = PyList_New(0);
    while (list != NULL && page.walk.left != 0) {
        struct rg_record record;
        result = key_page_next(&page, &record);
        items_add(&list, result == 0 ? record_of_page(&page, &record) : fail(result));
    }
    return list;
}

struct history_query {
    struct link *link;
    const char *stream;
    struct rg_bytes key;
    unsigned long long count;
    const uint8_t *stream_id;
};

static bool history_query_from(PyObject *arguments, struct history_query *ret)
{
    PyObject *key = NULL;
    return PyArg_ParseTuple(arguments, "O!sOKO&", link_type, &ret->link, &ret->stream, &key,
                            &ret->count, stream_id_from, &ret->stream_id) &&
           key_from(key, &ret->key);
}

static PyObject *short_history(PyObject *Py_UNUSED(module), PyObject *arguments)
{
    struct history_query query = {0};
    struct receipt *receipt = NULL;
    if (!history_query_from(arguments, &query) ||
        (receipt = receipt_of_call(query.link, "", history_of)) == NULL) {
        return NULL;
    }
    return receipt_started(receipt,
                           history_begin(query.link->client, query.stream, query.stream_id,
                                         query.key, query.count, receipt_on_answer(receipt)));
}

static PyObject *history(PyObject *Py_UNUSED(module), PyObject *arguments)
{
    struct history_query query = {0};
    struct rg_records records = {0};
    if (!history_query_from(arguments, &query) || !link_enter(query.link)) {
        return NULL;
    }
    struct rg_client *client = query.link->client;
    int result =
        rg_history(client, query.stream, query.stream_id, query.key, query.count, &records);
    if (result < 0) {
        link_leave();
        return fail(result);
    }
    /* after link_leave, another thread may close the client */
    struct rg_place *places = mem_new_array(records.count + 1, sizeof(*places));
    for (size_t i = 0; i < records.count; i++) {
        places[i] = rg_place_of(client, query.stream, records.items[i]->offset);
    }
    link_leave();
    PyObject *list = PyList_New(0);
    for (size_t i = 0; list != NULL && i < records.count; i++) {
        items_add(&list, record_new(records.items[i], places[i], NULL));
    }
    mem_free(places);
    rg_records_free(&records);
    return list;
}

/* --- writing --- */

/* End a write with a condition on a key. A conflict tells the offset of the key's newest record. */
static void key_written(struct outcome *self, int result, const struct rg_published *published,
                        uint64_t position)
{
    self->conflict_of = "key_conflict_of";
    self->failed_at = result == RG_ERR_WRONG_OFFSET ? published->original_offset : 0;
    outcome_end_stored(self, result, position, published->count == 0, rg_last_error(NULL));
}

static void on_put(void *ud, int result, const struct rg_published *published,
                   uint64_t Py_UNUSED(last_offset))
{
    key_written(ud, result, published, published->base_offset);
}

static PyObject *put(PyObject *Py_UNUSED(module), PyObject *arguments)
{
    static const struct field fields[] = {
        FIELD(rg_put_options, if_offset), FIELD(rg_put_options, ttl_ms), {0}};
    struct rg_put_options options = {0};
    struct link *link = NULL;
    const char *stream = NULL;
    struct keep keep = {0};
    PyObject *records, *given;
    struct receipt *receipt = NULL;
    PyObject *started = NULL;
    const struct rg_message *message = NULL;
    size_t count = 0;
    if (PyArg_ParseTuple(arguments, "O!sOO!", link_type, &link, &stream, &records, &PyDict_Type,
                         &given) &&
        fields_from(given, fields, &options) &&
        (message = messages_from(&keep, records, &count)) != NULL &&
        (receipt = receipt_of_call(link, stream, NULL)) != NULL) {
        started = receipt_started(
            receipt, put_begin(link->client, stream, count == 1 ? message : NULL, &options,
                               (struct on_written){on_put, receipt->outcome}));
    }
    keep_release(&keep);
    return started;
}

static void on_appended(void *ud, int result, const struct rg_published *published,
                        uint64_t last_offset)
{
    key_written(ud, result, published, last_offset);
}

static PyObject *append(PyObject *Py_UNUSED(module), PyObject *arguments)
{
    struct link *link = NULL;
    const char *stream = NULL;
    struct keep keep = {0};
    PyObject *given, *records;
    struct receipt *receipt = NULL;
    PyObject *started = NULL;
    struct rg_bytes key;
    unsigned long long if_offset = 0;
    const struct rg_message *messages = NULL;
    size_t count = 0;
    const uint8_t *stream_id = NULL;
    if (PyArg_ParseTuple(arguments, "O!sOOKO&", link_type, &link, &stream, &given, &records,
                         &if_offset, stream_id_from, &stream_id) &&
        key_from(given, &key) && (messages = messages_from(&keep, records, &count)) != NULL &&
        (receipt = receipt_of_call(link, stream, NULL)) != NULL) {
        int result = append_begin(link->client, stream, stream_id, key, if_offset, messages, count,
                                  (struct on_written){on_appended, receipt->outcome});
        name_large_record(link->client, result, messages, count);
        started = receipt_started(receipt, result);
    }
    keep_release(&keep);
    return started;
}

/* --- removing --- */

struct removal {
    struct link *link;
    const char *stream;
    struct rg_remove what;
    int hurries; /* only an erasure has this argument */
};

static bool removal_from(PyObject *arguments, struct removal *ret)
{
    static const struct field fields[] = {FIELD(rg_remove, first),  FIELD(rg_remove, last),
                                          FIELD(rg_remove, filter), FIELD(rg_remove, before),
                                          FIELD(rg_remove, keep),   {0}};
    PyObject *key, *given;
    return PyArg_ParseTuple(arguments, "O!sOO!|p", link_type, &ret->link, &ret->stream, &key,
                            &PyDict_Type, &given, &ret->hurries) &&
           key_from(key, &ret->what.key) && fields_from(given, fields, &ret->what);
}

static PyObject *remove_records(PyObject *Py_UNUSED(module), PyObject *arguments)
{
    struct removal removal = {0};
    uint64_t removed = 0;
    if (!removal_from(arguments, &removal) || !link_enter(removal.link)) {
        return NULL;
    }
    int result = rg_stream_remove(removal.link->client, removal.stream, &removal.what, &removed);
    link_leave();
    return result < 0 ? fail(result) : PyLong_FromUnsignedLongLong(removed);
}

static PyObject *erase(PyObject *Py_UNUSED(module), PyObject *arguments)
{
    struct removal removal = {0};
    struct erase_outcome outcome;
    if (!removal_from(arguments, &removal) || !link_enter(removal.link)) {
        return NULL;
    }
    int result = erase_send(removal.link->client, removal.stream, &removal.what,
                            removal.hurries != 0, &outcome);
    link_leave();
    return result < 0 ? fail(result)
                      : Py_BuildValue("KK", (unsigned long long) outcome.removed,
                                      (unsigned long long) outcome.number);
}

static PyObject *is_erased(PyObject *Py_UNUSED(module), PyObject *arguments)
{
    struct link *link = NULL;
    const char *stream = NULL;
    unsigned long long number = 0;
    if (!PyArg_ParseTuple(arguments, "O!sK", link_type, &link, &stream, &number) ||
        !link_enter(link)) {
        return NULL;
    }
    int result = erase_check(link->client, stream, number);
    link_leave();
    return result < 0 && result != RG_ERR_AGAIN ? fail(result) : PyBool_FromLong(result == 0);
}

PyMethodDef key_functions[] = {
    {"get", get, METH_VARARGS, NULL},
    {"short_history", short_history, METH_VARARGS, NULL},
    {"history", history, METH_VARARGS, NULL},
    {"put", put, METH_VARARGS, NULL},
    {"append", append, METH_VARARGS, NULL},
    {"remove", remove_records, METH_VARARGS, NULL},
    {"erase", erase, METH_VARARGS, NULL},
    {"is_erased", is_erased, METH_VARARGS, NULL},
    {0},
};
