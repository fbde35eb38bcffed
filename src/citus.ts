/**
 * `holdfast/citus`: runs a service on a Citus cluster (docs/reference/scaling.md).
 */
export { distributed } from './extensions/citus/distributed.ts'
