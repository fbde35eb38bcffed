/**
 * The tenants of the combined system. They use its public routes, check each response, and remember
 * what was acknowledged.
 *
 * All tenants use the same user ID, record IDs, stream IDs, workflow IDs and idempotency keys. Only their
 * amounts differ, so a response or a row that mixes two tenants is wrong in a visible way.
 */
import assert from 'node:assert/strict'

/** A request to a public route. */
export interface Request {
  readonly method: string
  readonly path: string
  readonly headers: Readonly<Record<string, string>>
  readonly body?: object
}

/** The response to a `Request`. */
export interface Response {
  readonly status: number
  readonly headers: Readonly<Record<string, string>>
  readonly text: string
}

/** The simulator or real processes, as a client sees them. */
export interface Driver {
  /** Rejects if no response arrives. */
  request(service: string, request: Request): Promise<Response>
  token(claims: { sub: string; org: string }): string
  sleep(ms: number): Promise<void>
}

const POLL_MS = 250

/** A tenant has made no progress if a step needs more attempts. They outlast the simulator's faults. */
const ATTEMPTS_MAX = 400

const POSITION = 'holdfast-position'

/** One tenant's client. */
export class Tenant {
  readonly name: string
  /** The amounts of the acknowledged deposits and notes. The index is the number in their IDs. */
  readonly deposits: number[] = []
  readonly notes: number[] = []
  /** The amounts of the acknowledged payouts. */
  readonly payouts: number[] = []
  /** The number of rounds that have ended. */
  rounds = 0
  readonly #driver: Driver
  readonly #token: string
  readonly #baseCents: number
  #position: string | undefined

  constructor(driver: Driver, name: string, baseCents: number) {
    this.name = name
    this.#driver = driver
    this.#token = driver.token({ sub: 'ada', org: name })
    this.#baseCents = baseCents
  }

  /** Uses each feature once, and returns when its effects are visible. */
  async runRound(): Promise<void> {
    const cents = await this.deposit()
    const payoutId = await this.payOut()

    await this.#create('ledger', 'note', this.notes, cents)
    assert.deepEqual(
      await this.#get('ledger', '/notes'),
      this.notes,
      `${this.name} reads its notes`,
    )

    await this.#until('its event is delivered', async () => {
      const entries = await this.#get<number[]>('ledger', '/entries')
      const deposits = entries.filter((each) => each > 0)
      assert.deepEqual(deposits, this.deposits.slice(0, deposits.length), `${this.name}'s entries`)
      return deposits.includes(cents)
    })

    let balance = 0
    await this.#until('its workflow ends', async () => {
      const { deposits, payouts } = await this.#get<Overview>('wallets', '/overview')
      assert.deepEqual(deposits, this.deposits, `${this.name} reads its deposits`)
      const paid = this.payouts.filter((_, index) => payouts[`payout-${index}`] === 'paid')
      balance = sum(deposits) - sum(paid)
      return payouts[payoutId] !== 'pending'
    })
    await this.#until(
      'its projection catches up',
      async () => (await this.#get('wallets', '/balance')) === balance,
    )
    this.rounds += 1
  }

  /** Returns the amount. */
  async deposit(): Promise<number> {
    const cents = this.#baseCents + this.deposits.length
    await this.#create('wallets', 'deposit', this.deposits, cents)
    return cents
  }

  /** Starts a payout, and returns its ID. */
  payOut(): Promise<string> {
    return this.#create(
      'wallets',
      'payout',
      this.payouts,
      this.#baseCents / 10 + this.payouts.length,
    )
  }

  /** While a tenant is frozen, its events fail, and its workflows are slow and then fail at a call. */
  async setFrozen(isFrozen: boolean): Promise<void> {
    for (const service of ['wallets', 'ledger'])
      await this.#send(service, {
        method: 'PUT',
        path: `/${service}/frozen`,
        headers: {},
        body: { isFrozen },
      })
  }

  async #create(service: string, kind: string, amounts: number[], cents: number): Promise<string> {
    const id = `${kind}-${amounts.length}`
    const headers = { 'idempotency-key': id }
    await this.#send(service, { method: 'POST', path: `/${kind}s`, headers, body: { id, cents } })
    amounts.push(cents)
    return id
  }

  async #get<T>(service: string, path: string): Promise<T> {
    return JSON.parse((await this.#send(service, { method: 'GET', path, headers: {} })).text)
  }

  /** Repeats a request until it succeeds. Only a failure that a client may retry is tolerated. */
  async #send(service: string, request: Request): Promise<Response> {
    const label = `${request.method} ${request.path}`
    let last: Response | undefined
    await this.#until(`${label} succeeds`, async () => {
      const headers = {
        ...request.headers,
        authorization: `Bearer ${this.#token}`,
        ...(this.#position === undefined ? {} : { [POSITION]: this.#position }),
      }
      last = await this.#driver.request(service, { ...request, headers }).catch(() => undefined)
      if (last === undefined || last.status < 300) return last !== undefined
      // A failover can discard a position although it keeps every write. The caller checks the writes.
      if (last.text.includes('"HF_POSITION_LOST"')) {
        this.#position = last.headers[POSITION] ?? assert.fail('the error has a new token')
        return false
      }
      const isTemporary =
        last.status > 500 ||
        last.headers['retry-after'] !== undefined ||
        /"HF_DB_(LOCK_TIMEOUT|CONFLICT)"/.test(last.text)
      assert.ok(isTemporary, `${this.name}: ${label} returned ${last.status} ${last.text}`)
      return false
    })
    assert.ok(last)
    if (service === 'ledger') this.#position = last.headers[POSITION] ?? this.#position
    return last
  }

  async #until(what: string, isDone: () => Promise<boolean>): Promise<void> {
    for (let attempt = 1; !(await isDone()); attempt += 1) {
      assert.ok(attempt < ATTEMPTS_MAX, `${this.name} is still waiting until ${what}`)
      await this.#driver.sleep(POLL_MS)
    }
  }
}

interface Overview {
  readonly deposits: readonly number[]
  readonly payouts: Readonly<Record<string, string>>
}

export const sum = (amounts: readonly number[]): number => amounts.reduce((a, b) => a + b, 0)

/** The tenants of one run. */
export interface Tenants {
  readonly honest: readonly Tenant[]
  readonly hostile: Tenant
}

/** The suffix is appended to the tenants' names. */
export function createTenants(driver: Driver, suffix = ''): Tenants {
  const create = (name: string, baseCents: number) => new Tenant(driver, name + suffix, baseCents)
  return {
    honest: [create('acme', 100_000), create('globex', 200_000)],
    hostile: create('mallory', 900_000),
  }
}

/**
 * Lets the hostile tenant pile up failing events and workflows, and runs the honest tenants' rounds
 * behind them. The hostile work keeps failing until the last round has ended, so no round can end by
 * waiting for it.
 */
export async function runTenants(
  { honest, hostile }: Tenants,
  backlog: number,
  isFinished: (tenant: Tenant) => boolean,
): Promise<void> {
  const attack = async (): Promise<void> => {
    await hostile.deposit()
    await hostile.payOut()
  }
  await hostile.setFrozen(true)
  for (let count = 0; count < backlog; count += 1) await attack()
  await Promise.all(
    honest.map(async (tenant, index) => {
      while (!isFinished(tenant)) await Promise.all([tenant.runRound(), index === 0 && attack()])
    }),
  )
  await hostile.setFrozen(false)
}

/**
 * Runs one group of new tenants after the other, and yields each group when it has finished. A
 * tenant's responses grow with its history, so only new tenants keep the load of a long run steady.
 */
export async function* runGroups(
  driver: Driver,
  isStopped: () => boolean,
): AsyncGenerator<readonly Tenant[]> {
  for (let group = 1; !isStopped(); group += 1) {
    const tenants = createTenants(driver, `-${group}`)
    await runTenants(tenants, 1, ({ rounds }) => rounds === 5)
    yield [...tenants.honest, tenants.hostile]
  }
}
