/**
 * The loyalty service of `examples/interop` without Holdfast and without I/O, with optional mistakes.
 */
import { probes } from '../../examples/interop/loyalty.conform.ts'
import { loyalty } from '../../examples/interop/loyalty/contract.ts'
import { orders } from '../../examples/interop/orders/contract.ts'
import { interop } from '../../examples/interop/system.ts'
import {
  checkService,
  type Probe,
  type RuleResult,
  type Target,
} from '../../packages/dev/src/conform/index.ts'
import { catalog } from '../../src/core/base/errors/catalog.ts'
import type { Code } from '../../src/core/base/errors/code.ts'
import { sleep } from '../../src/core/base/world/wait.ts'
import type { WireHandler, WireResponse } from '../../src/core/base/world/network.ts'
import { ManualWorld } from './manual-world.ts'

/** The results for a known, a new, an invalid and another new event. Without a mistake, the service sends none. */
const WRONG_RESULTS = {
  'reports a rolled-back event as done': ['done', 'done', 'failed', 'later'],
  'reports an invalid event as done': ['done', 'done', 'done', 'later'],
  'reports an event behind a failure as done': ['done', 'done', 'failed', 'done'],
  'misspells a result': ['done', 'done', 'error', 'later'],
}

/** A way to break the protocol. */
export type Mistake =
  | 'ignores keys'
  | 'recomputes a replay'
  | 'takes no lock'
  | 'ignores a changed input'
  | 'forgets an early compensation'
  | 'undoes twice'
  | 'undoes a refused call'
  | 'omits holdfast-undone'
  | 'ignores deadlines'
  | 'commits after its timeout'
  | 'ignores event IDs'
  | 'stops a batch at a duplicate'
  | 'skips a failure in a batch'
  | keyof typeof WRONG_RESULTS
  | 'trusts the caller header'
  | 'accepts any caller'
  | 'crashes on invalid input'
  | 'renames an output field'
  | 'renames a business error'

interface StoredCall {
  readonly input: string
  readonly response?: WireResponse | undefined
  readonly isCanceled?: true
}

/** A running service. */
export class HandwrittenService {
  readonly world = new ManualWorld()
  readonly #mistake: Mistake | undefined
  readonly #balances = new Map<string, number>()
  readonly #calls = new Map<string, StoredCall>()
  readonly #events = new Set<string>()

  constructor(mistake?: Mistake) {
    this.#mistake = mistake
  }

  balanceOf(customer: string): number {
    return this.#balances.get(customer) ?? 100
  }

  readonly handle: WireHandler = async ({ path, headers, caller, readBody }) => {
    const { clock } = this.world
    const untilMs = clock.monotonicMs() + Number(headers['holdfast-deadline-ms'])
    const name = this.#mistake === 'trusts the caller header' ? headers['holdfast-caller'] : caller
    if (name !== 'orders' && name !== 'kiosk' && this.#mistake !== 'accepts any caller')
      return fail('HF_CALLER_DENIED')
    const body: unknown = JSON.parse(Buffer.from(await readBody(1_048_576)).toString())
    if (clock.monotonicMs() < untilMs || this.#mistake === 'ignores deadlines')
      return this.#route(path, body)
    if (this.#mistake === 'commits after its timeout')
      this.world.timers.after(100, () => void this.#route(path, body))
    return fail('HF_DEADLINE_EXPIRED')
  }

  /** Runs `holdfast conform` on this service. */
  async conform(
    options: Partial<Target> & { probes?: readonly Probe[]; skip?: readonly string[] } = {},
  ): Promise<RuleResult[]> {
    const send: Target['send'] = async ({ path, headers, body, identity, beforeLastByte }) =>
      this.handle({
        method: 'POST',
        path,
        headers,
        caller: identity,
        signal: new AbortController().signal,
        readBody: async () => {
          await beforeLastByte?.()
          return Buffer.from(body)
        },
      })
    const target = {
      system: interop,
      service: 'loyalty',
      usesTls: true,
      world: this.world,
      send,
      ...options,
    }
    const collect = async (): Promise<RuleResult[]> => {
      const results = []
      for await (const each of checkService(target, options.probes ?? probes, options.skip))
        results.push(each)
      return results
    }
    return this.world.run(collect())
  }

  async #route(path: string, body: unknown): Promise<WireResponse> {
    if (path === '/holdfast/events') return this.#receive([body].flat().map(Object))
    const invalid = fail(
      this.#mistake === 'crashes on invalid input' ? 'HF_HANDLER_FAILED' : 'HF_INPUT_INVALID',
    )
    if (path === '/loyalty/balance') {
      const { data } = loyalty.balance.input.safeParse(body)
      return data ? respond(200, { balance: this.balanceOf(data.customer) }) : invalid
    }
    const { data } = loyalty.redeem.input.safeParse(body)
    if (data === undefined) return invalid
    const { orderId, customer, points } = data
    const input = JSON.stringify(data)
    const stored = this.#calls.get(orderId)
    if (this.#mistake === 'takes no lock') await sleep(this.world.timers, 1)
    if (path === '/loyalty/refund') {
      const isUndone =
        this.#mistake === 'undoes a refused call'
          ? stored?.response !== undefined
          : stored?.response?.status === 200
      if (isUndone && (!stored?.isCanceled || this.#mistake === 'undoes twice'))
        this.#add(customer, points)
      if (stored || this.#mistake !== 'forgets an early compensation')
        this.#calls.set(orderId, { input, response: stored?.response, isCanceled: true })
      return respond(
        200,
        null,
        this.#mistake === 'omits holdfast-undone' ? {} : { 'holdfast-undone': String(isUndone) },
      )
    }
    if (stored?.isCanceled) return fail('HF_IDEMPOTENCY_KEY_CANCELLED')
    if (stored && stored.input !== input && this.#mistake !== 'ignores a changed input')
      return fail('HF_IDEMPOTENCY_KEY_MISMATCH')
    if (stored && this.#mistake === 'recomputes a replay')
      return respond(200, { balance: this.balanceOf(customer) })
    if (stored?.response && this.#mistake !== 'ignores keys') return stored.response
    const response = this.#redeem(customer, points)
    this.#calls.set(orderId, { input, response })
    return response
  }

  #redeem(customer: string, points: number): WireResponse {
    const balance = this.balanceOf(customer)
    const refusal = this.#mistake === 'renames a business error' ? 'too_few_points' : 'tooFewPoints'
    if (balance < points) return respond(422, { refusal, data: { balance } })
    this.#add(customer, -points)
    return respond(200, {
      [this.#mistake === 'renames an output field' ? 'Balance' : 'balance']: balance - points,
    })
  }

  async #receive(events: readonly { id: string; data: unknown }[]): Promise<WireResponse> {
    const results: string[] | undefined = Reflect.get(WRONG_RESULTS, this.#mistake ?? '')
    const balances = new Map(this.#balances)
    for (const event of events) {
      const { data } = orders.settled.payload.safeParse(event.data)
      if (data === undefined && events.length > 1 && this.#mistake === 'skips a failure in a batch')
        continue
      if (data === undefined && results !== undefined && events.length > 1) {
        if (this.#mistake === 'reports a rolled-back event as done')
          for (const [customer, balance] of balances) this.#balances.set(customer, balance)
        return respond(400, {
          results: events.map(({ id }, index) => ({ id, result: results[index] })),
        })
      }
      if (data === undefined) return fail('HF_EVENT_INVALID')
      const isKnown = this.#events.has(event.id)
      if (this.#mistake === 'takes no lock') await sleep(this.world.timers, 1)
      if (isKnown && this.#mistake === 'stops a batch at a duplicate') break
      if (!isKnown || this.#mistake === 'ignores event IDs') this.#add(data.customer, 1)
      this.#events.add(event.id)
    }
    return respond(200, null)
  }

  #add(customer: string, points: number): void {
    this.#balances.set(customer, this.balanceOf(customer) + points)
  }
}

/** Returns the names of the rules with a status, without duplicates. */
export function rulesWith(status: RuleResult['status'], results: readonly RuleResult[]): string[] {
  return [...new Set(results.filter((each) => each.status === status).map(({ rule }) => rule))]
}

function respond(status: number, value: unknown, headers = {}): WireResponse {
  return {
    status,
    headers: { 'content-type': 'application/json', ...headers },
    body: Buffer.from(JSON.stringify(value)),
  }
}

/** Returns the response for a failure without an effect. */
export function fail(code: Code): WireResponse {
  return respond(catalog[code].status, { code, effect: 'none' })
}
