/**
 * The clients. They use the public ports, and record every request.
 *
 * - Appends go to each recorder at a fixed rate and are never retried, so they show when writes work.
 * - Transfers and orders are retried with the same idempotency key until their outcome is known.
 *   Some are sent to two instances at once.
 */
import { setTimeout as pause } from 'node:timers/promises'
import { basket } from '../../examples/market/basket.ts'
import { marketIssuer, staffToken } from '../support/market-tokens.ts'
import { type Cluster, PORT } from './cluster.ts'
import type { Attempt, History } from './history.ts'
import type { Host } from './host.ts'
import { Choices } from './random.ts'
import { nowMs } from './wait.ts'

const APPEND_INTERVAL_MS = 400
const TRANSFER_CLIENTS = 4
const ORDER_CLIENTS = 2
const RETRY_DELAY_MS = 200

/** Longer than the deadline of a public request, so that a running server always responds first. */
const REQUEST_TIMEOUT_MS = 7_000

interface Request extends Pick<Attempt, 'operation' | 'id'> {
  readonly path: string
  readonly body: object
  readonly headers?: () => Readonly<Record<string, string>>
}

interface Response extends Pick<Attempt, 'outcome' | 'code'> {
  readonly body: Readonly<Record<string, unknown>>
}

/** Runs the clients from its creation until `stop` is called. */
export class Workload {
  /** The requests that are being sent or retried. */
  readonly pending = new Set<Request>()
  readonly #history: History
  #isStopped = false
  #count = 0
  #orderCount = 0

  constructor({ front, back, bank }: Cluster, history: History, seed: number) {
    this.#history = history
    for (const host of [...front, ...bank])
      void this.#repeat(APPEND_INTERVAL_MS, () => void this.#append(host))
    for (let client = 0; client < TRANSFER_CLIENTS; client += 1) {
      const choices = new Choices(`${seed} transfers ${client}`)
      void this.#repeat(800, () => this.#transfer(bank, `client ${client}`, choices))
    }
    for (let client = 0; client < ORDER_CLIENTS; client += 1)
      void this.#repeat(2_000, () => this.#order(front))
    void this.#repeat(3_000, () => this.#restock(back))
  }

  /** Starts no new operation. Those in `pending` continue. */
  stop(): void {
    this.#isStopped = true
  }

  async #repeat(pauseMs: number, work: () => Promise<void> | void): Promise<void> {
    while (!this.#isStopped) {
      await work()
      await pause(pauseMs)
    }
  }

  async #append(host: Host): Promise<void> {
    const id = `a${(this.#count += 1)}`
    const request = { operation: 'append', id, path: '/appends', body: { id } } as const
    this.pending.add(request)
    await this.#send(host, request)
    this.pending.delete(request)
  }

  async #transfer(hosts: readonly Host[], process: string, choices: Choices): Promise<void> {
    const accounts = ['ada', 'ben', 'cleo'] as const
    const source = choices.pick(accounts)
    const target = choices.pick(accounts.filter((each) => each !== source))
    const input = { id: `t${(this.#count += 1)}`, source, target, cents: choices.between(1, 500) }
    const invokedAt = nowMs()
    const request = {
      operation: 'transfer',
      id: input.id,
      path: '/transfers',
      body: input,
    } as const
    const [response] = await this.#resolve(hosts, request, choices.between(1, 5) === 1 ? 2 : 1)
    const output = response?.outcome === 'ok' ? 'ok' : 'refused'
    this.#history.transfers.push({ process, invokedAt, input, completion: { at: nowMs(), output } })
  }

  async #order(hosts: readonly Host[]): Promise<void> {
    const n = (this.#orderCount += 1)
    const id = `order-${n}`
    const headers = () => keyed(id, marketIssuer.token({ sub: `customer-${n % 3}` }))
    const request = { operation: 'order', id, path: '/orders', body: basket(n), headers } as const
    const responses = await this.#resolve(hosts, request, n % 5 === 0 ? 2 : 1)
    this.#history.orderIdsByKey.set(
      id,
      new Set(responses.map(({ body }) => String(body['orderId']))),
    )
  }

  /** The key is always the same, and the market's invariants expect exactly seven more plums. */
  async #restock(hosts: readonly Host[]): Promise<void> {
    const [id, path] = ['delivery-1', '/stock/plum/restock']
    const headers = () => keyed(id, staffToken())
    await this.#resolve(
      hosts,
      { operation: 'restock', id, path, body: { quantity: 7 }, headers },
      2,
    )
  }

  /** Sends copies of a request concurrently, and retries each until it is accepted or refused. */
  async #resolve(hosts: readonly Host[], request: Request, copies: number): Promise<Response[]> {
    const first = (this.#count += 1)
    const retry = async (_: unknown, copy: number): Promise<Response> => {
      for (let turn = first + copy; ; turn += 1) {
        const host = hosts[turn % hosts.length]
        const response = host && (await this.#send(host, request))
        if (response?.outcome === 'ok' || response?.outcome === 'refused') return response
        await pause(RETRY_DELAY_MS)
      }
    }
    this.pending.add(request)
    const responses = await Promise.all(Array.from({ length: copies }, retry))
    this.pending.delete(request)
    return responses
  }

  async #send(host: Host, request: Request): Promise<Response> {
    const startedMs = nowMs()
    const response = await post(host, request)
    const [{ operation, id }, { outcome, code }] = [request, response]
    const times = { startedMs, endedMs: nowMs() }
    this.#history.attempts.push({ operation, id, host: host.name, ...times, outcome, code })
    return response
  }
}

function keyed(key: string, token: string): Readonly<Record<string, string>> {
  return { 'idempotency-key': key, authorization: `Bearer ${token}` }
}

async function post({ address }: Host, request: Request): Promise<Response> {
  try {
    const response = await fetch(`http://${address}:${PORT}${request.path}`, {
      method: 'POST',
      headers: { 'content-type': 'application/json', ...request.headers?.() },
      body: JSON.stringify(request.body),
      signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS),
    })
    const body: Response['body'] = Object(JSON.parse((await response.text()) || '{}'))
    if (response.ok) return { outcome: 'ok', code: undefined, body }
    const code = typeof body['code'] === 'string' ? body['code'] : String(response.status)
    if (response.status === 422 && !code.startsWith('HF_'))
      return { outcome: 'refused', code, body }
    return { outcome: body['effect'] === 'none' ? 'failed' : 'unknown', code, body }
  } catch {
    return { outcome: 'unknown', code: 'no response', body: {} }
  }
}
