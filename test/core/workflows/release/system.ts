/**
 * A release of `trips` that declares no workflows, and so does not fit the rig's unfinished runs.
 */
import { contract, service, sql, system, type System } from 'holdfast/services'

const database = sql({ migrations: new URL('./migrations/', import.meta.url) })

/** The system that the `holdfast workflows` commands load. */
export const travel: System = system('travel', {
  services: [service(contract('trips', {}), database, { handlers: {} })],
})
