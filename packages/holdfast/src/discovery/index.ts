/**
 * Service discovery: resolves a service name to its endpoints and keeps them up to date.
 */
export { type Located, type Lookup, Topology } from './discovery.ts'
