/**
 * Sends the rows of one fetch. Messages that have never failed are sent in batches, and the rest
 * individually. Each key is sent in order, up to its first failure.
 *
 * This module returns the results and writes nothing to the database, so no transaction is open
 * during network calls.
 *
 * A batch is acknowledged as a whole or not at all. A failed batch is immediately resent one
 * message at a time, which identifies the failing message. From then on, that message's key is sent
 * individually. The inbox deduplicates any messages of the batch that had already taken effect.
 *
 * Invariants:
 *   D1. A message is sent only after the previous message with its key, or behind it in the same
 *       batch.
 *   D2. The keys are divided into lanes, at most one for each instance of the consumer. A lane has
 *       one batch or `keysPerLane` single messages in flight.
 *   D3. No new request starts once `shouldContinue` returns false. In-flight requests are awaited.
 */
import { BATCH_BYTES_MAX } from './batch-sizer.ts'
import type { OutboxRow } from '../../execution/outbox/index.ts'
import { isUnreachable } from './retry-policy.ts'

/** A message that was not acknowledged, and the reason. */
export interface Undelivered {
  readonly message: OutboxRow
  readonly failure: unknown
}

/**
 * The result of sending a batch. A message that was neither sent nor deferred is in none of the
 * lists.
 */
export interface SendResult {
  readonly delivered: readonly OutboxRow[]
  readonly undelivered: readonly Undelivered[]
  /** The messages that were not sent because their flow is deferred. */
  readonly deferred: readonly Undelivered[]
}

/** A `SendResult` that is still being built. */
interface MutableSendResult {
  readonly delivered: OutboxRow[]
  readonly undelivered: Undelivered[]
  readonly deferred: Undelivered[]
}

/** The functions that send messages and control sending. */
export interface Senders {
  readonly sendOne: (message: OutboxRow) => Promise<void>
  /** Sends several messages in one request. It is absent if the edge does not support batches. */
  readonly sendMany?: (messages: readonly OutboxRow[]) => Promise<void>
  /** Returns the maximum number of messages for `sendMany`. */
  readonly batchSizeMax: () => number
  /** True if the messages of a batch must all have different keys. */
  readonly needsDistinctKeys?: boolean
  readonly lanes: number
  readonly keysPerLane: number
  readonly shouldContinue: () => boolean
  /** Returns the reason why the message must not be sent now, or `undefined`. */
  readonly findDeferralReason: (message: OutboxRow) => unknown
}

/** Sends every message that is currently allowed to be sent. It never rejects. */
export async function sendBatch(
  batch: readonly OutboxRow[],
  senders: Senders,
): Promise<SendResult> {
  const { sendMany } = senders
  const result: MutableSendResult = { delivered: [], undelivered: [], deferred: [] }
  if (sendMany === undefined) {
    await sendIndividually(batch, senders.lanes * senders.keysPerLane, senders, result)
    return result
  }
  const sendLane = async (lane: readonly OutboxRow[]): Promise<void> => {
    const { batchable, individual } = splitByBatchability(lane, senders)
    const failed = await sendInBatches(batchable, { ...senders, sendMany }, result)
    await sendIndividually([...failed, ...individual], senders.keysPerLane, senders, result)
  }
  await Promise.all(divideIntoLanes(batch, senders.lanes).map(sendLane))
  return result
}

/** Assigns the keys to the lanes in turn. The messages of a lane keep their order. */
function divideIntoLanes(
  batch: readonly OutboxRow[],
  lanes: number,
): readonly (readonly OutboxRow[])[] {
  if (lanes <= 1) return [batch]
  const laneByKey = new Map<string, number>()
  const laneOf = (message: OutboxRow): number => {
    const key = groupKeyOf(message)
    const lane = laneByKey.get(key) ?? laneByKey.size % lanes
    laneByKey.set(key, lane)
    return lane
  }
  return [...Map.groupBy(batch, laneOf).values()]
}

/** Separates the keys that have a failed or deferred message, which are sent individually. */
function splitByBatchability(
  batch: readonly OutboxRow[],
  { findDeferralReason }: Senders,
): { readonly batchable: OutboxRow[]; readonly individual: OutboxRow[] } {
  const individualKeys = new Set(
    batch
      .filter((each) => each.attempts > 0 || findDeferralReason(each) !== undefined)
      .map(groupKeyOf),
  )
  return {
    batchable: batch.filter((each) => !individualKeys.has(groupKeyOf(each))),
    individual: batch.filter((each) => individualKeys.has(groupKeyOf(each))),
  }
}

/** Sends batches sequentially, and returns the messages that must be resent individually. */
async function sendInBatches(
  messages: readonly OutboxRow[],
  {
    sendMany,
    batchSizeMax,
    needsDistinctKeys,
    shouldContinue,
    findDeferralReason,
  }: Senders & Required<Pick<Senders, 'sendMany'>>,
  { delivered, undelivered }: MutableSendResult,
): Promise<readonly OutboxRow[]> {
  for (let from = 0; from < messages.length && shouldContinue();) {
    const fitting = takeBatch(messages, from, batchSizeMax())
    const batch = needsDistinctKeys === true ? takeDistinctKeys(fitting) : fitting
    // An earlier batch has shown that a flow is slow.
    if (batch.some((each) => findDeferralReason(each) !== undefined)) return messages.slice(from)
    try {
      await sendMany(batch)
    } catch (failure) {
      const [message] = batch
      const isCauseKnown = batch.length === 1 || isUnreachable(failure)
      if (message !== undefined && isCauseKnown) undelivered.push({ message, failure })
      // Resending the batch individually attributes the failure to a message. Later batches wait
      // for the next fetch.
      return isCauseKnown ? [] : batch
    }
    delivered.push(...batch)
    from += batch.length
  }
  return []
}

/** Returns the next messages that fit in one batch, and always at least one. */
function takeBatch(
  messages: readonly OutboxRow[],
  from: number,
  batchSizeMax: number,
): readonly OutboxRow[] {
  let to = from + 1
  let bytes = messages[from]?.bytes ?? 0
  while (to < messages.length && to - from < batchSizeMax) {
    bytes += messages[to]?.bytes ?? 0
    if (bytes > BATCH_BYTES_MAX) break
    to += 1
  }
  return messages.slice(from, to)
}

/** Returns the messages before the first one that repeats a key. */
function takeDistinctKeys(messages: readonly OutboxRow[]): readonly OutboxRow[] {
  const keys = new Set<string>()
  const end = messages.findIndex((each, index) => keys.add(groupKeyOf(each)).size <= index)
  return end < 0 ? messages : messages.slice(0, end)
}

async function sendIndividually(
  messages: readonly OutboxRow[],
  keysMax: number,
  { sendOne, shouldContinue, findDeferralReason }: Senders,
  { delivered, undelivered, deferred }: MutableSendResult,
): Promise<void> {
  const groups = groupByKey(messages)
  const sendGroup = async (group: readonly OutboxRow[]): Promise<void> => {
    for (const message of group) {
      if (!shouldContinue()) return
      const reason = findDeferralReason(message)
      if (reason !== undefined) {
        deferred.push({ message, failure: reason })
        return
      }
      try {
        await sendOne(message)
      } catch (failure) {
        undelivered.push({ message, failure })
        return
      }
      delivered.push(message)
    }
  }
  const worker = async (): Promise<void> => {
    for (let group = groups.shift(); group !== undefined; group = groups.shift())
      await sendGroup(group)
  }
  await Promise.all(Array.from({ length: Math.min(keysMax, groups.length) }, worker))
}

/**
 * Groups the messages by key, in order. A message without a key forms its own group. Groups with
 * the fewest attempts go first, because an untried message is the most likely to succeed.
 */
function groupByKey(messages: readonly OutboxRow[]): OutboxRow[][] {
  const groups = new Map<string, OutboxRow[]>()
  for (const message of messages) {
    const name = groupKeyOf(message)
    const group = groups.get(name)
    if (group === undefined) groups.set(name, [message])
    else group.push(message)
  }
  return [...groups.values()].toSorted((left, right) => attemptsOf(left) - attemptsOf(right))
}

function attemptsOf([first]: readonly OutboxRow[]): number {
  return first?.attempts ?? 0
}

function groupKeyOf({ key, id }: OutboxRow): string {
  return key === '' ? `id ${id}` : `key ${key}`
}
