/**
 * Runs declared services: configuration, startup and shutdown, health checks and the public gateway.
 */
export { type Config, readConfig, shout } from './config.ts'
export type { Place } from './endpoint-config.ts'
export { type HostLedger, hostService, type ServiceHost } from './host.ts'
export { readMigrations } from './migrations.ts'
export { readSchema } from './read-schema.ts'
export { type RunningSystem, runSystem, type SystemOptions } from './run-system.ts'
