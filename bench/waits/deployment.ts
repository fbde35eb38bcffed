/** Starts the server and the processes of one subject, and times what passes between them. */
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { valueOf } from '../method/benchmark.ts'
import { type Child, startChild } from '../method/child.ts'
import { ROOT } from '../method/paths.ts'
import { execute, startPostgres } from '../method/postgres.ts'
import { releaseFlags } from '../method/previous-release.ts'
import { measureCpu } from '../method/server-cpu.ts'
import { median } from '../method/statistics.ts'
import { addDelay, startRedis } from '../queue/deployment.ts'
import { range, type Settings } from './program.ts'

const PROCESS = new URL('./process.ts', import.meta.url)

/** Holdfast runs from its sources. With this cache, a process does not strip their types each time that it starts. */
export const CACHED_ENVIRONMENT: NodeJS.ProcessEnv = {
  ...process.env,
  NODE_COMPILE_CACHE: join(ROOT, '.holdfast', 'compile-cache'),
}

/** The subject that is being started, and the owner of its servers and processes. */
export interface Stage {
  readonly subject: string
  readonly resources: AsyncDisposableStack
}

/** A program that runs in a worker, on a server of its own. */
export interface Deployment {
  readonly url: string
  readonly worker: Child
  readonly startWorker: (release?: string) => Promise<Child>
  readonly startClient: () => Promise<Child>
  /** Runs `work`, which returns the number of its operations. Returns their mean CPU time in PostgreSQL and `children`. */
  readonly cpuMs: (children: readonly Child[], work: () => Promise<number>) => Promise<number>
}

interface Options {
  readonly names?: number
  /** The time that is added to each round trip to the database. */
  readonly delayMs?: number
  readonly serverSettings?: readonly string[]
}

/** Starts a server and a first worker, which creates the library's tables. */
export async function deploy(
  { subject, resources }: Stage,
  program: string,
  { names = 1, delayMs = 0, serverSettings }: Options = {},
): Promise<Deployment> {
  const postgres = resources.adopt(await startPostgres(serverSettings), (server) => server.stop())
  const directUrl = await postgres.fresh('shop')
  await execute(
    directUrl,
    'create table orders (id bigint generated always as identity primary key)',
  )
  const url =
    subject === 'bullmq'
      ? (await startRedis(resources)).url
      : await addDelay(resources, directUrl, delayMs)
  const start = (isWorker: boolean, release?: string): Promise<Child> => {
    const settings: Settings = { subject, program, url, isWorker, names, release }
    return startChild(
      resources,
      PROCESS,
      [JSON.stringify(settings)],
      releaseFlags(subject),
      CACHED_ENVIRONMENT,
    )
  }
  return {
    url: directUrl,
    worker: await start(true),
    startWorker: (release) => start(true, release),
    startClient: () => start(false),
    async cpuMs(children, work) {
      const { totalUs, cpuUs = Number.NaN } = await measureCpu([postgres], async () => {
        const beforeUs = await readCpuUs(children)
        const count = await work()
        return { count, cpuUs: (await readCpuUs(children)) - beforeUs }
      })
      return (totalUs ?? cpuUs) / 1_000
    },
  }
}

async function readCpuUs(children: readonly Child[]): Promise<number> {
  const usages = await Promise.all(children.map((child) => child.run('usage')))
  return usages.reduce((sum, usage) => sum + valueOf(usage, 'cpuUs'), 0)
}

/** Waits for the worker's next mark, and returns how long after `sinceMs` it was made. */
export async function untilMarkMs(worker: Child, sinceMs: number): Promise<number> {
  return valueOf(await worker.run('nextMark'), 'atMs') - sinceMs
}

/** Returns the time from the beginning of a client's command to the worker's next mark. */
export async function latencyMs(
  client: Child,
  worker: Child,
  command: string,
  ...args: number[]
): Promise<number> {
  return untilMarkMs(worker, valueOf(await client.run(command, ...args), 'atMs'))
}

/** Returns the duration of a command. */
export async function durationMs(
  child: Child,
  command: string,
  ...args: number[]
): Promise<number> {
  return valueOf(await child.run(command, ...args), 'ms')
}

/** Pauses for 30 to 100 ms. The length varies with `n`, so that operations do not fall into step with a timer. */
function pause(n: number): Promise<void> {
  return sleep(30 + ((n * 43) % 71))
}

/** Returns the median of `count` measurements, each of which follows a pause. */
export async function medianOf(
  count: number,
  measure: (n: number) => Promise<number>,
): Promise<number> {
  const values: number[] = []
  for (const n of range(count)) {
    await pause(n)
    values.push(await measure(n))
  }
  return median(values)
}

let lastId = 0

/** Reserves `count` consecutive IDs for runs, and returns the first. */
export function takeIds(count = 1): number {
  lastId += count
  return lastId - count + 1
}
