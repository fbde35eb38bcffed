/**
 * What the development tools need from the runtime that they run on.
 */
export { assertPlatformRuns } from './requirements.ts'
export { RUNTIME_PACKAGE } from './runtime-package.ts'
