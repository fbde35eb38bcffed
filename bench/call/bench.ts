/**
 * `call`: one small JSON question and its answer between two processes over loopback, with 1, 32 and
 * 256 callers at once.
 *
 * The processor's time of both processes is the headline: it does not move with what else the machine
 * does, and it is what a fleet is paid for.
 */
import type { Bench, Measure, Opened, Role, Sample, Subject } from '../method/bench.ts'
import { type Child, startChild, STEADY_HEAP } from '../method/child.ts'
import { type PostgresServer, startPostgres } from '../method/postgres.ts'

const SERVER = new URL('./server.ts', import.meta.url)
const CLIENT = new URL('./client.ts', import.meta.url)

/** How many callers at once; the first is the headline. */
const CALLERS = [32, 1, 256] as const
/**
 * Callers, ms and calls at least, before anything counts. V8 optimizes by calls, however slow they are, and begins anew
 * where another load takes another way.
 */
const WARM_UP = [
  [1, 200, 100],
  [256, 1_000, 2_000],
  [32, 1_000, 2_000],
  [1, 400, 300],
  [256, 1_000, 2_000],
  [32, 1_500, 4_000],
] as const
/** What it costs to ask for a window must not be seen in its calls, nor that many callers begin and end together. */
const WINDOW = { ms: 25, msPerCaller: 0.2, calls: 20 }
/** Before each window, to fill the caches. Before the first of a load all callers ask: their connections were idle. */
const RUN_UP = { ms: 5, callersMax: 8 }
/** Windows of each load in a round. */
const TURNS = 4

const subjects: readonly (readonly [string, Role])[] = [
  ['trpc', 'peer'],
  ['orpc', 'peer'],
  ['hono + undici', 'peer'],
  ['fastify + undici', 'peer'],
  ['node:http + undici', 'peer'],
  ['holdfast over HTTP', 'variant'],
  ['holdfast', 'holdfast'],
  ['framed socket, by hand', 'floor'],
  ['moleculer (TCP)', 'peer'],
  ['moleculer (TCP, policies)', 'peer'],
  ['nestjs (TCP)', 'peer'],
  ['grpc-js', 'peer'],
  ['holdfast, with a key', 'variant'],
  ['holdfast, kept answer', 'variant'],
  ['connect', 'peer'],
]

/** Who commits each call in a database; nobody waits for the others' one. */
const KEYED: ReadonlySet<string> = new Set(['holdfast, with a key', 'holdfast, kept answer'])

/** What has a column of its own on the page: all of it with one caller, with 32 and with 256 would be 21. */
const COLUMNS: Readonly<Record<string, string>> = {
  cpu32: 'µs of CPU, 32 callers',
  rate1: 'calls/s, 1 caller',
  rate32: 'calls/s, 32',
  rate256: 'calls/s, 256',
  p501: 'p50 µs, 1',
  p9932: 'p99 µs, 32',
}

/** The bench of the call edge, with so many callers at once; the first is the headline. */
export function call(loads: readonly [number, ...number[]] = CALLERS): Bench {
  const [first, ...more] = loads
  let database: Promise<PostgresServer> | undefined
  const fresh = async (name: string): Promise<string> => {
    // Started for who needs it, and not for who asks about two subjects.
    database ??= startPostgres()
    return (await database).fresh(name)
  }
  return {
    name: 'call',
    isWarm: true,
    turns: TURNS * loads.length,
    rounds: 12,
    msMax: 540_000,
    question: 'one small JSON call between two processes over loopback',
    measures: [
      inColumn(cpu(first)),
      ...besides(first).map(inColumn),
      ...more.flatMap((each) => [cpu(each), ...besides(each)].map(inColumn)),
    ],
    subjects: subjects.map(([name, role], index): Subject => ({
      name,
      role,
      open: async () => open(loads, name, KEYED.has(name) ? await fresh(`keyed_${index}`) : ''),
    })),
    close: async () => (await database)?.stop(),
  }
}

function inColumn(measure: Measure): Measure {
  const column = COLUMNS[measure.name]
  return column === undefined ? measure : { ...measure, column }
}

/** What stands beside the headline of a load. */
function besides(callers: number): readonly Measure[] {
  return [calleeCpu(callers), rate(callers), ...tails(callers)]
}

function cpu(callers: number): Measure {
  const unit = `µs of CPU per call of both sides, ${callers} at once`
  return { name: `cpu${callers}`, unit, better: 'less', counts: 'best', isCompared: true }
}

/** The rest of it is the caller's. */
function calleeCpu(callers: number): Measure {
  const unit = `µs of CPU per call of the side that answers, ${callers} at once`
  return { name: `callee${callers}`, unit, better: 'less', counts: 'best', isCompared: false }
}

/** Shown only, as are the tails: on a machine that others use, they tell of the others. */
function rate(callers: number): Measure {
  const unit = `calls/s, ${callers} at once`
  return { name: `rate${callers}`, unit, better: 'more', counts: 'best', isCompared: false }
}

function tails(callers: number): readonly Measure[] {
  return [
    { name: `p50${callers}`, unit: `µs until the median answer, ${callers} at once` },
    { name: `p99${callers}`, unit: `µs until the 99th percentile, ${callers} at once` },
    { name: `failed${callers}`, unit: `% of calls that failed, ${callers} at once` },
  ].map((each): Measure => ({ ...each, better: 'less', isCompared: false }))
}

async function open(loads: readonly number[], name: string, url: string): Promise<Opened> {
  const server = await startChild(SERVER, [name, url], STEADY_HEAP)
  try {
    const { port = 0 } = await server.ask('port')
    const client = await startChild(CLIENT, [name, String(port)], STEADY_HEAP)
    // oxlint-disable-next-line no-await-in-loop -- one load at a time.
    for (const load of WARM_UP) await client.ask('run', ...load)
    return {
      async sample(turn) {
        const callers = loads[Math.floor(turn / TURNS)] ?? 0
        const early = turn % TURNS === 0 ? callers : Math.min(callers, RUN_UP.callersMax)
        await client.ask('run', early, RUN_UP.ms, 1)
        return underLoad(server, client, callers)
      },
      async close() {
        await Promise.all([server.end(), client.end()])
      },
    }
  } catch (error) {
    await server.end()
    throw error
  }
}

async function underLoad(server: Child, client: Child, callers: number): Promise<Sample> {
  const window = [callers, Math.max(WINDOW.ms, WINDOW.msPerCaller * callers), WINDOW.calls]
  const before = await server.ask('cpu')
  const { done = 0, failed = 0, us = 0, ...took } = await client.ask('run', ...window)
  const after = await server.ask('cpu')
  const calleeUs = (after['us'] ?? 0) - (before['us'] ?? 0)
  return {
    [`cpu${callers}`]: (us + calleeUs) / done,
    [`callee${callers}`]: calleeUs / done,
    [`rate${callers}`]: took['rate'] ?? Number.NaN,
    [`p50${callers}`]: took['p50'] ?? Number.NaN,
    [`p99${callers}`]: took['p99'] ?? Number.NaN,
    [`failed${callers}`]: (100 * failed) / (done + failed),
  }
}
