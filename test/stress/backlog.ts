/**
 * Stress test that checks that a long outbox backlog drains as fast as a short one, with the same
 * memory use.
 *
 * One process drains a backlog of 50,000 events twice, the first time as a warm-up, and then part
 * of the long backlog. Each uses its own databases. The long part takes a minute or more, because
 * the costs of a long backlog (accumulating dead rows and counting pending ones) appear gradually.
 */
import { openAt, startStressSystem } from './system.ts'
import { countUndelivered, fill, timeUntil } from './drain.ts'

/** The size of the baseline backlog. */
const SHORT = 50_000

/** The maximum number of events to deliver from the long backlog. */
const MEASURED = 1_000_000

/** The number of events delivered before timing starts. */
const WARM = 1_000

/** The results of the backlog test. */
export interface BacklogReport {
  readonly events: number
  readonly eventsPerSecond: number
  readonly eventsPerSecondShort: number
  /** The long backlog's rate divided by the short backlog's rate. */
  readonly ratio: number
  /** Heap usage after garbage collection at the start and end of the long run, in MB. */
  readonly heapMb: readonly [number, number]
  readonly left: number
}

/** Runs the test. `collect` forces garbage collection, so that only retained memory is measured. */
export async function stressBacklog(
  url: string,
  events: number,
  collect: () => void,
): Promise<BacklogReport> {
  const heapMb = (): number => {
    collect()
    return Math.round(process.memoryUsage().heapUsed / 1_048_576)
  }
  await drain(url, 'warm', SHORT, heapMb)
  const short = await drain(url, 'short', SHORT, heapMb)
  const long = await drain(url, 'long', events, heapMb)
  return {
    events,
    eventsPerSecond: long.rate,
    eventsPerSecondShort: short.rate,
    ratio: Number((long.rate / short.rate).toFixed(2)),
    heapMb: long.heapMb,
    left: long.left,
  }
}

/** Fills an outbox and measures the delivery of up to `MEASURED` events. */
async function drain(
  url: string,
  name: string,
  events: number,
  heapMb: () => number,
): Promise<{ rate: number; heapMb: readonly [number, number]; left: number }> {
  let delivered = 0
  const running = await startStressSystem({
    url,
    name,
    poolSize: 12,
    shouldLoseResponse: () => false,
    before: async (source) => fill(source, events),
    onTelemetry: ({ type }) => {
      if (type === 'event.delivered') delivered += 1
    },
  })
  try {
    await timeUntil(() => delivered >= WARM)
    const [from, atStart] = [delivered, heapMb()]
    const durationMs = await timeUntil(() => delivered >= Math.min(events, MEASURED) - 1_000)
    const rate = Math.round(((delivered - from) * 1_000) / durationMs)
    const atEnd = heapMb()
    await running.stop()
    const counting = openAt(running.sourceUrl, 1)
    const left = await countUndelivered(counting)
    await counting.close()
    return { rate, heapMb: [atStart, atEnd], left }
  } catch (error) {
    await running.stop()
    throw error
  }
}
