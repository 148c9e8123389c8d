/* admin: the slow calls that ensure, describe and delete streams, groups and exchanges, and that
 * control groups. */
#include "sdk/python/native/native.h"

/* The arguments of all these functions: link, name, and optionally a group and a dict. */
struct target {
    struct link *link;
    const char *name, *group;
    PyObject *given;
};

static bool target_from(PyObject *arguments, const char *format, struct target *ret)
{
    *ret = (struct target){0};
    return PyArg_ParseTuple(arguments, format, link_type, &ret->link, &ret->name, &ret->group,
                            &PyDict_Type, &ret->given);
}

static PyObject *leave(int result)
{
    link_leave();
    return result < 0 ? fail(result) : Py_NewRef(Py_None);
}

#define STREAM(member) FIELD(rg_stream_spec, member)
#define KEYS(member)   FIELD(rg_stream_keys, member)
#define GROUP(member)  FIELD(rg_group_spec, member)
#define LETTER(member) FIELD(rg_dead_letter, member)
#define INFO(member)   FIELD(rg_group_info, member)

static PyObject *ensure_stream(PyObject *Py_UNUSED(module), PyObject *arguments)
{
    static const struct field fields[] = {
        STREAM(version),
        STREAM(description),
        STREAM(record_max_bytes),
        STREAM(allow_data_loss),
        STREAM(mode),
        STREAM(max_age_ms),
        STREAM(max_bytes),
        STREAM(max_records),
        STREAM(retention),
        STREAM(retention_force),
        STREAM(fence),
        STREAM(delete_grace_ms),
        STREAM(dedup),
        STREAM(dedup_window_ms),
        STREAM(dedup_max_ids),
        STREAM(dedup_reject_duplicates),
        {0},
    };
    static const struct field text_fields[] = {
        FIELD(rg_stream_texts, subjects), FIELD(rg_stream_texts, labels), {0}};
    static const struct field key_fields[] = {KEYS(table),
                                              KEYS(refuse_when_full),
                                              KEYS(remove_acked),
                                              KEYS(per_key),
                                              KEYS(tombstone_ms),
                                              KEYS(compact_after_ms),
                                              {0}};
    static const struct field timer_fields[] = {{"timers", 0, sizeof(enum rg_choice), FIELD_NUMBER},
                                                {0}};
    enum rg_choice timers = RG_CHOICE_UNSET;
    struct rg_stream_keys keys = {0};
    struct rg_stream_spec spec = {0};
    struct rg_stream_texts texts = {0};
    struct target to;
    if (!target_from(arguments, "O!szO!", &to) || !fields_from(to.given, fields, &spec) ||
        !fields_from(to.given, text_fields, &texts) ||
        !fields_from(to.given, timer_fields, &timers) ||
        !fields_from(to.given, key_fields, &keys) || !link_enter(to.link)) {
        return NULL;
    }
    const struct rg_stream_spec *wanted = PyDict_Size(to.given) != 0 ? &spec : NULL;
    return leave(rg_stream_ensure_timers(to.link->client, to.name, wanted,
                                         wanted != NULL ? &texts : NULL,
                                         wanted != NULL ? &keys : NULL, timers, NULL));
}

/* From a list in the dict, if it has one. May set an exception. */
static const uint64_t *numbers_from(struct keep *keep, PyObject *dict, const char *name,
                                    size_t *ret_count)
{
    PyObject *list = PyDict_GetItemString(dict, name);
    *ret_count = list != NULL && PyList_Check(list) ? (size_t) PyList_Size(list) : 0;
    uint64_t *numbers = keep_array(keep, *ret_count, sizeof(*numbers));
    for (size_t i = 0; i < *ret_count && !PyErr_Occurred(); i++) {
        numbers[i] = PyLong_AsUnsignedLongLong(PyList_GetItem(list, (Py_ssize_t) i));
    }
    return numbers;
}

static PyObject *ensure_group(PyObject *Py_UNUSED(module), PyObject *arguments)
{
    static const struct field fields[] = {
        GROUP(version),
        GROUP(description),
        GROUP(group_mode),
        GROUP(start.at),
        GROUP(start.value),
        GROUP(max_in_flight),
        GROUP(max_in_flight_member),
        GROUP(ack_wait_ms),
        GROUP(drain_timeout_ms),
        GROUP(inactive_ttl_ms),
        GROUP(dlq_stream),
        GROUP(dlq_max_failed),
        {0},
    };
    static const struct field key_fields[] = {
        FIELD(rg_group_keys, filter), FIELD(rg_group_keys, labels), {0}};
    static const struct field crash_fields[] = {
        FIELD(rg_group_crashes, on_crash), FIELD(rg_group_crashes, isolate_ms), {0}};
    static const struct field job_fields[] = {FIELD(rg_group_jobs, priorities),
                                              FIELD(rg_group_jobs, rate),
                                              FIELD(rg_group_jobs, rate_per_ms),
                                              {0}};
    struct rg_group_jobs jobs = {0};
    struct rg_group_crashes crashes = {0};
    struct rg_group_spec spec = {0};
    struct rg_group_keys keys = {0};
    struct target to;
    if (!target_from(arguments, "O!ssO!", &to) || !fields_from(to.given, fields, &spec) ||
        !fields_from(to.given, key_fields, &keys) ||
        !fields_from(to.given, crash_fields, &crashes) ||
        !fields_from(to.given, job_fields, &jobs)) {
        return NULL;
    }
    struct keep keep = {0};
    PyObject *answer = NULL;
    spec.backoff_ms = numbers_from(&keep, to.given, "backoff_ms", &spec.backoff_count);
    jobs.weights = numbers_from(&keep, to.given, "weights", &jobs.weight_count);
    bool has_spec = PyDict_Size(to.given) != 0;
    if (!PyErr_Occurred() && spec.backoff_count > 16) {
        answer = fail_with(RG_ERR_USAGE, "backoff: at most 16 delays", 0);
    } else if (!PyErr_Occurred() && link_enter(to.link)) {
        answer = leave(has_spec ? rg_group_ensure_jobs(to.link->client, to.name, to.group, &spec,
                                                       &keys, &crashes, &jobs, NULL)
                                : rg_group_ensure(to.link->client, to.name, to.group, NULL, NULL));
    }
    keep_release(&keep);
    return answer;
}

static PyObject *ensure_exchange(PyObject *Py_UNUSED(module), PyObject *arguments)
{
    struct target to;
    return target_from(arguments, "O!s", &to) && link_enter(to.link)
               ? leave(rg_exchange_ensure(to.link->client, to.name, NULL, NULL))
               : NULL;
}

static PyObject *delete_exchange(PyObject *Py_UNUSED(module), PyObject *arguments)
{
    struct target to;
    return target_from(arguments, "O!s", &to) && link_enter(to.link)
               ? leave(rg_exchange_delete(to.link->client, to.name))
               : NULL;
}

static const struct field flag_fields[] = {{"flags", 0, sizeof(unsigned), FIELD_NUMBER}, {0}};

/* Like target_from, for a link, a name, a group or None, and a dict with "flags". */
static bool flagged_from(PyObject *arguments, struct target *ret, unsigned *ret_flags)
{
    return target_from(arguments, "O!szO!", ret) && fields_from(ret->given, flag_fields, ret_flags);
}

static PyObject *purge(PyObject *Py_UNUSED(module), PyObject *arguments)
{
    static const struct field fields[] = {
        FIELD(rg_purge, before), FIELD(rg_purge, keep), FIELD(rg_purge, forget_ids), {0}};
    struct rg_purge what = {0};
    struct rg_purged purged = {0};
    struct target to;
    unsigned flags = 0;
    if (!flagged_from(arguments, &to, &flags) || !fields_from(to.given, fields, &what) ||
        !link_enter(to.link)) {
        return NULL;
    }
    int result = rg_stream_purge_with(to.link->client, to.name, &what, flags, &purged);
    link_leave();
    return result < 0 ? fail(result) : PyLong_FromUnsignedLongLong(purged.purged);
}

static PyObject *delete_stream(PyObject *Py_UNUSED(module), PyObject *arguments)
{
    struct target to;
    unsigned flags = 0;
    return flagged_from(arguments, &to, &flags) && link_enter(to.link)
               ? leave(rg_stream_delete_with(to.link->client, to.name, flags))
               : NULL;
}

static PyObject *delete_group(PyObject *Py_UNUSED(module), PyObject *arguments)
{
    struct target to;
    unsigned flags = 0;
    return flagged_from(arguments, &to, &flags) && link_enter(to.link)
               ? leave(rg_group_delete_with(to.link->client, to.name, to.group, flags))
               : NULL;
}

static PyObject *seek_group(PyObject *Py_UNUSED(module), PyObject *arguments)
{
    static const struct field fields[] = {GROUP(start.at), GROUP(start.value), {0}};
    struct rg_group_spec spec = {0};
    struct target to = {0};
    const uint8_t *stream_id = NULL;
    unsigned flags = 0;
    if (!PyArg_ParseTuple(arguments, "O!ssO!O&", link_type, &to.link, &to.name, &to.group,
                          &PyDict_Type, &to.given, stream_id_from, &stream_id) ||
        !fields_from(to.given, flag_fields, &flags) || !fields_from(to.given, fields, &spec) ||
        !link_enter(to.link)) {
        return NULL;
    }
    return leave(rg_group_seek_pinned(to.link->client, to.name, stream_id, to.group, spec.start,
                                      RG_GAP_ERROR, flags, NULL));
}

/* Call rg_group_pause or rg_group_resume, and return whether the group has changed. */
static PyObject *switch_group(PyObject *arguments, __typeof__(rg_group_pause) *call)
{
    struct target to;
    bool has_changed = false;
    if (!target_from(arguments, "O!ss", &to) || !link_enter(to.link)) {
        return NULL;
    }
    int result = call(to.link->client, to.name, to.group, &has_changed);
    link_leave();
    return result < 0 ? fail(result) : PyBool_FromLong(has_changed);
}

static PyObject *pause_group(PyObject *Py_UNUSED(module), PyObject *arguments)
{
    return switch_group(arguments, rg_group_pause);
}

static PyObject *resume_group(PyObject *Py_UNUSED(module), PyObject *arguments)
{
    return switch_group(arguments, rg_group_resume);
}

/* Apply a call to a group's offsets from "first" to "last", and return how many it has changed. */
static PyObject *change_offsets(PyObject *arguments, __typeof__(rg_dead_letters_replay) *call)
{
    static const struct field fields[] = {
        FIELD(rg_pending_range, first), FIELD(rg_pending_range, last), {0}};
    struct rg_pending_range range = {0};
    struct target to;
    uint64_t count = 0;
    if (!target_from(arguments, "O!ssO!", &to) || !fields_from(to.given, fields, &range) ||
        !link_enter(to.link)) {
        return NULL;
    }
    int result = call(to.link->client, to.name, to.group, range.first, range.last, &count);
    link_leave();
    return result < 0 ? fail(result) : PyLong_FromUnsignedLongLong(count);
}

static int release_from_all_members(struct rg_client *client, const char *stream, const char *group,
                                    uint64_t first, uint64_t last, uint64_t *ret_released)
{
    return rg_group_release(client, stream, group, first, last, 0, ret_released);
}

static PyObject *release_group(PyObject *Py_UNUSED(module), PyObject *arguments)
{
    return change_offsets(arguments, release_from_all_members);
}

static PyObject *replay_dead_letters(PyObject *Py_UNUSED(module), PyObject *arguments)
{
    return change_offsets(arguments, rg_dead_letters_replay);
}

static PyObject *drop_dead_letters(PyObject *Py_UNUSED(module), PyObject *arguments)
{
    return change_offsets(arguments, rg_dead_letters_drop);
}

static PyObject *list_dead_letters(PyObject *Py_UNUSED(module), PyObject *arguments)
{
    static const struct field fields[] = {
        LETTER(offset),     LETTER(reason),     LETTER(failed),     LETTER(attempts),
        LETTER(last_error), LETTER(dlq_stream), LETTER(dlq_offset), {0},
    };
    struct rg_dead_letters found;
    struct target to = {0};
    unsigned long long after = 0;
    if (!PyArg_ParseTuple(arguments, "O!ssK", link_type, &to.link, &to.name, &to.group, &after) ||
        !link_enter(to.link)) {
        return NULL;
    }
    int result = rg_dead_letters_list(to.link->client, to.name, to.group, after, 0, &found);
    link_leave();
    if (result < 0) {
        return fail(result);
    }
    PyObject *list = PyList_New(0);
    for (size_t i = 0; list != NULL && i < found.count; i++) {
        items_add(&list, fields_to(fields, &found.items[i]));
    }
    PyObject *page = Py_BuildValue("NN", list, PyBool_FromLong(found.more));
    rg_dead_letters_free(&found);
    return page;
}

static PyObject *set_floor(PyObject *Py_UNUSED(module), PyObject *arguments)
{
    static const struct field fields[] = {INFO(floor), {0}};
    struct rg_group_info info = {0};
    struct target to = {0};
    const char *note = NULL;
    if (!PyArg_ParseTuple(arguments, "O!ssO!z", link_type, &to.link, &to.name, &to.group,
                          &PyDict_Type, &to.given, &note) ||
        !fields_from(to.given, fields, &info) || !link_enter(to.link)) {
        return NULL;
    }
    return leave(rg_group_set_floor(to.link->client, to.name, to.group, info.floor, note));
}

static PyObject *get_texts(PyObject *Py_UNUSED(module), PyObject *arguments)
{
    static const struct field fields[] = {
        FIELD(rg_texts, subjects), FIELD(rg_texts, labels), FIELD(rg_texts, note), {0}};
    struct rg_texts texts;
    struct target to;
    if (!target_from(arguments, "O!sz", &to) || !link_enter(to.link)) {
        return NULL;
    }
    int result = rg_texts_get(to.link->client, to.name, to.group, &texts);
    link_leave();
    if (result < 0) {
        return fail(result);
    }
    PyObject *dict = fields_to(fields, &texts);
    rg_texts_free(&texts);
    return dict;
}

static PyObject *stream_info(PyObject *Py_UNUSED(module), PyObject *arguments)
{
    struct rg_stream_info info;
    struct rg_stream_counts counts;
    struct target to;
    if (!target_from(arguments, "O!s", &to) || !link_enter(to.link)) {
        return NULL;
    }
    int result = rg_stream_count(to.link->client, to.name, &info, &counts);
    link_leave();
    if (result < 0) {
        return fail(result);
    }
    return Py_BuildValue("KKKKINKKK", (unsigned long long) info.first_offset,
                         (unsigned long long) info.next_offset, (unsigned long long) info.bytes,
                         (unsigned long long) info.version, info.groups,
                         bytes_to((struct rg_bytes){info.stream_id, sizeof(info.stream_id)}),
                         (unsigned long long) counts.records, (unsigned long long) counts.removed,
                         (unsigned long long) counts.keys);
}

static PyObject *partitions(PyObject *Py_UNUSED(module), PyObject *arguments)
{
    struct rg_partitions found;
    struct target to;
    if (!target_from(arguments, "O!s", &to) || !link_enter(to.link)) {
        return NULL;
    }
    int result = rg_stream_partitions(to.link->client, to.name, &found);
    link_leave();
    if (result < 0) {
        return fail(result);
    }
    PyObject *list = PyList_New(0);
    for (size_t i = 0; list != NULL && i < found.count; i++) {
        items_add(&list, PyUnicode_FromString(found.streams[i]));
    }
    rg_partitions_free(&found);
    return list;
}

static PyObject *group_info(PyObject *Py_UNUSED(module), PyObject *arguments)
{
    static const struct field fields[] = {
        INFO(version),   INFO(floor),   INFO(next_offset),  INFO(lag),
        INFO(in_flight), INFO(delayed), INFO(dead),         INFO(paused),
        INFO(owner),     INFO(epoch),   INFO(member_count), {0},
    };
    struct rg_group_info info;
    struct target to;
    if (!target_from(arguments, "O!ss", &to) || !link_enter(to.link)) {
        return NULL;
    }
    int result = rg_group_info(to.link->client, to.name, to.group, &info);
    link_leave();
    if (result < 0) {
        return fail(result);
    }
    PyObject *dict = fields_to(fields, &info);
    rg_group_info_free(&info);
    return dict;
}

PyMethodDef admin_functions[] = {
    {"ensure_stream", ensure_stream, METH_VARARGS, NULL},
    {"ensure_group", ensure_group, METH_VARARGS, NULL},
    {"ensure_exchange", ensure_exchange, METH_VARARGS, NULL},
    {"delete_stream", delete_stream, METH_VARARGS, NULL},
    {"delete_group", delete_group, METH_VARARGS, NULL},
    {"delete_exchange", delete_exchange, METH_VARARGS, NULL},
    {"seek_group", seek_group, METH_VARARGS, NULL},
    {"set_floor", set_floor, METH_VARARGS, NULL},
    {"get_texts", get_texts, METH_VARARGS, NULL},
    {"stream_info", stream_info, METH_VARARGS, NULL},
    {"partitions", partitions, METH_VARARGS, NULL},
    {"group_info", group_info, METH_VARARGS, NULL},
    {"purge", purge, METH_VARARGS, NULL},
    {"pause_group", pause_group, METH_VARARGS, NULL},
    {"resume_group", resume_group, METH_VARARGS, NULL},
    {"release_group", release_group, METH_VARARGS, NULL},
    {"list_dead_letters", list_dead_letters, METH_VARARGS, NULL},
    {"replay_dead_letters", replay_dead_letters, METH_VARARGS, NULL},
    {"drop_dead_letters", drop_dead_letters, METH_VARARGS, NULL},
    {0},
};
