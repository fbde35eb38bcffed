/**
 * Restarts the database and cuts connections 100 times, while a direct worker and one behind a proxy each run a job
 * and a third worker watches. The leases last an hour, so a second start can only be a wrong verdict.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { eventually } from '../support/eventually.ts'
import { queryOnce } from '../support/postgres-cluster.ts'
import { startPostgres } from '../support/postgres-server.ts'
import {
  countRows,
  OWNER_ROW,
  startBusyProcess,
  startProcess,
  startProxy,
} from '../core/queue/lifeline-rig.ts'

const ROUNDS = 100

/** Long enough for the watching worker to reconnect, to look twice and to let the grace pass. */
const VERDICT_MS = { cut: 1_200, restart: 4_000 }

test('restarts of the database and cuts of connections start the job of no live worker elsewhere', async () => {
  await using stack = new AsyncDisposableStack()
  const server = await startPostgres()
  stack.defer(() => server.stop())
  const { url } = server
  const direct = await startBusyProcess(stack, url)
  const proxy = await startProxy(stack, url)
  // The first worker must not take the job of the second.
  direct.child.kill('SIGSTOP')
  const proxied = await startBusyProcess(stack, proxy.url)
  direct.child.kill('SIGCONT')
  const watching = await startProcess(stack, url)
  const isRecorded = `${OWNER_ROW} join pg_stat_activity on pid = pids[1]`

  /** A frozen worker cannot withdraw its row. */
  const whileFrozen = async (fault: () => Promise<unknown>, ms: number): Promise<void> => {
    direct.child.kill('SIGSTOP')
    await fault()
    await sleep(ms)
    direct.child.kill('SIGCONT')
  }
  const terminate = () =>
    queryOnce(url, `select pg_terminate_backend(unnest(pids)) from (${OWNER_ROW}) as own`)
  const crashServer = async (): Promise<void> => {
    const [row] = await queryOnce<{ pids: number[] }>(url, OWNER_ROW)
    process.kill(row?.pids[0] ?? assert.fail(), 'SIGKILL')
  }
  const restartProxy = async (): Promise<void> => {
    proxy.isDown = true
    proxy.cut()
    await sleep(VERDICT_MS.cut)
    proxy.isDown = false
  }
  const restart = () => server.restart(() => Promise.resolve())
  const faults = [
    () => whileFrozen(restart, VERDICT_MS.restart),
    restartProxy,
    () => whileFrozen(terminate, VERDICT_MS.cut),
    () => direct.run('reset').then(() => sleep(VERDICT_MS.cut)),
    () => restart().then(() => sleep(VERDICT_MS.cut)),
    () => whileFrozen(crashServer, VERDICT_MS.restart),
    restartProxy,
    () => whileFrozen(() => Promise.resolve(), VERDICT_MS.cut),
    () => terminate().then(() => sleep(VERDICT_MS.cut)),
    () => direct.run('reset').then(() => sleep(VERDICT_MS.cut)),
  ]
  for (let round = 0; round < ROUNDS; round += 1) {
    await eventually(async () => (await countRows(url, isRecorded)) === 1)
    await faults[round % faults.length]?.()
    const starts = [direct, proxied, watching].map(({ started }) => started.length)
    assert.deepEqual(starts, [1, 1, 0], `round ${round}`)
  }

  await eventually(
    async () =>
      (await countRows(url, `${isRecorded} where seen_at > now() - interval '1 s'`)) === 1,
  )
  await direct.kill()
  await eventually(() => proxied.started.length + watching.started.length === 2)
})
