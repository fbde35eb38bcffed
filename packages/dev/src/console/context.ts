/**
 * What the routes of the console work with.
 */
import type { System, World } from 'holdfast/internal'
import type { TraceValues } from '../values/index.ts'
import type { FaultInjector } from './faults.ts'
import type { Fleet } from './fleet.ts'
import type { Storage } from './store/storage.ts'

/** The data about one system. */
export interface Sources {
  readonly system: System
  readonly world: World
  readonly storage: Storage
  readonly fleet: Fleet
}

/** The data and the settings of one console. */
export interface ConsoleContext extends Sources {
  /** The name under which changes are audited. */
  readonly actor: string
  readonly isReadOnly: boolean
  /** The origin to which the API explorer sends requests, with the prefix of a mounted system. */
  readonly publicOrigin: string | null
  /** Only `holdfast dev` has it. */
  readonly faults: FaultInjector | undefined
  /** Only `holdfast dev` has them. */
  readonly values?: TraceValues | undefined
  /** The headers of the API explorer's examples for routes that need a user. */
  readonly userHeaders?: (() => Readonly<Record<string, string>>) | undefined
}
