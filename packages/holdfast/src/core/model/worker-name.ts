/**
 * The name under which `startWorker` and `connect` work.
 */

/** It is stored as the owner of the tables, and begins the names of operations and overrides. */
export const WORKER = 'worker'
