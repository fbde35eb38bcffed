/**
 * Is the consumer of a partition well? Some servers pass over messages after a change of leader: they keep
 * them, and never hand them out, or much later.
 *
 * Intuition: a parcel that is in our hands is still in the stream, so the first one that the stream keeps of its
 * partition, after those that were done, must be that very parcel. It is one question for each parcel, which holds
 * as many events as the relay sent as one.
 *
 * Invariants:
 *   W1. A parcel is worked on only when no earlier one of its partition is left in the stream.
 *   W2. A consumer that is not well is made anew, and begins with what is left. What was done comes no more,
 *       and what was handed out and not done comes again.
 *   W3. A replica that lost what the others keep leads no consumer for long: of what is left it sees nothing.
 *
 * Source: nats-server, pull request 6469. What brought it about most often were replicas that had gone apart (S5 in
 * `queues.ts`): of twelve kills of a leader on 2.9.10, one or two; since then none of forty-eight,
 * and on another day again some, whose cause we do not know.
 * Rejected: the sender writes down which parcel it had put before, and only a gap is a question: parcels of
 * different keys are put at once, and one of them could hide that another is missing.
 */
import type { ConsumerConfig, JetStreamManager, JsMsg } from '@nats-io/jetstream'
import { sleep, type Timers } from '../../world/index.ts'
import type { Place } from './stream-config.ts'
import { Standstill } from './stall-detector.ts'

/**
 * What another process has done may be left for a moment, and a leader that stood still answers from its past: so
 * many looks, the second after so many ms, each further one after twice as many; 2.6 s in all.
 */
const LOOKS = { max: 10, afterMs: 5 }

/** A consumer is made so many times at most: each time another server may lead it, by chance. */
const RENEWALS_MAX = 10

/** What is used of the manager to make one anew. */
interface Makes {
  readonly consumers: Pick<JetStreamManager['consumers'], 'add' | 'delete'>
  readonly streams: Pick<JetStreamManager['streams'], 'info'>
}

/** One partition, as this process knows it. */
export class Line {
  readonly place: Place
  readonly still: Standstill
  /** Up to this number nothing is left of the partition. */
  clearSeq = 0

  constructor(place: Place, nowMs: number) {
    this.place = place
    this.still = new Standstill(nowMs)
  }
}

/** What is wrong with a consumer that gave this message, in words; `undefined` if nothing is. */
export async function passedOver(
  manager: JetStreamManager,
  line: Line,
  { seq }: JsMsg,
  timers: Timers,
): Promise<string | undefined> {
  const { stream, subject, consumer } = line.place
  // A stream that was made anew counts from 1 again.
  const question = { next_by_subj: subject, seq: seq > line.clearSeq ? line.clearSeq + 1 : 1 }
  for (let look = 0; ; look += 1) {
    // oxlint-disable-next-line no-await-in-loop -- a few looks, one after the other.
    const first = await manager.streams.getMessage(stream, question)
    if (first !== null && first.seq >= seq) {
      line.clearSeq = seq - 1
      return undefined
    }
    if (look === LOOKS.max)
      return `${consumer} gave message ${seq} before ${first?.seq ?? 'its stream knew it'}`
    // oxlint-disable-next-line no-await-in-loop -- as above.
    await sleep(timers, LOOKS.afterMs * 2 ** look)
  }
}

/** What is wrong with a consumer that gives nothing, in words; `undefined` if nothing is. */
export async function standsStill(
  manager: () => Promise<JetStreamManager>,
  { place: { stream, subject, consumer }, still }: Line,
  nowMs: number,
): Promise<string | undefined> {
  if (!still.isDue(nowMs)) return undefined
  const asked = await manager()
  const waiting = await waitingAt(asked, { stream, subject })
  const {
    delivered,
    num_pending: ahead,
    num_ack_pending: open,
  } = await asked.consumers.info(stream, consumer)
  if (waiting > 0 && ahead + open === 0) return `${consumer} saw none of ${waiting} messages`
  if (!still.looked({ waiting, deliveries: delivered.consumer_seq }, nowMs)) return undefined
  return `${consumer} stood still before ${waiting} messages`
}

/** Makes a consumer that is not well anew, until one is that sees what is left (W2, W3). */
export async function madeAnew(
  manager: Makes,
  { stream, subject, consumer }: Place,
  config: Partial<ConsumerConfig>,
): Promise<void> {
  for (let tries = 0; tries < RENEWALS_MAX; tries += 1) {
    // oxlint-disable no-await-in-loop -- one after the other, until one is well.
    await manager.consumers.delete(stream, consumer)
    const { num_pending: ahead } = await manager.consumers.add(stream, config)
    if (ahead > 0 || (await waitingAt(manager, { stream, subject })) === 0) return
    // oxlint-enable no-await-in-loop
  }
}

/** How many messages of a partition the stream keeps. */
async function waitingAt(
  { streams }: Pick<Makes, 'streams'>,
  { stream, subject }: Pick<Place, 'stream' | 'subject'>,
): Promise<number> {
  const { state } = await streams.info(stream, { subjects_filter: subject })
  return state.subjects?.[subject] ?? 0
}
