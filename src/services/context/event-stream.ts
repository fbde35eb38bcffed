/**
 * The requests for server-sent events, which the server passes to `extensions/server-sent-events`.
 */
import type { Schema } from '../../core/model/schema.ts'
import type { EventSelection } from '../../calls/model/streamed-output.ts'
import type { Abort } from '../../core/base/world/network.ts'

/** An operation with server-sent events. `output` is the schema of one event. */
export interface EventRoute {
  readonly name: string
  readonly output: Schema
}

/** An authorized connection to an `EventRoute`. */
export interface EventStreamRequest {
  readonly route: EventRoute
  /** What the route's handler has returned. */
  readonly selection: EventSelection
  readonly lastEventId: string | undefined
  readonly ended: Abort
}
