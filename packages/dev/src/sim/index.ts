/**
 * The deterministic simulator: runs services and their real SQL under injected faults, checks
 * invariants, and shrinks a failing seed. Start with `run.ts`.
 */
export { selectDiagramSteps, summarizeFailure } from './diagnosis/explanation.ts'
export type { FaultCoverage } from './faults/coverage.ts'
export { simulateExhaustively, type ExhaustiveFaultKind } from './faults/exhaustive.ts'
export type { FaultKind } from './faults/fault.ts'
export type { InteractiveRun } from './interactive/interactive-run.ts'
export { InteractiveSystem } from './interactive/interactive-system.ts'
export type { Check, Checks, CheckContext, ReadSql } from './invariants/invariants.ts'
export { createSqlFunction } from './invariants/invariants.ts'
export { observeSimulation } from './observe-simulation.ts'
export type {
  Allow,
  AllowedError,
  Outcomes,
  Scenario,
  SeedResult,
  SimulateOptions,
  SimulateOptionsWithEngine,
  SimulationResult,
  Violation,
  ViolationKind,
} from './options.ts'
export { findWorkingDirectory, type LaunchOptions, type SetupScript } from './loader/launch.ts'
export { findValidData } from './sagas/refusals.ts'
export { sharedPackages } from './patch/modules.ts'
export { exitIfKeptAlive, onFatalStall, withWatchdog } from './patch/watchdog.ts'
export type { CustomServer, CustomServerContext } from './process/external-stub.ts'
export type { Program } from './programs/program.ts'
export { renderReport } from './report/space-time-diagram.ts'
export type { SagaCase, SagaCaseCoverage, SagaStepCoverage } from './sagas/coverage.ts'
export { appendCodeHash, parseReproToken, formatReproToken } from './shrink/repro-token.ts'
export { shrink, type ShrinkResult } from './shrink/shrink.ts'
export { shrinkSimplest, selectSimplestViolation } from './shrink/simpler-seed.ts'
export { isSameCheck } from './shrink/trial-runner.ts'
export { simulate, simulateEach } from './simulate.ts'
export { mergeSummaries, summarize } from './summary.ts'
export { validateScenario } from './validate-options.ts'
export { withResultCheck } from './verdict/outcomes.ts'
export type { Client, WorkloadContext } from './workload.ts'
export { signWebhook, SIMULATED_WEBHOOK_SECRET, type WebhookToSign } from './public-http.ts'
