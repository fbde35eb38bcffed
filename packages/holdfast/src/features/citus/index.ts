/**
 * Runs a service whose tables Citus distributes (ADR 0105). Only `holdfast/citus` loads this folder.
 */
export { distributed } from './distributed.ts'
