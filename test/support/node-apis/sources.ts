/**
 * The sources of time, randomness and I/O in Node.js, by what the simulator does with each. `harmless.ts` lists all
 * other names, and `packages/dev/src/sim/node/patch/node-apis.test.ts` checks both lists.
 *
 * A name that the running Node.js lacks is ignored, so keep the names of every release of Node.js 26.
 */

/** The names of one owner, separated by white space. */
export interface Treatments {
  /** A patch replaces it with a deterministic version. */
  readonly replaced?: string
  /** A patch fails the run, before the call has an effect. */
  readonly refused?: string
  /** It creates a real asynchronous resource, for which `real-io-detector.ts` fails the run. */
  readonly detected?: string
  /** It has no patch itself, and reaches a source only through members or functions that have one. */
  readonly indirect?: string
  /** It reads the host's files or configuration, or sets an option. The result is the same in every run. */
  readonly host?: string
  /** It can differ between runs. `docs/services/reference/simulator.md` says so. */
  readonly escapes?: string
}

const TIMERS = 'setTimeout setInterval setImmediate clearTimeout clearInterval clearImmediate'

const FILE_READS = 'access lstat readFile readdir realpath stat'
const FILE_WRITES = `
  appendFile chmod chown copyFile cp lchmod lchown link lutimes mkdir mkdtemp mkstemp rename rm rmdir symlink truncate
  unlink utimes writeFile`
const DESCRIPTOR_WRITES = 'fchmod fchown ftruncate futimes'
const DESCRIPTOR_CALLS = 'close fdatasync fstat fsync read readv writev'

const DNS: Treatments = {
  replaced: 'lookup',
  refused: `
    lookupService resolve resolve4 resolve6 resolveAny resolveCaa resolveCname resolveMx resolveNaptr resolveNs
    resolvePtr resolveSoa resolveSrv resolveTlsa resolveTxt reverse`,
  indirect: 'Resolver promises',
  host: 'getServers setServers',
}

const COMPRESSIONS = `
  Deflate Inflate Gzip Gunzip DeflateRaw InflateRaw Unzip BrotliCompress BrotliDecompress ZstdCompress ZstdDecompress`

/** The owner is a global, a member of one, or a built-in module. */
export const SOURCES: Readonly<Record<string, Treatments>> = {
  globalThis: {
    replaced: `${TIMERS} Date fetch File PerformanceMark Request Response sessionStorage`,
    refused: 'WebSocket',
    detected: 'BroadcastChannel MessageChannel',
    indirect: `
      AbortSignal Atomics Blob CloseEvent CompressionStream console crypto CustomEvent DecompressionStream ErrorEvent
      Event FormData Intl localStorage Math MessageEvent navigator performance PerformanceObserver process Temporal
      WebAssembly`,
    escapes: 'FinalizationRegistry WeakRef',
  },
  AbortSignal: { replaced: 'timeout' },
  // `wait` blocks as a long computation does, and takes no simulated time.
  Atomics: { refused: 'waitAsync', host: 'wait' },
  Date: { replaced: 'now' },
  Intl: { indirect: 'DateTimeFormat' },
  Math: { replaced: 'random' },
  Temporal: { indirect: 'Now' },
  'Temporal.Now': {
    replaced: 'instant plainDateISO plainDateTimeISO plainTimeISO zonedDateTimeISO',
    indirect: 'timeZoneId',
  },
  WebAssembly: { replaced: 'compile compileStreaming instantiate instantiateStreaming' },
  crypto: { replaced: 'getRandomValues randomUUID', indirect: 'subtle' },
  'crypto.subtle': {
    replaced: `
      decapsulateBits decapsulateKey decrypt deriveBits deriveKey digest encrypt exportKey getPublicKey importKey sign
      unwrapKey verify wrapKey`,
    refused: 'encapsulateBits encapsulateKey generateKey',
  },
  navigator: {
    replaced: 'hardwareConcurrency',
    indirect: 'locks',
    host: 'language languages platform userAgent',
  },
  'navigator.locks': { replaced: 'query request' },
  performance: {
    replaced: `
      clearMarks clearMeasures eventLoopUtilization getEntries getEntriesByName getEntriesByType mark measure
      nodeTiming now timeOrigin timerify toJSON`,
  },

  'node:buffer': { replaced: 'File', indirect: 'Blob' },
  'node:child_process': {
    refused: 'exec execFile execFileSync execSync fork spawn spawnSync',
    indirect: 'ChildProcess',
  },
  'node:cluster': { indirect: 'fork' },
  'node:console': {
    replaced: 'debug error info log trace warn',
    indirect: 'assert count dir dirxml group groupCollapsed table time timeEnd timeLog',
  },
  'node:crypto': {
    replaced: `
      prng pseudoRandomBytes randomBytes randomFill randomFillSync randomInt randomUUID randomUUIDv7 rng
      argon2 argon2Sync checkPrime checkPrimeSync decapsulate diffieHellman hkdf hkdfSync pbkdf2 pbkdf2Sync scrypt
      scryptSync createSign publicEncrypt sign verify`,
    refused: `
      createDiffieHellman DiffieHellman encapsulate generateKey generateKeyPair generateKeyPairSync generateKeySync
      generatePrime generatePrimeSync`,
    indirect: `
      createDiffieHellmanGroup createECDH DiffieHellmanGroup ECDH getDiffieHellman getRandomValues Sign subtle webcrypto`,
    host: 'fips getFips secureHeapUsed setEngine setFips',
  },
  'node:dgram': { refused: 'createSocket', indirect: 'Socket' },
  'node:dns': DNS,
  'node:dns/promises': DNS,
  // The other functions need a library or a pointer, which only these can provide.
  'node:ffi': { refused: 'dlopen dlsym DynamicLibrary' },
  // These are the treatments in a service. A program has its own module, in `loader/file-system.ts`.
  'node:fs': {
    replaced: `${FILE_READS} write writeSync`,
    refused: `
      ${FILE_WRITES} ${DESCRIPTOR_WRITES} ${withSuffix(`${FILE_WRITES} ${DESCRIPTOR_WRITES}`, 'Sync')}
      createReadStream createWriteStream mkdtempDisposableSync open openAsBlob openAsBlobSync opendir openSync`,
    detected: `${DESCRIPTOR_CALLS} glob readlink statfs watch watchFile`,
    indirect: 'exists FileReadStream FileWriteStream promises ReadStream Utf8Stream WriteStream',
    host: `
      ${withSuffix(`${FILE_READS} ${DESCRIPTOR_CALLS}`, 'Sync')}
      existsSync globSync opendirSync readlinkSync statfsSync`,
  },
  'node:fs/promises': {
    replaced: FILE_READS,
    refused: `${FILE_WRITES} mkdtempDisposable open opendir`,
    detected: 'glob readlink statfs watch',
  },
  'node:http': {
    refused: 'setGlobalProxyFromEnv WebSocket',
    indirect: 'Agent ClientRequest createServer get globalAgent request Server ServerResponse',
  },
  'node:http2': { refused: 'connect createSecureServer createServer performServerHandshake' },
  'node:https': { indirect: 'Agent createServer get globalAgent request Server' },
  'node:inspector': { refused: 'open', host: 'close url waitForDebugger', escapes: 'Session' },
  // A program has its own module, in `loader/module-api.ts`.
  'node:module': {
    host: `
      createRequire enableCompileCache findPackageJSON flushCompileCache getCompileCacheDir globalPaths Module register
      registerHooks runMain`,
  },
  'node:net': {
    refused: 'BoundSocket',
    indirect: 'connect createConnection createServer Server Socket Stream',
  },
  'node:os': {
    replaced:
      'availableParallelism cpus freemem hostname loadavg networkInterfaces totalmem uptime',
    refused: 'setPriority',
    host: 'arch endianness getPriority homedir machine platform release tmpdir type userInfo version',
  },
  'node:perf_hooks': {
    replaced: 'eventLoopUtilization monitorEventLoopDelay PerformanceMark timerify',
    refused: 'createSlidingWindowHistogram',
    indirect: 'createHistogram importHistogram performance PerformanceObserver',
  },
  // A program has its own object, in `loader/process-object.ts`.
  'node:process': {
    replaced: `
      abort availableMemory constrainedMemory cpuUsage cwd env exit getActiveResourcesInfo hrtime kill memoryUsage pid
      resourceUsage threadCpuUsage uptime`,
    refused: 'chdir dlopen execve initgroups reallyExit setegid seteuid setgid setgroups setuid',
    indirect: 'getBuiltinModule openStdin stderr stdin stdout',
    host: `
      allowedNodeEnvironmentFlags arch argv argv0 config debugPort execArgv execPath features getegid geteuid getgid
      getgroups getuid loadEnvFile mainModule moduleLoadList platform ppid release title umask version versions`,
    escapes: 'binding finalization report',
  },
  'node:repl': { indirect: 'REPLServer start' },
  'node:sqlite': { refused: 'backup Database DatabaseSync' },
  'node:stream/web': { indirect: 'CompressionStream DecompressionStream' },
  'node:test': { host: 'mock run snapshot' },
  'node:timers': { replaced: TIMERS, indirect: 'promises' },
  'node:timers/promises': {
    replaced: 'setImmediate setInterval setTimeout',
    indirect: 'scheduler',
  },
  'node:tls': {
    replaced: 'connect',
    indirect: 'createServer Server TLSSocket',
    host: 'getCACertificates rootCertificates setDefaultCACertificates',
  },
  'node:trace_events': { host: 'createTracing getEnabledCategories' },
  'node:tty': { host: 'isatty ReadStream WriteStream' },
  'node:util': { refused: 'debounce throttle', host: 'setTraceSigInt styleText' },
  'node:v8': {
    replaced: 'getCppHeapStatistics getHeapCodeStatistics getHeapSpaceStatistics getHeapStatistics',
    refused: 'getHeapSnapshot queryObjects startCpuProfile startHeapProfile writeHeapSnapshot',
    host: `
      setFlagsFromString setHeapProfileNearHeapLimit setHeapSnapshotNearHeapLimit stopCoverage takeCoverage`,
    escapes: 'GCProfiler',
  },
  'node:vm': {
    refused: 'measureMemory',
    indirect: 'createContext createScript runInContext runInNewContext Script',
  },
  'node:wasi': { refused: 'WASI' },
  'node:worker_threads': {
    refused: 'postMessageToThread Worker',
    detected: 'BroadcastChannel MessageChannel',
    indirect: 'locks',
    host: 'isInternalThread isMainThread parentPort resourceLimits threadId threadName workerData',
  },
  'node:zlib': {
    refused: 'zipFiles',
    indirect: `
      ${COMPRESSIONS} ${COMPRESSIONS.replaceAll(/\w+/g, 'create$&')}
      brotliCompress brotliDecompress deflate deflateRaw gunzip gzip inflate inflateRaw unzip zstdCompress
      zstdDecompress createZipArchive ZipBuffer ZipEntry ZipFile`,
  },
}

function withSuffix(names: string, suffix: string): string {
  return names.replaceAll(/\w+/g, `$&${suffix}`)
}

/** Returns the object that a key of the lists names, if this Node.js has it. */
export function findOwner(name: string): object | undefined {
  if (name.startsWith('node:')) return process.getBuiltinModule(name)
  return name
    .split('.')
    .reduce<object | undefined>((owner, key) => owner && Reflect.get(owner, key), globalThis)
}
