/**
 * Connects requests to position tokens and to replica routing.
 *
 * A service without replicas measures no position. If it has a read-your-writes query, its commands
 * report `latest`, which costs no statement. An instance that does have replicas, as during a rolling
 * deploy, then asks the primary, and an edge cache is not used.
 */
import type { ServiceContext } from '../context/service-context.ts'
import { currentShareClaim } from '../../core/db/connection-share.ts'
import { readLinearizably } from './linearizable.ts'
import type { Transaction, TransactionOptions } from '../../core/db/database.ts'
import { assert } from '../../core/base/errors/assert.ts'
import { hasReadYourWrites } from '../../calls/model/freshness.ts'
import {
  EMPTY_TOKEN,
  formatToken,
  invalidTokenError,
  parseToken,
} from '../../calls/positions/token.ts'
import {
  formatReceiptChanges,
  hasExpired,
  isUnknownWrites,
  NO_RECEIPTS,
  parseReceipts,
  ReceiptSet,
  unknownWrites,
} from '../../calls/positions/receipts.ts'
import { PositionSession } from '../../calls/positions/session.ts'
import { servicesWithPositions } from '../context/service-calls.ts'
import { header } from '../../core/http/headers.ts'
import type { Reply } from '../../core/http/problem-details.ts'
import { addToList } from './http/response-head.ts'
import {
  type Interceptor,
  operationNameOf,
  operationOf,
  type RequestContext,
  type ServerContext,
} from './types.ts'

/** Reads the request's position token and receipts. @throws HF_POSITION_INVALID (effect none) */
export function positionToken({ serviceContext }: ServerContext): Interceptor {
  const { service, world } = serviceContext
  const hasSessions = servicesWithPositions(serviceContext).length > 0
  return {
    onRequest: (incoming) => {
      const { [header.position]: text = '', [header.receipts]: sent } = incoming.request.headers
      if (text === '' && (sent === NO_RECEIPTS || (sent === undefined && !hasSessions)))
        return undefined
      const token = text === '' ? EMPTY_TOKEN : parseToken(text)
      if (token === undefined) throw invalidTokenError(`${header.position} is not a position token`)
      const nowMs = world.clock.wallMs()
      // A client that keeps no receipts may have written anything.
      const listed = sent === undefined ? [unknownWrites(nowMs)] : parseReceipts(sent)
      if (listed === undefined)
        throw invalidTokenError(`${header.receipts} is malformed or too long`)
      const receipts = new ReceiptSet([...new Set(listed)])
      receipts.remove(listed.filter((each) => hasExpired(each, nowMs)))
      const needsLatest =
        isSessionRead(incoming) && !token.has(service.name) && receipts.all.some(isUnknownWrites)
      const initial = needsLatest ? new Map(token).set(service.name, { kind: 'latest' }) : token
      incoming.positions = new PositionSession(initial, receipts)
      return undefined
    },
  }
}

/** True if the request is for a read-your-writes query. */
export function isSessionRead({ route }: RequestContext): boolean {
  const operation = route.kind === 'operation' ? route.operation : undefined
  return operation?.kind === 'query' && operation.freshness === 'read-your-writes'
}

/** Reports the positions that changed during a request, also if it failed. */
export function positionReport(): Interceptor {
  return {
    onResponse: (incoming, reply) => {
      if (reply === undefined) return
      const receipts = incoming.positions.receipts.changes()
      // A response from an HTTP cache would not give the receipts to the next client.
      if ((receipts?.added.length ?? 0) > 0 && mayBeStored(incoming, reply))
        reply.headers['cache-control'] = 'no-store'
      const isStorable = mayBeStored(incoming, reply)
      if (!isStorable && receipts) reply.headers[header.receipts] = formatReceiptChanges(receipts)
      if (isStorable && isSessionRead(incoming))
        reply.headers['vary'] = addToList(reply.headers['vary'], [header.position])
      // An HTTP cache would later replace a client's position with this older one.
      else if (isStorable) return
      const changes = incoming.positions.changes()
      if (changes.size > 0) reply.headers[header.position] = formatToken(changes)
    },
  }
}

function mayBeStored({ publicAddress, request }: RequestContext, { headers }: Reply): boolean {
  if (publicAddress === undefined || (request.method !== 'GET' && request.method !== 'HEAD'))
    return false
  const caching = headers['cache-control']
  if (caching !== undefined) return !/\bno-store\b/i.test(caching)
  return headers['expires'] !== undefined || headers['last-modified'] !== undefined
}

/** Runs a command, and advances its caller's position. */
export function trackWrite(
  { serviceContext: { replicas, service } }: ServerContext,
  { positions }: RequestContext,
  work: () => Promise<Reply>,
): Promise<Reply> {
  if (replicas !== undefined) return replicas.track(positions, work)
  if (!hasReadYourWrites(service.contract)) return work()
  return work().finally(() => positions.setLatest([service.name]))
}

/** Records that a request has learned of work, such as a workflow, that may have written to any service. */
export function trackIndirectRead(
  serviceContext: ServiceContext,
  { positions }: RequestContext,
): void {
  positions.setLatest(servicesWithPositions(serviceContext))
}

/** How a query's handler runs. */
export interface QueryRun<T> {
  /** Starts the wait for a connection to the primary. `onBegin` ends it. */
  readonly awaitConnection: () => { readonly timeoutMs: number; readonly onBegin: () => void }
  readonly run: (tx: Transaction) => Promise<T>
}

/** Runs a query's transaction on a server that its declared freshness allows. */
export function routeQuery<T>(
  { serviceContext: { database, replicas, service } }: ServerContext,
  incoming: RequestContext,
  { awaitConnection, run }: QueryRun<T>,
): Promise<T> {
  const query = operationOf(incoming)
  assert(query.kind === 'query', 'only a query is routed')
  const { freshness } = query
  const runOnPrimary = (): Promise<T> => {
    const { isolation = 'read committed' } = service.db
    const { onBegin, timeoutMs } = awaitConnection()
    const options: TransactionOptions = {
      timeoutMs,
      readOnly: true,
      isolation,
      share: currentShareClaim(),
    }
    const work = (tx: Transaction): Promise<T> => {
      onBegin()
      return run(tx)
    }
    return freshness === 'linearizable'
      ? readLinearizably(database, options, work)
      : database.transaction(options, work)
  }
  if (replicas === undefined) return runOnPrimary()
  const { positions: session, deadline, trace } = incoming
  const [operation, traceId] = [operationNameOf(incoming), trace.traceId]
  return replicas.read({ operation, freshness, session, deadline, traceId, run, runOnPrimary })
}
