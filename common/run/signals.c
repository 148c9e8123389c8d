/* signals: see the header. It is apart from common/daemon, so that adminctl need not load the
 * libraries of the HTTP server at each start. */
#include "common/run/signals.h"

#include <signal.h>

void signals_ignore_stray(void)
{
    /* After `stty tostop`, a background process gets SIGTTOU when it logs to the terminal, and
     * would stop. */
    static const int ignored[] = {SIGPIPE, SIGXFSZ, SIGUSR1, SIGUSR2, SIGALRM, SIGTTOU};
    for (size_t i = 0; i < sizeof(ignored) / sizeof(ignored[0]); i++) {
        (void) signal(ignored[i], SIG_IGN); /* fails only for an invalid signal number */
    }
}
