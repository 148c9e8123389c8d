/* A sample: pong.c and ping.c call each other. */
int ping(void);

int pong(void)
{
    return ping();
}
