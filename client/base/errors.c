/* errors: names and texts of codes, and the details of a thread's last failed call.
 *
 * The details are stored per thread, not per client, so that a thread never reads the details of
 * another thread's failure, and because a failed rg_connect returns no client. This is the only
 * global variable of the library. */
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#include "common/base/err.h"
#include "common/base/name.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"
#include "common/wire/scan.h"

#include "client/base/client.h"

struct last_error {
    char text[CLIENT_DETAIL_SIZE];
    char kept[CLIENT_DETAIL_SIZE];
};
static _Thread_local struct last_error last_error;

const char *rg_error_name(int code)
{
    return err_name(code);
}

const char *rg_error_text(int code)
{
    return code == 0 ? "no error" : err_text(code);
}

bool error_is_for_now(int code)
{
    const struct err_info *info = err_find(code);
    return info != NULL && info->class_ == ERR_CLASS_RETRY;
}

bool rg_error_is_retryable(int code)
{
    const struct err_info *info = err_find(code);
    return error_is_for_now(code) || (info != NULL && info->class_ == ERR_CLASS_UNSURE) ||
           code == ERR_AGAIN || code == ERR_CLOSED;
}

const char *rg_last_error(struct rg_client *client)
{
    (void) client; /* the details belong to the thread, not to the client */
    return last_error.text;
}

const char *error_keep_text(const char *text)
{
    (void) snprintf(last_error.kept, sizeof(last_error.kept), "%s", text);
    return last_error.kept;
}

int error_check_names(const char *stream, const char *group)
{
    const char *problem = stream != NULL ? name_check(span_of(stream)) : NULL;
    if (problem != NULL) {
        return error_note(ERR_BAD_REQUEST, "stream: %s", problem);
    }
    problem = group != NULL ? name_check(span_of(group)) : NULL;
    return problem != NULL ? error_note(ERR_BAD_REQUEST, "group: %s", problem) : 0;
}

int error_note(int code, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    /* a long text is truncated */
    (void) vsnprintf(last_error.text, sizeof(last_error.text), format, arguments);
    va_end(arguments);
    return code;
}

int error_note_body(int code, struct span body)
{
    LOCAL_MESSAGE(Railgun__Error, error);
    LOCAL_BUF(text);
    if (SCAN_UNPACK(body, railgun__error, &error) < 0) {
        return error_note(code, "%s", err_text(code));
    }
    buf_append_text(&text, or_empty(error->detail));
    for (size_t i = 0; i < error->n_diff; i++) {
        const Railgun__Diff *diff = error->diff[i];
        buf_printf(&text, "%s%s: is %s, wanted %s", text.size != 0 ? "; " : "",
                   or_empty(diff->path), or_empty(diff->current), or_empty(diff->wanted));
    }
    if (text.size != 0) {
        (void) error_note(code, "%s", buf_text(&text));
    } else if (code != ERR_OUT_OF_RANGE || error->next_offset == 0) {
        (void) error_note(code, "%s", err_text(code));
    } else if (error->first_offset < error->next_offset) {
        (void) error_note(code, "the stream holds offsets %" PRIu64 " to %" PRIu64,
                          error->first_offset, error->next_offset - 1);
    } else {
        (void) error_note(code, "the stream is empty, and its next offset is %" PRIu64,
                          error->next_offset);
    }
    return code;
}

int error_of_wire(uint64_t code)
{
    /* codes of newer servers are returned unchanged */
    return code < 1000 ? -(int) code : ERR_INTERNAL;
}

int error_read(struct span body, struct error_view *ret_answer)
{
    if (error_view_check(body, ret_answer) < 0) {
        return 0;
    }
    return ret_answer->code != 0 ? error_of_wire(ret_answer->code) : ERR_INTERNAL;
}
