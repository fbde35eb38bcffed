/**
 * The types of the server's JSON API. These are the only imports from other packages.
 */
export type * from '../../../dev/src/console/api.ts'
export type * from '../../../../src/console/api/audit.ts'
export type * from '../../../../src/console/api/conventions.ts'
export type * from '../../../../src/console/api/dead-letters.ts'
export type * from '../../../../src/console/api/jobs.ts'
export type * from '../../../../src/console/api/overrides.ts'
export type * from '../../../../src/console/api/overview.ts'
export type * from '../../../../src/console/api/schedules.ts'
export type * from '../../../../src/console/api/search.ts'
export type * from '../../../../src/console/api/status.ts'
export type * from '../../../../src/console/api/workflows.ts'
