/**
 * A simulated world: the services of a system, their real SQL, and faults from a seed.
 *
 * Read `run.ts` for the life of one world. `time` is what happens when, `process` who lives in it,
 * `network` and `database` what lies between them, `faults` what goes wrong, `checks` and `ledger` what
 * must be true nevertheless. `patch` shows user code the simulated world instead of the real one, and
 * notices when that is not enough; `plain` runs programs that do not use Holdfast. What failed is made
 * small in `shrink`, told in `story.ts` and drawn in `drawing`.
 */
export { type Check, type Checks, type Look, type ReadSql } from './checks/checks.ts'
export { type Struck } from './faults/coverage.ts'
export { drawn, type Drawing } from './drawing/drawing.ts'
export { type Everywhere, everywhere } from './faults/everywhere.ts'
export { type FaultKind } from './faults/fault.ts'
export { type ForeignEnvironment, type ForeignProgram } from './process/foreign.ts'
export {
  type Caller,
  type Client,
  type Load,
  type Settled,
  type RawAnswer,
  type RawRequest,
  type Tally,
} from './load.ts'
export {
  type Scenario,
  type SeedResult,
  type SimulateOptions,
  type SimulateWith,
  type SimulationResult,
  type Violation,
  type ViolationKind,
} from './options.ts'
export { observed } from './observed.ts'
export { type PlainService } from './plain/plain.ts'
export { type Kept, type OpenPostgres, type Postgres } from './database/postgres.ts'
export { shrinkSimplest, simplest } from './shrink/elsewhere.ts'
export { shrink, type Shrunk } from './shrink/shrink.ts'
export { simulate, simulateEach } from './simulate.ts'
export { exitIfKeptAlive, onFatalStall, watchWait } from './patch/watchdog.ts'
export { sharedPackages } from './patch/modules.ts'
export { isAlike } from './shrink/attempt.ts'
export { pictured, storyOf } from './story/story.ts'
export { merged, summarized } from './summary.ts'
export { ofCode, readToken, type Repro, writeToken } from './shrink/token.ts'
export { type Step } from './trace.ts'
export { type Allow, type AllowedError } from './verdict/allow.ts'
export { type Outcomes, withResultCheck } from './verdict/outcomes.ts'
export { refuseMisspelt } from './vocabulary.ts'
