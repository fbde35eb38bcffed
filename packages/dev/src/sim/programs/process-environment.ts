/**
 * What a plain service finds around it: its database, its environment, its port.
 *
 * A program that knows nothing of Holdfast reaches for `process.env`, `new pg.Pool()` and
 * `server.listen()`. What it gets depends on who reaches, so each incarnation has a household of its own.
 */
import type { WireHandler } from 'holdfast/internal'
import { type Actor, currentActor } from '../current-process.ts'
import type { TextConnections } from '../database/session.ts'

/** The surroundings of one incarnation of a plain service. */
export interface Household {
  readonly actor: Actor
  /** Its host name. */
  readonly host: string
  /** All that it sees of the environment. It may write to it. */
  readonly env: NodeJS.ProcessEnv
  /** Its database, or the read replica that has this name. */
  connectionsTo(host: string | undefined): TextConnections
  /** What it makes of the texts of a database, by type, where that is not what `pg` does. */
  readonly parsers: Map<number, Parser>
  /** Serves requests to this port, and to the default one if that is free. */
  listen(port: number, handler: WireHandler): Promise<Listening>
}

/** Makes a value of a text. */
export type Parser = (text: string) => unknown

/** An open port of a household. */
export interface Listening {
  readonly port: number
  close(): Promise<void>
}

const households = new WeakMap<Actor, Household>()

/** Gives an incarnation its household. */
export function settle(household: Household): void {
  households.set(household.actor, household)
}

/** True for an incarnation of a plain service. */
export function isHouseholder(actor: Actor): boolean {
  return households.has(actor)
}

/** The household of whoever runs now; `undefined` for everybody but plain services. */
export function currentHousehold(): Household | undefined {
  const actor = currentActor()
  return actor && households.get(actor)
}
