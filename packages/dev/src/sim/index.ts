/**
 * The deterministic simulator: runs services and their real SQL under injected faults, checks invariants,
 * and shrinks a failing seed. Start with `run.ts`.
 */
export { pictured, storyOf } from './diagnosis/explanation.ts'
export type { Struck } from './faults/coverage.ts'
export { everywhere, type Everywhere } from './faults/exhaustive.ts'
export type { FaultKind } from './faults/fault.ts'
export type { Check, Checks, Look } from './invariants/invariants.ts'
export { observed } from './observed.ts'
export type {
  Scenario,
  SeedResult,
  SimulateOptions,
  SimulateWith,
  SimulationResult,
  Violation,
  ViolationKind,
} from './options.ts'
export { sharedPackages } from './patch/modules.ts'
export { exitIfKeptAlive, onFatalStall, watchWait } from './patch/watchdog.ts'
export type { ForeignEnvironment, ForeignProgram } from './process/external-stub.ts'
export type { PlainService } from './programs/program.ts'
export { drawn } from './report/space-time-diagram.ts'
export { ofCode, readToken, writeToken } from './shrink/repro-token.ts'
export { shrink, type Shrunk } from './shrink/shrink.ts'
export { shrinkSimplest, simplest } from './shrink/simpler-seed.ts'
export { isAlike } from './shrink/trial-runner.ts'
export { simulate, simulateEach } from './simulate.ts'
export { merged, summarized } from './summary.ts'
export { refuseMisspelt } from './validate-options.ts'
export type { Allow, AllowedError } from './verdict/allow.ts'
export { type Outcomes, withResultCheck } from './verdict/outcomes.ts'
export type { Load } from './workload.ts'
