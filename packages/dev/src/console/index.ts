/**
 * The console's server: it polls the admin API of each instance, stores what it reads, and serves
 * the pages and their API. `api.ts` describes that API, and `start-console.ts` connects the parts.
 */
export { FaultInjector } from './faults.ts'
export { writeIncidentReport } from './incident.ts'
export { type OpenSources, openSources, startConsole } from './start-console.ts'
