/*
 * environment.h - variables that set something for kvd or its clients.
 *
 * Settings can come from variables such as KVD_PORT, but container platforms generate variables with the same names.
 * This wrapper of getenv() tells the two apart by their values.
 */
#ifndef COMMON_ENVIRONMENT_H
#define COMMON_ENVIRONMENT_H

/*
 * getenv(), but NULL for a variable that Kubernetes or Docker made for a service of the same name: a service called
 * "kvd" gives every container of its namespace KVD_PORT=tcp://ADDRESS:PORT, one called "kvd-peer" KVD_PEER_PORT. Such a
 * value describes a service, it sets nothing.
 */
const char *environment_value(const char *name);

#endif
