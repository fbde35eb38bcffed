/**
 * How a service gets the broker that carries its events.
 */
import type { ServiceContext } from './service-context.ts'
import type { Broker } from '../../core/events/transport/broker.ts'

/** Creates the broker for one service. */
export interface BrokerFactory {
  (context: ServiceContext): Broker
  /** True for Kafka, which needs tables in the service's database, and supports named topics. */
  readonly isKafka?: boolean
  /** The options of `kafka(…)`, with which the CLI connects too. */
  readonly kafka?: {
    readonly url: string
    readonly replicas: number
    readonly prefix?: string
    readonly connection?: object
  }
}
