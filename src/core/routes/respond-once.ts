/**
 * Idempotent routes in the application's own web framework (ADR 0126). They use the inbox as a service's commands do.
 *
 * Invariants:
 *   response-follows-its-commit: A successful response is sent only after it has committed with the handler's writes.
 *   failed-routes-roll-back: The writes of a handler that throws, or that returns a status of 400 or more, are rolled
 *     back.
 *   rollbacks-restore-the-response: The status, headers, cookies and session that a handler sets on the framework's
 *     objects are sent only if that call of the handler has committed.
 *   final-4xx-is-stored-separately: A final 4xx is stored in a second transaction. If a duplicate has stored its
 *     response in between, both requests get that one.
 *   other-errors-reach-the-framework: Only the errors of the protocol are answered here. All others reach the
 *     framework's error handler.
 *
 * Source: IETF draft-ietf-httpapi-idempotency-key-header.
 */
import { unescape } from 'node:querystring'
import { HoldfastError, isHoldfastError } from '../base/errors/error.ts'
import { Deadline } from '../base/time/deadline.ts'
import { nodeClock, nodeRandom, nodeTimers } from '../base/world/node.ts'
import type { ClientHandle, Database } from '../db/database.ts'
import type { Executor } from '../db/connection.ts'
import { hasMethods } from '../db/sql-clients/members.ts'
import { toExecutor } from '../db/sql-clients/executor.ts'
import { transactThrough } from '../db/sql-clients/client-transaction.ts'
import { type Claim, tryClaimKey } from '../transaction/inbox.ts'
import { executeOnce } from '../transaction/external-transaction.ts'
import { type ResponseOwner, withLabels } from '../transaction/erased-responses.ts'
import { fingerprint, slowFingerprint } from '../transaction/fingerprint.ts'
import { whenKeyIsFree } from '../transaction/key-wait.ts'
import { assertKnownOptions } from '../model/options.ts'
import type { TransactionOf } from '../model/own-client.ts'
import { isRepresentableAsJson } from '../model/serialization/json.ts'
import { header } from '../http/headers.ts'
import { problemReply } from '../http/problem-details.ts'
import { readEventId, readKey } from '../http/idempotency-key.ts'
import { SlowHashQueue } from './slow-hash-queue.ts'
import { describeForm, isForm } from './compared-body.ts'
import { type Exchange, type SerializedResponse, toExchange } from './exchange.ts'
import { KeyCleanup } from './key-cleanup.ts'
import { mayHoldSecret } from './request-secrets.ts'
import type { Restore } from './saved-response.ts'
import { refuseThrownSuccess, type RouteResponse, serializeResponse } from './route-response.ts'
import { fromStandardRequest, isStandardRequest } from './standard-request.ts'
import type { Keyring } from '../encryption/keyring.ts'
import { ONCE_SCOPE } from '../transaction/inbox-id.ts'

/** Options for `respondOnce`. */
export interface RespondOnceOptions<Db> {
  /**
   * The application's Prisma client, TypeORM `DataSource`, Knex, Sequelize, Drizzle or Kysely instance, or pool, or a
   * `TransactionFunction`. It must reach the database of `connect`.
   */
  readonly db: Db
  /** The authenticated user, account or vendor. Callers never share keys, or see each other's responses. */
  readonly caller: string | number | bigint
  /**
   * The tenant whose erasure removes the stored response.
   *
   * @defaultValue the tenants of the work that the handler starts, or else the `caller`
   */
  readonly tenant?: string | undefined
  /** Answers 400 to a request without `Idempotency-Key`. @defaultValue false: it runs, and nothing is stored */
  readonly requireKey?: boolean | undefined
  /**
   * The ID of a webhook's event, which replaces the header. The query and the body are then not compared, and no 4xx
   * is stored. If the option is present but `undefined`, the response is 400.
   */
  readonly key?: string | number | undefined
  /**
   * JSON data or a `FormData` to compare in place of the request's body, such as the fields and the checksum of an
   * upload. It is required if the route has read the body of a standard `Request`. A `File` by itself is rejected.
   */
  readonly body?: unknown
}

/** The type of `holdfast.respondOnce`. */
export type RespondOnce = <Target extends object, Db extends object>(
  target: Target,
  options: RespondOnceOptions<Db>,
  handler: (context: {
    readonly tx: TransactionOf<Db>
  }) => PromiseLike<RouteResponse> | RouteResponse,
) => Promise<
  Target extends { readonly newResponse: unknown } | { readonly bodyUsed: boolean }
    ? Response
    : void
>

/** Runs a function with the client's own database, once that has been checked. The client of a test has none. */
export type WithDatabase = <T>(work: (database: Database | undefined) => Promise<T>) => Promise<T>

/** Directs the statements in a transaction of the application to the client's tables. */
type Place = (executor: Executor) => Executor

type Produce = (tx: unknown) => Promise<SerializedResponse>

/** A request's key. */
interface RouteClaim extends Claim {
  /** What to compare with the stored fingerprint, if that can be one which an earlier version has computed with the fast hash. */
  readonly comparedWith?: Uint8Array
}

const OPTIONS = ['db', 'caller', 'tenant', 'requireKey', 'key', 'body']

/** With this timeout, a duplicate waits 5 seconds for its key. */
const LIMITS = { connectTimeoutMs: 5_000, timeoutMs: 30_000 }

/** All clients share Node's thread pool. */
const slowHashes = new SlowHashQueue()

/** These statuses invite the client to repeat the same request. */
const TRANSIENT_STATUSES = new Set([401, 403, 408, 425, 429])

/** The codes that get a response here (other-errors-reach-the-framework). */
const PROTOCOL_ERROR =
  /^HF_(?:IDEMPOTENCY_KEY_|INPUT_INVALID|BODY_TOO_LARGE|REQUEST_MALFORMED|OVERLOADED)/

/** What a missing value becomes in a template string. */
const NOT_A_CALLER = /^(?:\s*|undefined|null|NaN|\[object Object\])$/

/** Ends a transaction with the handler's response or error, so that neither is taken for an error of the protocol. */
class Rollback extends Error {
  readonly response: SerializedResponse | undefined

  constructor(response: SerializedResponse | undefined, cause?: unknown) {
    super('the route has rolled its transaction back', { cause })
    this.response = response
  }
}

/** Builds the `respondOnce` of one client. */
export function createRespondOnce(
  withDatabase: WithDatabase,
  place: Place,
  keyring?: Keyring,
): RespondOnce {
  const routes = new IdempotentRoutes(withDatabase, place, keyring)
  const respondOnce = async (
    target: object,
    options: RespondOnceOptions<object>,
    handler: (context: { readonly tx: unknown }) => unknown,
  ): Promise<unknown> => {
    assertKnownOptions('respondOnce', options, OPTIONS)
    const exchange = isStandardRequest(target) ? fromStandardRequest(target) : toExchange(target)
    let thrown: Rollback | undefined
    let saved: readonly Restore[] | undefined
    const restore = (): void => {
      if (!exchange.isSent()) for (const each of saved ?? []) each()
    }
    const produce: Produce = async (tx) => {
      let response: SerializedResponse
      thrown = undefined
      restore()
      saved ??= exchange.save()
      try {
        response = await serializeResponse(exchange, await handler({ tx }))
      } catch (error) {
        thrown = new Rollback(undefined, refuseThrownSuccess(error))
        throw thrown
      }
      if (response.status >= 400) throw new Rollback(response)
      return response
    }
    try {
      const response = await routes.respond(exchange, options, produce)
      // A stored refusal, or the response of a duplicate, can follow a rollback.
      if (response.status >= 400 || header.replayed in response.headers) restore()
      return await exchange.send(response)
    } catch (error) {
      restore()
      // The handler may have turned the error of `for update nowait` into its own.
      if (thrown !== undefined && isHoldfastError(error, 'HF_DB_LOCK_TIMEOUT')) throw thrown.cause
      if (!(error instanceof Rollback)) return exchange.send(toProblem(error))
      if (error.response === undefined) throw error.cause
      return exchange.send(error.response)
    }
  }
  // The client determines the type of `tx`, and the framework that of the result.
  return respondOnce as RespondOnce
}

/** The transactions of one client's routes. */
class IdempotentRoutes {
  readonly #withDatabase: WithDatabase
  readonly #place: Place
  readonly #keyring: Keyring | undefined
  readonly #cleanup = new KeyCleanup()
  /** The requests that share this object take turns with a key. */
  readonly #world = { clock: nodeClock, timers: nodeTimers, random: nodeRandom }

  constructor(withDatabase: WithDatabase, place: Place, keyring: Keyring | undefined) {
    this.#keyring = keyring
    this.#withDatabase = withDatabase
    this.#place = place
  }

  /** Returns a response that has committed. @throws Rollback for any other outcome of the handler. */
  async respond(
    exchange: Exchange,
    options: RespondOnceOptions<object>,
    produce: Produce,
  ): Promise<SerializedResponse> {
    const { db } = options
    // The key service is asked before the transaction begins.
    await this.#keyring?.load(nodeTimers)
    const read = await readClaim(exchange, options)
    if (read === undefined) return this.#transact(db, ({ tx }) => produce(tx))
    const claim = { ...read, keyring: this.#keyring }
    const owner = readOwner(options)
    const response = await whenKeyIsFree({ world: this.#world }, claim, LIMITS, () =>
      this.#runOnce(db, claim, owner, produce).catch((error: unknown) => {
        const refusal = error instanceof Rollback ? error.response : undefined
        // A vendor redelivers after any error, and expects the event to be handled then.
        if (refusal === undefined || 'key' in options || !isFinal(refusal.status)) throw error
        return this.#runOnce(db, claim, owner, async () => refusal)
      }),
    )
    await this.#cleanup.afterRequest((work) =>
      this.#transact(db, ({ tx }) => work(this.#place(toExecutor(tx)))),
    )
    return response
  }

  async #runOnce(
    db: object,
    claim: RouteClaim,
    owner: ResponseOwner,
    produce: Produce,
  ): Promise<SerializedResponse> {
    const take = async (inbox: Executor) => ({
      keyClaim: { ...claim, fingerprint: claim.comparedWith ?? claim.fingerprint },
      isNew: await tryClaimKey(inbox, claim),
    })
    const stored = await this.#transact(db, ({ tx, afterCallback }) =>
      executeOnce(this.#place(toExecutor(tx)), take, async () => {
        const { status, headers, body, erasedWith } = await withLabels(owner, () => produce(tx))
        await afterCallback()
        return { status, body: JSON.stringify({ erasedWith, headers, body }) }
      }),
    )
    const { headers, body }: Omit<SerializedResponse, 'status'> = JSON.parse(stored.body)
    const mark = stored.isReplayed ? { [header.replayed]: 'true' } : {}
    return { status: stored.status, headers: { ...headers, ...mark }, body }
  }

  #transact<T>(db: object, work: (client: ClientHandle) => Promise<T>): Promise<T> {
    return this.#withDatabase((database) => {
      const awaitCommits = database?.awaitCommits
      const host = {
        database,
        world: this.#world,
        onErrorAfterCommit: warnAfterCommit,
        // The wait covers all workers of a cluster, so one that is down would otherwise fail every route. The
        // transaction has committed, and its rows appear when their worker is back.
        awaitCommits: awaitCommits && (() => awaitCommits().catch(() => undefined)),
      }
      return transactThrough(db, host, LIMITS, (_, client) => work(client))
    })
  }
}

function warnAfterCommit(error: unknown): void {
  process.emitWarning(`The \`db\` of \`respondOnce\` has failed after its commit: ${String(error)}`)
}

function isFinal(status: number): boolean {
  return status < 500 && !TRANSIENT_STATUSES.has(status)
}

/** Returns `undefined` if the request has no key and needs none. */
async function readClaim(
  exchange: Exchange,
  options: RespondOnceOptions<object>,
): Promise<RouteClaim | undefined> {
  const caller = readCaller(options.caller)
  const given = isForm(options.body) ? await describeForm(options.body) : options.body
  if (!isComparable(given))
    throw new HoldfastError('HF_CONFIG_INVALID', {
      detail:
        'the option `body` of `respondOnce` has a value that JSON would lose, such as a `File` or a `Map`',
      fix: 'Pass JSON data with a checksum in place of each file, or the whole `FormData`.',
    })
  const isWebhook = 'key' in options
  const sent = exchange.header('idempotency-key')
  if (!isWebhook && sent === undefined && options.requireKey !== true) {
    if (given === undefined) await exchange.awaitBody?.()
    return undefined
  }
  const { key } = options
  const id = isWebhook ? readEventId(Number.isFinite(key) ? String(key) : key) : readKey(sent)
  const { method, url } = exchange
  const { pathname, searchParams } = new URL(url.startsWith('/') ? `http://host${url}` : url)
  // Without the mount path, a key that is reused with another value in it is a mismatch. A vendor, however, sends the
  // same event to each of its endpoints. Another spelling of one endpoint must find the key, and is then a mismatch.
  const prefix = isWebhook ? unescape(exchange.mountPath ?? '').toLowerCase() : ''
  // A release that renames a parameter must still find the keys.
  const route =
    exchange.route === undefined ? pathname : prefix + exchange.route.replaceAll(/\/:\w+/g, '/:')
  const scope = `${ONCE_SCOPE}:${JSON.stringify([isWebhook ? 'webhook' : 'route', route, caller])}`
  const salt = `${scope}\0${id}`
  if (isWebhook)
    return { scope, id, fingerprint: fingerprint([method, pathname], [method, pathname], salt) }
  searchParams.sort()
  const body = given ?? (await exchange.readBody())
  const input = [method, pathname, searchParams.toString(), body]
  const fast = fingerprint(input, input, salt)
  if (!mayHoldSecret(searchParams, body)) return { scope, id, fingerprint: fast }
  const deadline = Deadline.in(nodeClock, LIMITS.connectTimeoutMs)
  const slow = await slowHashes.run(deadline, () => slowFingerprint(input, input, salt))
  // `isSameInput` accepts either half.
  return { scope, id, fingerprint: slow, comparedWith: Buffer.concat([slow, fast]) }
}

/** False if different values could have the same JSON. A DTO is compared by its public fields. */
function isComparable(value: unknown): boolean {
  if (isRepresentableAsJson(value) || value instanceof Uint8Array) return true
  const hasFields =
    Array.isArray(value) || Object.prototype.toString.call(value) === '[object Object]'
  return hasFields && !hasMethods(value, 'pipe') && Object.values(Object(value)).every(isComparable)
}

/** The caller of a webhook is a vendor, which no tenant stands for. */
function readOwner(options: RespondOnceOptions<object>): ResponseOwner {
  const { tenant } = options
  if (tenant !== undefined && (typeof tenant !== 'string' || tenant === ''))
    throw new HoldfastError('HF_CONFIG_INVALID', {
      detail: 'the option `tenant` of `respondOnce` is empty or is not a string',
      fix: "Pass the tenant's ID as a string, or leave the option out.",
    })
  return { tenant, caller: 'key' in options ? undefined : readCaller(options.caller) }
}

function readCaller(caller: unknown): string {
  const isId =
    typeof caller === 'string' || typeof caller === 'number' || typeof caller === 'bigint'
  if (isId && !NOT_A_CALLER.test(String(caller))) return String(caller)
  throw new HoldfastError('HF_CONFIG_INVALID', {
    detail: "`respondOnce` has no `caller`, so one user could receive another user's response",
    fix: "Authenticate first, and pass the user's ID as a string or a number. For a webhook, pass the vendor's name.",
  })
}

/** Returns the response for an error of the protocol, and throws any other (other-errors-reach-the-framework). */
function toProblem(error: unknown): SerializedResponse {
  if (!isHoldfastError(error) || !PROTOCOL_ERROR.test(error.code)) throw error
  const { status, headers, body } = problemReply(error, undefined, { isPublic: true })
  return { status, headers, body: Buffer.from(body).toString() }
}
