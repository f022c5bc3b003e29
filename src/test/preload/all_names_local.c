/*
 * all_names_local.c - a library for LD_PRELOAD with which every host name leads to 127.0.0.1, without a name server.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <netdb.h>
#include <stddef.h>

int
getaddrinfo(const char *name, const char *service, const struct addrinfo *req, struct addrinfo **pai)
{
	int (*real)(const char *, const char *, const struct addrinfo *, struct addrinfo **);

	if (req == NULL || (req->ai_flags & AI_NUMERICHOST) == 0)
		name = "127.0.0.1";
	*(void **) &real = dlsym(RTLD_NEXT, "getaddrinfo");
	return real(name, service, req, pai);
}
