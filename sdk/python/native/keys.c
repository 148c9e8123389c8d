/* keys: the slow calls that read, write and remove the records of a key. */
#include "sdk/python/native/native.h"

#include "client/admin/erase.h"
#include "client/base/event_loop.h"

/* The result of a write with a condition on a key. With RG_ERR_WRONG_OFFSET, `offset` is that of
 * the key's newest record. */
static PyObject *written(int result, uint64_t offset, bool is_duplicate)
{
    if (result == RG_ERR_WRONG_OFFSET) {
        return fail_by("key_conflict_of", result, rg_last_error(NULL),
                       offset != RG_ABSENT ? offset : 0);
    }
    return result < 0 ? fail(result) : offset_to(offset, is_duplicate);
}

static PyObject *get(PyObject *Py_UNUSED(module), PyObject *arguments)
{
    struct link *link = NULL;
    const char *stream = NULL;
    PyObject *given = NULL;
    struct rg_bytes key;
    struct rg_record *record = NULL;
    if (!PyArg_ParseTuple(arguments, "O!sO", link_type, &link, &stream, &given) ||
        !key_from(given, &key) || !link_enter(link)) {
        return NULL;
    }
    int result = rg_get(link->client, stream, key, &record);
    if (record == NULL) {
        link_leave();
        return result < 0 ? fail(result) : Py_NewRef(Py_None);
    }
    struct rg_place place = rg_place_of(link->client, stream, record->offset);
    link_leave();
    PyObject *copy = record_new(record, place, NULL);
    rg_record_free(&record);
    return copy;
}

static PyObject *history(PyObject *Py_UNUSED(module), PyObject *arguments)
{
    struct link *link = NULL;
    const char *stream = NULL;
    PyObject *given = NULL;
    struct rg_bytes key;
    unsigned long long count = 0;
    struct rg_records records = {0};
    const uint8_t *stream_id = NULL;
    if (!PyArg_ParseTuple(arguments, "O!sOKO&", link_type, &link, &stream, &given, &count,
                          stream_id_from, &stream_id) ||
        !key_from(given, &key) || !link_enter(link)) {
        return NULL;
    }
    int result = rg_history(link->client, stream, stream_id, key, count, &records);
    if (result < 0) {
        link_leave();
        return fail(result);
    }
    /* after link_leave, another thread may close the client */
    struct rg_place *places = mem_new_array(records.count + 1, sizeof(*places));
    for (size_t i = 0; i < records.count; i++) {
        places[i] = rg_place_of(link->client, stream, records.items[i]->offset);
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

static PyObject *put(PyObject *Py_UNUSED(module), PyObject *arguments)
{
    static const struct field fields[] = {
        FIELD(rg_put_options, if_offset), FIELD(rg_put_options, ttl_ms), {0}};
    struct rg_put_options options = {0};
    struct link *link = NULL;
    const char *stream = NULL;
    struct keep keep = {0};
    PyObject *records, *given;
    PyObject *answer = NULL;
    const struct rg_message *message = NULL;
    size_t count = 0;
    uint64_t offset = 0;
    if (PyArg_ParseTuple(arguments, "O!sOO!", link_type, &link, &stream, &records, &PyDict_Type,
                         &given) &&
        fields_from(given, fields, &options) &&
        (message = messages_from(&keep, records, &count)) != NULL && link_enter(link)) {
        int result = rg_put(link->client, stream, count == 1 ? message : NULL, &options, &offset);
        offset = result == 0 ? rg_place_of(link->client, stream, offset).offset : offset;
        link_leave();
        answer = written(result, offset, publish_was_duplicate());
    }
    keep_release(&keep);
    return answer;
}

static PyObject *append(PyObject *Py_UNUSED(module), PyObject *arguments)
{
    struct link *link = NULL;
    const char *stream = NULL;
    struct keep keep = {0};
    PyObject *given, *records;
    PyObject *answer = NULL;
    struct rg_bytes key;
    unsigned long long if_offset = 0;
    const struct rg_message *messages = NULL;
    size_t count = 0;
    struct rg_appended appended = {0};
    const uint8_t *stream_id = NULL;
    if (PyArg_ParseTuple(arguments, "O!sOOKO&", link_type, &link, &stream, &given, &records,
                         &if_offset, stream_id_from, &stream_id) &&
        key_from(given, &key) && (messages = messages_from(&keep, records, &count)) != NULL &&
        link_enter(link)) {
        int result =
            rg_append(link->client, stream, stream_id, key, if_offset, messages, count, &appended);
        name_large_record(link->client, result, messages, count);
        uint64_t offset = rg_place_of(link->client, stream, appended.offset).offset;
        link_leave();
        answer = written(result, offset, appended.is_duplicate);
    }
    keep_release(&keep);
    return answer;
}

static const struct field removal_fields[] = {FIELD(rg_remove, first),  FIELD(rg_remove, last),
                                              FIELD(rg_remove, filter), FIELD(rg_remove, before),
                                              FIELD(rg_remove, keep),   {0}};

static PyObject *remove_records(PyObject *Py_UNUSED(module), PyObject *arguments)
{
    struct rg_remove what = {0};
    struct link *link = NULL;
    const char *stream = NULL;
    PyObject *key, *given;
    uint64_t removed = 0;
    if (!PyArg_ParseTuple(arguments, "O!sOO!", link_type, &link, &stream, &key, &PyDict_Type,
                          &given) ||
        !key_from(key, &what.key) || !fields_from(given, removal_fields, &what) ||
        !link_enter(link)) {
        return NULL;
    }
    int result = rg_stream_remove(link->client, stream, &what, &removed);
    link_leave();
    return result < 0 ? fail(result) : PyLong_FromUnsignedLongLong(removed);
}

static PyObject *erase(PyObject *Py_UNUSED(module), PyObject *arguments)
{
    struct rg_remove what = {0};
    struct link *link = NULL;
    const char *stream = NULL;
    PyObject *key, *given;
    int hurries = 0;
    struct erase_outcome outcome;
    if (!PyArg_ParseTuple(arguments, "O!sOO!p", link_type, &link, &stream, &key, &PyDict_Type,
                          &given, &hurries) ||
        !key_from(key, &what.key) || !fields_from(given, removal_fields, &what) ||
        !link_enter(link)) {
        return NULL;
    }
    int result = erase_send(link->client, stream, &what, hurries != 0, &outcome);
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
    {"history", history, METH_VARARGS, NULL},
    {"put", put, METH_VARARGS, NULL},
    {"append", append, METH_VARARGS, NULL},
    {"remove", remove_records, METH_VARARGS, NULL},
    {"erase", erase, METH_VARARGS, NULL},
    {"is_erased", is_erased, METH_VARARGS, NULL},
    {0},
};
