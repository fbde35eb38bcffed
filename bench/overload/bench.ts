/**
 * `overload`: a service is asked for half of what it can do, for all, and for two, five and ten times as much, and
 * then for half again.
 * How many are answered while the answer is still worth something, and how soon is it over?
 *
 * Counted is the share of what the same places did in the same process just before: what is called 200/s can do
 * less, because a timer of 10 ms takes longer.
 *
 * Shown, never compared: where others take the processor, even the floor reaches half of the capacity
 * in one round and all of it in the next.
 */
import type { Bench, Measure, Opened, Role, Sample, Subject } from '../method/bench.ts'
import { type Child, startChild } from '../method/child.ts'
import { DEADLINE_MS } from './goodput.ts'
import { CAPACITIES } from './load.ts'

const SERVER = new URL('./server.ts', import.meta.url)
const CLIENT = new URL('./client.ts', import.meta.url)

/**
 * Ten times 800/s is more than a client on two processors can offer, so it would be no overload. At half of the
 * capacity everybody should answer everybody: who does not cannot be believed at ten times as much.
 */
const FACTORS: Readonly<Record<Capacity, readonly [number, ...number[]]>> = {
  200: [2, 5, 10, 1, 0.5],
  800: [2, 5],
  100: [2],
}

/** One in each turn. */
const LOADS = CAPACITIES.flatMap((capacity) =>
  FACTORS[capacity].map((factor) => ({ capacity, factor })),
)
/** Loads that do not count: a service has compiled what answers and what refuses long before it is overloaded. */
const WARM_UP = [1, 2, 2, 2].map((factor): Load => ({ capacity: 800, factor }))

/**
 * At twice the capacity a queue takes 400 ms to grow as long as callers wait. After the worst load half of the
 * capacity is offered again, and counted from 1.4 s on.
 */
const LOAD = [450, 450] as const
const CALM = [1_400, 600] as const
/** Of one capacity alone, because it takes as long as a load. */
const RECOVERING = 200

const subjects: readonly (readonly [string, Role])[] = [
  ['hand-written', 'floor'],
  ['fastify', 'peer'],
  ['fastify + under-pressure', 'peer'],
  ['fastify + cockatiel', 'peer'],
  ['express + opossum', 'peer'],
  ['moleculer', 'peer'],
  ['holdfast', 'holdfast'],
]

/** The bench of what is done when there is too much to do. */
export const overload: Bench = {
  name: 'overload',
  question: `capacity ${CAPACITIES.join(' and ')}/s, callers who wait ${DEADLINE_MS} ms, up to three attempts`,
  measures: [...measuresAt(200), ...measuresAt(800), ...measuresAt(100)],
  isWarm: true,
  turns: LOADS.length,
  subjects: subjects.map(([name, role]): Subject => ({ name, role, open: () => open(name) })),
}

type Capacity = (typeof CAPACITIES)[number]

interface Load {
  readonly capacity: Capacity
  readonly factor: number
}

function measuresAt(capacity: Capacity): readonly [Measure, ...Measure[]] {
  const factors = FACTORS[capacity]
  const [first, ...more] = factors
  return [
    share(capacity, first),
    ...more.map((factor) => share(capacity, factor)),
    ...factors.map((factor) => goodput(capacity, factor)),
    possible(capacity),
    ...(capacity === RECOVERING ? [recovery(capacity)] : []),
    ...factors.map((factor) => attempts(capacity, factor)),
    ...factors.map((factor) => lag(capacity, factor)),
  ]
}

function share(capacity: number, factor: number): Measure {
  const whole = factor < 1 ? 'the calls' : 'what is possible'
  const unit = `% of ${whole} answered in time, at ${factor} times ${capacity}/s`
  const column = `% at ${capacity}/s ×${factor}`
  return { name: `share${capacity}x${factor}`, unit, better: 'more', isCompared: false, column }
}

function goodput(capacity: number, factor: number): Measure {
  const unit = `answers in time each second, at ${factor} times ${capacity}/s`
  return { name: `goodput${capacity}x${factor}`, unit, better: 'more', isCompared: false }
}

function possible(capacity: number): Measure {
  const unit = `calls each second that ${capacity}/s really were, without any load`
  return { name: `possible${capacity}`, unit, better: 'more', isCompared: false }
}

function recovery(capacity: Capacity): Measure {
  const unit = `share answered in time at half of ${capacity}/s, 1.4 to 2 s after ${worst(capacity)} times`
  return { name: `recovery${capacity}`, unit, better: 'more', isCompared: false }
}

function attempts(capacity: number, factor: number): Measure {
  const unit = `attempts for each call, at ${factor} times ${capacity}/s`
  return { name: `attempts${capacity}x${factor}`, unit, better: 'less', isCompared: false }
}

function lag(capacity: number, factor: number): Measure {
  const unit = `ms that the load generator was late at worst, at ${factor} times ${capacity}/s`
  return { name: `lag${capacity}x${factor}`, unit, better: 'less', isCompared: false }
}

async function open(name: string): Promise<Opened> {
  await using opened = new AsyncDisposableStack()
  const server = opened.adopt(await startChild(SERVER, [name]), (each) => each.end())
  const client = opened.adopt(await startChild(CLIENT, [name]), (each) => each.end())
  // oxlint-disable-next-line no-await-in-loop -- one load at a time.
  for (const load of WARM_UP) await overloaded(server, client, load)
  const kept = opened.move()
  return {
    sample: async (turn) => (LOADS[turn] ? overloaded(server, client, LOADS[turn]) : {}),
    close: () => kept.disposeAsync(),
  }
}

function worst(capacity: Capacity): number {
  return Math.max(...FACTORS[capacity])
}

/** Each load has a service and a client of its own: no queue, circuit or budget is left of the one before. */
async function overloaded(
  server: Child,
  client: Child,
  { capacity, factor }: Load,
): Promise<Sample> {
  const { port = 0 } = await server.ask('begin', capacity)
  await client.ask('begin', port)
  const { rate = Number.NaN } = await server.ask('possible', capacity)
  const found = await client.ask('offer', factor * capacity, ...LOAD)
  const isWorst = capacity === RECOVERING && factor === worst(capacity)
  const after = isWorst ? await client.ask('offer', capacity / 2, ...CALM) : undefined
  await client.ask('end')
  await server.ask('end')
  const { goodput: good = Number.NaN, share: answered = Number.NaN } = found
  return {
    [`possible${capacity}`]: rate,
    // Below the capacity no more can be answered than is asked.
    [`share${capacity}x${factor}`]: 100 * (factor < 1 ? answered : good / rate),
    [`goodput${capacity}x${factor}`]: good,
    [`attempts${capacity}x${factor}`]: found['attempts'] ?? Number.NaN,
    [`lag${capacity}x${factor}`]: found['lagMs'] ?? Number.NaN,
    ...(after === undefined ? {} : { [`recovery${capacity}`]: after['share'] ?? Number.NaN }),
  }
}
