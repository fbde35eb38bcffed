/**
 * `holdfast-dev/check`: checkers for recorded histories of operations. See `docs/check.md`.
 */
export type { Anomaly, AnomalyKind, IsolationLevel } from './check/anomaly.ts'
export { checkListAppend, type Isolation } from './check/append.ts'
export type { Limits } from './check/budget.ts'
export { describeCounterexample, type Counterexample, type Line } from './check/counterexample.ts'
export { checkEvents, type EventEntry, type EventRule } from './check/events.ts'
export { checkFencing, type FencingEntry, type FencingRule } from './check/fencing.ts'
export type { Finding, Findings } from './check/finding.ts'
export { checkHistory, historyFormats, readHistory, type HistoryFormat } from './check/formats.ts'
export type { Answer, History, Operation } from './check/history.ts'
export type { ModelledHistory } from './check/json-lines.ts'
export { kv, type KvInput, type KvOutput } from './check/kv.ts'
export { checkLinearizable, type Linearizability } from './check/linearizable.ts'
export type { Model } from './check/model.ts'
export { register, type RegisterInput, type RegisterOutput, type Scalar } from './check/register.ts'
export { checkSessions, type SessionEntry, type SessionRule } from './check/sessions.ts'
export type { Item, ListOperation, Transaction } from './check/transaction.ts'
