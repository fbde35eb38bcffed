/**
 * Processes and the network between them, without databases.
 */
import { isHoldfastError } from '../../packages/holdfast/src/errors/index.ts'
import type { WireHandler, World } from '../../packages/holdfast/src/world/index.ts'
import { type FaultKind, Faults } from '../../packages/dev/src/sim/faults/fault.ts'
import { SimulatedNetwork } from '../../packages/dev/src/sim/network/network.ts'
import { watchEscapes } from '../../packages/dev/src/sim/patch/real-io-detector.ts'
import { installGlobals } from '../../packages/dev/src/sim/patch/install.ts'
import { Process, type Program } from '../../packages/dev/src/sim/process/process.ts'
import { Schedule } from '../../packages/dev/src/sim/time/scheduler.ts'
import { Trace } from '../../packages/dev/src/sim/trace.ts'

/** A few processes and what may be seen of them. */
export interface SmallWorld {
  readonly schedule: Schedule
  readonly network: SimulatedNetwork
  readonly faults: Faults
  readonly trace: Trace
  readonly processes: ReadonlyMap<string, Process>
  readonly violations: readonly string[]
  run(forMs: number): Promise<void>
}

/** A world of these processes, without databases. The test lets it run. */
export function smallWorld(
  programs: Readonly<Record<string, Program>>,
  options: {
    readonly seed?: number
    readonly allowed?: readonly FaultKind[]
    readonly only?: readonly string[]
    /** Exactly these faults fire. */
    readonly plan?: readonly string[]
  } = {},
): SmallWorld {
  const { seed = 1, allowed = [], only, plan } = options
  const trace = new Trace({ keeps: true })
  const schedule = new Schedule(seed, trace)
  const note = (name: string): void => schedule.note('*', 'fault', name)
  const faults = new Faults({ seed, allowed, only, plan, note })
  const network = new SimulatedNetwork({ seed, schedule, faults, ledger: {} })
  const violations: string[] = []
  const surroundings = {
    seed,
    schedule,
    networkOf: network.of.bind(network),
    died: network.died.bind(network),
    violated: (kind: string, who: string, detail: string): void => {
      violations.push(`${kind} ${who}: ${detail}`)
    },
  }
  const processes = new Map<string, Process>()
  for (const [name, program] of Object.entries(programs)) {
    const process = new Process(name, program, surroundings)
    processes.set(name, process)
    network.join(process)
    process.start()
  }
  faults.begin()
  const run = async (forMs: number): Promise<void> => {
    const restore = installGlobals()
    const unwatch = watchEscapes()
    try {
      const untilUs = schedule.nowUs + forMs * 1_000
      await schedule.run({ untilUs, isOver: () => false, between: () => undefined })
    } finally {
      unwatch()
      restore()
    }
  }
  return { schedule, network, faults, trace, processes, violations, run }
}

/** A service that counts what it served. */
export function counter(served: string[]): Program {
  return async ({ world, name }) => {
    const handler: WireHandler = async ({ path }) => {
      served.push(`${name} ${path}`)
      return { status: 200, headers: {}, body: new TextEncoder().encode(path) }
    }
    await world.network.listen({ host: name, port: 80 }, handler)
  }
}

/** One request: the text that came back, or the code of the failure. */
export async function ask(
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
      answerBytesMax: 1_000,
    })
    return new TextDecoder().decode(body)
  } catch (error) {
    return isHoldfastError(error) ? error.code : String(error)
  } finally {
    cancel()
  }
}

/** A service that never answers. */
export const silent: Program = async ({ world, name }) => {
  await world.network.listen({ host: name, port: 80 }, () => new Promise(() => {}))
}
