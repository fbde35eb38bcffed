/**
 * `events`: an order and its event in one transaction, its effect once in the database of another
 * service, on a real PostgreSQL that keeps what it acknowledged.
 *
 * Peers poll while others are measured, so they stand still between their windows. Who stands still may do so within
 * a transaction, so each subject has a server of its own.
 */
import { setTimeout as pause } from 'node:timers/promises'
import type { Bench, Measure, Opened, Role, Subject } from '../method/bench.ts'
import { type Child, startChild, STEADY_HEAP } from '../method/child.ts'
import { startPostgres } from '../method/postgres.ts'
import { median } from '../method/statistics.ts'
import { SENDERS } from './pipe.ts'

const WORKER = new URL('./worker.ts', import.meta.url)

/** The same time for all: of a fixed number of events, the quickest would show little but the first and the last. */
const BURST_MS = 250
/** Before it, to fill the caches. */
const RUN_UP_MS = 5
const BURSTS = 2

/** At half of the median of the subject's bursts: by the last one alone, each window would have another load. */
const CALM = { ms: 1_000, everyRounds: 2 }

/** A service runs for days, and its code is still being compiled after some thousand events. */
const WARM = { events: 15_000, msMax: 8_000 }

/** After the last effect a queue still writes down that its jobs are done. */
const TIDY_MS = 50

const subjects: readonly (readonly [string, Role])[] = [
  ['dbos', 'peer'],
  ['pg-transactional-outbox', 'peer'],
  ['pg-boss', 'peer'],
  ['graphile-worker', 'peer'],
  ['hand-written', 'floor'],
  ['holdfast', 'holdfast'],
  ['holdfast, batch subscription', 'variant'],
  ['holdfast, with a key', 'variant'],
  ['bullmq', 'weaker'],
]

/** The bench of the event edge. */
export function events(): Bench {
  return {
    name: 'events',
    isWarm: true,
    turns: BURSTS + 1,
    rounds: 40,
    msMax: 460_000,
    question: `orders by ${SENDERS} senders for ${BURST_MS} ms, each with an event, until the last effect is committed`,
    measures: [
      {
        name: 'rate',
        unit: 'events/s from end to end',
        better: 'more',
        counts: 'best',
        isCompared: false,
        column: 'events/s',
      },
      {
        name: 'us',
        unit: 'µs of CPU per event of both services, without the database',
        better: 'less',
        counts: 'best',
        isCompared: true,
        column: 'µs of CPU an event',
      },
      latency('p50', 'median'),
      latency('p99', '99th percentile'),
    ],
    subjects: subjects.map(([name, role]): Subject => ({
      name,
      role,
      open: () => open(name, role),
    })),
  }
}

function latency(name: string, what: string): Measure {
  const unit = `ms from order to effect at half of the own rate, ${what}`
  return { name, unit, better: 'less', isCompared: false, column: `${name} ms` }
}

async function open(name: string, role: Role): Promise<Opened> {
  await using opened = new AsyncDisposableStack()
  const server = opened.adopt(await startPostgres(), (each) => each.stop())
  const ends = [await server.fresh('source'), await server.fresh('target')]
  const child = opened.adopt(await startChild(WORKER, [name, ...ends], STEADY_HEAP), (each) =>
    each.end(),
  )
  await warmUp(child)
  if (role === 'peer') await standStill(child)
  const rates: number[] = []
  let rounds = 0
  const kept = opened.move()
  return {
    async sample(turn) {
      const isCalm = turn === BURSTS
      if (isCalm && rounds++ % CALM.everyRounds !== 0) return {}
      process.kill(child.pid, 'SIGCONT')
      await child.ask('burst', RUN_UP_MS)
      const found = await (isCalm
        ? child.ask('calm', median(rates) / 2, CALM.ms)
        : child.ask('burst', BURST_MS))
      if (role === 'peer') await standStill(child)
      if (found['rate'] !== undefined) rates.push(found['rate'])
      return found
    },
    close: () => kept.disposeAsync(),
  }
}

async function warmUp(child: Child): Promise<void> {
  const untilMs = performance.now() + WARM.msMax
  for (let sent = 0; sent < WARM.events && performance.now() < untilMs;) {
    // oxlint-disable-next-line no-await-in-loop -- one burst after the other.
    const { count = 0 } = await child.ask('burst', BURST_MS)
    sent += count
  }
}

async function standStill({ pid }: Child): Promise<void> {
  await pause(TIDY_MS)
  process.kill(pid, 'SIGSTOP')
}
