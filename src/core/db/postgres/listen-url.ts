/**
 * Opens the listener's connection with a URL of its own, for a pool whose URL leads to a pooler.
 *
 * LISTEN succeeds on any database, and on the wrong one it silently receives nothing. Each new connection is therefore
 * compared with one of the pool. The URL may lead to a proxy that gives each client its own session, as Neon's direct
 * endpoint does. Only a notification can tell that from a pooler in transaction mode, so one is sent as a test.
 */
import { withTimeout } from '../../base/async/with-timeout.ts'
import { assert } from '../../base/errors/assert.ts'
import { HoldfastError } from '../../base/errors/error.ts'
import { afterUnref, nodeClock, nodeTimers } from '../../base/world/node.ts'
import { databaseError } from '../sqlstate.ts'
import type { PgConnection } from './connection.ts'
import { CONNECT_MS_MAX, type ConnectionOptions, Connector } from './connector.ts'
import { parseUrl } from './url.ts'

/** Where a pool listens for notifications. */
export interface ListenOptions {
  /** A URL of the same database, on which notifications arrive. If it has no password, the pool's `credentials` apply. */
  readonly url: string
  /** Called at most once a minute while the URL cannot be used. The pool keeps trying. */
  readonly onError: (error: HoldfastError) => void
}

const REPORT_INTERVAL_MS = 60_000

/** It has one name, because a pooler in transaction mode keeps each channel on its server connections. */
const TEST_CHANNEL = 'holdfast_test'

const TEST_MS_MAX = 3_000

/** The start time tells a server from its standbys and copies, which have the same system identifier. */
const SELECT_IDENTITY = `select current_database() || ' ' || extract(epoch from pg_postmaster_start_time()) as id`

/** Opens and checks the connections of one listener. */
export class ListenConnector {
  readonly #pooled: Connector
  readonly #direct: Connector
  readonly #onError: ListenOptions['onError']
  #reportedMs = -Infinity
  /** A failed test is not repeated before this time, because it leaves a channel on a shared server connection. */
  #retestMs = -Infinity

  /** `pooled` and `options` are those of the pool. @throws HF_CONFIG_INVALID (effect none) if the URL is invalid. */
  constructor(pooled: Connector, options: ConnectionOptions, { url, onError }: ListenOptions) {
    const credentials = parseUrl(url).password ? undefined : options.credentials
    // The pool's startup options can be meant for its pooler, and the schema comes from the pooled connection.
    const driver = { ...options.driver, options: undefined }
    this.#pooled = pooled
    this.#direct = new Connector({ url, credentials, driver })
    this.#onError = onError
  }

  /** Returns a connection whose session has the pool's schema, which is a part of each channel's name. */
  async open(stop?: AbortSignal): Promise<PgConnection> {
    if (nodeClock.monotonicMs() < this.#retestMs) throw wrongUrlError('its test has failed')
    // The pool's other connections report a failure of this one.
    const pooled = await this.#pooled.open(CONNECT_MS_MAX, stop)
    using ending = new DisposableStack()
    ending.defer(() => pooled.endInBackground())
    const expected = await identify(pooled)
    const { description } = this.#direct
    let direct: PgConnection | undefined
    try {
      direct = await this.#direct.open(CONNECT_MS_MAX, stop)
      const { session } = direct
      assert(session !== undefined, 'an open connection has been inspected')
      if ((await identify(direct)) !== expected)
        throw wrongUrlError(
          `${description} is not the same database as ${this.#pooled.description}`,
        )
      if (session.isPooled && !(await receivesNotifications(direct, pooled))) {
        this.#retestMs = nodeClock.monotonicMs() + REPORT_INTERVAL_MS
        throw wrongUrlError(
          `${description} has not passed on a test notification, so it may be a pooler in transaction mode`,
        )
      }
      const { schema, isPooled } = pooled.session ?? session
      direct.session = { ...session, schema, isPooled: isPooled || session.isPooled }
      return direct
    } catch (error) {
      direct?.destroy()
      if (stop?.aborted !== true) this.#report(databaseError(error))
      throw error
    }
  }

  #report({ code, detail, fix }: HoldfastError): void {
    const nowMs = nodeClock.monotonicMs()
    if (nowMs - this.#reportedMs < REPORT_INTERVAL_MS) return
    this.#reportedMs = nowMs
    const problem = `DATABASE_LISTEN_URL cannot be used, so new work is found only by polling: ${detail}`
    this.#onError(new HoldfastError(code, { detail: problem, fix }))
  }
}

/** Opens the connection that a pool with these options would listen on. Returns why it cannot, if so. @throws HF_DB_* */
export async function findListenProblem(
  options: ConnectionOptions,
  url: string,
): Promise<HoldfastError | undefined> {
  let problem: HoldfastError | undefined
  const listen = { url, onError: (error: HoldfastError) => void (problem = error) }
  try {
    const connection = await new ListenConnector(new Connector(options), options, listen).open()
    connection.destroy()
  } catch (error) {
    if (problem === undefined) throw databaseError(error)
  }
  return problem
}

async function identify(connection: PgConnection): Promise<string | undefined> {
  const selected = connection.query<{ id: string }>(SELECT_IDENTITY)
  return (await withTimeout(nodeTimers, CONNECT_MS_MAX, selected)).rows[0]?.id
}

async function receivesNotifications(
  listener: PgConnection,
  sender: PgConnection,
): Promise<boolean> {
  const arrived = Promise.withResolvers<boolean>()
  await withTimeout(nodeTimers, CONNECT_MS_MAX, listener.script(`listen ${TEST_CHANNEL}`))
  listener.onNotification = () => arrived.resolve(true)
  await withTimeout(nodeTimers, CONNECT_MS_MAX, sender.script(`notify ${TEST_CHANNEL}`))
  const cancel = afterUnref(TEST_MS_MAX, () => arrived.resolve(false))
  const hasArrived = await arrived.promise.finally(cancel)
  // In transaction mode, this usually reaches the same server connection, because a pooler prefers the last one.
  await withTimeout(nodeTimers, CONNECT_MS_MAX, listener.script(`unlisten ${TEST_CHANNEL}`))
  return hasArrived
}

function wrongUrlError(detail: string): HoldfastError {
  const fix =
    'Use the direct URL of the database on its primary server, or a pooler in session mode.'
  return new HoldfastError('HF_CONFIG_INVALID', { detail, fix })
}
