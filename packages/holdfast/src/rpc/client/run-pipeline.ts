/**
 * From a list of stages to the one function that a call runs: out through the list, and back again.
 *
 * Intuition: a row of doors. Each door lets the call pass or turns it round, and whoever passed a door
 * passes it again on the way back, so what was taken at a door is given back there. All doors are passed
 * in one turn, out to the one that asks the world and from its answer back to the caller, and what is
 * promised to the caller is the world's promise with the way back behind it: a call pays for one, where
 * functions that await each other would pay for one at each door, and for a frame.
 *
 * Invariants:
 *   P1. `back` runs once for each door that let the call pass, in the opposite order, also where a
 *       stage throws.
 *   P2. No stage runs after one that turned the call round, but the ways back.
 *   P3. The clock is read once for a way back, and again after each wait.
 */
import { assert } from '../../errors/index.ts'
import type {
  Arrow,
  Asking,
  Back,
  Door,
  Ending,
  Next,
  Out,
  Outgoing,
  Stage,
  Step,
  Tell,
  Way,
} from './types.ts'

/** Composes stages for one arrow, so that the first is outermost. */
export function walkThrough(stages: readonly Stage[], arrow: Arrow): Way {
  return composed(
    stages.flatMap(({ stage }) => stage(arrow) ?? []),
    arrow,
  )
}

/** For who wants to hear an ending as it is. */
export function asItIs(ending: Ending): Ending {
  return ending
}

function composed(steps: readonly Step[], arrow: Arrow): Way {
  const doors: (Door | Asking)[] = []
  for (const [index, step] of steps.entries()) {
    const rest = (): Next => {
      const way = composed(steps.slice(index + 1), arrow)
      return (call) => way(call, asItIs)
    }
    // What stands around the rest is the last door before it, and what it says is the ending.
    if ('around' in step) return throughAll([...doors, { out: step.around(rest()) }], arrow)
    doors.push('again' in step ? step.again(rest()) : step)
  }
  return throughAll(doors, arrow)
}

function throughAll(doors: readonly (Door | Asking)[], arrow: Arrow): Way {
  const row = new Row(doors, arrow)
  return (call, tell) => {
    try {
      const told = row.out(call, 0, tell)
      return told instanceof Promise ? told : Promise.resolve(told)
    } catch (bug) {
      return Promise.reject(bug)
    }
  }
}

/** The doors of one arrow. `place` is the number of the door at which the call stands. */
class Row {
  readonly #outs: readonly (Out | undefined)[]
  readonly #askings: readonly (Asking | undefined)[]
  readonly #backs: readonly (Back | undefined)[]
  readonly #arrow: Arrow

  constructor(doors: readonly (Door | Asking)[], arrow: Arrow) {
    this.#outs = doors.map((door) => ('ask' in door ? undefined : door.out))
    this.#askings = doors.map((door) => ('ask' in door ? door : undefined))
    this.#backs = doors.map((door) => ('ask' in door ? undefined : door.back))
    this.#arrow = arrow
  }

  /** Out, from a door on, and all the way back. Throws where a stage did, as its promise would reject. */
  out<T>(call: Outgoing, from: number, tell: Tell<T>): T | Promise<T> {
    let place = from
    let said: ReturnType<Out>
    try {
      for (; said === undefined; place += 1) {
        assert(place < this.#outs.length, 'the last stage of a call ends it')
        const asked = this.#askings[place]
        if (asked !== undefined) return this.#ask(asked, call, place, tell)
        said = this.#outs[place]?.(call)
      }
    } catch (bug) {
      return this.#broken(call, place, bug)
    }
    return this.#turn(call, place - 1, said, tell)
  }

  #ask<T>(asked: Asking, call: Outgoing, place: number, tell: Tell<T>): Promise<T> {
    return begun(asked, call).then(
      (answer) => this.#turn(call, place, heard(asked, call, answer), tell),
      (error: unknown) => this.#turn(call, place, asked.unheard(call, error), tell),
    )
  }

  /** What follows from what a door said. */
  #turn<T>(call: Outgoing, place: number, said: ReturnType<Out>, tell: Tell<T>): T | Promise<T> {
    if (!(said instanceof Promise))
      return said === undefined
        ? this.out(call, place + 1, tell)
        : this.#back(call, place, said, tell)
    return said.then(
      (later) => {
        call.nowMs = this.#nowMs()
        return this.#turn(call, place, later, tell)
      },
      (bug: unknown) => this.#broken(call, place, bug),
    )
  }

  /** Back, through the doors before this place. */
  #back<T>(call: Outgoing, from: number, first: Ending, tell: Tell<T>): T | Promise<T> {
    const nowMs = this.#nowMs()
    let ending = first
    let place = from
    try {
      while (place > 0) {
        place -= 1
        const said = this.#backs[place]?.(call, ending, nowMs)
        if (said instanceof Promise) return this.#turn(call, place, said, tell)
        if (said !== undefined) ending = said
      }
    } catch (bug) {
      return this.#broken(call, place, bug)
    }
    return tell(ending, this.#arrow.reference)
  }

  /** Gives back what was taken at the doors before this place. */
  #broken(call: Outgoing, place: number, bug: unknown): never {
    const nowMs = this.#nowMs()
    for (const back of this.#backs.slice(0, place).toReversed())
      try {
        void back?.(call, undefined, nowMs)
      } catch {
        // Of two bugs the first is told: it may be why there is a second.
      }
    throw bug
  }

  #nowMs(): number {
    return this.#arrow.caller.world.clock.monotonicMs()
  }
}

/** What throws before it has promised anything is not heard, either. */
function begun(asked: Asking, call: Outgoing): Promise<unknown> {
  try {
    return asked.ask(call)
  } catch (error) {
    return Promise.reject(error)
  }
}

function heard(asked: Asking, call: Outgoing, answer: unknown): ReturnType<Out> {
  try {
    // Whatever the door asked for is what it hears.
    return asked.heard(call, answer as never)
  } catch (error) {
    return asked.unheard(call, error)
  }
}
