/**
 * Takes the messages of a broker's queues one at a time, and acknowledges each once its events have been
 * committed or are waiting. No error ends a loop, and one queue cannot block another.
 */
import { sleep } from '../../core/base/world/wait.ts'
import type { ServiceContext } from '../../services/context/service-context.ts'
import type { Partition } from '../../core/events/outbox/partition.ts'
import { reportError } from '../../core/telemetry/report-error.ts'
import { backoffMs, delayMs } from '../../core/events/delivery/failures.ts'
import type { Deliver, PulledQueues, ReceivedMessage } from './queues.ts'

/** The longest wait for the next message. A lost pull request goes unnoticed for this long. */
const TAKE_WAIT_MS = 5_000

/** The interval between keep-alive signals while a message is being processed. */
const KEEP_ALIVE_INTERVAL_MS = 5_000

/** Consumes one queue until `signal` aborts, and the message in progress has finished. */
export async function consumeQueue(
  context: ServiceContext,
  queues: PulledQueues,
  queue: Partition,
  deliver: Deliver,
  signal: AbortSignal,
): Promise<void> {
  const { timers, random } = context.world
  const process = async (received: ReceivedMessage): Promise<void> => {
    const keepAlive = (): void => {
      received.keepAlive()
      cancel = timers.after(KEEP_ALIVE_INTERVAL_MS, keepAlive)
    }
    let cancel = timers.after(KEEP_ALIVE_INTERVAL_MS, keepAlive)
    try {
      const mayHaveCrashed = received.redeliveries > 0
      await deliver(queue.edge, { messages: [received], mayHaveCrashed, isOneAtATime: true })
      await received.ack()
    } catch (error) {
      received.nack(delayMs(error, received.redeliveries, random))
      throw error
    } finally {
      cancel()
    }
  }
  for (let failures = 0; !signal.aborted;) {
    try {
      const received = await queues.take(queue, TAKE_WAIT_MS, signal)
      if (received !== undefined) await process(received)
      failures = 0
    } catch (error) {
      reportError(context, 'broker consumer', error)
      await sleep(timers, backoffMs(failures, random), signal).catch(() => {})
      failures += 1
    }
  }
}
