/**
 * The service under test, and the ways in which a rule can end without passing.
 */
import type { System, WireResponse, World } from 'holdfast/internal'

/** The caller that a service must deny. No system can declare a name with a hyphen. */
export const UNDECLARED_CALLER = 'undeclared-caller'

/** A POST request. */
export interface ProbeRequest {
  readonly path: string
  readonly headers: Readonly<Record<string, string>>
  /** JSON, so it is never empty. */
  readonly body: string
  /** The name whose client certificate is presented, if any. */
  readonly identity: string | undefined
  /** Called when all but the last byte is sent. That byte follows when it resolves. */
  readonly beforeLastByte?: () => Promise<void>
}

/** A running service of a system. */
export interface Target {
  readonly system: System
  readonly service: string
  readonly usesTls: boolean
  readonly world: Pick<World, 'clock' | 'timers' | 'random'>
  /** Sends a request on a connection of its own. @throws NoResponse, NotObserved */
  readonly send: (request: ProbeRequest) => Promise<WireResponse>
}

/** The service broke the rule. */
export class Violation extends Error {}

/** There is no evidence for or against the rule. */
export class NotObserved extends Error {}

/** A request ended without a response. */
export class NoResponse extends NotObserved {
  /** True if the server accepted the connection and then ended it, as it does to reject a certificate. */
  readonly isClosedByServer: boolean

  constructor(reason: string, isClosedByServer: boolean) {
    super(`no response: ${reason}`)
    this.isClosedByServer = isClosedByServer
  }
}
