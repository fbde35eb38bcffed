/** Starts processes of `lifeline-process.ts` on one database. */
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { eventually } from '../../support/eventually.ts'
import { NODE_FLAGS } from '../../support/node-options.ts'
import { queryOnce } from '../../support/postgres-cluster.ts'
import { startRecordingProxy } from '../../support/recording-proxy.ts'

export async function startProcess(stack: AsyncDisposableStack, url: string) {
  const child = fork(new URL('lifeline-process.ts', import.meta.url), {
    execArgv: [...NODE_FLAGS],
    env: { ...process.env, DATABASE_URL: url, HOLDFAST_LOG_LEVEL: 'error' },
  })
  const exited = once(child, 'exit')
  const kill = async (): Promise<void> => {
    child.kill('SIGKILL')
    await exited
  }
  stack.defer(kill)
  const started: string[] = []
  const done: string[] = []
  child.on('message', (message: { started?: string; done?: string }) => {
    if (message.started !== undefined) started.push(message.started)
    if (message.done !== undefined) done.push(message.done)
  })
  await eventually(() => done.includes('start'))
  const run = async (command: string): Promise<void> => {
    const count = done.length
    child.send(command)
    await eventually(() => done.length > count)
  }
  return { child, kill, started, run }
}

/** Starts a worker with one running job. */
export async function startBusyProcess(stack: AsyncDisposableStack, url: string) {
  const busy = await startProcess(stack, url)
  await busy.run('enqueue')
  await eventually(() => busy.started.length === 1)
  return busy
}

/** Returns the URL of a proxy in front of the database. While `isDown` is true, it refuses connections. */
export async function startProxy(stack: AsyncDisposableStack, url: string) {
  const state = { isDown: false }
  const proxy = stack.use(await startRecordingProxy(() => (state.isDown ? '' : url)))
  const proxied = Object.assign(new URL(url), { port: new URL(proxy.origin).port })
  return Object.assign(state, { url: proxied.href, cut: proxy.cut })
}

/** Selects the row of the worker that runs the job. */
export const OWNER_ROW = `
  select lifeline.*
  from hf.lifeline
  join hf.job on starts_with(owner, worker)`

export const countRows = async (url: string, text: string): Promise<number> =>
  (await queryOnce(url, text)).length
