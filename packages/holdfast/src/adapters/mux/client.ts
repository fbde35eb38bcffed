/**
 * The mux client, which keeps one mux connection per origin.
 */
import { HoldfastError } from '../../base/errors/index.ts'
import { nodeClock, type OutgoingRequest, type WireResponse } from '../../base/world/index.ts'
import type { Connector } from '../http/connector.ts'
import { OriginPools } from '../http/origin-pools.ts'
import { Channel } from './channel.ts'

/** Sends a request when no mux connection is available. */
type SendOverHttp = (origin: string, request: OutgoingRequest) => Promise<WireResponse>

/** Holds the outgoing mux connections of a process. */
export class MuxClient {
  readonly #channels: OriginPools<Channel>

  constructor(sendOverHttp: SendOverHttp, connect?: Connector) {
    this.#channels = new OriginPools(
      (origin) =>
        new Channel(origin, {
          sendOverHttp: (request) => sendOverHttp(origin, request),
          clock: nodeClock,
          connect,
        }),
    )
  }

  /** Sends a request and reads the whole response. @throws HF_CALL_NOT_SENT, HF_CONNECTION_LOST */
  send(origin: string, request: OutgoingRequest): Promise<WireResponse> {
    const channel = this.#channels.get(origin)
    return typeof channel === 'string'
      ? Promise.reject(new HoldfastError('HF_CALL_NOT_SENT', { detail: channel }))
      : channel.send(request)
  }

  /** Closes all connections and fails their calls. */
  close(): void {
    void this.#channels.close()
  }
}
