/* Uses the library as a C program does. The first argument is its path, and the second a key's label.
 *
 * Threads sign without pause while the main thread forks, and signals interrupt their system calls. The key is an Ed25519 key,
 * whose signatures are deterministic. So each result is compared with one that was made before the threads started.
 */
#define _GNU_SOURCE
#include <dirent.h>
#include <dlfcn.h>
#include <p11-kit/pkcs11.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#define CHECK(condition) \
    do { if (!(condition)) { fprintf(stderr, "line %d: %s\n", __LINE__, #condition); _exit(1); } } while (0)
#define OK(call) CHECK(p11->call == CKR_OK)

enum { THREADS = 4, CHILDREN = 24, SIGNATURE_BYTES = 64 };

static CK_FUNCTION_LIST *p11;
static char *label;
static CK_OBJECT_HANDLE key;
static CK_MECHANISM eddsa = {CKM_EDDSA, NULL, 0};
static CK_BYTE expected[THREADS + CHILDREN][SIGNATURE_BYTES];
static atomic_bool is_done, is_unloaded;
static atomic_int stopped;

static CK_SESSION_HANDLE open_session(void) {
    CK_SESSION_HANDLE session;
    OK(C_OpenSession(0, CKF_SERIAL_SESSION, NULL, NULL, &session));
    return session;
}

static CK_SESSION_HANDLE start(void) {
    OK(C_Initialize(NULL));
    CHECK(p11->C_Initialize(NULL) == CKR_CRYPTOKI_ALREADY_INITIALIZED);
    CK_SESSION_HANDLE session = open_session();
    OK(C_Login(session, CKU_USER, NULL, 0));
    CK_OBJECT_CLASS class = CKO_PRIVATE_KEY;
    CK_ATTRIBUTE template[] = {{CKA_CLASS, &class, sizeof class}, {CKA_LABEL, label, strlen(label)}};
    CK_ULONG count;
    OK(C_FindObjectsInit(session, template, 2));
    OK(C_FindObjects(session, &key, 1, &count));
    OK(C_FindObjectsFinal(session));
    CHECK(count == 1);
    return session;
}

/* Asking for the length, or giving a buffer that is too small, must not end the operation. */
static void sign(CK_SESSION_HANDLE session, long message, CK_BYTE *signature) {
    CK_BYTE *data = (CK_BYTE *)&message;
    CK_ULONG length = 0;
    OK(C_SignInit(session, &eddsa, key));
    OK(C_Sign(session, data, sizeof message, NULL, &length));
    CHECK(length-- == SIGNATURE_BYTES);
    CHECK(p11->C_Sign(session, data, sizeof message, signature, &length) == CKR_BUFFER_TOO_SMALL);
    OK(C_Sign(session, data, sizeof message, signature, &length));
    CHECK(p11->C_Sign(session, data, sizeof message, signature, &length) == CKR_OPERATION_NOT_INITIALIZED);
}

static void check_signature(CK_SESSION_HANDLE session, long message) {
    CK_BYTE signature[SIGNATURE_BYTES];
    sign(session, message, signature);
    CHECK(memcmp(signature, expected[message], sizeof signature) == 0);
}

static void *keep_signing(void *message) {
    CK_SESSION_HANDLE session = open_session();
    while (!is_done) check_signature(session, (long)message);
    /* This thread exits after `dlclose`. */
    stopped++;
    while (!is_unloaded) usleep(1000);
    return NULL;
}

static int count_entries(const char *path) {
    DIR *folder = opendir(path);
    int count = -2;
    while (readdir(folder)) count++;
    closedir(folder);
    return count;
}

static void ignore(int signal) { (void)signal; }

int main(int count, char **arguments) {
    CHECK(count == 3);
    label = arguments[2];
    int files = count_entries("/proc/self/fd");
    void *library = dlopen(arguments[1], RTLD_NOW);
    CHECK(((CK_C_GetFunctionList)dlsym(library, "C_GetFunctionList"))(&p11) == CKR_OK);
    CK_SESSION_HANDLE session = start();
    for (long message = 0; message < THREADS + CHILDREN; message++) sign(session, message, expected[message]);
    CHECK(count_entries("/proc/self/task") == 1);
    for (int number = 1; number < 32; number++) {
        struct sigaction action;
        CHECK(sigaction(number, NULL, &action) == 0);
        CHECK(action.sa_handler == SIG_DFL || action.sa_handler == SIG_IGN);
    }
    /* A child inherits no idle connection. */
    if (fork() == 0) exit(count_entries("/proc/self/fd") != files);

    sigaction(SIGUSR1, &(struct sigaction){.sa_handler = ignore}, NULL);
    pthread_t threads[THREADS];
    for (long number = 0; number < THREADS; number++) pthread_create(&threads[number], NULL, keep_signing, (void *)number);
    for (long message = THREADS; message < THREADS + CHILDREN; message++) {
        pthread_kill(threads[message % THREADS], SIGUSR1);
        if (fork() == 0) {
            alarm(120);
            /* Half of the children initialize again, and the others keep using the inherited session. */
            if (message % 2) session = start();
            for (int round = 0; round < 5; round++) check_signature(session, message);
            exit(0);
        }
        check_signature(session, message);
    }
    int status, exited = 0;
    for (; wait(&status) > 0; exited++) CHECK(status == 0);
    CHECK(exited == CHILDREN + 1);

    is_done = 1;
    while (stopped < THREADS) usleep(1000);
    OK(C_Finalize(NULL));
    CHECK(count_entries("/proc/self/fd") == files);
    dlclose(library);
    is_unloaded = 1;
    for (int number = 0; number < THREADS; number++) pthread_join(threads[number], NULL);
    puts("done");
}
