/**
 * `holdfast-dev/check`: checkers for recorded histories of operations. See `docs/test/check.md`.
 */
export {
  type Limits,
  describeCounterexample,
  type Counterexample,
  type Line,
  checkFencing,
  type FencingEntry,
  type FencingRule,
  type Finding,
  type Findings,
  type Completion,
  type History,
  type Operation,
  kv,
  type KvInput,
  type KvOutput,
  checkLinearizable,
  type Linearizability,
  type Model,
  register,
  type RegisterInput,
  type RegisterOutput,
  type Scalar,
} from './check/index.ts'
