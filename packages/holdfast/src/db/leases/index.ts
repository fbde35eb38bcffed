/**
 * Leases with fencing tokens, and their store in the database.
 */
export { acceptToken, fence, fenceStatement, LEADER_LEASE_PREFIX, leaseNameOf } from './fence.ts'
export { HeldLeases, type LeaseChange, RENEWALS_PER_TTL } from './held-leases.ts'
export {
  createLeaseStore,
  type ExternalLeases,
  type Lease,
  localDeadline,
  type LeaseStore,
  expireAllLeases,
  SELECT_LEADER_EXPIRIES,
} from './lease.ts'
