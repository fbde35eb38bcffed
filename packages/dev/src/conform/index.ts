/**
 * Checks a running service against its contract and the wire protocol (ADR 0096).
 */
export { checkService, type RuleResult } from './check-service.ts'
export {
  isProbe,
  probe,
  type Probe,
  type ProbeContext,
  type ProbeIds,
  type ProbeOptions,
} from './probe.ts'
export { NoResponse, type Target, UNDECLARED_CALLER } from './target.ts'
