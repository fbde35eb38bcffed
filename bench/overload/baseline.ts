/**
 * The hand-written baseline of the `overload` benchmark: a server that rejects requests it cannot finish before their
 * deadline, and a client with a retry budget.
 */
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import { setImmediate as nextTick, setTimeout as sleep } from 'node:timers/promises'
import { Pool } from 'undici'
import { DEADLINE_MS } from './goodput.ts'
import { concurrencyFor, compute, isCpuBound, WORK_MS } from './load.ts'

const HEADER = 'deadline-ms'
const RETRIES_MAX = 2
const TOKENS_MAX = 100
const TOKENS_PER_RETRY = 10

/** Starts the server and returns its port. */
export async function startBaselineServer(
  capacity: number,
  resources: AsyncDisposableStack,
): Promise<number> {
  const queue = new DeadlineQueue(capacity)
  const server = createServer((request, response) => {
    if (!queue.tryEnqueue(response, deadlineOf(request))) reject(response)
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', 4_096, resolve))
  resources.defer(() => server.close().closeAllConnections())
  const address = server.address()
  return typeof address === 'object' && address !== null ? address.port : 0
}

/** A queue that admits only the requests that can finish before their deadline. */
class DeadlineQueue {
  readonly #waiting: { readonly response: ServerResponse; readonly deadlineMs: number }[] = []
  readonly #concurrency: number
  readonly #doWork: () => Promise<void>
  #active = 0

  constructor(capacity: number) {
    this.#concurrency = concurrencyFor(capacity)
    // Yield before each computation, so that the server can read new requests.
    this.#doWork = isCpuBound(capacity) ? () => nextTick().then(compute) : () => sleep(WORK_MS)
  }

  /** Returns false if the response would miss the deadline. */
  tryEnqueue(response: ServerResponse, remainingMs: number): boolean {
    const waitMs = ((this.#waiting.length + this.#active) * WORK_MS) / this.#concurrency
    if (waitMs + WORK_MS > remainingMs) return false
    this.#waiting.push({ response, deadlineMs: performance.now() + remainingMs })
    this.#next()
    return true
  }

  #next(): void {
    while (this.#active < this.#concurrency) {
      const first = this.#waiting.shift()
      if (first === undefined) return
      if (performance.now() + WORK_MS > first.deadlineMs) reject(first.response)
      else void this.#work(first.response)
    }
  }

  async #work(response: ServerResponse): Promise<void> {
    this.#active += 1
    await this.#doWork()
    response.end('{"ok":true}')
    this.#active -= 1
    this.#next()
  }
}

function deadlineOf({ headers }: IncomingMessage): number {
  return Number(headers[HEADER] ?? DEADLINE_MS)
}

function reject(response: ServerResponse): void {
  response.writeHead(503).end()
}

/** Returns a function that makes one call, including its retries. */
export function baselineClient(port: number, onAttempt: () => void): () => Promise<void> {
  const pool = new Pool(`http://127.0.0.1:${port}`, { connections: 256 })
  let tokens = TOKENS_MAX
  return async () => {
    const endMs = performance.now() + DEADLINE_MS
    tokens = Math.min(TOKENS_MAX, tokens + 1)
    for (let retries = 0; ; retries += 1) {
      const remainingMs = Math.floor(endMs - performance.now())
      if (remainingMs < WORK_MS) throw new Error('too late')
      onAttempt()
      if (await attempt(pool, remainingMs)) return
      if (retries === RETRIES_MAX || tokens < TOKENS_PER_RETRY) throw new Error('rejected')
      tokens -= TOKENS_PER_RETRY
      await sleep(Math.random() * 20 * 2 ** retries)
    }
  }
}

async function attempt(pool: Pool, remainingMs: number): Promise<boolean> {
  const signal = AbortSignal.timeout(remainingMs)
  const headers = { [HEADER]: String(remainingMs) }
  const response = await pool.request({ method: 'GET', path: '/work', headers, signal })
  await response.body.dump()
  return response.statusCode === 200
}
