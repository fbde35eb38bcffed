/**
 * Finds what a replay of a workflow cannot repeat.
 */
export { installWorkflowTraps } from './workflow-traps.ts'
