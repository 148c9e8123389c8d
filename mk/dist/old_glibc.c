/* old_glibc: the one function that Debian's libcrypt needs, and that glibc lacks before 2.36.
 * libcrypt makes salts with it. */
#include <stdlib.h>
#include <sys/random.h>

void arc4random_buf(void *bytes, size_t size)
{
    if (getentropy(bytes, size) != 0) {
        abort();
    }
}
