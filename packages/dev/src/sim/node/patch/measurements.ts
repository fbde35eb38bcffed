/**
 * Replaces the measurements of the host with constants: its memory, its processors, its event loop and its garbage
 * collector. Programs put them in logs and metrics, where real values would make two runs of a seed differ.
 */
import nodeOs from 'node:os'
import perfHooks from 'node:perf_hooks'
import nodeV8 from 'node:v8'
import { currentExecutionContext } from '../../kernel/current-process.ts'
import type { Patch } from './patch.ts'
import { type Call, replaceFunction, replaceGetter } from './replace.ts'
import { monotonic } from './time.ts'

type Replacements = Readonly<Record<string, (call: Call) => unknown>>

const MEGABYTE = 2 ** 20
const GIGABYTE = 2 ** 30

const MEMORY = {
  rss: 128 * MEGABYTE,
  heapTotal: 64 * MEGABYTE,
  heapUsed: 32 * MEGABYTE,
  external: MEGABYTE,
  arrayBuffers: MEGABYTE,
}

const LOOPBACK_INTERFACE = {
  address: '127.0.0.1',
  netmask: '255.0.0.0',
  family: 'IPv4',
  mac: '00:00:00:00:00:00',
  internal: true,
  cidr: '127.0.0.1/8',
}

const zeroed = ({ real, args }: Call): unknown => zeroNumbers(real(...args))

const PROCESS: Replacements = {
  memoryUsage: () => ({ ...MEMORY }),
  availableMemory: () => 2 * GIGABYTE,
  constrainedMemory: () => 0,
  cpuUsage: () => ({ user: 0, system: 0 }),
  threadCpuUsage: () => ({ user: 0, system: 0 }),
  resourceUsage: zeroed,
  getActiveResourcesInfo: () => [],
}

const OS: Replacements = {
  cpus: () => [
    { model: 'simulated', speed: 0, times: { user: 0, nice: 0, sys: 0, idle: 0, irq: 0 } },
  ],
  availableParallelism: () => 1,
  totalmem: () => 4 * GIGABYTE,
  freemem: () => 2 * GIGABYTE,
  loadavg: () => [0, 0, 0],
  uptime: () => monotonic() / 1_000,
  networkInterfaces: () => ({ lo: [{ ...LOOPBACK_INTERFACE }] }),
}

const V8: Replacements = {
  getHeapStatistics: (call) => ({ ...Object(zeroed(call)), heap_size_limit: GIGABYTE }),
  getHeapSpaceStatistics: zeroed,
  getHeapCodeStatistics: zeroed,
  getCppHeapStatistics: (call) => ({ ...Object(zeroed(call)), space_statistics: [] }),
}

/** Both `node:perf_hooks` and `performance` have these. */
const EVENT_LOOP: Replacements = {
  eventLoopUtilization: () => ({ idle: monotonic(), active: 0, utilization: 0 }),
  // No observer receives the durations.
  timerify: ({ args: [timed] }) => timed,
}

/** The time of each histogram's last `recordDelta`, in ms. */
const deltaTimes = new WeakMap<object, number>()

let histogramPrototype: object | undefined

/** Returns the patches for every measurement. */
export function measurementPatches(): readonly Patch[] {
  histogramPrototype ??= Object.getPrototypeOf(perfHooks.createHistogram())
  return [
    ...replaceFunction(process.memoryUsage, 'rss', () => MEMORY.rss),
    ...replaceAll(process, PROCESS),
    ...replaceAll(nodeOs, OS),
    ...replaceAll(nodeV8, V8),
    ...replaceAll(perfHooks, { ...EVENT_LOOP, monitorEventLoopDelay: createIdleHistogram }),
    ...replaceAll(perfHooks.performance, EVENT_LOOP),
    nodeTimingPatch(),
    ...replaceFunction(perfHooks.PerformanceObserver.prototype, 'observe', () => undefined),
    ...replaceFunction(histogramPrototype, 'recordDelta', recordDelta),
    ...replaceGetter(globalThis.Navigator?.prototype, 'hardwareConcurrency', () => 1),
  ]
}

function replaceAll(target: object, replacements: Replacements): readonly Patch[] {
  return Object.entries(replacements).flatMap(([key, simulated]) =>
    replaceFunction(target, key, simulated),
  )
}

/** Returns a copy in which every number is 0. */
function zeroNumbers(measurement: unknown): unknown {
  if (typeof measurement === 'number') return 0
  if (Array.isArray(measurement)) return measurement.map(zeroNumbers)
  if (typeof measurement !== 'object' || measurement === null) return measurement
  return Object.fromEntries(
    Object.entries(measurement).map(([key, value]) => [key, zeroNumbers(value)]),
  )
}

function nodeTimingPatch(): Patch {
  const real = perfHooks.performance.nodeTiming
  function get(): unknown {
    if (currentExecutionContext() === undefined) return real
    const uvMetricsInfo = { loopCount: 0, events: 0, eventsWaiting: 0 }
    return { ...Object(zeroNumbers(real.toJSON())), uvMetricsInfo }
  }
  return { target: perfHooks.performance, key: 'nodeTiming', get }
}

function recordDelta({ self }: Call): void {
  const histogram: perfHooks.RecordableHistogram = Object(self)
  const [previousMs, nowMs] = [deltaTimes.get(histogram), monotonic()]
  deltaTimes.set(histogram, nowMs)
  // A histogram records nanoseconds, and at least 1.
  if (previousMs !== undefined)
    histogram.record(Math.max(1, Math.round((nowMs - previousMs) * 1_000_000)))
}

function createIdleHistogram(): object {
  const histogram = perfHooks.createHistogram()
  const reset = histogram.reset.bind(histogram)
  // An empty histogram has a mean of NaN, which some libraries treat as an overloaded process.
  const restart = (): void => {
    reset()
    histogram.record(1)
  }
  restart()
  return Object.assign(histogram, {
    enable: () => true,
    disable: () => true,
    reset: restart,
    [Symbol.dispose]: () => {},
  })
}
