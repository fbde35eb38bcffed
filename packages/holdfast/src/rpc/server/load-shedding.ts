/**
 * The hops that refuse what a service cannot or need not serve: too much, too many. All of
 * them stand above the body and answer with a refusal that was written before, so that it costs a few
 * microseconds and promises that nothing was done.
 */
import { HoldfastError } from '../../errors/index.ts'
import { INSIDE_MAX } from '../../model/index.ts'
import { levelIn } from '../protocol/criticality.ts'
import { type Entrance, newcomerOf, type Step } from './types.ts'
import { refusalOf } from '../protocol/prebuilt-rejections.ts'

/** How many of those may still be receiving their body, so that slow senders leave room for other requests. */
export const SENDING_MAX = 192

/** Under overload lets in the share that can be served, the important first. */
export function admission({ site, pressure, publicPolicy }: Entrance): Step {
  const { random } = site.world
  const draw = (): number => random.float()
  const door = pressure.admission
  const refusal = refusalOf('HF_OVERLOADED', {
    detail: 'work waits too long, so only a share of it is let in, the most important first',
    advice: 'elsewhere',
  })
  return {
    pass: ({ beganMs: nowMs, criticality, rank, trace, deadline, client }) => {
      const level = levelIn(criticality, rank, trace.traceId)
      // The shortest deadline sets how much delay is tolerated for all requests, so a public client's does not count.
      const leftMs =
        client?.hasShortDeadline === true ? publicPolicy.timeoutMs : deadline.atMs - nowMs
      const arrival = { level, nowMs, oldestWaitMs: pressure.stallMs(nowMs), leftMs }
      return door.arrive(arrival, draw) ? undefined : refusal()
    },
  }
}

const MADE_ROOM = {
  detail:
    'of all who waited it had waited longest, and it made room for one who can be answered in time',
  advice: 'elsewhere',
} as const

/** Counts who was let in, until its work has ended; somebody who waits may have to make room for it. */
export function place({ pressure }: Entrance): Step {
  const displaced = refusalOf('HF_DEADLINE_EXHAUSTED', MADE_ROOM)
  return {
    pass: (incoming) => {
      const newcomer = newcomerOf(incoming)
      const turnAway = (): void =>
        incoming.rest?.turnAway(
          // What is written beforehand says that nothing happened. A neighbour may have acted for this one.
          incoming.hasCommanded
            ? new HoldfastError('HF_DEADLINE_EXHAUSTED', MADE_ROOM)
            : displaced(),
        )
      // Above this hop nobody waits, so that it is still the time of its arrival.
      incoming.stay = pressure.enter(newcomer, turnAway, incoming.beganMs)
      return undefined
    },
    back: ({ stay }, _reply, nowMs) => {
      if (stay !== undefined) pressure.leave(stay, nowMs)
    },
  }
}

/** Bounds the requests in progress, separately for public and internal traffic. */
export function limit({ gate }: Entrance): Step {
  const refusal = refusalOf('HF_OVERLOADED', {
    detail: `${INSIDE_MAX} requests are inside, which is the limit of one process`,
    advice: 'elsewhere',
  })
  let publicInside = 0
  return {
    pass: ({ publicAddress }) => {
      if (publicAddress === undefined)
        return gate.inside - publicInside <= INSIDE_MAX ? undefined : refusal()
      if (publicInside === INSIDE_MAX) return refusal()
      publicInside += 1
      return undefined
    },
    back: ({ publicAddress }) => {
      if (publicAddress !== undefined) publicInside -= 1
    },
  }
}
