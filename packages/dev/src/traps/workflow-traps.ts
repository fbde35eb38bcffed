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
import { getCallSites } from 'node:util'
import { currentContext, devHooks, reportUnreplayable, runInContext } from 'holdfast/internal'
import { findChangedVariable } from './outer-variables.ts'

type Trap = readonly [owner: object, key: string, handler: ProxyHandler<() => unknown>]

const LOG_METHODS = ['log', 'info', 'debug', 'warn', 'error', 'trace', 'dir', 'table']

const warnedPackages = new Set<string>()

/** Installs the traps on top of any other patches, and returns a function that removes them. */
export function installWorkflowTraps(): () => void {
  const isDateUnpatched = Date.prototype.constructor === Date
  const restores = listTraps().map(([owner, key, handler]) =>
    replace(owner, key, new Proxy(Reflect.get(owner, key), handler)),
  )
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
    [Date, 'now', unreplayable('Date.now()')],
    [globalThis, 'Date', { ...unreplayable('Date()'), construct: constructDate }],
    [performance, 'now', unreplayable('performance.now()')],
    [Math, 'random', unreplayable('Math.random()')],
    [crypto, 'randomUUID', unreplayable('crypto.randomUUID()')],
    // The function of this name in `node:crypto` calls this one.
    [crypto, 'getRandomValues', unreplayable('crypto.getRandomValues(array)')],
    [nodeCrypto, 'randomUUID', unreplayable('randomUUID()')],
    [nodeCrypto, 'randomBytes', unreplayable('randomBytes(size)')],
    [nodeCrypto, 'randomInt', unreplayable('randomInt(max)')],
    // Packages such as `uuid` use it.
    [nodeCrypto, 'randomFillSync', unreplayable('randomFillSync(buffer)')],
    ...LOG_METHODS.map((key): Trap => [console, key, { apply: callOutsideWorkflow }]),
  ]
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
  if (dependency === undefined) return reportUnreplayable(source)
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
