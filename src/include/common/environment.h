/*
 * environment.h - variables that set something for kvd or its clients.
 *
 * Settings can come from variables such as KVD_PORT, but container platforms generate variables with the same names.
 * This wrapper of getenv() tells the two apart by their values.
 */
#ifndef COMMON_ENVIRONMENT_H
#define COMMON_ENVIRONMENT_H

/*
 * Works like getenv(), but returns NULL for a variable that Kubernetes or Docker has generated to describe a service.
 * For example, a service called "kvd" gives every container of its namespace KVD_PORT=tcp://ADDRESS:PORT.
 */
const char *environment_value(const char *name);

#endif
