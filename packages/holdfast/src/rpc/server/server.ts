/**
 * A service as the network sees it.
 */
import type { WireHandler } from '../../world/index.ts'
import type { Site } from '../../context/index.ts'
import { calls, type Permits } from '../client/client.ts'
import { Gate } from './drain.ts'
import { arrive, type EventReceiver } from './types.ts'
import { compile } from './server-pipeline.ts'
import { Pressure } from './load-monitor.ts'
import { publicPolicy, restrict } from './public-request.ts'
import { router } from './router.ts'

/** The incoming end of a service's arrows. */
export interface Server {
  /** Answers a request of a neighbour. Never rejects. */
  readonly handle: WireHandler
  /** Handles a public request: only declared routes, and only the headers on the allow list. Never rejects. */
  readonly handleStranger: WireHandler
  /** Refuses new work; resolves when running work ended, or its longest accepted deadline passed. */
  drain(): Promise<void>
  /** Requests that are being answered now. */
  inFlight(): number
  /** What its own calls hold now, by callee. */
  permits(): readonly Permits[]
}

/** Creates the RPC server of a service. Event deliveries are passed on to `receive`. */
export function createRpcServer(site: Site, receive: EventReceiver): Server {
  const gate = new Gate(site.world)
  const pressure = new Pressure(site.world)
  const neighbours = calls(site)
  const entrance = {
    site,
    gate,
    pressure,
    router: router(site.service),
    publicPolicy: publicPolicy(site.public),
    neighbours,
    receive,
  }
  const open = { ...entrance, router: router(site.service, 'stranger') }
  const way = compile(entrance)
  return {
    handle: (request) => way(arrive(entrance, request)),
    handleStranger: (untrusted) => {
      const { request, address } = restrict(untrusted, entrance.publicPolicy)
      return way(arrive(open, request, address))
    },
    drain: async () => {
      await gate.drain()
      pressure.close()
    },
    inFlight: () => gate.inside,
    permits: () => neighbours.permits(),
  }
}
