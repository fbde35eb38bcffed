/** The worker process of a subject. Argument: its `Settings` as JSON. */
import { setTimeout as sleep } from 'node:timers/promises'
import { EventCounter } from '../events/counter.ts'
import { serve } from '../method/child.ts'
import { median, quantile } from '../method/statistics.ts'
import { cpuUs } from '../method/usage.ts'
import { loadLibrary, machineMs, type Settings } from './library.ts'

const settings: Settings = JSON.parse(process.argv[2] ?? '')
const beginSample = () => ({
  started: new EventCounter(),
  waitsMs: Array.of<number>(),
  beforeUs: cpuUs(),
})
let sample = beginSample()
/** While this is set, each job waits for it. */
let held: PromiseWithResolvers<void> | undefined

const library = await loadLibrary(settings.subject)
await library.startWorker(settings, ({ sentMs, tenant }) => {
  if (tenant !== 'large') sample.waitsMs.push(machineMs() - sentMs)
  sample.started.increment()
  return held?.promise
})

serve({
  async begin() {
    sample = beginSample()
    return {}
  },

  /** Waits until this many jobs have started since `begin`. */
  async waitForStarts(count = 0) {
    await sample.started.waitFor(count)
    return {}
  },

  /** Keeps all further jobs in their slots, and returns how many have started since `release`. */
  async hold() {
    held = Promise.withResolvers()
    return { count: sample.started.count }
  },

  async release() {
    sample = beginSample()
    held?.resolve()
    held = undefined
    return {}
  },

  async countFor(ms = 0) {
    const [before, beforeUs, startMs] = [sample.started.count, cpuUs(), performance.now()]
    await sleep(ms)
    const count = sample.started.count - before
    return {
      count,
      rate: (1_000 * count) / (performance.now() - startMs),
      cpuUs: cpuUs() - beforeUs,
    }
  },

  /** Returns the median wait of the small tenant's `count` jobs. One that has not started counts as `waitMsMax`. */
  async waitForSmallTenant(count = 0, waitMsMax = 0) {
    await sleep(waitMsMax)
    const waitsMs = Array.from({ length: count }, (_, index) => sample.waitsMs[index] ?? Infinity)
    return { smallMs: Math.min(median(waitsMs), waitMsMax) }
  },

  /** Describes the jobs since `begin`. @throws unless exactly `count` have started */
  async end(count = 0) {
    const { waitsMs, beforeUs } = sample
    if (waitsMs.length !== count) throw new Error(`${count} jobs started ${waitsMs.length} times.`)
    return {
      count,
      cpuUs: cpuUs() - beforeUs,
      p50Ms: median(waitsMs),
      p95Ms: quantile(waitsMs, 0.95),
    }
  },
})
