/* messaging: the HTTP routes of the work queue, of topics and requests, of WebSocket and of
 * tickets. */
#ifndef FRONTD_HTTP_API_MESSAGING_H
#define FRONTD_HTTP_API_MESSAGING_H

#include "frontd/http/web/web.h"

extern const struct web_part api_queue;
extern const struct web_part api_socket;
extern const struct web_part api_tickets;
extern const struct web_part api_topics;

/* Answer BUS_TICKET. */
void api_tickets_on_ask(struct frontd *frontd, const struct bus_message *message);
/* Does a ticket for this token hold only in the namespace in which it was made? All do, except
 * those of operators. */
bool api_ticket_is_confined(const struct frontd *frontd, struct span token);
#define API_TICKET_IS_CONFINED "the ticket was made for another namespace"

/* Check the handshake of a WebSocket, and add the headers for web_upgrade. `protocol` is confirmed
 * if the client offers it. Returns false after web_fail. */
bool api_socket_accept(struct web_call *call, const char *protocol);

#endif
