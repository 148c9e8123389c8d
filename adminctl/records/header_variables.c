/* header_variables: see the header. A publisher chooses the names, so it must never be able to set
 * a variable without our prefix, or to make the environment too large for a command. */
#include "adminctl/records/header_variables.h"

#include <ctype.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/base/base64.h"
#include "common/base/str.h"
#include "common/wire/batch.h"
#include "common/wire/pb.h"

#define PREFIX        "RAILGUN_HEADER_"
#define BINARY_SUFFIX "_BASE64"

enum { VARIABLES_MAX = 256, BYTES_MAX = 64 << 10 };

/* adminctl may itself be the command of another consumer. */
static void remove_inherited(void)
{
    LOCAL_BUF(names);
    LOCAL_BUF(name);
    for (char **entry = environ; *entry != NULL; entry++) {
        struct span text = span_of(*entry);
        if (span_begins_with(text, span_of(PREFIX))) {
            buf_append(&names, str_take(&text, '='));
            buf_append_byte(&names, '=');
        }
    }
    for (struct span rest = buf_span(&names); rest.size != 0;) {
        buf_set(&name, str_take(&rest, '='));
        (void) unsetenv(buf_text(&name)); /* the name is valid */
    }
}

static void put_name(struct span name, struct buf *variable)
{
    buf_append_text(variable, PREFIX);
    for (size_t i = 0; i < name.size; i++) {
        buf_append_byte(variable, isalnum(name.data[i]) ? (uint8_t) toupper(name.data[i]) : '_');
    }
}

/* Append the value to `text`. A binary value also extends the name in `variable`. */
static void put_value(struct span value, struct buf *variable, struct buf *text)
{
    if (pb_is_text(value) && span_find(value, '\0') == value.size) {
        buf_append(text, value);
    } else {
        buf_append_text(variable, BINARY_SUFFIX);
        base64_encode(text, value);
    }
}

/* Remove the variable that an earlier header of this name has set. Returns how many there were. */
static size_t remove_earlier(struct span name)
{
    LOCAL_BUF(variable);
    size_t count = 0;
    put_name(name, &variable);
    for (int form = 0; form < 2; form++) {
        count += getenv(buf_text(&variable)) != NULL;
        (void) unsetenv(buf_text(&variable)); /* the name is valid */
        buf_append_text(&variable, BINARY_SUFFIX);
    }
    return count;
}

void header_variables_set(struct span message)
{
    size_t count = 0;
    size_t bytes = 0;
    size_t omitted = 0;
    remove_inherited();
    /* setenv fails only without memory */
    for (struct span name, value; batch_header_next(&message, &name, &value) == 1;) {
        LOCAL_BUF(variable);
        LOCAL_BUF(text);
        omitted += remove_earlier(name);
        put_name(name, &variable);
        put_value(value, &variable, &text);
        if (count == VARIABLES_MAX || variable.size + text.size > BYTES_MAX - bytes) {
            omitted++;
            continue;
        }
        count++;
        bytes += variable.size + text.size;
        (void) setenv(buf_text(&variable), buf_text(&text), 1);
    }
    (void) setenv("RAILGUN_OMITTED_HEADERS", STR_FORMAT(32, "%zu", omitted), 1);
    const char *parent = getenv(PREFIX "TRACEPARENT");
    if (parent != NULL) {
        (void) setenv("TRACEPARENT", parent, 1);
        (void) setenv("TRACESTATE", or_empty(getenv(PREFIX "TRACESTATE")), 1);
    }
}
