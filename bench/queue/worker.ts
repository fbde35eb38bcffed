/** The worker process of a subject. Argument: its `Settings` as JSON. */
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

const library = await loadLibrary(settings.subject)
await library.startWorker(settings, ({ sentMs }) => {
  sample.waitsMs.push(machineMs() - sentMs)
  sample.started.increment()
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
