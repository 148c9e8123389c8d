/* A sample: ping.c and pong.c call each other. */
int pong(void);

int ping(void)
{
    return pong();
}
