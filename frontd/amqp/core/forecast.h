/* forecast: tells from the beginning of a publish that its message could not be stored now. Then
 * the client waits for input memory behind all others (frontd/conn/budget.h). */
#ifndef FRONTD_AMQP_CORE_FORECAST_H
#define FRONTD_AMQP_CORE_FORECAST_H

#include <stdbool.h>

struct amqp_client;

/* Would an incomplete message of this client have to wait, as the publishes of other clients do? */
bool amqp_forecast_is_blocked(const struct amqp_client *client);

#endif
