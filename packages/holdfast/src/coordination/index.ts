/**
 * Leases with fencing tokens, stored in the database of a service.
 */
export { createLeaseStore, type Lease, type LeaseStore, expireAllLeases } from './lease.ts'
