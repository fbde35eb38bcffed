/**
 * Rules that keep simulations and tests deterministic.
 *
 * The simulator can reproduce a run only if the framework gets time, randomness and I/O from the `World`.
 */
import {
  allOf,
  DEV,
  eachImport,
  forbid,
  isInFolder,
  isPackageSource,
  isTest,
  type Rule,
  RUNTIME,
} from './rule.ts'
import { codeOf } from './source.ts'

/** The folders that may use files, sockets and the process directly. */
const IO_FOLDERS = [
  ...['base/world', 'base/modules', 'db/postgres', 'db/pglite', 'http/node'].map(
    (each) => `${RUNTIME}/core/${each}`,
  ),
  ...['telemetry/process', 'metrics/export', 'routes', 'client', 'worker'].map(
    (each) => `${RUNTIME}/core/${each}`,
  ),
  ...['discovery', 'http', 'tls', 'wrap'].map((each) => `${RUNTIME}/calls/${each}`),
  ...['host', 'server/http', 'sql-clients'].map((each) => `${RUNTIME}/services/${each}`),
  ...['console', 'extensions/kafka/client', 'serve', 'cli'].map((each) => `${RUNTIME}/${each}`),
  ...['sim/node', 'sim/database/lockstep', 'pglite', 'tokens', 'traps', 'console', 'cli'].map(
    (folder) => `${DEV}/${folder}`,
  ),
]

/** Node.js modules that do no I/O. */
const PURE_MODULE =
  /^node:(assert(\/strict)?|async_hooks|buffer|crypto|events|path(\/posix)?|url|util)$/

/** Members of the global `process`. A local variable that holds a simulated process has none of them. */
const PROCESS_MEMBERS =
  'env|argv|exit|exitCode|cwd|pid|std(?:in|out|err)|on|once|kill|memoryUsage|uptime|emitWarning'

const IO_GLOBAL = new RegExp(
  String.raw`(?<![.\w'#-])(?:process\.(?:${PROCESS_MEMBERS})\b|fetch\(|WebSocket\b|console\.(?:log|error|warn|info)\()`,
  'g',
)

const TIME_OR_RANDOMNESS = new RegExp(
  [
    String.raw`\bDate\.|\bnew Date\b|\bDate\(|\bperformance\.|\bhrtime\b|\bAbortSignal\.timeout\b`,
    String.raw`\bTemporal\.Now\b`,
    String.raw`\b(?:set(?:Timeout|Interval|Immediate)|nextTick)\b`,
    String.raw`\bMath\.random\b|\brandom(?:UUID|UUIDv7|Bytes|Int|FillSync)\b|\bgetRandomValues\b`,
  ].join('|'),
  'g',
)

/** Only the folders in `IO_FOLDERS` do I/O directly. */
export const ioStaysInIoFolders: Rule = {
  appliesTo: (source) =>
    isPackageSource(source) &&
    // The build replaces its calls.
    source.path !== `${RUNTIME}/core/db/read-sql.ts` &&
    !isInFolder(source, IO_FOLDERS) &&
    !/\/extensions\/[^/]+\/commands\//.test(source.path),
  check: allOf(
    eachImport((_, specifier) =>
      specifier.startsWith('node:') && !PURE_MODULE.test(specifier) ? 'use the World' : undefined,
    ),
    forbid(codeOf, IO_GLOBAL, 'use the World'),
  ),
}

/** Time, timers and randomness come from the `World`. The simulator and the traps are exempt because they replace them. */
export const timeAndRandomnessComeFromWorld: Rule = {
  appliesTo: (source) =>
    isPackageSource(source) &&
    !isInFolder(source, [`${RUNTIME}/core/base/world`, `${DEV}/sim`, `${DEV}/traps`]),
  check: forbid(codeOf, TIME_OR_RANDOMNESS, 'use the World'),
}

/** The folders whose tests are about real time and real sockets, or about replacing them. */
const REAL_IO_TEST_FOLDERS = ['test/chaos', 'test/citus', 'test/conformance', `${DEV}/sim`]

/** Files in other folders that need a real socket, or whose simulated code calls `fetch` or `setTimeout`. */
const REAL_IO_TEST_FILES: ReadonlySet<string> = new Set([
  'test/calls/external-services/proxies.test.ts',
  'test/calls/external-services/responses.slow.test.ts',
  'test/calls/external-services/timeouts.test.ts',
  'test/calls/schema-transforms.pg.test.ts',
  'test/calls/tenant-fairness.slow.test.ts',
  'test/core/db/connection-settings.pg.test.ts',
  'test/core/db/idle-service.pg.test.ts',
  'test/core/db/restricted-roles.pg.test.ts',
  'test/core/events/outages.slow.test.ts',
  'test/core/metrics/objectives.pg.test.ts',
  'test/core/telemetry/redaction.pg.test.ts',
  'test/core/transaction/concurrent-duplicates.pg.test.ts',
  'test/dev/cli/network-in-transaction.pg.test.ts',
  'test/dev/sim/failing-handlers.slow.test.ts',
  'test/dev/sim/real-connections.slow.test.ts',
  'test/dev/testing/timers.slow.test.ts',
  'test/extensions/event-sourcing/projections/reads-during-rebuild.pg.test.ts',
  'test/package/environments/nextjs.test.ts',
  'test/services/public-port/capacity.test.ts',
  'test/services/public-port/client-headers.test.ts',
  'test/services/public-port/request-targets.pg.test.ts',
  'test/services/public-port/validation-memory.pg.test.ts',
])

/**
 * Other tests use no real timers or sockets, unless they run real processes as a `.system.test.ts`. `setImmediate` is
 * allowed, because it does not wait for a clock.
 */
export const testsUseNoRealTimeOrNetwork: Rule = {
  appliesTo: (source) =>
    isTest(source) &&
    !isInFolder(source, REAL_IO_TEST_FOLDERS) &&
    !source.path.endsWith('.system.test.ts') &&
    !REAL_IO_TEST_FILES.has(source.path),
  check: allOf(
    eachImport((_, specifier) =>
      /^(node:(net|https?|dgram|tls)|undici)$/.test(specifier)
        ? 'move the test to test/chaos or test/conformance'
        : undefined,
    ),
    forbid(
      codeOf,
      /(?<![.\w])(?:set(?:Timeout|Interval)|scheduler\.wait|fetch\(|AbortSignal\.timeout)/g,
      'give the test its own World',
    ),
  ),
}

/** Test files can share a process, where a top-level hook would also run for the tests of other files. */
export const hooksAreInsideSuites: Rule = {
  appliesTo: isTest,
  check: forbid(codeOf, /^(?:before|after)Each\(/gm, 'move it into a `describe`'),
}
