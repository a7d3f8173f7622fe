// libgfshare takes its random numbers from a global function pointer, which Swift 6 cannot set.
#ifndef HSMCLUSTER_CGFSHARE_SHIM_H
#define HSMCLUSTER_CGFSHARE_SHIM_H

#include <libgfshare.h>

static inline void CGFShare_set_random(gfshare_rand_func_t fill) { gfshare_fill_rand = fill; }

#endif
