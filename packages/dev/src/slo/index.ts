/**
 * Service level objectives: error budgets, burn-rate alerts, Prometheus rules and Grafana dashboards.
 */
export { evaluateObjective, type ObjectiveSample } from './burn-rate.ts'
export { generateAlertRules } from './alert-rules.ts'
export { generateDashboard } from './dashboard.ts'
export { describeObjective } from './describe-objective.ts'
export { BAD_EVENTS_MIN, burnRules } from './burn-rate.ts'
