/**
 * Stores the events that are delivered for a saga, in the transaction of the delivery.
 *
 * A wait consumes the oldest event that it selects. So once a saga holds as many events for some
 * waits as those waits can still run, no later event for them will ever be consumed. That is also
 * true of a saga that has not started.
 *
 * Invariants:
 *   S1. An event that no wait can consume never fails its delivery. It is kept or counted.
 *   S2. An event that a wait may consume is never dropped. It is kept, or its delivery fails.
 */
import { epochMs, inMs, type Executor, IN_CURRENT_BUCKET } from '../../db/index.ts'
import { assert, HoldfastError } from '../../base/errors/index.ts'
import { childrenOf, type Saga, type SagaStatus, type SagaStep } from '../../model/index.ts'
import { STEPS_SQL } from './archive.ts'
import type { StepRecord, StoredSignal } from './progress.ts'
import { definitionOf } from './releases.ts'
import { purgeIfExpired } from './retention.ts'
import { IS_EXPIRED_SQL, WAKE_SQL } from './store.ts'
import { invalidValue, toStoredText } from './values.ts'

/** Below these limits every event is kept, for operators and for waits that a release may add. */
const HAS_SPARE_ROOM = `jsonb_array_length(saga.signals) < 100 and octet_length(saga.signals::text) < ${1024 * 1024}`

const HAS_ROOM = `octet_length(saga.signals::text) < ${4 * 1024 * 1024}`

/** What happened to an event. */
export interface SignalResult {
  readonly status: SagaStatus | 'unmatched'
  readonly isKept: boolean
}

interface Backlog {
  readonly status: SignalResult['status']
  readonly definition: string
  readonly steps: readonly StepRecord[]
  /** The number of stored events of the same type that the same waits select and have not skipped. */
  readonly ahead: number
}

/**
 * Stores or counts an event for a saga.
 *
 * @throws HF_SAGA_SIGNALS_FULL if the saga may need the event and has no room for it.
 */
export async function signalSaga(
  executor: Executor,
  saga: Saga,
  id: string,
  signal: StoredSignal & { readonly waits: readonly string[] },
): Promise<SignalResult> {
  // This locks the row even if the condition does not hold.
  const keepIf = async (condition: string): Promise<SignalResult | undefined> => {
    const { rows } = await executor.query<SignalResult & { isHere: boolean }>(
      `insert into hf.saga as saga (name, id, status, signals, expires_at)
       values ($1, $2, 'unmatched',
         jsonb_set($3::jsonb, '{0,receivedAtMs}', to_jsonb(${epochMs('clock_timestamp()')})), ${inMs('$4')})
       on conflict (name, id) do update set signals = saga.signals || excluded.signals, ${WAKE_SQL},
         expires_at = case when saga.status = 'unmatched' then excluded.expires_at else saga.expires_at end
       where ${condition} returning status, true as "isKept", ${IN_CURRENT_BUCKET} as "isHere"`,
      [saga.name, id, JSON.stringify([signal]), saga.retentionMs],
    )
    const [row] = rows
    if (row?.isHere !== false) return row && { status: row.status, isKept: true }
    throw invalidValue(
      `the shard key of ${signal.event} differs from that of the saga '${saga.name}' that it is for`,
    )
  }
  let kept = await keepIf(`${HAS_SPARE_ROOM} and not ${IS_EXPIRED_SQL}`)
  if (kept === undefined && (await purgeIfExpired(executor, saga.name, id)))
    kept = await keepIf(HAS_SPARE_ROOM)
  if (kept !== undefined) return kept
  const backlog = await readBacklog(executor, saga, id, signal)
  if (!mayBeConsumed(saga, backlog, signal.waits)) {
    await executor.query(
      `update hf.saga set dropped_signals = dropped_signals + 1,
         expires_at = case when status = 'unmatched' then ${inMs('$3')} else expires_at end
       where name = $1 and id = $2`,
      [saga.name, id, saga.retentionMs],
    )
    return { status: backlog.status, isKept: false }
  }
  const needed = await keepIf(HAS_ROOM)
  if (needed !== undefined) return needed
  throw new HoldfastError('HF_SAGA_SIGNALS_FULL', {
    detail: `'${saga.name}' with the ID '${toStoredText(id)}' may need this event, but already holds 4 MiB of events that no step has consumed`,
  })
}

async function readBacklog(
  executor: Executor,
  { name }: Saga,
  id: string,
  { event, waits }: StoredSignal,
): Promise<Backlog> {
  const { rows } = await executor.query<Backlog>(
    `select status, definition, ${STEPS_SQL} as steps,
       (select count(*)::int from jsonb_array_elements(signals) as signal
        where signal->>'event' = $3 and signal->'waits' = $4::jsonb and signal->'isSkipped' is null) as ahead
     from hf.saga where name = $1 and id = $2`,
    [name, id, event, JSON.stringify(waits)],
  )
  assert(rows[0] !== undefined, 'this transaction has locked the row')
  return rows[0]
}

function mayBeConsumed(saga: Saga, backlog: Backlog, waits: readonly string[]): boolean {
  const { status, definition, steps: records, ahead } = backlog
  if (status !== 'running' && status !== 'unmatched') return false
  if (saga.repeatWhile !== undefined) return true
  // Another release runs the saga, and may have more waits.
  if (status === 'running' && definition !== definitionOf(saga).hash) return true
  const ended = records.filter((record) => record.status !== 'running')
  const countRuns = (step: SagaStep, iterations: number): number => {
    if (ended.some(({ path }) => path === step.name)) return 0
    if (waits.includes(step.name))
      return iterations - ended.filter(({ name }) => name === step.name).length
    const inner = iterations * ('max' in step ? step.max : 1)
    return childrenOf(step).reduce((sum, child) => sum + countRuns(child, inner), 0)
  }
  return ahead < saga.steps.reduce((sum, step) => sum + countRuns(step, 1), 0)
}
