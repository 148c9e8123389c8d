/* convert: turns Python's objects into the arguments of librailgun, and its results into objects.
 * Converting an argument may run any Python code: check afterwards that the client is open. */
#include "sdk/python/native/native.h"

void *keep_array(struct keep *self, size_t count, size_t size)
{
    MEM_GROW(self->blocks, self->count, self->capacity, 4);
    return self->blocks[self->count++] = mem_new_array(count + 1, size);
}

/* Takes over the reference. `object` may be NULL. */
static PyObject *keep_object(struct keep *self, PyObject *object)
{
    if (object != NULL && self->objects == NULL) {
        self->objects = PyList_New(0);
    }
    bool is_kept =
        object != NULL && self->objects != NULL && PyList_Append(self->objects, object) == 0;
    Py_XDECREF(object);
    return is_kept ? object : NULL;
}

PyObject *keep_items(struct keep *self, PyObject *iterable)
{
    return keep_object(self, PySequence_Tuple(iterable));
}

void keep_release(struct keep *self)
{
    Py_XDECREF(self->objects);
    while (self->count != 0) {
        mem_free(self->blocks[--self->count]);
    }
    mem_free(self->blocks);
}

static bool field_from(PyObject *value, const struct field *field, void *member);

static bool refuse(const char *name, const char *wanted, PyObject *object)
{
    PyErr_Format(PyExc_TypeError, "%s must be %s, not %R", name, wanted, Py_TYPE(object));
    return false;
}

bool bytes_from(struct keep *keep, PyObject *object, const char *name, struct rg_bytes *ret_bytes)
{
    Py_ssize_t size = 0;
    const char *data = "";
    if (PyUnicode_Check(object)) {
        data = PyUnicode_AsUTF8AndSize(object, &size);
    } else if (PyObject_CheckBuffer(object)) {
        /* copy what another thread could change */
        object = PyBytes_Check(object) ? object : keep_object(keep, PyBytes_FromObject(object));
        data = object != NULL ? PyBytes_AsString(object) : NULL;
        size = object != NULL ? PyBytes_Size(object) : 0;
    } else if (object != Py_None || strcmp(name, "payload") == 0) {
        return refuse(name, "str or bytes", object);
    }
    *ret_bytes = (struct rg_bytes){data, (size_t) size};
    return data != NULL;
}

bool key_from(PyObject *object, struct rg_bytes *ret_key)
{
    struct keep unused = {0};
    return object == Py_None || PyUnicode_Check(object) || PyBytes_Check(object)
               ? bytes_from(&unused, object, "key", ret_key)
               : refuse("key", "str or bytes", object);
}

int stream_id_from(PyObject *object, void *ret_id)
{
    if (object != Py_None && (!PyBytes_Check(object) || PyBytes_Size(object) != STREAM_ID_BYTES)) {
        return refuse("stream_id", "16 bytes", object);
    }
    *(const uint8_t **) ret_id = object != Py_None ? (uint8_t *) PyBytes_AsString(object) : NULL;
    return true;
}

const char *text_from(PyObject *object, const char *name)
{
    Py_ssize_t size = 0;
    if (!PyUnicode_Check(object)) {
        (void) refuse(name, "str", object);
        return NULL;
    }
    const char *text = PyUnicode_AsUTF8AndSize(object, &size);
    if (text != NULL && strlen(text) != (size_t) size) {
        PyErr_Format(PyExc_ValueError, "%s contains a null character", name);
        return NULL;
    }
    return text;
}

static bool header_from(struct keep *keep, PyObject *pair, struct rg_header *ret_header)
{
    if (!(PyTuple_Check(pair) || PyList_Check(pair)) || PySequence_Size(pair) != 2) {
        return refuse("a header", "a pair of name and value", pair);
    }
    pair = keep_items(keep, pair);
    PyObject *name = pair != NULL ? PyTuple_GetItem(pair, 0) : NULL;
    PyObject *value = name != NULL ? PyTuple_GetItem(pair, 1) : NULL;
    if (value != NULL && PyUnicode_Check(name)) { /* the reverse of headers_to */
        name = keep_object(keep, PyUnicode_AsEncodedString(name, "utf-8", "surrogateescape"));
    }
    return name != NULL && value != NULL &&
           bytes_from(keep, name, "the name of a header", &ret_header->name) &&
           bytes_from(keep, value, "the value of a header", &ret_header->value);
}

bool message_from(struct keep *keep, PyObject *const parts[4], struct rg_message *ret_message)
{
    PyObject *pairs = parts[3];
    *ret_message = (struct rg_message){0};
    if (!bytes_from(keep, parts[0], "payload", &ret_message->payload) ||
        !bytes_from(keep, parts[1], "key", &ret_message->key) ||
        !bytes_from(keep, parts[2], "id", &ret_message->id)) {
        return false;
    }
    if (pairs == Py_None) {
        return true;
    }
    bool is_plain = PyList_Check(pairs) || PyDict_Check(pairs);
    if (!is_plain && PyObject_HasAttrString(pairs, "multi_items")) { /* such as a HeaderMap */
        pairs = keep_object(keep, PyObject_CallMethod(pairs, "multi_items", NULL));
    } else if (PyDict_Check(pairs) || (!is_plain && PyObject_HasAttrString(pairs, "items"))) {
        pairs = keep_object(keep, PyMapping_Items(pairs));
    }
    if (pairs == NULL || (pairs = keep_items(keep, pairs)) == NULL) {
        return false;
    }
    ret_message->header_count = (size_t) PyTuple_Size(pairs);
    struct rg_header *headers = keep_array(keep, ret_message->header_count, sizeof(*headers));
    ret_message->headers = headers;
    for (Py_ssize_t i = 0; i < PyTuple_Size(pairs); i++) {
        if (!header_from(keep, PyTuple_GetItem(pairs, i), &headers[i])) {
            return false;
        }
    }
    return true;
}

void header_add(struct keep *keep, const struct rg_header **headers, size_t *count,
                struct rg_header header)
{
    struct rg_header *more = keep_array(keep, *count + 1, sizeof(*more));
    for (size_t i = 0; i < *count; i++) {
        more[i] = (*headers)[i];
    }
    more[(*count)++] = header;
    *headers = more;
}

static bool flag_from(struct keep *keep, PyObject *value, const char *name, struct rg_header header,
                      struct rg_message *message)
{
    if (value == Py_True) {
        header_add(keep, &message->headers, &message->header_count, header);
    }
    return PyBool_Check(value) || refuse(name, "bool", value);
}

static bool time_from(struct keep *keep, PyObject *value, const char *name,
                      struct rg_header (*with)(const uint64_t *ms), struct rg_message *message)
{
    if (value == Py_None) {
        return true;
    }
    uint64_t *number = keep_array(keep, 1, sizeof(*number));
    header_add(keep, &message->headers, &message->header_count, with(number));
    return field_from(value, &(struct field){.name = name, .kind = FIELD_NUMBER, .size = 8},
                      number);
}

static bool priority_from(struct keep *keep, PyObject *value, struct rg_message *message)
{
    uint32_t priority = 0;
    if (!field_from(value, &(struct field){.name = "priority", .size = sizeof(priority)},
                    &priority)) {
        return false;
    }
    if (priority != 0) {
        header_add(keep, &message->headers, &message->header_count, rg_with_priority(priority));
    }
    return true;
}

bool when_from(PyObject *dict, struct rg_when *ret_when)
{
    static const struct field fields[] = {FIELD(rg_when, name),
                                          FIELD(rg_when, after_ms),
                                          FIELD(rg_when, at_us),
                                          FIELD(rg_when, every_ms),
                                          FIELD(rg_when, cron),
                                          FIELD(rg_when, zone),
                                          {0}};
    return PyDict_Check(dict) ? fields_from(dict, fields, ret_when)
                              : refuse("a timer", "dict", dict);
}

static bool timer_from(struct keep *keep, PyObject *dict, struct rg_message *message)
{
    struct rg_when *when = keep_array(keep, 1, sizeof(*when));
    header_add(keep, &message->headers, &message->header_count, rg_with_timer(when));
    return when_from(dict, when);
}

/* The priority of a NewRecord is an attribute. Other tuples have none. */
static bool attributes_from(struct keep *keep, PyObject *item, struct rg_message *message)
{
    static PyObject *name;
    name = name != NULL ? name : PyUnicode_InternFromString("_priority");
    PyObject *value = name != NULL ? PyObject_GetAttr(item, name) : NULL;
    if (value == NULL && PyErr_ExceptionMatches(PyExc_AttributeError)) {
        PyErr_Clear();
        return true;
    }
    bool is_good = value != NULL && priority_from(keep, value, message);
    Py_XDECREF(value);
    return is_good;
}

/* `item` is a NewRecord, or a timer. */
static bool extras_from(struct keep *keep, PyObject *item, struct rg_message *message)
{
    return time_from(keep, PyTuple_GetItem(item, 4), "event_ms", rg_with_event_ms, message) &&
           flag_from(keep, PyTuple_GetItem(item, 5), "is_null", rg_with_null(), message) &&
           time_from(keep, PyTuple_GetItem(item, 6), "ttl_ms", rg_with_ttl_ms, message) &&
           flag_from(keep, PyTuple_GetItem(item, 7), "replaces", rg_with_replaces(), message) &&
           (PyTuple_Size(item) == 8 ? attributes_from(keep, item, message)
                                    : priority_from(keep, PyTuple_GetItem(item, 8), message) &&
                                          timer_from(keep, PyTuple_GetItem(item, 9), message));
}

struct rg_message *messages_from(struct keep *keep, PyObject *iterable, size_t *ret_count)
{
    PyObject *items = keep_items(keep, iterable);
    if (items == NULL) {
        return NULL;
    }
    *ret_count = (size_t) PyTuple_Size(items);
    struct rg_message *messages = keep_array(keep, *ret_count, sizeof(*messages));
    for (Py_ssize_t i = 0; i < PyTuple_Size(items); i++) {
        PyObject *item = PyTuple_GetItem(items, i);
        PyObject *parts[4] = {item, Py_None, Py_None, Py_None};
        Py_ssize_t size = PyTuple_Check(item) ? PyTuple_Size(item) : 0;
        bool has_extras = size == 8 || size == 10;
        for (int j = 0; j < 4 && (size == 4 || has_extras); j++) {
            parts[j] = PyTuple_GetItem(item, j);
        }
        if (!message_from(keep, parts, &messages[i]) ||
            (has_extras && !extras_from(keep, item, &messages[i]))) {
            return NULL;
        }
    }
    return messages;
}

/* --- results --- */

void items_add(PyObject **list, PyObject *item)
{
    if (item == NULL || PyList_Append(*list, item) < 0) {
        Py_CLEAR(*list);
    }
    Py_XDECREF(item);
}

PyObject *bytes_to(struct rg_bytes bytes)
{
    return PyBytes_FromStringAndSize(bytes.data, (Py_ssize_t) bytes.size);
}

static PyObject *decode(struct rg_bytes bytes, const char *errors)
{
    return PyUnicode_DecodeUTF8(bytes.size != 0 ? bytes.data : "", (Py_ssize_t) bytes.size, errors);
}

PyObject *text_to(const char *text)
{
    return decode((struct rg_bytes){text, text != NULL ? strlen(text) : 0}, "replace");
}

PyObject *headers_to(PyObject *raw, bool is_record)
{
    struct rg_record record = {0};
    struct rg_header header;
    size_t cursor = 0;
    if (raw != NULL) {
        record.raw = (struct rg_bytes){PyBytes_AsString(raw), (size_t) PyBytes_Size(raw)};
    }
    const struct rg_es_delivery delivery = {.raw = record.raw};
    PyObject *list = PyList_New(0);
    while (list != NULL && (is_record ? rg_record_header(&record, &cursor, &header)
                                      : rg_es_header(&delivery, &cursor, &header))) {
        items_add(&list, Py_BuildValue("NN", decode(header.name, "surrogateescape"),
                                       bytes_to(header.value)));
    }
    return list;
}

PyObject *delivery_to(const struct rg_es_delivery *delivery)
{
    struct rg_header header;
    size_t cursor = 0;
    /* Copy first: a new list may start the garbage collector, and so let other threads run. */
    PyObject *raw =
        bytes_to(rg_es_header(delivery, &cursor, &header) ? delivery->raw : (struct rg_bytes){0});
    PyObject *topic = decode(delivery->topic, "replace");
    PyObject *payload = bytes_to(delivery->payload);
    PyObject *key = bytes_to(delivery->key);
    PyObject *reply_to = bytes_to(delivery->reply_to);
    PyObject *headers = raw != NULL ? headers_to(raw, false) : NULL;
    Py_XDECREF(raw);
    return Py_BuildValue("NNNNN", topic, payload, key, reply_to, headers);
}

/* --- structs --- */

static bool field_from(PyObject *value, const struct field *field, void *member)
{
    if (field->kind == FIELD_TEXT) {
        *(const char **) member = text_from(value, field->name);
        return *(const char **) member != NULL;
    }
    if (!PyLong_Check(value)) {
        return refuse(field->name, field->kind == FIELD_BOOL ? "bool" : "int", value);
    }
    uint64_t number = PyLong_AsUnsignedLongLong(value);
    if (PyErr_Occurred() || (field->size < sizeof(number) && number > UINT32_MAX)) {
        PyErr_Format(PyExc_ValueError, "%s is negative or too large", field->name);
        return false;
    }
    if (field->kind == FIELD_BOOL) {
        *(bool *) member = number != 0;
    } else if (field->size == sizeof(number)) {
        *(uint64_t *) member = number;
    } else {
        *(uint32_t *) member = (uint32_t) number;
    }
    return true;
}

bool fields_from(PyObject *dict, const struct field *fields, void *ret_struct)
{
    for (; fields->name != NULL; fields++) {
        PyObject *value = PyDict_GetItemString(dict, fields->name);
        if (value != NULL && value != Py_None &&
            !field_from(value, fields, (char *) ret_struct + fields->at)) {
            return false;
        }
    }
    return true;
}

PyObject *fields_to(const struct field *fields, const void *data)
{
    PyObject *dict = PyDict_New();
    for (; dict != NULL && fields->name != NULL; fields++) {
        const void *member = (const char *) data + fields->at;
        PyObject *value = fields->kind == FIELD_TEXT   ? text_to(*(const char *const *) member)
                          : fields->kind == FIELD_BOOL ? PyBool_FromLong(*(const bool *) member)
                          : fields->size == sizeof(uint64_t)
                              ? PyLong_FromUnsignedLongLong(*(const uint64_t *) member)
                              : PyLong_FromUnsignedLong(*(const uint32_t *) member);
        if (value == NULL || PyDict_SetItemString(dict, fields->name, value) < 0) {
            Py_CLEAR(dict);
        }
        Py_XDECREF(value);
    }
    return dict;
}
