/**
 * The inputs, outputs and SQL parameters that `holdfast dev` shows in traces.
 */
export { TraceValues } from './trace-values.ts'
