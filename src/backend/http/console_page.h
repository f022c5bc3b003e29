/*
 * console_page.h - the page of console/, as the build has packed it (src/tools/pack_page.c).
 *
 * The console is the web interface that browsers get at GET /. Its HTML, script and style are compiled into the server
 * as one string, so it needs no files at run time, and loads with one request (http_console.c).
 */
#ifndef BACKEND_HTTP_CONSOLE_PAGE_H
#define BACKEND_HTTP_CONSOLE_PAGE_H

#include <stddef.h>

extern const char console_page[];
extern const size_t console_page_len;
/* The ETag of the page. It changes whenever the page does. */
extern const char console_page_tag[];
/* The value of the header Content-Security-Policy, which limits what a browser lets the page load and run. */
extern const char console_page_policy[];

#endif
