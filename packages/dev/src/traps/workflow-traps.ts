/**
 * Makes a workflow that is not deterministic fail on its first run in `holdfast dev`, the test kit and the simulator.
 *
 * Its function continues from a replay after each step, and the clock and randomness park the run.
 * In a dependency they only cause a warning, because the user cannot move them, and most of them make IDs or measure
 * durations that decide nothing. The replay still parks a run whose steps differ. Each trap then calls the function
 * that it has replaced, so it changes no value, and has no effect outside a workflow.
 */
import nodeCrypto from 'node:crypto'
import { syncBuiltinESMExports } from 'node:module'
import nodeOs from 'node:os'
import { getCallSites } from 'node:util'
import { currentContext, devHooks, reportUnreplayable, runInContext } from 'holdfast/internal'
import { findChangedVariable } from './outer-variables.ts'

/** The handler applies to a function, or to the getter of a property. A trap whose subject Node.js lacks is skipped. */
type Trap = readonly [owner: object, key: string, handler: ProxyHandler<Function>]

const LOG_METHODS = ['log', 'info', 'debug', 'warn', 'error', 'trace', 'dir', 'table']
const STOPWATCH_METHODS = ['time', 'timeLog', 'timeEnd']

/** The functions of `node:crypto` whose results are random, with their parameters. */
const CRYPTO_CALLS = [
  'randomUUID()',
  'randomUUIDv7()',
  'randomBytes(size)',
  'pseudoRandomBytes(size)',
  'randomInt(max)',
  'randomFill(buffer, callback)',
  // Packages such as `uuid` use it.
  'randomFillSync(buffer)',
  'generateKey(type, options, callback)',
  'generateKeySync(type, options)',
  'generateKeyPair(type, options, callback)',
  'generateKeyPairSync(type, options)',
  'generatePrime(size, callback)',
  'generatePrimeSync(size)',
  'encapsulate(key)',
]
const SUBTLE_CALLS = [
  'generateKey(algorithm, extractable, usages)',
  'encapsulateBits(algorithm, key)',
  'encapsulateKey(algorithm, key, sharedAlgorithm, extractable, usages)',
]

/** The trapped properties that are getters. Other getters, such as Jest's, only load a function. */
const GETTERS = new Set(['format', 'timeOrigin'])

const warnedPackages = new Set<string>()

/** Installs the traps on top of any other patches, and returns a function that removes them. */
export function installWorkflowTraps(): () => void {
  const isDateUnpatched = Date.prototype.constructor === Date
  const restores = listTraps().flatMap(installTrap)
  // Some libraries recognize a date by `value.constructor === Date`.
  if (isDateUnpatched) restores.push(replace(Date.prototype, 'constructor', Date))
  restores.push(replace(devHooks, 'replaysEachStep', () => true))
  restores.push(replace(devHooks, 'findChangedVariable', findChangedVariable))
  syncBuiltinESMExports()
  return () => {
    for (const restore of restores.toReversed()) restore()
    syncBuiltinESMExports()
  }
}

function listTraps(): readonly Trap[] {
  return [
    ...listClockTraps(),
    [Math, 'random', unreplayable('Math.random()')],
    // The `getRandomValues` of `node:crypto` calls this one.
    ...trapCalls(crypto, 'crypto.', ['randomUUID()', 'getRandomValues(array)']),
    ...trapCalls(crypto.subtle, 'crypto.subtle.', SUBTLE_CALLS),
    ...trapCalls(nodeCrypto, '', CRYPTO_CALLS),
    ...trapCalls(nodeCrypto.ECDH.prototype, 'ecdh.', ['generateKeys()']),
    ...[...LOG_METHODS, ...STOPWATCH_METHODS].map((key): Trap => [
      console,
      key,
      { apply: callOutsideWorkflow },
    ]),
  ]
}

function listClockTraps(): readonly Trap[] {
  // Node.js can be built without `Temporal`.
  const temporalNow: object = globalThis.Temporal?.Now ?? {}
  const temporalCalls = Object.getOwnPropertyNames(temporalNow).map((key) => `${key}()`)
  const dateFormat = Intl.DateTimeFormat.prototype
  return [
    [Date, 'now', unreplayable('Date.now()')],
    [globalThis, 'Date', { ...unreplayable('Date()'), construct: constructDate }],
    ...trapCalls(temporalNow, 'Temporal.Now.', temporalCalls),
    [dateFormat, 'format', { apply: trapBoundFormat }],
    [dateFormat, 'formatToParts', unreplayableWithoutDate('dateTimeFormat.formatToParts()')],
    ...trapCalls(performance, 'performance.', ['now()', 'mark(name)', 'measure(name)']),
    [Object.getPrototypeOf(performance), 'timeOrigin', unreplayable('performance.timeOrigin')],
    ...trapCalls(process.hrtime, 'process.hrtime.', ['bigint()']),
    ...trapCalls(process, 'process.', ['hrtime()', 'uptime()']),
    ...trapCalls(nodeOs, 'os.', ['uptime()']),
  ]
}

/** Traps the functions of `owner` that `calls` name, such as `randomInt(max)`. */
function trapCalls(owner: object, prefix: string, calls: readonly string[]): readonly Trap[] {
  return calls.map((call) => [owner, call.slice(0, call.indexOf('(')), unreplayable(prefix + call)])
}

function installTrap([owner, key, handler]: Trap): readonly (() => void)[] {
  const original = Object.getOwnPropertyDescriptor(owner, key)
  // A polyfill's module namespace cannot be changed.
  if (original?.configurable === false) return []
  const getter: unknown = Reflect.get(original ?? {}, 'get')
  if (GETTERS.has(key) && typeof getter === 'function') {
    Object.defineProperty(owner, key, { get: Object(new Proxy(getter, handler)) })
    return [() => void Object.defineProperty(owner, key, { ...original })]
  }
  const real: unknown = Reflect.get(owner, key)
  return typeof real === 'function' ? [replace(owner, key, new Proxy(real, handler))] : []
}

/** `format` is a getter that returns a function. */
function trapBoundFormat(get: Function, self: unknown): unknown {
  return new Proxy(Reflect.apply(get, self, []), unreplayableWithoutDate('dateTimeFormat.format()'))
}

/** A format reads the clock only if it is given no date. */
function unreplayableWithoutDate(source: string): Trap[2] {
  return {
    apply(real, self, args): unknown {
      if (args[0] === undefined) onUse(source)
      return Reflect.apply(real, self, args)
    },
  }
}

function unreplayable(source: string): Trap[2] {
  return {
    apply(real, self, args): unknown {
      onUse(source)
      return Reflect.apply(real, self, args)
    },
  }
}

function constructDate(real: Function, args: unknown[], newTarget: Function): object {
  if (args.length === 0) onUse('new Date()')
  return Reflect.construct(real, args, newTarget)
}

function onUse(source: string): void {
  const scope = currentContext()?.workflowScope
  if (scope === undefined || scope.step !== undefined) return
  const dependency = findCallingPackage()
  if (dependency === undefined) {
    reportUnreplayable(source)
    return
  }
  if (warnedPackages.has(dependency)) return
  warnedPackages.add(dependency)
  const message =
    `The package '${dependency}' uses ${source} in a workflow's function, outside a step. A replay gets another ` +
    'value, so if that value reaches a step or decides which steps run, call the package inside a step.'
  callOutsideWorkflow(() => process.emitWarning(message), undefined, [])
}

/** Returns the name of the package whose code has called a trap, or `undefined` for the application's own code. */
function findCallingPackage(): string | undefined {
  const caller = getCallSites()
    .map(({ scriptName }) => scriptName.replaceAll('\\', '/'))
    .find((name, _, [own]) => name !== own && name !== '' && !name.startsWith('node:'))
  return /.*\/node_modules\/((?:@[^/]+\/)?[^/]+)\//.exec(caller ?? '')?.[1]
}

/** The console of a test runner such as Vitest reads the clock, also in tasks that it starts. */
function callOutsideWorkflow(real: Function, self: unknown, args: unknown[]): unknown {
  const context = currentContext()
  const call = (): unknown => Reflect.apply(real, self, args)
  if (context?.workflowScope === undefined) return call()
  const { workflowScope: _, ...outside } = context
  return runInContext(outside, call)
}

function replace(owner: object, key: string, value: unknown): () => void {
  const original = Object.getOwnPropertyDescriptor(owner, key)
  Object.defineProperty(owner, key, { value, writable: true, configurable: true })
  return () => {
    // A test has put its own spy there meanwhile.
    if (Reflect.get(owner, key) !== value) return
    if (original === undefined) Reflect.deleteProperty(owner, key)
    else Object.defineProperty(owner, key, original)
  }
}
