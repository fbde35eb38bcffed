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
import { SENDERS } from './pipe.ts'

const WORKER = new URL('./worker.ts', import.meta.url)
const EVENTS = 250
/** Bursts in a round; one more turn is for the latency. */
const BURSTS = 3

/** At half of what the subject has just done in a burst. */
const CALM_MS = 1_000

/** A service runs for days, and its code is still being compiled after some thousand events. */
const WARM = { events: 15_000, msMax: 12_000 }

/** After the last effect a queue still writes down that its jobs are done. */
const TIDY_MS = 50

const subjects: readonly (readonly [string, Role])[] = [
  ['hand-written', 'floor'],
  ['graphile-worker', 'peer'],
  ['pg-boss', 'peer'],
  ['pg-transactional-outbox', 'peer'],
  ['dbos', 'peer'],
  ['bullmq', 'weaker'],
  ['holdfast', 'holdfast'],
  ['holdfast, with a key', 'variant'],
]

/** The bench of the event edge. */
export function events(): Bench {
  return {
    name: 'events',
    isWarm: true,
    turns: BURSTS + 1,
    msMax: 240_000,
    question: `${EVENTS} orders by 16 senders, each with an event, until the last effect is committed`,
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
  let rate = 0
  const kept = opened.move()
  return {
    async sample(turn) {
      process.kill(child.pid, 'SIGCONT')
      // Connections that were idle are open again.
      await child.ask('burst', 2 * SENDERS)
      const found = await (turn < BURSTS
        ? child.ask('burst', EVENTS)
        : child.ask('calm', rate / 2, CALM_MS))
      if (role === 'peer') await standStill(child)
      rate = found['rate'] ?? rate
      return found
    },
    close: () => kept.disposeAsync(),
  }
}

async function warmUp(child: Child): Promise<void> {
  const untilMs = performance.now() + WARM.msMax
  for (let sent = 0; sent < WARM.events && performance.now() < untilMs; sent += EVENTS) {
    // oxlint-disable-next-line no-await-in-loop -- one burst after the other.
    await child.ask('burst', EVENTS)
  }
}

async function standStill({ pid }: Child): Promise<void> {
  await pause(TIDY_MS)
  process.kill(pid, 'SIGSTOP')
}
