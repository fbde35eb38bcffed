/**
 * Leases with fencing tokens, stored in the database of a service.
 */
export { databaseLeases, type Lease, type LeaseStore, vacate } from './lease.ts'
