/**
 * The site of a service: everything that its arrows need from the process they run in.
 *
 * The host builds one per service, for real or in the simulation; nothing in `edge` reaches past it.
 */
import type { Service, System } from '../model/index.ts'
import type { Observe } from '../telemetry/index.ts'
import type { Database } from '../db/index.ts'
import type { World } from '../world/index.ts'

/** Where a service runs, and with what. */
export interface Site {
  readonly service: Service
  readonly system: System
  readonly world: World
  readonly database: Database
  /**
   * The origin (`http://host:port`) of a service of the system, or those of its instances.
   *
   * @throws HF_CALL_NOT_SENT if unknown.
   */
  readonly resolve: (target: string) => string | readonly string[]
  /** Hears of a callee that could not be reached: perhaps it has moved. @defaultValue nobody listens */
  readonly unreachable?: (target: string) => void
  /** For foreign services. @defaultValue none */
  readonly credentials?: Credentials | undefined
  /** How public requests are treated. @defaultValue the defaults of `PublicOptions` */
  readonly public?: PublicOptions | undefined
  readonly observe: Observe
  /**
   * Tells this process's relay that the outbox has new rows, on these edges if they are known. Cheap; a lost
   * wake costs one poll interval.
   */
  readonly wake: (edges?: readonly string[]) => void
}

/** How a service treats public requests. See `docs/public-port.md`. */
export interface PublicOptions {
  /**
   * Addresses or CIDR ranges of the proxies whose `X-Forwarded-For` entries are believed, such as `'10.0.0.0/8'`.
   *
   * @defaultValue none: the client is the peer of the connection
   */
  readonly trustedProxies?: readonly string[]
  /** The deadline of a public request, 1 to 60,000 ms. A client can only shorten it. @defaultValue 5,000 */
  readonly timeoutMs?: number
}

/** Headers for each of some foreign services. They are secret, and part of nothing that is printed or drawn. */
export type Credentials = ReadonlyMap<string, Readonly<Record<string, string>>>
