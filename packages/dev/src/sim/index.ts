/**
 * The deterministic simulator: runs services and their real SQL under injected faults, checks
 * invariants, and shrinks a failing seed. Start with `run/run.ts`.
 */
export { diagnose } from './explain/diagnosis/root-cause.ts'
export { selectDiagramSteps, summarizeFailure } from './explain/diagnosis/explanation.ts'
export type { EngineLimit } from './database/engine-limit.ts'
export { hashOwnCode, useDiskCache } from './node/disk-cache.ts'
export { hashSources } from './node/source-hash.ts'
export type { FaultCoverage } from './kernel/faults/coverage.ts'
export type { FaultKind } from './kernel/faults/fault.ts'
export type { InteractiveRun } from './run/interactive/interactive-run.ts'
export { InteractiveSystem } from './run/interactive/interactive-system.ts'
export type { Check, Checks, CheckContext, ReadSql } from './checks/invariants/invariants.ts'
export { createSqlFunction } from './checks/invariants/invariants.ts'
export { observeSimulation } from './run/observe-simulation.ts'
export type { Scenario, SimulateOptions, SimulateOptionsWithEngine } from './run/options.ts'
export type { SeedResult, SimulationResult } from './run/results.ts'
export type { Outcomes } from './checks/verdict/outcomes.ts'
export { STARTS_WITHOUT_FAULTS, type Violation, type ViolationKind } from './checks/violation.ts'
export type { Allow, AllowedError } from './checks/verdict/allow.ts'
export { findWorkingDirectory, type LaunchOptions, type SetupScript } from './node/loader/launch.ts'
export { sharedPackages } from './node/patch/modules.ts'
export { exitIfKeptAlive, onFatalStall, withWatchdog } from './node/patch/watchdog.ts'
export type { CustomServer, CustomServerContext } from './cluster/external-stub.ts'
export type { Program } from './cluster/program.ts'
export { renderReport } from './explain/report/space-time-diagram.ts'
export type { CaseCoverage } from './features/case-coverage.ts'
export { COMMIT_ROWS_MAX, type JobCase, type JobCommitCoverage } from './features/jobs/coverage.ts'
export type { WorkflowCoverage, WorkflowStepCoverage } from './features/workflows/coverage.ts'
export type { WorkflowCase } from './features/workflows/cases.ts'
export {
  appendCodeHash,
  appendDatabase,
  parseReproToken,
  formatReproToken,
} from './explain/shrink/repro-token.ts'
export { shrink } from './explain/shrink/shrink.ts'
export type { ShrinkResult } from './explain/shrink/shrink-result.ts'
export { shrinkSimplest, selectSimplestViolation } from './explain/shrink/simpler-seed.ts'
export { isSameCheck } from './explain/shrink/trial-runner.ts'
export { simulate, simulateEach } from './run/simulate.ts'
export { mergeSummaries, summarize, VIOLATIONS_MAX } from './run/summary.ts'
export type { Vendor } from './cluster/vendors.ts'
export type { Flow, FlowContext, FlowRequestInit } from './run/sweep/flow.ts'
export { countDisturbances, formatProgress, formatSweep } from './run/sweep/report.ts'
export {
  type Finding,
  isSweepToken,
  runSweep,
  type SweepControl,
  type SweepProgress,
  type SweepResult,
} from './run/sweep/sweep.ts'
export { createSweeper, type Sweeper } from './run/sweep/sweeper.ts'
export { validateScenario } from './run/validate-options.ts'
export { withResultCheck } from './run/result-check.ts'
export type { Client, WorkloadContext } from './cluster/workload.ts'
export { signWebhook, SIMULATED_WEBHOOK_SECRET, type WebhookToSign } from './cluster/public-http.ts'
export { readEvents, type ServerSentEvent } from './cluster/streamed-responses.ts'
export { chooseNeglectedFaults } from './run/neglected-faults.ts'
export { warn } from './node/warn.ts'
export { type PublishedMessage, publishMessage } from './cluster/publish.ts'
export type { OverrideOptions } from './cluster/direct-access.ts'
export { createWorkerProgram } from './cluster/program.ts'
export { blockRealDatabases } from './node/sockets/application-sockets.ts'
export { chooseEngine } from './database/lockstep/programs.ts'
export { serveApplication } from './node/sockets/application-sockets.ts'
