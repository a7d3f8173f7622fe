// headers/system.h and headers/waiting.h, on Win32 and Winsock as Windows 10 and Server 2016 have them; and what
// Embedded Swift wants of its system. The functions keep to the types of those headers.
#include <winsock2.h>
#include <ws2tcpip.h>
#include <windows.h>
#include <aclapi.h>
#include <mstcpip.h>
#include <ntsecapi.h>
#include <openssl/crypto.h>
#include <process.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

static __thread int32_t lastError;
int32_t *HSMCluster_errno(void) { return &lastError; }

static int32_t failed(void) {
    lastError = (int32_t)GetLastError();
    return -1;
}
// WSAGetLastError() is GetLastError() by another name.

// MARK: Time and waiting

int32_t HSMCluster_clock_gettime(int32_t clock, int64_t time[2]) {
    (void)clock;
    LARGE_INTEGER frequency, count;
    QueryPerformanceFrequency(&frequency);
    QueryPerformanceCounter(&count);
    time[0] = count.QuadPart / frequency.QuadPart;
    time[1] = count.QuadPart % frequency.QuadPart * 1000000000 / frequency.QuadPart;
    return 0;
}

int32_t HSMCluster_usleep(uint32_t microseconds) {
    Sleep((microseconds + 999) / 1000);
    return 0;
}

int32_t HSMCluster_getpid(void) { return (int32_t)GetCurrentProcessId(); }

int32_t HSMCluster_processors(void) { return (int32_t)GetActiveProcessorCount(ALL_PROCESSOR_GROUPS); }

void CSharedMemory_futex_wait(void *word, uint32_t expected, int64_t nanoseconds) {
    WaitOnAddress(word, &expected, sizeof expected, (DWORD)((nanoseconds + 999999) / 1000000));
}
void CSharedMemory_futex_wake(void *word) { WakeByAddressAll(word); }

int32_t HSMCluster_start_thread(uint32_t (*body)(void *), void *argument) {
    uintptr_t thread = _beginthreadex(NULL, 0, body, argument, 0, NULL);
    if (thread == 0) return ERROR_MAX_THRDS_REACHED;
    CloseHandle((HANDLE)thread);
    return 0;
}

void *HSMCluster_make_lock(void) {
    SRWLOCK *lock = malloc(sizeof *lock);
    if (lock == NULL) abort();
    InitializeSRWLock(lock);
    return lock;
}
void HSMCluster_free_lock(void *lock) { free(lock); }
void HSMCluster_lock(void *lock) { AcquireSRWLockExclusive(lock); }
int32_t HSMCluster_try_lock(void *lock) { return TryAcquireSRWLockExclusive(lock); }
void HSMCluster_unlock(void *lock) { ReleaseSRWLockExclusive(lock); }

// MARK: Sockets

struct polled {
    int32_t socket;
    int16_t events, revents;
};
enum { forData = 1, forRoom = 4 };

// With select, since WSAPoll keeps quiet about a connection that was refused (before Windows 10 2004).
int32_t CSharedMemory_poll(struct polled *polls, size_t count, int64_t nanoseconds) {
    fd_set data, room, over;
    FD_ZERO(&data);
    FD_ZERO(&room);
    FD_ZERO(&over);
    for (size_t index = 0; index < count && index < FD_SETSIZE; index++) {
        if (polls[index].socket < 0) continue;
        SOCKET socket = (SOCKET)polls[index].socket;
        if (polls[index].events & forData) FD_SET(socket, &data);
        if (polls[index].events & forRoom) FD_SET(socket, &room);
        FD_SET(socket, &over);
    }
    int64_t microseconds = (nanoseconds + 999) / 1000;
    struct timeval limit = {(LONG)(microseconds / 1000000), (LONG)(microseconds % 1000000)};
    int result = select(0, &data, &room, &over, nanoseconds < 0 ? NULL : &limit);
    if (result < 0) return failed();
    for (size_t index = 0; index < count && index < FD_SETSIZE; index++) {
        SOCKET socket = (SOCKET)polls[index].socket;
        bool isOver = FD_ISSET(socket, &over);
        polls[index].revents = (int16_t)((FD_ISSET(socket, &data) || isOver ? polls[index].events & forData : 0) |
                                         (FD_ISSET(socket, &room) || isOver ? polls[index].events & forRoom : 0));
    }
    return result;
}
int32_t HSMCluster_poll(struct polled *polls, uint64_t count, int32_t milliseconds) {
    return CSharedMemory_poll(polls, count, milliseconds * 1000000ll);
}

static int length(size_t count) { return count > INT_MAX ? INT_MAX : (int)count; }

int64_t HSMCluster_recv(int32_t socket, void *bytes, size_t count, int32_t flags) {
    (void)flags;
    int result = recv((SOCKET)socket, bytes, length(count), 0);
    return result < 0 ? failed() : result;
}
int64_t HSMCluster_send(int32_t socket, const void *bytes, size_t count, int32_t flags) {
    (void)flags;
    int result = send((SOCKET)socket, bytes, length(count), 0);
    return result < 0 ? failed() : result;
}
int32_t HSMCluster_shutdown(int32_t socket, int32_t how) { return shutdown((SOCKET)socket, how) ? failed() : 0; }
int32_t HSMCluster_close(int32_t socket) { return closesocket((SOCKET)socket) ? failed() : 0; }

int32_t HSMCluster_pending_error(int32_t socket) {
    int error = 0, size = sizeof error;
    if (getsockopt((SOCKET)socket, SOL_SOCKET, SO_ERROR, (char *)&error, &size)) return WSAGetLastError();
    return error;
}

static INIT_ONCE winsock = INIT_ONCE_STATIC_INIT;
static BOOL CALLBACK startWinsock(INIT_ONCE *once, void *parameter, void **context) {
    (void)once, (void)parameter, (void)context;
    WSADATA data;
    return WSAStartup(MAKEWORD(2, 2), &data) == 0;
}

int32_t HSMCluster_resolve(const char *host, uint16_t port, int32_t isNumeric, uint8_t *addresses, int32_t room) {
    if (!InitOnceExecuteOnce(&winsock, startWinsock, NULL, NULL)) return failed();
    wchar_t name[256], service[8];
    if (MultiByteToWideChar(CP_UTF8, MB_ERR_INVALID_CHARS, host, -1, name, 256) == 0) return failed();
    swprintf(service, 8, L"%u", port);
    ADDRINFOW hints = {.ai_socktype = SOCK_STREAM, .ai_flags = isNumeric ? AI_NUMERICHOST : 0}, *list;
    if (GetAddrInfoW(name, service, &hints, &list) != 0) return failed();
    int32_t used = 0;
    for (ADDRINFOW *entry = list; entry != NULL; entry = entry->ai_next) {
        int32_t size = (int32_t)entry->ai_addrlen;
        if (size > UINT8_MAX || used + 2 + size > room) break;
        addresses[used] = (uint8_t)size;
        addresses[used + 1] = (uint8_t)entry->ai_family;
        memcpy(addresses + used + 2, entry->ai_addr, (size_t)size);
        used += 2 + size;
    }
    FreeAddrInfoW(list);
    return used;
}

int32_t HSMCluster_connect(
    int32_t family, const uint8_t *address, int32_t size, int32_t idleSeconds, int32_t intervalSeconds) {
    SOCKET made = WSASocketW(family, SOCK_STREAM, IPPROTO_TCP, NULL, 0, WSA_FLAG_OVERLAPPED | WSA_FLAG_NO_HANDLE_INHERIT);
    if (made == INVALID_SOCKET) return failed();
    u_long yes = 1;
    DWORD returned;
    struct tcp_keepalive keepalive = {1, (ULONG)idleSeconds * 1000, (ULONG)intervalSeconds * 1000};
    setsockopt(made, IPPROTO_TCP, TCP_NODELAY, (const char *)&yes, sizeof yes);
    WSAIoctl(made, SIO_KEEPALIVE_VALS, &keepalive, sizeof keepalive, NULL, 0, &returned, NULL, NULL);
    if (ioctlsocket(made, FIONBIO, &yes) == 0 &&
        (connect(made, (const struct sockaddr *)address, size) == 0 || WSAGetLastError() == WSAEWOULDBLOCK))
        return (int32_t)made;  // Windows' handles have 32 significant bits.
    failed();
    closesocket(made);
    return -1;
}

// MARK: Files

// The path for functions that take UTF-16; to be freed.
static wchar_t *wide(const char *text) {
    int count = MultiByteToWideChar(CP_UTF8, 0, text, -1, NULL, 0);
    wchar_t *result = count > 0 ? malloc((size_t)count * sizeof *result) : NULL;
    if (result != NULL) MultiByteToWideChar(CP_UTF8, 0, text, -1, result, count);
    return result;
}

// Whether the list lets one of the groups read that every user belongs to. Who is denied something is not looked at: a
// key that needs this to be safe is not.
static bool isReadByAll(ACL *list) {
    static const WELL_KNOWN_SID_TYPE everybody[] = {
        WinWorldSid, WinAuthenticatedUserSid, WinBuiltinUsersSid, WinInteractiveSid, WinNetworkSid, WinBuiltinGuestsSid,
        WinAnonymousSid,
    };
    if (list == NULL) return true;
    for (DWORD index = 0; index < list->AceCount; index++) {
        ACCESS_ALLOWED_ACE *entry;
        if (!GetAce(list, index, (void **)&entry)) return true;
        if (entry->Header.AceType != ACCESS_ALLOWED_ACE_TYPE || entry->Header.AceFlags & INHERIT_ONLY_ACE) continue;
        if (!(entry->Mask & (FILE_READ_DATA | GENERIC_READ | GENERIC_ALL))) continue;
        for (size_t group = 0; group < sizeof everybody / sizeof *everybody; group++)
            if (IsWellKnownSid(&entry->SidStart, everybody[group])) return true;
    }
    return false;
}

int64_t HSMCluster_read_file(const char *path, uint8_t *bytes, int64_t room, int32_t *isExposed) {
    wchar_t *name = wide(path);
    HANDLE file = name == NULL ? INVALID_HANDLE_VALUE
                               : CreateFileW(name, GENERIC_READ, FILE_SHARE_READ | FILE_SHARE_WRITE | FILE_SHARE_DELETE, NULL,
                                             OPEN_EXISTING, 0, NULL);
    free(name);
    if (file == INVALID_HANDLE_VALUE) {
        failed();
        if (lastError == ERROR_PATH_NOT_FOUND) lastError = ERROR_FILE_NOT_FOUND;
        return -1;
    }
    LARGE_INTEGER size = {0};
    int64_t result = GetFileSizeEx(file, &size) ? size.QuadPart : failed();
    ACL *list = NULL;
    PSECURITY_DESCRIPTOR descriptor = NULL;
    DWORD problem = GetSecurityInfo(file, SE_FILE_OBJECT, DACL_SECURITY_INFORMATION, NULL, NULL, &list, NULL, &descriptor);
    *isExposed = problem != ERROR_SUCCESS || isReadByAll(list);
    LocalFree(descriptor);
    for (int64_t got = 0; result > 0 && got < room && got < result;) {
        DWORD count = 0;
        if (!ReadFile(file, bytes + got, (DWORD)length((size_t)(room - got)), &count, NULL)) result = failed();
        if (count == 0) break;
        got += count;
    }
    CloseHandle(file);
    return result;
}

int32_t HSMCluster_append(const char *path, const char *text) {
    wchar_t *name = wide(path);
    HANDLE file = name == NULL ? INVALID_HANDLE_VALUE
                               : CreateFileW(name, FILE_APPEND_DATA, FILE_SHARE_READ | FILE_SHARE_WRITE | FILE_SHARE_DELETE, NULL,
                                             OPEN_ALWAYS, FILE_ATTRIBUTE_NORMAL, NULL);
    free(name);
    if (file == INVALID_HANDLE_VALUE) return failed();
    DWORD written;
    // In one piece, so that lines of several processes don't mix.
    int32_t result = WriteFile(file, text, (DWORD)strlen(text), &written, NULL) ? 0 : failed();
    CloseHandle(file);
    return result;
}

static char configuration[4 * MAX_PATH];
static INIT_ONCE configurationIsKnown = INIT_ONCE_STATIC_INIT;
static BOOL CALLBACK findConfiguration(INIT_ONCE *once, void *parameter, void **context) {
    (void)once, (void)parameter, (void)context;
    wchar_t folder[MAX_PATH];
    DWORD count = GetEnvironmentVariableW(L"ProgramData", folder, MAX_PATH);
    if (count == 0 || count >= MAX_PATH) wcscpy(folder, L"C:\\ProgramData");
    int used = WideCharToMultiByte(CP_UTF8, 0, folder, -1, configuration, 3 * MAX_PATH, NULL, NULL);
    strcpy(configuration + (used > 0 ? used - 1 : 0), "\\HSMCluster\\provider.conf");
    return TRUE;
}
const char *HSMCluster_configuration_path(void) {
    InitOnceExecuteOnce(&configurationIsKnown, findConfiguration, NULL, NULL);
    return configuration;
}

// getenv(3), in UTF-8. There are no processes with raised privileges whose environment is a stranger's.
char *secure_getenv(const char *name) {
    static __thread char value[4 * MAX_PATH];
    wchar_t wideName[64], wideValue[MAX_PATH];
    if (MultiByteToWideChar(CP_UTF8, 0, name, -1, wideName, 64) == 0) return NULL;
    DWORD count = GetEnvironmentVariableW(wideName, wideValue, MAX_PATH);
    if (count == 0 || count >= MAX_PATH) return NULL;
    return WideCharToMultiByte(CP_UTF8, 0, wideValue, -1, value, sizeof value, NULL, NULL) > 0 ? value : NULL;
}

// MARK: Messages

// EventCreate.exe, which install.ps1 names as the source of texts, has those from 1 on.
enum { eventNumber = 1 };

void HSMCluster_timestamp(char *text, int32_t room) {
    SYSTEMTIME now;
    GetSystemTime(&now);
    snprintf(text, (size_t)room, "%04u-%02u-%02uT%02u:%02u:%02uZ", now.wYear, now.wMonth, now.wDay, now.wHour, now.wMinute,
             now.wSecond);
}

void HSMCluster_log(const char *line) {
    HANDLE output = GetStdHandle(STD_ERROR_HANDLE);
    DWORD written;
    if (output != NULL && output != INVALID_HANDLE_VALUE) {
        WriteFile(output, line, (DWORD)strlen(line), &written, NULL);
        WriteFile(output, "\r\n", 2, &written, NULL);
    }
    wchar_t *text = wide(line);
    HANDLE log = text == NULL ? NULL : RegisterEventSourceW(NULL, L"HSMCluster");
    if (log != NULL) {
        const wchar_t *texts[] = {text};
        ReportEventW(log, EVENTLOG_ERROR_TYPE, 0, eventNumber, NULL, 1, 0, texts, NULL);
        DeregisterEventSource(log);
    }
    free(text);
}

int32_t HSMCluster_text(int32_t error, char *text, int32_t room) {
    wchar_t words[512];
    DWORD count = FormatMessageW(
        FORMAT_MESSAGE_FROM_SYSTEM | FORMAT_MESSAGE_IGNORE_INSERTS | FORMAT_MESSAGE_MAX_WIDTH_MASK, NULL, (DWORD)error, 0, words,
        512, NULL);
    while (count > 0 && (words[count - 1] == L' ' || words[count - 1] == L'.')) count--;
    return count == 0 ? 0 : WideCharToMultiByte(CP_UTF8, 0, words, (int)count, text, room, NULL, NULL);
}

// MARK: The library in its process

// The library stays in a process that has loaded it, as on Linux (-z nodelete): a thread might still be in it. OpenSSL
// keeps something for each thread, and its archive can't see threads end.
BOOL WINAPI DllMain(HINSTANCE library, DWORD reason, void *reserved) {
    (void)reserved;
    HMODULE itself;
    if (reason == DLL_PROCESS_ATTACH)
        GetModuleHandleExW(
            GET_MODULE_HANDLE_EX_FLAG_PIN | GET_MODULE_HANDLE_EX_FLAG_FROM_ADDRESS, (const wchar_t *)library, &itself);
    if (reason == DLL_THREAD_DETACH) OPENSSL_thread_stop();
    return TRUE;
}

// MARK: What Embedded Swift wants

int posix_memalign(void **memory, size_t alignment, size_t size) {
    // malloc aligns to 16; nothing here wants more.
    if (alignment > 16) return ERROR_INVALID_PARAMETER;
    *memory = malloc(size > 0 ? size : 1);
    return *memory == NULL ? ERROR_NOT_ENOUGH_MEMORY : 0;
}

void arc4random_buf(void *bytes, size_t count) {
    if (!RtlGenRandom(bytes, (ULONG)count)) abort();
}

// Its tables of Unicode are for other systems. Without them a character is a scalar, and texts are equal when their
// bytes are.
uint16_t _swift_stdlib_getNormData(uint32_t scalar) { return (void)scalar, 0; }
uint32_t _swift_stdlib_getComposition(uint32_t first, uint32_t second) { return (void)first, (void)second, UINT32_MAX; }
uint32_t _swift_stdlib_getDecompositionEntry(uint32_t scalar) { return (void)scalar, 0; }
uint8_t _swift_stdlib_getGraphemeBreakProperty(uint32_t scalar) { return (void)scalar, 0; }
uint8_t _swift_stdlib_isInCB_Consonant(uint32_t scalar) { return (void)scalar, 0; }
uint8_t _swift_stdlib_isExtendedPictographic(uint32_t scalar) { return (void)scalar, 0; }
const uint8_t _swift_stdlib_nfd_decompositions[1] = {0};
uint64_t _swift_stdlib_getBinaryProperties(uint32_t scalar) {
    // White space, as far as ASCII has it.
    return scalar == ' ' || (scalar >= '\t' && scalar <= '\r') ? 1ull << 35 : 0;
}
