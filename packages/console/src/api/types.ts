/**
 * The types of the server's JSON API. This is the only import from another package.
 */
export type * from '../../../dev/src/console/api.ts'
