/**
 * What the steps of a move share, and the interface of the two copy methods.
 */
import type { Transaction } from '../../../core/db/database.ts'
import type { Service } from '../../../services/model/service.ts'
import type { Sharding } from '../declarations/sharding-options.ts'
import type { BucketTable } from '../routing/bucket-tables.ts'
import type { Deadline } from '../../../core/base/time/deadline.ts'
import type { World } from '../../../core/base/world/world.ts'
import type { MoveProgress, MoveScope, StoredMove } from './move-store.ts'
import type { Parties } from './ownership-transfer.ts'

/** A move, as one mover runs it. */
export interface MoveRun extends Parties {
  readonly service: Service
  readonly sharding: Sharding
  readonly world: World
  readonly move: StoredMove
  readonly scope: MoveScope
  readonly tables: readonly BucketTable[]
  /** The source's `replicationUrl`. */
  readonly replicationUrl: string | undefined
  /** Records progress in memory. It is saved with the next heartbeat. */
  report(progress: MoveProgress): void
  /** @throws MoverStopped, or MoveAborted if the move is to be reverted and still can be. */
  throwIfStopped(): void
}

/** A way to bring the rows of buckets to the target. Every method can be repeated. */
export interface Copier {
  /** Copies the existing rows while the buckets are in use. */
  copy(): Promise<void>
  /** Returns when the target is close behind the source. */
  catchUp(): Promise<void>
  /** Compares the copy with the original while the buckets are in use. */
  verify(): Promise<void>
  /** Undoes what `transfer` did to the target in a cut-over that did not finish. */
  reset(): Promise<void>
  /** Runs in the transaction that seals the buckets, and again after their rows last changed. */
  onSeal(tx: Transaction): Promise<void>
  /**
   * Completes the copy of the sealed buckets. It calls `confirm` in a transaction of the target that
   * sees all their rows.
   */
  transfer(deadline: Deadline, confirm: (tx: Transaction) => Promise<void>): Promise<void>
  /** Removes everything that the method has created on the servers, other than the rows. */
  tearDown(): Promise<void>
}
