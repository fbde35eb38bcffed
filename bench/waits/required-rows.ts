/** The waits that have requirements and targets. The performance page leads with them. */
import { setTimeout as sleep } from 'node:timers/promises'
import { valueOf } from '../method/benchmark.ts'
import { startChild } from '../method/child.ts'
import { execute, queryRows } from '../method/postgres.ts'
import { PREVIOUS, releaseFlags } from '../method/previous-release.ts'
import { median } from '../method/statistics.ts'
import {
  CACHED_ENVIRONMENT,
  deploy,
  durationMs,
  latencyMs,
  medianOf,
  type Stage,
  takeIds,
  untilMarkMs,
} from './deployment.ts'
import { nowMs, range } from './program.ts'
import { CPU, type Row } from './row.ts'

const KIT = new URL('./kit.ts', import.meta.url)

/** The time that a run has been working, and a second worker has been running, when the first one ends. */
const OVERLAP_MS = 1_500
const OTHER_WORKER = 'holdfast, another worker'

/**
 * Node compiles a function only after thousands of calls, so the CPU time of a light load falls for minutes. Such a row
 * reports its first sample, and then warms up each subject with this many more.
 */
const WARM_UPS = 5

const token: Row = {
  description: 'a step writes 50 tokens a second, which another process watches',
  lines: [
    { label: 'A token reaches a watcher', metric: 'ms', against: 'dbos', required: 3, target: 0.5 },
    { label: 'The same, per token', metric: 'cpuMs', unit: CPU, against: 'dbos', required: 1 },
    { label: 'A token, in new processes', metric: 'firstCpuMs', unit: CPU, against: 'dbos' },
    { label: 'A token reaches a watcher, with ten runs', metric: 'largeMs', against: 'dbos' },
    { label: 'The same, per token', metric: 'largeCpuMs', unit: CPU, against: 'dbos' },
  ],
  async start(stage) {
    const { worker, startClient, cpuMs } = await deploy(stage, 'tokens')
    const client = await startClient()
    const measure = async (runs: number): Promise<[number, number]> => {
      let delayMs = Number.NaN
      const cpu = await cpuMs([worker, client], async () => {
        const firstId = takeIds(runs)
        for (const n of range(runs)) await worker.run('start', firstId + n)
        const watched = await client.run('watch', firstId, runs)
        delayMs = valueOf(watched, 'delayMs')
        return valueOf(watched, 'count')
      })
      return [delayMs, cpu]
    }
    const [, firstCpuMs] = await measure(1)
    for (let n = 0; n < WARM_UPS; n += 1) {
      await measure(10)
      await measure(1)
    }
    return async () => {
      const [largeMs, largeCpuMs] = await measure(10)
      const [ms, cpu] = await measure(1)
      return { ms, cpuMs: cpu, firstCpuMs, largeMs, largeCpuMs }
    }
  },
}

const event: Row = {
  description: 'another process sends events to a run, one of whose steps is running',
  lines: [
    { label: 'An event reaches a busy run', metric: 'ms', against: 'dbos', required: 3, target: 1 },
  ],
  async start(stage) {
    const { worker, startClient } = await deploy(stage, 'busy')
    const client = await startClient()
    return async () => {
      const [id, events] = [takeIds(), 20]
      await worker.run('start', id, events)
      return { ms: await medianOf(events, () => latencyMs(client, worker, 'send', id)) }
    }
  },
}

/** Version 0.4 notices a cancellation at a heartbeat, so they are spread over the two seconds between heartbeats. */
const CANCELS = { count: 9, pauseMs: 220 }

const cancel: Row = {
  description: 'another process cancels a running job, whose signal then aborts',
  lines: [
    { label: 'A running job is canceled', metric: 'ms', against: PREVIOUS, required: 0.1 },
    {
      label: 'The same',
      metric: 'ms',
      against: { metric: 'startMs', label: 'A job starts' },
      target: 1,
    },
  ],
  async start(stage) {
    const { worker, startClient } = await deploy(stage, 'cancel')
    const client = await startClient()
    return async () => {
      const startMs = await medianOf(CANCELS.count, () => latencyMs(client, worker, 'enqueue'))
      const [sent, delays]: [number[], number[]] = [[], []]
      for (let n = 0; n < CANCELS.count; n += 1) {
        await sleep(CANCELS.pauseMs)
        sent.push(valueOf(await client.run('cancel'), 'atMs'))
      }
      for (const sentMs of sent) delays.push(await untilMarkMs(worker, sentMs))
      return { ms: median(delays), startMs }
    }
  },
}

const killed = { metric: 'ms', against: 'dbos', required: 1.5, target: 0.5 }

const kill: Row = {
  description: 'a worker is killed during a step, which then starts in another process',
  lines: [
    { label: 'A run continues after `kill -9` and a restart', ...killed },
    {
      label: 'The same on a running worker, while DBOS restarts',
      subject: OTHER_WORKER,
      ...killed,
    },
  ],
  async start(stage) {
    const deployment = await deploy(stage, 'interrupt')
    let { worker } = deployment
    return async () => {
      await latencyMs(worker, worker, 'start')
      const other = stage.subject === OTHER_WORKER ? await deployment.startWorker() : undefined
      await sleep(OVERLAP_MS)
      const killedMs = nowMs()
      await worker.kill()
      worker = other ?? (await deployment.startWorker())
      return { ms: await untilMarkMs(worker, killedMs) }
    }
  },
}

const deployRow: Row = {
  description:
    'a worker drains and exits during a step that ignores its signal, which then starts on the new worker',
  lines: [
    {
      label: 'A deploy interrupts a step that ignores its signal',
      metric: 'ms',
      against: PREVIOUS,
      required: 0.5,
    },
    { label: 'The same, from the end of the old process', metric: 'afterExitMs', target: 1_000 },
  ],
  rounds: 1,
  async start(stage) {
    const deployment = await deploy(stage, 'interrupt')
    let { worker } = deployment
    return async () => {
      const old = worker
      await latencyMs(old, old, 'start')
      worker = await deployment.startWorker()
      await sleep(OVERLAP_MS)
      const drainedMs = valueOf(await old.run('drain'), 'atMs')
      await old.stop()
      const exitedMs = nowMs()
      const ms = await untilMarkMs(worker, drainedMs)
      return { ms, afterExitMs: drainedMs + ms - exitedMs }
    }
  },
}

const enqueueMany: Row = {
  description: 'one call enqueues a job for each tenant',
  lines: [
    {
      label: '`enqueueMany` with 1,000 tenants',
      metric: 'cpuMs',
      unit: CPU,
      against: 'pg-boss',
      required: 4,
      target: 1,
    },
    {
      label: '`enqueueMany` with 10,000 tenants',
      metric: 'largeCpuMs',
      unit: CPU,
      against: 'pg-boss',
    },
  ],
  async start(stage) {
    const { worker, startClient, cpuMs } = await deploy(stage, 'job')
    await worker.run('drain')
    const client = await startClient()
    const measure = (calls: number, tenants: number): Promise<number> =>
      cpuMs([client], async () => {
        for (let n = 0; n < calls; n += 1) await client.run('enqueueMany', tenants)
        return calls
      })
    await measure(2, 1_000)
    return async () => ({ cpuMs: await measure(5, 1_000), largeCpuMs: await measure(1, 10_000) })
  },
}

/** Long enough for the run to store its answer and begin to wait. */
const TURN_PAUSE_MS = 15
const WARM_UP_PAUSE_MS = 3

const chat: Row = {
  description:
    'a run waits for a message from another process, and answers with 16 KB, again and again',
  lines: [
    {
      label: 'A turn in a chat of 200',
      metric: 'cpuMs',
      unit: CPU,
      against: 'dbos',
      required: 1.2,
      target: 0.5,
    },
    {
      label: 'A turn in a chat of 200, in new processes',
      metric: 'firstCpuMs',
      unit: CPU,
      against: 'dbos',
    },
    { label: 'A turn in a chat of 20', metric: 'smallCpuMs', unit: CPU, against: 'dbos' },
  ],
  async start(stage) {
    const { worker, startClient, cpuMs } = await deploy(stage, 'chat')
    const client = await startClient()
    const measure = (turns: number, pauseMs = TURN_PAUSE_MS): Promise<number> =>
      cpuMs([worker, client], async () => {
        const id = takeIds()
        await worker.run('start', id, turns)
        for (let n = 0; n < turns; n += 1) {
          await latencyMs(client, worker, 'send', id)
          await sleep(pauseMs)
        }
        return turns
      })
    const firstCpuMs = await measure(200)
    for (let n = 0; n < WARM_UPS; n += 1) await measure(200, WARM_UP_PAUSE_MS)
    return async () => ({ cpuMs: await measure(200), firstCpuMs, smallCpuMs: await measure(20) })
  },
}

/** Some of a worker's statements repeat once a minute, so a shorter count would depend on when it begins. */
const IDLE = { settleMs: 12_000, seconds: 60 }
const quiet = { unit: 'statements/s', against: 'graphile-worker', required: 3, target: 1 }

/** Starts a worker, and returns the count that has begun. All subjects therefore wait at the same time. */
async function beginIdling(
  stage: Stage,
  delayMs: number,
): Promise<{ readonly rate: Promise<number> }> {
  const serverSettings = ['shared_preload_libraries=pg_stat_statements']
  const { url, worker, startClient } = await deploy(stage, 'job', { delayMs, serverSettings })
  const serverUrl = new URL('postgres', url).href
  await execute(serverUrl, 'create extension pg_stat_statements')
  const client = await startClient()
  await latencyMs(client, worker, 'enqueue', 0)
  await client.stop()
  const count = async (): Promise<number> => {
    const [row] = await queryRows(
      serverUrl,
      `select sum(calls)::int as calls
      from pg_stat_statements
      where dbid = (select oid from pg_database where datname = 'shop')`,
    )
    return row?.['calls']
  }
  const measure = async (): Promise<number> => {
    await sleep(IDLE.settleMs)
    const before = await count()
    await sleep(1_000 * IDLE.seconds)
    return ((await count()) - before) / IDLE.seconds
  }
  // If another subject fails first, nothing awaits this count. NaN fails the run otherwise.
  return { rate: measure().catch(() => Number.NaN) }
}

const idle: Row = {
  description: `the statements of a worker that has run one job, over ${IDLE.seconds} seconds`,
  lines: [
    { label: 'An idle worker', metric: 'near', ...quiet },
    { label: 'The same, 25 ms from the database', metric: 'far', ...quiet },
  ],
  rounds: 1,
  async start(stage) {
    const [far, near] = [await beginIdling(stage, 25), await beginIdling(stage, 0)]
    return async () => ({ near: await near.rate, far: await far.rate })
  },
}

const kit: Row = {
  description: 'a new process starts the test kit, whose cache is filled, and runs tests',
  lines: [
    {
      label: 'The test kit starts',
      metric: 'cpuMs',
      unit: CPU,
      against: PREVIOUS,
      required: 0.7,
      target: 0.25,
    },
    { label: 'A test of 5 runs that sleep for a day', metric: 'testMs', against: PREVIOUS },
    { label: 'A test of 50 such runs', metric: 'largeTestMs', against: PREVIOUS },
  ],
  async start({ subject, resources }) {
    const startKit = () =>
      startChild(resources, KIT, [], releaseFlags(subject, []), CACHED_ENVIRONMENT)
    await (await startKit()).stop()
    return async () => {
      const child = await startKit()
      const cpuMs = valueOf(await child.run('usage'), 'cpuUs') / 1_000
      const [testMs, largeTestMs] = [
        await durationMs(child, 'test', 5),
        await durationMs(child, 'test', 50),
      ]
      await child.stop()
      return { cpuMs, testMs, largeTestMs }
    }
  },
}

/** The rows by name. */
export const requiredRows: Readonly<Record<string, Row>> = {
  token,
  event,
  cancel,
  kill,
  deploy: deployRow,
  'enqueue-many': enqueueMany,
  chat,
  idle,
  kit,
}
