/**
 * The transactions that pass the ownership of buckets from one shard to another.
 *
 * The source decides the outcome: either it hands the sealed buckets over, or it reopens them. So a
 * target that fails during the pause cannot prolong it, and any process can end the cut-over of a
 * mover that has died.
 *
 * Invariants:
 *   opening-follows-hand-over: The target opens the buckets only after the source has committed `handed-over`, which it
 *     does only while they are sealed. So at most one shard owns a bucket.
 *   hand-over-follows-confirmation: The source hands over only after the target has committed `confirmed`: it has every
 *     row.
 *   directory-is-updated-last: The directory names the target only after it has opened the buckets.
 *   taking-back-needs-target-refusal: The source takes the buckets back after `handed-over` only if the target has
 *     committed that it will never open them.
 *
 * Based on Vitess's SwitchTraffic and Citus's shard transfer (ADR 0061).
 */
import type { Database, Transaction } from '../../../core/db/database.ts'
import { assert } from '../../../core/base/errors/assert.ts'
import { addBindings, deleteHeldBindings, readHeldBindings } from '../routing/key-bindings.ts'
import {
  type BucketState,
  publishRoutes,
  readOwnership,
  writeOwnership,
} from '../routing/ownership.ts'
import { onShard } from './errors.ts'
import type { MoveIdentity, Part, Participant, Phase } from './participant.ts'
import { holdEvents, releaseEvents } from './pending-events.ts'

/** The databases of a move. */
export interface Parties {
  readonly source: Participant
  readonly target: Participant
  readonly directory: Database
}

/** True if the source has given up the buckets, so that the move can only continue. */
export function isHandedOver(phase: Phase): boolean {
  return phase === 'handed-over' || phase === 'cleaning' || phase === 'completed'
}

/** Changes the state of a move's buckets and keeps their epochs, unless `epochs` replaces them. */
export async function setState(
  tx: Transaction,
  { buckets }: MoveIdentity,
  state: BucketState,
  epochs?: readonly number[],
): Promise<void> {
  const wanted = epochs ?? (await readEpochs(tx, buckets))
  await writeOwnership(
    tx,
    buckets.map((bucket, index) => ({ bucket, state, epoch: wanted[index] ?? 0 })),
  )
}

async function readEpochs(tx: Transaction, buckets: readonly number[]): Promise<number[]> {
  const epochs = new Map((await readOwnership(tx)).map(({ bucket, epoch }) => [bucket, epoch]))
  return buckets.map((bucket) => epochs.get(bucket) ?? 0)
}

/** Seals the buckets in a fenced transaction of the source, for at most about `forMs`. */
export async function seal(tx: Transaction, source: Participant, forMs: number): Promise<void> {
  const { move } = source
  const epochs = await readEpochs(tx, move.buckets)
  await setState(tx, move, 'sealed', epochs)
  for (const statement of holdEvents(move.buckets)) tx.beforeCommit(statement)
  tx.beforeCommit({
    text: `update hf.move_part set phase = 'sealed', epochs = $2,
      pause_ends_at = clock_timestamp() + $3::float8 * interval '1 millisecond' where move_id = $1`,
    params: [move.id, epochs.map((epoch) => epoch + 1), forMs],
  })
}

/** Makes a shard the owner in a fenced transaction. */
async function open(
  tx: Transaction,
  move: MoveIdentity,
  epochs?: readonly number[],
): Promise<void> {
  await setState(tx, move, 'owned', epochs)
  for (const statement of releaseEvents(move.buckets)) tx.beforeCommit(statement)
}

/** Makes the source the owner again. */
async function reopen(
  tx: Transaction,
  move: MoveIdentity,
  epochs?: readonly number[],
): Promise<void> {
  await open(tx, move, epochs)
  await addBindings(tx, await readHeldBindings(tx, move.buckets))
  await deleteHeldBindings(tx, move.buckets)
}

/** Reopens the buckets on the source if they are sealed, and returns its phase. */
export async function unseal(
  source: Participant,
  { ifOverdue = false }: { readonly ifOverdue?: boolean } = {},
): Promise<Phase> {
  return source.change(async (tx, { phase, isOverdue }) => {
    if (phase !== 'sealed' || (ifOverdue && !isOverdue)) return phase
    await reopen(tx, source.move)
    source.enter(tx, 'prepared')
    return 'prepared'
  })
}

/**
 * Commits the move, and returns the target's epochs (opening-follows-hand-over). The caller must ensure
 * `hand-over-follows-confirmation`.
 */
export async function handOver(source: Participant, timeoutMs: number): Promise<readonly number[]> {
  return source.changeIn(
    'sealed',
    async (tx, { epochs }) => {
      assert(epochs !== null, 'the seal records the epochs')
      const own = epochs.map((epoch) => epoch - 1)
      await setState(tx, source.move, 'moved', own)
      source.enter(tx, 'handed-over')
      return epochs
    },
    { timeoutMs },
  )
}

/** Opens buckets that were handed over. Returns false if a failover has cost the target its copy. */
export async function openTarget(
  { source, target }: Pick<Parties, 'source' | 'target'>,
  epochs: readonly number[],
): Promise<boolean> {
  const bindings = await onShard(
    source.name,
    readHeldBindings(source.database, source.move.buckets),
  )
  return target.change(async (tx, { phase }) => {
    if (phase === 'confirmed') {
      await open(tx, target.move, epochs)
      await addBindings(tx, bindings)
      target.enter(tx, 'completed')
    } else if (phase === 'new' || phase === 'prepared') {
      target.enter(tx, 'reverting')
    }
    return phase === 'confirmed' || phase === 'completed'
  })
}

/**
 * Finishes the cut-over of buckets that were handed over. It can be repeated. Returns false if they
 * went back to the source (taking-back-needs-target-refusal).
 */
export async function finishHandOver({ source, target, directory }: Parties): Promise<boolean> {
  const { move } = source
  const { phase, epochs } = await source.change((_, part) => part)
  if (phase !== 'handed-over' || epochs === null) return isHandedOver(phase)
  const isOpen = await openTarget({ source, target }, epochs)
  const owner = isOpen ? target.name : source.name
  // The target may have been published before it failed over, so the source needs a higher epoch.
  const final = isOpen ? epochs : epochs.map((epoch) => epoch + 1)
  await publish(directory, move, owner, final)
  await source.change(async (tx, part) => {
    if (part.phase !== 'handed-over') return
    await (isOpen ? deleteHeldBindings(tx, move.buckets) : reopen(tx, move, final))
    source.enter(tx, isOpen ? 'cleaning' : 'reverting')
  })
  return isOpen
}

/**
 * Restores `opening-follows-hand-over` if the target has opened the buckets, but a failover has cost the source its
 * hand-over. It does nothing if the target is unreachable, which must not delay a revert.
 *
 * @throws Error if the source may have accepted writes since. It then keeps its rows.
 */
export async function repeatLostHandOver({ source, target, directory }: Parties): Promise<void> {
  const { move } = source
  if (isHandedOver(await source.phase())) return
  const readOpened = (tx: Transaction, { phase }: Part): Promise<number[]> | undefined =>
    phase === 'completed' ? readEpochs(tx, move.buckets) : undefined
  const epochs = await target.change(readOpened).catch(() => undefined)
  if (epochs === undefined) return
  const isIntact = await source.change(async (tx, { phase }) => {
    if (isHandedOver(phase)) return true
    await setState(tx, move, 'moved')
    if (phase === 'sealed') source.enter(tx, 'handed-over')
    return phase === 'sealed'
  })
  await publish(directory, move, target.name, epochs)
  if (isIntact) return
  throw new Error(
    `shard '${source.name}' lost the cut-over in a failover, so its rows are kept. See "Failovers" in docs/services/shard-moves.md`,
  )
}

async function publish(
  directory: Database,
  { buckets }: MoveIdentity,
  shard: string,
  epochs: readonly number[],
): Promise<void> {
  const routes = buckets.map((bucket, index) => ({ bucket, shard, epoch: epochs[index] ?? 0 }))
  await publishRoutes(directory, routes)
}
