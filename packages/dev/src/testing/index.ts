/**
 * The test kit, which runs a system in the test's process.
 */
export { startTestSystem } from './start-test-system.ts'
export type { DeliverOptions, TestRequest, TestSystem, TestSystemOptions } from './test-system.ts'
export { readEvents, type ServerSentEvent } from '../sim/index.ts'
