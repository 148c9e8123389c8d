/* wrong_port: see the header. Asks only the first address that the user has given, and must never
 * send a token. */
#include "adminctl/base/wrong_port.h"

#include <sys/socket.h>
#include <sys/time.h>

#include "client/base/addresses.h"
#include "client/base/url.h"
#include "common/base/str.h"
#include "common/store/fs.h"

/* Kafka's ApiVersions with the correlation ID "port". An HTTP server refuses its first line, or
 * skips it and answers the request in the client ID. NATS speaks first, and AMQP names its
 * version. Railgun's own port also serves HTTP, but not after these first bytes. */
static const char first[] = "\0\0\0\x1f\0\x12\0\0port\0\x15\r\nHEAD / HTTP/1.0\r\n\r\n";
/* Some HTTP servers hang up at a zero byte, such as libmicrohttpd 1.0. They skip an empty line. */
static const char second[] = "\r\nHEAD / HTTP/1.0\r\n\r\n";

static const char *ask(const struct sockaddr_storage *target, socklen_t size, struct span question)
{
    const struct timeval patience = {.tv_sec = 1};
    char answer[8];
    LOCAL_FD(fd, socket(target->ss_family, SOCK_STREAM | SOCK_CLOEXEC, 0));
    if (fd < 0 || setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &patience, sizeof(patience)) < 0 ||
        setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof(patience)) < 0 ||
        connect(fd, (const struct sockaddr *) target, size) < 0 ||
        send(fd, question.data, question.size, MSG_NOSIGNAL) < 0 ||
        recv(fd, answer, sizeof(answer), MSG_WAITALL) != sizeof(answer)) {
        return NULL;
    }
    return memcmp(answer, "INFO ", 5) == 0      ? "a NATS"
           : memcmp(answer, "HTTP/", 5) == 0    ? "an HTTP"
           : memcmp(answer, "AMQP", 4) == 0     ? "an AMQP"
           : memcmp(answer + 4, "port", 4) == 0 ? "a Kafka"
                                                : NULL;
}

static const char *protocol_at(const struct sockaddr_storage *target, socklen_t size)
{
    const char *protocol = ask(target, size, span_make(first, sizeof(first) - 1));
    return protocol != NULL ? protocol : ask(target, size, span_of(second));
}

const char *wrong_port_of(const char *server)
{
    struct url url = {.hosts = span_of(server)};
    struct addresses addresses = {0};
    struct address_targets targets = {0};
    char hosts[URL_SIZE_MAX];
    const char *problem = NULL;
    const char *protocol = NULL;
    (void) url_parse(span_of(server), &url, &problem); /* else it has only hosts */
    if (str_copy(hosts, sizeof(hosts), url.hosts) == 0 && addresses_parse(&addresses, hosts) == 0 &&
        addresses.items[0].port != 0 && address_resolve(&addresses.items[0], &targets) == 0) {
        for (size_t i = 0; protocol == NULL && i < targets.count && i < 2; i++) { /* IPv6, IPv4 */
            protocol = protocol_at(&targets.items[i], targets.sizes[i]);
        }
    }
    addresses_release(&addresses);
    return protocol;
}
