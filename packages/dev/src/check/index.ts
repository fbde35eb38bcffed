/**
 * History checkers for linearizability, event delivery and fencing.
 */
export { stronglyConnectedComponents } from './components.ts'
export { type Counterexample, describeCounterexample, type Line } from './counterexample.ts'
export { checkEvents, type EventEntry, type EventRule } from './events.ts'
export { checkFencing, type FencingEntry, type FencingRule } from './fencing.ts'
export type { Finding, Findings } from './finding.ts'
export { checkHistory, type HistoryFormat, historyFormats, readHistory } from './formats.ts'
export type { Completion, History, Operation } from './history.ts'
export type { ModelledHistory } from './json-lines.ts'
export { kv, type KvInput, type KvOutput } from './kv.ts'
export { checkLinearizable, type Linearizability } from './linearizable.ts'
export type { Model } from './model.ts'
export { register, type RegisterInput, type RegisterOutput, type Scalar } from './register.ts'
export type { Limits } from './search-limits.ts'
