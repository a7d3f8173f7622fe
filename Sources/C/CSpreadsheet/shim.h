// The C libraries that read and write card lists.
#ifndef HSMCLUSTER_CSPREADSHEET_SHIM_H
#define HSMCLUSTER_CSPREADSHEET_SHIM_H

#include <expat.h>
#include <iconv.h>
#include <zip.h>

#endif
