/**
 * The names in Node.js that are no source of time, randomness or I/O, separated by white space. `sources.ts` lists the
 * others. Constants in capitals and names that begin with an underscore need no entry.
 */
export const HARMLESS: Readonly<Record<string, string>> = {
  globalThis: `
    AbortController AggregateError Array ArrayBuffer AsyncDisposableStack atob BigInt BigInt64Array BigUint64Array
    Boolean btoa Buffer ByteLengthQueuingStrategy CountQueuingStrategy Crypto CryptoKey DataView decodeURI
    decodeURIComponent DisposableStack DOMException encodeURI encodeURIComponent Error escape eval EvalError
    EventTarget Float16Array Float32Array Float64Array Function global globalThis Headers Infinity Int16Array
    Int32Array Int8Array isFinite isNaN Iterator JSON Map MessagePort NaN Navigator Number Object parseFloat
    parseInt Performance PerformanceEntry PerformanceMeasure PerformanceObserverEntryList PerformanceResourceTiming
    Promise Proxy queueMicrotask QuotaExceededError RangeError ReadableByteStreamController ReadableStream
    ReadableStreamBYOBReader ReadableStreamBYOBRequest ReadableStreamDefaultController ReadableStreamDefaultReader
    ReferenceError Reflect RegExp Set SharedArrayBuffer Storage String structuredClone SubtleCrypto SuppressedError
    Symbol SyntaxError TextDecoder TextDecoderStream TextEncoder TextEncoderStream TransformStream
    TransformStreamDefaultController TypeError Uint16Array Uint32Array Uint8Array Uint8ClampedArray undefined
    unescape URIError URL URLPattern URLSearchParams WeakMap WeakSet WritableStream WritableStreamDefaultController
    WritableStreamDefaultWriter`,
  AbortSignal: 'abort any',
  Atomics: 'add and compareExchange exchange isLockFree load notify or pause store sub xor',
  Date: 'parse UTC',
  Intl: `
    Collator DisplayNames DurationFormat getCanonicalLocales ListFormat Locale NumberFormat PluralRules
    RelativeTimeFormat Segmenter supportedValuesOf`,
  Math: `
    abs acos acosh asin asinh atan atan2 atanh cbrt ceil clz32 cos cosh exp expm1 f16round floor fround hypot imul
    log log10 log1p log2 max min pow round sign sin sinh sqrt tan tanh trunc`,
  Temporal: `
    Duration Instant PlainDate PlainDateTime PlainMonthDay PlainTime PlainYearMonth ZonedDateTime`,
  WebAssembly: `
    CompileError Exception Global Instance JSTag LinkError Memory Module promising RuntimeError SuspendError
    Suspending Table Tag validate`,
  performance: `
    clearResourceTimings markResourceTiming onresourcetimingbufferfull setResourceTimingBufferSize`,
  'node:assert': `
    Assert AssertionError deepEqual deepStrictEqual doesNotMatch doesNotReject doesNotThrow equal fail ifError match
    notDeepEqual notDeepStrictEqual notEqual notStrictEqual ok partialDeepStrictEqual rejects strict strictEqual
    throws`,
  'node:async_hooks': `
    AsyncLocalStorage AsyncResource asyncWrapProviders createHook executionAsyncId executionAsyncResource
    triggerAsyncId`,
  'node:buffer': `
    atob btoa Buffer constants INSPECT_MAX_BYTES isAscii isLatin1 isUtf8 kMaxLength kStringMaxLength
    resolveObjectURL transcode`,
  'node:cluster': `
    disconnect isMaster isPrimary isWorker schedulingPolicy settings setupMaster setupPrimary Worker workers`,
  'node:console': `
    clear Console context countReset createTask groupEnd profile profileEnd timeStamp`,
  'node:crypto': `
    Certificate Cipheriv constants createCipheriv createDecipheriv createHash createHmac createMac createPrivateKey
    createPublicKey createSecretKey createVerify Decipheriv getCipherInfo getCiphers getCurves getHashes getMacs
    hash Hash Hmac KeyObject parsePKCS12 privateDecrypt privateEncrypt publicDecrypt timingSafeEqual Verify
    X509Certificate`,
  'node:diagnostics_channel': `
    boundedChannel BoundedChannel channel Channel hasSubscribers subscribe tracingChannel unsubscribe`,
  'node:dns': 'getDefaultResultOrder setDefaultResultOrder',
  'node:dns/promises': 'getDefaultResultOrder setDefaultResultOrder',
  'node:domain': 'active create createDomain Domain',
  'node:events': `
    addAbortListener captureRejections captureRejectionSymbol defaultMaxListeners errorMonitor EventEmitter
    EventEmitterAsyncResource getEventListeners getMaxListeners init kMaxEventTargetListeners
    kMaxEventTargetListenersWarned listenerCount on once setMaxListeners usingDomains`,
  'node:fs': 'constants Dir Dirent Stats unwatchFile',
  'node:fs/promises': 'constants',
  'node:http': `
    CloseEvent IncomingMessage isValidHeaderName isValidHeaderValue maxHeaderSize MessageEvent METHODS
    OutgoingMessage setMaxIdleHTTPParsers STATUS_CODES validateHeaderName validateHeaderValue websocketMask
    websocketUnmask`,
  'node:http2': `
    constants getDefaultSettings getPackedSettings getUnpackedSettings Http2ServerRequest Http2ServerResponse
    sensitiveHeaders`,
  'node:inspector': 'console DOMStorage Network NetworkResources',
  'node:module': `
    builtinModules constants findSourceMap getSourceMapsSupport isBuiltin setSourceMapsSupport SourceMap
    stripTypeScriptTypes syncBuiltinESMExports wrap wrapper`,
  'node:net': `
    BlockList getDefaultAutoSelectFamily getDefaultAutoSelectFamilyAttemptTimeout isIP isIPv4 isIPv6
    setDefaultAutoSelectFamily setDefaultAutoSelectFamilyAttemptTimeout SocketAddress`,
  'node:os': 'constants devNull',
  'node:path': `
    basename delimiter dirname extname format isAbsolute join matchesGlob normalize parse posix relative resolve sep
    toNamespacedPath win32`,
  'node:perf_hooks': `
    constants Performance PerformanceEntry PerformanceMeasure PerformanceObserverEntryList PerformanceResourceTiming`,
  'node:process': `
    addUncaughtExceptionCaptureCallback domain emitWarning exitCode hasUncaughtExceptionCaptureCallback nextTick
    noProcessWarnings ref setSourceMapsEnabled setUncaughtExceptionCaptureCallback sourceMapsEnabled unref`,
  'node:punycode': 'decode encode toASCII toUnicode ucs2 version',
  'node:querystring': 'decode encode escape parse stringify unescape unescapeBuffer',
  'node:readline': `
    clearLine clearScreenDown createInterface cursorTo emitKeypressEvents Interface moveCursor promises`,
  'node:readline/promises': 'createInterface Interface Readline',
  'node:repl': `
    builtinModules isValidSyntax Recoverable REPL_MODE_SLOPPY REPL_MODE_STRICT writer`,
  'node:stream': `
    addAbortSignal compose destroy Duplex duplexPair finished getDefaultHighWaterMark isDestroyed isDisturbed
    isErrored isReadable isWritable PassThrough pipeline promises Readable setDefaultHighWaterMark Stream Transform
    Writable`,
  'node:stream/consumers': 'arrayBuffer blob buffer bytes json text',
  'node:stream/promises': 'finished pipeline',
  'node:stream/web': `
    ByteLengthQueuingStrategy CountQueuingStrategy
    ReadableByteStreamController ReadableStream ReadableStreamBYOBReader ReadableStreamBYOBRequest
    ReadableStreamDefaultController ReadableStreamDefaultReader ReadableStreamTee TextDecoderStream
    TextEncoderStream TransformStream TransformStreamDefaultController WritableStream
    WritableStreamDefaultController WritableStreamDefaultWriter`,
  'node:string_decoder': 'StringDecoder',
  'node:tls': `
    checkServerIdentity convertALPNProtocols createSecureContext getCertificateCompressionAlgorithms getCiphers
    SecureContext`,
  'node:url': `
    domainToASCII domainToUnicode fileURLToPath fileURLToPathBuffer format parse pathToFileURL resolve resolveObject
    Url URL URLPattern URLSearchParams urlToHttpOptions`,
  'node:util': `
    aborted callbackify convertProcessSignalToExitCode debug debuglog deprecate diff format formatWithOptions
    getCallSites getSystemErrorMap getSystemErrorMessage getSystemErrorName inherits inspect isArray
    isDeepStrictEqual isPartialDeepStrictEqual markPromiseAsHandled MIMEParams MIMEType parseArgs parseEnv promisify
    stripVTControlCharacters TextDecoder TextEncoder toUSVString transferableAbortController transferableAbortSignal
    types`,
  'node:util/types': `
    isAnyArrayBuffer isArgumentsObject isArrayBuffer isArrayBufferView isAsyncFunction isBigInt64Array
    isBigIntObject isBigUint64Array isBooleanObject isBoxedPrimitive isCryptoKey isDataView isDate isExternal
    isFloat16Array isFloat32Array isFloat64Array isGeneratorFunction isGeneratorObject isInt16Array isInt32Array
    isInt8Array isKeyObject isMap isMapIterator isModuleNamespaceObject isNativeError isNumberObject isPromise
    isProxy isRegExp isSet isSetIterator isSharedArrayBuffer isStringObject isSymbolObject isTypedArray
    isUint16Array isUint32Array isUint8Array isUint8ClampedArray isWeakMap isWeakSet`,
  'node:v8': `
    cachedDataVersionTag DefaultDeserializer DefaultSerializer deserialize Deserializer
    isStringOneByteRepresentation promiseHooks serialize Serializer startupSnapshot`,
  'node:vm': 'compileFunction constants isContext runInThisContext',
  'node:worker_threads': `
    getEnvironmentData isMarkedAsUntransferable markAsUncloneable markAsUntransferable MessagePort
    moveMessagePortToContext receiveMessageOnPort setEnvironmentData SHARE_ENV`,
  'node:zlib': `
    brotliCompressSync brotliDecompressSync codes constants crc32 crc32c createZipArchiveSync deflateRawSync
    deflateSync getMaxZipContentSize gunzipSync gzipSync inflateRawSync inflateSync setMaxZipContentSize unzipSync
    zstdCompressSync zstdDecompressSync`,
  'node:ffi': `
    dlclose exportArrayBuffer exportArrayBufferView exportBuffer exportString getCurrentEventLoop getFloat32
    getFloat64 getInt16 getInt32 getInt64 getInt8 getRawPointer getUint16 getUint32 getUint64 getUint8 setFloat32
    setFloat64 setInt16 setInt32 setInt64 setInt8 setUint16 setUint32 setUint64 setUint8 suffix toArrayBuffer
    toBuffer toString types`,
  'node:sea': 'getAsset getAssetAsBlob getAssetKeys getRawAsset isSea',
  'node:sqlite': 'constants Session Statement StatementSync',
  'node:test': `
    after afterEach assert before beforeEach describe expectFailure getTestContext it only skip suite test todo`,
  'node:test/reporters': 'dot junit lcov spec tap',
}
