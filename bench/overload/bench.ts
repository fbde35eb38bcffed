/**
 * `overload`: sends a service two and ten times as many requests as it can handle, and counts the timely responses.
 *
 * Goodput is reported as a percentage of the capacity measured just before, because a 10 ms timer takes slightly
 * longer than 10 ms. Every load gets a new server and client, so no queue or circuit breaker state carries over.
 */
import {
  type Benchmark,
  type Role,
  type Sample,
  type Subject,
  valueOf,
} from '../method/benchmark.ts'
import { type Child, startChild } from '../method/child.ts'
import { DEADLINE_MS } from './goodput.ts'
import { CPU_BOUND_CAPACITY, IO_BOUND_CAPACITY } from './load.ts'

const SERVER = new URL('./server.ts', import.meta.url)
const CLIENT = new URL('./client.ts', import.meta.url)

/** The unmeasured and the measured part of a load, in ms. At 2×, the queue needs 400 ms to outgrow the deadline. */
const OVERLOAD_MS = [450, 400] as const
const RECOVERY_MS = [1_400, 300] as const
/** A high capacity, so that the warm-up runs both the success path and the rejection path many times. */
const WARM_UP_CAPACITY = 800

/** The benchmark of behavior under overload. */
export const overload: Benchmark = {
  description: `a service that handles ${IO_BOUND_CAPACITY} requests/s, with clients that wait ${DEADLINE_MS} ms and retry`,
  metrics: [
    { name: 'goodput2x', unit: '% of capacity served in time at 2× load', better: 'higher' },
    { name: 'goodput10x', unit: '% of capacity served in time at 10× load', better: 'higher' },
    { name: 'attempts10x', unit: 'attempts per call at 10× load', better: 'lower' },
    { name: 'recovery', unit: '% of calls served in time 1.4 s after 10× load', better: 'higher' },
    {
      name: 'cpuBound2x',
      unit: '% of capacity served in time at 2× load, CPU-bound',
      better: 'higher',
    },
    { name: 'lagMs', unit: 'ms of maximum load generator lag at 10× load', better: 'lower' },
  ],
  samplesPerRound: 1,
  usesPeers: true,
  subjects: [
    subject('fastify + under-pressure', 'peer'),
    subject('fastify + cockatiel', 'peer'),
    subject('hand-written', 'baseline'),
    subject('holdfast', 'other'),
    subject('express + opossum', 'peer'),
    subject('moleculer', 'peer'),
  ],
}

function subject(name: string, role: Role): Subject {
  return {
    name,
    role,
    async start(resources) {
      const server = await startChild(resources, SERVER, [name])
      const client = await startChild(resources, CLIENT, [name])
      await runLoad(server, client, { capacity: WARM_UP_CAPACITY, factor: 2 })
      return () => sample(server, client)
    },
  }
}

async function sample(server: Child, client: Child): Promise<Sample> {
  const capacity = IO_BOUND_CAPACITY
  const double = await runLoad(server, client, { capacity, factor: 2 })
  const tenfold = await runLoad(server, client, { capacity, factor: 10, measuresRecovery: true })
  const cpuBound = await runLoad(server, client, { capacity: CPU_BOUND_CAPACITY, factor: 2 })
  return {
    goodput2x: valueOf(double, 'goodputPercent'),
    goodput10x: valueOf(tenfold, 'goodputPercent'),
    attempts10x: valueOf(tenfold, 'attemptsPerCall'),
    recovery: valueOf(tenfold, 'recoveryPercent'),
    cpuBound2x: valueOf(cpuBound, 'goodputPercent'),
    lagMs: valueOf(tenfold, 'lagMs'),
  }
}

interface Load {
  /** The nominal capacity in requests per second. */
  readonly capacity: number
  readonly factor: number
  /** Whether to continue at half of the capacity after the overload. */
  readonly measuresRecovery?: boolean
}

async function runLoad(server: Child, client: Child, load: Load): Promise<Sample> {
  const { capacity, factor, measuresRecovery = false } = load
  await client.run('start', valueOf(await server.run('start', capacity), 'port'))
  const actualCapacity = valueOf(await server.run('measureCapacity', capacity), 'rate')
  const result = await client.run('generateLoad', factor * capacity, ...OVERLOAD_MS)
  const recovery = measuresRecovery
    ? await client.run('generateLoad', capacity / 2, ...RECOVERY_MS)
    : undefined
  await client.run('stop')
  await server.run('stop')
  return {
    ...result,
    goodputPercent: (100 * valueOf(result, 'goodput')) / actualCapacity,
    ...(recovery && { recoveryPercent: 100 * valueOf(recovery, 'successRatio') }),
  }
}
