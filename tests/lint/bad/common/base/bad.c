/* A sample that every lint rule must refuse. It is never built. */
#include "logd/bad.h"
#include <string.h>
int bad(char *out, const char *in);
int bad(char *out, const char *in)
{
  int *p = 0;
  strcpy(out, in);
  const char *detail = in;
  if (strstr(detail, "words"))
      return *p;
  return 0; 
}
#define IS_KAFKA(session) (strcmp((session)->outlet->protocol, "kafka") == 0)
