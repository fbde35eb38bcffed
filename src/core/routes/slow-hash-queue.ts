/**
 * Limits the slow hashes that the requests of one service compute at a time.
 *
 * They run on Node's thread pool, which has four threads by default and an unbounded queue. Token
 * verification, DNS lookups and file access share it, so a flood of sign-ups would stop them all.
 */
import { HoldfastError } from '../base/errors/error.ts'
import type { Deadline } from '../base/time/deadline.ts'

const RUNNING_MAX = 2

/** About a second of work. */
const WAITING_MAX = 64

/** The hashes that are running, and those that wait in order of arrival. */
export class SlowHashQueue {
  readonly #waiting: (() => void)[] = []
  #running = 0

  /** @throws HF_OVERLOADED (effect none) if the queue is full, or the deadline passes in it. */
  async run<T>(deadline: Deadline, hash: () => Promise<T>): Promise<T> {
    if (this.#running < RUNNING_MAX) this.#running += 1
    else if (this.#waiting.length === WAITING_MAX) throw overloadedError()
    else await new Promise<void>((resolve) => this.#waiting.push(resolve))
    try {
      if (deadline.hasPassed()) throw overloadedError()
      return await hash()
    } finally {
      const next = this.#waiting.shift()
      if (next === undefined) this.#running -= 1
      else next()
    }
  }
}

function overloadedError(): HoldfastError {
  return new HoldfastError('HF_OVERLOADED', {
    detail: 'too many requests with a password or another secret are waiting to be hashed',
    retryHint: 'elsewhere',
  })
}
