/**
 * What was aimed at, and whether it is reached: each goal is one number of one bench, so that nobody can
 * call it reached who has not measured it.
 *
 * A goal that is missed stands in `docs/performance.md` with its reason. A reason that is no longer needed
 * is not shown.
 */
import type { Report, Row } from './method/report.ts'
import { bestIn, leadOver } from './method/standing.ts'
import type { Estimate } from './method/statistics.ts'

/** A number that a report holds. */
export interface Goal {
  /** What is aimed at, in a sentence. */
  readonly text: string
  readonly bench: string
  /** The measure, by its name. */
  readonly measure: string
  /** Whose number. @defaultValue 'holdfast' */
  readonly row?: string
  /** Its own number, its ratio to the floor, to the best peer, to another row, or the power of its growth. */
  readonly of: 'value' | 'ratioToFloor' | 'ratioToBestPeer' | 'exponent' | { readonly row: string }
  readonly atMost?: number
  readonly atLeast?: number
  /** Why it is missed, where it is. */
  readonly because: string
}

const ALONE =
  'each call runs both lists of the edge with cold caches; to stay awake for the answer (ADR 0027) makes up for that only where it comes within 0.1 ms'
const LISTS =
  'the two lists of the edge take a third of a call, frames and garbage a sixth each (bench/profiles)'
const HEADERS =
  'Node writes and reads headers that the peer does not have, and the two lists of the edge run'
const SERVICES =
  'two services meet over HTTP, validate what they exchange and run handlers; the floor copies rows between two databases'
const COMMITS =
  'an event waits for the commit of its order and that of its effect, and on two processors for everybody who is served before it'
const SHARED =
  'generator, callee and its timers share two processors, and what is refused costs too'

/** Every goal, in the order of the page. */
export const goals: readonly Goal[] = [
  {
    text: 'the policies cost at most 300 ns',
    bench: 'policy',
    measure: 'ns',
    of: 'value',
    atMost: 300,
    because:
      'a call looks at the clock twice, when it begins and when it ends; the floor counts ticks',
  },
  {
    text: 'the policies allocate at most 1,500 bytes',
    bench: 'policy',
    measure: 'bytes',
    of: 'value',
    atMost: 1_500,
    because: 'a record for each call and a timer for its deadline are kept',
  },
  {
    text: 'the policies are ahead of every library',
    bench: 'policy',
    measure: 'ns',
    of: 'ratioToBestPeer',
    atLeast: 1,
    because: 'opossum has neither retry nor budget, and aborts nothing',
  },
  {
    text: 'the whole outgoing list costs at most 1 µs',
    bench: 'policy',
    measure: 'ns',
    row: 'holdfast, whole edge',
    of: 'value',
    atMost: 1_000,
    because: 'it looks at the clock three times, and writes the trace and the headers of each call',
  },
  {
    text: 'the whole outgoing list allocates at most 2 KB',
    bench: 'policy',
    measure: 'bytes',
    row: 'holdfast, whole edge',
    of: 'value',
    atMost: 2_048,
    because: 'the record of the call, its headers and their texts are made for each call',
  },
  {
    text: 'a call over HTTP costs at most 1.25 times the CPU of node:http with undici',
    bench: 'call',
    measure: 'cpu32',
    row: 'holdfast over HTTP',
    of: { row: 'node:http + undici' },
    atLeast: 0.8,
    because: HEADERS,
  },
  ...([1, 32, 256] as const).flatMap((callers): readonly Goal[] => [
    {
      text: `a session does at least 1.2 times the calls of Moleculer with its policies, ${callers} at once`,
      bench: 'call',
      measure: `rate${callers}`,
      of: { row: 'moleculer (TCP, policies)' },
      atLeast: 1.2,
      because: callers === 1 ? ALONE : LISTS,
    },
    {
      text: `a session does at least half of the calls of the floor, ${callers} at once`,
      bench: 'call',
      measure: `rate${callers}`,
      of: 'ratioToFloor',
      atLeast: 0.5,
      because: LISTS,
    },
  ]),
  ...[
    'fastify + undici',
    'hono + undici',
    'orpc',
    'trpc',
    'connect',
    'grpc-js',
    'nestjs (TCP)',
  ].map((row): Goal => ({
    text: `a call costs less CPU than one of ${row}, 32 at once`,
    bench: 'call',
    measure: 'cpu32',
    of: { row },
    atLeast: 1,
    because: 'that peer has no policy, no deadline and no check of the answer',
  })),
  {
    text: 'an event costs less CPU than with every library of the same guarantee',
    bench: 'events',
    measure: 'us',
    of: 'ratioToBestPeer',
    atLeast: 1,
    because:
      'two services meet over HTTP; the queues read the source’s database from the target’s process',
  },
  {
    text: 'events flow faster than with every library of the same guarantee',
    bench: 'events',
    measure: 'rate',
    of: 'ratioToBestPeer',
    atLeast: 1,
    because: SERVICES,
  },
  {
    text: 'at half of its rate the median event has its effect within 10 ms',
    bench: 'events',
    measure: 'p50',
    of: 'value',
    atMost: 10,
    because: COMMITS,
  },
  {
    text: 'at half of its rate 99 of 100 events have their effect within 50 ms',
    bench: 'events',
    measure: 'p99',
    of: 'value',
    atMost: 50,
    because: COMMITS,
  },
  {
    text: 'events flow at half of the floor’s rate or more',
    bench: 'events',
    measure: 'rate',
    of: 'ratioToFloor',
    atLeast: 0.5,
    because: SERVICES,
  },
  ...([2, 5, 10] as const).map((factor): Goal => ({
    text: `97 % of what is possible at 200/s is answered in time at ${factor} times as many`,
    bench: 'overload',
    measure: `share200x${factor}`,
    of: 'value',
    atLeast: 97,
    because: SHARED,
  })),
  ...([2, 5] as const).map((factor): Goal => ({
    text: `95 % of what is possible at 800/s is answered in time at ${factor} times as many`,
    bench: 'overload',
    measure: `share800x${factor}`,
    of: 'value',
    atLeast: 95,
    because: SHARED,
  })),
  ...(['200x2', '200x5', '200x10', '800x2', '800x5'] as const).map((load): Goal => ({
    text: `more is answered in time than with every library at ${load.replace('x', '/s times ')}`,
    bench: 'overload',
    measure: `share${load}`,
    of: 'ratioToBestPeer',
    atLeast: 1,
    because: SHARED,
  })),
  {
    text: 'overload is answered by at most 1.1 attempts for each call, at ten times 200/s',
    bench: 'overload',
    measure: 'attempts200x10',
    of: 'value',
    atMost: 1.1,
    because: 'a refusal may be repeated elsewhere, within the budget',
  },
  {
    text: 'after an overload all are answered in time within 2 s',
    bench: 'overload',
    measure: 'recovery200',
    of: 'value',
    atLeast: 0.95,
    because: 'what was learnt of the overload is forgotten too slowly',
  },
  {
    text: 'the simulator does at least 50,000 calls per second of CPU',
    bench: 'sim',
    measure: 'calls',
    row: 'holdfast, without SQL',
    of: 'value',
    atLeast: 50_000,
    because: 'both real lists run, and each message is copied and drawn a fate besides',
  },
  {
    text: 'the simulator does at least 20,000 statements per second of CPU',
    bench: 'sim',
    measure: 'statements',
    of: 'value',
    atLeast: 20_000,
    because: 'PGlite is most of it, and the rest is one turn of the schedule for each statement',
  },
  {
    text: 'the simulator does at least 30 runs of the bank per second of CPU',
    bench: 'sim',
    measure: 'runs',
    of: 'value',
    atLeast: 30,
    because: 'SQL in WebAssembly is nearly half of a run',
  },
  {
    text: 'the simulator does 100 seconds of six services at 20 requests a second per second of CPU',
    bench: 'sim',
    measure: 'six',
    of: 'value',
    atLeast: 100,
    because:
      'a request and its event are 15 statements in WebAssembly, where the goal leaves 0.5 ms for all',
  },
  {
    text: 'a simulated database is set back in at most 3 ms',
    bench: 'sim',
    measure: 'restoreMs',
    of: 'value',
    atMost: 3,
    because: 'its memory is copied, and the files that were touched',
  },
  {
    text: 'memory stays flat: at most 4 bytes of heap are gained for each of two million calls',
    bench: 'growth',
    measure: 'bytes',
    of: 'value',
    atMost: 4,
    because: 'something is kept for each call',
  },
  {
    text: 'a backlog drains within 20 % of the speed of one a hundred times smaller (a power of 0.048), up to ten million events',
    bench: 'scale',
    measure: 'drainUs',
    of: 'exponent',
    atMost: 0.048,
    because:
      'what waits does not fit into the server’s memory, and each of its pages is fetched once',
  },
  {
    text: 'a command costs the same with ten million kept keys as with ten thousand, within a power of 0.05',
    bench: 'scale',
    measure: 'claimUs',
    of: 'exponent',
    atMost: 0.05,
    because: 'the index of the inbox no longer fits into the cache',
  },
  {
    text: 'a command that emits costs the same with a thousand edges as with ten, within a power of 0.05',
    bench: 'scale',
    measure: 'emitUs',
    of: 'exponent',
    atMost: 0.05,
    because: 'what belongs to one edge of a large system is no longer in the processor’s cache',
  },
  {
    text: 'fewer than 10 packages are installed beside the 13 of pg',
    bench: 'install',
    measure: 'packages',
    of: 'value',
    atMost: 22,
    because: 'undici and commander are needed beside it',
  },
  {
    text: 'at most 5 MiB are installed',
    bench: 'install',
    measure: 'mib',
    of: 'value',
    atMost: 5,
    because:
      'undici takes two; the comments of the compiled files half a one, and they stay: whoever steps into a call reads why',
  },
]

/** What became of a goal. */
export interface Reached {
  readonly goal: Goal
  readonly found: number
  /** The doubt counts against us: `'open'` where the number reaches the bound, but may be off by more. */
  readonly state: 'reached' | 'missed' | 'open'
  /** What the floor found in the same run, where it misses the goal, too. */
  readonly floor: number | undefined
}

/** The goals whose benches were run, with what was found. */
export function reached(
  reports: readonly Report[],
  of: readonly Goal[] = goals,
): readonly Reached[] {
  return of.flatMap((goal) => {
    const found = numberOf(goal, reports)
    if (found === undefined || Number.isNaN(found.value)) return []
    const floor = numberOf({ ...goal, row: floorOf(goal, reports) }, reports)
    const isOutOfReach = floor !== undefined && stateOf(goal, floor) === 'missed'
    const state = stateOf(goal, found)
    return [{ goal, found: found.value, state, floor: isOutOfReach ? floor.value : undefined }]
  })
}

function stateOf({ atLeast = -Infinity, atMost = Infinity }: Goal, found: Estimate) {
  if (found.low >= atLeast && found.high <= atMost) return 'reached'
  return found.value < atLeast || found.value > atMost ? 'missed' : 'open'
}

/** The name of the floor, where the goal is a figure or to be ahead of somebody else; of its own ratios it has none. */
function floorOf({ bench, measure, of }: Goal, reports: readonly Report[]): string {
  const hasFloor = typeof of === 'object' || of === 'value'
  const table = reports
    .find((report) => report.bench === bench)
    ?.tables.find(({ name }) => name === measure)
  return (hasFloor && table?.rows.find(({ role }) => role === 'floor')?.name) || ''
}

function numberOf(
  { bench, measure, row = 'holdfast', of }: Goal,
  reports: readonly Report[],
): Estimate | undefined {
  const table = reports
    .find((report) => report.bench === bench)
    ?.tables.find(({ name }) => name === measure)
  const named = (name: string): Row | undefined => table?.rows.find((each) => each.name === name)
  const ours = named(row)
  if (table === undefined || ours === undefined) return undefined
  if (of === 'exponent') return around(table.exponent, table.exponentWithin)
  if (of === 'ratioToBestPeer') return share(bestIn(table)?.ratio, ours.within?.ratioToBestPeer)
  if (typeof of === 'string') return share(ours[of] ?? undefined, ours.within?.[of])
  const other = named(of.row)
  if (other === undefined) return undefined
  const by = ours.ratioToFloor && other.ratioToFloor ? 'ratioToFloor' : 'value'
  const off = Math.hypot(ours.within?.[by] ?? Infinity, other.within?.[by] ?? Infinity)
  return share(leadOver(table, ours, other), off)
}

function share(value: number | undefined, off = Infinity): Estimate | undefined {
  // Nothing, and what has no bound, are off by nothing.
  return around(value, value === 0 || value === Infinity ? 0 : Math.abs(value ?? 0) * off)
}

function around(value: number | undefined, off = Infinity): Estimate | undefined {
  return value === undefined ? undefined : { value, low: value - off, high: value + off }
}
