// Makes the test program run one test at a time, unless its caller has chosen another number.
//
// Swift Testing otherwise starts all tests at once. Those that only compute then occupy its few threads until the
// timeouts of the others expire. A package cannot give `swift test` default options, so this sets the environment
// before the tests start.

#include <stdlib.h>

__attribute__((constructor)) static void run_tests_serially(void) {
    setenv("SWT_EXPERIMENTAL_MAXIMUM_PARALLELIZATION_WIDTH", "1", 0);
}
