/**
 * Two instances of the bank are restarted one after the other behind nginx, under load. As with an
 * ingress controller, an instance is removed from nginx only some time after its readiness fails.
 */
import assert from 'node:assert/strict'
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { test } from 'node:test'
import { setTimeout as pause } from 'node:timers/promises'
import { Client } from 'pg'
import { freshPostgresUrl } from '../support/databases.ts'
import { eventually } from '../support/eventually.ts'
import { freePorts } from '../support/free-ports.ts'
import { byLevel } from '../support/level.ts'
import { type Nginx, startNginx } from '../support/nginx-server.ts'
import { COMPILE_CACHE, NODE_FLAGS } from '../support/node-options.ts'

/** How many more requests nginx balances over an instance after its readiness has failed. */
const LAG_REQUESTS = 12

/** The test ends the delay when nginx has removed the instance. */
const SHUTDOWN_DELAY_MS = 300_000

class Instance implements Disposable {
  readonly port: number
  readonly #delayMs: number
  readonly #environment: NodeJS.ProcessEnv
  #process: ChildProcess | undefined

  constructor(port: number, url: string, delayMs: number) {
    this.port = port
    this.#delayMs = delayMs
    this.#environment = {
      ...COMPILE_CACHE,
      NODE_ENV: 'production',
      PORT: String(port),
      DATABASE_URL_BANK: url,
      HOLDFAST_ALLOW_PLAINTEXT: 'true',
      HOLDFAST_PUBLIC_TIMEOUT_MS: '60000',
      HOLDFAST_SHUTDOWN_DELAY_MS: String(delayMs),
    }
  }

  async start(): Promise<void> {
    const args = [...NODE_FLAGS, 'test/chaos/bank-process.ts']
    this.#process = spawn(process.execPath, args, {
      env: this.#environment,
      stdio: ['ignore', 'ignore', 'inherit'],
    })
    await eventually(async () => (await this.probe())?.status === 200, 'the instance is ready')
  }

  async probe(): Promise<{ status: number; connection: string | null; body: string } | undefined> {
    try {
      const response = await fetch(`http://127.0.0.1:${this.port}/readyz`)
      const { status, headers } = response
      return { status, connection: headers.get('connection'), body: await response.text() }
    } catch {
      return undefined
    }
  }

  /** Sends SIGTERM, and resolves to the exit code. */
  async terminate(): Promise<unknown> {
    assert.ok(this.#process)
    this.#process.kill('SIGTERM')
    return (await once(this.#process, 'exit'))[0]
  }

  endShutdownDelay(): void {
    if (this.#delayMs > 0) this.#process?.kill('SIGUSR2')
  }

  [Symbol.dispose](): void {
    this.#process?.kill('SIGKILL')
  }
}

/** Two clients that send transfers and never retry. A request without a response has status 0. */
class Load implements AsyncDisposable {
  readonly statuses: number[] = []
  readonly #clients: Promise<unknown>
  #isStopped = false

  constructor(origin: string) {
    this.#clients = Promise.all(['ada', 'ben'].map((account) => this.#run(origin, account)))
  }

  async waitForMore(): Promise<void> {
    const length = this.statuses.length + LAG_REQUESTS
    await eventually(() => this.statuses.length >= length, 'more requests have completed')
  }

  async #run(origin: string, account: string): Promise<void> {
    for (let n = 0; !this.#isStopped; n += 1) {
      // The accounts differ, so that the clients never wait for each other's locks.
      const transfer = { id: `${account}${n}`, source: account, target: account, cents: 1 }
      const response = await fetch(`${origin}/transfers`, {
        method: 'POST',
        headers: { 'content-type': 'application/json' },
        body: JSON.stringify(transfer),
      }).catch(() => undefined)
      await response?.arrayBuffer()
      this.statuses.push(response?.status ?? 0)
      await pause(5)
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isStopped = true
    await this.#clients
  }
}

async function startBank(stack: AsyncDisposableStack, delayMs: number) {
  const url = await freshPostgresUrl()
  const first = stack.use(new Instance(await freePorts(2), url, delayMs))
  const second = stack.use(new Instance(await freePorts(2), url, delayMs))
  await Promise.all([first.start(), second.start()])
  const nginx = stack.use(await startNginx([first.port, second.port]))
  const load = stack.use(new Load(nginx.origin))
  await load.waitForMore()
  return { url, first, second, nginx, load }
}

/** Stops an instance, and returns the first probe that showed it. */
async function stop(instance: Instance, other: Instance, nginx: Nginx, load: Load) {
  const exited = instance.terminate()
  let probe = await instance.probe()
  await eventually(async () => {
    probe = await instance.probe()
    return probe === undefined || probe.body.includes('"stopping":true')
  }, 'readiness fails')
  await load.waitForMore()
  await nginx.setUpstreams([other.port])
  instance.endShutdownDelay()
  assert.equal(await exited, 0)
  return probe
}

async function count(url: string, from: string): Promise<number> {
  const client = new Client(url)
  await client.connect()
  const { rows } = await client.query(`select count(*)::int as count from ${from}`)
  await client.end()
  return rows[0].count
}

test('without the shutdown delay, nginx returns 502 while an instance stops', async () => {
  await using stack = new AsyncDisposableStack()
  const { first, second, nginx, load } = await startBank(stack, 0)

  await stop(first, second, nginx, load)

  assert.ok(load.statuses.includes(502))
})

test('with the shutdown delay, a rolling restart fails no request', async () => {
  await using stack = new AsyncDisposableStack()
  const { url, first, second, nginx, load } = await startBank(stack, SHUTDOWN_DELAY_MS)

  for (const instance of byLevel({ push: [first], full: [first, second] })) {
    const other = instance === first ? second : first
    const probe = await stop(instance, other, nginx, load)
    assert.deepEqual([probe?.status, probe?.connection], [503, 'close'])
    await instance.start()
    await nginx.setUpstreams([first.port, second.port])
    await load.waitForMore()
  }
  await stack.disposeAsync()

  assert.deepEqual(
    load.statuses.filter((status) => status < 200 || status > 299),
    [],
  )
  assert.equal(await count(url, 'transfers'), load.statuses.length)
  assert.equal(await count(url, `hf.lease where name = 'beat'`), 0, 'readiness writes no row')
})
