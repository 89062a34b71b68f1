/* load_jni LIBRARY: loads Java's native library as a JVM does, and counts with it. For platforms without a JVM at hand. */
#include "../harness/check.h"
#include <dlfcn.h>
#include <pthread.h>
#include <stdint.h>

/* A JNIEnv points to a table of functions. The specification of JNI gives their indexes. Any other call crashes. */
enum { GET_VERSION = 4, GET_JAVA_VM = 219, EXCEPTION_CHECK = 228, FUNCTIONS = 256, JNI_VERSION_10 = 0xa0000 };
typedef void (*Function)(void);
static Function functions[FUNCTIONS];
static const Function *env = functions;

static int32_t get_version(void *self) {
    (void)self;
    return JNI_VERSION_10;
}

static int32_t get_java_vm(void *self, void **vm) {
    *vm = self; /* The library only stores it. */
    return 0;
}

static uint8_t exception_check(void *self) {
    (void)self;
    return 0;
}

static void *library;

static void *find(const char *name) {
    void *function = dlsym(library, name);
    CHECK(function);
    return function;
}

/* Calls a static method of org.queuecore.Native. */
#define NATIVE(result, name, ...) ((result (*)(void *, void *, ##__VA_ARGS__))find("Java_org_queuecore_Native_" #name))

static void *count(void *unused) {
    const int64_t tracker = NATIVE(int64_t, create)(&env, NULL);
    CHECK(tracker != 0);
    NATIVE(void, setLimit, int64_t, int64_t)(&env, NULL, tracker, 1000);
    CHECK(NATIVE(uint8_t, tryReserve, int64_t, int64_t)(&env, NULL, tracker, 600));
    CHECK(!NATIVE(uint8_t, tryReserve, int64_t, int64_t)(&env, NULL, tracker, 600));
    CHECK(NATIVE(int64_t, bytes, int64_t)(&env, NULL, tracker) == 600);
    NATIVE(void, free, int64_t)(&env, NULL, tracker);
    return unused;
}

int main(int argc, char **argv) {
    pthread_t thread;
    CHECK(argc == 2);
    functions[GET_VERSION] = (Function)get_version;
    functions[GET_JAVA_VM] = (Function)get_java_vm;
    functions[EXCEPTION_CHECK] = (Function)exception_check;
    library = dlopen(argv[1], RTLD_NOW);
    if (!library) {
        fprintf(stderr, "%s\n", dlerror());
        return 1;
    }
    /* The library has thread-local variables: in a thread that is older than it, and in a newer one. */
    count(NULL);
    CHECK(pthread_create(&thread, NULL, count, NULL) == 0 && pthread_join(thread, NULL) == 0);
    return 0;
}
