/**
 * Sends requests over sessions: one to each origin.
 */
import { HoldfastError } from '../../errors/index.ts'
import { nodeClock, type OutgoingRequest, type WireResponse } from '../../world/index.ts'
import { Origins } from '../http/origin-pools.ts'
import { Channel } from './channel.ts'

/** How calls go where there is no session. */
type SendOverHttp = (origin: string, request: OutgoingRequest) => Promise<WireResponse>

/** The sessions of one process, as a caller. */
export class SessionClient {
  readonly #channels: Origins<Channel>

  constructor(overHttp: SendOverHttp) {
    this.#channels = new Origins(
      (origin) =>
        new Channel(origin, {
          overHttp: (request) => overHttp(origin, request),
          clock: nodeClock,
        }),
    )
  }

  /** @throws HF_CALL_NOT_SENT, HF_CALL_LOST */
  send(origin: string, request: OutgoingRequest): Promise<WireResponse> {
    const channel = this.#channels.to(origin)
    return typeof channel === 'string'
      ? Promise.reject(new HoldfastError('HF_CALL_NOT_SENT', { detail: channel }))
      : channel.send(request)
  }

  /** Ends all sessions, and with them all their calls. */
  close(): void {
    void this.#channels.close()
  }
}
