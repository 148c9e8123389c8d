/* output: see the header. */
#include "adminctl/base/output.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <unistd.h>

#include "common/base/err.h"

static int write_error; /* errno of the first failed write */

int output_write_to(int fd, struct span bytes)
{
    while (bytes.size > 0) {
        ssize_t size = write(fd, bytes.data, bytes.size);
        if (size >= 0) {
            bytes = span_make(bytes.data + size, bytes.size - (size_t) size);
        } else if (errno == EAGAIN) { /* a non-blocking pipe is full */
            (void) poll(&(struct pollfd){.fd = fd, .events = POLLOUT}, 1, -1);
        } else { /* also EINTR: only a request to stop the program interrupts the write */
            return ERR_IO;
        }
    }
    return 0;
}

int output_write(struct span text)
{
    /* fflush writes what printf has buffered */
    if (write_error == 0 && (fflush(stdout) != 0 || output_write_to(STDOUT_FILENO, text) != 0)) {
        write_error = errno;
    }
    return write_error == 0 ? 0 : write_error == EPIPE ? ERR_CLOSED : ERR_IO;
}

bool output_is_lost(void)
{
    return write_error != 0 && write_error != EPIPE;
}

int output_close(void)
{
    (void) output_write((struct span){0});
    /* Some file systems report a full disk only when the file is closed. */
    if (close(STDOUT_FILENO) < 0 && write_error == 0) {
        write_error = errno;
    }
    return output_is_lost() ? write_error : 0;
}

static struct output **diverted;

void output_divert(struct output **place)
{
    diverted = place;
}

bool output_is_diverted(void)
{
    return diverted != NULL;
}

int output_finish(struct output **self)
{
    LOCAL_BUF(out);
    if (diverted != NULL) {
        output_discard(diverted);
        *diverted = *self;
        *self = NULL;
        return 0;
    }
    output_render(self, &out);
    return output_write(buf_span(&out)) == ERR_IO ? ERR_IO : 0;
}
