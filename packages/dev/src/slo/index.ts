/**
 * Service level objectives: error budgets, burn-rate alerts, Prometheus rules and Grafana dashboards.
 */
export { evaluateObjective, type ObjectiveSample, type ObjectiveStatus } from './burn-rate.ts'
