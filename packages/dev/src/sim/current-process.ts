/**
 * On whose behalf code runs: one incarnation of a simulated process, or a simulated database server.
 *
 * Intuition: all processes share one JavaScript heap, so `Date.now()` must know who asks. Node's
 * AsyncLocalStorage carries the answer through every await, and nothing else does.
 *
 * Invariants:
 *   A1. Simulated code runs inside `runAs`, from its first line to its last continuation.
 *   A2. Outside of `runAs` there is no actor, and the patched globals are the real ones.
 */
import { AsyncLocalStorage, AsyncResource } from 'node:async_hooks'
import type { Timers, World } from 'holdfast/internal'

/** Whoever acts in the simulation. */
export interface Actor {
  /** `orders#2`: the process and its incarnation. */
  readonly name: string
  /** After a crash nothing that the actor asks of the world is ever answered. */
  readonly isDead: boolean
  /** Until this moment its events are held back, as by a long garbage collection. */
  readonly pausedUntilUs: number
  /** Until this moment its processor is occupied, and whatever happens to it stands in line. */
  readonly busyUntilUs: number
  readonly world: World
  /** Behind the patched globals: what the program's own code waits for, told apart from the framework's. */
  readonly programTimers: Timers
  /** It threw, and nobody caught it. */
  failed(error: unknown): void
  /** It printed something. False if that is for people to see, as what the load prints. */
  said(words: string): boolean
  /** It did something real, such as `opened a real socket`; the stack says where. */
  escaped(what: string, stack: string | undefined): void
}

const storage = new AsyncLocalStorage<Actor>()

/** Who does something at once, while it is done. */
let present: Actor | undefined

/** Whoever runs now; `undefined` outside the simulated world. */
export function currentActor(): Actor | undefined {
  return present ?? storage.getStore()
}

/**
 * Runs `work` on behalf of `actor` where all of it is done when it returns, as a statement is: nothing that
 * comes later is the actor's. So no context has to be made, which costs more than some statements.
 */
export function doAs<T>(actor: Actor, work: () => T): T {
  const before = present
  present = actor
  try {
    return work()
  } finally {
    present = before
  }
}

/** Where the code of each actor begins: made once, because to make one costs more than most events. */
const beginnings = new WeakMap<Actor, AsyncResource>()

/** Runs `work` on behalf of `actor`, with everything that it starts, and with no other context. */
export function runAs<T>(actor: Actor, work: () => T): T {
  const known = beginnings.get(actor)
  if (known !== undefined) return known.runInAsyncScope(work)
  const beginning = storage.run(actor, () => new AsyncResource('simulated actor'))
  beginnings.set(actor, beginning)
  return beginning.runInAsyncScope(work)
}

/** Timers that call back in the context of whoever set them, as Node's do. */
export function inContext(timers: Timers): Timers {
  return { after: (delayMs, run) => timers.after(delayMs, AsyncResource.bind(run)) }
}

/** Runs `work`, and everything that it starts, as if there were no simulation. */
export function runAsNobody<T>(work: () => T): T {
  return storage.exit(work)
}

/** What a dead actor gets for an answer: a fresh promise each time, so that it can be collected. */
export function never<T>(): Promise<T> {
  return new Promise(() => {})
}
