/**
 * Service discovery: resolves a service name to its endpoints and keeps them up to date.
 */
export { type LookupResult, type Lookup, ServiceDiscovery } from './discovery.ts'
