/**
 * Divides the jobs of a claim into batches. The claim has already decided how many there are, and whether to wait for
 * more (`queue/claim.sql`).
 *
 * Invariants:
 *   batch-has-one-principal: The jobs of a batch have the same name, tenant, principal, bucket and claim.
 *   unusual-jobs-run-alone: A job that needs anything but a call of its function is an ordinary `Attempt`. So is one
 *     that has failed by itself, or is suspected of crashing its process (`hf.job_batch_limit`).
 *   ordered-key-is-in-one-batch: The claimed jobs of an ordered key run in one batch. If one of them cannot, those
 *     after it return to the queue.
 */
import type { Slot, WorkAttempt } from '../queue/kind.ts'
import { keyExpiryMs } from '../queue/unanswered.ts'
import { type AttemptOptions, type ClaimedJob, readInput } from './attempt.ts'
import { Batch, returnUnstarted } from './batch.ts'
import { BatchMember } from './batch-member.ts'
import { findKeyChange } from './current-key.ts'
import { fence } from './lease.ts'
import { withShortLockWaits } from './lock-waits.ts'

/** Collects the jobs that the queue starts at the same moment. */
export class Batcher {
  readonly #groups = new Map<string, BatchMember[]>()
  #last: BatchMember[] | undefined

  add(options: AttemptOptions, slot: Slot): WorkAttempt {
    const member = new BatchMember(options, slot)
    if (this.#groups.size === 0) queueMicrotask(() => this.#runGroups())
    this.#findGroup(options.claimed).push(member)
    return member
  }

  /** Most jobs belong to the group of the one before, which is quicker to compare with. */
  #findGroup(claimed: ClaimedJob): BatchMember[] {
    const { name, bucket, tenant, owner, context } = claimed
    const last = this.#last?.[0]?.options.claimed
    const isSame =
      last?.name === name &&
      last.bucket === bucket &&
      last.tenant === tenant &&
      last.owner === owner &&
      last.context.principal === context.principal
    if (isSame && this.#last !== undefined) return this.#last
    const group = JSON.stringify([name, bucket, tenant, context.principal, owner])
    return (this.#last = this.#groups.getOrInsertComputed(group, () => []))
  }

  #runGroups(): void {
    for (const members of this.#groups.values())
      runGroup(members).catch((error: unknown) => {
        for (const member of members) member.abort(error)
      })
    this.#groups.clear()
    this.#last = undefined
  }
}

async function runGroup(members: readonly BatchMember[]): Promise<void> {
  const fits = members.length === 1 ? [false] : await Promise.all(members.map(prepare))
  const unusual = new Set(members.filter((_, index) => fits[index] !== true))
  const { batches, returned } = divide(members, unusual)
  await Promise.all([
    returnUnstarted(returned),
    ...batches.map(([first, ...others]) =>
      others.length === 0 ? first.runAlone() : new Batch([first, ...others]).run(),
    ),
  ])
}

/** Parses the input of a job, and returns true if it can share a batch (unusual-jobs-run-alone). */
async function prepare(member: BatchMember): Promise<boolean> {
  const { runtime, job, claimed } = member.options
  const { proposal, assumedRetentionMs = job.retentionMs } = claimed.context
  const { unansweredSinceMs } = claimed
  if (
    member.options.unreadable !== undefined ||
    claimed.batchLimit === 1 ||
    claimed.isUnwanted ||
    claimed.finalError !== null ||
    proposal !== undefined ||
    assumedRetentionMs !== job.retentionMs ||
    (unansweredSinceMs !== null &&
      claimed.nowMs >= keyExpiryMs(unansweredSinceMs, job.keyRetentionMs))
  )
    return false
  try {
    member.input = await readInput(member.options, (change) =>
      withShortLockWaits(runtime.database).queryAll([fence(member.lease, change)]),
    )
    return !member.isInterrupted && findKeyChange(job, claimed, member.input) === undefined
  } catch {
    // The attempt meets the same error, and stores it.
    return false
  }
}

/** The jobs of one call. */
type Members = [BatchMember, ...BatchMember[]]

/** Enforces ordered-key-is-in-one-batch. */
function divide(
  members: readonly BatchMember[],
  unusual: ReadonlySet<BatchMember>,
): { readonly batches: readonly Members[]; readonly returned: readonly BatchMember[] } {
  const batches: Members[] = []
  const returned: BatchMember[] = []
  /** For each size, the batch that is being filled. Jobs whose batches were halved do not mix with new ones. */
  const open = new Map<number, Members>()
  for (const sequence of Map.groupBy(members, (each) => each.orderedKey ?? each).values()) {
    const gap = sequence.findIndex((each) => unusual.has(each))
    if (gap >= 0) returned.push(...sequence.splice(Math.max(1, gap)))
    const [first, ...others] = sequence
    if (first === undefined) continue
    const { job, claimed } = first.options
    const size = gap === 0 ? 0 : Math.min(job.batch?.maxSize ?? 1, claimed.batchLimit ?? Infinity)
    const filling = open.get(size)
    if (filling !== undefined && filling.length + sequence.length <= size) filling.push(...sequence)
    else {
      const batch: Members = [first, ...others]
      batches.push(batch)
      open.set(size, batch)
    }
  }
  return { batches, returned }
}
