/**
 * The shutdown delay: the time between failing readiness and rejecting requests.
 *
 * A load balancer learns that an instance is stopping only some seconds after the instance does.
 * Requests that it sends in the meantime would fail if the instance closed its port at once.
 */
import { sleep } from '../../core/base/world/wait.ts'
import type { Timers } from '../../core/base/world/world.ts'
import type { WireHandler, WireResponse } from '../../core/base/world/network.ts'
import { serviceContextOf, type ServiceHost } from './host.ts'

/** Keeps the services of a process serving while load balancers remove it. */
export class ShutdownDelay {
  readonly #timers: Timers
  readonly #hosts: ReadonlyMap<string, ServiceHost>
  #hasBegun = false

  constructor(timers: Timers, hosts: ReadonlyMap<string, ServiceHost>) {
    this.#timers = timers
    this.#hosts = hosts
  }

  /** Fails the readiness of every service, and resolves after `delayMs`. */
  async wait(delayMs: number): Promise<void> {
    this.#hasBegun = true
    for (const host of this.#hosts.values()) host.health.failReadiness()
    if (delayMs === 0) return
    const detail = `readiness now fails; still serving for ${delayMs} ms (HOLDFAST_SHUTDOWN_DELAY_MS)`
    for (const [service, host] of this.#hosts)
      serviceContextOf(host).onTelemetry({ type: 'lifecycle', service, phase: 'draining', detail })
    await sleep(this.#timers, delayMs)
  }

  /**
   * Once the delay has begun, each response of the returned handler closes its connection. Closing
   * an idle connection later could race with a proxy's next request, which it cannot safely retry.
   */
  closingConnections(handler: WireHandler): WireHandler {
    return (request) => (this.#hasBegun ? withClose(handler(request)) : handler(request))
  }
}

async function withClose(pending: Promise<WireResponse>): Promise<WireResponse> {
  const response = await pending
  return { ...response, headers: { ...response.headers, connection: 'close' } }
}
