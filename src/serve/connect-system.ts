/**
 * The client of a process that runs none of a system's services.
 */
import type { System } from '../services/model/system.ts'
import {
  CONNECT_OPTIONS,
  connectApplication,
  type ConnectedHoldfast,
  type ConnectOptions,
} from '../core/client/connect.ts'
import { assertKnownOptions } from '../core/model/options.ts'
import { applicationOf } from '../services/context/service-work.ts'

/**
 * Like `connect`, for a client that can also emit the events of the system's services, into their tables.
 *
 * @example
 * const holdfast = connectSystem(shop)
 */
export function connectSystem(
  system: System,
  options: Omit<ConnectOptions, 'subscriptions'> = {},
): ConnectedHoldfast {
  assertKnownOptions(
    'connectSystem',
    options,
    CONNECT_OPTIONS.filter((name) => name !== 'subscriptions'),
  )
  return connectApplication(applicationOf(system), options)
}
