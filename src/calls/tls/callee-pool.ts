/**
 * The connections to one callee that were opened with one certificate of ours.
 *
 * Pools are separate per callee, so that a connection that was verified for one service is never
 * used for another one at the same address.
 */
import type { OutgoingRequest, WireResponse } from '../../core/base/world/network.ts'
import type { Connector } from '../http/connector.ts'
import { createSender, type Sender } from '../http/network.ts'

/** Sends requests to one callee. */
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
    } finally {
      this.#inFlight -= 1
    }
  }

  async close(): Promise<void> {
    await this.#sender.close()
  }
}
