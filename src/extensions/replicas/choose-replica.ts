/**
 * Chooses the replica for a query, and waits briefly for one that is about to qualify.
 */
import { randomInteger } from '../../core/base/world/random.ts'
import type { Replica } from './replica.ts'
import type { ReplicaWorld } from './server-probe.ts'
import type { ServerState } from './server-state.ts'

/** Decides whether a replica in some state may serve a query. */
export type Requirement = (replica: Replica, state: ServerState) => boolean

/** A replica, and the state in which it qualified. */
export interface Choice {
  readonly replica: Replica
  readonly state: ServerState
}

/** The longest wait for a replica to catch up. A healthy one needs a few milliseconds. */
const WAIT_MS_MAX = 50

/** A replica that lags by more will not catch up during the wait. */
const PROMISING_LAG_MS = 500

/** Returns the least busy replica that qualifies, or `undefined` if none does in time. */
export async function chooseReplica(
  replicas: readonly Replica[],
  requirement: Requirement,
  { world, remainingMs }: { readonly world: ReplicaWorld; readonly remainingMs: number },
): Promise<Choice | undefined> {
  const choose = (): Choice | undefined => chooseNow(replicas, requirement, world)
  const known = choose()
  if (known !== undefined) return known
  const promising = replicas.filter(
    ({ state, lagMs, isFull }) => state !== undefined && lagMs <= PROMISING_LAG_MS && !isFull,
  )
  if (promising.length === 0) return undefined
  const { promise, resolve } = Promise.withResolvers<Choice | undefined>()
  const timers = [world.timers.after(Math.min(WAIT_MS_MAX, remainingMs / 4), () => finish())]
  let isOver = false
  const finish = (choice?: Choice): void => {
    isOver = true
    for (const cancel of timers) cancel()
    resolve(choice)
  }
  const poll = async (replica: Replica, pauseMs: number): Promise<void> => {
    await replica.probe()
    if (isOver) return
    const choice = choose()
    if (choice !== undefined) finish(choice)
    else timers.push(world.timers.after(pauseMs, () => void poll(replica, 2 * pauseMs)))
  }
  for (const replica of promising) void poll(replica, 1)
  return promise
}

function chooseNow(
  replicas: readonly Replica[],
  requirement: Requirement,
  { random }: ReplicaWorld,
): Choice | undefined {
  const qualified = replicas.flatMap((replica) => {
    const { state, isFull } = replica
    return state !== undefined && !isFull && requirement(replica, state) ? [{ replica, state }] : []
  })
  const loadMin = Math.min(...qualified.map(({ replica }) => replica.load))
  const best = qualified.filter(({ replica }) => replica.load === loadMin)
  return best.length < 2 ? best[0] : best[randomInteger(random, best.length)]
}
