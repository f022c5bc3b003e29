/*
 * environment.c - a getenv() that ignores the variables which Kubernetes generates for services.
 *
 * kvd and its clients take settings from variables such as KVD_PORT. But for a service named "kvd", Kubernetes sets
 * KVD_PORT=tcp://ADDRESS:PORT in the containers, which is no valid port. So a value with such a scheme counts as
 * unset.
 *
 * It is called by one thread, while settings and addresses are read.
 */
#include <stdlib.h>
#include <string.h>

#include "common/environment.h"

/*
 * Protocols of a Kubernetes service, in small letters: {SVCNAME}_PORT=tcp://10.0.0.11:6379 (kubernetes.io, "Service",
 * environment variables).
 */
static const char *const service_schemes[] = { "tcp://", "udp://", "sctp://" };

const char *
environment_value(const char *name)
{
	const char *value = getenv(name);

	for (size_t i = 0; value != NULL && i < sizeof service_schemes / sizeof service_schemes[0]; i++)
		if (strncmp(value, service_schemes[i], strlen(service_schemes[i])) == 0)
			return NULL;
	return value;
}
