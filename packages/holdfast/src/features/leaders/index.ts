/**
 * Leader election, and the rounds of the leaders that a service declares.
 */
export { createLeaderWorker } from './leader-worker.ts'
export { Election } from './election.ts'
export { leadersFeature } from './feature.ts'
export type { LeaderResults } from './admin-operations.ts'
