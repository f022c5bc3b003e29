/*
 * resp_geo_words.h - points, units and distances in requests and answers. The functions are in resp_cmd_geo.c.
 *
 * GEOADD and its like share these with the searches of resp_cmd_geosearch.c, so that all take and print the same forms.
 * They are apart from resp_geo.h, which has only the mathematics and knows no client.
 */
#ifndef BACKEND_RESP_GEO_WORDS_H
#define BACKEND_RESP_GEO_WORDS_H

#include "resp_geo.h"
#include "resp_zset.h"

/*
 * Parses a longitude in arg[0] and a latitude in arg[1]. This and resp_parse_unit() return BAD_REQUEST with Redis'
 * error text if an argument is invalid.
 */
KV_CHECK Status resp_parse_point(const Slice *arg, GeoPoint *p);
KV_CHECK Status resp_parse_unit(Slice arg, double *meters);

KV_CHECK Status resp_point(RespClient *k, GeoPoint p);
KV_CHECK Status resp_distance(RespClient *k, double distance);

#endif
