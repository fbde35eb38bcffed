/**
 * Keeps a captured webhook of GitHub from taking effect again under another delivery ID.
 *
 * GitHub signs only the body. The first delivery of a body therefore records its key, and every later
 * delivery of that body runs with the recorded key. The record is an inbox row, so it moves and expires
 * like the stored response.
 *
 * Rejected: the digest of the body as the key. Deliveries that are stored under their IDs would run
 * again, and so would the calls whose keys were derived from those IDs.
 */
import { hash } from 'node:crypto'
import { assert } from '../../../core/base/errors/assert.ts'
import { executeTransaction } from '../../../core/transaction/idempotent-transaction.ts'
import { idAndKind } from '../../../core/transaction/inbox.ts'
import type { ServiceContext } from '../../context/service-context.ts'
import { inboxScopeOf, keyOriginOf } from '../idempotency-scope.ts'
import type { CallableOperation } from '../router.ts'
import { operationOf, type RequestContext } from '../types.ts'

/** $3 is the key of this delivery. The update changes nothing, but makes the statement return an earlier row. */
const RECORD_SQL = `
  insert into hf.inbox as earlier (id, kind, response)
  values ($1::uuid, $2, $3)
  on conflict (id) do update
  set response = earlier.response
  returning response as key`

/** Returns the digest of a verified body, but only if the command's key comes from an unsigned header. */
export function digestIfKeyIsUnsigned(
  operation: CallableOperation,
  body: Uint8Array,
): string | undefined {
  if (operation.kind !== 'command' || operation.http?.webhook?.scheme !== 'github') return undefined
  const headers = Object.values(operation.http.headers ?? {})
  const readsDeliveryId = headers.some((name) => name?.toLowerCase() === 'x-github-delivery')
  if (operation.idempotencyKey !== 'from-caller' && !readsDeliveryId) return undefined
  return hash('sha256', body)
}

/** Returns the key of the first delivery whose body had this digest. @throws HF_DB_* */
export async function findFirstKey(
  serviceContext: ServiceContext,
  incoming: RequestContext,
  digest: string,
): Promise<string> {
  const command = operationOf(incoming)
  assert(command.kind === 'command', 'a webhook is a command')
  const scope = `${inboxScopeOf(command, incoming)}:#body`
  const row = idAndKind({ scope, id: digest, origin: keyOriginOf(command, incoming) })
  const { rows } = await executeTransaction(serviceContext, incoming.deadline.remainingMs(), (tx) =>
    tx.query<{ key: string }>(RECORD_SQL, [...row, incoming.key]),
  )
  assert(rows[0] !== undefined, 'an upsert without a condition returns its row')
  return rows[0].key
}
