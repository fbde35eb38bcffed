/**
 * Stress test for a long-running transaction that prevents vacuum from removing delivered outbox
 * rows.
 *
 * Each event leaves a dead row, which the relay must skip for as long as an old snapshot can see
 * it. The test sends bursts of events before, during and after the transaction. It measures how
 * much the relay slows down, whether it reports the transaction, and whether it recovers.
 */
import { Client } from 'pg'
import { nodeClock, nodeTimers } from '../../src/core/base/world/node.ts'
import { sleep } from '../../src/core/base/world/wait.ts'
import { fill, timeUntil } from './drain.ts'
import { startStressSystem } from './system.ts'

const BURST = 5_000

/** Each rate is the median of this many bursts. */
const BURSTS = 7

/** Longer than the interval between autovacuum runs. */
const RECOVERY_MS = 75_000

/** The results of the test. Rates are in events per second. */
export interface SnapshotReport {
  readonly minutes: number
  readonly events: number
  readonly before: number
  readonly atTheEnd: number
  readonly afterwards: number
  /** The slowdown factor just before the transaction ends. */
  readonly slowdown: number
  /** The error that reported the long-running transaction. */
  readonly report: string
}

export async function stressSnapshot(url: string, minutes: number): Promise<SnapshotReport> {
  let delivered = 0
  let report = 'nothing'
  const running = await startStressSystem({
    url,
    name: 'snapshot',
    poolSize: 12,
    shouldLoseResponse: () => false,
    onTelemetry: (event) => {
      if (event.type === 'event.delivered') delivered += 1
      if (event.type === 'error' && event.code === 'HF_DB_LONG_TRANSACTION')
        report = String(event.error)
    },
  })
  const burst = async (): Promise<number> => {
    const goal = delivered + BURST
    await fill(running.source, BURST)
    return (BURST * 1_000) / (await timeUntil(() => delivered >= goal))
  }
  try {
    await medianRate(burst)
    const before = await medianRate(burst)
    const holder = await openIdleTransaction(running.sourceUrl)
    const untilMs = nodeClock.monotonicMs() + minutes * 60_000
    while (nodeClock.monotonicMs() < untilMs) await burst()
    const atTheEnd = await medianRate(burst)
    await holder.end()
    await sleep(nodeTimers, RECOVERY_MS)
    const afterwards = await medianRate(burst)
    const slowdown = Number((before / atTheEnd).toFixed(2))
    return { minutes, events: delivered, before, atTheEnd, afterwards, slowdown, report }
  } finally {
    await running.stop()
  }
}

/** Returns the median rate of several bursts. */
async function medianRate(burst: () => Promise<number>): Promise<number> {
  const rates: number[] = []
  for (let n = 0; n < BURSTS; n += 1) rates.push(await burst())
  return Math.round(rates.toSorted((a, b) => a - b)[Math.floor(BURSTS / 2)] ?? 0)
}

/** Opens a transaction that takes a snapshot and then stays idle. */
async function openIdleTransaction(url: string): Promise<Client> {
  const client = new Client({ connectionString: url, application_name: 'forgotten' })
  await client.connect()
  await client.query('begin isolation level repeatable read; select 1 from hf.outbox limit 1')
  return client
}
