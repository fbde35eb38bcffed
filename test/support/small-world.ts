/**
 * A minimal simulation of processes and the network between them, without databases.
 */
import assert from 'node:assert/strict'
import { isHoldfastError } from '../../src/core/base/errors/error.ts'
import type { WireHandler } from '../../src/core/base/world/network.ts'
import type { World } from '../../src/core/base/world/world.ts'
import { type FaultKind, Faults } from '../../packages/dev/src/sim/kernel/faults/fault.ts'
import { SimulatedNetwork } from '../../packages/dev/src/sim/network/network.ts'
import { installRealIoDetector } from '../../packages/dev/src/sim/node/patch/real-io-detector.ts'
import { installGlobals } from '../../packages/dev/src/sim/node/patch/install.ts'
import { Process, type ProcessMain } from '../../packages/dev/src/sim/kernel/process.ts'
import { Scheduler } from '../../packages/dev/src/sim/kernel/scheduler.ts'
import { Trace } from '../../packages/dev/src/sim/kernel/trace.ts'

/** The simulated processes and their observable state. */
export interface SmallWorld {
  readonly scheduler: Scheduler
  readonly network: SimulatedNetwork
  readonly faults: Faults
  readonly trace: Trace
  readonly processes: ReadonlyMap<string, Process>
  readonly violations: readonly string[]
  run(forMs: number): Promise<void>
}

/**
 * Creates a simulation with one process for each program. Time passes only when the test calls
 * `run`.
 */
export function smallWorld(
  programs: Readonly<Record<string, ProcessMain>>,
  options: {
    readonly seed?: number
    readonly allowed?: readonly FaultKind[]
    readonly only?: readonly string[]
    /** Injects exactly these faults. */
    readonly plan?: readonly string[]
  } = {},
): SmallWorld {
  const { seed = 1, allowed = [], only, plan } = options
  const trace = new Trace({ keepSteps: true })
  const scheduler = new Scheduler(seed, trace)
  const onInject = (name: string): void => scheduler.note('*', 'fault', name)
  const faults = new Faults({ seed, allowed, only, plan, onInject })
  const network = new SimulatedNetwork({ seed, scheduler, faults, monitor: {} })
  const violations: string[] = []
  const environment = {
    seed,
    scheduler,
    connectNetwork: network.connect.bind(network),
    onCrash: network.onCrash.bind(network),
    onViolation: (kind: string, who: string, detail: string): void => {
      violations.push(`${kind} ${who}: ${detail}`)
    },
  }
  const processes = new Map<string, Process>()
  for (const [name, program] of Object.entries(programs)) {
    const process = new Process(name, program, environment)
    processes.set(name, process)
    network.register(process)
    process.start()
  }
  faults.begin()
  const run = async (forMs: number): Promise<void> => {
    const restore = installGlobals()
    const unwatch = installRealIoDetector(() => false)
    try {
      const untilUs = scheduler.nowUs + forMs * 1_000
      await scheduler.run({ untilUs, isDone: () => false, afterEvent: () => undefined })
    } finally {
      unwatch()
      restore()
    }
  }
  return { scheduler, network, faults, trace, processes, violations, run }
}

/** Creates a service that appends each request to `served` and echoes its path. */
export function recordingService(served: string[]): ProcessMain {
  return async ({ world, name }) => {
    const handler: WireHandler = async ({ path }) => {
      served.push(`${name} ${path}`)
      return { status: 200, headers: {}, body: new TextEncoder().encode(path) }
    }
    await world.network.listen({ host: name, port: 80 }, handler)
  }
}

/** Sends one request and returns the response body or the error code. */
export async function fetchText(
  world: World,
  origin: string,
  path: string,
  deadlineMs = 500,
): Promise<string> {
  const controller = new AbortController()
  const cancel = world.timers.after(deadlineMs, () => controller.abort(new Error('late')))
  try {
    const { body } = await world.network.send(origin, {
      method: 'GET',
      path,
      headers: {},
      body: undefined,
      signal: controller.signal,
      responseBytesMax: 1_000,
    })
    return new TextDecoder().decode(body)
  } catch (error) {
    return isHoldfastError(error) ? error.code : String(error)
  } finally {
    cancel()
  }
}

/** A service that never responds. */
export const unresponsiveService: ProcessMain = async ({ world, name }) => {
  await world.network.listen({ host: name, port: 80 }, () => new Promise(() => {}))
}

/** Runs `work` in a simulated process, which must cause no violation, and returns its result. */
export async function runInProcess<T>(work: () => T, seed = 1): Promise<Awaited<T>> {
  const results: Awaited<T>[] = []
  const world = smallWorld({ a: async () => void results.push(await work()) }, { seed })
  await world.run(60_000)
  assert.deepEqual(world.violations, [])
  assert.equal(results.length, 1, 'The work has not finished.')
  // There is one result.
  return results[0] as Awaited<T>
}
