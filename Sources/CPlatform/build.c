// The build identifier, which Package.swift defines for release builds.

#include "CPlatform.h"

#ifndef PATRONI_BUILD
#define PATRONI_BUILD ""
#endif

const char *cplatform_build(void) { return PATRONI_BUILD; }
