/**
 * History checkers for linearizability and fencing.
 */
export { stronglyConnectedComponents } from './components.ts'
export { type Counterexample, describeCounterexample, type Line } from './counterexample.ts'
export { checkFencing, type FencingEntry, type FencingRule } from './fencing.ts'
export type { Finding, Findings } from './finding.ts'
export type { Completion, History, Operation } from './history.ts'
export { kv, type KvInput, type KvOutput } from './kv.ts'
export { checkLinearizable, type Linearizability } from './linearizable.ts'
export type { Model } from './model.ts'
export { register, type RegisterInput, type RegisterOutput, type Scalar } from './register.ts'
export type { Limits } from './search-limits.ts'
