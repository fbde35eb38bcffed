/**
 * Leases with fencing tokens, their stores, and leader election.
 */
export { Election, isCausedByAbort, leaseLostError, type Term } from './election.ts'
export { describeEtcdProblem, EtcdClient, type EtcdOptions, fieldOf } from './etcd/client.ts'
export { acceptToken, fence, fenceStatement } from './fence.ts'
export { HeldLeases } from './held-leases.ts'
export { createLeaseStore, type Lease, type LeaseStore, expireAllLeases } from './lease.ts'
