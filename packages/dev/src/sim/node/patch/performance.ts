/**
 * Patches the parts of `performance` that read the clock without calling `performance.now`.
 *
 * Each process also gets its own marks and measures. Those of Node.js would be shared with the other processes and
 * with earlier runs.
 */
import perfHooks from 'node:perf_hooks'
import type { ExecutionContext } from '../../kernel/current-process.ts'
import type { Patch } from './patch.ts'
import { type Call, replaceConstructor, replaceFunction, replaceGetter } from './replace.ts'
import { monotonic } from './time.ts'

interface Timeline {
  /** The wall-clock time at which the monotonic clock was 0, in ms since the epoch. */
  readonly originMs: number
  entries: PerformanceEntry[]
}

const { performance, PerformanceMark } = perfHooks
const clearRealMeasures = performance.clearMeasures.bind(performance)

const timelines = new WeakMap<ExecutionContext, Timeline>()

/** Returns the patches for the origin, the marks and the measures. */
export function performancePatches(): readonly Patch[] {
  const prototype: object = Object.getPrototypeOf(performance)
  return [
    ...replaceGetter(prototype, 'timeOrigin', ({ actor }) => timelineOf(actor).originMs),
    ...replaceFunction(performance, 'toJSON', ({ actor }) => ({
      timeOrigin: timelineOf(actor).originMs,
    })),
    ...replaceConstructor([perfHooks, globalThis], 'PerformanceMark', withStartTime),
    ...replaceFunction(performance, 'mark', ({ actor, args }) =>
      record(actor, Reflect.construct(PerformanceMark, withStartTime(args))),
    ),
    ...replaceFunction(performance, 'measure', measure),
    ...replaceFunction(performance, 'getEntries', ({ actor }) => findEntries(actor)),
    ...replaceFunction(performance, 'getEntriesByType', ({ actor, args: [type] }) =>
      findEntries(actor, type),
    ),
    ...replaceFunction(performance, 'getEntriesByName', ({ actor, args: [name, type] }) =>
      findEntries(actor, type, name),
    ),
    ...replaceFunction(performance, 'clearMarks', (call) => clearEntries('mark', call)),
    ...replaceFunction(performance, 'clearMeasures', (call) => clearEntries('measure', call)),
  ]
}

function timelineOf(actor: ExecutionContext): Timeline {
  const { clock } = actor.world
  return timelines.getOrInsertComputed(actor, () => ({
    originMs: clock.wallMs() - clock.monotonicMs(),
    entries: [],
  }))
}

function withStartTime([name, options]: readonly unknown[]): readonly unknown[] {
  const given: { readonly startTime?: number } = Object(options)
  return [name, { ...given, startTime: given.startTime ?? monotonic() }]
}

function record(actor: ExecutionContext, entry: PerformanceEntry): PerformanceEntry {
  timelineOf(actor).entries.push(entry)
  return entry
}

function matches(entry: PerformanceEntry, type: unknown, name: unknown): boolean {
  return (
    (type === undefined || entry.entryType === type) && (name === undefined || entry.name === name)
  )
}

function findEntries(actor: ExecutionContext, type?: unknown, name?: unknown): PerformanceEntry[] {
  return timelineOf(actor)
    .entries.filter((entry) => matches(entry, type, name))
    .toSorted((one, other) => one.startTime - other.startTime)
}

function clearEntries(type: string, { actor, args: [name] }: Call): void {
  const timeline = timelineOf(actor)
  timeline.entries = timeline.entries.filter((entry) => !matches(entry, type, name))
}

/** Passes numbers to the real function, so that it reads neither its clock nor its marks. */
function measure({ actor, real, args: [name, startOrOptions, endMark] }: Call): PerformanceEntry {
  const options: Readonly<Record<string, unknown>> =
    typeof startOrOptions === 'object' ? Object(startOrOptions) : { start: startOrOptions }
  const { start, end = endMark, duration, detail } = options
  const hasEnd = end !== undefined || (start !== undefined && duration !== undefined)
  const times = {
    start: toTime(actor, start),
    end: hasEnd ? toTime(actor, end) : monotonic(),
    duration,
    detail,
  }
  // The real function returns the entry that it has added to the host's timeline.
  const entry = real(name, times) as PerformanceEntry
  clearRealMeasures(entry.name)
  return record(actor, entry)
}

function toTime(actor: ExecutionContext, markOrTime: unknown): unknown {
  if (typeof markOrTime !== 'string') return markOrTime
  const mark = timelineOf(actor).entries.findLast((entry) => matches(entry, 'mark', markOrTime))
  if (mark !== undefined) return mark.startTime
  if (markOrTime in performance.nodeTiming) return 0
  throw new DOMException(`The "${markOrTime}" performance mark has not been set`, 'SyntaxError')
}
