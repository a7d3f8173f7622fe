/* Binds the few functions that have a newer version on Debian 12 to the one that RHEL 9 also has. The new versions
   differ only in legacy error handling (hypot) and in thread cancellation (condition_variable::wait). The Swift runtime
   uses neither. link.sh redirects the calls with --wrap. */

#if defined(__x86_64__)
#define BASE_VERSION "GLIBC_2.2.5"
#else
#define BASE_VERSION "GLIBC_2.17"
#endif

double old_hypot(double x, double y);
float old_hypotf(float x, float y);
void old_wait(void *condition, void *lock);
__asm__(".symver old_hypot, hypot@" BASE_VERSION);
__asm__(".symver old_hypotf, hypotf@" BASE_VERSION);
__asm__(".symver old_wait, _ZNSt18condition_variable4waitERSt11unique_lockISt5mutexE@GLIBCXX_3.4.11");

double __wrap_hypot(double x, double y) { return old_hypot(x, y); }
float __wrap_hypotf(float x, float y) { return old_hypotf(x, y); }
void __wrap__ZNSt18condition_variable4waitERSt11unique_lockISt5mutexE(void *condition, void *lock) {
    old_wait(condition, lock);
}
