/**
 * From a list of hops to the one function that a request runs: in through the list, and back again.
 *
 * Intuition: the same row of doors as on the way out (`run-pipeline.ts`). Each door lets the request pass or
 * turns it round, and whoever passed a door passes it again on the way back, so what was taken at a
 * door is given back there. All doors are passed in one turn, as far as none has to wait, and a request
 * pays for one promise, where nested functions would pay for one at each door.
 *
 * At one door the caller may be answered before the work below has ended. Then two go back: the answer
 * from there, at once, and the work as far as that door, when it ends.
 *
 * Invariants:
 *   P1. `back` runs once for each `pass` that let the request in, in the opposite order, also where
 *       something was thrown below.
 *   P2. No hop runs after one that turned the request round, but the ways back.
 *   P3. What was thrown is answered by the next `rescue` above it, and by no other.
 *   P4. A request is answered once, whatever the work below an early answer still says.
 */
import { assert } from '../../errors/index.ts'
import type { Clock } from '../../world/index.ts'
import type { Entrance, Hop, Incoming, Rest, Step, Way } from './types.ts'
import type { Reply } from '../protocol/problem-details.ts'

/** Composes hops so that the first is outermost. */
export function passThrough(hops: readonly Hop[], entrance: Entrance): Way {
  const doors = hops.flatMap(({ step }) => step(entrance) ?? []).map(doorOf)
  const row = { doors, clock: entrance.site.world.clock }
  return (incoming) =>
    new Promise((resolve, reject) => new Passage(row, incoming, { resolve, reject }).goOn())
}

/** A step, with a place for each of its parts: objects of one shape are read many times as fast. */
type Door = { readonly [Part in keyof Step]-?: Step[Part] | undefined }

function doorOf({ pass, back, rescue, within }: Step): Door {
  return { pass, back, rescue, within }
}

/** The doors of a service. */
interface Row {
  readonly doors: readonly Door[]
  readonly clock: Clock
}

/** Who waits for the answer. What comes second is not heard. */
interface Answered {
  readonly resolve: (reply: Reply) => void
  readonly reject: (error: unknown) => void
}

/** One request among the doors. */
class Passage implements Rest {
  readonly #row: Row
  readonly #incoming: Incoming
  readonly #answered: Answered
  /** How many doors it has passed: the number of the one at which it stands. */
  #place: number
  /** The way back ends at this door: above it the caller was answered already. */
  #end = 0
  /** The door at which the caller may be answered early. */
  #exit = 0

  constructor(row: Row, incoming: Incoming, answered: Answered, place = 0) {
    this.#row = row
    this.#incoming = incoming
    this.#answered = answered
    this.#place = place
  }

  goOn(): void {
    const { doors } = this.#row
    let said: Reply | undefined
    try {
      while (said === undefined) {
        const door = doors[this.#place]
        assert(door !== undefined, 'the last hop of a request answers it')
        const asked = door.pass?.(this.#incoming)
        if (asked instanceof Promise) return this.#await(asked)
        said = asked
        if (said !== undefined) break
        this.#place += 1
        if (door.within === undefined) continue
        this.#exit = this.#place - 1
        return door.within(this.#incoming, this)
      }
    } catch (error) {
      return this.#thrown(error)
    }
    this.#back(said)
  }

  turnAway(said: Reply | Error): void {
    if (this.#end > 0 || this.#place <= this.#exit) return
    this.#end = this.#exit
    const answer = new Passage(this.#row, this.#incoming, this.#answered, this.#exit)
    if (said instanceof Error) answer.#thrown(said)
    else answer.#back(said)
  }

  #await(asked: Promise<Reply | undefined>): void {
    asked.then(
      (said) => this.#heard(said),
      (error: unknown) => this.#thrown(error),
    )
  }

  #heard(said: Reply | undefined): void {
    if (said !== undefined) return this.#back(said)
    this.#place += 1
    this.goOn()
  }

  /** Back through the doors, and out. */
  #back(reply: Reply): void {
    const nowMs = this.#row.clock.monotonicMs()
    try {
      while (this.#place > this.#end) this.#leave(reply, nowMs)
    } catch (bug) {
      return this.#thrown(bug)
    }
    this.#answered.resolve(reply)
  }

  /** Back as far as somebody who answers for what was thrown. */
  #thrown(error: unknown): void {
    const { doors, clock } = this.#row
    const nowMs = clock.monotonicMs()
    let reply: Reply | undefined
    try {
      while (this.#place > this.#end && reply === undefined) {
        this.#leave(undefined, nowMs)
        reply = doors[this.#place]?.rescue?.(this.#incoming, error)
      }
    } catch (bug) {
      return this.#thrown(bug)
    }
    if (reply === undefined) this.#answered.reject(error)
    else this.#back(reply)
  }

  /** Back through the door that it passed last. */
  #leave(reply: Reply | undefined, nowMs: number): void {
    this.#place -= 1
    this.#row.doors[this.#place]?.back?.(this.#incoming, reply, nowMs)
  }
}
