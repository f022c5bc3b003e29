/*
 * own_names.h - a name service for tests: one name that stands for the addresses that the test says.
 *
 * Included once by a program that is linked with --wrap for getaddrinfo and freeaddrinfo (test.mk). Other names are
 * looked up as usual.
 */
#ifndef OWN_NAMES_H
#define OWN_NAMES_H

#include <arpa/inet.h>
#include <netdb.h>
#include <netinet/in.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

int __real_getaddrinfo(const char *host, const char *service, const struct addrinfo *hints,
					   struct addrinfo **list);
int __wrap_getaddrinfo(const char *host, const char *service, const struct addrinfo *hints,
					   struct addrinfo **list);
void __real_freeaddrinfo(struct addrinfo *list);
void __wrap_freeaddrinfo(struct addrinfo *list);

#define OWN_NAME "several.example"
#define OWN_ADDRESSES_MAX 8
static const char *own_addresses[OWN_ADDRESSES_MAX + 1];
static struct addrinfo own_infos[OWN_ADDRESSES_MAX];
static struct sockaddr_in own_sockaddrs[OWN_ADDRESSES_MAX];

/* The addresses, in this order, NULL at the end. */
static inline void
own_name_means(const char *const *addresses)
{
	int n = 0;

	while (n < OWN_ADDRESSES_MAX && addresses[n] != NULL) {
		own_addresses[n] = addresses[n];
		n++;
	}
	own_addresses[n] = NULL;
}

int
__wrap_getaddrinfo(const char *host, const char *service, const struct addrinfo *hints,
				   struct addrinfo **list)
{
	if (host == NULL || strcmp(host, OWN_NAME) != 0)
		return __real_getaddrinfo(host, service, hints, list);
	if (hints->ai_flags & AI_NUMERICHOST)
		return EAI_NONAME;
	for (int i = 0; own_addresses[i] != NULL; i++) {
		own_sockaddrs[i] = (struct sockaddr_in) { .sin_family = AF_INET,
												  .sin_port = htons((uint16_t) strtoul(service, NULL, 10)) };
		if (inet_pton(AF_INET, own_addresses[i], &own_sockaddrs[i].sin_addr) != 1)
			abort();
		own_infos[i] =
			(struct addrinfo) { .ai_family = AF_INET,
								.ai_socktype = SOCK_STREAM,
								.ai_addr = (struct sockaddr *) &own_sockaddrs[i],
								.ai_addrlen = sizeof own_sockaddrs[i],
								.ai_next = own_addresses[i + 1] != NULL ? &own_infos[i + 1] : NULL };
	}
	*list = own_infos;
	return 0;
}

void
__wrap_freeaddrinfo(struct addrinfo *list)
{
	if (list != own_infos)
		__real_freeaddrinfo(list);
}

#endif
