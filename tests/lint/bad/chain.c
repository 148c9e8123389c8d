/* chain: passes an error along three times, instead of returning early. */
int step(void);

int chain(void)
{
    int result = step();

    result = result == 0 ? step() : result;
    result = result != 0 ? result : step();
    result = result == 0 ? step() : result;
    return result;
}
