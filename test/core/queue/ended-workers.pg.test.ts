/**
 * The end of a process gives its jobs to another worker, and nothing else that ends its connections does. The leases
 * last an hour.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Client } from 'pg'
import { freshPostgresUrl } from '../../support/databases.ts'
import { eventually } from '../../support/eventually.ts'
import { queryOnce } from '../../support/postgres-cluster.ts'
import { countRows, OWNER_ROW, startBusyProcess, startProcess, startProxy } from './lifeline-rig.ts'

const FAILURES = `select crashes, attempt_history -> -1 ->> 'message' as message from hf.job`

/** Starts a worker with a running job, and waits until it has said so in its row. */
async function start(stack: AsyncDisposableStack) {
  const url = await freshPostgresUrl('workflows')
  const first = await startBusyProcess(stack, url)
  await eventually(
    async () => (await countRows(url, `${OWNER_ROW} where seen_at > started_at`)) === 1,
  )
  return { url, first }
}

test('the job of a killed worker continues on a worker that is running, and on one that starts later', async () => {
  await using stack = new AsyncDisposableStack()
  const { url, first } = await start(stack)
  const second = await startProcess(stack, url)

  // The first takeover finds the job locked.
  const locker = new Client(url)
  await locker.connect()
  stack.defer(() => locker.end())
  await locker.query('begin; select from hf.job for update')
  await first.kill()
  const isOverdue = `select from hf.lifeline where ended_at < now() - interval '1 s'`
  await eventually(async () => (await countRows(url, isOverdue)) === 1)
  await locker.query('rollback')
  await eventually(() => second.started.length === 1)
  assert.deepEqual(await queryOnce(url, FAILURES), [
    { crashes: 1, message: 'The process of its worker has ended' },
  ])

  await eventually(async () => (await countRows(url, OWNER_ROW)) === 1)
  await second.kill()
  const third = await startProcess(stack, url)
  await eventually(() => third.started.length === 1)
})

test('a function that has outlived a drain starts again when its process exits, which is no crash', async () => {
  await using stack = new AsyncDisposableStack()
  const { url, first } = await start(stack)
  const second = await startProcess(stack, url)
  await first.run('drain')
  const [row] = await queryOnce<{ worker: string }>(
    url,
    `select worker from hf.lifeline where abandoned <> '{}'`,
  )
  const isAlive = `select from hf.lifeline join pg_stat_activity on pid = pids[1] where worker = '${row?.worker}'`
  assert.equal(await countRows(url, isAlive), 1)
  assert.deepEqual(second.started, [])

  first.child.send('exit')

  await eventually(() => second.started.length === 1)
  assert.equal(await countRows(url, 'select from hf.job where crashes = 0'), 1)
})

test('a frozen worker keeps its job although an operator ends its connections', async () => {
  await using stack = new AsyncDisposableStack()
  const { url, first } = await start(stack)
  first.child.kill('SIGSTOP')
  const others = `from pg_stat_activity where datname = current_database() and pid <> pg_backend_pid()`
  await queryOnce(
    url,
    `select pg_terminate_backend(pid, 60000) ${others} and backend_type = 'client backend'`,
  )
  await eventually(
    async () =>
      (await countRows(
        url,
        `
    select from pg_stat_database where datname = current_database() and sessions_killed > 0`,
      )) === 1,
  )

  await startProcess(stack, url)

  await eventually(async () => (await countRows(url, OWNER_ROW)) === 0)
  assert.deepEqual(await queryOnce(url, FAILURES), [{ crashes: 0, message: null }])
})

test('the server does not end the lifeline of a frozen worker for being idle', async () => {
  await using stack = new AsyncDisposableStack()
  const url = await freshPostgresUrl('workflows')
  await queryOnce(
    url,
    `alter database ${new URL(url).pathname.slice(1)} set idle_session_timeout = '2s'`,
  )
  const first = await startBusyProcess(stack, url)
  await eventually(async () => (await countRows(url, OWNER_ROW)) === 1)

  first.child.kill('SIGSTOP')

  const idle = `${OWNER_ROW} join pg_stat_activity on pid = pids[1] where state_change < now() - interval '3 s'`
  await eventually(async () => (await countRows(url, idle)) === 1)
})

test('a worker that was silent for so long that the server may have given it up keeps its lease', async () => {
  await using stack = new AsyncDisposableStack()
  const { url, first } = await start(stack)
  await first.run('enqueue')
  await eventually(() => first.started.length === 2)
  const [silent, recent] = first.started
  await first.kill()
  await queryOnce(
    url,
    `
    update hf.lifeline set seen_at = now() - interval '15 s';
    update hf.job set started_at = now() + case id when '${silent}' then interval '-15 s' else '0' end`,
  )
  // The second job's start is what is seen last, however long the next worker takes to start.
  await queryOnce(url, `update hf.lifeline set ended_at = now()`)

  const second = await startProcess(stack, url)

  await eventually(() => second.started.length > 0)
  assert.deepEqual(await queryOnce(url, 'select id from hf.job where crashes > 0'), [
    { id: recent },
  ])
})

test('a worker whose connections are reset withdraws its row, and one behind a proxy has none', async () => {
  await using stack = new AsyncDisposableStack()
  const { url, first } = await start(stack)
  const proxy = await startProxy(stack, url)
  await queryOnce(
    url,
    `
    create table changes (operation text, worker text);
    create function record() returns trigger language plpgsql as $$ begin
      insert into changes values (tg_op, coalesce(new.worker, old.worker));
      return null;
    end $$;
    create trigger record after insert or delete on hf.lifeline for each row execute function record();
    create trigger tried after insert on hf.lifeline execute function record()`,
  )

  await first.run('reset')
  await eventually(
    async () => (await countRows(url, `select from changes where operation = 'DELETE'`)) === 1,
  )
  await first.run('drain')
  await first.kill()

  await queryOnce(url, 'truncate changes, hf.lifeline')
  await startProcess(stack, proxy.url)
  await eventually(async () => (await countRows(url, 'select from changes')) > 0)
  assert.equal(await countRows(url, 'select from hf.lifeline'), 0)
})
