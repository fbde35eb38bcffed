/**
 * The connections to one callee that were opened with one certificate of ours.
 *
 * Pools are separate per callee, so that a connection that was verified for one service is never
 * used for another one at the same address.
 */
import { isHoldfastError } from '../../base/errors/index.ts'
import type { OutgoingRequest, WireResponse } from '../../base/world/index.ts'
import type { Connector } from '../http/connector.ts'
import { createSender, type Sender } from '../http/network.ts'
import { GOAWAY_DETAIL } from '../mux/client-connection.ts'

/** Sends requests to one callee over both transports. */
export class CalleePool {
  readonly #sender: Sender
  #inFlight = 0

  constructor(connect: Connector) {
    this.#sender = createSender(connect)
  }

  get isIdle(): boolean {
    return this.#inFlight === 0
  }

  /** Sends a request and reads the whole response. @throws HF_CALL_NOT_SENT, HF_CONNECTION_LOST */
  async send(origin: string, request: OutgoingRequest): Promise<WireResponse> {
    this.#inFlight += 1
    try {
      return await this.#sender.send(origin, request)
    } catch (error) {
      // A server with a new certificate sends GOAWAY, which can cross a request. That request was
      // not processed, and must not fail even if its edge allows no retry.
      if (!isHoldfastError(error, 'HF_CALL_NOT_SENT') || !error.message.includes(GOAWAY_DETAIL))
        throw error
      return await this.#sender.send(origin, request)
    } finally {
      this.#inFlight -= 1
    }
  }

  async close(): Promise<void> {
    await this.#sender.close()
  }
}
