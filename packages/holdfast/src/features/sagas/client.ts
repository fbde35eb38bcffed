/**
 * Starts, reads and cancels sagas in a transaction that the caller has opened.
 *
 * Invariants:
 *   C1. A saga exists if and only if the transaction that started it commits.
 *   C2. An event for a saga that has not started creates the saga's row as `unmatched`. The event
 *       and the start therefore lock the same row, and neither can miss the other.
 *   C3. The `id` of a row includes the tenant (`qualifyId`), so no tenant reaches another's saga.
 */
import { fingerprint as fastFingerprint, slowFingerprint } from '../../execution/index.ts'
import { qualifyId, unqualifyId } from '../../execution/auth/index.ts'
import { type Executor, IN_CURRENT_BUCKET, inFrameworkSchema } from '../../db/index.ts'
import { HoldfastError, isHoldfastError } from '../../base/errors/index.ts'
import {
  type AnyPrincipal,
  assertKnownOptions,
  type CancelSagaResult,
  type ListOptions,
  type Principal,
  type Saga,
  type SagaSnapshot,
  type SagaStatus,
  type StartedSaga,
} from '../../model/index.ts'
import { holdsSecret, unstorable } from '../../model/serialization/index.ts'
import { currentContext, currentPrincipal, formatTraceparent } from '../../telemetry/index.ts'
import { hasStarted, type Progress } from './progress.ts'
import { definitionOf } from './releases.ts'
import { purgeIfExpired } from './retention.ts'
import { IS_EXPIRED_SQL, type StoredContext, WAKE_SQL } from './store.ts'
import { LIST_ORDER_SQL } from './tables.ts'
import {
  checkIdentifier,
  checkPage,
  checkPrincipal,
  decodeState,
  encodeState,
  invalidValue,
  toStoredJson,
  toStoredText,
} from './values.ts'

/**
 * Starts a saga in the transaction of `executor`, for code that does not run in a Holdfast handler.
 * The service's host must use the same database. It picks the saga up within a second of the commit,
 * or within 4 seconds if it is idle.
 *
 * @param options - `principal` is the user for whom the steps run. It is parsed with the contract's
 *   schema, and its tenant owns the saga. By default there is none.
 * @throws HF_SAGA_INVALID if the state, the ID or the principal is invalid.
 * @throws HF_SAGA_CONFLICT if the ID was already started with a different state or by another user.
 */
export async function startSaga<Input>(
  executor: Executor,
  saga: Saga<Input>,
  state: NoInfer<Input>,
  options: { readonly principal?: AnyPrincipal | undefined } = {},
): Promise<StartedSaga> {
  assertKnownOptions('startSaga', options, ['principal'])
  if (saga.shardBy === undefined) return insertSaga(executor, saga, state, options)
  throw invalidValue(
    `'${saga.name}' belongs to a sharded service, so only its handlers can start it`,
  )
}

/** Implements `startSaga`. `check` can reject the parsed state. */
export async function insertSaga<Input>(
  executor: Executor,
  saga: Saga<Input>,
  state: NoInfer<Input>,
  options: {
    readonly principal?: AnyPrincipal | undefined
    readonly origin?: Pick<StoredContext, 'parent' | 'parentKey'> | undefined
    readonly check?: (state: unknown) => void
  },
): Promise<StartedSaga> {
  const principal =
    options.principal === undefined
      ? currentPrincipal()
      : await checkPrincipal(saga, options.principal)
  const { json, value } = await encodeState(saga, state)
  options.check?.(value)
  // Both functions were declared for this saga's state.
  const id = checkIdentifier(saga.id(value as never), `the ID of '${saga.name}'`)
  const { key: keyOf } = saga.concurrency
  const key = keyOf && checkIdentifier(keyOf(value as never), `the key of '${saga.name}'`)
  // Defaults can differ between two starts, so the fingerprint covers only what the caller passed.
  const passed = await toStoredJson(saga.state, state, 'the state')
  const hashInput = holdsSecret(saga.state, passed, value) ? slowFingerprint : fastFingerprint
  const fingerprint = await hashInput(passed, passed, `${saga.name}\0${id}\0`)
  const { version, timeoutMs } = saga
  const progress: Progress = { state: json, version, timeoutMs, steps: [] }
  const { hash } = definitionOf(saga)
  const values = [
    key ?? principal?.tenant ?? '',
    hash,
    fingerprint,
    JSON.stringify({ ...captureContext(principal), ...options.origin }),
    JSON.stringify(progress),
  ]
  const storedId = qualifyId(principal?.tenant, id)
  const framework = inFrameworkSchema(executor, saga.service)
  const insert = async (): Promise<boolean> =>
    (await framework.query(START_SQL, [saga.name, storedId, ...values])).rowCount === 1
  if (await insert()) return { id, isNew: true }
  if ((await purgeIfExpired(framework, saga.name, storedId)) && (await insert()))
    return { id, isNew: true }
  const same = await framework.query(
    `select 1 from hf.saga where name = $1 and id = $2 and fingerprint = $3
       and context->'principal'->>'id' is not distinct from $4`,
    [saga.name, storedId, fingerprint, principal?.id ?? null],
  )
  if (same.rowCount === 1) return { id, isNew: false }
  throw new HoldfastError('HF_SAGA_CONFLICT', {
    detail: `'${saga.name}' was already started for the ID '${toStoredText(id)}' with a different state or by another user`,
  })
}

function captureContext(principal: Principal | undefined): StoredContext {
  const trace = currentContext()?.trace
  return { traceparent: trace && formatTraceparent(trace), principal }
}

const START_SQL = `
  insert into hf.saga as saga (name, id, key, definition, fingerprint, context, progress, status, is_ready, wake_at)
  values ($1, $2, $3, $4, $5, $6::jsonb, $7::jsonb, 'running', true, clock_timestamp())
  on conflict (name, id) do update set
    key = excluded.key, definition = excluded.definition, fingerprint = excluded.fingerprint,
    context = excluded.context, progress = excluded.progress, status = 'running', is_ready = true,
    wake_at = excluded.wake_at, started_at = excluded.started_at, expires_at = null,
    bucket = excluded.bucket, xid = excluded.xid
  where saga.status = 'unmatched' and not ${IS_EXPIRED_SQL}`

const IS_VISIBLE = `status <> 'unmatched' and not ${IS_EXPIRED_SQL} and ${IN_CURRENT_BUCKET}`

/**
 * Reads a saga with `executor`, for code that does not run in a Holdfast handler. Returns
 * `undefined` if the saga has not started or is no longer retained.
 *
 * @param options - `tenant` is the tenant that owns the saga. By default there is none.
 */
export async function getSaga<State>(
  executor: Executor,
  saga: Saga<never, State>,
  id: string,
  options: { readonly tenant?: string | undefined } = {},
): Promise<SagaSnapshot<State> | undefined> {
  assertKnownOptions('getSaga', options, ['tenant'])
  return readSaga(executor, saga, id, options)
}

// The JSON is read as text, because an application's driver can have its own type parsers.
const SELECT_SNAPSHOT = `select id, status, progress::text, stuck_reason as stuck from hf.saga`

interface SnapshotRow {
  readonly id: string
  readonly status: SagaStatus
  readonly progress: string
  readonly stuck: string | null
}

/** Implements `getSaga`. With `step`, it also says whether the saga has reached that step. */
export async function readSaga<State>(
  executor: Executor,
  saga: Saga<never, State>,
  id: string,
  { tenant, step }: { readonly tenant?: string | undefined; readonly step?: string | undefined },
): Promise<(SagaSnapshot<State> & { readonly hasReachedStep?: boolean }) | undefined> {
  const storedId = qualifyId(tenant ?? currentPrincipal()?.tenant, id)
  if (unstorable(storedId) !== undefined) return undefined
  const { rows } = await inFrameworkSchema(executor, saga.service).query<SnapshotRow>(
    `${SELECT_SNAPSHOT} where name = $1 and id = $2 and ${IS_VISIBLE}`,
    [saga.name, storedId],
  )
  return rows[0] && toSnapshot(saga, rows[0], step)
}

const STATUSES: readonly SagaStatus[] = [
  'running',
  'compensating',
  'completed',
  'compensated',
  'abandoned',
]

// An ID without a tenant begins with `@` only if it is escaped as `@/`.
const LIST_SQL = `${SELECT_SNAPSHOT}
  where ${LIST_ORDER_SQL} > $1 and ${LIST_ORDER_SQL} < $2 and ($3::boolean or id !~ '^@[^/]')
    and ($4::text is null or status = $4) and ${IS_VISIBLE}
  order by ${LIST_ORDER_SQL} limit $5`

/** Implements `sagas.list`. */
export async function listTenantSagas<State>(
  executor: Executor,
  saga: Saga<never, State>,
  options: ListOptions<SagaStatus>,
): Promise<SagaSnapshot<State>[]> {
  const { status, after, limit } = checkPage(options, STATUSES)
  const tenant = currentPrincipal()?.tenant
  const position = (id: string): string => `${saga.name}/${qualifyId(tenant, id)}`
  // The tenant's prefix ends with a slash, which precedes `0`.
  const params = [
    position(after ?? ''),
    `${position('').slice(0, -1)}0`,
    tenant !== undefined,
    status,
    limit,
  ]
  const { rows } = await executor.query<SnapshotRow>(LIST_SQL, params)
  return Promise.all(rows.map((row) => toSnapshot(saga, row)))
}

async function toSnapshot<State>(
  saga: Saga<never, State>,
  row: SnapshotRow,
  step?: string,
): Promise<SagaSnapshot<State>> {
  const progress: Progress = JSON.parse(row.progress)
  const known = {
    id: unqualifyId(row.id),
    ...(step === undefined ? {} : { hasReachedStep: hasStarted(progress, step) }),
    status: row.status,
    failure: progress.failure,
    stuckReason: row.stuck ?? undefined,
  }
  try {
    // The value was parsed by this saga's schema.
    return { ...known, state: (await decodeState(saga, progress)).value as State }
  } catch (error) {
    if (!isHoldfastError(error, 'HF_SAGA_INVALID')) throw error
    return Object.assign(new UnreadableState(error), known)
  }
}

/**
 * The base of a snapshot whose state another release wrote. It is a class so that the snapshot can
 * be logged, serialized and passed from a prepare phase without reading `state`.
 */
class UnreadableState {
  readonly #error: HoldfastError

  constructor(error: HoldfastError) {
    this.#error = error
  }

  get state(): never {
    throw this.#error
  }
}

/** Requests the compensation of a saga. `reason` becomes the message of its failure. */
export async function cancelSaga(
  executor: Executor,
  { name, id }: { readonly name: string; readonly id: string },
  reason: string,
): Promise<CancelSagaResult> {
  if (unstorable(id) !== undefined) return 'not-found'
  const { rows } = await executor.query<{
    status: SagaStatus
    pivot: Progress['pivot'] | null
    repeats: boolean
  }>(
    `select status, progress->>'pivot' as pivot, progress->'cycle' is not null as repeats from hf.saga
     where name = $1 and id = $2 and ${IS_VISIBLE} for no key update`,
    [name, id],
  )
  const [row] = rows
  if (row === undefined) return 'not-found'
  if (
    row.status === 'completed' ||
    row.status === 'abandoned' ||
    (row.pivot === 'passed' && !row.repeats)
  )
    return 'too-late'
  if (row.status !== 'running') return 'canceled'
  await executor.query(
    `update hf.saga as saga set cancel_reason = coalesce(cancel_reason, $3), ${WAKE_SQL}
     where name = $1 and id = $2`,
    [name, id, toStoredText(reason)],
  )
  return row.pivot === null ? 'canceled' : 'pending'
}
