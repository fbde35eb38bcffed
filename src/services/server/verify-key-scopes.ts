/**
 * Refuses a release that changes the scope of idempotency keys that the inbox retains, or that an
 * instance of the previous release may still store. It would execute their retries again, and its
 * compensations would not find their calls.
 *
 * Rejected: checking the recorded scope with each key, which every command would pay for.
 * Rejected: also looking a key up in its earlier scope. During a rolling deploy the old instances
 * would still miss the new rows, and a scope cannot be computed once the principal is not sent.
 */
import type { Operation } from '../../calls/model/contract.ts'
import type { Database } from '../../core/db/database.ts'
import { HoldfastError, isHoldfastError } from '../../core/base/errors/error.ts'
import { keyScopeOf } from '../model/key-scope.ts'
import type { Service } from '../model/service.ts'
import { inboxKind, KEY_ORIGINS } from '../../core/transaction/inbox-id.ts'

interface ScopeChange {
  readonly command: string
  readonly previous: string
  readonly current: string
}

// The select reads the table as it was before the insert.
const RECORD_SQL = `
  with declared as (select * from unnest($1::text[], $2::text[]) as each(command, scope)),
  added as (insert into hf.idempotency_scope (command, scope)
            select command, scope from declared order by command on conflict do nothing)
  select command, stored.scope as previous, declared.scope as current
  from declared join hf.idempotency_scope as stored using (command)
  where stored.scope <> declared.scope order by command`

const FIND_KEY_SQL = 'select 1 from hf.inbox where kind = any($1::int[]) limit 1'

/** Records the scope of each command's keys. @throws HF_CONFIG_INVALID if one must not change. */
export async function verifyKeyScopes(
  { name, contract }: Service,
  database: Database,
): Promise<void> {
  const declared = Object.values(contract['~contract'].operations).flatMap((operation) => {
    const scope = operation.kind === 'command' ? keyScopeOf(operation) : undefined
    return scope === undefined ? [] : [{ command: `${name}.${operation.name}`, scope }]
  })
  if (declared.length === 0) return
  const { rows: changes } = await database.query<ScopeChange>(RECORD_SQL, [
    declared.map(({ command }) => command),
    declared.map(({ scope }) => scope),
  ])
  const unsafe: ScopeChange[] = []
  for (const change of changes) {
    const operation = contract['~contract'].operations[change.command.slice(name.length + 1)]
    // No other instance can open an embedded database.
    const mayRace = !database.exclusive && expectsAffectedKeys(operation, change)
    if (mayRace || (await hasAffectedKeys(database, change))) unsafe.push(change)
  }
  if (unsafe.length > 0) throw refusal(unsafe)
  for (const { command, current } of changes) {
    const update = 'update hf.idempotency_scope set scope = $2 where command = $1'
    await database.query(update, [command, current])
  }
}

/** Generated keys and the event IDs of webhooks have the same scope with and without a principal. */
function affectsOnlyChosenKeys({ previous, current }: ScopeChange): boolean {
  return previous.startsWith('caller') && current.startsWith('caller')
}

/** Returns false for a command whose keys Holdfast generates, unless a caller passes its own. */
function expectsAffectedKeys(operation: Operation | undefined, change: ScopeChange): boolean {
  const http = operation?.kind === 'command' ? operation.http : undefined
  return !affectsOnlyChosenKeys(change) || (http !== undefined && http.webhook === undefined)
}

async function hasAffectedKeys(database: Database, change: ScopeChange): Promise<boolean> {
  const origins = [undefined, ...(affectsOnlyChosenKeys(change) ? [] : KEY_ORIGINS)]
  const kinds = origins.map((origin) => inboxKind(`call:${change.command}`, origin))
  try {
    return (await database.query(FIND_KEY_SQL, [kinds])).rowCount > 0
  } catch (error) {
    // No index has the kind, so a large inbox cannot be shown to be free of such keys.
    if (isHoldfastError(error, 'HF_DB_TIMEOUT')) return true
    throw error
  }
}

function refusal(changes: readonly ScopeChange[]): HoldfastError {
  const list = changes.map((each) => `${each.command} from '${each.previous}' to '${each.current}'`)
  const names = changes.map(({ command }) => `'${command}'`).join(', ')
  return new HoldfastError('HF_CONFIG_INVALID', {
    detail:
      'this release changes the scope of idempotency keys, ' +
      `so a retry could take effect twice: ${list.join(', ')}`,
    fix:
      'Keep the scope, or declare the new one on a new command. If the previous release has stopped, ' +
      'and no earlier call can still be retried or compensated, accept the change with ' +
      `\`delete from hf.idempotency_scope where command in (${names})\`. ` +
      'See "Changing the scope" in docs/services/reference/security.md.',
  })
}
