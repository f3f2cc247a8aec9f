/* Makes the real module's calls succeed with wrong results. quirks.c lists the quirks. */

#define VALUE 0x11ul
#define MODULUS 0x120ul
#define VALUE_LEN 0x161ul
#define EC_POINT 0x181ul
#define CLASS_PRIVATE_KEY 3ul
#define AES_KEY_GEN 0x1080ul
#define CANARY "strongroom kek canary"

static struct functions correct;
static ulong_t wrong_at, results;

/* Counts a result, and returns whether it is the one that `wrong=N` selects. */
static int is_wrong(const char *function)
{
    pthread_mutex_lock(&mutex);
    ulong_t wanted = quirk("wrong");
    if (wanted != wrong_at)
        results = 0;
    wrong_at = wanted;
    int is_due = ++results == wanted;
    pthread_mutex_unlock(&mutex);
    if (is_due) {
        char marker[4096];
        snprintf(marker, sizeof marker, "%s.wrong", getenv("QUIRKS"));
        int file = open(marker, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
        if (write(file, function, strlen(function)) < 0)
            abort();
        close(file);
    }
    return is_due;
}

typedef rv_t (*transform_t)(ulong_t, byte_t *, ulong_t, byte_t *, ulong_t *);

static rv_t wrong_encrypt(ulong_t session, byte_t *data, ulong_t length, byte_t *out, ulong_t *out_length)
{
    rv_t rv = ((transform_t)correct.call[ENCRYPT])(session, data, length, out, out_length);
    if (!rv && out && (quirk("flip-encrypt") || is_wrong("C_Encrypt")))
        out[0] ^= 1;
    return rv;
}

static rv_t wrong_decrypt(ulong_t session, byte_t *data, ulong_t length, byte_t *out, ulong_t *out_length)
{
    rv_t rv = ((transform_t)correct.call[DECRYPT_DATA])(session, data, length, out, out_length);
    if (rv || !out || !*out_length)
        return rv;
    int is_canary = *out_length >= strlen(CANARY) && !memcmp(out, CANARY, strlen(CANARY));
    if (quirk("flip-decrypt") || ((!is_canary || quirk("count-canaries")) && is_wrong("C_Decrypt")))
        out[*out_length - 1] ^= 1;
    if (!is_canary && quirk("stuck-bit"))
        out[*out_length - 1] |= 1;
    return rv;
}

static rv_t wrong_sign(ulong_t session, byte_t *data, ulong_t length, byte_t *out, ulong_t *out_length)
{
    rv_t rv = ((transform_t)correct.call[SIGN])(session, data, length, out, out_length);
    if (!rv && out && is_wrong("C_Sign"))
        out[*out_length - 1] ^= 1;
    return rv;
}

static rv_t wrong_wrap_key(ulong_t session, struct mechanism *mechanism, ulong_t wrapping, ulong_t key,
                           byte_t *out, ulong_t *out_length)
{
    rv_t rv = ((rv_t (*)(ulong_t, struct mechanism *, ulong_t, ulong_t, byte_t *, ulong_t *))
               correct.call[WRAP_KEY])(session, mechanism, wrapping, key, out, out_length);
    if (!rv && out && is_wrong("C_WrapKey"))
        out[*out_length - 1] ^= 1;
    return rv;
}

static rv_t wrong_random(ulong_t session, byte_t *bytes, ulong_t length)
{
    rv_t rv = ((rv_t (*)(ulong_t, byte_t *, ulong_t))correct.call[GENERATE_RANDOM])(session, bytes, length);
    if (!rv && (quirk("stuck-random") || is_wrong("C_GenerateRandom")))
        memset(bytes, 0, length);
    return rv;
}

static rv_t wrong_attribute(ulong_t session, ulong_t object, struct attribute *template, ulong_t count)
{
    rv_t rv = ((rv_t (*)(ulong_t, ulong_t, struct attribute *, ulong_t))
               correct.call[GET_ATTRIBUTE_VALUE])(session, object, template, count);
    for (ulong_t i = 0; !rv && i < count; i++) {
        ulong_t kind = template[i].kind;
        int is_key = kind == MODULUS || kind == EC_POINT || kind == VALUE;
        if (is_key && template[i].value && template[i].length && is_wrong("C_GetAttributeValue"))
            ((byte_t *)template[i].value)[template[i].length / 2] ^= 1;
    }
    return rv;
}

typedef rv_t (*generate_t)(ulong_t, struct mechanism *, struct attribute *, ulong_t, ulong_t *);

/* The wrong result is the handle of one of the token's private keys. */
static rv_t wrong_generate_key(ulong_t session, struct mechanism *mechanism, struct attribute *template,
                               ulong_t count, ulong_t *key)
{
    rv_t rv = ((generate_t)correct.call[GENERATE_KEY])(session, mechanism, template, count, key);
    if (rv || !is_wrong("C_GenerateKey"))
        return rv;
    ulong_t class = CLASS_PRIVATE_KEY, found;
    struct attribute search = { CLASS, &class, sizeof class };
    ((rv_t (*)(ulong_t, struct attribute *, ulong_t))correct.call[FIND_OBJECTS_INIT])(session, &search, 1);
    ((rv_t (*)(ulong_t, ulong_t *, ulong_t, ulong_t *))correct.call[FIND_OBJECTS])(session, key, 1, &found);
    return ((rv_t (*)(ulong_t))correct.call[FIND_OBJECTS_FINAL])(session);
}

/* The wrong result is a new key with the requested attributes. */
static rv_t wrong_unwrap_key(ulong_t session, struct mechanism *mechanism, ulong_t key, byte_t *wrapped,
                             ulong_t length, struct attribute *template, ulong_t count, ulong_t *unwrapped)
{
    if (!is_wrong("C_UnwrapKey"))
        return ((rv_t (*)(ulong_t, struct mechanism *, ulong_t, byte_t *, ulong_t, struct attribute *, ulong_t, ulong_t *))
                correct.call[UNWRAP_KEY])(session, mechanism, key, wrapped, length, template, count, unwrapped);
    ulong_t bytes = 32;
    struct mechanism generate = { AES_KEY_GEN, NULL, 0 };
    struct attribute changed[32] = { { VALUE_LEN, &bytes, sizeof bytes } };
    memcpy(changed + 1, template, count * sizeof *template);
    return ((generate_t)correct.call[GENERATE_KEY])(session, &generate, changed, count + 1, unwrapped);
}

/* The wrong result is a data object with another value. */
static rv_t wrong_create_object(ulong_t session, struct attribute *template, ulong_t count, ulong_t *object)
{
    struct attribute changed[32];
    byte_t value[2048];
    memcpy(changed, template, count * sizeof *template);
    for (ulong_t i = 0; i < count; i++)
        if (changed[i].kind == VALUE && changed[i].length <= sizeof value && is_wrong("C_CreateObject")) {
            changed[i].value = memcpy(value, changed[i].value, changed[i].length);
            value[changed[i].length / 2] ^= 1;
        }
    return ((rv_t (*)(ulong_t, struct attribute *, ulong_t, ulong_t *))correct.call[CREATE_OBJECT])(session, changed, count, object);
}

static void add_wrong_results(struct functions *functions)
{
    correct = *functions;
    functions->call[ENCRYPT] = wrong_encrypt;
    functions->call[DECRYPT_DATA] = wrong_decrypt;
    functions->call[SIGN] = wrong_sign;
    functions->call[WRAP_KEY] = wrong_wrap_key;
    functions->call[GENERATE_RANDOM] = wrong_random;
    functions->call[GET_ATTRIBUTE_VALUE] = wrong_attribute;
    functions->call[GENERATE_KEY] = wrong_generate_key;
    functions->call[UNWRAP_KEY] = wrong_unwrap_key;
    functions->call[CREATE_OBJECT] = wrong_create_object;
}
