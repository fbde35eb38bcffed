/** The waits without a requirement of their own. */
import { execFile } from 'node:child_process'
import { mkdtempDisposable } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { type Sample, valueOf } from '../method/benchmark.ts'
import { ROOT } from '../method/paths.ts'
import { execute, runMaintenance } from '../method/postgres.ts'
import { PREVIOUS, releaseFlags } from '../method/previous-release.ts'
import {
  CACHED_ENVIRONMENT,
  deploy,
  durationMs,
  latencyMs,
  medianOf,
  takeIds,
} from './deployment.ts'
import { nowMs, range } from './program.ts'
import { type Line, type Row } from './row.ts'

const GRAPHILE = 'graphile-worker'

/** Returns the duration of the `holdfast` command. */
async function runCliMs(
  subject: string,
  cwd: string,
  url: string,
  args: readonly string[],
): Promise<number> {
  const flags = [...process.execArgv, ...releaseFlags(subject, [])]
  const env = { ...CACHED_ENVIRONMENT, DATABASE_URL: url }
  const startMs = nowMs()
  await promisify(execFile)(process.execPath, [...flags, join(ROOT, 'src/cli/main.ts'), ...args], {
    cwd,
    env,
    timeout: 120_000,
  })
  return nowMs() - startMs
}

/** Returns a row that times a client's command until the worker has reacted to it. */
function latencyRow(line: Omit<Line, 'metric'>, program: string, command: string, names = 1): Row {
  // `order` takes a count, and `enqueue` the number of a name.
  const argument = (n: number): number => (command === 'order' ? 1 : n * 37)
  return {
    description: 'from the call in one process to the start of the function in another',
    lines: [{ ...line, metric: 'ms' }],
    async start(stage) {
      const { worker, startClient } = await deploy(stage, program, { names })
      const client = await startClient()
      return async () => ({
        ms: await medianOf(15, (n) => latencyMs(client, worker, command, argument(n))),
      })
    },
  }
}

const DELAY_MS = 100

const delay: Row = {
  description: 'from the end of a delay to the start of the job',
  lines: [
    { label: `A job with a delay of ${DELAY_MS} ms is late by`, metric: 'ms', against: 'bullmq' },
  ],
  async start(stage) {
    const { worker, startClient } = await deploy(stage, 'job')
    const client = await startClient()
    return async () => ({
      ms: (await medianOf(7, (n) => latencyMs(client, worker, 'delay', n, DELAY_MS))) - DELAY_MS,
    })
  },
}

const result: Row = {
  description: 'a process enqueues a job for another one, and waits for its end',
  lines: [
    {
      label: '`enqueue` and `wait`',
      metric: 'ms',
      against: { metric: 'startMs', label: 'A job starts' },
    },
  ],
  async start(stage) {
    const { worker, startClient } = await deploy(stage, 'job')
    const client = await startClient()
    const call = async (n: number): Promise<number> => {
      const ms = await durationMs(client, 'call', n)
      await worker.run('nextMark')
      return ms
    }
    return async () => ({
      ms: await medianOf(7, call),
      startMs: await medianOf(7, (n) => latencyMs(client, worker, 'enqueue', n)),
    })
  },
}

const progress: Row = {
  description: 'a run reports its progress, which another process watches',
  lines: [{ label: '`progress` reaches a watcher', metric: 'ms', against: 'dbos' }],
  async start(stage) {
    const { worker, startClient } = await deploy(stage, 'progress')
    const client = await startClient()
    return async () => {
      const id = takeIds()
      await worker.run('start', id)
      return { ms: valueOf(await client.run('watch', id), 'delayMs') }
    }
  },
}

const order: Row = {
  description: 'one connection commits orders, each with a job',
  lines: [{ label: 'A transaction that enqueues', metric: 'ms', against: GRAPHILE }],
  async start(stage) {
    const { worker, startClient } = await deploy(stage, 'job')
    await worker.run('drain')
    const client = await startClient()
    const orders = 300
    await client.run('order', orders)
    return async () => ({ ms: (await durationMs(client, 'order', orders)) / orders })
  },
}

const SHAPES = {
  steps: 'steps',
  sleeps: 'steps with sleeps',
  children: 'children in turn',
  fanOut: 'children at once',
}
const shapeLines = Object.entries(SHAPES).flatMap(([shape, label]) =>
  [10, 100].map((size) => ({
    shape,
    size,
    label: `A run of ${size} ${label}`,
    metric: shape + size,
    against: 'dbos',
  })),
)

const runs: Row = {
  description: 'one run, from its start to its result',
  lines: shapeLines,
  async start(stage) {
    const { worker } = await deploy(stage, 'runs')
    return async () => {
      const sample: Record<string, number> = {}
      for (const { shape, size, metric } of shapeLines)
        sample[metric] = await durationMs(worker, shape, takeIds(), size)
      return sample
    }
  },
}

/** The row that a process leaves behind if it was killed an hour ago. */
const EXPIRED_LEASE = `
  insert into hf.job (name, tenant, id, status, owner, input, started_at, wake_at)
  values ('job1', '', gen_random_uuid(), 'running', 'gone/1 other-host:1', '0',
    now() - interval '1 hour', now() - interval '1 hour')`

const expiredLease: Row = {
  description: 'from the start of a worker to the end of a new job',
  lines: [
    {
      label: "A new worker's first job, if a lease has expired",
      metric: 'ms',
      against: { metric: 'plainMs', label: 'Without that lease' },
    },
  ],
  rounds: 1,
  async start(stage) {
    const { url, worker, startWorker } = await deploy(stage, 'job', { names: 2 })
    await worker.run('drain')
    const measure = async (): Promise<number> => {
      const next = await startWorker()
      const ms = (await durationMs(next, 'call', 0)) + valueOf(await next.run('usage'), 'startMs')
      await next.run('drain')
      return ms
    }
    return async () => {
      const plainMs = await measure()
      await execute(url, EXPIRED_LEASE)
      return { plainMs, ms: await measure() }
    }
  },
}

const EMPTY = { metric: 'emptyMs', label: 'Without runs' }

const openRuns: Row = {
  description: 'the duration of `startWorker` while runs of 200 KB sleep',
  lines: [
    { label: 'A worker starts with 100 open runs', metric: 'ms', against: EMPTY },
    { label: 'A worker starts with 1,000 open runs', metric: 'largeMs', against: EMPTY },
    { label: 'The same with an unchanged `HOLDFAST_RELEASE`', metric: 'knownMs', against: EMPTY },
  ],
  rounds: 1,
  async start(stage) {
    const { worker, startWorker } = await deploy(stage, 'openRuns')
    const measureAfter = async (added: number, release?: string): Promise<number> => {
      await worker.run('start', takeIds(added), added)
      for (let n = 0; n < added; n += 1) await worker.run('nextMark')
      const next = await startWorker(release)
      const startMs = valueOf(await next.run('usage'), 'startMs')
      await next.run('drain')
      return startMs
    }
    const sample = {
      emptyMs: await measureAfter(0),
      ms: await measureAfter(100),
      largeMs: await measureAfter(900, 'new'),
      knownMs: await measureAfter(0, 'new'),
    }
    return async () => sample
  },
}

function createProject(): ReturnType<typeof mkdtempDisposable> {
  return mkdtempDisposable(join(tmpdir(), 'holdfast-bench-'))
}

const dbRun: Row = {
  description: '`holdfast db run` with a program that runs one job, if the cache is filled',
  lines: [
    { label: '`holdfast db run` in a new project', metric: 'firstMs', against: PREVIOUS },
    { label: '`holdfast db run` again', metric: 'againMs', against: PREVIOUS },
  ],
  rounds: 1,
  async start({ subject }) {
    const run = (cwd: string) =>
      runCliMs(subject, cwd, '', ['db', 'run', join(import.meta.dirname, 'first-job.ts')])
    if (subject !== PREVIOUS) {
      await using warmUp = await createProject()
      await run(warmUp.path)
    }
    return async () => {
      await using project = await createProject()
      return { firstMs: await run(project.path), againMs: await run(project.path) }
    }
  },
}

const READS = {
  overview: "The console's overview",
  list: "The console's list of jobs",
  search: "The console's search",
}
const COMMANDS = ['jobs list', 'workflows list', 'jobs cancel report --all --tenant TENANT --yes']

const stored: Row = {
  description: 'an operator reads and changes 10,000 jobs and 100 runs, and then ten times as many',
  lines: [
    ...['10,000', '100,000'].map((size) => ({
      label: `A complete count of ${size} jobs`,
      metric: `count ${size}`,
      against: { metric: `countWithSql ${size}`, label: 'Plain SQL' },
    })),
    ...[
      ...Object.entries(READS),
      ...COMMANDS.map((line) => [line, `\`${line.replace(/ report.*/, ' --all')}\``]),
    ].map(([name, label]) => ({
      label: `${label}, with 100,000 jobs`,
      metric: `${name} 100,000`,
      against: { metric: `${name} 10,000`, label: 'With 10,000' },
    })),
  ],
  rounds: 1,
  async start(stage) {
    const { url, worker, startClient } = await deploy(stage, 'stored')
    await worker.run('drain')
    const client = await startClient()
    const cliMs = (line: string) => runCliMs(stage.subject, tmpdir(), url, line.split(' '))
    const measure = async (size: string, parts: readonly number[]): Promise<Sample> => {
      for (const part of parts) await client.run('fill', part)
      await runMaintenance(url)
      const sample: Record<string, number> = {}
      for (const name of ['count', 'countWithSql', ...Object.keys(READS)])
        sample[`${name} ${size}`] = await medianOf(3, () => durationMs(client, name))
      for (const line of COMMANDS)
        sample[`${line} ${size}`] = await medianOf(3, (n) => cliMs(line.replace('TENANT', `t${n}`)))
      return sample
    }
    const sample = {
      ...(await measure('10,000', [0])),
      ...(await measure('100,000', range(10).slice(1))),
    }
    return async () => sample
  },
}

/** The rows by name. */
export const otherRows: Readonly<Record<string, Row>> = {
  job: latencyRow({ label: 'A job starts', against: GRAPHILE }, 'job', 'enqueue'),
  names: latencyRow(
    { label: 'A job starts, with 500 names', against: GRAPHILE },
    'job',
    'enqueue',
    500,
  ),
  subscriber: latencyRow(
    { label: "An order's event reaches its subscriber", against: GRAPHILE },
    'subscriber',
    'order',
  ),
  delay,
  result,
  progress,
  order,
  runs,
  'expired-lease': expiredLease,
  'open-runs': openRuns,
  stored,
  'db-run': dbRun,
}
