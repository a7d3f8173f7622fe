// The C libraries that read and write card lists.
#ifndef HSMCLUSTER_CSPREADSHEET_SHIM_H
#define HSMCLUSTER_CSPREADSHEET_SHIM_H

#include <dlfcn.h>
#include <expat.h>
#include <iconv.h>
#include <stdbool.h>
#include <zip.h>

// libzip is loaded at run time, because the same interface is libzip.so.4 on Debian 12 and libzip.so.5 elsewhere.
#define CZIP_FUNCTIONS(X) \
    X(close) X(discard) X(fclose) X(file_add) X(fopen_index) X(fread) X(open_from_source) X(set_file_compression) \
    X(source_buffer_create) X(source_close) X(source_file_create) X(source_free) X(source_keep) X(source_open) \
    X(source_read) X(source_stat) X(stat)
#define CZIP_DECLARE(name) __typeof__(zip_##name) *name;
#define CZIP_LOAD(name) && (zip->name = (__typeof__(zip->name))dlsym(library, "zip_" #name))

struct CZip {
    CZIP_FUNCTIONS(CZIP_DECLARE)
};

static inline bool CZip_load(struct CZip *zip) {
    void *library = dlopen("libzip.so.5", RTLD_NOW);
    if (!library) library = dlopen("libzip.so.4", RTLD_NOW);
    return library CZIP_FUNCTIONS(CZIP_LOAD);
}

#endif
