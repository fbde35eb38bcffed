/**
 * Passes records from the readers of any number of partitions to the consumer loop, which has a
 * fixed number of queues per edge. A reader waits for its records, so a queue holds at most one
 * entry per reader, and the readers take turns.
 */
import { Wakeup } from '../../base/async/index.ts'
import type { Timers } from '../../base/world/index.ts'
import type { ReceivedMessage } from '../../events/index.ts'
import type { Partition } from '../../execution/outbox/index.ts'
import type { QueuedRecord } from './records.ts'

interface Queue {
  readonly waiting: Set<ReceivedMessage>
  readonly wakeup: Wakeup
}

/** The queues of one service. */
export class Handoff {
  readonly #timers: Timers
  readonly #queues = new Map<string, Queue>()

  constructor(timers: Timers) {
    this.#timers = timers
  }

  /**
   * Resolves with `undefined` when all records are committed or parked, and otherwise with the delay
   * before a retry, in ms. The signal withdraws the records that have not been taken.
   */
  async deliver(
    edge: string,
    records: readonly QueuedRecord[],
    redeliveries: number,
    signal: AbortSignal,
  ): Promise<number | undefined> {
    if (signal.aborted) return 0
    const offers = [...Map.groupBy(records, (each) => each.partition)].map(
      async ([partition, [first, ...following]]) => {
        if (first === undefined) return undefined
        const { waiting, wakeup } = this.#getQueue({ edge, partition })
        const { promise, resolve } = Promise.withResolvers<number | undefined>()
        const message = {
          ...first,
          following,
          redeliveries,
          keepAlive: () => {},
          ack: async () => resolve(undefined),
          nack: resolve,
        }
        const withdraw = (): void => {
          if (waiting.delete(message)) resolve(0)
        }
        waiting.add(message)
        wakeup.signal()
        signal.addEventListener('abort', withdraw)
        return promise.finally(() => signal.removeEventListener('abort', withdraw))
      },
    )
    const delays = (await Promise.all(offers)).filter((each) => each !== undefined)
    return delays.length === 0 ? undefined : Math.max(...delays)
  }

  /** See `Queues.take`. */
  async take(
    queue: Partition,
    waitMs: number,
    signal: AbortSignal,
  ): Promise<ReceivedMessage | undefined> {
    const { waiting, wakeup } = this.#getQueue(queue)
    if (waiting.size === 0) {
      const wake = (): void => wakeup.signal()
      signal.addEventListener('abort', wake)
      await wakeup.wait(this.#timers, waitMs)
      signal.removeEventListener('abort', wake)
    }
    const [first] = waiting
    if (first === undefined || signal.aborted) return undefined
    waiting.delete(first)
    return first
  }

  #getQueue({ edge, partition }: Partition): Queue {
    const name = `${edge}:${partition}`
    const queue = this.#queues.get(name) ?? { waiting: new Set(), wakeup: new Wakeup() }
    this.#queues.set(name, queue)
    return queue
  }
}
